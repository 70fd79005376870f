package proxy

import (
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/base/ascii"
	"kvorum/base/nodeinfo"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/proxy/backend"
	"kvorum/proxy/cache"
	"kvorum/proxy/wire"
)

// INFO describes the pool as one server. Amounts are the sums of all masters, with the proxy's own errors (errorstats.go).
// What concerns the connection is the proxy's own, and the rest is what the first master says.
// A master that is away is left out: programs ask INFO whether they may begin.

// section is a section of INFO.
type section struct {
	title  string
	names  []string // names of the fields, in their order
	values map[string]string
}

func (s *section) set(name, value string) {
	if _, has := s.values[name]; !has {
		s.names = append(s.names, name)
	}
	s.values[name] = value
}

// newSection returns a section with fields, which are given as name and value in turn.
func newSection(title string, fields ...string) *section {
	s := &section{title: title, values: map[string]string{}}
	for i := 0; i < len(fields); i += 2 {
		s.set(fields[i], fields[i+1])
	}
	return s
}

// summed reports whether a field is an amount, of which the pool has the sum.
func summed(title, name string) bool {
	switch title {
	case "Stats":
		return !strings.Contains(name, "_perc") && !strings.HasPrefix(name, "latest_") && !strings.HasPrefix(name, "current_")
	case "Memory":
		return name == "maxmemory" || strings.HasPrefix(name, "used_memory") && !strings.Contains(name, "_perc")
	case "Persistence":
		return name == "rdb_changes_since_last_save"
	}
	return title == "CPU" || title == "Keyspace" || title == "Commandstats" || title == "Errorstats"
}

// addValues returns the sum of two values of a field: numbers, or lists like keys=1,expires=0. What is no amount stays as in the first one.
func addValues(a, b string) string {
	if as, bs := strings.Split(a, ","), strings.Split(b, ","); strings.Contains(a, "=") && len(as) == len(bs) {
		for i := range as {
			name, x, _ := strings.Cut(as[i], "=")
			if _, y, _ := strings.Cut(bs[i], "="); name != "avg_ttl" && name != "usec_per_call" {
				as[i] = name + "=" + addValues(x, y)
			}
		}
		return strings.Join(as, ",")
	}
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	if errX != nil || errY != nil {
		return a
	}
	_, fraction, _ := strings.Cut(a, ".")
	return strconv.FormatFloat(x+y, 'f', len(fraction), 64)
}

// addInfo adds the text of a master's INFO to the sections.
func addInfo(all []*section, info string) []*section {
	for title, text := range nodeinfo.Sections(info) {
		s := sectionOf(all, title)
		if s == nil {
			s = newSection(title)
			all = append(all, s)
		}
		for name, value := range nodeinfo.Fields(text) {
			if before, has := s.values[name]; !has {
				s.set(name, value)
			} else if summed(title, name) {
				s.set(name, addValues(before, value))
			}
		}
	}
	return all
}

func sectionOf(all []*section, title string) *section {
	if i := slices.IndexFunc(all, func(s *section) bool { return s.title == title }); i >= 0 {
		return all[i]
	}
	return nil
}

// info serves INFO.
func (j *job) info(r *rule, args [][]byte) []byte {
	asksFor := func(title string) bool {
		return len(args) == 1 || slices.ContainsFunc(args[1:], func(a []byte) bool {
			return slices.Contains([]string{ascii.Lower(title), "default", "all", "everything"}, ascii.Lower(string(a)))
		})
	}
	var all []*section
	if len(args) != 2 || !ascii.EqualFold(args[1], "proxy") { // the proxy's own section must not wait for servers
		replies, why := j.askMasters(newSubrequest(nil, true, args...))
		for i, reply := range replies {
			if !wire.IsError(reply) {
				all = addInfo(all, string(wire.Text(reply)))
			} else if why[i] == backend.NotRefused {
				return reply
			}
		}
	} else if refusal := j.askForRight(r, args); refusal != nil {
		return refusal
	}
	for _, own := range j.ownSections() {
		switch s := sectionOf(all, own.title); {
		case s == nil && asksFor(own.title):
			all = append(all, own)
		case s == nil:
		default:
			s.names = slices.DeleteFunc(s.names, func(name string) bool { return strings.HasPrefix(s.values[name], "ip=") }) // replicas
			maps.Copy(s.values, own.values)                                                                                  // a field that the servers do not have stays out
		}
	}
	all = addInfo(all, j.loopPool.errorInfo(asksFor))
	if s := sectionOf(all, "Latencystats"); s != nil { // percentiles of several servers cannot be added
		*s = *j.latencySection()
	}
	w := j.writer()
	w.Verbatim("txt", infoText(all))
	return w.B
}

// infoText returns sections as INFO has them.
func infoText(all []*section) string {
	var text strings.Builder
	for i, s := range all {
		if i > 0 {
			text.WriteString("\r\n")
		}
		text.WriteString("# " + s.title + "\r\n")
		for _, name := range s.names {
			value := s.values[name]
			if size, ok := strings.CutSuffix(name, "_human"); ok && summed(s.title, size) {
				n, _ := num.ParseInt64([]byte(s.values[size])) // what is no number is no size
				value = num.HumanBytes(n)
			} else if name == "server_mode" {
				value = "standalone"
			}
			text.WriteString(name + ":" + value + "\r\n")
		}
	}
	return text.String()
}

