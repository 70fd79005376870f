package sentinel

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/netloop"
	"kvorum/nodes/probe"
	"kvorum/resp"
	rules "kvorum/rules/sentinel"
)

const (
	inputMax = 16 << 20 // most bytes of one reply; INFO of a server with thousands of replicas has some hundred thousand
	dialsMax = 4096     // connections that are being made at a time; further ones wait

	logTLSEvery = 10_000 // ms between two lines of the log about connections that cannot be encrypted

	// The loop rests after each round for restPerLink per connection, if this is restMin at least. So
	// a Sentinel with thousands of connections reads and writes many of them in one round.
	restPerLink = 2 * time.Microsecond
	restMin     = 500 * time.Microsecond
)

// serverConn is a connection of the machine, or one that is being made. The mutex of the Driver guards
// its fields, except for those of the loop.
type serverConn struct {
	id            rules.LinkID
	conn          *netloop.Conn // nil until the connection is open
	local, remote string        // IP addresses of both sides, set before the connection is open
	gone          bool          // the machine has hung up: it must hear nothing more of this link
	requests      []byte        // requests that the loop has not taken yet; if there are any, the link is in links.full
	failure       string        // why this side ends the connection

	sending []byte // the loop's: requests that are being written
}

// links are the connections of the machine. The mutex of the Driver guards them.
type links struct {
	open        map[rules.LinkID]*serverConn // also those that are being made
	full        []*serverConn                // links with requests
	hungUp      []*serverConn                // open links that the loop must close
	checks      []rules.CheckDelivery        // for the loop, before it writes further requests
	dials       []dial                       // connections to be made, oldest first
	dialers     int                          // running goroutines that make connections
	taken       []*serverConn                // the loop's: links whose requests are being written
	loggedTLSAt int64                        // when logTLSError has logged something, in ms; 0: never
}

// dial is a connection to be made.
type dial struct {
	link *serverConn
	to   rules.Dial
}

// dial has a connection made beside the loop.
func (w world) dial(to rules.Dial) {
	l := &serverConn{id: to.Link}
	w.links.open[to.Link] = l
	w.links.dials = append(w.links.dials, dial{l, to})
	if w.links.dialers < dialsMax {
		w.links.dialers++
		w.start(w.dialAll)
	}
}

// dialAll is a goroutine that makes connections while some are to be made.
func (d *Driver) dialAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.links.dials) > 0 {
		next := d.links.dials[0]
		d.links.dials = d.links.dials[1:]
		if next.link.gone || d.closed {
			continue
		}
		d.mu.Unlock()
		err := d.connect(next)
		d.mu.Lock()
		if err != nil {
			d.ended(next.link, logx.Reason(err), errors.Is(err, syscall.ECONNREFUSED))
			d.wake()
		}
	}
	d.links.dialers--
}

// dialTCP makes a TCP connection, and returns it with the IP address of the host.
func (d *Driver) dialTCP(host string, port int, limit time.Time) (conn net.Conn, ip string, err error) {
	ip, err = d.names.find(host, limit)
	if err != nil {
		return nil, "", err
	}
	dialer := resolve.Options{Timeout: time.Until(limit), KeepAlive: -1} // PINGs tell whether the other side lives
	source := ""
	if d.o.Source != nil {
		source = d.o.Source()
	}
	conn, err = client.DialOn(context.Background(), d.o.Resolver, dialer, source, client.Address(ip, port), func(error) {})
	return conn, ip, err
}

// probe is a goroutine that carries out a Probe.
func (d *Driver) probe(p rules.Probe) {
	result, ok := d.prober.Probe(p.IP, p.Port)
	d.mu.Lock()
	defer d.mu.Unlock()
	if ok && !d.closed {
		d.core.Step(d.now(), rules.Probed{Probe: p, Result: result})
		d.wake()
	}
}

// connect makes a connection and gives it to the loop.
func (d *Driver) connect(next dial) error {
	limit := time.Now().Add(time.Duration(next.to.TimeoutMs) * time.Millisecond)
	conn, ip, err := d.dialTCP(next.to.Host, next.to.Port, limit)
	if err != nil {
		return err
	}
	next.link.local, next.link.remote = hostOf(conn.LocalAddr()), hostOf(conn.RemoteAddr())
	d.o.Resolver.Confirm(next.to.Host, conn, func(net.Conn) { d.leaveOutdatedAddress(next.link) })
	if d.o.TLS != nil {
		if config := d.o.TLS(); config != nil {
			err := d.net.AdoptTLS(conn, next.link, config, limit)
			if err != nil {
				d.logTLSError(client.Address(ip, next.to.Port), err)
			}
			return err
		}
	}
	return d.net.Adopt(conn, next.link)
}

// leaveOutdatedAddress ends a link to an address that its name no longer has. Another server of the deployment may be there, and
// would get the orders for this one.
func (d *Driver) leaveOutdatedAddress(l *serverConn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l.gone || d.closed {
		return
	}
	if l.conn != nil {
		d.links.hungUp = append(d.links.hungUp, l)
	}
	d.ended(l, "A late DNS answer has another address", false)
	d.wake()
}

