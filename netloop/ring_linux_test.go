//go:build linux && !portable

package netloop

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"unsafe"

	"kvorum/internal/wait"
	"kvorum/netloop/uring"
)

// useRingAlone lets the loops use their rings also for a single connection, so that tests with one
// client try them, too.
func useRingAlone(s *Server) {
	for _, l := range s.loops {
		l.togetherMin = 1
	}
}

// The other tests use io_uring where the system allows it. Those in which much depends on how the
// loop reads and writes run here a second time, without it.
func TestWithoutRing(t *testing.T) {
	testRing = IOUringNo
	defer func() { testRing = IOUringYes }()
	for _, test := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"EchoAtEverySplit", TestEchoAtEverySplit},
		{"PipelineKeepsOrder", TestPipelineKeepsOrder},
		{"SlowReaderLosesNothing", TestSlowReaderLosesNothing},
		{"BigBulk", TestBigBulk},
		{"CloseInsideServe", TestCloseInsideServe},
		{"StaleEventsAreDropped", TestStaleEventsAreDropped},
		{"OpenCloseStorm", TestOpenCloseStorm},
		{"SendKeepsOrder", TestSendKeepsOrder},
		{"SendToSlowReader", TestSendToSlowReader},
		{"PauseKeepsInput", TestPauseKeepsInput},
		{"EverySocketIsReadToItsEnd", TestEverySocketIsReadToItsEnd},
		{"HalfClosedWhileParkedGetsItsReply", TestHalfClosedWhileParkedGetsItsReply},
		{"RequestsBehindAShortRead", TestRequestsBehindAShortRead},
		{"RepliesOfARoundKeepTheirPlace", TestRepliesOfARoundKeepTheirPlace},
		{"LastWordsInAStorm", TestLastWordsInAStorm},
		{"FullSocketsLoseNothing", TestFullSocketsLoseNothing},
		{"EndsDuringARound", TestEndsDuringARound},
		{"StoppedDuringARound", TestStoppedDuringARound},
	} {
		t.Run(test.name, test.run)
	}
}

// Short replies and messages to clients that do not read wait in order, while others in the same
// round get theirs.
func TestFullSocketsLoseNothing(t *testing.T) { withAndWithoutTLS(t, testFullSocketsLoseNothing) }

func testFullSocketsLoseNothing(t *testing.T, network string) {
	const clients, requests = 6, 800
	h := &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
		l.Out = append(l.Out, bytes.Repeat(in[:1], 10_000)...)
		return 1, Again
	}}
	s := start(t, Config{}, h)
	ln, l := listen(t, s, network), s.Loops()[0]
	conns := make([]net.Conn, clients)
	for i := range conns {
		conns[i] = dial(t, ln)
	}
	wait.For(t, "all open", func() bool { return h.opened.Load() == clients })
	want := []byte{}
	for i := range byte(requests / 8) {
		inOneRound(t, l, func() {
			for _, c := range conns {
				write(t, c, bytes.Repeat([]byte{i}, 8))
			}
		})
		wait.For(t, "the requests", func() bool { return h.served.Load() == int64(clients*8*(int(i)+1)) })
		on(t, l, func() { l.Each(func(c *Conn) bool { c.Send([]byte("message")); return true }) })
		want = append(append(want, bytes.Repeat([]byte{i}, 80_000)...), "message"...)
	}
	on(t, l, func() {
		l.Each(func(c *Conn) bool {
			if c.PendingOut() == 0 {
				t.Error("the socket has taken everything: the test needs more requests")
			}
			return true
		})
	})
	for _, c := range conns {
		expect(t, c, want)
	}
}

// Clients that break their connection after their requests have been read, and before the replies
// are written, do not disturb others.
func TestEndsDuringARound(t *testing.T) { withAndWithoutTLS(t, testEndsDuringARound) }

