//go:build linux && !portable

package netloop

import (
	"net"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"kvorum/internal/invariants"
	"kvorum/internal/need"
	"kvorum/internal/wait"
)

// takesTurns: on Linux, connections whose input has arrived are served in turn.
const takesTurns = true

// rawDial connects without package net, whose memory would count in the measurement.
func rawDial(t testing.TB, ln *Listener) int {
	t.Helper()
	addr, err := resolve(ln.Addr())
	if err != nil {
		t.Fatal(err)
	}
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Connect(fd, &syscall.SockaddrInet4{Port: int(addr.Port()), Addr: addr.Addr().As4()}); err != nil {
		t.Fatal(err)
	}
	if err := syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1); err != nil {
		t.Fatal(err)
	}
	return fd
}

func heapBytes() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// An idle connection costs at most 400 bytes of Go heap, also after it has served requests and
// TrimInput was called.
func TestIdleConnectionIsSmall(t *testing.T) {
	if invariants.Enabled {
		t.Skip("instrumented builds use more memory")
	}
	if size := unsafe.Sizeof(Conn{}); size > 128 {
		t.Errorf("Conn has %d bytes", size)
	}
	count := 10_000
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	count = min(count, (int(limit.Cur)-200)/2)
	if count < 4000 {
		need.Missing(t, "ulimit -n 8200: with fewer connections, the loop's own buffers outweigh them")
	}
	var opened, closed atomic.Int64
	h := &plain{opened: &opened, closed: &closed}
	s, err := New(Config{Loops: 1}, h)
	if err != nil {
		t.Fatal(err)
	}
	defer shutdown(t, s)
	s.Start()
	ln := listen(t, s, "tcp")
	fds := make([]int, 0, count)
	defer func() {
		for _, fd := range fds {
			syscall.Close(fd)
		}
	}()
	before := heapBytes()
	for range count {
		fds = append(fds, rawDial(t, ln))
	}
	wait.For(t, "all open", func() bool { return opened.Load() == int64(count) })
	b := frame([]byte("hello"))
	got := make([]byte, 64)
	for _, fd := range fds {
		// Half a request, then the rest, so that the connection has had an input buffer.
		for _, part := range [][]byte{b[:3], b[3:]} {
			if _, err := syscall.Write(fd, part); err != nil {
				t.Fatal(err)
			}
		}
		if n, err := syscall.Read(fd, got); n != len(b) || err != nil {
			t.Fatal(n, err)
		}
	}
	on(t, s.Loops()[0], func() {
		s.Loops()[0].Each(func(c *Conn) bool { c.TrimInput(true); return true })
	})
	after := heapBytes()
	each := (int64(after) - int64(before)) / int64(count)
	t.Logf("%d connections: %d bytes of heap each, Conn %d", count, each, unsafe.Sizeof(Conn{}))
	if each > 400 {
		t.Errorf("%d bytes of heap for each idle connection", each)
	}
}

// plain is the cheapest echo of frames.
type plain struct{ opened, closed *atomic.Int64 }

func (h *plain) Open(*Loop, *Conn) bool                       { h.opened.Add(1); return true }
func (h *plain) Serve(l *Loop, _ *Conn, in []byte) (int, int) { return serveFrames(l, in) }
func (h *plain) Closed(*Loop, *Conn)                          { h.closed.Add(1) }
func (h *plain) Tick(l *Loop, now int64) time.Duration        { return 100 * time.Millisecond }

