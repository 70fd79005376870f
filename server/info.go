package server

import (
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"

	"kvorum/base/clock"
	"kvorum/base/hist"
	"kvorum/frontend"
	"kvorum/persist"
	"kvorum/process"

	"kvorum/command"
	"kvorum/command/servercmd"
	"kvorum/config"
	"kvorum/data/mem"
	"kvorum/engine/tally"
)

// section is a section of INFO: fixed rows, then the output of list, for rows of unknown number.
type section struct {
	title     string
	byDefault bool
	named     bool // shown only when the client names it, not with "all"
	fields    []field
	list      func(*report)
	since8    []string // rows of kvorumFields that Redis 8 has in this section
}

var (
	clientsSince8 = []string{"pubsub_clients", "watching_clients", "total_watched_keys"}
	statsSince8   = []string{
		"expired_subkeys", "evicted_scripts", "acl_access_denied_tls_cert",
		"client_query_buffer_limit_disconnections", "client_output_buffer_limit_disconnections",
	}
)

// field is a row of INFO. If value returns nil the row is left out, because the value is not
// known on this system. Features that do not exist have no row.
type field struct {
	name  string
	value func(*report) any
}

// sections returns the sections of INFO in their order.
func sections() []section {
	return []section{
		{title: "Server", byDefault: true, fields: serverFields, list: (*report).serverLines},
		{title: "Clients", byDefault: true, fields: clientFields, since8: clientsSince8},
		{title: "Memory", byDefault: true, fields: memoryFields},
		{title: "Persistence", byDefault: true, fields: persistenceFields},
		{title: "Stats", byDefault: true, fields: statsFields, since8: statsSince8},
		{title: "Replication", byDefault: true, list: (*report).replication},
		{title: "CPU", byDefault: true, fields: cpuFields},
		{title: "Modules", byDefault: true, list: (*report).modules},
		{title: "Commandstats", list: (*report).commandStats},
		{title: "Errorstats", byDefault: true, list: (*report).errorStats},
		{title: "Latencystats", list: (*report).latencyStats},
		{title: "Cluster", byDefault: true, fields: []field{{"cluster_enabled", func(r *report) any { return oneIf(r.s.cluster != nil) }}}, list: (*report).siteLines},
		{title: "Keyspace", byDefault: true, list: (*report).keyspace},
		{title: "Kvorum", byDefault: true, fields: kvorumFields},
		{title: "Debug", named: true, fields: debugFields},
	}
}

// sections returns the sections that this server has.
func (s *Server) sections() []section {
	if s.watches() {
		return sentinelSections()
	}
	return sections()
}

// reports implements command.ReportHost: it answers what clients ask about the server.
type reports struct{ s *Server }

// Info implements command.ReportHost.
func (r *reports) Info(want command.InfoFilter, exclusive bool) (text, refusal string) {
	now := &report{s: r.s, nowMs: r.s.clock.NowMs(), isExclusive: exclusive}
	text = now.write(want)
	return text, now.refusal
}

func (r *report) write(want command.InfoFilter) string {
	buffer := reportBuffers.Get().(*[]byte)
	defer reportBuffers.Put(buffer)
	r.text = (*buffer)[:0]
	var moved []string // rows that the section Kvorum does not repeat
	for _, sec := range r.s.sections() {
		if !want(strings.ToLower(sec.title), sec.byDefault, sec.named) {
			continue
		}
		if len(r.text) > 0 {
			r.text = append(r.text, "\r\n"...)
		}
		r.print("# ", sec.title, "\r\n")
		for _, f := range sec.fields {
			if v := f.value(r); v != nil && !slices.Contains(moved, f.name) {
				r.line(f.name, v)
			}
		}
		if sec.since8 != nil && r.s.eng.Settings().AsRedis8 {
			moved = append(moved, sec.since8...)
			for _, f := range kvorumFields {
				if slices.Contains(sec.since8, f.name) {
					r.line(f.name, f.value(r))
				}
			}
		}
		if sec.list != nil {
			sec.list(r)
		}
	}
	*buffer, r.text = r.text, nil
	return string(*buffer)
}

// reportBuffers has the memory in which earlier reports were written.
var reportBuffers = sync.Pool{New: func() any { return new([]byte) }}

// line writes a row. The common types of values do not go through package fmt, which would take
// most of the time of an INFO.
func (r *report) line(name string, value any) {
	b := append(append(r.text, name...), ':')
	switch v := value.(type) {
	case string:
		b = append(b, v...)
	case int:
		b = strconv.AppendInt(b, int64(v), 10)
	case int64:
		b = strconv.AppendInt(b, v, 10)
	case uint64:
		b = strconv.AppendUint(b, v, 10)
	default:
		b = fmt.Append(b, v)
	}
	r.text = append(b, '\r', '\n')
}

func (r *report) print(words ...string) {
	for _, word := range words {
		r.text = append(r.text, word...)
	}
}

func (r *report) count(label string, n uint64) {
	r.text = strconv.AppendUint(append(r.text, label...), n, 10)
}

func (r *report) printf(format string, values ...any) {
	r.text = fmt.Appendf(r.text, format, values...)
}

// report is one INFO while it is written. Stats that take time are read when the first row
// needs them, and only once.
type report struct {
	s           *Server
	nowMs       int64
	isExclusive bool // no other command runs until the report is written
	text        []byte
	// refusal is the error for the client if a script runs for long. Then the report lacks stats.
	refusal string

	countsRead bool
	summed     tally.Totals
	memRead    bool
	mem        mem.Stats
	sampled    *sampledStats
	usedBytes  int64
	usage      process.Usage
	cpuRead    bool
	dbs        []dbStats
	loops      frontend.LoopSums
	loopsRead  bool

	filesRead bool
	filesNow  persist.Stats
}