func testEndsDuringARound(t *testing.T, network string) {
	const clients = 20
	conns := make([]net.Conn, clients)
	h := &script{}
	h.serve = func(l *Loop, c *Conn, in []byte) (int, int) {
		if in[0] == 'b' {
			for i := 0; i < clients; i += 2 {
				reset(conns[i])
			}
		}
		l.Out = append(l.Out, in...)
		return len(in), 0
	}
	s := start(t, Config{}, h)
	ln := listen(t, s, network)
	for i := range conns {
		conns[i] = dial(t, ln)
	}
	wait.For(t, "all open", func() bool { return h.opened.Load() == clients })
	inOneRound(t, s.Loops()[0], func() {
		for i, c := range conns {
			write(t, c, []byte{"ab"[i/(clients-1)], byte(i)})
		}
	})
	for i := 1; i < clients; i += 2 {
		expect(t, conns[i], []byte{"ab"[i/(clients-1)], byte(i)})
	}
	wait.For(t, "the end of half of them", func() bool { return h.ended.Load() == clients/2 })
	again := dial(t, ln) // gets a descriptor that was used before
	write(t, again, []byte("new"))
	expect(t, again, []byte("new"))
}

// A request that was read, but not served before a request of another client stops its connection,
// is served after Resume, and never if the connection was closed.
func TestStoppedDuringARound(t *testing.T) { withAndWithoutTLS(t, testStoppedDuringARound) }

func testStoppedDuringARound(t *testing.T, network string) {
	for _, stop := range []struct {
		name   string
		run    func(*Conn)
		resume bool
	}{{"Pause", (*Conn).Pause, true}, {"Park", (*Conn).Park, true}, {"Close", (*Conn).Close, false}, {"CloseAfterWrite", (*Conn).CloseAfterWrite, false}} {
		t.Run(stop.name, func(t *testing.T) {
			for _, size := range []int{10, ringBytesMax, 3 * ringBytesMax} {
				first := true
				h := &script{}
				h.serve = func(l *Loop, c *Conn, in []byte) (int, int) {
					if first {
						first = false
						l.Each(func(other *Conn) bool {
							if other != c {
								stop.run(other)
							}
							return true
						})
					}
					l.Out = append(l.Out, in...)
					return len(in), 0
				}
				s := start(t, Config{}, h)
				ln, l := listen(t, s, network), s.Loops()[0]
				conns := []net.Conn{dial(t, ln), dial(t, ln), dial(t, ln)}
				wait.For(t, "all open", func() bool { return h.opened.Load() == 3 })
				inOneRound(t, l, func() {
					for i, c := range conns {
						write(t, c, bytes.Repeat([]byte{byte(i)}, size))
					}
				})
				on(t, l, func() {})
				if !stop.resume {
					wait.For(t, "the end of the others", func() bool { return h.ended.Load() == 2 })
					continue
				}
				on(t, l, func() { l.Each(func(c *Conn) bool { c.Resume(); return true }) })
				for i, c := range conns {
					expect(t, c, bytes.Repeat([]byte{byte(i)}, size))
				}
			}
		})
	}
}

// The ring reads from and writes to all connections of a round, also encrypted ones.
func TestRingServesTheRound(t *testing.T) { withAndWithoutTLS(t, testRingServesTheRound) }

func testRingServesTheRound(t *testing.T, network string) {
	const clients = 5
	var received []int32 // the sizes of the ring's reads in the last round that served a request
	h := &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
		received = slices.DeleteFunc(slices.Clone(l.received[:]), func(n int32) bool { return n <= 0 })
		l.Out = append(l.Out, in...)
		return len(in), 0
	}}
	s := start(t, Config{}, h)
	ln, l := listen(t, s, network), s.Loops()[0]
	if s.rings.Load() == 0 {
		t.Skip("this system has no io_uring for programs")
	}
	var conns [clients]net.Conn
	for i := range conns {
		conns[i] = dial(t, ln)
		write(t, conns[i], []byte("first"))
		expect(t, conns[i], []byte("first"))
	}
	inOneRound(t, l, func() {
		for _, c := range conns {
			write(t, c, []byte("second"))
		}
	})
	for _, c := range conns {
		expect(t, c, []byte("second"))
	}
	on(t, l, func() {
		if len(received) != clients {
			t.Errorf("the ring has received %d bytes", received)
		}
		if network == "tls" && cap(l.tls.sends) == 0 {
			t.Error("nothing was encrypted for the ring")
		}
	})
}

