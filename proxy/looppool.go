package proxy

import (
	"cmp"
	"slices"
	"sync/atomic"

	"kvorum/base/hist"
	"kvorum/proxy/backend"
	"kvorum/proxy/cache"
	"kvorum/proxy/stats"
	"kvorum/proxy/timer"
	"kvorum/proxy/wire"
)

// loopPool is one event loop's state for a pool: backend connections, subscriptions, blocked clients, the cache.
type loopPool struct {
	loop   *loop
	pool   *Pool
	layout *layout

	group   backend.Group        // the backend connections
	masters []*backend.Backend   // by shard; nobody for a shard without a master
	readers [][]*backend.Backend // by shard

	paused    map[*job]struct{}        // jobs that wait for another layout
	idleSweep timer.Timer              // disconnects the idle clients of a proxy for Codis
	recheck   timer.Timer              // calls recheckPermissions
	rechecks  map[*backend.Backend]int // questions of recheckPermissions that each server has not answered yet
	databases int                      // every database below this number is known to exist

	gated    map[*session]struct{} // clients that wait at Pool.gate
	anyGated atomic.Bool           // gated has to be looked at when a ticket is released; any event loop clears it

	channels   channels
	trackers   trackers
	keyWaiters map[int32]*keyWaiters // by database
	scripts    scriptsSeen
	foreign    map[string]*foreignCommand
	logins     map[backend.Credentials]*backend.Login
	hot        hotKeys
	big        []bigKey

	replyCache cache.Cache
	cacheable  []bool // by rule.id; nil until the pool has had a cache

	retired       map[string]*hist.Histogram // latencies of the servers that the loopPool has forgotten, by command
	retiredFaults int64                      // errors and timeouts of the connections to the servers that the loopPool has forgotten
	counts        stats.Pool
	rejectedAt    int64 // when the log was last told that a server rejects the credentials of clients; 0: never
}

func newLoopPool(lp *loop, pool *Pool, l *layout) *loopPool {
	b := &loopPool{
		loop: lp, pool: pool, layout: l, databases: 1, gated: map[*session]struct{}{},
		rechecks: map[*backend.Backend]int{}, paused: map[*job]struct{}{}, keyWaiters: map[int32]*keyWaiters{},
		foreign: map[string]*foreignCommand{}, logins: map[backend.Credentials]*backend.Login{}, retired: map[string]*hist.Histogram{},
	}
	b.group.Init(&lp.backends, l.settings, &pool.multiplexer, b)
	b.channels.init(b)
	b.trackers.init(b)
	b.idleSweep.Fn = b.closeIdle
	b.recheck.Fn = b.recheckPermissions
	for name, r := range lp.ownRules {
		b.foreign[name] = &foreignCommand{rule: r}
	}
	b.findBackends()
	return b
}

// backendOf returns the loop's state of a server.
func (b *loopPool) backendOf(s *server) *backend.Backend {
	if s == nil {
		return b.group.Nobody
	}
	return b.group.Of(&s.Server)
}

// backendAt returns the loop's state of the server that has an address. The layout need not know the server.
func (b *loopPool) backendAt(address string) *backend.Backend {
	if i := slices.IndexFunc(b.masters, func(p *backend.Backend) bool { return p.Server != nil && p.Server.Address == address }); i >= 0 {
		return b.masters[i]
	}
	for s, p := range b.group.Backends {
		if s.Address == address && s.Access == b.layout.options.Access {
			return p
		}
	}
	return b.backendOf(newServer(b.pool, b.layout.options, serverKey{address: address}))
}

// masterAt returns the master of a place.
func (b *loopPool) masterAt(place int) *backend.Backend {
	if shard := b.layout.shardOf(place); shard >= 0 {
		return b.masters[shard]
	}
	return b.group.Nobody
}

// masterOf returns the master that has a key.
func (b *loopPool) masterOf(key []byte) *backend.Backend { return b.masterAt(b.layout.placeOf(key)) }

