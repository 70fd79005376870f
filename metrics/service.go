package metrics

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// Path is where a Service has its page.
const Path = "/metrics"

// ReadyPath is where a Service with a function Ready answers the health checks of load balancers.
const ReadyPath = "/ready"

const (
	connectionsMax = 16               // further connections wait in the kernel's queue: the clients of the program need the descriptors
	requestWait    = 5 * time.Second  // time that a request may take to arrive
	replyWait      = 30 * time.Second // time that a page may take to be made and read
	headerBytesMax = 16 << 10
)

// Service sends a Page to everybody who asks for Path by HTTP. Any goroutine may use it.
type Service struct {
	// Ready, if it is set before Serve, reports whether the program wants new clients. Several goroutines may call it at a time.
	Ready func() bool

	collect     func(*Page)
	http        http.Server
	turn        chan struct{}  // has a value while a Page is made, and after Close
	connections chan struct{}  // has a value for each open connection
	accepting   sync.WaitGroup // the goroutines of the sockets
	closed      chan struct{}  // closed by Close
}

// NewService returns a Service without sockets. collect fills a page; it is called by one goroutine at a time.
func NewService(collect func(*Page)) *Service {
	s := &Service{collect: collect, turn: make(chan struct{}, 1), connections: make(chan struct{}, connectionsMax), closed: make(chan struct{})}
	s.http = http.Server{
		Handler: http.HandlerFunc(s.answer), ReadTimeout: requestWait, WriteTimeout: replyWait, MaxHeaderBytes: headerBytesMax,
		ErrorLog: log.New(io.Discard, "", 0), // the lines would not be in the format of the program's log
	}
	s.http.SetKeepAlivesEnabled(false) // a socket that is closed, or given to another process, must leave no connections behind
	return s
}

// Serve begins to answer the connections of a socket, until the socket or the Service is closed.
func (s *Service) Serve(ln net.Listener) {
	s.accepting.Go(func() {
		_ = s.http.Serve(&boundedListener{Listener: ln, open: s.connections, closed: s.closed}) // the error says that the socket is closed
	})
}

// Drain returns when the requests that have come are answered, or have run out of time. The caller has closed all sockets.
func (s *Service) Drain() {
	s.accepting.Wait()
	for range connectionsMax {
		s.connections <- struct{}{}
	}
}

// Close closes all sockets and connections. When it returns, collect does not run any more. It may be called once.
func (s *Service) Close() {
	close(s.closed)
	_ = s.http.Close() // a socket may be closed already
	s.turn <- struct{}{}
}

func (s *Service) answer(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == ReadyPath && s.Ready != nil && s.Ready():
		_, _ = io.WriteString(w, "Ready\n") // a reader that has left needs nothing
	case r.URL.Path == ReadyPath && s.Ready != nil:
		http.Error(w, "The program is shutting down", http.StatusServiceUnavailable)
	case r.URL.Path != Path:
		http.Error(w, "The metrics are at "+Path, http.StatusNotFound)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "The metrics can only be read", http.StatusMethodNotAllowed)
	default:
		text, ok := s.page(r.Context())
		if !ok {
			http.Error(w, "The program is too busy to tell its metrics", http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		w.Header().Set("Content-Length", strconv.Itoa(len(text)))
		_, _ = w.Write(text) // a reader that has left needs nothing
	}
}

// page waits for its turn and makes a page. ok is false if the asker leaves before.
func (s *Service) page(asker context.Context) (text []byte, ok bool) {
	select {
	case s.turn <- struct{}{}:
	case <-asker.Done():
		return nil, false
	}
	defer func() { <-s.turn }()
	var p Page
	s.collect(&p)
	return p.Text(), true
}

// boundedListener hands out a connection only when open has room for it.
type boundedListener struct {
	net.Listener
	open   chan struct{}
	closed <-chan struct{}
}

// Accept implements net.Listener. It first accepts and then waits for room: otherwise closing the socket would not end a waiting Accept.
func (l *boundedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	select {
	case l.open <- struct{}{}:
		return &boundedConn{Conn: c, leave: sync.OnceFunc(func() { <-l.open })}, nil
	case <-l.closed:
		_ = c.Close() // nothing was sent yet
		return nil, net.ErrClosed
	}
}

// boundedConn gives its slot back when it is closed.
type boundedConn struct {
	net.Conn
	leave func()
}

// Close implements net.Conn.
func (c *boundedConn) Close() error {
	c.leave()
	return c.Conn.Close()
}
