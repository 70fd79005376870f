package netloop

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/big"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/wait"
)

// The tests over all networks (netloop_test.go, lifecycle_test.go) also run with TLS. Here is what
// only TLS has.

// serverTLS is the configuration of the encrypted listeners; the certificate is made at the first
// call.
var serverTLS = sync.OnceValue(func() *tls.Config {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	about := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, about, about, key.Public(), key)
	if err != nil {
		panic(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
})

var clientTLS = &tls.Config{InsecureSkipVerify: true}

func testTLS() *TLS { return &TLS{Config: serverTLS, Timeout: testTimeout} }

func listenTLS(t testing.TB, s *Server, o *TLS) *Listener {
	t.Helper()
	ln, err := s.ListenWith(ListenOptions{Network: "tcp", Addr: "127.0.0.1:0", Backlog: 511, TLS: o})
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

// dialPlain connects to an encrypted listener without a handshake.
func dialPlain(t testing.TB, ln *Listener) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", ln.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		t.Fatal(err)
	}
	return c
}

// valve is the client's socket under a tls.Conn: it can keep back what the client writes.
type valve struct {
	net.Conn
	closed bool
	kept   []byte
}

func (v *valve) Write(b []byte) (int, error) {
	if v.closed {
		v.kept = append(v.kept, b...)
		return len(b), nil
	}
	return v.Conn.Write(b)
}

// release sends the first n bytes of what was kept back.
func (v *valve) release(t testing.TB, n int) {
	t.Helper()
	write(t, v.Conn, v.kept[:n])
	v.kept = v.kept[n:]
}

// Records may arrive in any number of pieces: a request is served when its last byte has come, and
// not before.
func TestRecordsArriveInPieces(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		h := &script{}
		s := start(t, Config{}, h)
		v := &valve{Conn: dialPlain(t, listenTLS(t, s, testTLS()))}
		config := clientTLS.Clone()
		config.MaxVersion = version
		client := tls.Client(v, config)
		if err := client.Handshake(); err != nil {
			t.Fatal(err)
		}
		theConn(t, s.Loops()[0])
		v.closed = true
		request := frame(pattern(1, 100))
		write(t, client, request)
		for len(v.kept) > 1 {
			v.release(t, 1)
		}
		for range 10 {
			on(t, s.Loops()[0], func() {})
		}
		if h.served.Load() != 0 {
			t.Error("served before the record was complete")
		}
		v.release(t, 1)
		expect(t, client, request)
	}
}

// The first request may come in the same packet as the end of the handshake: no event tells of it.
func TestRequestWithTheEndOfTheHandshake(t *testing.T) {
	s := start(t, Config{}, &script{})
	v := &valve{Conn: dialPlain(t, listenTLS(t, s, testTLS()))}
	client := tls.Client(&holdSecond{valve: v}, clientTLS)
	write(t, client, frame([]byte("early"))) // with the handshake before it
	v.release(t, len(v.kept))
	expect(t, client, frame([]byte("early")))
}

// holdSecond keeps back what the client writes after its first message, so that its last message of
// a handshake with TLS 1.3 waits for the first request.
type holdSecond struct{ *valve }

func (h *holdSecond) Write(b []byte) (int, error) {
	defer func() { h.closed = true }()
	return h.valve.Write(b)
}

// A connection that ends in the middle of a record is closed, whether it is idle or waits.
func TestEndInsideARecord(t *testing.T) {
	for _, waits := range []bool{false, true} {
		h := &script{}
		s := start(t, Config{}, h)
		v := &valve{Conn: dialPlain(t, listenTLS(t, s, testTLS()))}
		client := tls.Client(v, clientTLS)
		write(t, client, frame(nil))
		expect(t, client, frame(nil))
		if c := theConn(t, s.Loops()[0]); waits {
			on(t, c.Loop(), c.Pause)
		}
		v.closed = true
		write(t, client, frame(pattern(1, 100)))
		v.release(t, len(v.kept)-1)
		v.Conn.Close()
		wait.For(t, "Closed", func() bool { return h.ended.Load() == 1 })
		if h.served.Load() != 1 {
			t.Error("half a record was served")
		}
	}
}