// exclusive runs fn while no command executes, unless a script runs for long.
func (r *report) exclusive(fn func()) {
	switch {
	case r.isExclusive:
		fn()
	case r.refusal == "":
		r.refusal = r.s.eng.ExclusiveUnlessBusy(fn)
	}
}

func (r *report) counts() *tally.Totals {
	if !r.countsRead {
		r.summed, r.countsRead = r.s.eng.Counts(), true
	}
	return &r.summed
}

// memory reads all stats from which the rows about memory are computed.
func (r *report) memory() *mem.Stats {
	if !r.memRead {
		r.memRead = true
		r.mem, r.sampled = mem.ReadStats(), r.s.stats.sampled.Load()
		r.usedBytes = r.s.usedMemory()
		r.s.stats.notePeak(r.usedBytes)
	}
	return &r.mem
}

func (r *report) used() int64 {
	r.memory()
	return r.usedBytes
}

// overhead returns the used memory without keys and their values.
func (r *report) overhead() int64 {
	m := r.memory()
	return r.used() - m.Used[mem.KindRecord] - m.Used[mem.KindBlob] - m.Used[mem.KindNode]
}

func (r *report) cpu() *process.Usage {
	if !r.cpuRead {
		r.usage, r.cpuRead = process.ReadUsage(), true
	}
	return &r.usage
}

// setting reads a directive with the configuration locked.
func (r *report) setting(read func(*config.Config) any) any {
	r.s.cfgMu.RLock()
	defer r.s.cfgMu.RUnlock()
	return read(r.s.cfg)
}

func constant(name string, v any) field { return field{name, func(*report) any { return v }} }

func fixed2(f float64) string { return strconv.FormatFloat(f, 'f', 2, 64) }

func percent(part, whole int64) string {
	if whole == 0 {
		return "0.00%"
	}
	return fixed2(float64(part)/float64(whole)*100) + "%"
}

func ratio(a, b int64) string {
	if b == 0 {
		return "0.00"
	}
	return fixed2(float64(a) / float64(b))
}

func (r *report) commandStats() {
	var used []tally.UsedCommand // none while a script runs for long
	r.exclusive(func() { used = r.s.eng.UsedCommands() })
	for _, st := range used {
		usec := r.s.clock.TicksToNs(int64(st.Ticks)) / clock.NsPerUs
		per := 0.0
		if st.Calls > 0 {
			per = float64(usec) / float64(st.Calls)
		}
		r.print("cmdstat_", r.s.table.Specs()[st.ID].FullName())
		r.count(":calls=", st.Calls)
		r.count(",usec=", uint64(usec))
		r.print(",usec_per_call=")
		r.text = strconv.AppendFloat(r.text, per, 'f', 2, 64)
		r.count(",rejected_calls=", st.Rejected)
		r.count(",failed_calls=", st.Failed)
		r.print("\r\n")
	}
}

func (r *report) errorStats() {
	var codes map[string]uint64
	r.exclusive(func() { codes = r.s.eng.ErrorCodes() })
	if codes == nil { // INFO is refused
		return
	}
	for code, count := range r.s.plain.errors().ByCode {
		codes[code] += count
	}
	names := make([]string, 0, len(codes))
	for name := range codes {
		names = append(names, name)
	}
	sort.Strings(names)
	for _, name := range names {
		r.printf("errorstat_%s:count=%d\r\n", name, codes[name])
	}
}

// modules lists the built-in modules, as Redis does from version 8 on.
func (r *report) modules() {
	settings := &r.s.eng.Settings().Settings
	if !settings.AsRedis8 {
		return
	}
	for _, m := range servercmd.Modules(settings) {
		r.printf("module:name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]\r\n", m.Name, m.Version)
	}
}

func (r *report) latencyStats() {
	var points []float64
	r.s.cfgMu.RLock()
	if r.s.cfg.Bool("latency-tracking") {
		points = r.s.cfg.Percentiles()
	}
	r.s.cfgMu.RUnlock()
	if len(points) == 0 {
		return
	}
	labels := make([]string, len(points))
	for i, p := range points {
		labels[i] = "p" + strconv.FormatFloat(p, 'f', -1, 64) + "="
	}
	specs := r.s.table.Specs()
	r.s.eng.EachLatency(r.exclusive, func(id int, h *hist.Histogram) {
		r.print("latency_percentiles_usec_", specs[id].FullName())
		separator := ":"
		for i, p := range points {
			r.print(separator, labels[i])
			r.text = strconv.AppendFloat(r.text, float64(h.Percentile(p))/clock.NsPerUs, 'f', 3, 64)
			separator = ","
		}
		r.print("\r\n")
	})
}

func (r *report) serverLines() {
	r.installationLines()
	for _, line := range r.s.front.Sockets.Lines() {
		r.text = append(append(r.text, line...), "\r\n"...)
	}
}

func (r *report) keyspace() {
	version := r.s.eng.Settings().Config.AnnouncedVersion()
	for i, db := range r.databases() {
		if db.keys == 0 {
			continue
		}
		r.printf("db%d:keys=%d,expires=%d,avg_ttl=%d", i, db.keys, db.volatile, db.averageTTL)
		// Some programs take avg_ttl for the end of the line, so Redis's and Valkey's names for the next count wait for their versions.
		if version >= 704 {
			r.printf(",subexpiry=%d", db.timed)
		}
		if version >= 900 {
			r.printf(",keys_with_volatile_items=%d", db.timed)
		}
		r.print("\r\n")
	}
}
