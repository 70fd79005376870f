package netloop

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/base/vnet"
)

// Again, returned by Serve as need, says that the unconsumed input contains complete requests
// which the handler chose not to serve yet. The loop writes Out, gives the other connections
// their turn and calls Serve again.
const Again = -1

// Later, returned by Serve as need, is Again for a client that does not take its output: Serve is called
// when less than laterOut/2 bytes of output wait, or when the client has sent laterIn bytes, or ended its stream,
// without reading. Serve may return Later only if Conn.Full says so.
const Later = -2

// Handler is what a server does with its connections. All methods run on the loop that they get
// as an argument. They are called per event or per batch, never per request.
type Handler interface {
	// Open announces a connection. It may set c.Data and append a greeting to
	// l.Out. When it returns false the connection is refused: what was appended
	// is written, the socket is closed, and Closed is not called.
	Open(l *Loop, c *Conn) bool

	// Serve gets all unconsumed input of c, borrowed until Serve returns, and appends replies to
	// l.Out. It returns how many bytes it consumed, and how many bytes, counted from the first
	// unconsumed one, it needs before it can go on: 0 if unknown, Again to be called again soon.
	// Serve is not called before a positive need has arrived, so need must not be larger than
	// what the next request takes.
	Serve(l *Loop, c *Conn, in []byte) (consumed, need int)

	// Closed announces the end of c, once for each connection that Open accepted. The addresses
	// of c can still be asked for.
	Closed(l *Loop, c *Conn)

	// Tick is the place for background work. It runs after every batch of events, and when the
	// delay that it returned last has passed (rounded up to milliseconds). Delay 0 asks for
	// another call right after the next poll of the sockets; a negative delay asks for no call
	// before the next event. nowMono is Server.Mono at the call, in nanoseconds.
	Tick(l *Loop, nowMono int64) time.Duration
}

// Config are the settings of a Server. The functions may be nil. Functions without a *Loop
// argument may be called from any goroutine.
type Config struct {
	// Loops is the number of event loops, at least 1.
	Loops int

	// Host has the listening sockets and the clock; nil for the operating system. Only the portable implementation listens on another.
	Host vnet.Host

	// MaxInput returns the most bytes of unconsumed input that a connection
	// may keep (client-query-buffer-limit); <= 0 or nil: no limit.
	MaxInput func(c *Conn) int64

	// Overflow is told of a connection that exceeded MaxInput, or whose input no longer fits into the address space
	// of the process, before the connection is closed. input is all its unconsumed input, borrowed.
	Overflow func(l *Loop, c *Conn, input []byte)

	// Kept is told of each connection that keeps unconsumed input, each time more has arrived, and when input
	// in a large buffer has been served. It may only read c and call c.Close.
	Kept func(l *Loop, c *Conn)

	// ParkAtEnd is asked on the loop when the stream of a connection ends or breaks, once the connection is paused or its requests
	// have been served. If it returns true the connection is parked instead of closed. After Resume its kept input is served, and
	// ParkAtEnd is asked again.
	ParkAtEnd func(c *Conn) bool

	// Pending is told how many bytes of output wait for c: each time an attempt to write left
	// some of them waiting, and each time output is added to output that already waits. Pending
	// may be called in the middle of another callback and may only read c and call c.Close.
	Pending func(l *Loop, c *Conn, pendingBytes int)

	// Flush is called before the output that waits for the end of a round is written (see
	// Loop.ReplyAfterFlush).
	Flush func(l *Loop)

	// Rest returns how long a loop rests between two rounds, whatever happens meanwhile. A program
	// with thousands of connections that are in no hurry needs less processor time if it finds
	// several events at once. Rest is called on the loop; nil: no rest.
	Rest func() time.Duration

	// Relays is for a program that waits for other programs, which may need the processor to answer. A loop
	// without work then looks for events only once before it sleeps, unless Loop.AwaitsAnswer, and never pauses.
	Relays bool

	// KeepAlive returns the idle seconds before TCP keepalive probes. Listen and KeepAliveChanged
	// call it; <= 0 or nil: no keepalive.
	KeepAlive func() int

	// AcceptError is told why connections could not be accepted. The error wraps an
	// *os.SyscallError, which names the refused system call. After a failed accept the listener
	// pauses for acceptRetryMs, which limits how often AcceptError is called.
	AcceptError func(err error)

	// FileReserve returns how many file descriptors accepted connections must leave to the rest of the program, given the
	// limit of open files (filereserve.go). It must take no lock; nil: no reserve.
	FileReserve func(limit int) int

	// Refused is told of each connection that was closed to keep the reserve. It must take no lock.
	Refused func()

	// IOUring says whether a loop may read from and write to several connections with one system
	// call, by Linux's io_uring.
	IOUring IOUring

	// RingFailed is told why io_uring cannot be used although IOUring asks for it: by New, or later on
	// a loop, which then goes on with one system call for each connection.
	RingFailed func(err error)

	// Unshared says that no listening socket comes from another process or goes to one. Closing a listener then ends it also in a child
	// process that has a copy of the descriptor, as each child has between fork and exec.
	Unshared bool

	// Guard, if not nil, runs the goroutines of loops, and those of TLS handshakes with l = nil: it
	// must call run once and return after run has returned. It can recover from a panic of a
	// callback.
	Guard func(l *Loop, run func())
}

