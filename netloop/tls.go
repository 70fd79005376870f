package netloop

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"syscall"
	"time"
)

// TLS are the settings of a listener whose connections are encrypted. The functions may be called
// by any goroutine.
type TLS struct {
	// Config returns the certificates and rules for the next handshake. Several handshakes may use
	// the answer at a time, so it must not change any more.
	Config func() *tls.Config

	// Timeout is the longest time that a handshake may take.
	Timeout time.Duration

	// Admit is asked before a handshake begins, and told how many are in progress with this one. If
	// it returns false the connection is closed without a word. nil admits every connection.
	Admit func(handshakes int) bool

	// EvictAfter, if not nil, is asked when Admit has returned false. If a handshake has been in progress for longer than the
	// answer, that one fails, and the new connection takes its place. 0: no handshake gives way.
	EvictAfter func() time.Duration

	// Preface, if not nil, reads what comes in plain text before the handshake, and not a byte more.
	// Its result takes the place of ListenOptions.Data. Its time and its error count as those of
	// the handshake.
	Preface func(socket io.Reader) (data any, err error)

	// Failed, if not nil, is told why a handshake failed and between which addresses ("ip:port").
	// The connection is closed, and the handler never hears of it.
	Failed func(err error, remote, local string)
}

// NoHelloError is the error of a handshake whose client has closed the connection without a ClientHello, as a TCP health check does.
type NoHelloError struct{ error }

// Unwrap returns the error of the socket.
func (e NoHelloError) Unwrap() error { return e.error }

// PeerCertificate returns the certificate of the other side, nil if it has shown none that was verified.
func (c *Conn) PeerCertificate() *x509.Certificate {
	conn := c.secured()
	if conn == nil {
		return nil
	}
	if state := conn.ConnectionState(); len(state.VerifiedChains) > 0 {
		return state.PeerCertificates[0]
	}
	return nil
}

// Handshakes returns how many accepted connections are in their handshake now.
func (s *Server) Handshakes() int { return int(s.handshakes.Load()) }

// FailedHandshakes returns how many connections have been closed because their handshake failed or
// took too long.
func (s *Server) FailedHandshakes() int64 { return s.failedHandshakes.Load() }

// encrypt begins the handshake of an accepted connection, on a goroutine of its own. After the
// handshake the connection goes to a loop.
func (s *Server) encrypt(in incoming, o *TLS) {
	now := int(s.handshakes.Add(1))
	if o.Admit != nil && !o.Admit(now) && !s.endStalledHandshake(o) {
		s.handshakes.Add(-1)
		in.discard()
		return
	}
	turn := s.turns.newTurn()
	waiting := in.waiting(turn)
	_ = waiting.SetDeadline(time.Now().Add(o.Timeout)) // fails only for a broken socket, whose handshake fails too
	if !s.addHandshake(waiting) {
		s.handshakes.Add(-1)
		_ = waiting.Close() // the server has ended
		return
	}
	go s.guard(nil, func() {
		defer s.running.Done()
		s.handshake(in, waiting, turn, o)
	})
}

// handshake does the handshake of an accepted connection, whose socket is waiting.
func (s *Server) handshake(in incoming, waiting net.Conn, turn *turn, o *TLS) {
	var err error
	if o.Preface != nil {
		in.data, err = o.Preface(waiting)
	}
	conn := tls.Server(waiting, o.Config())
	if err == nil {
		err = conn.Handshake()
	}
	turn.yield()
	hungUp := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	if hungUp && conn.ConnectionState().Version == 0 {
		err = NoHelloError{err}
	}
	remote, local := "", ""
	if err == nil {
		err = in.encrypted(conn, waiting)
	}
	if err != nil {
		remote, local = in.addresses(waiting)
	}
	ended := s.removeHandshake(waiting)
	s.handshakes.Add(-1)
	if err != nil {
		_ = waiting.Close() // err says what is wrong
		if !ended {
			s.failedHandshakes.Add(1)
			if o.Failed != nil {
				o.Failed(err, remote, local)
			}
		}
		return
	}
	to := s.assign(int(s.nextEncrypted.Add(1) % uint32(len(s.loops))))
	if !to.deliver(in) {
		in.discard()
		to.count.Add(-1)
	}
}

// addHandshake registers the socket of a handshake, which Shutdown closes; false after Shutdown.
func (s *Server) addHandshake(waiting net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return false
	}
	if s.shaking == nil {
		s.shaking = make(map[net.Conn]int64)
	}
	s.shaking[waiting] = s.Mono()
	s.running.Add(1)
	return true
}

// stalledScanMax is how many handshakes endStalledHandshake looks at: thousands may be in progress.
const stalledScanMax = 32

// endStalledHandshake lets a handshake fail that has taken longer than TLS.EvictAfter, and reports whether it has found one.
func (s *Server) endStalledHandshake(o *TLS) bool {
	if o.EvictAfter == nil {
		return false
	}
	grace := o.EvictAfter()
	if grace == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	scanned, now := 0, s.Mono()
	for waiting, began := range s.shaking {
		if now-began > int64(grace) {
			delete(s.shaking, waiting)          // it gives way only once
			_ = waiting.SetDeadline(time.Now()) // fails if the handshake has just ended
			return true
		}
		scanned++
		if scanned == stalledScanMax {
			break
		}
	}
	return false
}

// removeHandshake forgets the socket of a handshake that is over. It reports whether Shutdown has
// ended the server meanwhile.
func (s *Server) removeHandshake(waiting net.Conn) (stopped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.shaking, waiting)
	return s.stopped
}

// endHandshakes closes the sockets of all handshakes, which ends their goroutines.
func (s *Server) endHandshakes() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for waiting := range s.shaking {
		_ = waiting.Close() // the handshake tells nobody why it failed
	}
}
