package netloop

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/seed"
	"kvorum/internal/wait"
)

// CloseAfterWrite must deliver all output, however long the client takes to read it, and nothing
// that is sent later.
func TestCloseAfterWriteDelivers(t *testing.T) {
	reply := pattern(1, 6<<20)
	h := &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
		l.Out = append(l.Out, reply...)
		c.CloseAfterWrite()
		l.Out = append(l.Out, "tail"...)
		l.Post(func() { c.Send([]byte("too late")) })
		return 1, Again
	}}
	s := start(t, Config{}, h)
	ln := listen(t, s, "tcp")
	for range 3 {
		client := dial(t, ln)
		write(t, client, []byte("x"))
		expect(t, client, reply)
		expect(t, client, []byte("tail"))
		expectEnd(t, client)
	}
	if n := h.served.Load(); n != 3 {
		t.Errorf("Serve called %d times", n)
	}
}

// Close inside Serve drops the reply, ends the connection once, and the other
// connections of the batch are not harmed.
func TestCloseInsideServe(t *testing.T) {
	h := &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
		if in[0] == 'x' {
			l.Out = append(l.Out, "lost"...)
			c.Close()
			c.Close()
			c.CloseAfterWrite()
			c.Send([]byte("lost too"))
			return 0, 0
		}
		l.Out = append(l.Out, in...)
		return len(in), 0
	}}
	s := start(t, Config{}, h)
	ln := listen(t, s, "tcp")
	a, b := dial(t, ln), dial(t, ln)
	wait.For(t, "both", func() bool { return h.opened.Load() == 2 })
	on(t, s.Loops()[0], func() {
		write(t, a, []byte("x"))
		write(t, b, []byte("kept"))
	})
	expectEnd(t, a)
	expect(t, b, []byte("kept"))
}

// N7: the first connection of a batch closes all others, and new connections take their slots.
// The events of the old connections must not reach the new ones.
func TestStaleEventsAreDropped(t *testing.T) {
	h := &script{open: func(_ *Loop, c *Conn) bool { c.Data = false; return true }}
	h.serve = func(l *Loop, c *Conn, in []byte) (int, int) {
		if in[0] == 'k' {
			l.Each(func(other *Conn) bool {
				if other != c && other.Data == true {
					other.Close()
				}
				return true
			})
		}
		l.Out = append(l.Out, in...)
		return len(in), 0
	}
	s := start(t, Config{}, h)
	ln := listen(t, s, "tcp")
	for range 30 {
		before := h.opened.Load()
		killers := make([]net.Conn, 8)
		for i := range killers {
			killers[i] = dial(t, ln)
		}
		wait.For(t, "all open", func() bool { return h.opened.Load() == before+8 })
		var fresh []net.Conn
		on(t, s.Loops()[0], func() {
			s.Loops()[0].Each(func(c *Conn) bool { c.Data = true; return true })
			for _, k := range killers {
				write(t, k, []byte("k"))
			}
			for range 4 {
				fresh = append(fresh, dial(t, ln))
			}
		})
		wait.For(t, "fresh ones", func() bool { return h.opened.Load() == before+12 })
		for _, f := range fresh {
			write(t, f, []byte("hello"))
			expect(t, f, []byte("hello"))
			f.Close()
		}
		for _, k := range killers {
			k.Close()
		}
		wait.For(t, "all gone", func() bool { return h.ended.Load() == before+12 })
	}
}

