// Package relay forwards connections to a server, so that a test can cut, delay or change them.
//
//	client ── requests ─► Relay ── requests ─► target
//	       ◄─ replies ──        ◄─ replies ──
//
// When one side closes its connection, the other side gets all bytes that were sent before, and then the end of the stream. If the
// target cannot be reached, the client's connection is accepted and closed.
//
// Only tests and benchmarks may import this package.
package relay

import (
	"io"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"
)

// Options are the optional settings of a Relay.
type Options struct {
	// Socket is the path of a Unix socket to listen on. Without it, the relay listens on a free TCP port of 127.0.0.1.
	Socket string
	// Delay is the latency in each direction that has no Copier.
	Delay time.Duration
	// Copiers is called for each connection, by one goroutine in the order of their arrival. A nil Copier forwards everything.
	Copiers func() (requests, replies Copier)
}

// Copier forwards one direction of a connection, and returns at the end of that direction. It may block, and change or drop bytes.
// To cut the connection, it closes both arguments.
type Copier func(to, from net.Conn)

// Relay is a listener whose connections lead to a target. Its methods are safe for concurrent use.
type Relay struct {
	listener net.Listener
	options  Options

	mu          sync.Mutex
	target      string
	conns       map[net.Conn]bool // both sides of the open connections
	refuses     bool
	hidesCloses bool
}

// Start starts a relay to a target, which is host:port or the absolute path of a Unix socket. The end of the test closes the listener
// and all connections.
func Start(t testing.TB, target string, options Options) *Relay {
	t.Helper()
	r, err := Listen(target, options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// Listen is Start outside of a test. The caller has to close the relay.
func Listen(target string, options Options) (*Relay, error) {
	address := "127.0.0.1:0"
	if options.Socket != "" {
		address = options.Socket
	}
	listener, err := net.Listen(networkOf(address), address)
	if err != nil {
		return nil, err
	}
	r := &Relay{listener: listener, options: options, target: target, conns: map[net.Conn]bool{}}
	go r.serve()
	return r, nil
}

// Close closes the listener and all connections.
func (r *Relay) Close() {
	r.listener.Close()
	r.Refuse(true) // a connection may have been accepted just now
	r.Cut()
}

// Address returns where the relay listens, in the form of a target.
func (r *Relay) Address() string { return r.listener.Addr().String() }

// Port returns the TCP port of a relay without Options.Socket.
func (r *Relay) Port() int { return r.listener.Addr().(*net.TCPAddr).Port }

// Cut closes both sides of all open connections. Bytes that are under way are lost.
func (r *Relay) Cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for conn := range r.conns {
		conn.Close()
	}
	clear(r.conns)
}

// Refuse sets whether new connections are closed before any byte is forwarded. Open connections stay.
func (r *Relay) Refuse(refuses bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refuses = refuses
}

// HideCloses stops telling one side that the other has closed, as if the other's host had lost power. Only Cut ends such a connection.
func (r *Relay) HideCloses() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hidesCloses = true
}

// SetTarget changes where new connections lead. Open connections stay.
func (r *Relay) SetTarget(target string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.target = target
}

func (r *Relay) serve() {
	for {
		client, err := r.listener.Accept()
		if err != nil {
			return
		}
		server := r.connect(client)
		if server == nil {
			client.Close()
			continue
		}
		var requests, replies Copier
		if r.options.Copiers != nil {
			requests, replies = r.options.Copiers()
		}
		go r.forward(server, client, requests)
		go r.forward(client, server, replies)
	}
}

// connect returns a connection to the target for a client, or nil if the target is unreachable or the relay refuses.
func (r *Relay) connect(client net.Conn) net.Conn {
	r.mu.Lock()
	target := r.target
	r.mu.Unlock()
	server, err := net.Dial(networkOf(target), target)
	if err != nil {
		return nil
	}

	// Refuse is read after the dial, so that no connection survives Refuse followed by Cut.
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refuses {
		server.Close()
		return nil
	}
	r.conns[client], r.conns[server] = true, true
	return server
}

// forward runs one direction of a connection, passes its end on, and closes the side that it has read.
func (r *Relay) forward(to, from net.Conn, copier Copier) {
	switch {
	case copier != nil:
		copier(to, from)
	case r.options.Delay > 0:
		copyDelayed(to, from, r.options.Delay)
	default:
		_, _ = io.Copy(to, from) // an error ends the direction like the end of the stream
	}

	r.mu.Lock()
	hidden := r.hidesCloses
	r.mu.Unlock()
	if hidden {
		return
	}
	// Closing a socket with unread data would reset the connection, and lose bytes that its peer has not read yet.
	_ = to.(interface{ CloseWrite() error }).CloseWrite() // fails after a cut
	_, _ = io.Copy(io.Discard, from)                      // likewise
	from.Close()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.conns, from)
}

// copyDelayed keeps reading while earlier bytes wait, so that delays do not add up. Above chunksMax waiting chunks, the sender waits.
func copyDelayed(to, from net.Conn, delay time.Duration) {
	const chunksMax, chunkBytesMax = 1024, 64 << 10
	type chunk struct {
		bytes   []byte
		arrival <-chan time.Time
	}
	chunks := make(chan chunk, chunksMax)
	go func() {
		defer close(chunks)
		for buf := make([]byte, chunkBytesMax); ; {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			chunks <- chunk{slices.Clone(buf[:n]), time.After(delay)}
		}
	}()
	for c := range chunks {
		<-c.arrival
		_, _ = to.Write(c.bytes) // the other direction notices the end
	}
}

func networkOf(address string) string {
	if filepath.IsAbs(address) {
		return "unix"
	}
	return "tcp"
}
