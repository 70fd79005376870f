package crash

import (
	"net"
)

// link is a connection through the relay of a machine.
type link struct {
	from, to       *incarnation // from is nil for a client
	caller, callee net.Conn
}

// close resets both connections: thousands of runs would use up the ports if these stayed in TIME_WAIT.
func (l *link) close() {
	for _, conn := range []net.Conn{l.caller, l.callee} {
		if conn != nil {
			_ = conn.(*net.TCPConn).SetLinger(0) // fails if the link is closed already
			_ = conn.Close()
		}
	}
}

// serveRelay passes connections on to the running server of a machine, until the listener is closed.
func (g *group) serveRelay(m *machine) {
	for {
		caller, err := m.relay.Accept()
		if err != nil {
			return
		}
		g.relays.Go(func() { g.relay(m, caller) })
	}
}

func (g *group) relay(m *machine, caller net.Conn) {
	l := &link{caller: caller}
	defer l.close()
	g.mu.Lock()
	l.from, l.to = g.byIP[caller.RemoteAddr().(*net.TCPAddr).IP.String()], m.running
	refused := l.to == nil || g.isBroken(l)
	g.mu.Unlock()
	if refused {
		return
	}
	var err error
	l.callee, err = net.Dial("tcp", net.JoinHostPort(l.to.ip, m.port))
	if err != nil {
		return // the server does not listen yet
	}
	g.mu.Lock()
	g.links[l] = true
	g.closeBrokenLinks() // a crash or a partition may have come during the dial
	g.mu.Unlock()

	g.relays.Go(func() { l.forward(l.caller, l.callee) })
	l.forward(l.callee, l.caller)
	g.mu.Lock()
	delete(g.links, l)
	g.mu.Unlock()
}

// forward copies one direction of a link, and closes the link at its end. io.Copy would take a pipe for each direction.
func (l *link) forward(to, from net.Conn) {
	defer l.close()
	b := make([]byte, 4096)
	for {
		n, err := from.Read(b)
		if err != nil {
			return
		}
		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}

// isBroken reports whether a crash or a partition forbids a link. The caller holds the mutex.
func (g *group) isBroken(l *link) bool {
	if l.to.crashed.Load() {
		return true
	}
	return l.from != nil && (l.from.crashed.Load() || g.partitions[[2]*machine{l.from.machine, l.to.machine}])
}

// closeBrokenLinks returns when no relay reads from a broken link any more. The caller holds the mutex.
func (g *group) closeBrokenLinks() {
	for l := range g.links {
		if g.isBroken(l) {
			l.close()
		}
	}
}

// partition separates a machine from others. Clients still reach all of them.
func (g *group) partition(m *machine, others ...*machine) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, other := range others {
		g.logf("%s is partitioned from %s", m.name, other.name)
		g.partitions[[2]*machine{m, other}] = true
		g.partitions[[2]*machine{other, m}] = true
	}
	g.closeBrokenLinks()
}

// heal ends all partitions.
func (g *group) heal() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.partitions) > 0 {
		g.logf("the partitions end")
		clear(g.partitions)
	}
}