// Clients that connect, talk and break the connection in every possible way leave nothing behind.
func TestOpenCloseStorm(t *testing.T) {
	h := &script{}
	s := start(t, Config{Loops: 2}, h)
	ln := listen(t, s, "tcp")
	const workers, rounds = 20, 50
	var all sync.WaitGroup
	for w := range uint64(workers) {
		all.Go(func() {
			r := rand.New(rand.NewPCG(w, 3))
			for range rounds {
				nc, err := net.Dial("tcp", ln.Addr())
				if err != nil {
					t.Errorf("dial: %v", err)
					return
				}
				c := nc.(*net.TCPConn)
				c.SetDeadline(time.Now().Add(testTimeout))
				b := frame(pattern(w, r.IntN(200)))
				switch r.IntN(6) {
				case 0: // nothing
				case 1: // reset with a request on the way
					c.Write(b)
					c.SetLinger(0)
				case 2: // half a request
					c.Write(b[:len(b)/2])
				case 3: // half-closed: the reply must still come
					c.Write(b)
					c.CloseWrite()
					if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, b) {
						t.Errorf("half-closed: %d of %d bytes, %v", len(got), len(b), err)
					}
				case 4: // many replies unread
					c.Write(bytes.Repeat(b, 100))
				case 5:
					c.Write(b)
					got := make([]byte, len(b))
					if n, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, b) {
						t.Errorf("%d of %d bytes, %v", n, len(b), err)
					}
				}
				c.Close()
			}
		})
	}
	all.Wait()
	wait.For(t, "all to be gone", func() bool {
		return h.ended.Load() == workers*rounds && s.Loops()[0].Len()+s.Loops()[1].Len() == 0
	})
}

// The functions that one goroutine posts run all, in order, and on the loop; a loop may post to
// itself and to other loops.
func TestPostFromManyGoroutines(t *testing.T) {
	s := start(t, Config{Loops: 2}, &script{})
	const goroutines, each = 16, 2000
	var left atomic.Int64
	left.Store(2 * goroutines * each)
	next := make([][goroutines]int, 2) // counters per loop, used on the loop only
	var all sync.WaitGroup
	for g := range goroutines {
		all.Go(func() {
			for i := range each {
				for n, l := range s.Loops() {
					l.Post(func() {
						if next[n][g] != i {
							t.Errorf("goroutine %d: post %d ran, want %d", g, i, next[n][g])
						}
						next[n][g]++
						s.Loops()[1-n].Post(func() { left.Add(-1) })
					})
				}
			}
		})
	}
	all.Wait()
	wait.For(t, "all posts", func() bool { return left.Load() == 0 })
}

// A single post always wakes a sleeping loop: the test would hang if a wakeup was lost.
func TestPostWakesASleepingLoop(t *testing.T) {
	s := start(t, Config{}, &script{})
	for range 5000 {
		on(t, s.Loops()[0], func() {})
	}
}

// Messages that one connection's Serve sends to other connections arrive, behind the replies that
// the receiver was already owed.
func TestSendKeepsOrder(t *testing.T) {
	h := &script{}
	h.serve = func(l *Loop, c *Conn, in []byte) (int, int) {
		for i := range in {
			if in[i] != 'p' {
				l.Out = append(l.Out, in[i])
				continue
			}
			l.Each(func(other *Conn) bool {
				other.Send([]byte("!"))
				return true
			})
		}
		return len(in), 0
	}
	s := start(t, Config{}, h)
	ln := listen(t, s, "tcp")
	clients := make([]net.Conn, 200)
	for i := range clients {
		clients[i] = dial(t, ln)
	}
	wait.For(t, "all", func() bool { return h.opened.Load() == int64(len(clients)) })
	// All in one batch: every client sends r and gets its reply; the last one then publishes
	// twice.
	on(t, s.Loops()[0], func() {
		for _, c := range clients[:len(clients)-1] {
			write(t, c, []byte("r"))
		}
		write(t, clients[len(clients)-1], []byte("apbpc"))
	})
	expect(t, clients[len(clients)-1], []byte("a!b!c"))
	for _, c := range clients[:len(clients)-1] {
		got := make([]byte, 3)
		for n := 0; n < 3; {
			m, err := c.Read(got[n:])
			if err != nil {
				t.Fatal(err)
			}
			n += m
		}
		if s := string(got); s != "r!!" && s != "!!r" && s != "!r!" {
			t.Fatalf("got %q", s)
		}
	}
}

// Output for a client that does not read is queued completely and in order.
func TestSendToSlowReader(t *testing.T) {
	s := start(t, Config{}, &script{})
	client := dial(t, listen(t, s, "tcp"))
	c := theConn(t, s.Loops()[0])
	const total = 12 << 20
	stream := pattern(7, total)
	r := rand.New(rand.NewPCG(7, 7))
	for at := 0; at < total; {
		on(t, c.Loop(), func() {
			for range 50 {
				n := min(total-at, r.IntN(40<<10))
				if r.IntN(2) == 0 {
					c.SendNow(stream[at : at+n])
				} else {
					c.Send(stream[at : at+n])
				}
				at += n
			}
		})
	}
	expect(t, client, stream)
	awaitOn(t, c.Loop(), "empty queue", func() bool { return c.PendingOut() == 0 && c.BufferBytes() == 0 })
}