// IOUring says when loops use io_uring.
type IOUring uint8

const (
	IOUringNo   IOUring = iota // never
	IOUringYes                 // where the system allows it
	IOUringAuto                // as IOUringYes, but a program that is built without io_uring does not call Config.RingFailed
)

// ParseIOUring reads no, yes or auto.
func ParseIOUring(word string) (mode IOUring, ok bool) {
	mode, ok = map[string]IOUring{"no": IOUringNo, "yes": IOUringYes, "auto": IOUringAuto}[word]
	return mode, ok
}

// acceptRetryMs is the pause of a listener after a failed accept. The usual cause is that the
// process has no free descriptors: without a pause the loop would only repeat the failure.
const acceptRetryMs = 50

// ErrShutdown is returned by Listen after Shutdown.
var ErrShutdown = errors.New("netloop: server is shut down")

// Server is a set of loops and the listeners that feed them.
type Server struct {
	cfg      Config
	handler  Handler
	loops    []*Loop
	clock    clock.Clock
	base     int64          // value of clock.Ticks when Mono was 0
	spareCPU bool           // there are more processors than loops
	running  sync.WaitGroup // goroutines of loops and handshakes
	files    fileLimit
	rings    atomic.Int32 // loops that use io_uring
	silent   atomic.Bool  // see Silence

	turns            *turnstile    // limits how many TLS handshakes compute at a time
	handshakes       atomic.Int32  // TLS handshakes in progress
	failedHandshakes atomic.Int64  // TLS handshakes that failed or took too long
	nextEncrypted    atomic.Uint32 // index of the loop that gets the next encrypted connection, if no other has fewer

	mu        sync.Mutex // guards the fields below
	started   bool
	stopped   bool
	listeners []*Listener        // index is the listener's id; never shrinks, closed ones are nil
	inherited []int              // listening sockets of another process that no listener uses yet
	shaking   map[net.Conn]int64 // sockets of the handshakes in progress, and Mono at their beginning
}

// New makes a server with cfg.Loops loops, which do not run before Start. It fails when the
// system gives no epoll set or event descriptor.
func New(cfg Config, handler Handler) (*Server, error) {
	if cfg.Loops < 1 {
		return nil, fmt.Errorf("netloop: %d loops", cfg.Loops)
	}
	s := &Server{cfg: cfg, handler: handler, clock: vnet.OrOS(cfg.Host).Clock(), turns: newTurnstile(runtime.GOMAXPROCS(0))}
	s.base = s.clock.Ticks()
	s.files.read()
	s.spareCPU = cfg.Loops < min(runtime.NumCPU(), runtime.GOMAXPROCS(0))
	for i := range cfg.Loops {
		l := &Loop{ID: i, server: s, handler: handler, Out: make([]byte, 0, outMin)}
		if err := l.sysInit(); err != nil {
			for _, made := range s.loops {
				made.sysRelease()
			}
			return nil, fmt.Errorf("netloop: loop %d: %w", i, err)
		}
		s.loops = append(s.loops, l)
	}
	s.startRings()
	return s, nil
}

// ringFailed calls Config.RingFailed.
func (s *Server) ringFailed(err error) {
	if hook := s.cfg.RingFailed; hook != nil {
		hook(err)
	}
}

// Loops returns the loops; Loop.ID is the index. The caller must not change the slice. Before
// Start any goroutine may set Loop.User.
func (s *Server) Loops() []*Loop { return s.loops }

// Rings returns how many loops use io_uring now. Any goroutine.
func (s *Server) Rings() int { return int(s.rings.Load()) }

