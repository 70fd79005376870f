package proxy

import (
	"cmp"
	"os"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/stats"
)

// nutcrackerVersion is the version of twemproxy whose reports the proxy writes.
const nutcrackerVersion = "0.5.0"

// Report returns what twemproxy's statistics port tells, as of now. Any goroutine may call it after Start; it waits
// for the event loops.
func (p *Proxy) Report() *stats.Report {
	now := time.Now()
	r := &stats.Report{Version: nutcrackerVersion, UptimeSeconds: int64(now.Sub(p.started).Seconds()), UnixSeconds: now.Unix()}
	r.Source, _ = os.Hostname() // a machine without a name has an empty one in the report
	pools := p.allPools()
	indexes := make([]map[string]int, len(pools))
	for i, pool := range pools {
		var report stats.Pool
		report, indexes[i] = pool.report()
		r.Pools = append(r.Pools, report)
	}
	done := make(chan struct{})
	for _, lp := range p.loops {
		add := func() {
			r.TotalConnections += lp.connections + lp.backends.ConnectionsMade()
			for i, pool := range pools {
				r.Connections += pool.loopPools[lp.net.ID].report(&r.Pools[i], indexes[i])
			}
			done <- struct{}{}
		}
		if lp.net.Post(add) {
			<-done
		}
	}
	return r
}

// reportName returns the name of a server in a report. The replicas and successors of a master count with it.
func reportName(s *backend.Server) string { return cmp.Or(s.Name, s.Address) }

// report returns what all event loops share, and the index of each server in it by its name.
func (pool *Pool) report() (r stats.Pool, index map[string]int) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	r, index = stats.Pool{Name: pool.name, ServerEjects: pool.ejects}, map[string]int{}
	for _, sh := range pool.layout.shards {
		if sh.master == nil {
			continue
		}
		server := stats.Server{Name: reportName(&sh.master.Server)}
		if !sh.master.ejectAt.IsZero() {
			server.EjectedAtMicros = sh.master.ejectAt.UnixMicro()
		}
		index[server.Name] = len(r.Servers)
		r.Servers = append(r.Servers, server)
	}
	return r, index
}

// report adds the stats of the event loop, which calls it, to those of the pool, and returns the number of its connections.
func (b *loopPool) report(r *stats.Pool, index map[string]int) (connections int64) {
	r.ClientEOFs += b.counts.ClientEOFs
	r.ClientErrors += b.counts.ClientErrors
	r.ClientConnections += b.counts.ClientConnections
	r.ForwardErrors += b.counts.ForwardErrors
	connections = b.counts.ClientConnections
	for s, p := range b.group.Backends {
		to := &stats.Server{}
		if i, ok := index[reportName(s)]; ok {
			to = &r.Servers[i]
		}
		connections += p.AddCounts(to)
	}
	return connections
}
