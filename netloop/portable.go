//go:build !linux || portable

package netloop

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"

	"kvorum/base/vnet"
	"kvorum/netloop/sock"
)

// The portable implementation. A Loop is a mutex: a goroutine that holds it is "on the loop".
// Each connection has a goroutine that reads, and another one that writes while output is
// pending; the loop's own goroutine runs posts, kept input and Tick. Callbacks come in the same
// order and memory has the same limits as on Linux, but it is slower: it is meant for development
// on other systems, and lets the tests compare two implementations.

const (
	portableRead = 16 << 10               // size of the read buffer of a connection
	drainMax     = 200 * time.Millisecond // how long Shutdown waits for pending output
)

// sysLoop is the part of a Loop that only this implementation has.
type sysLoop struct {
	mu      sync.Mutex
	kick    chan struct{}  // wakes the loop's goroutine
	writers sync.WaitGroup // running writeLoops
}

// sysConn is the part of a Conn that only this implementation has.
type sysConn struct {
	nc      net.Conn  // where c is read and written: the socket, or a tls.Conn above it
	socket  net.Conn  // the socket itself
	unix    string    // path of the listener if c came through a Unix socket; else ""
	moved   sync.Cond // signals readLoop to go on: kept input was served, or the connection is closed
	writing bool      // writeLoop runs for this connection
	inWrite int       // bytes at the front of the queue that writeLoop is writing without the lock
}

// incoming is an accepted connection on its way to a loop.
type incoming struct {
	nc     net.Conn // as in sysConn
	socket net.Conn
	unix   string
	data   any // for Conn.Data: what Adopt was given
}

// discard closes a connection that no loop takes; an error would tell nothing new.
func (in incoming) discard() { _ = in.socket.Close() }

// takeOver returns conn as it is.
func takeOver(conn net.Conn) (incoming, error) { return incoming{nc: conn, socket: conn}, nil }

func (l *Loop) enter() { l.mu.Lock() }
func (l *Loop) leave() { l.mu.Unlock() }

func (l *Loop) sysInit() error {
	l.kick = make(chan struct{}, 1)
	return nil
}

func (l *Loop) sysRelease() {}

// Blocks says that event loops never call Loop.Blocking.
const Blocks = false

// Relieve does nothing: Blocking is never called here.
func (l *Loop) Relieve() {}

// sysWake lets the loop's goroutine run another round.
func (l *Loop) sysWake() {
	select {
	case l.kick <- struct{}{}:
	default:
	}
}

// run is the loop's goroutine.
func (l *Loop) run() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		l.mu.Lock()
		if l.stopping {
			l.teardown()
			l.mu.Unlock()
			return
		}
		delay := l.round()
		l.box.waiting.Store(true)
		again := delay == 0 || l.hasWork() || l.box.nonEmpty.Load()
		l.mu.Unlock()
		if again {
			runtime.Gosched()
			continue
		}
		if l.server.cfg.Rest != nil {
			time.Sleep(l.server.cfg.Rest())
		}
		if delay < 0 {
			<-l.kick
			continue
		}
		timer.Reset(delay)
		select {
		case <-l.kick:
		case <-timer.C:
			l.mu.Lock()
			l.buffers.trim()
			l.mu.Unlock()
		}
	}
}

// round does one round of the loop's own work and returns Tick's delay.
func (l *Loop) round() time.Duration {
	l.Now = l.server.Mono()
	if l.box.nonEmpty.Load() {
		l.drain()
	}
	if len(l.arrived) > 0 {
		l.openArrivals()
	}
	if len(l.ready) > 0 {
		l.serveReady()
	}
	l.settle()
	l.writeMessages()
	delay := l.handler.Tick(l, l.server.Mono())
	l.settle()
	return delay
}

// adopt makes a Conn for an accepted connection and opens it on this loop.
func (l *Loop) adopt(in incoming) {
	if l.stopping {
		in.discard()
		l.count.Add(-1)
		return
	}
	c := &Conn{loop: l, Data: in.data}
	c.nc, c.socket, c.unix = in.nc, in.socket, in.unix
	c.moved.L = &l.mu
	l.add(c)
	l.open(c)
	go c.loop.guard(c.readLoop)
}