// logTLSError logs why a connection could not be encrypted, at most once in logTLSEvery for all of them.
func (d *Driver) logTLSError(address string, err error) {
	d.mu.Lock()
	now := d.now()
	again := d.links.loggedTLSAt == 0 || now-d.links.loggedTLSAt >= logTLSEvery
	if again {
		d.links.loggedTLSAt = now
	}
	d.mu.Unlock()
	if again {
		d.o.Log.Warningf("Error establishing TLS with %s: %s", address, logx.Cause(err))
	}
}

// hostOf returns the IP address in a, as Sentinels write it.
func hostOf(a net.Addr) string {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return ""
	}
	return tcp.AddrPort().Addr().Unmap().WithZone("").String()
}

// hangUp has the loop close a connection.
func (w world) hangUp(id rules.LinkID) {
	l := w.links.open[id]
	if l == nil {
		return
	}
	l.gone = true
	delete(w.links.open, id)
	if l.conn != nil {
		w.links.hungUp = append(w.links.hungUp, l)
	}
}

// send has the loop send a request at the end of its round. All requests of a round leave together.
func (w world) send(id rules.LinkID, words []string) {
	l := w.links.open[id]
	if l == nil || l.conn == nil {
		return
	}
	if len(l.requests) == 0 {
		w.links.full = append(w.links.full, l)
	}
	l.requests = resp.AppendCommandStrings(l.requests, words...)
}

// checkDeliveries carries out the waiting checks. On the loop, with the mutex held.
func (d *Driver) checkDeliveries() {
	for len(d.links.checks) > 0 {
		c := d.links.checks[0]
		d.links.checks = d.links.checks[1:]
		if l := d.links.open[c.Link]; l != nil && l.conn != nil {
			d.core.Step(d.now(), rules.DeliveryChecked{Link: c.Link, Delivery: probe.Delivery(l.conn.Acks())})
		}
	}
}

// ended tells the machine that a connection has ended, or could not be made.
func (d *Driver) ended(l *serverConn, reason string, refused bool) {
	if l.gone {
		return
	}
	l.gone = true
	delete(d.links.open, l.id)
	d.core.Step(d.now(), rules.LinkDown{Link: l.id, Reason: reason, Refused: refused})
}

// Links returns how many connections are open or being made.
func (d *Driver) Links() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.links.open)
}

// handler is what the event loop calls.
type handler struct{ *Driver }

// Open tells the machine that a connection is open.
func (h handler) Open(_ *netloop.Loop, c *netloop.Conn) bool {
	l := c.Data.(*serverConn)
	h.mu.Lock()
	defer h.mu.Unlock()
	if l.gone {
		return false
	}
	l.conn = c
	h.core.Step(h.now(), rules.LinkUp{Link: l.id, Local: l.local, Remote: l.remote})
	return true
}

// Serve gives replies to the machine.
func (h handler) Serve(_ *netloop.Loop, c *netloop.Conn, in []byte) (consumed, need int) {
	l := c.Data.(*serverConn)
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.now()
	for consumed < len(in) && !l.gone {
		v, n, missing, err := h.replies.Next(in[consumed:])
		if err != nil {
			l.failure = logx.Reason(err)
			c.Close()
			return len(in), 0
		}
		if n == 0 {
			return consumed, missing
		}
		consumed += n
		h.received.Link, h.received.Value = l.id, v
		h.core.Step(now, &h.received)
	}
	return len(in), 0
}

// Closed tells the machine that a connection has ended.
func (h handler) Closed(_ *netloop.Loop, c *netloop.Conn) {
	l := c.Data.(*serverConn)
	h.mu.Lock()
	defer h.mu.Unlock()
	if l.failure == "" {
		l.failure = "Server closed the connection"
	}
	h.ended(l, l.failure, false)
	h.wake() // the connection may have ended after this round's Tick
}

// rest returns how long the loop rests between two rounds.
func (d *Driver) rest() time.Duration {
	if rest := time.Duration(d.loop.Len()) * restPerLink; rest >= restMin {
		return rest
	}
	return 0
}

// Tick lets the machine do what is due, and carries out what waits for the loop.
func (h handler) Tick(*netloop.Loop, int64) time.Duration {
	h.mu.Lock()
	if now := h.now(); now >= h.core.Deadline() {
		h.core.Tick(now)
		h.startScripts(now)
	}
	h.checkDeliveries()
	wait := (h.core.Deadline()-1)*clock.NsPerMs - h.o.Clock.MonoNs()
	hungUp, full := h.links.hungUp, h.links.full
	h.links.hungUp, h.links.full = nil, h.links.taken[:0]
	for _, l := range full {
		l.requests, l.sending = l.sending[:0], l.requests
	}
	h.mu.Unlock()
	for _, l := range hungUp {
		l.conn.Close()
	}
	for i, l := range full {
		l.conn.SendNow(l.sending)
		full[i] = nil
	}
	h.links.taken = full
	h.report()
	return time.Duration(max(wait, 0))
}