// Paused connections keep their input, in order, and are served on Resume. A parked connection is
// not read: its input is bounded by what was read before and by the socket's buffer.
func TestPauseKeepsInput(t *testing.T) {
	for _, network := range networks {
		t.Run(network, func(t *testing.T) {
			h := &script{}
			h.serve = func(l *Loop, c *Conn, in []byte) (int, int) {
				for i := range in {
					if in[i] == 'b' {
						l.Out = append(l.Out, '<')
						c.Pause()
						return i + 1, 0
					}
					l.Out = append(l.Out, in[i])
				}
				return len(in), 0
			}
			s := start(t, Config{}, h)
			client := dial(t, listen(t, s, network))
			c := theConn(t, s.Loops()[0])
			l := c.Loop()
			write(t, client, []byte("1b2b"))
			expect(t, client, []byte("1<"))
			resume := func() {
				on(t, l, func() {
					c.Send([]byte(">"))
					c.Resume()
				})
			}
			resume()
			expect(t, client, []byte(">2<"))
			// The client sends more than the buffers hold: it must have to wait, and the server's
			// memory must not grow.
			on(t, l, c.Park)
			flood := bytes.Repeat([]byte("f"), 16<<20)
			sent := make(chan error, 1)
			go func() {
				_, err := client.Write(flood)
				sent <- err
			}()
			for range 100 {
				on(t, l, func() {
					if n := c.InputBuffered(); n > readSize+readAheadMax {
						t.Errorf("%d bytes read while parked", n)
					}
				})
			}
			resume()
			expect(t, client, append([]byte(">"), flood...))
			if err := <-sent; err != nil {
				t.Fatal(err)
			}
			// Pause and Resume in the same callback, Resume twice.
			on(t, l, func() { c.Pause(); c.Resume(); c.Resume() })
			write(t, client, []byte("3"))
			expect(t, client, []byte("3"))
		})
	}
}

// Resume inside the same Serve that called Pause: the remaining input is served although no new
// input arrives.
func TestResumeInsideServe(t *testing.T) {
	h := &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
		c.Pause()
		c.Resume()
		l.Out = append(l.Out, in[0])
		return 1, 0
	}}
	s := start(t, Config{}, h)
	client := dial(t, listen(t, s, "tcp"))
	write(t, client, []byte("abcdef"))
	expect(t, client, []byte("abcdef"))
}

// A client that hangs up while it waits is noticed, with and without unread input.
func TestHangUpWhilePausedCloses(t *testing.T) {
	h := &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
		l.Out = append(l.Out, '<')
		c.Pause()
		return 1, 0
	}}
	s := start(t, Config{}, h)
	ln := listen(t, s, "tcp")
	for i, unread := range []string{"", "more", "more"} {
		client := dial(t, ln)
		write(t, client, []byte("b"))
		expect(t, client, []byte("<"))
		if unread != "" {
			write(t, client, []byte(unread))
		}
		if i == 2 {
			client.(*net.TCPConn).SetLinger(0)
		}
		client.Close()
		wait.For(t, "Closed", func() bool { return h.ended.Load() == int64(i+1) })
	}
}

// A paused connection is read, and is closed when it sends more than MaxInput.
func TestInputLimitHoldsWhilePaused(t *testing.T) {
	const limit = 1 << 20
	var reported atomic.Int64
	h := &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
		l.Out = append(l.Out, '<')
		c.Pause()
		return 1, 0
	}}
	s := start(t, Config{
		MaxInput: func(*Conn) int64 { return limit },
		Overflow: func(_ *Loop, _ *Conn, in []byte) { reported.Store(int64(len(in))) },
	}, h)
	client := dial(t, listen(t, s, "tcp"))
	write(t, client, []byte("b"))
	expect(t, client, []byte("<"))
	write(t, client, make([]byte, limit))
	c := theConn(t, s.Loops()[0])
	awaitOn(t, c.Loop(), "all of it", func() bool { return c.InputBuffered() == limit })
	write(t, client, []byte("m"))
	wait.For(t, "Closed", func() bool { return h.ended.Load() == 1 })
	if reported.Load() != limit+1 {
		t.Errorf("told %d bytes, want %d", reported.Load(), limit+1)
	}
}

