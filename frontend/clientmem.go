package frontend

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/command"
	"kvorum/netloop"
)

// maxmemory-clients limits the memory that all clients take together; footprint.go says what counts.
//
// Each loop keeps the sum of its clients' memory. Without a limit the sum is updated by the sweep
// over all clients, which takes a second; with a limit it is also updated whenever a buffer
// grows. Buffers that shrink are noticed later. So once a limit is set and all clients have been
// visited, the sum is never too small. When the sum is over the limit, the cron goroutine
// computes it exactly and closes the largest clients until the rest fits. A client that exceeds
// the limit alone is closed at once, by its loop, before its large request is executed.
//
// COMPAT: client-memory: the sum is not exact at every command.
//
// The reply that a long command is making on its own goroutine counts while it grows
// (replyGrown), so it cannot take the memory unnoticed.
//
// COMPAT: client-share: without maxmemory-clients all clients may take half of the memory that the
// server can have, or less if the data leave less, so that clients that do not read their replies cannot
// use up all of it.

// ceiling returns how many bytes all clients may take together; 0 for no limit.
func (m *ClientMemory) ceiling() int64 {
	if limit := m.limit.Load(); limit != 0 {
		return limit
	}
	return m.Share.Load()
}

// ClientMemory limits and counts the memory of all clients together.
type ClientMemory struct {
	f          *Frontend
	limit      atomic.Int64  // maxmemory-clients in bytes; 0 for no limit
	Share      atomic.Int64  // bytes that all clients may take if maxmemory-clients is not set; 0 for no limit
	unfinished atomic.Int64  // bytes of the replies that long commands are making now
	replyPeak  atomic.Int64  // see TakeReplyPeak
	recount    atomic.Bool   // limit has changed, and the loops' sums of memory may be old
	evictNow   chan struct{} // has an element when Evict should be called

	Evicting          sync.Mutex  // held while clients are closed for their memory; guards writes of overAfterEvicting
	overAfterEvicting atomic.Bool // clients exceed the limit although all clients that may be closed were closed
}

// clientLimitMin is the smallest limit in bytes: with less no client could connect to correct a
// mistake.
const clientLimitMin = 128 << 10

// queuesTooMuch closes a client of the plain port whose transaction outgrows the memory for clients, and reports whether it has. The
// transaction grows faster than cron looks. On its loop.
func (cl *Client) queuesTooMuch() bool {
	const replyBytes = 150 // for each command: a node's QUEUED or error, its result, and the growth of their buffer
	bytes, commands := cl.local.Queued()
	if bytes < urgentMin {
		return false
	}
	m := &cl.state.f.Memory
	cl.state.noteMemory(cl, cl.footprint())
	if share := m.Share.Load(); share != 0 && int64(bytes+commands*replyBytes) > share && evictable(cl.Session) {
		cl.evict()
	} else if limit := m.ceiling(); limit != 0 {
		cl.state.relieve(limit)
	}
	return cl.Conn.Closing()
}

// DefaultLimit returns the memory that all clients may take, if maxmemory-clients is not set; else 0.
func (m *ClientMemory) DefaultLimit() int64 {
	if m.limit.Load() != 0 {
		return 0
	}
	return m.Share.Load()
}

// excess returns by how many bytes the clients exceed maxmemory-clients, as long as the cron
// goroutine can still close some of them; 0 if closing clients does not help. It is at most what maxmemory counts of them.
func (m *ClientMemory) excess() int64 {
	limit := m.limit.Load()
	if limit == 0 || m.overAfterEvicting.Load() {
		return 0
	}
	return min(max(m.charged()-limit, 0), m.BaseBytes())
}

// apply is the hook of maxmemory-clients: it sets the limit in bytes.
func (m *ClientMemory) apply() error {
	bytes, percent := m.f.Config.MemoryOrPercent("maxmemory-clients")
	limit := int64(min(bytes, 1<<62))
	if percent > 0 {
		limit = int64(min(float64(m.f.Config.Memory("maxmemory"))*float64(percent)/100, 1<<62))
	}
	if limit > 0 {
		limit = max(limit, clientLimitMin)
	}
	m.limit.Store(limit)
	m.recount.Store(true)
	m.evictSoon()
	return nil
}

// Over returns a channel that has an element when Evict should be called.
func (m *ClientMemory) Over() <-chan struct{} { return m.evictNow }

// evictSoon wakes the cron goroutine, which then calls Evict.
func (m *ClientMemory) evictSoon() {
	select {
	case m.evictNow <- struct{}{}:
	default: // the cron goroutine has been woken already
	}
}

// evictable reports whether a client may be closed to save memory.
func evictable(sess *command.Session) bool {
	return sess.Flags&(command.NoEvict|command.Replica) == 0
}

