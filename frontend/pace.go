package frontend

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/rules/repl"
)

// The queue of the writers that wait for lagging replicas. rules/repl/pace.go sets a limit that grows with time, and with min-sync-replicas
// the commits set another one (writelimit.go).
//
//	Serve: the stream is at its limit ─► Throttled ─► the engine postpones a write: Paced ─► queue ─► paceTick ─► the client's turn
//
// A turn covers all input that has been read of the client, so a pipeline waits once, and not once for each request. All loops share
// the queue, which keeps the order of arrival among them. Each loop resumes its own clients, and leaves room for those of the others.
// A client stays in the queue until its turn has been served.
//
// TCP does not tell a client that has given up from one that has only shut down its sending side, as "printf ... | nc" does. The time
// does: a stream that ends within halfCloseMs belongs to a client that has sent all it had, and its write runs in its turn. A later
// end is a timeout. That write is dropped, because the client may have repeated it.

const (
	// pacePollInterval is the time between two polls of the queue by a loop.
	pacePollInterval = 5 * time.Millisecond
	// halfCloseMs is for how long after a waiting write the end of the client's stream is not a timeout.
	halfCloseMs = 100
	// pacedInputMax is how much input of a waiting client stops further reads. Up to there a disconnect is noticed, and drops the
	// write. From there on TCP slows down a client that does not wait for replies.
	pacedInputMax = 32 << 10
	// turnPollsMax is after how many polls a client loses a turn that it does not take, as one that reads no replies.
	turnPollsMax = 20
)

// Pacer delays writers for a lagging replica. Any goroutine may call its exported methods.
type Pacer struct {
	pace    atomic.Pointer[repl.Pace] // nil: there is no limit
	limit   atomic.Int64              // see LimitWrites
	queued  atomic.Int64              // sum of the sizes in queue
	running atomic.Int64              // sum of loopPacing.reserved
	written atomic.Int64              // bytes by which the stream has grown in all turns under a limit
	delays  atomic.Uint64

	mu    sync.Mutex
	queue []*pacedClient // in the order of arrival
}

// pacedClient is a client whose next request is a write that waits.
type pacedClient struct {
	cl      *Client // nil: the entry is to be deleted
	owner   *loopState
	sinceMs int64
	size    int64 // of its input, which is the estimate of what it will add to the stream
	base    int64 // end of the stream at its arrival, less Pacer.written

	// Only its loop uses the following fields.
	turnPolls int   // polls since its turn has come
	ranFrom   int64 // end of the stream when its turn was served under a limit; 0: it was not
}

// loopPacing is one event loop's part of the Pacer.
type loopPacing struct {
	waiting      int                      // its clients in the queue
	nextPollMono int64                    // time of its next poll of the queue
	turns        map[*Client]*pacedClient // those of them whose turn has come
	reserved     int64                    // large input that is being served without a turn
	awaitsWakeup atomic.Bool              // LimitWrites has to call resumePaced
}

// Set puts a limit in force.
func (p *Pacer) Set(pace repl.Pace) {
	switch {
	case pace != repl.Pace{}:
		p.pace.Store(new(pace))
	case p.pace.Load() != nil: // every Serve reads this cache line
		p.pace.Store(nil)
	}
}

// Delays returns how often a client has had to wait.
func (p *Pacer) Delays() uint64 { return p.delays.Load() }

// ResetDelays is for CONFIG RESETSTAT.
func (p *Pacer) ResetDelays() { p.delays.Store(0) }

func (f *Frontend) monoMs() int64 { return f.Clock.MonoNs() / clock.NsPerMs }

// throttle decides whether the writes among the client's next requests have to wait. endBatch must follow.
func (cl *Client) throttle() {
	cl.Flags &^= command.Throttled
	if cl.PinWait == nil && (cl.exceedsPace() || cl.exceedsWriteLimit()) {
		cl.Flags |= command.Throttled
	}
}

// exceedsPace reports whether the limit that Set has put in force lets the client wait.
func (cl *Client) exceedsPace() bool {
	f := cl.state.f
	pace := f.Pacer.pace.Load()
	if pace == nil || cl.NetIn < cl.TurnEnd {
		return false
	}
	now := f.monoMs()
	return !pace.Admits(now, now, f.eng.Feed.Offset()+f.Pacer.queued.Load())
}

