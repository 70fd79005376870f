package survey

import (
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
)

// Servers report counters. A member keeps them from each answer as a mark, and rates are the differences between marks.

const smoothOver = 3 // a rate is the mean over so many intervals between reports

// mark has the counters of a server at one moment.
type mark struct {
	at          time.Time
	offset      int64 // replication offset
	fullSyncs   int64
	badPsyncs   int64 // partial resyncs that the server has refused
	replicas    int64 // that are connected
	outOfMemory int64 // replies with the error OOM
	noReplicas  int64 // replies with the error NOREPLICAS
	turnedAway  int64 // connections that were rejected
}

// load has the counters from which rates are computed. Only the newest few are kept.
type load struct {
	at                     time.Time
	cpuSeconds             float64
	calls, usec            int64 // commands of clients, and the time that they took
	hits, misses           int64
	evictions, expirations int64
	netIn, netOut          int64
	requests, faults       int64 // of a proxy, at all its backends
}

func markOf(r *report) mark {
	errorCount := func(code string) int64 { return client.Pairs(r.fields["errorstat_"+code]).Number("count") }
	if isProxy(r.info) {
		return mark{at: r.at}
	}
	return mark{
		at: r.at, offset: r.info.Position.Offset, fullSyncs: r.info.Backlog.FullSyncs, turnedAway: r.fields.Number("rejected_connections"),
		badPsyncs: r.info.Backlog.PartialErrors, replicas: r.info.ReplicaCount,
		outOfMemory: errorCount("OOM"), noReplicas: errorCount("NOREPLICAS"),
	}
}

// housekeeping lists the commands that monitoring, Sentinels and replication send all the time. They count neither as requests nor
// for the latency: on a quiet server both would be those of the dashboard's own INFO.
var housekeeping = []string{
	"info", "ping", "hello", "auth", "acl", "client", "cluster", "config", "pubsub", "replconf", "psync", "sync", "syncgroup", "role",
}

func loadOf(r *report) load {
	info, l := r.fields, load{at: r.at}
	cpuSeconds := func(prefix string) float64 {
		system, _ := strconv.ParseFloat(info[prefix+"used_cpu_sys"], 64) // a server that does not tell counts as idle
		user, _ := strconv.ParseFloat(info[prefix+"used_cpu_user"], 64)
		return system + user
	}
	if isProxy(r.info) {
		l.cpuSeconds = cpuSeconds("proxy_")
		for _, b := range r.backends {
			l.requests += b.Number("requests")
			l.faults += b.Number("faults")
			l.calls += b.Number("replies")
			l.usec += b.Number("usec")
		}
		return l
	}
	l.cpuSeconds = cpuSeconds("")
	l.hits, l.misses = info.Number("keyspace_hits"), info.Number("keyspace_misses")
	l.evictions, l.expirations = info.Number("evicted_keys"), info.Number("expired_keys")
	l.netIn, l.netOut = info.Number("total_net_input_bytes"), info.Number("total_net_output_bytes")
	for field, value := range r.commands {
		name, _, _ := strings.Cut(strings.TrimPrefix(field, "cmdstat_"), "|")
		if !slices.Contains(housekeeping, name) {
			stats := client.Pairs(value)
			l.calls += stats.Number("calls")
			l.usec += stats.Number("usec")
		}
	}
	return l
}

// Backends returns the fields of each backend in the INFO of a proxy, by the backend's address.
func Backends(info client.Info) map[string]client.Info {
	backends := map[string]client.Info{}
	for name, value := range info {
		if strings.TrimRight(name, "0123456789") == "server" {
			fields := client.Pairs(value)
			backends[fields["address"]] = fields
		}
	}
	return backends
}

// failedSaves returns the fields of INFO that report a failed write to disk.
func failedSaves(info client.Info) (failed []string) {
	for _, name := range []string{"aof_last_write_status", "rdb_last_bgsave_status", "aof_last_bgrewrite_status"} {
		if info[name] == "err" {
			failed = append(failed, name+":err")
		}
	}
	return failed
}

// stats returns the Stats of a member that answers.
func (m *member) stats() Stats {
	info, f := m.fields, m.rates()
	if isProxy(m.info) {
		f.Clients, f.Memory = info.Number("proxy_connected_clients"), info.Number("proxy_used_memory_rss")
		return f
	}
	f.Requests, f.Clients, f.Keys = int64(math.Round(f.calls)), info.Number("connected_clients"), info.Keys()
	f.Memory, f.MemoryMax = info.Number("used_memory"), info.Number("maxmemory")
	f.Unsaved, f.AOF = info.Number("rdb_changes_since_last_save"), info.Number("aof_enabled")
	f.Saving = max(info.Number("rdb_bgsave_in_progress"), info.Number("aof_rewrite_in_progress"))
	f.SaveFailed = int64(min(len(failedSaves(info)), 1))
	return f
}

