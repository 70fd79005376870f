package proxy

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/base/ascii"
	"kvorum/command"
	"kvorum/resp"
)

// The command PROXY tells operators what only the proxy knows.

var proxyHelp = []string{
	"PROXY <subcommand> [<arg> ...]. Subcommands are:",
	"WHERE <key>",
	"    Return the address of the master that has <key>.",
	"HOTKEYS [<count>]",
	"    Return the <count> keys (default: 10) with the most requests in the last minutes, and about how many they had.",
	"BIGKEYS [<count>]",
	"    Return the <count> keys (default: 10) with the largest requests or replies since the start, from 64 KB on.",
	"LATENCY",
	"    Return, for each server and command, the number of requests and their microseconds: percentiles and a histogram.",
	"SLOWLOG [<count>]",
	"    Return the newest <count> entries of the slow log (default: 10, -1 means all), with the microseconds",
	"    for which each request has waited in the proxy, at its server, and on the network.",
	"HELP",
	"    Print this help.",
}

// addInspection gives the loop the rule of PROXY, before the loop runs: a reload makes loopPools on another goroutine.
func (lp *loop) addInspection() {
	lp.ownRules = map[string]*rule{"proxy": lp.addRule(rule{way: inSteps, steps: (*job).inspect, guarded: true}, &command.Spec{Name: "proxy", Arity: -2})}
}

// inspect serves PROXY.
func (j *job) inspect(_ *rule, args [][]byte) []byte {
	w := j.writer()
	count, isCount := countArg(args[2:], slowlogCount)
	switch name := ascii.Lower(string(args[1])); {
	case name == "help" && len(args) == 2:
		w.Array(len(proxyHelp))
		for _, line := range proxyHelp {
			w.Simple(line)
		}
	case name == "where" && len(args) == 3:
		if s := j.loopPool.layout.slotOf(args[2]); s != nil && s.Master != "" {
			w.BulkString(s.Master)
			break
		}
		j.awaitMasters()
		if j.loopPool.masterOf(args[2]).Server == nil {
			return j.loopPool.NoMaster()
		}
		w.BulkString(j.loopPool.masterOf(args[2]).Address())
	case name == "latency" && len(args) == 2:
		j.writeLatencies(w)
	case (name == "hotkeys" || name == "bigkeys" || name == "slowlog") && !isCount:
		w.Err(errSlowlogCount)
	case name == "hotkeys":
		j.writeHotKeys(w, count)
	case name == "bigkeys":
		j.writeBigKeys(w, count)
	case name == "slowlog":
		writeSlowlog(w, j.loopPool.pool.slowlog.newest(count))
	default:
		w.Err("-ERR unknown subcommand or wrong number of arguments for '" + command.Text(args[1]) + "'. Try PROXY HELP.")
	}
	return w.B
}

// textField and numberField write a name and its value into a map.
func textField(w *resp.Writer, name, value string) { w.BulkString(name); w.BulkString(value) }

func numberField(w *resp.Writer, name string, value int64) { w.BulkString(name); w.Int(value) }

func (j *job) writeLatencies(w *resp.Writer) {
	keys, all := j.latencies(true)
	w.Array(len(keys))
	for _, key := range keys {
		h := all[key]
		w.Map(11)
		textField(w, "server", key.server)
		textField(w, "command", key.command)
		numberField(w, "calls", int64(h.Count()))
		numberField(w, "p50_usec", h.Percentile(50))
		numberField(w, "p99_usec", h.Percentile(99))
		numberField(w, "p99.9_usec", h.Percentile(99.9))
		numberField(w, "max_usec", h.Max())
		w.BulkString("histogram_usec")
		w.Raw(j.buckets(h))
		numberField(w, "min_usec", h.Percentile(0))
		numberField(w, "avg_usec", int64(h.Sum()/h.Count()))
		numberField(w, "p95_usec", h.Percentile(95))
	}
}

func (j *job) writeHotKeys(w *resp.Writer, count int) {
	all := map[string]int64{}
	if !j.onAllLoops(func(b *loopPool) { b.hot.addTo(all, b.loop.now()) }) {
		return
	}
	keys := slices.SortedFunc(maps.Keys(all), func(a, b string) int { return cmp.Or(cmp.Compare(all[b], all[a]), cmp.Compare(a, b)) })
	keys = keys[:min(len(keys), count)]
	w.Array(len(keys))
	for _, key := range keys {
		w.Map(3)
		textField(w, "key", key)
		numberField(w, "requests", all[key])
		textField(w, "server", j.loopPool.masterOf([]byte(key)).Address())
	}
}

func writeSlowlog(w *resp.Writer, entries []slowEntry) {
	w.Array(len(entries))
	for _, e := range entries {
		w.Map(9)
		numberField(w, "id", e.number)
		numberField(w, "time", e.unixSeconds)
		w.BulkString("command")
		w.Raw(resp.AppendCommandStrings(nil, e.args...))
		textField(w, "client", e.client)
		textField(w, "server", e.server)
		numberField(w, "total_usec", e.took.Microseconds())
		numberField(w, "queue_usec", e.queue.Microseconds())
		numberField(w, "server_usec", (e.took - e.queue - e.network).Microseconds())
		numberField(w, "network_usec", e.network.Microseconds())
	}
}
