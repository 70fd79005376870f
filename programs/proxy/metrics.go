package proxy

import (
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"kvorum/metrics"
	"kvorum/netloop"
	"kvorum/process"
	"kvorum/proxy"
)

// listenMetrics opens the port of --metrics-port. It returns nil if there is to be none.
func (o *options) listenMetrics() (net.Listener, error) {
	if o.metricsPort == 0 {
		return nil, nil
	}
	return net.Listen("tcp", net.JoinHostPort(o.metricsAddr, strconv.FormatInt(o.metricsPort, 10)))
}

// serveMetrics begins to answer at the port of --metrics-port, if there is one.
func (r *running) serveMetrics() {
	if r.metricsSocket == nil {
		return
	}
	started := time.Now()
	r.metrics = metrics.NewService(func(p *metrics.Page) {
		p.AddProgram("proxy", r.version, started.Unix(), true)
		addProcess(p, started)
		for _, pool := range r.proxy.Stats() {
			addPool(p, pool)
		}
	})
	r.metrics.Ready = func() bool { return !r.leaving.Load() }
	r.metrics.Serve(netloop.KeepReserve(r.metricsSocket, sideReserve))
}

// stopAcceptingMetrics closes the port of --metrics-port. Requests that have come are still answered.
func (r *running) stopAcceptingMetrics() {
	if r.metricsSocket != nil {
		_ = r.metricsSocket.Close() // nothing is left to do about a socket that does not close
	}
}

// drainMetrics follows stopAcceptingMetrics, and returns when the requests that have come are answered.
func (r *running) drainMetrics() {
	if r.metrics != nil {
		r.metrics.Drain()
	}
}

// closeMetrics ends the answers at the port of --metrics-port. The event loops must still run.
func (r *running) closeMetrics() {
	if r.metrics != nil {
		r.metrics.Close()
	}
}

// addProcess adds the metrics of the process, under the names that they have in a server.
func addProcess(p *metrics.Page, started time.Time) {
	usage := process.ReadUsage()
	p.AddField("uptime_in_seconds", strconv.Itoa(int(time.Since(started).Seconds())))
	p.AddField("process_id", strconv.Itoa(os.Getpid()))
	p.AddField("used_cpu_sys", usage.System)
	p.AddField("used_cpu_user", usage.User)
	p.AddField("loops", strconv.Itoa(loopCount()))
	if resident := process.ResidentBytes(); resident > 0 {
		p.AddField("used_memory_rss", strconv.FormatInt(resident, 10))
	}
}

// addPool adds the metrics of a pool. Their names differ from those of servers, or sums over a deployment would have each request twice.
func addPool(p *metrics.Page, f *proxy.PoolStats) {
	add := func(kind metrics.Kind, name, help string, value int64, labels ...string) {
		p.Add(kind, "kvorum_proxy_"+name, help, float64(value), append([]string{"pool", f.Name}, labels...)...)
	}
	add(metrics.Gauge, "clients", "Clients of a pool.", int64(f.Clients))
	add(metrics.Gauge, "blocked_clients", "Clients that are blocked on keys or wait for replicas.", int64(f.Waiting))
	add(metrics.Gauge, "pubsub_clients", "Clients with subscriptions.", int64(f.Subscribers))
	add(metrics.Counter, "connections_received_total", "Connections that clients have made.", f.ClosedClients+int64(f.Clients))
	add(metrics.Counter, "forward_errors_total", "Requests that could not be sent to a server.", f.ForwardErrors)
	add(metrics.Counter, "abandoned_requests_total", "Requests that were dropped because their client disconnected while they waited for a master.", f.Abandoned)
	add(metrics.Counter, "ejects_total", "How often a server was ejected from the pool.", f.Ejects)
	add(metrics.Gauge, "shards_without_master", "Parts of the keys for which the proxy knows no master.", int64(f.ShardsWithoutMaster))
	for _, code := range slices.Sorted(maps.Keys(f.Errors.ByCode)) {
		add(metrics.Counter, "errors_total", "Error replies that the proxy has made itself, by their code.", int64(f.Errors.ByCode[code]), "err", code)
	}
	for reason, count := range f.Errors.Denials() {
		add(metrics.Counter, "denied_total", "Failed logins, and requests that the proxy has denied for lack of permissions.", int64(count), "reason", reason)
	}
	if c := f.Cache; c != nil {
		const reads, help = "cache_requests_total", "Reads of keys with a cached prefix: answered from the cache, by the reply to an equal read, or by a server."
		add(metrics.Counter, reads, help, c.Hits, "result", "hit")
		add(metrics.Counter, reads, help, c.Coalesced, "result", "coalesced")
		add(metrics.Counter, reads, help, c.Misses, "result", "miss")
		add(metrics.Counter, "cache_invalidations_total", "Cached replies that were dropped because their key may have changed.", c.Invalidations)
		add(metrics.Counter, "cache_evictions_total", "Cached replies that were dropped for lack of memory.", c.Evictions)
		add(metrics.Gauge, "cache_replies", "Replies in the cache.", c.Replies)
		add(metrics.Gauge, "cache_bytes", "Memory of the cached replies.", c.Bytes)
		add(metrics.Gauge, "cache_masters_unheard", "Masters whose replies are not cached, because they do not send invalidations now.", c.Unheard)
	}
	for _, s := range f.Servers {
		server := []string{"server", s.Address}
		add(metrics.Gauge, "server_up", "0 while a server is ejected, or the newest attempt to connect to it has failed.", int64(metrics.OneIf(s.Up)), server...)
		add(metrics.Gauge, "server_is_replica", "1 for a replica that answers reads, 0 for a master.", int64(metrics.OneIf(s.Replica)), server...)
		add(metrics.Gauge, "server_connections", "Connections to a server.", s.Connections, server...)
		add(metrics.Gauge, "server_unanswered_requests", "Requests that wait for a server.", s.InQueue+s.OutQueue, server...)
		add(metrics.Counter, "server_requests_total", "Requests that were sent to a server.", s.Requests, server...)
		add(metrics.Counter, "server_request_bytes_total", "Bytes that were sent to a server.", s.RequestBytes, server...)
		add(metrics.Counter, "server_reply_bytes_total", "Bytes that a server has replied.", s.ResponseBytes, server...)
		const faults, help = "server_faults_total", "Connections to a server that have ended: closed by it, by an error, or because a reply was late."
		add(metrics.Counter, faults, help, s.EOFs, "server", s.Address, "reason", "closed")
		add(metrics.Counter, faults, help, s.Errors, "server", s.Address, "reason", "error")
		add(metrics.Counter, faults, help, s.Timeouts, "server", s.Address, "reason", "timeout")
	}
	for _, command := range slices.Sorted(maps.Keys(f.Latency)) {
		p.AddHistogram("kvorum_proxy_request_duration_seconds", "Time from a request to the reply of its server.", f.Latency[command], time.Microsecond,
			"pool", f.Name, "cmd", command)
	}
}
