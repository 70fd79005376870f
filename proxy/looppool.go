package proxy

import (
	"cmp"
	"slices"
	"time"

	"kvorum/base/hist"
	"kvorum/proxy/stats"
	"kvorum/proxy/timer"
	"kvorum/proxy/wire"
)

// branch is what one event loop has of a pool.
type branch struct {
	loop   *loop
	pool   *Pool
	layout *layout

	peers   map[*server]*peer
	masters []*peer   // by shard; nobody for a shard without a master
	readers [][]*peer // by shard
	all     []*peer   // the masters that have keys, each once; it has nobody if a part of the keys has no master
	nobody  *peer     // stands for masters that are not known

	paused    map[*job]struct{} // jobs that wait for another layout
	heldUntil int64             // when the newest hold of a move has ended, or is to end; the time limits of requests count from here
	sweep     timer.Timer
	idleSweep timer.Timer // disconnects the idle clients of a proxy for Codis
	recheck   timer.Timer // calls recheckPermissions
	databases int         // every database below this number is known to exist

	channels channels
	caches   caches
	bells    map[int32]*bell // by database
	scripts  scriptsSeen
	foreign  map[string]*foreignCommand
	logins   map[credentials]*login
	hot      hotKeys
	big      []bigKey

	replyCache replyCache

	retired       map[string]*hist.Histogram // latencies of the servers that the branch has forgotten, by command
	retiredFaults int64                      // errors and timeouts of the connections to the servers that the branch has forgotten
	counts        stats.Pool
	errorReplies  int64 // errors that servers have replied
	rejectedAt    int64 // when the log was last told that a server rejects the credentials of clients; 0: never
	ended         bool  // the file does not have the pool any more
}

func newBranch(lp *loop, pool *Pool, l *layout) *branch {
	b := &branch{
		loop: lp, pool: pool, layout: l, databases: 1,
		peers: map[*server]*peer{}, paused: map[*job]struct{}{}, bells: map[int32]*bell{},
		foreign: map[string]*foreignCommand{}, logins: map[credentials]*login{}, retired: map[string]*hist.Histogram{},
	}
	b.nobody, b.sweep.Fn = &peer{branch: b}, b.closeUnused
	b.channels.init(b)
	b.caches.init(b)
	b.idleSweep.Fn = b.closeIdle
	b.recheck.Fn = b.recheckPermissions
	for name, r := range lp.ownRules {
		b.foreign[name] = &foreignCommand{rule: r}
	}
	b.findPeers()
	return b
}

// peerOf returns the loop's state of a server.
func (b *branch) peerOf(s *server) *peer {
	if s == nil {
		return b.nobody
	}
	p := b.peers[s]
	if p == nil {
		p = &peer{branch: b, server: s}
		b.peers[s] = p
	}
	return p
}

// peerAt returns the loop's state of the server that has an address. The layout need not know the server.
func (b *branch) peerAt(address string) *peer {
	if i := slices.IndexFunc(b.masters, func(p *peer) bool { return p.server != nil && p.server.address == address }); i >= 0 {
		return b.masters[i]
	}
	for s, p := range b.peers {
		if s.address == address && s.access == b.layout.options.Access {
			return p
		}
	}
	return b.peerOf(newServer(b.pool, b.layout.options, serverKey{address: address}))
}

// masterAt returns the master of a place.
func (b *branch) masterAt(place int) *peer {
	if shard := b.layout.shardOf(place); shard >= 0 {
		return b.masters[shard]
	}
	return b.nobody
}

// masterOf returns the master that has a key.
func (b *branch) masterOf(key []byte) *peer { return b.masterAt(b.layout.placeOf(key)) }

// patientUntil returns until when a request that came at a time waits for a master.
func (b *branch) patientUntil(since int64) int64 {
	return max(since, b.heldUntil) + int64(b.layout.options.patience())
}

// findPeers sets masters, readers and all by the layout.
func (b *branch) findPeers() {
	b.masters, b.readers, b.all = nil, nil, nil
	for _, p := range b.peers {
		p.inLayout = false
	}
	addresses := map[string]bool{}
	for _, sh := range b.layout.shards {
		master := b.peerOf(sh.master)
		master.inLayout = true
		var readers []*peer
		for _, s := range sh.readers {
			readers = append(readers, b.peerOf(s))
			b.peerOf(s).inLayout = true
		}
		if b.masters, b.readers = append(b.masters, master), append(b.readers, readers); b.layout.held {
			b.masters[len(b.masters)-1] = b.nobody
		}
		if sh.ejected && b.layout.options.EjectPolicy != Rehash { // the shard keeps its keys, and has no master
			master, sh.ejected = b.nobody, false
			b.masters[len(b.masters)-1] = master
		}
		if !sh.ejected && !addresses[master.address()] {
			addresses[master.address()] = true
			b.all = append(b.all, master)
		}
	}
	for _, p := range b.peers {
		p.reserveFiles()
	}
	if len(b.all) == 0 {
		b.all = append(b.all, b.nobody)
	}
	if b.layout.options.Place.Distribution == "random" {
		b.all = b.all[:1] // every server has all keys
	}
}

// use takes a new layout into use.
func (b *branch) use(l *layout) {
	before, options := slices.Concat(b.masters, slices.Concat(b.readers...)), b.layout.options
	switch {
	case l.held && !b.layout.held:
		b.heldUntil = b.loop.now() + int64(l.hold)
	case b.layout.held && !l.held:
		before, b.heldUntil = b.all, b.loop.now()
	}
	b.layout = l
	b.findPeers()
	for _, p := range before {
		if p.deposed() {
			p.depose()
		}
	}
	b.replyCache.use(b)
	if l.options != options {
		b.reloaded(options)
	}
	if l.options.Preconnect {
		for _, p := range b.masters {
			p.link(linkKind{proto: 2})
		}
	}
	for j := range b.paused {
		j.Wake()
	}
	b.channels.tend()
	b.caches.tend()
	for _, bell := range b.bells {
		bell.tend()
	}
}

// closeUnused closes the links that nobody needs, and forgets servers that the pool does not have any more. Each server of the
// layout keeps its link for ordinary requests.
func (b *branch) closeUnused() {
	now := b.loop.now()
	for s, p := range b.peers {
		for _, k := range slices.Concat(p.links, p.spare) {
			outdated := k.sharing != b.sharing(k.kind)
			if p.inLayout && k.kind == (linkKind{proto: 2}) && !outdated || !k.Idle() {
				continue
			}
			if unused := time.Duration(now - k.usedAt); unused > unusedMax || !p.inLayout && unused > sweepEvery || outdated && k.state == ready {
				k.close()
			}
		}
		if !p.inLayout && len(p.open) == 0 {
			p.eachLatency(func(command string, h *hist.Histogram) { merge(b.retired, command, h) })
			b.retiredFaults += p.counts.Errors + p.counts.Timeouts
			delete(b.peers, s)
		}
		if len(p.open) > 0 {
			b.loop.timers.Soon(&b.sweep, sweepEvery)
		}
	}
	for db, bell := range b.bells {
		if bell.closeIfUnused(now) {
			delete(b.bells, db)
		}
	}
}

// whyNobody returns the error reply for keys without a master.
func (b *branch) whyNobody() []byte {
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

// deposed reports whether the layout has no server with the address of this one.
func (p *peer) deposed() bool {
	if p.inLayout || p.server == nil {
		return false
	}
	return !slices.ContainsFunc(p.branch.masters, func(m *peer) bool { return m.address() == p.address() })
}
