package server

import (
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvorum/base/clock"
	"kvorum/base/hist"
	"kvorum/config"
	"kvorum/metrics"
	"kvorum/rules/cluster"
	"kvorum/rules/sentinel"
)

// errListenMetrics is the reply to CONFIG SET if the server cannot listen for metrics where it should.
const errListenMetrics = "Unable to listen for metrics there. Check server logs."

// metricsPort has the sockets of the directive metrics-port. Any goroutine may use it.
type metricsPort struct {
	s       *Server
	service *metrics.Service

	mu        sync.Mutex // guards the fields below; taken after the lock of the configuration
	listening bool       // the start has opened the sockets, and the server has not ended: changes of the directives apply at once
	serving   bool       // requests are answered; until then they wait in the kernel's queue
	port      int
	addresses []string
	sockets   []net.Listener
}

func (s *Server) newMetricsPort() *metricsPort {
	m := &metricsPort{s: s, service: metrics.NewService(func(p *metrics.Page) { s.guard(nil, func() { s.collectMetrics(p) }) })}
	s.cfg.OnChange(func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.listening && m.followLocked() != nil {
			return errors.New(errListenMetrics)
		}
		return nil
	}, "metrics-port", "metrics-bind", "bind")
	return m
}

// listen opens the sockets at the start.
func (m *metricsPort) listen() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.listening = true
	return m.followLocked()
}

// followLocked makes the sockets fit the configuration. An error has been logged.
func (m *metricsPort) followLocked() (err error) {
	cfg := m.s.cfg
	port, addresses := int(cfg.Int("metrics-port")), strings.Fields(cfg.String("metrics-bind"))
	if len(addresses) == 0 {
		addresses = cfg.Bind()
	}
	if port == m.port && slices.Equal(addresses, m.addresses) {
		return nil
	}
	m.closeLocked()
	if port == 0 {
		return nil
	}
	if m.sockets, err = m.s.front.Sockets.ListenAt(addresses, port, "metrics-port"); err != nil {
		return err
	}
	if len(m.sockets) == 0 {
		return m.s.log.Logged("metrics-port needs an address: name one in bind or in metrics-bind.")
	}
	m.port, m.addresses = port, slices.Clone(addresses)
	m.s.log.Noticef("Metrics are at %s on port %d", metrics.Path, port)
	m.serveLocked()
	return nil
}

// serve is called when the server begins to serve clients.
func (m *metricsPort) serve() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.serving = true
	m.serveLocked()
}

func (m *metricsPort) serveLocked() {
	for i := 0; i < len(m.sockets) && m.serving; i++ {
		m.service.Serve(m.sockets[i])
	}
}

func (m *metricsPort) closeLocked() {
	for _, ln := range m.sockets {
		_ = ln.Close() // nothing is left to do about a socket that does not close
	}
	m.sockets, m.port, m.addresses = nil, 0, nil
}

// end closes the sockets, and returns when nobody reads metrics of the server any more.
func (m *metricsPort) end() {
	m.mu.Lock()
	m.listening = false
	m.closeLocked()
	m.mu.Unlock()
	m.service.Close()
}

// collectMetrics fills the page of metrics-port. It costs as much as INFO ALL.
func (s *Server) collectMetrics(p *metrics.Page) {
	r := &report{s: s, nowMs: s.clock.NowMs()}
	text := r.write(func(_ string, _, named bool) bool { return !named })
	busy, databases := r.refusal != "", s.ks.DBCount()
	if busy {
		databases = 0 // the keys could not be counted, and a count of 0 would be wrong
	}
	if s.cluster != nil {
		s.cluster.Read(func(m *cluster.Machine, _ int64, _ cluster.ServerView) { text += string(m.Info(s.cluster.View())) })
	}
	p.AddProgram(s.mode(), Version, s.startMs/clock.MsPerSec, !busy)
	p.AddInfo(text, databases)
	s.eng.EachLatency(r.exclusive, func(id int, h *hist.Histogram) { p.AddCommandLatency(s.table.Specs()[id].FullName(), h) })
	if s.watches() {
		s.sentinel.Read(func(m *sentinel.Machine, nowMs int64) { addWatched(p, m, nowMs) })
		return
	}
	p.Add(metrics.Gauge, "kvorum_script_busy", "1 while clients get BUSY because a script runs for long.", metrics.OneIf(busy))
	s.addSettings(p)
	s.addSlow(p)
}