// census is what all event loops have of a pool.
type census struct {
	clients, waiting, subscribers, caching int
	stalled                                int                      // backend connections
	servers                                map[string]*serverCensus // by address
	cache                                  cache.Stats
}

// serverCensus is what all event loops have of a server.
type serverCensus struct {
	conns            int
	requests, faults int64
	replies, usec    uint64 // timed replies, and the sum of their latencies
	away             bool
}

// addTo adds what the event loop has.
func (b *loopPool) addTo(c *census) {
	b.eachClient(func(s *session) {
		c.clients++
		if s.waits() {
			c.waiting++
		}
		if s.topics != nil {
			c.subscribers++
		}
	})
	c.caching += len(b.trackers.clients)
	b.replyCache.AddTo(&c.cache)
	for s, p := range b.group.Backends {
		if c.servers[s.Address] == nil {
			c.servers[s.Address] = &serverCensus{}
		}
		to := c.servers[s.Address]
		for k := range p.Open {
			to.conns += k.Sockets()
			if k.Stalled() {
				c.stalled++
			}
		}
		to.requests, to.away = to.requests+p.Counts.Requests, to.away || p.Down()
		to.faults += p.Counts.Errors + p.Counts.Timeouts + p.Counts.EOFs
		for _, h := range p.Latency {
			if h != nil {
				to.replies, to.usec = to.replies+h.Count(), to.usec+h.Sum()
			}
		}
	}
}

// ownSections returns the fields of INFO that the proxy knows by itself.
func (j *job) ownSections() []*section {
	c := &census{servers: map[string]*serverCensus{}}
	if !j.onAllLoops(func(b *loopPool) { b.addTo(c) }) {
		return nil
	}
	p, number := j.loop.proxy, strconv.Itoa
	_, port, _ := net.SplitHostPort(j.conn.LocalAddr()) // a Unix socket has the port 0
	uptime := time.Since(p.started)
	server := newSection("Server", "redis_mode", "standalone", "process_id", number(os.Getpid()), "tcp_port", port,
		"uptime_in_seconds", number(int(uptime.Seconds())), "uptime_in_days", number(int(uptime.Hours()/24)))
	if !slices.ContainsFunc(j.loopPool.group.Masters, func(p *backend.Backend) bool { return p.Server != nil && !p.Down() }) {
		server.set("redis_version", command.RedisVersion)
	}
	return []*section{
		server,
		newSection("Clients", "connected_clients", number(c.clients), "blocked_clients", number(c.waiting),
			"tracking_clients", number(c.caching), "pubsub_clients", number(c.subscribers)),
		newSection("Persistence", "loading", "0"),
		newSection("Replication", "role", "master", "connected_slaves", "0"),
		newSection("Cluster", "cluster_enabled", "0"),
		j.loopPool.proxySection(c),
	}
}

// proxySection returns the section about the pool and its servers.
func (b *loopPool) proxySection(c *census) *section {
	l := b.layout
	s := newSection("Proxy", "pool", b.pool.name, "pool_kind", l.options.Kind.String(), "event_loops", strconv.Itoa(len(b.pool.loopPools)),
		"shards", strconv.Itoa(len(l.shards)), "commands_with_keys_apart", strconv.FormatInt(b.pool.crossPlace.Load(), 10))
	s.set("proxy_connected_clients", strconv.Itoa(c.clients))
	s.set("abandoned_requests", strconv.FormatInt(b.pool.abandoned.Load(), 10))
	s.set("stalled_connections", strconv.Itoa(c.stalled))
	b.pool.addErrorFields(s)
	if usage := b.loop.proxy.usage; usage != nil {
		user, system, resident := usage()
		s.set("proxy_used_cpu_user", fmt.Sprintf("%.6f", user.Seconds()))
		s.set("proxy_used_cpu_sys", fmt.Sprintf("%.6f", system.Seconds()))
		s.set("proxy_used_memory_rss", strconv.FormatInt(resident, 10))
	}
	if f := b.pool.follower.Load(); f != nil && f.Problem() != "" {
		s.set("problem", f.Problem())
	}
	if w := b.pool.watcher.Load(); w != nil {
		b.pool.mu.Lock()
		s.set("move", b.pool.entry.String())
		b.pool.mu.Unlock()
		if problem := w.Problem(); problem != "" {
			s.set("problem", problem)
		}
	}
	if l.options.Cache != nil {
		addCacheFields(s, &c.cache)
	}
	roles := map[string]string{}
	for i, sh := range l.shards {
		for _, r := range sh.readers {
			roles[r.Address] = fmt.Sprintf("shard=%d,role=replica", i)
		}
		if sh.master != nil {
			roles[sh.master.Address] = fmt.Sprintf("shard=%d,role=master", i)
		}
	}
	for i, address := range slices.Sorted(maps.Keys(roles)) {
		counts, state := c.servers[address], "up"
		if counts == nil {
			counts = &serverCensus{}
		}
		if slices.ContainsFunc(l.shards, func(sh shard) bool { return sh.ejected && sh.master.Address == address }) {
			state = "ejected"
		} else if counts.away {
			state = "away"
		}
		s.set("server"+strconv.Itoa(i), fmt.Sprintf("address=%s,%s,state=%s,connections=%d,requests=%d,faults=%d,replies=%d,usec=%d",
			address, roles[address], state, counts.conns, counts.requests, counts.faults, counts.replies, counts.usec))
	}
	return s
}
