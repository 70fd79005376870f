package proxy

import "kvorum/netloop"

// Parting says what becomes of the clients of a proxy that is about to end. A client that is to go is not served any more, and goes
// when the requests that were served have their replies.
type Parting struct {
	Carry bool // clients whose state can be carried go to another process
	End   bool // all other clients are disconnected, also those that wait for keys or replicas
}

// An event loop gives a client without a request away only while it has given fewer than carriedMax clients in this turn. So a client
// whose request waits is not held up by thousands that are in no hurry.
const carriedMax = 64

// CloseListeners lets the pools accept no more clients.
func (p *Proxy) CloseListeners() { p.net.CloseListeners() }

// ReleaseListeners leaves new clients to the process that has inherited the listening sockets.
func (p *Proxy) ReleaseListeners() { p.net.ReleaseListeners() }

// Dismiss lets those clients go that can go now, and returns the ones for another process, whose sockets belong to the caller.
// The caller has ended the listeners, and calls Dismiss again and again until no connection remains. Reload must not be called any more.
func (p *Proxy) Dismiss(how Parting) (carried []*Carried, remaining int) {
	for _, lp := range p.loops { // loop 0 comes first: it accepts the clients of the other loops
		done := make(chan struct{})
		if lp.net.Post(func() {
			defer close(done)
			gone, staying := lp.dismiss(how)
			carried, remaining = append(carried, gone...), remaining+staying+p.net.Handshakes()
		}) {
			<-done
		}
	}
	return carried, remaining
}

// dismiss is Dismiss for one event loop. Connections that are on their way to the loop count as remaining.
func (lp *loop) dismiss(how Parting) (carried []*Carried, remaining int) {
	lp.parting, remaining = how, lp.net.Len()
	lp.net.Each(func(c *netloop.Conn) bool {
		s, isClient := c.Data.(*session)
		switch {
		case !isClient:
			remaining--
		case s.waits() && how.End:
			s.job.endWait()
		case s.job != nil || !s.Idle() || s.Ending(), s.memcached != nil && !s.memcached.silent.Idle():
		case how.Carry && s.movable():
			if s.spool != nil || c.InputBuffered() == 0 && len(carried) >= carriedMax {
				break
			}
			if socket, input, ok := c.Detach(); ok {
				carried = append(carried, s.pack(socket, input))
			}
		case how.End, s.redirect() > 0 && s.loopPool.clientBy(uint64(s.redirect())) == nil: // nobody would get its invalidations
			s.End()
		}
		return true
	})
	if remaining == 0 {
		remaining = lp.busyConns()
	}
	return carried, remaining
}

// busyConns returns how many connections have requests without a reply. A client that wants no replies may have left before its
// requests were executed.
func (lp *loop) busyConns() (n int) {
	for _, pool := range lp.proxy.allPools() {
		for _, p := range pool.loopPools[lp.net.ID].group.Backends {
			for k := range p.Open {
				if !k.Idle() {
					n++
				}
			}
		}
	}
	return n
}

// parts reports whether the client is to go, so that its further requests are not served.
func (s *session) parts() bool { return s.loop.parting.End || s.loop.parting.Carry && s.movable() }
