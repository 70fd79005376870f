package proxy

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"kvorum/acl"
	"kvorum/netloop"
	"kvorum/proxy/move"
	"kvorum/proxy/place"
	"kvorum/proxy/timer"
)

// Reload gives a proxy that has started other pools. A pool that keeps its name keeps its clients; those of a pool that is gone are
// disconnected. After an error nothing has changed. Only one goroutine may call Reload at a time.
//
// A listener stays if its address does. Its other options hold from the next start on, except for the certificates.
func (p *Proxy) Reload(list []PoolOptions) error {
	migrations := p.Migrations()
	removed, err := checkRenames(migrations, list)
	if err != nil {
		return err
	}
	before := p.allPools()
	pools, setups, listeners := make([]*Pool, len(list)), make([]*setup, len(list)), make([]*netloop.Listener, len(list))
	for i := range list {
		o := &list[i]
		s, err := prepare(o, p.commands)
		if at := slices.IndexFunc(before, func(pool *Pool) bool { return pool.name == o.Name }); err == nil && at >= 0 {
			pools[i], err = before[at], before[at].canBecome(o)
		} else if err == nil {
			pools[i] = newPool(p, s)
		}
		if old := pools[i]; err == nil && (old.listener == nil || old.given.options.Listen.Addr != o.Listen.Addr) {
			listeners[i], err = old.listenInstead(o, before)
		}
		setups[i] = s
		if err != nil {
			for _, ln := range slices.DeleteFunc(listeners, func(ln *netloop.Listener) bool { return ln == nil }) {
				_ = ln.Close() // err says what is wrong
			}
			return err
		}
	}
	for i, pool := range pools {
		recalled := recall(migrations, &list[i])
		if slices.Contains(before, pool) {
			pool.become(setups[i], listeners[i], recalled)
			pool.awaitLayout(p.context) // so that a revoked permission is gone when the log says so
		} else {
			pool.listener = listeners[i]
			pool.beginWith(recalled)
			pool.start()
		}
	}
	for _, pool := range before {
		if !slices.Contains(pools, pool) {
			pool.end()
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pools, p.removed = pools, removed
	return nil
}

// canBecome returns an error if the pool cannot get other options while it runs.
func (pool *Pool) canBecome(o *PoolOptions) error {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if pool.setup.options.Dialect.Protocol != o.Dialect.Protocol {
		return fmt.Errorf("pool %s: changing between Redis and memcached needs a restart", o.Name)
	}
	if old := pool.setup.options; old.Listen.Addr == o.Listen.Addr && (old.Clients.TLS == nil) != (o.Clients.TLS == nil) {
		return fmt.Errorf("pool %s: turning TLS on or off at the same address needs a restart", o.Name)
	}
	if pool.entry.InCluster {
		return o.checkMoved()
	}
	return nil
}

// checkMoved returns an error if the options would send the clients of a pool whose keys are in the cluster to its old servers.
func (o *PoolOptions) checkMoved() error {
	if o.Move == nil && o.Kind != Cluster {
		return fmt.Errorf("pool %s: its keys have moved to the cluster of moves_to: keep this line, or make the pool one with cluster: true", o.Name)
	}
	return nil
}

// listenInstead does what listen does, unless one of the running pools has the address.
func (pool *Pool) listenInstead(o *PoolOptions, running []*Pool) (*netloop.Listener, error) {
	for _, other := range running {
		if other.given.options.Listen.Addr == o.Listen.Addr {
			return nil, fmt.Errorf("pool %s: pool %s listens on %s; release the address first, then reload again", o.Name, other.name, o.Listen.Addr)
		}
	}
	return pool.listen(o)
}

// become gives a pool other options. ln is its new listener, nil if the address stays. recalled is the result of recall.
func (pool *Pool) become(s *setup, ln *netloop.Listener, recalled move.Entry) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	o, log := s.options, pool.proxy.log
	if ln != nil {
		_ = pool.listener.Close() // the pool has another socket, whatever becomes of this one
		pool.listener = ln
		log.Noticef("Pool %s listens on %s", pool.name, ln.Addr())
	}
	if o.Clients.TLS != nil {
		pool.certificates.Store(o.Clients.TLS)
		pool.wantsHeader.Store(o.Clients.ProxyProtocol)
	}
	if was := pool.given.options; was.Kind == Cluster && was.Move == nil && o.Move != nil { // the keys may have moved, as at a start
		pool.entry, pool.entryAwaited = recalled, true
		pool.checksConns.Store(true)
	}
	pool.recordIn = pool.knownRecordCluster()
	pool.given = s
	pool.watchMove()
	s = pool.currentSetup()
	if text := describeChange(pool.setup, s); text != "" {
		log.Noticef("Pool %s: %s", pool.name, text)
	}
	pool.adopt(s)
}

// adopt makes a pool use the servers of another setup. pool.mu is held.
func (pool *Pool) adopt(s *setup) {
	old, o := pool.setup.options, s.options
	pool.endFollow()
	if f := pool.follower.Load(); f != nil && old.Kind == o.Kind && (old.Access.TLS == nil) == (o.Access.TLS == nil) { // TLS has other ports
		pool.memory = f.Memory()
	}
	if old.Access != o.Access || old.DB != o.DB || (old.Kind == Cluster) != (o.Kind == Cluster) {
		pool.servers = nil // the connections to the known servers are of no use any more
	}
	if old.Kind != o.Kind || o.Kind != Cluster && !reflect.DeepEqual(old.Place.Servers, o.Place.Servers) {
		pool.view = nil
	}
	isFormer := func(node place.Server) bool { return slices.Contains(old.Place.Servers, node) }
	if o.Kind == Cluster && o.Move != nil && old.Move != nil && !slices.ContainsFunc(o.Place.Servers, isFormer) {
		pool.view = nil // the record in the cluster of moves_to must not release requests to the masters of another cluster
	}
	pool.setup = s
	pool.follow()
	for _, server := range pool.servers {
		server.ejected = server.ejected && o.Eject
		if server.ejected {
			go server.awaitReturn(pool.background, o)
		}
	}
	pool.change()
}

// end stops a pool. Its clients are disconnected when their requests under way have replies.
func (pool *Pool) end() {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.proxy.log.Noticef("Pool %s has stopped", pool.name)
	_ = pool.listener.Close() // nothing is left to do about a socket that does not close
	pool.endFollow()
	if pool.endWatch != nil {
		pool.endWatch()
	}
	for _, b := range pool.loopPools {
		b.loop.net.Post(b.drain)
	}
}

const (
	drainMax   = 5 * time.Second       // how long the requests under way may take when their pool ends
	drainEvery = 10 * time.Millisecond // pause between two checks of the clients of such a pool
)

// drain serves no further requests, and ends the loopPool when its clients have their replies.
func (b *loopPool) drain() {
	limit, poll := b.loop.now()+int64(drainMax), &timer.Timer{}
	poll.Fn = func() {
		remaining := 0
		b.eachClient(func(s *session) {
			remaining++
			switch {
			case s.waits():
				s.job.final = true
				s.job.endWait()
			case s.job != nil:
				s.job.final = true
			case !s.Ending():
				s.End()
			}
		})
		if remaining == 0 || b.loop.now() >= limit {
			b.end()
		} else {
			b.loop.timers.Soon(poll, drainEvery)
		}
	}
	poll.Fn()
}

// end closes all connections of the loopPool.
func (b *loopPool) end() {
	b.group.Ended = true
	b.eachClient(func(s *session) { s.conn.Close() })
	b.channels.Want(false)
	b.trackers.Want(false)
	b.replyCache.End()
	for _, kw := range b.keyWaiters {
		kw.Want(false)
	}
	for _, p := range b.group.Backends {
		for k := range p.Open {
			k.Close()
		}
		p.ReserveFiles()
	}
}

// reloaded gives the clients their users and limits anew, after the pool has got other options. A client whose user is gone, or may not
// hear one of its channels any more, is disconnected, as by ACL LOAD. So is a client whose database the pool does not offer any more, and
// every client when the servers begin or cease to decide who a client is, or when a password replaces the users.
func (b *loopPool) reloaded(before *PoolOptions) {
	o := b.layout.options
	b.databases = 1
	if !reflect.DeepEqual(o.Place, before.Place) { // a key may have another value at its new server
		b.trackers.allChanged()
	}
	if o.SharedConnections != before.SharedConnections {
		b.Sweep()
	}
	b.eachClient(func(s *session) {
		switch {
		case o.Clients.ServerUsers != before.Clients.ServerUsers, o.hasOneDatabase() && s.kind.DB != 0, !b.layout.mayHaveUser(s.userName):
			s.conn.Close()
		case s.authenticated && s.user != nil && b.layout.asksOnlyPassword():
			s.conn.Close()
		case !s.authenticated:
			s.welcome()
		default:
			s.become(s.userName)
			if s.user != nil && !s.mayHearAll(s.user.Rules()) {
				s.conn.Close()
			}
		}
	})
}

// mayHearAll reports whether permissions allow all subscriptions of the client.
func (s *session) mayHearAll(rules *acl.Rules) bool {
	if s.topics == nil {
		return true
	}
	for t := range s.topics.all {
		if !rules.Hears([]byte(t.name), t.kind == patternTopic) {
			return false
		}
	}
	return true
}