// readLoop is the goroutine that reads from the socket of c.
func (c *Conn) readLoop() {
	l := c.loop
	buf := make([]byte, portableRead)
	for open := true; open; {
		n, err := c.nc.Read(buf)
		l.mu.Lock()
		open = c.receive(buf[:n], err)
		l.settle()
		l.sysWake() // Tick must run after every batch of input, and connections may have a turn
		for open && c.flags&flagClosing == 0 && c.flags&(flagParked|flagReady) != 0 && len(c.in) >= readAheadMax {
			c.moved.Wait()
		}
		l.mu.Unlock()
	}
}

// receive handles the result of a read and reports whether to go on reading.
func (c *Conn) receive(data []byte, err error) bool {
	l := c.loop
	if c.flags&flagClosing != 0 || l.stopping {
		return false
	}
	l.Now = l.server.Mono()
	l.Reads++
	switch {
	case len(data) == 0 || c.flags&flagCloseAfter != 0:
	case c.flags&(flagParked|flagReady) != 0:
		c.extend(data)
	case c.flags&(flagPaused|flagLater) != 0:
		c.extend(data)
		c.inputGrew()
		c.noLonger()
	case len(c.in) == 0:
		c.keep(l.serve(c, data))
	default:
		c.extend(data)
		if len(c.in) < c.need {
			c.inputGrew()
		} else {
			c.keep(l.serve(c, c.in))
		}
	}
	if err == nil {
		return true
	}
	if c.flags&(flagPaused|flagReady) != flagReady && c.parkAtEnd() { // otherwise sysServed asks, after the turn
		return false
	}
	broken := !errors.Is(err, io.EOF) && !c.outlives(err)
	if !broken && c.flags&flagLater != 0 {
		c.flags |= flagEnded
		c.noLonger()
		return false
	}
	if c.flags&flagCloseAfter == 0 && c.flags&(flagParked|flagReady) != 0 && (!broken || len(c.in) > 0) {
		c.flags |= flagEnded // sysServed closes c when its kept input has been served
		return false
	}
	if broken {
		c.Close()
		return false
	}
	if c.flags&flagKeepOpen != 0 {
		c.flags |= flagEnded
		return false
	}
	// Like the Linux loop, write all output before the connection is closed at the end of the
	// stream.
	c.CloseAfterWrite()
	return false
}

// sysChanged is called when a flag of c has changed. A connection whose stream has ended, and
// which is not parked any more, gets a turn, at which it is closed.
func (c *Conn) sysChanged() {
	c.moved.Signal()
	if c.flags&(flagEnded|flagParked|flagClosing|flagCloseAfter) == flagEnded {
		c.loop.queueTurn(c)
	}
}

// sysServed is called at the turn of c, after its kept input was served.
func (c *Conn) sysServed(bool) {
	c.moved.Signal()
	if c.flags&flagEnded != 0 && c.flags&(flagParked|flagReady|flagKeepOpen) == 0 && !c.parkAtEnd() {
		c.CloseAfterWrite()
	}
}

// sendDelayed and sendDirty do nothing: all output is queued for writeLoop.
func (l *Loop) sendDelayed() {}
func (l *Loop) sendDirty()   {}

// startRings says that there is no io_uring if it is asked for.
func (s *Server) startRings() {
	if s.cfg.IOUring == IOUringYes {
		s.ringFailed(errors.New("this program is built without it"))
	}
}

// sysWrite writes nothing: all output is queued for writeLoop.
func (c *Conn) sysWrite([]byte) int { return 0 }

// CanWriteDirect returns false: only writeLoop writes.
func (c *Conn) CanWriteDirect() bool { return false }

// WriteDirect writes nothing.
func (c *Conn) WriteDirect(head, body, tail []byte) int { return 0 }

// sysSendFile returns ok = false: the caller has to read the file itself.
func (c *Conn) sysSendFile(*os.File, int64, int) (sent int, ok bool) { return 0, false }