func withAndWithoutTLS(t *testing.T, test func(t *testing.T, network string)) {
	for _, network := range []string{"tcp", "tls"} {
		t.Run(network, func(t *testing.T) { test(t, network) })
	}
}

// reset breaks a connection.
func reset(c net.Conn) {
	if encrypted, ok := c.(*tls.Conn); ok {
		c = encrypted.NetConn()
	}
	c.(*net.TCPConn).SetLinger(0)
	c.Close()
}

// Where the system forbids io_uring, or forbids it later, the loop serves its clients without it and
// Config.RingFailed is told once. The test runs in a process of its own, which forbids the calls to
// itself.
func TestForbiddenRing(t *testing.T) {
	const variable = "NETLOOP_TEST_FORBID"
	switch os.Getenv(variable) {
	case "":
		if r, err := uring.New(); err != nil {
			t.Skipf("nothing to forbid: this system has no io_uring for programs: %v", err)
		} else {
			r.Close()
		}
		for _, when := range []string{"before", "after"} {
			cmd := exec.Command(os.Args[0], "-test.run=^TestForbiddenRing$", "-test.v")
			cmd.Env = append(os.Environ(), variable+"="+when)
			if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "PASS") {
				t.Errorf("%s: %v\n%s", when, err, out)
			}
		}
		return
	case "before":
		forbid(t, 425) // io_uring_setup
	}
	var failures atomic.Int64
	h := &script{}
	s := start(t, Config{RingFailed: func(err error) {
		t.Log(err)
		failures.Add(1)
	}}, h)
	ln := listen(t, s, "tcp")
	conns := []net.Conn{dial(t, ln), dial(t, ln)}
	wait.For(t, "both open", func() bool { return h.opened.Load() == 2 })
	for i := range 5 {
		if i == 2 && os.Getenv(variable) == "after" {
			if n := failures.Load(); n != 0 {
				t.Errorf("%d failures too early", n)
			}
			forbid(t, 426) // io_uring_enter
		}
		request := frame(fmt.Appendf(nil, "request %d", i))
		inOneRound(t, s.Loops()[0], func() { write(t, conns[0], request); write(t, conns[1], request) })
		expect(t, conns[0], request)
		expect(t, conns[1], request)
	}
	if n := failures.Load(); n != 1 {
		t.Errorf("RingFailed was called %d times", n)
	}
}

// forbid lets a system call fail with EPERM in this process from now on, as containers do.
func forbid(t *testing.T, call uint32) {
	t.Helper()
	type instruction struct {
		code   uint16
		yes    uint8
		no     uint8
		number uint32
	}
	const load, equal, give, allow, refuse = 0x20, 0x15, 0x06, 0x7fff0000, 0x50000
	program := []instruction{
		{load, 0, 0, 0}, // the number of the system call
		{equal, 0, 1, call},
		{give, 0, 0, refuse | uint32(syscall.EPERM)},
		{give, 0, 0, allow},
	}
	filter := struct {
		size    uint16
		program *instruction
	}{uint16(len(program)), &program[0]}
	runtime.LockOSThread() // the second call needs what the first one does to its thread
	defer runtime.UnlockOSThread()
	const noNewPrivileges, setFilter, allThreads = 38, 1, 1
	if _, _, e := syscall.RawSyscall(syscall.SYS_PRCTL, noNewPrivileges, 1, 0); e != 0 {
		t.Fatal(e)
	}
	if r, _, e := syscall.Syscall(sysSeccomp, setFilter, allThreads, uintptr(unsafe.Pointer(&filter))); r != 0 || e != 0 {
		t.Fatal(r, e)
	}
}

var sysSeccomp = map[string]uintptr{"amd64": 317, "arm64": 277}[runtime.GOARCH]