// Connections inherit their options from the listener.
func TestSocketOptions(t *testing.T) {
	var keep atomic.Int64
	keep.Store(300)
	s := start(t, Config{KeepAlive: func() int { return int(keep.Load()) }}, &script{})
	ln := listen(t, s, "tcp")
	for _, sec := range []int{300, 60, 2, 0} {
		keep.Store(int64(sec))
		s.KeepAliveChanged()
		client := dial(t, ln)
		c := theConn(t, s.Loops()[0])
		on(t, c.Loop(), func() {
			get := func(level, opt int) int {
				v, err := syscall.GetsockoptInt(c.FD(), level, opt)
				if err != nil {
					t.Error(err)
				}
				return v
			}
			if get(syscall.IPPROTO_TCP, syscall.TCP_NODELAY) == 0 {
				t.Error("TCP_NODELAY is off")
			}
			if on := get(syscall.SOL_SOCKET, syscall.SO_KEEPALIVE) != 0; on != (sec > 0) {
				t.Errorf("keepalive %v with %d seconds", on, sec)
			}
			if sec > 0 && (get(syscall.IPPROTO_TCP, syscall.TCP_KEEPIDLE) != sec || get(syscall.IPPROTO_TCP, syscall.TCP_KEEPINTVL) != max(sec/3, 1) ||
				get(syscall.IPPROTO_TCP, syscall.TCP_KEEPCNT) != 3) {
				t.Errorf("keepalive of %d seconds not set", sec)
			}
		})
		client.Close()
		awaitOn(t, s.Loops()[0], "none", func() bool { return s.Loops()[0].Len() == 0 })
	}
}

// An idle loop uses no processor time, whatever its connections did before.
func TestIdleLoopSleeps(t *testing.T) {
	var rounds atomic.Int64
	h := &script{tick: func(*Loop, int64) time.Duration { rounds.Add(1); return -1 }}
	h.serve = func(l *Loop, c *Conn, in []byte) (int, int) {
		if in[0] == 'p' {
			c.Pause()
			return 1, 0
		}
		if in[0] == 'q' {
			l.Out = append(l.Out, make([]byte, 16<<20)...)
			c.CloseAfterWrite()
			return 1, 0
		}
		return len(in), 0
	}
	s := start(t, Config{}, h)
	ln := listen(t, s, "tcp")
	paused, finishing, slow := dial(t, ln), dial(t, ln), dial(t, ln)
	wait.For(t, "all open", func() bool { return h.opened.Load() == 3 })
	write(t, paused, []byte("p"))
	write(t, finishing, []byte("q"))
	wait.For(t, "both served", func() bool { return h.served.Load() == 2 })
	write(t, paused, make([]byte, 1000)) // input that the parked connection does not read
	write(t, finishing, make([]byte, 1000))
	finishing.(*net.TCPConn).CloseWrite() // half-closed with output pending
	on(t, s.Loops()[0], func() {
		s.Loops()[0].Each(func(c *Conn) bool {
			if c.RemoteAddr() == slow.LocalAddr().String() {
				c.Send(make([]byte, 16<<20)) // a slow reader
				c.Park()
			}
			return true
		})
	})
	slow.(*net.TCPConn).CloseWrite() // half-closed while parked
	settled := func() int64 {
		from := rounds.Load()
		time.Sleep(50 * time.Millisecond) // the time in which a sleeping loop must not go round
		return rounds.Load() - from
	}
	wait.For(t, "the loop to fall asleep", func() bool { return settled() == 0 })
}

// A loop that sleeps in the runtime's poller, idle for longer than idleNs, is woken by input, by
// posts and by timeouts, again and again.
func TestParkedLoopWakes(t *testing.T) {
	var delay, ticks atomic.Int64
	delay.Store(-1)
	h := &script{tick: func(*Loop, int64) time.Duration { ticks.Add(1); return time.Duration(delay.Load()) }}
	s := start(t, Config{}, h)
	l := s.Loops()[0]
	client := dial(t, listen(t, s, "tcp"))
	theConn(t, l)
	for range 10 {
		// When a ring is closed, as at the end of the test before, the kernel wakes the threads that used it.
		wait.For(t, "an idle loop", func() (idle bool) {
			time.Sleep(2 * idleNs) // a loop counts as idle only after nothing has woken it for idleNs; looking would wake it
			on(t, l, func() { idle = l.idle })
			return idle
		})
		write(t, client, frame([]byte("awake?")))
		expect(t, client, frame([]byte("awake?")))
		time.Sleep(2 * idleNs) // until the loop counts as idle again
		write(t, client, frame([]byte("awake?")))
		expect(t, client, frame([]byte("awake?")))
	}
	delay.Store(2 * idleNs)
	on(t, l, func() {})
	from := ticks.Load()
	wait.For(t, "five ticks", func() bool { return ticks.Load() >= from+5 })
}