// enqueuePaced lets a client wait for its turn.
func (state *loopState) enqueuePaced(cl *Client) {
	f, p := state.f, &state.f.Pacer
	cl.Conn.Pause()
	f.blocked.Add(1)
	state.pacing.awaitsWakeup.Store(true)
	w := state.pacing.turns[cl]
	p.mu.Lock()
	defer p.mu.Unlock()
	if w != nil { // its turn has come too early
		delete(state.pacing.turns, cl)
	} else {
		w = &pacedClient{cl: cl, owner: state, sinceMs: f.monoMs(), base: f.eng.Feed.RecentOffset() - p.written.Load()}
		cl.mayEndStream = true
		state.pacing.waiting++
		p.delays.Add(1)
		p.queue = append(p.queue, w)
	}
	p.measure(w)
}

// keepsPacedWrite reports whether a client whose stream has just ended has a waiting write that is still to run.
func (cl *Client) keepsPacedWrite() bool { return cl.Flags&command.Paced != 0 && cl.mayEndStream }

// expireHalfClose makes a later end of the client's stream count as a timeout, once halfCloseMs have passed. It asks the kernel,
// because a busy loop may not have read an end that has come in time. On the client's loop.
func (w *pacedClient) expireHalfClose(nowMs int64) {
	if w.cl.mayEndStream && nowMs-w.sinceMs > halfCloseMs {
		w.cl.mayEndStream = w.cl.Conn.PeerClosed()
	}
}

// measure updates the size of a waiting client's input. On its loop, with the mutex held.
func (p *Pacer) measure(w *pacedClient) {
	size := int64(w.cl.Conn.InputBuffered())
	if size != w.size {
		p.queued.Add(size - w.size)
		w.size = size
	}
	if size >= pacedInputMax {
		w.cl.Conn.Park()
	}
}

// paceTick resumes the loop's clients whose turn has come. It returns the time until the next poll, at most wait; a negative wait
// means no limit.
func (state *loopState) paceTick(nowMono int64, wait time.Duration) time.Duration {
	if nowMono >= state.pacing.nextPollMono {
		state.pacing.nextPollMono = nowMono + int64(pacePollInterval)
		state.expireTurns()
		state.resumePaced()
		return 0
	}
	if left := time.Duration(state.pacing.nextPollMono - nowMono); wait < 0 || left < wait {
		return left
	}
	return wait
}

// resumePaced gives the loop's clients their turn that may write now, and drops those that have disconnected.
func (state *loopState) resumePaced() {
	f, p := state.f, &state.f.Pacer
	state.pacing.awaitsWakeup.Store(true) // before the limit is read
	p.mu.Lock()
	defer p.mu.Unlock()
	pace, limit, now := p.pace.Load(), p.limit.Load(), f.monoMs()
	ahead, end := p.running.Load(), f.eng.Feed.RecentOffset()
	for _, w := range p.queue {
		admitted := (pace == nil || pace.Admits(now, w.sinceMs, end+ahead)) && p.fits(w, limit, end, ahead)
		ahead += w.size
		switch {
		case w.owner != state || w.cl == nil:
			// Only the client's own loop may touch it. Its size still counts for the clients behind it.
		case w.cl.closed:
			state.dequeuePaced(w)
		case state.pacing.turns[w.cl] != nil:
			// The loop serves it next.
		case admitted:
			state.beginTurn(w)
		default:
			w.expireHalfClose(now)
			p.measure(w)
		}
	}
	p.queue = slices.DeleteFunc(p.queue, func(w *pacedClient) bool { return w.cl == nil })
	if state.pacing.waiting == 0 {
		state.pacing.awaitsWakeup.Store(false)
	}
}

// beginTurn resumes a waiting client.
func (state *loopState) beginTurn(w *pacedClient) {
	if state.pacing.turns == nil {
		state.pacing.turns = make(map[*Client]*pacedClient)
	}
	state.pacing.turns[w.cl] = w
	state.f.blocked.Add(-1)
	w.turnPolls, w.ranFrom = 0, 0
	w.cl.TurnEnd = w.cl.NetIn + uint64(w.cl.Conn.InputBuffered())
	w.cl.Flags &^= command.Postponed | command.Paced
	w.cl.Conn.Resume()
}

// expireTurns ends the turns that the loop's clients do not take, so that these do not hold up the queue.
func (state *loopState) expireTurns() {
	state.f.Pacer.mu.Lock()
	defer state.f.Pacer.mu.Unlock()
	for _, w := range state.pacing.turns {
		w.turnPolls++
		if w.turnPolls > turnPollsMax {
			state.dequeuePaced(w)
		}
	}
}

// dequeuePaced marks an entry of the queue for deletion. The mutex is held.
func (state *loopState) dequeuePaced(w *pacedClient) {
	if state.pacing.turns[w.cl] == nil {
		state.f.blocked.Add(-1)
	}
	delete(state.pacing.turns, w.cl)
	state.pacing.waiting--
	state.f.Pacer.queued.Add(-w.size)
	w.cl, w.size = nil, 0
}