// No event of a socket is lost, whatever state its connection is in when the event comes: all
// requests of a client that has sent them and hung up are served, and then the connection is
// closed. If one request waits (Pause), the requests behind it are not served.
func TestEverySocketIsReadToItsEnd(t *testing.T) {
	const count, together = 100, 10
	seed := seed.Of(t)
	for _, network := range networks {
		for _, waits := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s waits=%v", network, waits), func(t *testing.T) {
				steps, sizes := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
				var served, sent atomic.Int64
				h := &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
					n := min(len(in), 1+steps.IntN(100_000))
					served.Add(int64(n))
					switch steps.IntN(6) {
					case 0:
						c.Park()
						l.Post(func() { l.Post(c.Resume) })
					case 1:
						if waits {
							c.Pause()
						}
					}
					return n, Again
				}}
				s := start(t, Config{}, h)
				ln := listen(t, s, network)
				for i := range count {
					client := dial(t, ln)
					for range 1 + sizes.IntN(3) {
						message := make([]byte, 1+sizes.IntN([]int{100, 10_000, 300_000}[sizes.IntN(3)]))
						write(t, client, message)
						sent.Add(int64(len(message)))
					}
					client.Close()
					if i%together == 0 {
						wait.For(t, "Closed", func() bool { return h.ended.Load() == int64(i+1) })
					}
				}
				wait.For(t, "all closed", func() bool { return h.ended.Load() == count })
				if !waits && served.Load() != sent.Load() {
					t.Errorf("served %d of %d bytes", served.Load(), sent.Load())
				}
			})
		}
	}
}

// A parked client that has only shut down its sending side gets its reply and
// has its remaining requests served.
func TestHalfClosedWhileParkedGetsItsReply(t *testing.T) {
	h := &script{serve: func(l *Loop, c *Conn, in []byte) (int, int) {
		for i := range in {
			if in[i] == 'b' {
				c.Park()
				return i + 1, 0
			}
			l.Out = append(l.Out, in[i])
		}
		return len(in), 0
	}}
	for _, network := range []string{"tcp", "tls"} {
		halfCloseWhileParked(t, h, network)
	}
}

func halfCloseWhileParked(t *testing.T, h *script, network string) {
	s := start(t, Config{}, h)
	client := dial(t, listen(t, s, network))
	write(t, client, []byte("1b23"))
	expect(t, client, []byte("1"))
	if err := client.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	c := theConn(t, s.Loops()[0])
	for range 100 {
		on(t, c.Loop(), func() {})
	}
	on(t, c.Loop(), func() {
		c.Send([]byte("late"))
		c.Resume()
	})
	expect(t, client, []byte("late23"))
	expectEnd(t, client)
}

// Tick runs when its delay has passed, runs at once when it returned 0, and does not run when
// nothing happens.
func TestTickPacing(t *testing.T) {
	var delay, ticks, last atomic.Int64
	delay.Store(-1)
	h := &script{tick: func(l *Loop, now int64) time.Duration {
		if now < last.Load() || now < l.Now {
			t.Error("time went back")
		}
		last.Store(now)
		ticks.Add(1)
		return time.Duration(delay.Load())
	}}
	s := start(t, Config{}, h)
	l := s.Loops()[0]
	on(t, l, func() {})
	on(t, l, func() {})
	quiet := ticks.Load()
	time.Sleep(50 * time.Millisecond) // the time in which an idle loop must not go round
	if n := ticks.Load() - quiet; n > 2 {
		t.Errorf("an idle loop went round %d times", n)
	}
	delay.Store(int64(5 * time.Millisecond))
	on(t, l, func() {})
	from, begin := ticks.Load(), time.Now()
	wait.For(t, "ten ticks", func() bool { return ticks.Load() >= from+10 })
	if d := time.Since(begin); d < 40*time.Millisecond {
		t.Errorf("ten ticks of 5 ms took %v", d)
	}
	delay.Store(0)
	on(t, l, func() {})
	from = ticks.Load()
	wait.For(t, "a thousand ticks", func() bool { return ticks.Load() >= from+1000 })
}

