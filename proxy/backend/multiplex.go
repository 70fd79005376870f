package backend

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"kvorum/client"
	"kvorum/proxy/backend/multiplex"
)

// With Settings.Multiplexed the connections for ordinary requests have no socket of their own: the connections of all event loops and
// databases are members of a few sockets (package multiplex).

// Multiplexer has the sockets that the event loops of a pool share. The zero value has none. Any goroutine may use it.
type Multiplexer struct{ set multiplex.Set[socketKey] }

// Close closes all sockets.
func (m *Multiplexer) Close() { m.set.Close() }

// socketKey says which connections can share a socket.
type socketKey struct {
	server *Server
	who    Credentials
	kind   Kind // without the login and the database
	number int  // which of the Settings.Multiplexed sockets
}

// membership stands for the socket of a connection that shares one. Only the connection's event loop uses its fields.
type membership struct {
	conn    *Conn
	member  *multiplex.Member
	output  []byte // requests of this round
	input   []byte // the beginning of a reply that the connection has not consumed
	closing bool
}

// multiplexed returns how many sockets the connections of a kind share; 0 if each has its own.
func (g *Group) multiplexed(kind Kind) int {
	if !kind.CarriesRequests() {
		return 0
	}
	return g.Settings.Multiplexed
}

// share makes a new connection a member of a socket, which has to be made before a time.
func (k *Conn) share(limit time.Time) {
	lp, s := k.Backend.Group.Loop, k.Backend.Server
	key := socketKey{server: s, who: k.Credentials(), kind: k.Kind, number: lp.Net.ID % k.multiplexed}
	key.kind.Login, key.kind.DB = nil, 0
	m := &membership{conn: k}
	k.shared = m
	dialing := k.Backend.dialContext(func(conn net.Conn) { _ = conn.Close() }) // its reader tells all members
	m.member = k.Backend.Group.multiplexer.set.Join(key, s.DB+int(k.Kind.DB), m, func() (net.Conn, error) {
		ctx, cancel := context.WithDeadline(dialing, limit)
		defer cancel()
		return s.Access.Dial(ctx, s.Address)
	})
}

// post runs a function on the connection's event loop.
func (m *membership) post(fn func()) { m.conn.Backend.Group.Loop.Net.Post(fn) }

// Opened implements multiplex.Receiver.
func (m *membership) Opened() {
	m.post(func() {
		if k := m.conn; k.state == connecting {
			if requests := k.beginHandshake(); requests != nil {
				m.member.Handshake(requests)
			}
		}
	})
}

// Replies implements multiplex.Receiver.
func (m *membership) Replies(b []byte, done func()) {
	m.post(func() {
		defer done()
		if m.closing {
			return
		}
		if len(m.input) > 0 {
			b = append(m.input, b...)
		}
		consumed, _ := m.conn.Serve(b)
		m.input = append([]byte(nil), b[consumed:]...)
	})
}

// Ended implements multiplex.Receiver.
func (m *membership) Ended(err error) {
	m.post(func() {
		k := m.conn
		m.closing = true
		closed := k.state != connecting && (errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)) // closedByServer
		if err != nil && !closed && k.problem == "" {
			k.problem = client.Reason(err)
		}
		if k.state == connecting {
			k.dialError = err
			k.unreachable(k.problem)
		} else {
			k.Closed()
		}
	})
}

// send keeps requests until the end of the round, so that they reach the socket's goroutine together.
func (m *membership) send(requests []byte) {
	if len(m.output) == 0 && len(requests) > 0 {
		m.post(func() {
			if !m.closing {
				m.member.Send(m.output)
			}
			m.output = nil
		})
	}
	m.output = append(m.output, requests...)
}

// close ends the membership. The connection is told later, as by the end of a socket. A fault of the server ends the socket for all connections;
// a handshake that is refused, or finds a replica, concerns only this one.
func (m *membership) close() {
	if m.closing {
		return
	}
	k := m.conn
	m.closing = true
	if k.problem != "" && k.Refusal == nil && !k.demoted {
		m.member.Break(errors.New(k.problem))
	}
	m.member.Leave()
	m.post(k.Closed)
}

// roundTrip returns what the function roundTrip says of the socket.
func (m *membership) roundTrip() (took time.Duration) {
	conn := m.member.Conn()
	for {
		encrypted, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		conn = encrypted.NetConn()
	}
	if socket, ok := conn.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { took = roundTrip(int(fd)) }) // a closed socket has no round-trip time
		}
	}
	return took
}
