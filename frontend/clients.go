package frontend

import (
	"slices"

	"kvorum/command"
	"kvorum/command/conncmd"
	"kvorum/netloop"
)

// EachClient visits clients for visitNs nanoseconds before it lets their loop do other work. It
// reads the clock after every visitsPerClockRead clients.
const (
	visitNs            = 100_000
	visitsPerClockRead = 16
)

// EachClient implements command.ClientHost. It visits the clients of one loop after the other, in
// slices, between which the loop serves requests.
func (f *Frontend) EachClient(visit func(*command.Session)) {
	f.Memory.Evict() // clients that exceed the limit of memory should not be seen any more
	for _, state := range f.loops {
		state.each(visit)
	}
	if link := f.replicas.MasterLink(); link != nil {
		visit(link)
	}
}

// FenceClients implements command.ClientHost.
func (f *Frontend) FenceClients(me *command.Session, matches func(*command.Session) bool) (each func(visit func(*command.Session))) {
	kill := f.eng.BeginKill(me, matches)
	return func(visit func(*command.Session)) {
		defer kill.End()
		kill.Seal()
		f.EachClient(func(s *command.Session) {
			if kill.IsVictim(s) {
				visit(s)
			}
		})
		for _, state := range f.loops {
			state.run(func() {}) // a blocked client stops waiting at the end of its loop's round
		}
	}
}

// each calls visit for the sessions of a loop, in slices. Not to be called on a loop.
func (state *loopState) each(visit func(*command.Session)) {
	var clients []*Client
	next := func() { clients = clients[state.visitSome(clients, visit):] }
	alive := state.run(func() {
		clients = slices.Clone(state.roster.list) // it may change between the slices
		next()
	})
	for alive && len(clients) > 0 {
		alive = state.run(next)
	}
}

// visitSome calls visit for the first clients of the list, for up to visitNs, and leaves out
// clients that have disconnected. It returns how many entries it has handled. On their loop.
func (state *loopState) visitSome(clients []*Client, visit func(*command.Session)) (done int) {
	f := state.f
	end := f.Clock.Ticks() + f.Clock.NsToTicks(visitNs)
	for i, cl := range clients {
		if i > 0 && i%visitsPerClockRead == 0 && f.Clock.Ticks() >= end {
			return i
		}
		if !cl.closed && !cl.Conn.Closing() {
			visit(cl.Session)
		}
	}
	return len(clients)
}

// run runs fn on the loop and waits for it; it returns false if the loop has ended. Not to be
// called on a loop.
func (state *loopState) run(fn func()) bool {
	done := make(chan struct{})
	if !state.loop.Post(func() { fn(); close(done) }) {
		return false
	}
	<-done
	return true
}

// DisconnectClients closes the connections of all clients but replicas and those that wait for the outcome of SHUTDOWN. Not to be
// called on a loop.
func (f *Frontend) DisconnectClients() {
	for _, state := range f.loops {
		state.each(func(sess *command.Session) {
			shutsDown := sess.Task != nil && sess.LastCmd != nil && sess.LastCmd.Name == "shutdown"
			if !shutsDown && sess.Flags&command.Replica == 0 {
				f.CloseClient(sess)
			}
		})
		state.run(func() {}) // the loop closes sockets at the end of its round
	}
}

// Closer is a peer that is not served by an event loop, such as the link to a master.
type Closer interface {
	// CloseLink ends the connection. Any goroutine.
	CloseLink()
}

// CloseClient implements command.ClientHost.
func (f *Frontend) CloseClient(sess *command.Session) {
	switch c := sess.Peer.(type) {
	case *netloop.Conn:
		if u := sess.Unfinished; u != nil && u.Cancel != nil {
			u.Cancel()
		}
		if cl := c.Data.(*Client); f.stall.get() != NoStall && f.eng.IsReplica() {
			cl.closeWhenSettled() // Sentinels send CLIENT KILL together with REPLICAOF
		} else {
			cl.End()
		}
	case Closer:
		c.CloseLink()
	}
}

// End closes the connection of a client without writing its output. On its loop.
func (cl *Client) End() {
	cl.closedByServer = true
	cl.Conn.Close()
}

// BufferBytes implements command.ClientHost.
func (f *Frontend) BufferBytes(sess *command.Session) int {
	if c, ok := sess.Peer.(*netloop.Conn); ok {
		return c.BufferBytes()
	}
	return 0
}

// Describe implements command.ClientHost.
func (f *Frontend) Describe(sess *command.Session) string {
	return conncmd.ClientLine(sess, f.Clock.NowMs(), f.BufferBytes(sess))
}