// Without free descriptors the server reports an error, does not spin, and accepts again when
// there are some. The test runs in a process of its own, because the limit applies to the whole
// process.
func TestOutOfDescriptors(t *testing.T) {
	if os.Getenv("NETLOOP_TEST_EMFILE") == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^TestOutOfDescriptors$", "-test.v")
		cmd.Env = append(os.Environ(), "NETLOOP_TEST_EMFILE=1")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "PASS") {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	var rounds, failures atomic.Int64
	h := &script{tick: func(*Loop, int64) time.Duration { rounds.Add(1); return -1 }}
	s := start(t, Config{AcceptError: func(err error) {
		if !strings.Contains(err.Error(), "too many open files") {
			t.Error(err)
		}
		failures.Add(1)
	}}, h)
	ln := listen(t, s, "tcp")
	ready := dial(t, ln)
	c := theConn(t, s.Loops()[0])
	// The clients take their descriptors before the limit is set; then the server gets none.
	clients := make([]int, 5)
	for i := range clients {
		fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer syscall.Close(fd)
		clients[i] = fd
	}
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	low := syscall.Rlimit{Cur: uint64(clients[len(clients)-1]) + 1, Max: limit.Max}
	// Use up every descriptor number below the limit.
	for {
		fd, err := syscall.Dup(0)
		if err != nil {
			t.Fatal(err)
		}
		defer syscall.Close(fd)
		if uint64(fd) >= low.Cur {
			break
		}
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &low); err != nil {
		t.Fatal(err)
	}
	addr, _ := resolve(ln.Addr())
	for _, fd := range clients {
		if err := syscall.Connect(fd, &syscall.SockaddrInet4{Port: int(addr.Port()), Addr: addr.Addr().As4()}); err != nil {
			t.Fatal(err)
		}
	}
	wait.For(t, "three failures", func() bool { return failures.Load() >= 3 })
	if n := rounds.Load(); n > 50 {
		t.Errorf("%d rounds for %d failures", n, failures.Load())
	}
	write(t, ready, frame([]byte("others are served")))
	expect(t, ready, frame([]byte("others are served")))
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "all accepted", func() bool { return h.opened.Load() == 6 })
	_ = c
}

// Requests cost no allocation in steady state: whole ones, split ones, large ones
// that pass through the buffer cache, and Sends.
func TestSteadyStateAllocatesNothing(t *testing.T) {
	if invariants.Enabled {
		t.Skip("instrumented builds allocate")
	}
	var opened, closed atomic.Int64
	s, err := New(Config{Loops: 1}, &plain{opened: &opened, closed: &closed})
	if err != nil {
		t.Fatal(err)
	}
	defer shutdown(t, s)
	s.Start()
	fd := rawDial(t, listen(t, s, "tcp"))
	defer syscall.Close(fd)
	c := theConn(t, s.Loops()[0])
	got := make([]byte, 1<<20)
	exchange := func(b []byte, parts int) {
		for p := range parts {
			part := b[p*len(b)/parts : (p+1)*len(b)/parts]
			for len(part) > 0 {
				n, err := syscall.Write(fd, part)
				if err != nil {
					t.Fatal(err)
				}
				part = part[n:]
			}
		}
		for n := 0; n < len(b); {
			m, err := syscall.Read(fd, got)
			if err != nil || m == 0 {
				t.Fatal(m, err)
			}
			n += m
		}
	}
	message := []byte("message")
	send := func() { c.Send(message) }
	for _, test := range []struct {
		name string
		run  func()
	}{
		{"small", func() { exchange(smallFrame, 1) }},
		{"split", func() { exchange(smallFrame, 3) }},
		{"large", func() { exchange(largeFrame, 1) }},
		{"posted send", func() {
			c.Loop().Post(send)
			if n, err := syscall.Read(fd, got[:len(message)]); n != len(message) || err != nil {
				t.Fatal(n, err)
			}
		}},
	} {
		for range 20 {
			test.run()
		}
		if n := testing.AllocsPerRun(300, test.run); n > 0 {
			t.Errorf("%s: %v allocations", test.name, n)
		}
	}
}

var (
	smallFrame = frame(make([]byte, 50))
	largeFrame = frame(make([]byte, 200<<10))
)