// Shutdown writes what the sockets take, closes every connection once, and afterwards Post and
// Listen refuse.
func TestShutdownClosesEverything(t *testing.T) {
	for _, loops := range []int{1, 3} {
		h := &script{}
		s := start(t, Config{Loops: loops}, h)
		ln := listen(t, s, "tcp")
		var clients []net.Conn
		for range 60 {
			clients = append(clients, dial(t, ln))
		}
		wait.For(t, "all open", func() bool { return h.opened.Load() == 60 })
		for _, l := range s.Loops() {
			on(t, l, func() {
				l.Each(func(c *Conn) bool { c.Send([]byte("bye")); c.Pause(); return true })
			})
		}
		shutdown(t, s)
		for _, c := range clients {
			expect(t, c, []byte("bye"))
			expectEnd(t, c)
		}
		if h.ended.Load() != 60 {
			t.Errorf("Closed called %d times", h.ended.Load())
		}
		if s.Loops()[0].Post(func() { t.Error("ran") }) {
			t.Error("Post accepted after Shutdown")
		}
		if _, err := s.Listen("tcp", "127.0.0.1:0", 16); !errors.Is(err, ErrShutdown) {
			t.Errorf("Listen after Shutdown: %v", err)
		}
		if c, err := net.Dial("tcp", ln.Addr()); err == nil {
			c.Close()
			t.Error("connected after Shutdown")
		}
	}
}

// Shutdown in the middle of traffic and of posts: functions whose Post returned true still run,
// and all connections are closed.
func TestShutdownUnderLoad(t *testing.T) {
	for seed := range uint64(5) {
		h := &script{}
		s := start(t, Config{Loops: 2}, h)
		ln := listen(t, s, "tcp")
		var all sync.WaitGroup
		var promised, ran atomic.Int64
		for w := range uint64(8) {
			all.Go(func() {
				for {
					c, err := net.Dial("tcp", ln.Addr())
					if err != nil {
						return
					}
					b := frame(pattern(w, 100))
					for range 20 {
						if _, err = c.Write(b); err != nil {
							break
						}
						if _, err = c.Read(make([]byte, 200)); err != nil {
							break
						}
					}
					c.Close()
				}
			})
			all.Go(func() {
				done := make(chan struct{}, 1)
				for s.Loops()[w%2].Post(func() { ran.Add(1); done <- struct{}{} }) {
					promised.Add(1)
					<-done
				}
			})
		}
		wait.For(t, "traffic", func() bool { return h.served.Load() > int64(100+50*seed) })
		shutdown(t, s)
		all.Wait()
		if promised.Load() != ran.Load() {
			t.Errorf("%d posts promised, %d ran", promised.Load(), ran.Load())
		}
	}
}

// Shutdown returns an error when a callback does not return in time.
func TestShutdownGivesUp(t *testing.T) {
	h := &script{}
	s := start(t, Config{}, h)
	hold, held := make(chan struct{}), make(chan struct{})
	s.Loops()[0].Post(func() { close(held); <-hold })
	<-held
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := s.Shutdown(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Shutdown: %v", err)
	}
	close(hold)
}

// A server that never ran can be shut down.
func TestShutdownBeforeStart(t *testing.T) {
	s, err := New(Config{Loops: 2}, &script{})
	if err != nil {
		t.Fatal(err)
	}
	listen(t, s, "tcp")
	ran := false
	s.Loops()[0].Post(func() { ran = true })
	shutdown(t, s)
	if !ran {
		t.Error("a posted function was forgotten")
	}
	s.Start()
	if _, err := New(Config{}, &script{}); err == nil {
		t.Error("a server without loops")
	}
}

// If a handler claims to have consumed more than it was given, the loop panics before it reads
// memory out of bounds.
func TestOverconsumptionPanics(t *testing.T) {
	l := &Loop{server: &Server{}, handler: &script{
		live:  map[*Conn]bool{},
		serve: func(_ *Loop, _ *Conn, in []byte) (int, int) { return len(in) + 1, 0 },
	}}
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	l.serve(&Conn{loop: l}, []byte("abc"))
}