// rates returns the stats that follow from the growth of counters. A counter that CONFIG RESETSTAT has cleared counts as unchanged.
func (m *member) rates() Stats {
	if len(m.loads) < 2 {
		return Stats{}
	}
	first, last := m.loads[0], m.loads[len(m.loads)-1]
	seconds := max(last.at.Sub(first.at).Seconds(), 0.1)
	rate := func(before, now int64) float64 { return rounded(float64(max(now-before, 0)) / seconds) }
	f := Stats{
		CPUPercent: int64(max(last.cpuSeconds-first.cpuSeconds, 0)/seconds*100 + 0.5),
		Requests:   int64(rate(first.requests, last.requests)), Errors: rate(first.faults, last.faults),
		Hits: rate(first.hits, last.hits), Misses: rate(first.misses, last.misses),
		Evictions: rate(first.evictions, last.evictions), Expirations: rate(first.expirations, last.expirations),
		NetIn: int64(rate(first.netIn, last.netIn)), NetOut: int64(rate(first.netOut, last.netOut)),
	}
	if calls := last.calls - first.calls; calls > 0 && last.usec >= first.usec {
		const leastUsec = 0.01 // servers round the time of a command down, and the latency 0 means that there were no commands
		f.calls, f.LatencyUsec = float64(calls)/seconds, max(rounded(float64(last.usec-first.usec)/float64(calls)), leastUsec)
	}
	return f
}

// rounded keeps two decimals, because more only make the stream longer.
func rounded(x float64) float64 { return math.Round(x*100) / 100 }

// grown returns by how much a counter has grown within a span before the member's newest answer.
func (m *member) grown(span time.Duration, counter func(*mark) int64) int64 {
	if len(m.marks) == 0 {
		return 0
	}
	first := sort.Search(len(m.marks)-1, func(i int) bool { return m.at.Sub(m.marks[i].at) <= span })
	return counter(&m.marks[len(m.marks)-1]) - counter(&m.marks[first])
}

// behind returns how much a replica lacks of what its master had when the replica was asked, and how old the oldest missing
// change is at least. The two are asked at different moments, so only the master's earlier answers count.
//
// Offsets can be compared only within one replication ID. A replica that awaits its full resync, or a former master that has just
// returned, has no such offset, and its lag is not known.
func behind(replica, master *member) (bytes, ms int64, known bool) {
	offset := replica.info.Link.Offset
	hasOffset := replica.info.IsReplica() && (offset > 0 || replica.info.Link.Up)
	if !hasOffset || replica.info.Link.Syncing || replica.info.Position.OtherStream(master.info.Position) {
		return 0, 0, false
	}
	for _, k := range slices.Backward(master.marks) {
		if k.offset <= offset || k.at.Before(master.replIDSince) {
			break
		}
		if k.at.Before(replica.at.Add(-replica.took)) {
			bytes, ms = max(bytes, k.offset-offset), replica.at.Sub(k.at).Milliseconds()
		}
	}
	return bytes, ms, true
}

// addLoad counts the load of a master or a replica into a total.
func (f *Stats) addLoad(n *Stats) {
	f.Requests += n.Requests
	f.Clients += n.Clients
	f.CPUPercent += n.CPUPercent
	f.Hits += n.Hits
	f.Misses += n.Misses
	f.NetIn += n.NetIn
	f.NetOut += n.NetOut
	f.AOF += n.AOF
	f.Saving += n.Saving
	f.SaveFailed += n.SaveFailed
	f.BehindMs, f.LagKnown = max(f.BehindMs, n.BehindMs), f.LagKnown || n.LagKnown
	if n.calls > 0 {
		f.LatencyUsec = (f.LatencyUsec*f.calls + n.LatencyUsec*n.calls) / (f.calls + n.calls)
		f.calls += n.calls
	}
}

// addData counts what replicas only repeat into a total. It is called for one node of each group.
func (f *Stats) addData(n *Stats) {
	f.Keys += n.Keys
	f.Memory += n.Memory
	f.Evictions += n.Evictions
	f.Expirations += n.Expirations
	f.Unsaved += n.Unsaved
}

// largestReplicaCount returns the largest number of replicas that a server has had in some time before its newest answer.
func (m *member) largestReplicaCount(span time.Duration) (largest int64) {
	for i := range m.marks {
		if m.at.Sub(m.marks[i].at) <= span {
			largest = max(largest, m.marks[i].replicas)
		}
	}
	return largest
}