func TestPollTime(t *testing.T) {
	for _, c := range []struct {
		cost time.Duration
		want int64
	}{{100 * time.Nanosecond, pollForNs}, {time.Microsecond, 0}} {
		if got := pollTime(c.cost); got != c.want {
			t.Errorf("a poll of %v: polls for %d ns, want %d", c.cost, got, c.want)
		}
	}
}

func TestLoopSpinsOnlyWhileItPays(t *testing.T) {
	const sleeps = 10 * spinsSkipped
	var s spinner
	for _, c := range []struct {
		name               string
		gapsNs             []int64 // until the next request, in turn
		spinsMin, spinsMax int
	}{
		{"fast clients", []int64{pollForNs / 4}, sleeps, sleeps},
		{"a slow client", []int64{2 * pollForNs}, 1, sleeps / 40},
		{"fast clients again, with some gaps", []int64{pollForNs / 4, pollForNs / 4, 2 * pollForNs}, sleeps - spinsSkipped, sleeps},
		{"requests that mostly come too late", []int64{pollForNs / 2, 2 * pollForNs, 2 * pollForNs}, 1, sleeps / 10},
	} {
		spins := 0
		for i := range sleeps {
			if gap := c.gapsNs[i%len(c.gapsNs)]; s.tries() {
				spins++
				s.ended(min(gap, pollForNs), gap < pollForNs)
			}
		}
		if spins < c.spinsMin || spins > c.spinsMax {
			t.Errorf("%s: %d spins before %d sleeps, want %d to %d", c.name, spins, sleeps, c.spinsMin, c.spinsMax)
		}
	}
}

// deep uses n KiB of stack.
//
//go:noinline
func deep(n int) byte {
	var frame [1 << 10]byte
	if n > 1 {
		frame[n] = deep(n - 1)
	}
	return frame[n]
}

// The stack of a loop is large enough for a command from the start: no request pays for its
// growth.
func TestLoopStackHoldsACommand(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // the garbage collector would shrink unused stacks
	s := start(t, Config{}, &script{})
	on(t, s.Loops()[0], func() {
		var here byte
		before := uintptr(unsafe.Pointer(&here))
		deep(8)
		if uintptr(unsafe.Pointer(&here)) != before {
			t.Error("the stack was moved")
		}
	})
}

// A loop that sleeps in the runtime's poller hears every event, whether or not its epoll set has left
// the gate since the last sleep.
func TestParkedLoopHearsEverything(t *testing.T) {
	s := start(t, Config{}, &script{})
	l := s.Loops()[0]
	c := dial(t, listen(t, s, "tcp"))
	theConn(t, l)
	request := frame([]byte("x"))
	for i := range 300 {
		on(t, l, func() {
			if i%3 == 0 {
				l.park.slept = l.Now - awayNs
				l.park.busy()
				if l.park.added {
					t.Error("the set is still in the gate")
				}
			}
			l.idle = true // the next sleep is in the runtime's poller
		})
		write(t, c, request)
		expect(t, c, request)
	}
	on(t, l, func() {
		if !l.park.added {
			t.Error("the loop has never slept in the runtime's poller")
		}
	})
}

// Short messages share records, around long ones and across the end of what is encrypted at once, and arrive unchanged.
func TestShortMessagesShareRecords(t *testing.T) {
	const short = 600
	var want []byte
	s := start(t, Config{}, &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
		l.Post(func() {
			for rest, i := want, 1; len(rest) > 0; i++ {
				size := short
				if i%150 == 0 {
					size = 2 * joinedPieceMax
				}
				size = min(size, len(rest))
				c.Share(rest[:size], ownersMany)
				rest = rest[size:]
			}
		})
		return len(in), 0
	}})
	on(t, s.Loops()[0], func() { want = pattern(1, 4*sealMax) })
	client := dial(t, listenTLS(t, s, testTLS()))
	write(t, client, []byte("x"))
	got, reads := make([]byte, len(want)), 0
	for at := 0; at < len(got); reads++ {
		n, err := client.Read(got[at:]) // of one record at most
		if err != nil {
			t.Fatal(err)
		}
		at += n
	}
	if string(got) != string(want) || reads > len(want)/short/4 {
		t.Errorf("%d records; the bytes are right: %t", reads, string(got) == string(want))
	}
}
