package remote

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/command"
	"kvorum/netloop"
)

const (
	keptMax   = 64               // most connections that are kept
	idleMax   = 10 * time.Second // a connection that was not used for this time is closed
	timeoutMs = 1 << 40          // longest timeout; it is as good as none
)

// Options are what a Pool needs from the server.
type Options struct {
	// Encrypt encrypts a new connection to host, or returns it as it is.
	Encrypt func(ctx context.Context, conn net.Conn, host string) (net.Conn, error)
	// Guard runs a coroutine of an event loop.
	Guard func(l *netloop.Loop, run func())

	Resolver *resolve.Resolver // the network and its host names; nil for the operating system's
}

// Pool has the connections to other servers. It implements command.TargetHost. Any goroutine may use it.
type Pool struct {
	o      Options
	ending context.Context // done when the server ends
	end    context.CancelFunc

	mu    sync.Mutex
	idle  map[place]kept // unused connections
	nears map[*near]bool // connections of event loops
	abort abortState
}

// place says to which server a connection leads, and who has it.
type place struct {
	addr string
	loop *netloop.Loop // nil: the Pool
}

// kept is an unused connection.
type kept interface {
	lastUsed() time.Time
	Close()
}

// New returns a Pool without connections.
func New(o Options) *Pool {
	p := &Pool{o: o, idle: make(map[place]kept), nears: make(map[*near]bool)}
	p.ending, p.end = context.WithCancel(context.Background())
	p.abort.begin(p.ending)
	return p
}

// End closes the connections that goroutines use, and lets nobody connect any more. Event loops close theirs when
// they end.
func (p *Pool) End() { p.end() }

// Near implements command.TargetHost.
func (p *Pool) Near(s *command.Session, host string, port int, timeoutMs int64) command.Near {
	n, ok := p.take(place{client.Address(host, port), loopOf(s)}).(*near)
	if !ok {
		return nil
	}
	n.timeout = duration(timeoutMs)
	return n
}

// Reach implements command.TargetHost.
func (p *Pool) Reach(s *command.Session, host string, port int, timeoutMs int64) (command.Target, error) {
	addr, timeout := client.Address(host, port), duration(timeoutMs)
	c, ok := p.take(place{addr, nil}).(*target)
	if !ok {
		allowed := p.allowed()
		ctx, cancel := context.WithTimeout(allowed, timeout)
		defer cancel()
		conn, err := p.dial(ctx, addr, timeout)
		if err == nil {
			conn, err = p.o.Encrypt(ctx, conn, host)
		}
		if err != nil {
			return nil, unreached(err)
		}
		c = &target{of: p, addr: addr, Conn: client.New(conn, timeout), db: -1}
		c.unwatch = context.AfterFunc(allowed, func() { conn.Close() })
	}
	c.loop = loopOf(s)
	c.SetTimeout(timeout)
	return c, nil
}

// dial connects to a target. MIGRATE cannot check whom it gives its keys, so it waits for the name server for most of its timeout before
// it uses the last address.
func (p *Pool) dial(ctx context.Context, addr string, timeout time.Duration) (net.Conn, error) {
	lookup, cancel := context.WithTimeout(ctx, timeout-timeout/4)
	defer cancel()
	p.o.Resolver.Await(lookup, resolve.HostOf(addr))
	return p.o.Resolver.DialContext(ctx, "tcp", addr)
}

func duration(ms int64) time.Duration { return time.Duration(min(ms, timeoutMs)) * time.Millisecond }

// loopOf returns the event loop of a client, nil for sessions of the server itself.
func loopOf(s *command.Session) *netloop.Loop {
	if conn, ok := s.Peer.(*netloop.Conn); ok {
		return conn.Loop()
	}
	return nil
}

// unreached returns the error for a connection that could not be made, in the form that
// command.TargetHost demands.
func unreached(err error) error {
	var unknown *net.DNSError
	if errors.As(err, &unknown) {
		return command.ErrUnresolved
	}
	return err
}

// take returns the unused connection of a place, or nil if there is none.
func (p *Pool) take(at place) kept {
	p.mu.Lock()
	defer p.mu.Unlock()
	found := p.idle[at]
	delete(p.idle, at)
	return found
}

// has reports whether there is an unused connection of a place.
func (p *Pool) has(at place) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.idle[at] != nil
}

// keep keeps a connection that is not used any more, or closes it if there are enough.
func (p *Pool) keep(at place, c kept) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle[at] != nil || len(p.idle) == keptMax {
		c.Close()
		return
	}
	p.idle[at] = c
}

// Kept returns the number of unused connections.
func (p *Pool) Kept() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.idle)
}

// Retire closes connections that have not been used for a while.
func (p *Pool) Retire(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for at, c := range p.idle {
		if now.Sub(c.lastUsed()) <= idleMax {
			continue
		}
		delete(p.idle, at)
		if at.loop == nil {
			c.Close()
		} else {
			at.loop.Post(c.Close)
		}
	}
}

// target is a connection that a goroutine uses. It implements command.Target.
type target struct {
	of   *Pool
	addr string
	loop *netloop.Loop // event loop of the client that used the connection last; nil: none
	*client.Conn
	db      int64
	lastUse time.Time
	unwatch func() bool // stops the function that closes the connection at the end of the server
}

// Keep implements command.Target.
func (c *target) Keep(db int64) {
	c.db, c.lastUse = db, time.Now()
	if !c.toLoop() {
		c.of.keep(place{c.addr, nil}, c)
	}
}

// toLoop gives the connection to the event loop of the client, and reports whether the loop wants it.
func (c *target) toLoop() bool {
	at := place{c.addr, c.loop}
	if c.loop == nil || c.of.has(at) {
		return false
	}
	conn, ok := c.Release()
	if !ok {
		return false
	}
	c.unwatch()
	_ = c.loop.Adopt(conn, &near{of: c.of, at: at, db: c.db}) // after an error the connection is closed
	return true
}

// Close implements command.Target.
func (c *target) Close() {
	c.unwatch()
	_ = c.Conn.Close() // an error does not matter: nobody uses the connection any more
}

// DB implements command.Target.
func (c *target) DB() int64 { return c.db }

func (c *target) lastUsed() time.Time { return c.lastUse }
