package metrics

import (
	"cmp"
	"strconv"
	"strings"

	"kvorum/base/nodeinfo"
)

// AddInfo adds the metrics for the text of INFO ALL. The text of CLUSTER INFO may be appended to it. Each database with a number
// below databases gets its metrics, also an empty one, which has no line in INFO.
func (p *Page) AddInfo(text string, databases int) {
	info := map[string]string{}
	var names []string
	for name, value := range nodeinfo.Fields(text) {
		info[name], names = value, append(names, name)
	}
	p.addIdentity(info)
	if info["site_role"] != "" {
		p.addSite(nodeinfo.Parse(text).Site)
	}
	for _, name := range names {
		p.addField(info, name)
	}
	for db := range databases {
		p.addKeys("db"+strconv.Itoa(db), 0, 0)
	}
}

// addIdentity adds what the server is, and whom it follows.
func (p *Page) addIdentity(info map[string]string) {
	var labels []string
	for _, name := range []string{"maxmemory_policy", "os", "process_id", "redis_build_id", "redis_mode", "redis_version", "role", "run_id", "tcp_port"} {
		labels = append(labels, name, info[name])
	}
	p.Add(Gauge, "redis_instance_info", "What the server is, in labels.", 1, labels...)
	if info["role"] != "slave" {
		return
	}
	master := []string{"master_host", info["master_host"], "master_port", info["master_port"]}
	p.Add(Gauge, "redis_slave_info", "Whom the replica follows, in labels.", 1, with(master, "read_only", info["slave_read_only"])...)
	p.Add(Gauge, "redis_master_link_up", "1 while the replica follows its master.", OneIf(info["master_link_status"] == "up"), master...)
	for _, name := range []string{"master_last_io_seconds_ago", "master_sync_in_progress", "slave_repl_offset"} {
		p.Add(Gauge, "redis_"+name, helpOf(name), number(info[name]), master...)
	}
}

// addSite adds the part of a cluster node in its site.
func (p *Page) addSite(site nodeinfo.Site) {
	p.Add(Gauge, "kvorum_site_info", "The node's site and its role there, in labels.", 1, "site_name", site.Name, "site_role", string(site.Role))
	p.Add(Gauge, "kvorum_site_fenced_peers", "Fenced nodes that are connected to this one.", float64(len(site.FencedPeers)))
	if !site.IsStandby() {
		return
	}
	missing, first := 0, -1
	for _, r := range site.Missing {
		missing, first = missing+r.Last-r.First+1, site.Missing[0].First
	}
	p.Add(Gauge, "kvorum_site_promotable", "1 while the standby has a copy of all slots of its shard, of any age.", OneIf(site.HasData && missing == 0))
	p.Add(Gauge, "kvorum_site_missing_slots", "Slots of the standby's shard whose keys it may lack.", float64(missing))
	p.Add(Gauge, "kvorum_site_first_missing_slot", "The lowest of the missing slots, or -1.", float64(first))
	if site.HasData && site.LagMs >= 0 {
		p.Add(Gauge, "kvorum_site_lag_seconds", "Time since the standby was last known to have all writes of its shard.", float64(site.LagMs)/perMs)
	}
}

func helpOf(field string) string { return "The field " + field + " of INFO." }

