package netloop

import (
	"io"
	"sync"
	"syscall"

	"kvorum/netloop/sock"
)

// turnstile schedules TLS handshakes. One takes about a millisecond of CPU, so only a few compute at a time: otherwise many new
// clients would take all CPUs from the event loops (docs/design/tls.md). A handshake computes after it has read from its peer, and
// gives up its turn at its next read or write, which may block.
//
// The order decides how many clients of a crowd connect within their timeout:
//
//  1. Handshakes that have begun come first. In a single queue, all would end together with the last one.
//  2. The others begin in the order of arrival, unless their client has given up meanwhile.
//  3. After such a client, the newest one begins. The queue is then as long as the clients' timeout, and those at its head would
//     give up in the middle of their handshakes.
type turnstile struct {
	mu         sync.Mutex
	free       int     // turns that nobody has; 0 while a handshake waits
	begun      []*turn // waiting handshakes, oldest first
	fresh      []*turn
	newestNext bool // rule 3 applies
}

// newTurnstile returns the turnstile for a program with some processors: half of them stay free.
func newTurnstile(processors int) *turnstile { return &turnstile{free: max(processors/2, 1)} }

// turn is the place of one handshake at a turnstile. Only the goroutine of the handshake calls its methods.
type turn struct {
	at      *turnstile
	granted chan struct{}
	begun   bool
	held    bool
}

func (s *turnstile) newTurn() *turn { return &turn{at: s, granted: make(chan struct{}, 1)} }

// take returns when the handshake may compute, and reports whether it had to wait.
func (t *turn) take() (waited bool) {
	s := t.at
	s.mu.Lock()
	waited = s.free == 0
	switch {
	case !waited:
		s.free--
	case t.begun:
		s.begun = append(s.begun, t)
	default:
		s.fresh = append(s.fresh, t)
	}
	s.mu.Unlock()
	if waited {
		<-t.granted
	}
	t.begun, t.held = true, true
	return waited
}

// yield passes the turn on, if the handshake has it.
func (t *turn) yield() {
	if !t.held {
		return
	}
	t.held = false
	s := t.at
	s.mu.Lock()
	defer s.mu.Unlock()
	var next *turn
	switch last := len(s.fresh) - 1; {
	case len(s.begun) > 0:
		next, s.begun = s.begun[0], s.begun[1:]
	case last < 0:
		s.free++
		s.newestNext = false
		return
	case s.newestNext:
		next, s.fresh = s.fresh[last], s.fresh[:last]
		s.newestNext = false
	default:
		next, s.fresh = s.fresh[0], s.fresh[1:]
	}
	next.granted <- struct{}{}
}

// read reads from the socket of the handshake, and then waits for a turn to process the input.
func (t *turn) read(socket io.Reader, b []byte) (int, error) {
	t.yield()
	n, err := socket.Read(b)
	if err != nil {
		return n, err
	}
	begun := t.begun
	waited := t.take()
	if begun || !waited {
		return n, nil
	}
	if err := abandoned(socket); err != nil {
		t.at.mu.Lock()
		t.at.newestNext = true
		t.at.mu.Unlock()
		return 0, err
	}
	return n, nil
}

// write writes to the socket of the handshake.
func (t *turn) write(socket io.Writer, b []byte) (int, error) {
	t.yield()
	return socket.Write(b)
}

// abandoned returns an error if either side has closed a socket, or its deadline has passed.
func abandoned(socket io.Reader) error {
	conn, ok := socket.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	closed := false
	err = raw.Read(func(fd uintptr) (done bool) {
		closed = sock.PeerClosed(int32(fd))
		return true
	})
	if closed {
		return io.EOF
	}
	return err
}