// Kept input survives all moves between buffers: a model of the input code without sockets, fed
// with pieces of random sizes.
func TestKeptInputModel(t *testing.T) {
	seeds := uint64(40)
	if testing.Short() {
		seeds = 8
	}
	for seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 9))
		l := &Loop{server: &Server{}}
		c := &Conn{loop: l}
		var model []byte
		next := byte(0)
		piece := func(n int) []byte {
			b := make([]byte, n)
			for i := range b {
				b[i] = next
				next += 7
			}
			return b
		}
		for range 300 {
			c.need = 0
			if r.IntN(3) == 0 {
				c.need = len(c.in) + r.IntN(200<<10)
			}
			switch r.IntN(5) {
			case 4:
				c.TrimInput(r.IntN(2) == 0)
			case 0: // direct read
				if len(c.in) > 0 {
					space := c.freeSpace()
					if len(space) == 0 {
						t.Fatal("no room")
					}
					b := piece(1 + r.IntN(len(space)))
					copy(space, b)
					c.in = c.in[:len(c.in)+len(b)]
					model = append(model, b...)
				}
			case 1:
				b := piece(r.IntN(30 << 10))
				c.extend(b)
				model = append(model, b...)
			case 2: // served from its own buffer
				n := r.IntN(len(model) + 1)
				if len(c.in) > 0 {
					c.keep(c.in[n:])
					model = model[n:]
				}
			case 3: // served from the loop's buffer
				rbuf := append(make([]byte, 0, readSize), c.in...)
				if len(rbuf) <= prefixMax {
					b := piece(1 + r.IntN(readSize-len(rbuf)))
					rbuf, model = append(rbuf, b...), append(model, b...)
					n := r.IntN(len(model) + 1)
					c.keep(rbuf[n:])
					clear(rbuf)
					model = model[n:]
				}
			}
			if !bytes.Equal(c.in, model) {
				t.Fatalf("seed %d: kept input differs from the model", seed)
			}
			if len(model) == 0 && c.in != nil && int(c.granted) != cap(c.in) {
				t.Fatalf("seed %d: an empty connection holds a buffer that was not granted", seed)
			}
			if l.grantedBytes != int(c.granted) || l.grantedBytes > grantsMax+bufferLarge {
				t.Fatalf("seed %d: %d bytes granted, %d counted", seed, c.granted, l.grantedBytes)
			}
		}
		c.keep(nil)
		if len(c.in) == 0 {
			c.TrimInput(true)
		}
		if c.in != nil || l.grantedBytes != 0 {
			t.Fatalf("seed %d: an idle connection holds %d bytes, %d granted", seed, cap(c.in), l.grantedBytes)
		}
	}
}

// The function target never allocates more than N6 allows, and always more than what is already
// there.
func TestGrowthFollowsWhatWasReceived(t *testing.T) {
	for have := 1; have < 600<<20; have = have*5/4 + 1 {
		for _, need := range []int{0, have + 1, 1 << 20, 512 << 20} {
			got := target(have, need)
			if limit := max(bufferMin, growFactorLarge*have); got > limit {
				t.Errorf("have %d need %d: %d, want at most %d", have, need, got, limit)
			}
			if need >= have+have/2 && got > need || got <= have {
				t.Errorf("have %d need %d: %d", have, need, got)
			}
		}
	}
}

// Under ulimit -v, a value that fits must not be refused for the sake of a buffer several times its size.
func TestLargeValueGetsLittleMoreThanItNeeds(t *testing.T) {
	for need := aheadMax + 1; need < 512<<20; need += need / 7 {
		have := aheadMax
		for have < need {
			have = target(have, need)
		}
		if have > need+need/2 {
			t.Errorf("a request of %d bytes gets a buffer of %d", need, have)
		}
	}
}

// A request of many arguments needs one small argument more at each read. Its buffer must be
// moved only some ten times on the way to 64 MB, not once for each read.
func TestManyArgumentsMoveTheBufferSeldom(t *testing.T) {
	const argument, whole = 1000, 64 << 20
	moves := 0
	for have := bufferMin; have < whole; moves++ {
		have = target(have, have+argument)
	}
	if moves > 12 {
		t.Errorf("the buffer was moved %d times", moves)
	}
}
