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

// The queue of the writers that wait for a lagging replica; rules/repl/pace.go sets the limit.
//
//	Serve: the stream is at its limit ─► Throttled ─► the engine postpones a write: Paced ─► queue ─► paceTick ─► the client's turn
//
// A turn covers all input that has been read of the client, so a pipeline waits once, and not once for each request. All loops share
// the queue, which keeps the order of arrival among them. Each loop resumes its own clients, and leaves room for those of the others.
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
)

// Pacer delays writers for a lagging replica. Any goroutine may call its exported methods.
type Pacer struct {
	pace   atomic.Pointer[repl.Pace] // nil: there is no limit
	queued atomic.Int64              // sum of the sizes in queue
	delays atomic.Uint64

	mu    sync.Mutex
	queue []pacedClient // in the order of arrival
}

// pacedClient is a client whose next request is a write that waits.
type pacedClient struct {
	cl      *Client
	owner   *loopState
	sinceMs int64
	size    int64 // of its input, which is the estimate of what it will add to the stream
}

// loopPacing is one event loop's part of the Pacer.
type loopPacing struct {
	waiting      int   // its clients in the queue
	nextPollMono int64 // time of its next poll of the queue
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

// throttle decides whether the writes among the client's next requests have to wait.
func (cl *Client) throttle() {
	f := cl.state.f
	cl.Flags &^= command.Throttled
	pace := f.Pacer.pace.Load()
	if pace == nil || cl.NetIn < cl.TurnEnd || cl.PinWait != nil {
		return
	}
	if now := f.monoMs(); !pace.Admits(now, now, f.eng.Feed.Offset()+f.Pacer.queued.Load()) {
		cl.Flags |= command.Throttled
	}
}

// enqueuePaced lets a client wait for its turn.
func (state *loopState) enqueuePaced(cl *Client) {
	f, p := state.f, &state.f.Pacer
	cl.Conn.Pause()
	cl.mayEndStream = true
	state.pacing.waiting++
	f.blocked.Add(1)
	p.delays.Add(1)
	waiter := pacedClient{cl: cl, owner: state, sinceMs: f.monoMs()}
	p.measure(&waiter)
	p.mu.Lock()
	p.queue = append(p.queue, waiter)
	p.mu.Unlock()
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

// measure updates the size of a waiting client's input. On its loop.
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
		state.resumePaced()
		return 0
	}
	if left := time.Duration(state.pacing.nextPollMono - nowMono); wait < 0 || left < wait {
		return left
	}
	return wait
}

// resumePaced takes the loop's clients out of the queue that may write now, or have disconnected.
func (state *loopState) resumePaced() {
	f, p := state.f, &state.f.Pacer
	pace, now, end := p.pace.Load(), f.monoMs(), f.eng.Feed.Offset()
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.queue {
		w := &p.queue[i]
		admitted := pace == nil || pace.Admits(now, w.sinceMs, end)
		end += w.size
		switch {
		case w.owner != state:
			// Only the client's own loop may touch it. Its size still counts for the clients behind it.
		case w.cl.closed:
			state.dequeuePaced(w)
		case admitted:
			w.cl.TurnEnd = w.cl.NetIn + uint64(w.cl.Conn.InputBuffered())
			w.cl.Flags &^= command.Postponed | command.Paced
			w.cl.Conn.Resume()
			state.dequeuePaced(w)
		default:
			w.expireHalfClose(now)
			p.measure(w)
		}
	}
	p.queue = slices.DeleteFunc(p.queue, func(w pacedClient) bool { return w.cl == nil })
}

// dequeuePaced marks an entry of the queue for deletion.
func (state *loopState) dequeuePaced(w *pacedClient) {
	state.pacing.waiting--
	state.f.blocked.Add(-1)
	state.f.Pacer.queued.Add(-w.size)
	w.cl = nil
}
