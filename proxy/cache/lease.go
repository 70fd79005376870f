package cache

import (
	"math"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/timer"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// For the cache of replies, every master tells each event loop of all changes of keys with the prefixes (CLIENT TRACKING BCAST). A connection
// that is half open looks like one without changes, so the loop sends PING all the time, and each answer renews a lease.

// leasing has the connections on which the cache hears of changes, and their leases.
type leasing struct {
	subscribers backend.Subscribers
	leases      map[string]*lease // by the address of the master, one for each connection
	shortest    lease             // ends with the first of all leases; in a cluster any master may be the one that changes a key
	pulse       timer.Timer
	warnedAt    int64 // when the log was told last that a server does not tell of changes
}

// lease says until when the replies of a master may be taken from the cache.
type lease struct {
	until   int64 // 0 while the master does not tell of changes
	askedAt int64 // when the newest PING was sent
}

const (
	leaseTime       = time.Second
	pulseEvery      = leaseTime / 4
	silenceMax      = 10 * time.Second // a connection whose PING has no answer for so long is made anew
	refusedRetry    = 10 * time.Second // pause before a server that has refused to tell of changes is asked again
	refusedLogEvery = time.Minute
)

// listen makes the connections that are missing, and closes those of former masters.
func (c *Cache) listen() {
	c.subscribers.Wanted = true
	c.subscribers.Maintain()
	c.findShortest()
	c.group.Loop.Timers.Soon(&c.pulse, pulseEvery)
}

// leaseOf returns the lease for the replies of a master; nil if there is no connection to the master.
func (c *Cache) leaseOf(p *backend.Backend) *lease {
	if c.group.Settings.Cluster {
		return &c.shortest
	}
	return c.leases[p.Address()]
}

// findShortest sets shortest after a lease or the masters have changed.
func (c *Cache) findShortest() {
	c.shortest.until = math.MaxInt64
	for _, p := range c.group.Masters {
		if l := c.leases[p.Address()]; l != nil {
			c.shortest.until = min(c.shortest.until, l.until)
		} else {
			c.shortest.until = 0
		}
	}
}

// unheard returns the number of masters without a lease.
func (c *Cache) unheard() (count int64) {
	now := c.group.Loop.Now()
	for _, p := range c.group.Masters {
		if l := c.leases[p.Address()]; l == nil || now >= l.until {
			count++
		}
	}
	return count
}

// beat renews the leases, and frees the memory of old replies.
func (c *Cache) beat() {
	if !c.subscribers.Wanted {
		return
	}
	lp := c.group.Loop
	now := lp.Now()
	for _, e := range c.subscribers.List() {
		switch waited := time.Duration(now - c.leases[e.Conn.Backend.Address()].askedAt); {
		case e.Pinging():
			if e.Conn.Ready() && waited > silenceMax {
				e.Conn.Abort("it does not answer PING")
			}
		case !e.Refused:
			c.renew(e)
		case waited > refusedRetry:
			e.Conn.Close()
		}
	}
	c.dropExpired(now)
	lp.Timers.Soon(&c.pulse, pulseEvery)
}

// renew sends PING. A server sends its answer behind the invalidations for all changes before.
func (c *Cache) renew(e *backend.Subscriber) {
	l := c.leases[e.Conn.Backend.Address()]
	l.askedAt = c.group.Loop.Now()
	e.Ping(func(complaint []byte, heard bool) {
		e.Refused = complaint != nil
		if e.Refused {
			c.warn(e.Conn.Backend, complaint)
		} else if heard {
			l.until = l.askedAt + int64(leaseTime)
			c.findShortest()
		}
	})
}

// warn writes to the log now and then that a server does not tell of changes. The first event loop speaks for all.
func (c *Cache) warn(p *backend.Backend, complaint []byte) {
	lp := c.group.Loop
	if now := lp.Now(); lp.Net.ID == 0 && (c.warnedAt == 0 || now-c.warnedAt > int64(refusedLogEvery)) {
		c.warnedAt = now
		lp.Log.Warningf("Pool %s: replies of server %s are not cached: cache_prefixes needs Redis 6 or later, and permission to use CLIENT TRACKING: %s",
			c.group.Settings.Pool, p.Server.Title, wire.ErrorText(complaint))
	}
}

// Opened implements backend.Listener.
func (c *Cache) Opened(e *backend.Subscriber) {
	track := wire.Words("CLIENT", "TRACKING", "ON", "BCAST")
	for _, prefix := range c.Options.shortestPrefixes() {
		track = append(track, wire.Words("PREFIX", prefix)...)
	}
	e.Send(wire.Words("HELLO", "3")...) // the handshake accepts a server without HELLO, which would track keys and send nothing
	e.Send(track...)
	c.leases[e.Conn.Backend.Address()] = &lease{}
	c.renew(e)
}

// Received implements backend.Listener.
func (c *Cache) Received(_ *backend.Subscriber, v *resp.Value) {
	keys, all, ok := wire.Invalidation(v)
	if ok && all {
		c.dropAll()
	}
	for _, key := range keys {
		c.versions.change(c.versions.wordOf(key.Str))
	}
}

// Closed implements backend.Listener.
func (c *Cache) Closed(e *backend.Subscriber) {
	address := e.Conn.Backend.Address()
	if c.leases[address].until != 0 {
		c.dropAll()
	}
	delete(c.leases, address)
	c.findShortest()
}
