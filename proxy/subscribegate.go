package proxy

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/timer"
)

// A server executes SUBSCRIBE before the requests that it reads later, and clients such as Celery rely on that without awaiting the
// confirmation. In the proxy a subscription takes another connection than those requests. So it draws a numbered ticket, and a request
// of any event loop waits until all tickets that existed at its arrival are released:
//
//	SUBSCRIBE ── draw ──► holding ── the servers confirm ─────────────────────────────────► finished
//	                         └────── a server is down, or late ──► released ── confirmed ──► finished
//
// A request that goes on while a ticket is released and not finished has passed it. The subscriber may have missed a message of that
// request, so subscribegap.go applies.
//
// Cost: one atomic load for each read from a client while no subscription is under way.

// subscribeGate holds the requests of a pool behind its unconfirmed subscriptions. All event loops share it.
type subscribeGate struct {
	unfinished   atomic.Int64
	drawn        atomic.Uint64 // number of the newest ticket
	releasedUpTo atomic.Uint64

	mu         sync.Mutex
	holding    []*ticket // by number; the first one is not released. Bound: one for each client and each new server
	passedUpTo uint64    // a request has gone on that came after the ticket with this number
}

// ticket is a subscription under way. Only its event loop uses it, but for released, which subscribeGate.mu guards.
type ticket struct {
	loopPool   *loopPool
	number     uint64
	drawnAt    int64
	finishedAt int64
	timer      timer.Timer
	released   bool
	finished   bool
	refusal    []byte // error of a server that has refused one of the topics
}

// gatePass is what a session knows of its pool's subscribeGate. Positions count the bytes of session.received.
type gatePass struct {
	clearedUpTo uint64 // the input up to this position waits for no ticket
	awaited     uint64 // number of the ticket for which the input up to awaitedFor waits; 0: none
	awaitedFor  uint64 // position
}

// drawTicket makes the pool's later requests wait, at most for SilenceShort beyond a round trip in which no subscription is confirmed.
func (b *loopPool) drawTicket() *ticket {
	g, t := &b.pool.gate, &ticket{loopPool: b, drawnAt: b.loop.now()}
	g.mu.Lock()
	g.unfinished.Add(1)
	t.number = g.drawn.Add(1)
	g.holding = append(g.holding, t)
	g.mu.Unlock()

	t.timer.Fn = t.expire
	b.loop.timers.Soon(&t.timer, backend.SilenceShort)
	isKnown := func(p *backend.Backend) bool { return p.Server != nil } // until one is, the requests wait anyway
	if slices.ContainsFunc(b.group.Masters, isKnown) && !slices.ContainsFunc(b.group.Masters, b.channels.answersSoon) {
		t.release()
	}
	return t
}

// ticketAgeMax is how long a ticket holds while all servers are busy with subscriptions.
const ticketAgeMax = 5 * time.Second

// expire releases a ticket whose time is over. The round trip may have been measured only since the ticket was drawn.
//
// Many thousand subscriptions take longer than a round trip, and hold up the clients of a server as well. If requests passed them, their
// clients would be disconnected and send them again, without end.
func (t *ticket) expire() {
	var longest time.Duration
	b, lp := t.loopPool, t.loopPool.loop
	allAnswer := true
	for _, p := range b.group.Masters {
		longest, allAnswer = max(longest, p.RoundTrip()), allAnswer && b.channels.answersSoon(p)
	}
	until := t.drawnAt + int64(backend.SilenceShort+longest)
	if lp.now() >= until && allAnswer {
		until = min(b.channels.advancedAt+int64(backend.SilenceShort+longest), t.drawnAt+int64(ticketAgeMax))
	}
	if lp.now() < until {
		lp.timers.Set(&t.timer, until)
		return
	}
	t.release()
	for _, b := range t.loopPool.pool.loopPools {
		b.loop.net.Post(b.channels.probe)
	}
}

// probe lets an event loop find out which servers are silent, so that its next subscription holds no request for them.
func (c *channels) probe() {
	for _, e := range c.ByBackend {
		if c.isMaster(e) && !e.Pinging() {
			e.Ping(func([]byte, bool) {})
		}
	}
}

// release lets requests go on that wait for the ticket. It may be called again.
func (t *ticket) release() {
	pool := t.loopPool.pool
	t.loopPool.loop.timers.Stop(&t.timer)
	g := &pool.gate
	g.mu.Lock()
	t.released = true
	for len(g.holding) > 0 && g.holding[0].released {
		g.releasedUpTo.Store(g.holding[0].number)
		g.holding[0], g.holding = nil, g.holding[1:]
	}
	g.mu.Unlock()
	for _, b := range pool.loopPools {
		if b.anyGated.Swap(false) {
			b.loop.net.Post(b.resumeGated)
		}
	}
}

// finish is called when the subscription is in force, or has failed. It may be called again, and for nil.
func (t *ticket) finish() {
	if t == nil || t.finished {
		return
	}
	t.finished, t.finishedAt = true, t.loopPool.loop.now()
	t.release()
	t.loopPool.pool.gate.unfinished.Add(-1)
}

// isReliedOn reports whether somebody may take the subscription to be in force: it is finished, or a request has passed it.
func (t *ticket) isReliedOn() bool {
	if t.finished {
		return true
	}
	g := &t.loopPool.pool.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.passedUpTo >= t.number
}

// resumeGated serves the clients again that have waited for tickets. Those whose tickets still hold return to the list.
func (b *loopPool) resumeGated() {
	for s := range b.gated {
		if !s.gone {
			s.conn.Resume()
		}
	}
	clear(b.gated)
}

// mustAskGate reports whether the client's next request may have to wait for a subscription.
func (s *session) mustAskGate() bool {
	return s.pass.awaited != 0 || s.loopPool.pool.gate.unfinished.Load() != 0
}

// passesGate reports whether loop.request may be served. It ends at the position end, which is not cleared, and the input at inputEnd.
// If not, the client is served again later.
func (s *session) passesGate(end, inputEnd uint64) bool {
	b, pass := s.loopPool, &s.pass
	if !s.mustAskGate() {
		pass.clearedUpTo = inputEnd
		return true
	}
	if r := b.ruleOf(s.loop.request.Args); r != nil && r.managesSubscriptions() && s.txn == nil {
		return true // other clients would not wait for a SUBSCRIBE that waits itself, or behind such a request
	}

	g := &b.pool.gate
	if pass.awaited == 0 || end > pass.awaitedFor {
		pass.awaited, pass.awaitedFor = g.drawn.Load(), inputEnd
	}
	if g.releasedUpTo.Load() < pass.awaited {
		b.gated[s] = struct{}{}
		b.anyGated.Store(true)
		if g.releasedUpTo.Load() < pass.awaited { // else release may have come before anyGated was set
			return false
		}
	}
	g.mu.Lock()
	g.passedUpTo = max(g.passedUpTo, pass.awaited)
	g.mu.Unlock()
	pass.awaited, pass.clearedUpTo = 0, pass.awaitedFor
	return true
}