// A damaged record ends the connection, and nothing of it is served.
func TestDamagedRecord(t *testing.T) {
	h := &script{}
	s := start(t, Config{}, h)
	v := &valve{Conn: dialPlain(t, listenTLS(t, s, testTLS()))}
	client := tls.Client(v, clientTLS)
	write(t, client, frame(nil))
	expect(t, client, frame(nil))
	v.closed = true
	write(t, client, frame(pattern(1, 100)))
	v.kept[len(v.kept)-1] ^= 1
	v.release(t, len(v.kept))
	if _, err := client.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "bad record MAC") {
		t.Errorf("the client got %v", err)
	}
	wait.For(t, "Closed", func() bool { return h.ended.Load() == 1 })
	if h.served.Load() != 1 {
		t.Error("a damaged record was served")
	}
}

// A client that ends its sending side with TLS's own message gets its replies, and then the same
// message from the server: io.ReadAll would report an end without it.
func TestHalfClosedTLSGetsItsReplies(t *testing.T) {
	s := start(t, Config{}, &script{})
	client := dial(t, listenTLS(t, s, testTLS())).(*tls.Conn)
	request := bytes.Repeat(frame(pattern(1, 10)), 100)
	write(t, client, request)
	if err := client.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(client); err != nil || !bytes.Equal(got, request) {
		t.Errorf("%d of %d bytes, %v", len(got), len(request), err)
	}
}

// CloseAfterWrite writes a large reply to its end, and then tells the client that the end is meant.
func TestCloseAfterWriteWithTLS(t *testing.T) {
	reply := pattern(1, 8<<20)
	s := start(t, Config{}, &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
		l.Out = append(l.Out, reply...)
		c.CloseAfterWrite()
		return len(in), 0
	}})
	client := dial(t, listenTLS(t, s, testTLS()))
	write(t, client, []byte("x"))
	if got, err := io.ReadAll(client); err != nil || !bytes.Equal(got, reply) {
		t.Errorf("%d of %d bytes, %v", len(got), len(reply), err)
	}
}

// The hook for output limits sees bytes before encryption, and all that wait.
func TestPendingOutputIsPlain(t *testing.T) {
	const size = 16 << 20
	var largest atomic.Int64
	h := &script{serve: func(l *Loop, _ *Conn, in []byte) (int, int) {
		l.Out = append(l.Out, make([]byte, size)...)
		return len(in), 0
	}}
	s := start(t, Config{Pending: func(_ *Loop, c *Conn, n int) {
		largest.Store(max(largest.Load(), int64(n)))
		if n > size/4 {
			c.Close()
		}
	}}, h)
	client := dial(t, listenTLS(t, s, testTLS()))
	write(t, client, []byte("x"))
	wait.For(t, "Closed", func() bool { return h.ended.Load() == 1 })
	if n := largest.Load(); n <= size/4 || n > size {
		t.Errorf("told of %d bytes, want at most %d", n, size)
	}
}

// Files cannot go from the disk to an encrypted connection by themselves: the caller has to send
// copies, and does so with the same code as for other files that the system cannot send.
func TestSendFileWithTLS(t *testing.T) {
	content := pattern(1, 3<<20)
	file := spooled(t, content)
	s := start(t, Config{}, &script{})
	client := dial(t, listenTLS(t, s, testTLS()))
	c := theConn(t, s.Loops()[0])
	done := make(chan struct{})
	sender := &fileSender{c: c, f: file, size: len(content), done: func() { close(done) }}
	on(t, c.Loop(), sender.next)
	expect(t, client, content)
	<-done
	if sender.copied != len(content) {
		t.Errorf("%d of %d bytes were copied", sender.copied, len(content))
	}
}