// addSettings adds the directives that dashboards compare metrics with.
func (s *Server) addSettings(p *metrics.Page) {
	s.cfgMu.RLock()
	defer s.cfgMu.RUnlock()
	for _, m := range [][2]string{
		{"redis_config_io_threads", "io-threads"},
		{"redis_config_maxclients", "maxclients"},
		{"redis_config_maxmemory", "maxmemory"},
		{"redis_config_repl_backlog_size", "repl-backlog-size"},
		{"redis_commandlog_request_larger_than", "commandlog-request-larger-than"},
		{"redis_commandlog_large_request_max_len", "commandlog-large-request-max-len"},
		{"redis_commandlog_reply_larger_than", "commandlog-reply-larger-than"},
		{"redis_commandlog_large_reply_max_len", "commandlog-large-reply-max-len"},
	} {
		text, _ := s.cfg.Text(m[1])
		value, _ := strconv.ParseFloat(text, 64) // these directives are numbers
		p.Add(metrics.Gauge, m[0], "The directive "+m[1]+".", value)
	}
	for class, limit := range s.cfg.OutputLimits() {
		const inBytes, help = "redis_config_client_output_buffer_limit_bytes", "The directive client-output-buffer-limit."
		name := config.OutputClass(class).String()
		p.Add(metrics.Gauge, inBytes, help, float64(limit.HardBytes), "class", name, "limit", "hard")
		p.Add(metrics.Gauge, inBytes, help, float64(limit.SoftBytes), "class", name, "limit", "soft")
		p.Add(metrics.Gauge, "redis_config_client_output_buffer_limit_overcome_seconds", help, float64(limit.SoftSeconds), "class", name, "limit", "soft")
	}
}

// addSlow adds the metrics of the slow log and of the latency monitor.
func (s *Server) addSlow(p *metrics.Page) {
	var lastID, lastUs int64
	for _, e := range s.front.Slowlog.Entries(1) {
		lastID, lastUs = e.ID, e.Usec
	}
	p.Add(metrics.Gauge, "redis_slowlog_length", "Entries of the slow log.", float64(s.front.Slowlog.Len()))
	p.Add(metrics.Gauge, "redis_commandlog_slow_length", "Entries of the slow log.", float64(s.front.Slowlog.Len()))
	p.Add(metrics.Gauge, "redis_commandlog_large_request_length", "Entries of the log of large requests.", float64(s.front.LargeRequests.Len()))
	p.Add(metrics.Gauge, "redis_commandlog_large_reply_length", "Entries of the log of large replies.", float64(s.front.LargeReplies.Len()))
	p.Add(metrics.Gauge, "redis_slowlog_last_id", "Number of the newest entry of the slow log.", float64(lastID))
	p.Add(metrics.Gauge, "redis_last_slow_execution_duration_seconds", "Duration of the newest entry of the slow log.", (time.Duration(lastUs) * time.Microsecond).Seconds())
	for _, e := range s.reports.LatencyEvents() {
		last := e.Samples[len(e.Samples)-1]
		p.Add(metrics.Gauge, "redis_latency_spike_last", "Unix time of the newest event of the latency monitor.", float64(last.UnixSec), "event_name", e.Name)
		p.Add(metrics.Gauge, "redis_latency_spike_duration_seconds", "Duration of the newest event of the latency monitor.", float64(last.Ms)/clock.MsPerSec, "event_name", e.Name)
	}
}

// masterMetrics are the metrics that each show a field of SENTINEL MASTER.
var masterMetrics = []struct {
	name, field string
	divisor     float64
}{
	{"redis_sentinel_master_setting_ckquorum", "quorum", 1},
	{"redis_sentinel_master_setting_failover_timeout", "failover-timeout", 1},
	{"redis_sentinel_master_setting_parallel_syncs", "parallel-syncs", 1},
	{"redis_sentinel_master_setting_down_after_milliseconds", "down-after-milliseconds", 1},
	{"redis_sentinel_master_config_epoch", "config-epoch", 1},
	{"redis_sentinel_master_last_ok_ping_reply_seconds", "last-ok-ping-reply", clock.MsPerSec},
}

// addWatched adds what a Sentinel knows of its masters beyond INFO.
func addWatched(p *metrics.Page, m *sentinel.Machine, nowMs int64) {
	for _, name := range m.Names() {
		message, err := m.CheckQuorum(name)
		if err != nil {
			message = err.Error()
		}
		p.Add(metrics.Gauge, "redis_sentinel_master_ckquorum_status", "1 while enough Sentinels, and members of min-sync-replicas, answer for a failover.", metrics.OneIf(err == nil),
			"master_name", name, "message", message)
		master, _ := m.Master(nowMs, name)
		labels := []string{"master_address", fieldOf(master, "ip") + ":" + fieldOf(master, "port"), "master_name", name}
		sentinels, _ := m.Sentinels(nowMs, name)
		replicas, _ := m.Replicas(nowMs, name)
		p.Add(metrics.Gauge, "redis_sentinel_master_ok_sentinels", "Sentinels of the master that answer, this one included.", 1+countAnswering(sentinels), labels...)
		p.Add(metrics.Gauge, "redis_sentinel_master_ok_slaves", "Replicas of the master that answer.", countAnswering(replicas), labels...)
		for _, metric := range masterMetrics {
			value, _ := strconv.ParseFloat(fieldOf(master, metric.field), 64) // these fields are numbers
			p.Add(metrics.Gauge, metric.name, "The field "+metric.field+" of SENTINEL MASTER.", value/metric.divisor, labels...)
		}
	}
}

// countAnswering returns how many of the replicas or Sentinels of a master are not down.
func countAnswering(nodes [][]sentinel.Field) (n float64) {
	for _, node := range nodes {
		if flags := fieldOf(node, "flags"); !strings.Contains(flags, "s_down") && !strings.Contains(flags, "o_down") {
			n++
		}
	}
	return n
}

func fieldOf(fields []sentinel.Field, name string) string {
	for _, f := range fields {
		if f.Name == name {
			return f.Value
		}
	}
	return ""
}