// addField adds the metrics of one line, if it has any.
func (p *Page) addField(info map[string]string, name string) {
	value := info[name]
	if m, ok := laterFields[name]; ok {
		p.addPlain(m, name, value)
	}
	if m, ok := plainFields[name]; ok {
		p.addPlain(m, name, value)
	} else if strings.HasPrefix(name, "cluster_") {
		p.Add(Gauge, "redis_"+strings.ReplaceAll(name, "-", "_"), "The field "+name+" of INFO or CLUSTER INFO.", number(value))
	} else if command, ok := strings.CutPrefix(name, "cmdstat_"); ok {
		p.addCommand(command, nodeinfo.Pairs(value), info["latency_percentiles_usec_"+command])
	} else if code, ok := strings.CutPrefix(name, "errorstat_"); ok {
		p.Add(Counter, "redis_errors_total", "Error replies by their first word.", number(nodeinfo.Pairs(value)["count"]), "err", code)
	} else if isNumbered(name, "replica_lag") {
		replica := nodeinfo.Pairs(value)
		p.Add(Gauge, "kvorum_replica_lag_seconds", "Age of the oldest write that a replica has not acknowledged.", number(replica["seconds"]),
			"slave_ip", replica["ip"], "slave_port", replica["port"])
	} else if isNumbered(name, "db") {
		db := nodeinfo.Pairs(value)
		p.addKeys(name, number(db["keys"]), number(db["expires"]))
		p.Add(Gauge, "redis_db_avg_ttl_seconds", "Average time to live of the keys that have one.", number(db["avg_ttl"])/perMs, "db", name)
	} else if isNumbered(name, "slave") {
		replica := nodeinfo.Pairs(value)
		labels := []string{"slave_ip", replica["ip"], "slave_port", replica["port"], "slave_state", replica["state"]}
		p.Add(Gauge, "redis_connected_slave_offset_bytes", "Offset that a replica has acknowledged.", number(replica["offset"]), labels...)
		p.Add(Gauge, "redis_connected_slave_lag_seconds", "Time since the last acknowledgement of a replica.", number(replica["lag"]), labels...)
	} else if isNumbered(name, "master") {
		master := nodeinfo.Pairs(value)
		labels := []string{"master_address", master["address"], "master_name", master["name"]}
		p.Add(Gauge, "redis_sentinel_master_status", "1 while the master answers.", OneIf(master["status"] == "ok"), with(labels, "master_status", master["status"])...)
		p.Add(Gauge, "redis_sentinel_master_slaves", "Replicas that the Sentinel knows.", number(master["slaves"]), labels...)
		p.Add(Gauge, "redis_sentinel_master_sentinels", "Sentinels that watch the master, this one included.", number(master["sentinels"]), labels...)
	}
}

func (p *Page) addPlain(m plain, field, value string) {
	p.Add(m.kind, m.name, cmp.Or(m.help, helpOf(field)), number(value)/max(m.divisor, 1))
}

// addKeys adds the numbers of keys of a database, unless the page has them.
func (p *Page) addKeys(db string, keys, expiring float64) {
	p.Add(Gauge, "redis_db_keys", "Keys of a database.", keys, "db", db)
	p.Add(Gauge, "redis_db_keys_expiring", "Keys of a database that have a time to live.", expiring, "db", db)
}

// addCommand adds the lines of the sections Commandstats and Latencystats about a command; percentiles may be "".
func (p *Page) addCommand(command string, stats map[string]string, percentiles string) {
	labels := []string{"cmd", command}
	calls, usec := number(stats["calls"]), number(stats["usec"])
	p.Add(Counter, "redis_commands_total", "Calls of a command.", calls, labels...)
	p.Add(Counter, "redis_commands_duration_seconds_total", "Time of all calls of a command.", usec/perUs, labels...)
	p.Add(Counter, "redis_commands_rejected_calls_total", "Calls that were refused before they ran.", number(stats["rejected_calls"]), labels...)
	p.Add(Counter, "redis_commands_failed_calls_total", "Calls that ran and replied an error.", number(stats["failed_calls"]), labels...)
	if percentiles == "" {
		return
	}
	const name = "redis_latency_percentiles_usec"
	f := p.family(summary, name, "Microseconds that some percent of all calls have not exceeded.")
	for part := range strings.SplitSeq(percentiles, ",") {
		point, value, _ := strings.Cut(strings.TrimPrefix(part, "p"), "=")
		p.line(f, name, number(value), with(labels, "quantile", point))
	}
	p.line(f, name+"_sum", usec, labels)
	p.line(f, name+"_count", calls, labels)
}

// isNumbered reports whether a name is a word and a number, such as db0.
func isNumbered(name, word string) bool {
	digits, ok := strings.CutPrefix(name, word)
	return ok && digits != "" && strings.Trim(digits, "0123456789") == ""
}

// number returns the value of a field: a number, 1 for ok and holds, and 0 for any other word, such as err or fail.
func number(text string) float64 {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return OneIf(text == "ok" || text == "holds")
	}
	return n
}