// findBackends sets masters, readers and all by the layout.
func (b *loopPool) findBackends() {
	b.masters, b.readers, b.group.Masters = nil, nil, nil
	for _, p := range b.group.Backends {
		p.InLayout = false
	}
	addresses := map[string]bool{}
	for _, sh := range b.layout.shards {
		master := b.backendOf(sh.master)
		master.InLayout = true
		var readers []*backend.Backend
		for _, s := range sh.readers {
			readers = append(readers, b.backendOf(s))
			b.backendOf(s).InLayout = true
		}
		b.masters, b.readers = append(b.masters, master), append(b.readers, readers)
		if b.layout.held {
			b.masters[len(b.masters)-1] = b.group.Nobody
		}
		if sh.ejected && b.layout.options.EjectPolicy != Rehash { // the shard keeps its keys, and has no master
			master, sh.ejected = b.group.Nobody, false
			b.masters[len(b.masters)-1] = master
		}
		if !sh.ejected && !addresses[master.Address()] {
			addresses[master.Address()] = true
			b.group.Masters = append(b.group.Masters, master)
		}
	}
	for _, p := range b.group.Backends {
		p.ReserveFiles()
	}
	if len(b.group.Masters) == 0 {
		b.group.Masters = append(b.group.Masters, b.group.Nobody)
	}
	if b.layout.options.Place.Distribution == "random" {
		b.group.Masters = b.group.Masters[:1] // every server has all keys
	}
}

// use takes a new layout into use.
func (b *loopPool) use(l *layout) {
	before, options := slices.Concat(b.masters, slices.Concat(b.readers...)), b.layout.options
	switch {
	case l.held && !b.layout.held:
		b.group.HeldUntil = b.loop.now() + int64(l.hold)
	case b.layout.held && !l.held:
		before, b.group.HeldUntil = b.group.Masters, b.loop.now()
	}
	b.layout, b.group.Settings = l, l.settings
	formerMasters := b.group.Masters
	b.findBackends()
	b.channels.noteReplaced(formerMasters)
	for _, p := range before {
		if b.deposed(p) {
			p.Depose(func() bool { return b.deposed(p) })
		}
	}
	b.resetCache()
	if l.options != options {
		b.reloaded(options)
	}
	if l.options.Preconnect {
		for _, p := range b.masters {
			p.Conn(backend.Kind{Proto: 2})
		}
	}
	for j := range b.paused {
		j.Wake()
	}
	b.channels.layoutChanged(options, before)
	b.trackers.Maintain()
	for _, kw := range b.keyWaiters {
		kw.Maintain()
	}
}

// Sweep implements backend.Owner. It also closes the subscriber connections that no blocked client has needed for long.
func (b *loopPool) Sweep() {
	now := b.loop.now()
	b.group.CloseUnused(func(p *backend.Backend) {
		b.eachLatencyOf(p, func(command string, h *hist.Histogram) { merge(b.retired, command, h) })
		b.retiredFaults += p.Counts.Errors + p.Counts.Timeouts
	})
	for db, kw := range b.keyWaiters {
		if kw.closeIfUnused(now) {
			delete(b.keyWaiters, db)
		}
	}
}

// Refresh implements backend.Owner.
func (b *loopPool) Refresh() { b.pool.refreshMasters() }

// Expects implements backend.Owner. At an address that no master has, such as one from a redirection, any node is expected.
func (b *loopPool) Expects(k *backend.Conn, nodeID string) bool {
	if f := b.pool.follower.Load(); f != nil && k.Kind.Replica { // a node of another shard redirects
		nodes := f.Memory().Nodes
		return len(nodes) == 0 || nodes.ByID(nodeID) != nil
	}

	address, expected := k.Backend.Address(), true
	for _, sh := range b.layout.shards {
		if sh.master == nil || sh.master.Address != address {
			continue
		}
		if sh.id == nodeID {
			return true
		}
		expected = false
	}
	return expected
}

// NoMaster implements backend.Owner.
func (b *loopPool) NoMaster() []byte {
	if b.loop.proxy.node != nil {
		return wire.Error("-CLUSTERDOWN Hash slot not served")
	}
	if w := b.pool.watcher.Load(); w != nil && b.layout.held {
		return wire.Error(cmp.Or(w.Problem(), "the migration to the cluster is not decided yet"))
	}
	if titles := b.layout.ejectedTitles(); titles != "" && b.layout.options.EjectPolicy != Rehash {
		return wire.Error(wire.ServerEjected + titles)
	}
	f := b.pool.follower.Load()
	if !b.layout.options.follows() || f == nil || slices.ContainsFunc(b.layout.shards, func(sh shard) bool { return sh.ejected }) {
		return wire.Error(wire.AllEjected)
	}
	if problem := f.Problem(); problem != "" {
		return wire.Error(wire.NoMaster + problem)
	}
	return wire.Error(wire.NoMaster + "no server has said that it serves these keys")
}

// deposed reports whether the layout has no server with the address of a backend.
func (b *loopPool) deposed(p *backend.Backend) bool {
	if p.InLayout || p.Server == nil {
		return false
	}
	return !slices.ContainsFunc(b.masters, func(m *backend.Backend) bool { return m.Address() == p.Address() })
}