// overMemory updates the memory of a client. If the client exceeds maxmemory-clients alone it is
// closed, and overMemory returns true. On the client's loop.
func (cl *Client) overMemory() bool {
	f := cl.state.f
	limit, mem := f.Memory.limit.Load(), cl.footprint()
	cl.state.noteMemory(cl, mem)
	if mem.total() > limit && limit != 0 && evictable(cl.Session) {
		cl.evict()
		return true
	}
	if f.Memory.charged() > limit {
		f.Memory.evictSoon()
	}
	return false
}

// Clients whose replies grow faster than Evict can act are closed by their loop: those of
// at least urgentMin bytes, when all clients together exceed their limit by 1/urgentShare.
const (
	urgentShare = 8
	urgentMin   = 1 << 20
)

// relieve closes clients if all clients together take far more than limit bytes. On the loop, when
// output waits for one of its clients, or a large request arrives.
func (state *loopState) relieve(limit int64) {
	m := &state.f.Memory
	if m.charged() > limit {
		m.evictSoon()
	}
	for m.charged() > limit+limit/urgentShare {
		var largest *Client
		bytes := int64(urgentMin)
		for _, cl := range state.roster.list {
			has := cl.counted.total()
			if m.limit.Load() == 0 {
				has += cl.counted.held.bytes()
			}
			if has >= bytes && evictable(cl.Session) && !cl.Conn.Closing() {
				largest, bytes = cl, has
			}
		}
		if largest == nil {
			return
		}
		largest.evict()
	}
}

// evict closes a client to save memory. On its loop.
func (cl *Client) evict() {
	f := cl.state.f
	if cl.Conn.Closing() {
		return
	}
	f.Log.Noticef("Evicting client: %s", cl.Describe())
	f.stats.evicted.Add(1)
	cl.End()
	cl.state.noteMemory(cl, footprint{})
}

// inputLimit returns how many bytes of input one client may have: client-query-buffer-limit, or less if there is no memory
// for such a request and for the copy of it that is stored.
// The source of a slot migration is like a master: it sends values of any size.
func (f *Frontend) inputLimit(c *netloop.Conn) int64 {
	limit := f.maxInput.Load()
	if cl, ok := c.Data.(*Client); ok && cl.Import != nil {
		limit = math.MaxInt64
	}
	if share := f.Memory.Share.Load(); share != 0 {
		return min(limit, share)
	}
	return limit
}

// kept is a hook of netloop: c keeps input that is not a complete request yet, or has none any more.
func (f *Frontend) kept(l *netloop.Loop, c *netloop.Conn) {
	cl, ok := c.Data.(*Client)
	switch {
	case !ok:
		// The connection is not that of a client, so its memory is not counted here.
	case f.Memory.limit.Load() != 0:
		cl.overMemory()
	case c.InputBuffered() >= urgentMin: // large requests arrive faster than cron looks
		cl.state.noteMemory(cl, cl.footprint())
		if share := f.Memory.Share.Load(); share != 0 {
			cl.state.relieve(share)
		}
	case f.eng.Settings().Memory.Max > 0: // maxmemory counts the memory of clients too
		cl.state.noteMemory(cl, cl.footprint())
	}
}

// clientSize is a client with its memory, for Evict.
type clientSize struct {
	state *loopState
	id    uint64
	bytes int64
}

// Evict closes the largest clients until all clients together take no more than the limit. It
// waits for the loops, so it must not be called on one.
func (m *ClientMemory) Evict() {
	limit := m.ceiling()
	if limit == 0 {
		return
	}
	m.Evicting.Lock()
	defer m.Evicting.Unlock()
	if !m.recount.Swap(false) && m.charged() <= limit {
		return
	}
	var sum int64
	var list []clientSize
	for _, state := range m.f.loops {
		state.each(func(sess *command.Session) {
			cl := state.sessions[sess.ID]
			state.noteMemory(cl, cl.footprint())
			mem := cl.charged()
			if sess.Flags&command.Replica != 0 {
				return // the output limits apply to replicas instead
			}
			sum += mem
			if evictable(sess) {
				list = append(list, clientSize{state, sess.ID, mem})
			}
		})
	}
	slices.SortFunc(list, func(a, b clientSize) int { return cmp.Compare(b.bytes, a.bytes) })
	n := 0
	for ; n < len(list) && sum > limit; n++ {
		sum -= list[n].bytes
	}
	for _, state := range m.f.loops { // one visit for all clients of a loop: others ask for more memory between two visits
		state.run(func() {
			for _, c := range list[:n] {
				cl := state.sessions[c.id]
				// It may have given the memory back meanwhile, as at the end of a transaction.
				if cl != nil && c.state == state && evictable(cl.Session) && cl.charged() >= c.bytes/2 {
					cl.evict()
				}
			}
		})
	}
	if over := sum > limit; m.overAfterEvicting.Swap(over) != over && over {
		m.f.Log.Warningf("Over client maxmemory after evicting all evictable clients")
	}
}