// Mono returns the nanoseconds since the server was made, on a monotonic clock. A loop calls Mono
// twice per round, so it uses the cheap counter of package clock: exact over seconds, some 20
// parts per million off over days.
func (s *Server) Mono() int64 { return s.clock.TicksToNs(s.clock.Ticks() - s.base) }

// Start starts the loops. It must be called at most once.
func (s *Server) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.started || s.stopped {
		return
	}
	s.started = true
	for _, l := range s.loops {
		s.running.Add(1)
		go l.start()
	}
}

// start is the goroutine of the loop. The caller has added it to Server.running.
func (l *Loop) start() {
	defer l.server.running.Done()
	reserveStack(0)
	l.guard(l.run)
}

// stackReserve is the stack in bytes that commands need on a loop, and some reserve.
const stackReserve = 12 << 10

// reserveStack makes the goroutine's stack grow at the start, when it is nearly empty. Otherwise
// the runtime would have to copy it in the middle of a request, and load tables from the program
// file for each function on the stack.
//
//go:noinline
func reserveStack(i int) byte {
	var frame [stackReserve]byte
	return frame[i]
}

// guard runs one goroutine of a loop, inside Config.Guard if there is one.
func (l *Loop) guard(run func()) { l.server.guard(l, run) }

// guard runs a goroutine inside Config.Guard if there is one; l is nil if it belongs to no loop.
func (s *Server) guard(l *Loop, run func()) {
	if guard := s.cfg.Guard; guard != nil {
		guard(l, run)
		return
	}
	run()
}

// CloseListeners closes all listeners. Accepted connections stay open.
func (s *Server) CloseListeners() {
	for _, ln := range s.openListeners() {
		// an error of Close leaves nothing to do: the listener is closed
		_ = ln.Close()
	}
}

// Silence ends all output for good: a connection that has something to write is closed instead. It is for a server that ends as if
// its process had been killed. Only a write that a loop has already begun may complete.
func (s *Server) Silence() { s.silent.Store(true) }

// silenced closes c and returns true if nothing may be written to it any more.
func (c *Conn) silenced() bool {
	if !c.loop.server.silent.Load() {
		return false
	}
	c.Close()
	return true
}

// Shutdown closes the listeners and all connections and ends the loops. Functions that were
// posted before Shutdown still run. Pending output is written as far as the sockets take it at
// once (portable: within drainMax). Shutdown returns the error of ctx when a loop did not end in
// time because a callback did not return; the loop ends when the callback returns. Shutdown waits
// for the loops and so must not be called on one.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	first, started := !s.stopped, s.started
	s.stopped = true
	s.mu.Unlock()
	s.CloseListeners()
	s.endHandshakes()
	if first {
		for _, l := range s.loops {
			if started {
				l.Post(func() { l.stopping = true })
				continue
			}
			l.enter()
			l.stopping = true
			l.teardown()
			l.leave()
		}
	}
	done := make(chan struct{})
	go func() {
		s.running.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("netloop: shutdown: %w", ctx.Err())
	}
}

// Wait returns when all loops have ended, after Shutdown.
func (s *Server) Wait() { s.running.Wait() }

// assign returns the loop for a new connection: the one with the fewest connections. Among equals
// it is the first one at or after index from, so that they take turns.
func (s *Server) assign(from int) *Loop {
	best := s.loops[from%len(s.loops)]
	for i := 1; i < len(s.loops); i++ {
		if l := s.loops[(from+i)%len(s.loops)]; l.count.Load() < best.count.Load() {
			best = l
		}
	}
	best.count.Add(1)
	return best
}

// keepAliveSec returns the idle seconds before TCP keepalive probes; <= 0 for no probes.
func (s *Server) keepAliveSec() int {
	if s.cfg.KeepAlive == nil {
		return 0
	}
	return s.cfg.KeepAlive()
}

// addListener registers ln under a free id.
func (s *Server) addListener(ln *Listener) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return ErrShutdown
	}
	for i, other := range s.listeners {
		if other == nil {
			ln.id = i
			s.listeners[i] = ln
			return nil
		}
	}
	ln.id = len(s.listeners)
	s.listeners = append(s.listeners, ln)
	return nil
}

// removeListener frees the id of ln.
func (s *Server) removeListener(ln *Listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ln.id < len(s.listeners) && s.listeners[ln.id] == ln {
		s.listeners[ln.id] = nil
	}
}
