package repl

import (
	"bytes"
	"net"
	"net/netip"

	"kvorum/command"
	"kvorum/netloop"
	rules "kvorum/rules/repl"
)

// The two ends of a reversed connection (rules/repl/reverse.go). The connection of a replica belongs to an event loop, and a link to a
// goroutine, each with its own TLS state. So the sockets stay where they are, and the bytes are relayed:
//
//	recovering master                            replica
//	link ◄─ pipe ─► event loop ◄──── TCP ────► link ◄─ socket pair ─► event loop

// reversedRules are all that a master may do on a reversed connection.
var reversedRules = []string{"on", "+ping", "+replconf", "+psync"}

// offerOf returns what counts of a replica's offer. A user that may only read the stream must not be able to replace the master's data.
func (r *Node) offerOf(sess *command.Session) (o rules.Offer) {
	if sess.Replica.Offer == nil {
		return o
	}
	o = rules.ParseOffer(*sess.Replica.Offer)
	if limits := sess.User.Limits(); limits != nil && !limits.WritesAll(r.eng.Users.Commands) {
		o.Reversible = false
	}
	return o
}

// offer implements rules.Config.Offer.
func (r *Node) offer() rules.Offer {
	o := rules.Offer{Reversible: true, Writable: !r.settings.Load().readOnly, Resigned: r.record.published().Resigned}
	if last := &r.record.last; o.Resigned.Known() && !last.Stopped {
		o.Replicas = last.Replicas
	}
	return o
}

// AdmitMaster implements driver.Node.
func (r *Node) AdmitMaster(host string) (net.Conn, error) {
	user, err := r.eng.Users.Unlisted("(master)", reversedRules)
	if err != nil {
		return nil, err
	}
	return r.front.OpenRelayed(func(sess *command.Session) {
		sess.SetUser(user)
		sess.Flags |= command.Authenticated
		sess.Replica.IP = host
	})
}

// Reverse implements driver.Node.
func (r *Node) Reverse(id rules.PeerID) net.Conn {
	linkEnd, loopEnd := net.Pipe()
	rc := r.peer(id)
	if rc == nil {
		loopEnd.Close()
		return linkEnd
	}

	relay := &loopRelay{conn: rc.cl.Conn, pipe: loopEnd, guard: r.guard}
	rc.loop.Post(func() {
		if rc.ended {
			loopEnd.Close()
			return
		}
		rc.reversed, rc.cl.Dialogue = loopEnd, relay
		relay.conn.Send([]byte(rules.ReverseLine + "\r\n"))
		go r.guard(relay.sendRequests)
	})
	remote, _ := netip.ParseAddrPort(relay.conn.RemoteAddr()) // it is only displayed
	return relayedConn{linkEnd, net.TCPAddrFromAddrPort(remote)}
}

// relayedConn is the link's end of the pipe.
type relayedConn struct {
	net.Conn
	remote net.Addr
}

// RemoteAddr returns the address of the replica.
func (c relayedConn) RemoteAddr() net.Addr { return c.remote }

// loopRelay connects a connection of an event loop with a pipe.
type loopRelay struct {
	conn  *netloop.Conn
	pipe  net.Conn
	guard func(run func())
}

// Hear implements command.Dialogue. The socket is not read until the link has taken the bytes, so a snapshot does not pile up in memory.
func (l *loopRelay) Hear(in []byte) int {
	piece := bytes.Clone(in)
	l.conn.Park()
	go l.guard(func() {
		if _, err := l.pipe.Write(piece); err == nil { // else sendRequests closes the connection
			l.conn.Loop().Post(l.conn.Resume)
		}
	})
	return len(in)
}

// sendRequests sends what the link writes, which is little, until either end of the pipe is closed.
func (l *loopRelay) sendRequests() {
	defer l.conn.Loop().Post(l.conn.Close)
	buf := make([]byte, sendPiece)
	for {
		n, err := l.pipe.Read(buf)
		if err != nil {
			return
		}
		request := bytes.Clone(buf[:n])
		l.conn.Loop().Post(func() { l.conn.Send(request) })
	}
}
