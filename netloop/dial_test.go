package netloop

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"kvorum/internal/wait"
)

// outgoing returns both ends of a new connection; near is the end that can be adopted.
func outgoing(t *testing.T) (near, far net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if near, err = net.Dial("tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if far, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { far.Close() })
	if err := far.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		t.Fatal(err)
	}
	return near, far
}

// An adopted connection is served like an accepted one. At risk is input that arrived before the
// loop knew the socket.
func TestAdoptedConnectionIsServed(t *testing.T) {
	type place struct{ remote, local string }
	data, found := new(int), make(chan place, 1)
	h := &script{open: func(l *Loop, c *Conn) bool {
		if c.Data != data {
			t.Errorf("Open found %v", c.Data)
		}
		l.Out = append(l.Out, "hello"...)
		found <- place{c.RemoteAddr(), c.LocalAddr()}
		return true
	}}
	s := start(t, Config{}, h)
	near, far := outgoing(t)
	want := place{far.LocalAddr().String(), far.RemoteAddr().String()}
	early, late := frame([]byte("early")), frame(pattern(1, 300000))
	write(t, far, early)
	if err := s.Adopt(near, data); err != nil {
		t.Fatal(err)
	}
	expect(t, far, append([]byte("hello"), early...))
	if got := <-found; got != want {
		t.Errorf("addresses %v, want %v", got, want)
	}
	go far.Write(late) // expect finds out if it fails
	expect(t, far, late)
	if got := s.Loops()[0].Len(); got != 1 {
		t.Errorf("the loop counts %d connections", got)
	}
	far.Close()
	wait.For(t, "Closed", func() bool { return h.ended.Load() == 1 })
}

// An outgoing connection can be encrypted. A peer that speaks no TLS is an error, and costs no more
// time than the limit.
func TestAdoptTLS(t *testing.T) {
	s := start(t, Config{}, &script{open: func(l *Loop, _ *Conn) bool {
		l.Out = append(l.Out, "hello"...)
		return true
	}})
	near, far := outgoing(t)
	adopted := make(chan error, 1)
	go func() { adopted <- s.AdoptTLS(near, nil, clientTLS, time.Now().Add(testTimeout)) }()
	server := tls.Server(far, serverTLS())
	request := frame(pattern(1, 300000))
	go server.Write(request) // expect finds out if it fails
	expect(t, server, append([]byte("hello"), request...))
	if err := <-adopted; err != nil {
		t.Fatal(err)
	}

	near, _ = outgoing(t)
	if err := s.AdoptTLS(near, nil, clientTLS, time.Now().Add(time.Millisecond)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("error %v", err)
	}
	if got := s.Loops()[0].Len(); got != 1 {
		t.Errorf("the loop counts %d connections", got)
	}
}

func TestAdoptAfterShutdownClosesTheConnection(t *testing.T) {
	s := start(t, Config{}, &script{})
	near, far := outgoing(t)
	shutdown(t, s)
	if err := s.Adopt(near, nil); !errors.Is(err, ErrShutdown) {
		t.Errorf("error %v", err)
	}
	expectEnd(t, far)
	if got := s.Loops()[0].Len(); got != 0 {
		t.Errorf("the loop counts %d connections", got)
	}
}

func TestAdoptRefusesClosedConnection(t *testing.T) {
	if !takesTurns {
		t.Skip("this build looks at the socket only when it reads")
	}
	s := start(t, Config{}, &script{})
	near, _ := outgoing(t)
	near.Close()
	if err := s.Adopt(near, nil); !errors.Is(err, net.ErrClosed) {
		t.Errorf("error %v", err)
	}
}