// sysFlush lets writeLoop write the queue.
func (c *Conn) sysFlush() { c.sysAwaitWritable() }

// sysAwaitWritable starts writeLoop if it does not run.
func (c *Conn) sysAwaitWritable() {
	if !c.writing {
		c.writing = true
		c.loop.writers.Add(1)
		go c.loop.guard(c.writeLoop)
	}
}

// sysWriting reports whether writeLoop uses the queue's chunks; it does so without the lock.
func (c *Conn) sysWriting() bool { return c.writing }

// sysInWrite returns the queued bytes that a running write has been given. The peer may have them already.
func (c *Conn) sysInWrite() int {
	if c.out == nil {
		return 0
	}
	return c.inWrite
}

// writeLoop is the goroutine that writes the queue of c until it is empty.
func (c *Conn) writeLoop() {
	l := c.loop
	defer l.writers.Done()
	l.mu.Lock()
	defer l.mu.Unlock()
	for c.out != nil && c.flags&flagClosing == 0 && !c.silenced() {
		pieces := net.Buffers(c.out.collect(nil))
		for _, piece := range pieces {
			c.inWrite += len(piece)
		}
		l.mu.Unlock()
		n, err := pieces.WriteTo(c.nc)
		l.mu.Lock()
		if c.outlives(err) {
			n, err = int64(c.inWrite), nil
		}
		c.inWrite = 0
		l.Writes++
		if c.out == nil || c.flags&flagClosing != 0 {
			break
		}
		if err != nil {
			c.Close()
			break
		}
		c.wrote(int(n))
		if c.out.size == 0 {
			l.putQueue(c.out)
			c.out = nil
		}
	}
	c.writing = false
	c.maybeFinish()
	l.settle()
	if len(l.ready) > 0 || l.broadcast.busy() {
		l.sysWake()
	}
}

// sysLastFlush waits up to drainMax for the writers. Nothing is served meanwhile, as the loop is
// stopping.
func (l *Loop) sysLastFlush() {
	for _, c := range l.slots {
		if c != nil && c.out != nil {
			// if the deadline cannot be set, the connection is broken: its writer ends at once
			_ = c.socket.SetWriteDeadline(time.Now().Add(drainMax))
		}
	}
	l.mu.Unlock()
	l.writers.Wait()
	l.mu.Lock()
}

// sysClose closes the socket, which ends the goroutines of c; an error would tell nothing new.
func (c *Conn) sysClose() {
	c.endTLS()
	if c.loop.server.silent.Load() {
		shutDown(descriptorOf(c.socket))
	}
	_ = c.socket.Close()
	c.moved.Broadcast()
}

// Listener is a listening socket. Its methods may be called from any goroutine.
type Listener struct {
	server  *Server
	id      int
	addr    string
	file    socketFile
	tls     *TLS   // nil if connections are not encrypted
	data    any    // for Conn.Data of accepted connections
	refusal []byte // see ListenOptions.Refusal
	alive   int    // ListenOptions.KeepAlive
	nl      net.Listener
	done    chan struct{} // closed by Close
	once    sync.Once
}

// listen makes a listener and starts its goroutine.
func (s *Server) listen(o *ListenOptions) (*Listener, error) {
	ln := &Listener{server: s, tls: o.TLS, data: o.Data, alive: o.KeepAlive, refusal: o.refusal(), done: make(chan struct{})}
	if err := ln.bind(o); err != nil {
		return nil, err
	}
	if err := s.addListener(ln); err != nil {
		_ = ln.shut() // err says more than an error of closing
		return nil, err
	}
	go ln.acceptLoop()
	return ln, nil
}

