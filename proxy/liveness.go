package proxy

import (
	"slices"
	"strconv"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/order"
)

// A server that hangs looks like an idle one until somebody asks it. A request that changes something cannot be taken back once it is
// sent, and its client has to wait for the pool's timeout or the failover. So a request that has a choice of servers, such as PUBLISH or
// BLPOP on keys of several masters, first makes sure that its server is responsive: by a reply that has just come, or else by a PING.

const (
	// freshFor is how long a reply vouches for its server. An idle connection costs one PING, a busy one none.
	freshFor = 5 * time.Millisecond

	// After silenceLong the proxy goes on without the server, where a false alarm can change what a client sees.
	silenceLong = 2 * time.Second
)

// isOwnNode reports whether the server is the node that the proxy is a part of. It cannot hang unless the proxy does.
func (b *loopPool) isOwnNode(p *backend.Backend) bool {
	node := b.loop.proxy.node
	if node == nil {
		return false
	}
	self := node.selfConn(b)
	return self != nil && self.Backend == p
}

// fresh reports whether the server of a connection is known to be responsive without a PING.
func (b *loopPool) fresh(k *backend.Conn) bool {
	return k.RepliedAt != 0 && b.loop.net.Now-k.RepliedAt < int64(freshFor) || b.isOwnNode(k.Backend)
}

// responsive reports whether a server answers on the shared connection of a kind. It waits until the server has been silent for limit, and
// not at all for one that is known to be down. A server that rejects the connection counts as responsive: the request is to get that error.
func (j *job) responsive(p *backend.Backend, kind backend.Kind, limit time.Duration) bool {
	k, _ := p.Conn(kind) // a server that is down gets a new connection, by which the proxy finds out that it is back
	if k == nil || !k.Ready() && p.Down() {
		return p.Rejects()
	}
	if j.loopPool.fresh(k) {
		return true
	}
	if e := j.loopPool.channels.ByBackend[p]; e != nil && e.SilentFor(limit+p.RoundTrip()) {
		return false
	}

	now := j.loop.now()
	silentSince := now
	if !k.Ready() {
		silentSince = k.CreatedAt
	} else if !k.Idle() {
		silentSince = max(k.Since(), k.RepliedAt)
	}
	if now-silentSince >= int64(limit) {
		return false
	}

	q := j.probe(k)
	if !j.await(silentSince+int64(limit), func() bool { return q.Done }) {
		return false
	}
	if q.Lost {
		return k.Refusal != nil
	}
	return !backend.CannotWork(q.Reply)
}

// probe sends a request that only shows whether the server of a connection answers.
func (j *job) probe(k *backend.Conn) *order.Question {
	return j.send(k, &subrequest{request: k.ProbeRequest(), count: 1})
}

// hasChoice reports whether a request that any master can serve has several to choose from.
func (b *loopPool) hasChoice() bool {
	return len(b.group.Masters) > 1 && !b.layout.held && b.layout.options.Kind != Codis
}

// liveKey returns a key whose master is responsive, for a request that any master can serve on a connection of a kind. The result is preferred
// if its master is, and also if no master is.
func (j *job) liveKey(kind backend.Kind, preferred []byte) []byte {
	b := j.loopPool
	first := b.masterOf(preferred)
	if !b.hasChoice() || j.responsive(first, kind, backend.SilenceShort) {
		return preferred
	}
	if key := b.ownKey(); key != nil {
		return key
	}
	masters := b.group.Masters
	for i := range masters {
		p := masters[(j.id+uint64(i))%uint64(len(masters))] // the clients spread over the masters that are left
		if key := b.keyAt(p); key != nil && p != first && j.responsive(p, kind, backend.SilenceShort) {
			return key
		}
	}
	return preferred
}

// anyLiveKey does what loopPool.anyKey does, and also avoids a master that hangs.
func (j *job) anyLiveKey() []byte {
	if key := j.loopPool.ownKey(); key != nil {
		return key
	}
	return j.liveKey(backend.Kind{Proto: 2}, j.loopPool.anyKey())
}

// ownKey returns a key of the proxy's own node; nil if the proxy is not part of a master.
func (b *loopPool) ownKey() []byte {
	if node := b.loop.proxy.node; node != nil && node.selfConn(b) != nil {
		return b.keyAt(node.selfConn(b).Backend)
	}
	return nil
}

// keyAt returns a key of a master, or nil. Nobody may change the key.
func (b *loopPool) keyAt(p *backend.Backend) []byte {
	const triesMax = 1 << 17 // enough for a node with a single slot
	if key := p.SampleKey; key != nil && b.masterOf(key) == p {
		return key
	}
	if p.Server == nil || !slices.Contains(b.masters, p) {
		return nil
	}
	var key []byte
	for i := range uint64(triesMax) {
		key = strconv.AppendUint(key[:0], i*0x9e3779b97f4a7c15, 36) // some hash functions put similar keys on the same server
		if b.masterOf(key) == p {
			p.SampleKey = key
			return key
		}
	}
	return nil
}

// catchUp waits until the servers have executed all that was sent through some connections. It returns the first of their errors; whole
// says that all have answered. It does not wait for servers that are down, and only for silenceLong for those that hang while another
// one answers.
func (j *job) catchUp(subscribers []*backend.Subscriber) (complaint []byte, whole bool) {
	down := func(e *backend.Subscriber) bool {
		return e.Conn.Broken() || !e.Conn.Ready() && e.Conn.Backend.Down()
	}
	someWork := slices.ContainsFunc(subscribers, func(e *backend.Subscriber) bool { return !down(e) && !e.SilentFor(silenceLong) })
	open, answered := 0, 0
	for _, e := range subscribers {
		if down(e) || someWork && e.SilentFor(silenceLong) {
			continue
		}
		open++
		e.Ping(func(problem []byte, heard bool) {
			if complaint == nil {
				complaint = problem
			}
			if heard {
				answered++
			}
			open--
			j.Wake()
		})
	}
	begun := j.loop.now()
	j.await(begun+int64(silenceLong), func() bool { return open == 0 })
	j.await(begun+int64(j.loopPool.layout.options.waitTimeout()), func() bool { return open == 0 || answered > 0 })
	if complaint != nil {
		j.ServerError(complaint)
	}
	return complaint, answered == len(subscribers)
}