// A client that does not speak TLS, one that says nothing and one that refuses the certificate are
// closed, counted, and told to the hook with their addresses. The handler never hears of them.
func TestFailedHandshakes(t *testing.T) {
	type failure struct {
		err           error
		remote, local string
	}
	failures := make(chan failure, 1)
	h := &script{}
	s := start(t, Config{}, h)
	ln := func(timeout time.Duration) *Listener {
		return listenTLS(t, s, &TLS{Config: serverTLS, Timeout: timeout, Failed: func(err error, remote, local string) {
			failures <- failure{err, remote, local}
		}})
	}
	lenient, hasty := ln(testTimeout), ln(10*time.Millisecond)
	for i, test := range []struct {
		ln   *Listener
		do   func(c net.Conn)
		want string
	}{
		{lenient, func(c net.Conn) { write(t, c, []byte("PING\r\nPING\r\n")) }, "does not look like a TLS handshake"},
		{hasty, func(net.Conn) {}, "timeout"},
		{lenient, func(c net.Conn) { c.Close() }, "EOF"},
		{lenient, func(c net.Conn) {
			if err := tls.Client(c, &tls.Config{ServerName: "other"}).Handshake(); err == nil {
				t.Error("the client has accepted an unknown certificate")
			}
		}, "bad certificate"},
	} {
		c := dialPlain(t, test.ln)
		remote := c.LocalAddr().String()
		test.do(c)
		got := <-failures
		if got.err == nil || !strings.Contains(got.err.Error(), test.want) || got.remote != remote || got.local != test.ln.Addr() {
			t.Errorf("have %v from %s at %s, want %s from %s at %s", got.err, got.remote, got.local, test.want, remote, test.ln.Addr())
		}
		if n := s.FailedHandshakes(); n != int64(i+1) {
			t.Errorf("%d failures are counted, want %d", n, i+1)
		}
	}
	if n := h.opened.Load(); n != 0 {
		t.Errorf("the handler was told of %d connections", n)
	}
}

// Admit bounds the handshakes in progress; the refused client is closed at once.
func TestHandshakesAreBounded(t *testing.T) {
	o := testTLS()
	o.Admit = func(n int) bool { return n <= 2 }
	s := start(t, Config{}, &script{})
	ln := listenTLS(t, s, o)
	first, second := dialPlain(t, ln), dialPlain(t, ln)
	wait.For(t, "two handshakes", func() bool { return s.handshakes.Load() == 2 })
	expectEnd(t, dialPlain(t, ln))
	first.Close()
	second.Close()
	wait.For(t, "no handshake", func() bool { return s.handshakes.Load() == 0 })
	client := dial(t, ln)
	write(t, client, frame(nil))
	expect(t, client, frame(nil))
}

// With EvictAfter, silent clients cannot keep others from their handshake.
func TestStalledHandshakeGivesWay(t *testing.T) {
	o := testTLS()
	o.Timeout = time.Hour
	o.Admit = func(n int) bool { return n <= 1 }
	o.EvictAfter = func() time.Duration { return time.Nanosecond }
	s := start(t, Config{}, &script{})
	ln := listenTLS(t, s, o)
	silent := dialPlain(t, ln)
	wait.For(t, "a handshake", func() bool { return s.handshakes.Load() == 1 })
	client := dial(t, ln)
	write(t, client, frame(nil))
	expect(t, client, frame(nil))
	expectEnd(t, silent)
}

// Shutdown does not wait for clients that are in the middle of their handshake, and does not report
// them.
func TestShutdownEndsHandshakes(t *testing.T) {
	o := testTLS()
	o.Failed = func(err error, _, _ string) { t.Errorf("reported: %v", err) }
	s := start(t, Config{}, &script{})
	client := dialPlain(t, listenTLS(t, s, o))
	wait.For(t, "a handshake", func() bool { return s.handshakes.Load() == 1 })
	shutdown(t, s)
	expectEnd(t, client)
}

// Clients that are stuck in their handshake do not keep others from theirs, however many they are.
func TestStuckHandshakesDelayNobody(t *testing.T) {
	s := start(t, Config{}, &script{})
	ln := listenTLS(t, s, testTLS())
	for i := range runtime.GOMAXPROCS(0) + 2 {
		c := dialPlain(t, ln)
		if i%2 == 0 {
			write(t, c, []byte{0x16, 3, 1, 0, 200}) // the head of a message that never comes
		}
	}
	c := tls.Client(dialPlain(t, ln), clientTLS)
	request := frame([]byte("request"))
	write(t, c, request)
	expect(t, c, request)
}
