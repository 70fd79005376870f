package netloop

import (
	"crypto/tls"
	"fmt"
	"net"
	"time"
)

// Adopt gives a connection that was made elsewhere, such as an outgoing one, to the loop with the
// fewest connections. From then on the connection is like an accepted one. Handler.Open finds data
// in Conn.Data. conn belongs to the server, which closes it also if Adopt fails. Any goroutine may
// call Adopt.
//
// Options such as keepalive probes stay as they are. On Linux conn must be a *net.TCPConn or a *net.UnixConn: the loop
// takes over a copy of its descriptor, and conn itself is closed. Nothing must be reading from conn
// or writing to it.
//
// Errors: ErrShutdown after Shutdown; or why the system gives no descriptor.
func (s *Server) Adopt(conn net.Conn, data any) error {
	in, err := takeOver(conn)
	if err != nil {
		return fmt.Errorf("netloop: adopt a connection: %w", err)
	}
	return s.assign(0).admit(in, data)
}

// Adopt does what Server.Adopt does, for one loop.
func (l *Loop) Adopt(conn net.Conn, data any) error {
	in, err := takeOver(conn)
	if err != nil {
		return fmt.Errorf("netloop: adopt a connection: %w", err)
	}
	l.count.Add(1)
	return l.admit(in, data)
}

// AdoptTLS does what Adopt does, after it has encrypted the connection as its client. It waits for
// the handshake until the time limit at most.
func (s *Server) AdoptTLS(conn net.Conn, data any, config *tls.Config, limit time.Time) error {
	in, err := s.encryptOutgoing(conn, config, limit)
	if err != nil {
		return err
	}
	return s.assign(0).admit(in, data)
}

// AdoptTLS does what Server.AdoptTLS does, for one loop.
func (l *Loop) AdoptTLS(conn net.Conn, data any, config *tls.Config, limit time.Time) error {
	in, err := l.server.encryptOutgoing(conn, config, limit)
	if err != nil {
		return err
	}
	l.count.Add(1)
	return l.admit(in, data)
}

// encryptOutgoing takes a connection over and does the handshake of TLS as its client.
func (s *Server) encryptOutgoing(conn net.Conn, config *tls.Config, limit time.Time) (incoming, error) {
	in, err := takeOver(conn)
	if err != nil {
		return in, fmt.Errorf("netloop: adopt a connection: %w", err)
	}
	turn := s.turns.newTurn()
	turn.begun = true // a link to another server does not queue behind new clients
	waiting := in.waiting(turn)
	if !s.addHandshake(waiting) {
		_ = waiting.Close() // the server has ended
		return in, ErrShutdown
	}
	defer s.running.Done()
	_ = waiting.SetDeadline(limit) // fails if Shutdown has closed the socket, and then the handshake fails too
	client := tls.Client(waiting, config)
	turn.take()
	err = client.Handshake()
	turn.yield()
	if err == nil {
		err = in.encrypted(client, waiting)
	}
	s.removeHandshake(waiting)
	if err != nil {
		_ = waiting.Close() // err says what is wrong
		return in, fmt.Errorf("netloop: TLS handshake: %w", err)
	}
	return in, nil
}

// admit takes a connection that l.count includes already.
func (l *Loop) admit(in incoming, data any) error {
	in.data = data
	if !l.deliver(in) {
		in.discard()
		l.count.Add(-1)
		return ErrShutdown
	}
	return nil
}