func (ln *Listener) bind(o *ListenOptions) error {
	lc := net.ListenConfig{KeepAlive: -1}
	network, addr := o.Network, o.Addr
	switch network {
	case "unix":
		if strings.HasPrefix(addr, "@") {
			addr = "./" + addr // package net would take it for a socket without a file
		}
		ln.file.path = addr
		if err := ln.file.clear(); err != nil {
			return err
		}
	case "tcp":
		tcp, err := resolve(addr)
		if err != nil {
			return err
		}
		addr, network = tcp.String(), "tcp6"
		if tcp.Addr().Is4() {
			network = "tcp4"
		}
	default:
		return errors.New("unknown network")
	}
	nl, err := vnet.OrOS(ln.server.cfg.Host).Listen(lc, network, addr)
	if err != nil {
		return err
	}
	ln.nl = nl
	if ln.server.cfg.Unshared {
		ln.nl = Unshared(nl)
	}
	ln.addr = nl.Addr().String()
	if unix, ok := nl.(*net.UnixListener); ok {
		unix.SetUnlinkOnClose(false)
		ln.file.note(o.Mode)
		ln.addr = o.Addr
	}
	return nil
}

// applyKeepAlive does nothing: acceptLoop asks for the setting for every connection.
func (ln *Listener) applyKeepAlive() {}

// shut removes the file of a Unix socket and closes the socket.
func (ln *Listener) shut() error { return errors.Join(ln.file.remove(), ln.nl.Close()) }

// Addr returns the bound address, "ip:port", or the path of a Unix socket.
func (ln *Listener) Addr() string { return ln.addr }

// Close closes the socket and removes the file of a Unix socket, unless another process has
// replaced it. Accepted connections stay open; connections that have not been accepted yet are
// refused. Closing twice is harmless.
func (ln *Listener) Close() (err error) {
	ln.once.Do(func() {
		ln.server.removeListener(ln)
		close(ln.done)
		err = ln.shut()
	})
	return err
}

// acceptLoop is the goroutine that accepts connections and spreads them over the loops.
func (ln *Listener) acceptLoop() {
	s := ln.server
	turn := 0
	for {
		nc, err := ln.nl.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if s.cfg.AcceptError != nil {
				s.cfg.AcceptError(err)
			}
			select {
			case <-time.After(acceptRetryMs * time.Millisecond):
				continue
			case <-ln.done:
				return
			}
		}
		if s.refuseForReserve(descriptorOf(nc), ln.refusal) {
			_ = nc.Close() // the client has its reply
			continue
		}
		if tcp, ok := nc.(*net.TCPConn); ok {
			if sec := max(s.keepAliveSec(), ln.alive); sec > 0 {
				interval := time.Duration(max(sec/3, 1)) * time.Second
				// an error is ignored: a client without probes is better than none
				_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{
					Enable: true, Idle: time.Duration(sec) * time.Second, Interval: interval, Count: 3,
				})
			}
		}
		in := incoming{nc: nc, socket: nc, data: ln.data}
		if ln.file.path != "" {
			in.unix = ln.addr
		}
		if ln.tls != nil {
			s.encrypt(in, ln.tls)
			continue
		}
		to := s.assign(turn)
		turn = to.ID + 1
		if !to.deliver(in) {
			in.discard()
			to.count.Add(-1)
		}
	}
}

func (c *Conn) sysFD() int {
	return descriptorOf(c.socket)
}

func (c *Conn) sysAcks() sock.Acks { return sock.AcksOf(c.socket) }

func (c *Conn) sysRetransmissions() int { return sock.Retransmissions(c.socket) }

func (c *Conn) sysNoDelay(on bool) {
	if tcp, ok := c.socket.(*net.TCPConn); ok {
		_ = tcp.SetNoDelay(on) // fails if the peer is gone
	}
}

func (c *Conn) sysUnix() bool { return c.unix != "" }

func (c *Conn) sysRemoteIP() netip.Addr {
	if tcp, ok := c.socket.RemoteAddr().(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

func (c *Conn) sysRemoteAddr() string { return c.address(c.socket.RemoteAddr()) }
func (c *Conn) sysLocalAddr() string  { return c.address(c.socket.LocalAddr()) }

func (c *Conn) address(a net.Addr) string {
	if c.unix != "" {
		return c.unix + ":0"
	}
	return address(a)
}

func address(a net.Addr) string {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return a.String()
	}
	at := tcp.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port()).String()
}
