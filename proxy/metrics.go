package proxy

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/base/hist"
	"kvorum/proxy/backend"
	"kvorum/proxy/cache"
	"kvorum/proxy/stats"
)

// PoolStats are the metrics of a pool, summed over all event loops.
type PoolStats struct {
	Name                          string
	Clients, Waiting, Subscribers int   // all clients now; clients that wait for keys or replicas; clients with subscriptions
	ClosedClients                 int64 // connections of clients that have ended
	ForwardErrors                 int64 // requests that could not be sent to a server
	Abandoned                     int64 // held requests that were dropped because their clients had disconnected
	Ejects                        int64
	Errors                        ErrorCounts
	ShardsWithoutMaster           int
	Servers                       []*ServerStats             // the servers that the pool has now, by address in ascending order
	Latency                       map[string]*hist.Histogram // microseconds until the reply, by command
	Cache                         *cache.Stats               // nil if the pool has no cache of replies
}

// ServerStats are the metrics of a server of a pool.
type ServerStats struct {
	Address      string
	Replica      bool
	Up           bool // the server is not ejected, and the newest attempt to connect has not failed
	stats.Server      // counters; Name is empty
}

// Stats returns the stats of all pools, as of now. Any goroutine may call it after Start; it waits for the event loops.
func (p *Proxy) Stats() (all []*PoolStats) {
	for _, pool := range p.allPools() {
		f := pool.sharedStats()
		done := make(chan struct{})
		for _, lp := range p.loops {
			if lp.net.Post(func() { pool.loopPools[lp.net.ID].addStats(f); done <- struct{}{} }) {
				<-done
			}
		}
		all = append(all, f)
	}
	return all
}

// sharedStats returns what all event loops share.
func (pool *Pool) sharedStats() *PoolStats {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	f := &PoolStats{Name: pool.name, Ejects: pool.ejects, Abandoned: pool.abandoned.Load(), Latency: map[string]*hist.Histogram{}}
	f.Errors = pool.errors.read()
	if pool.setup.options.Cache != nil {
		f.Cache = &cache.Stats{}
	}
	servers := map[string]*ServerStats{}
	for _, sh := range pool.layout.shards {
		for _, r := range sh.readers {
			servers[r.Address] = &ServerStats{Address: r.Address, Replica: true, Up: true}
		}
		if sh.master == nil {
			f.ShardsWithoutMaster++
		} else {
			servers[sh.master.Address] = &ServerStats{Address: sh.master.Address, Up: !sh.ejected}
		}
	}
	f.Servers = slices.SortedFunc(maps.Values(servers), func(a, b *ServerStats) int { return cmp.Compare(a.Address, b.Address) })
	return f
}

// addStats adds the stats of the event loop, which calls it.
func (b *loopPool) addStats(f *PoolStats) {
	b.eachClient(func(s *session) {
		f.Clients++
		if s.waits() {
			f.Waiting++
		}
		if s.topics != nil {
			f.Subscribers++
		}
	})
	if f.Cache != nil {
		b.replyCache.AddTo(f.Cache)
	}
	f.ClosedClients += b.counts.ClientEOFs
	f.ForwardErrors += b.counts.ForwardErrors
	b.eachLatency(func(command string, h *hist.Histogram) { merge(f.Latency, command, h) })
	for s, p := range b.group.Backends {
		at, ok := slices.BinarySearchFunc(f.Servers, s.Address, func(s *ServerStats, address string) int { return cmp.Compare(s.Address, address) })
		if ok {
			f.Servers[at].Up = f.Servers[at].Up && !p.Down()
			p.AddCounts(&f.Servers[at].Server)
		}
	}
}

// eachLatency calls f with each histogram of the event loop. Servers that the pool has lost are included, so that no count ever falls.
func (b *loopPool) eachLatency(f func(command string, h *hist.Histogram)) {
	for command, h := range b.retired {
		f(command, h)
	}
	for _, p := range b.group.Backends {
		b.eachLatencyOf(p, f)
	}
}

// eachLatencyOf calls f with the histogram of each command that a server has executed.
func (b *loopPool) eachLatencyOf(p *backend.Backend, f func(command string, h *hist.Histogram)) {
	for id, h := range p.Latency {
		if h != nil {
			f(b.loop.names[id], h)
		}
	}
}

func merge(byCommand map[string]*hist.Histogram, command string, h *hist.Histogram) {
	if byCommand[command] == nil {
		byCommand[command] = hist.New()
	}
	byCommand[command].Merge(h)
}
