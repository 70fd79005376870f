package server

import (
	"os"
	"runtime"
	"strconv"
	"strings"

	"kvorum/acl"
	"kvorum/base/clock"
	"kvorum/base/num"
	"kvorum/base/refusal"
	"kvorum/persist"
	"kvorum/process"

	"kvorum/command"
	"kvorum/config"
	"kvorum/data/mem"
	"kvorum/pubsub"
	"kvorum/rules/repl"
)

const secPerDay = 24 * 60 * 60

var serverFields = []field{
	// COMPAT: server-identity: clients look at redis_version for what they may use.
	{"redis_version", func(r *report) any { return r.s.eng.Settings().Config.String("announce-version") }},
	constant("server_name", "kvorum"),
	{"kvorum_version", func(*report) any { return Version }},
	{"redis_git_sha1", func(*report) any { return buildInfo().revision }},
	{"redis_git_dirty", func(*report) any { return buildInfo().dirty }},
	{"redis_build_id", func(*report) any { return buildInfo().id }},
	{"redis_mode", func(r *report) any { return r.s.mode() }},
	{"os", func(*report) any { return process.SystemName() }},
	constant("arch_bits", 64),
	{"monotonic_clock", func(r *report) any { return clockName(&r.s.clock) }},
	{"multiplexing_api", func(*report) any {
		if runtime.GOOS == "linux" {
			return "epoll"
		}
		return "go"
	}},
	constant("atomicvar_api", "go"),
	constant("gcc_version", "0.0.0"), // what Redis shows if it was built with another compiler
	{"process_id", func(*report) any { return os.Getpid() }},
	{"process_supervised", func(r *report) any { return r.s.process.Supervised() }},
	{"run_id", func(r *report) any { return r.s.runID }},
	{"tcp_port", func(r *report) any { return r.setting(func(c *config.Config) any { return mainPort(c) }) }},
	{"availability_zone", func(r *report) any { return r.label("availability-zone") }},
	{"physical_host", func(r *report) any { return r.label("cluster-physical-host") }},
	{"server_time_usec", func(r *report) any { return r.s.clock.NowUs() }},
	{"uptime_in_seconds", func(r *report) any { return r.uptime() }},
	{"uptime_in_days", func(r *report) any { return r.uptime() / secPerDay }},
	constant("hz", cronPerSec),
	{"configured_hz", func(r *report) any { return r.setting(func(c *config.Config) any { return c.Int("hz") }) }},
	{"lru_clock", func(r *report) any { return command.LRUClock(r.nowMs) }},
	{"executable", func(r *report) any { return r.s.executable }},
	{"config_file", func(r *report) any { return r.s.file }},
	{"io_threads_active", func(r *report) any {
		if len(r.s.front.Loops()) > 1 {
			return 1
		}
		return 0
	}},
	{"shutdown_in_milliseconds", func(r *report) any {
		if until := r.s.shutdown.deadlineMs.Load(); until > 0 {
			return max(until-r.nowMs, 0)
		}
		return nil
	}},
}

func (r *report) uptime() int64 { return max(r.nowMs-r.s.startMs, 0) / clock.MsPerSec }

var clientFields = []field{
	{"connected_clients", func(r *report) any { return r.connectedClients() }},
	{"cluster_connections", func(r *report) any { return r.s.clusterLinks() }},
	{"maxclients", func(r *report) any { return r.s.front.Stats().ClientsMax }},
	{"client_recent_max_input_buffer", func(r *report) any { return r.s.front.Stats().InputMax }},
	{"client_recent_max_output_buffer", func(r *report) any { return r.s.front.Stats().OutputMax }},
	{"blocked_clients", func(r *report) any { return r.s.front.Stats().Blocked }},
	{"tracking_clients", func(r *report) any { return r.s.eng.Tracking.Counts().Clients }},
	{"clients_in_timeout_table", func(r *report) any { return r.s.front.Stats().Timed }},
	{"total_blocking_keys", func(r *report) any { return r.blockingKeys() }},
	{"total_blocking_keys_on_nokey", func(r *report) any { return r.blockingKeysGone() }},
}

// scriptBytes returns the size of the texts of all scripts that the server keeps.
//
// COMPAT: script-memory: the memory of compiled scripts and of running ones belongs to Go and is not
// counted here, but in used_memory.
func (r *report) scriptBytes() int64 {
	_, bytes, _ := r.s.eng.Scripts.Stats()
	return int64(bytes)
}

// functionBytes returns the size of the code of all libraries.
func (r *report) functionBytes() (sum int64) {
	for _, lib := range r.s.files.Libraries().List() {
		sum += int64(len(lib.Code))
	}
	return sum
}

var memoryFields = []field{
	{"used_memory", func(r *report) any { return r.used() }},
	{"used_memory_human", func(r *report) any { return num.HumanBytes(r.used()) }},
	{"used_memory_rss", func(r *report) any { return r.ifRSS(r.resident()) }},
	{"used_memory_rss_human", func(r *report) any { return r.ifRSS(num.HumanBytes(r.resident())) }},
	{"used_memory_peak", func(r *report) any { return r.peak() }},
	{"used_memory_peak_human", func(r *report) any { return num.HumanBytes(r.peak()) }},
	{"used_memory_peak_perc", func(r *report) any { return percent(r.used(), r.peak()) }},
	{"used_memory_overhead", func(r *report) any { return r.overhead() }},
	{"used_memory_startup", func(r *report) any { return r.s.stats.startBytes }},
	{"used_memory_dataset", func(r *report) any { return r.used() - r.overhead() }},
	{"used_memory_dataset_perc", func(r *report) any {
		return percent(r.used()-r.overhead(), max(r.used()-r.s.stats.startBytes, 1))
	}},
	{"allocator_allocated", func(r *report) any { return r.memory().Total }},
	{"allocator_active", func(r *report) any { return r.memory().Spans }},
	{"allocator_resident", func(r *report) any { return r.memory().Resident }},
	{"total_system_memory", func(*report) any { return ifKnown(process.SystemMemory()) }},
	{"total_system_memory_human", func(*report) any {
		if n := process.SystemMemory(); n > 0 {
			return num.HumanBytes(n)
		}
		return nil
	}},
	constant("used_memory_lua", 0),
	constant("used_memory_vm_eval", 0),
	constant("used_memory_lua_human", "0B"),
	{"used_memory_scripts_eval", func(r *report) any { return r.scriptBytes() }},
	{"number_of_cached_scripts", func(r *report) any {
		n, _, _ := r.s.eng.Scripts.Stats()
		return n
	}},
	{"number_of_functions", func(r *report) any { return r.s.eng.Functions.Count() }},
	{"number_of_libraries", func(r *report) any { return len(r.s.files.Libraries().List()) }},
	constant("used_memory_vm_functions", 0),
	constant("used_memory_vm_total", 0),
	constant("used_memory_vm_total_human", "0B"),
	{"used_memory_functions", func(r *report) any { return r.functionBytes() }},
	{"used_memory_scripts", func(r *report) any { return r.scriptBytes() + r.functionBytes() }},
	{"used_memory_scripts_human", func(r *report) any { return num.HumanBytes(r.scriptBytes() + r.functionBytes()) }},
	{"maxmemory", func(r *report) any { return r.setting(func(c *config.Config) any { return c.Memory("maxmemory") }) }},
	{"maxmemory_human", func(r *report) any {
		return r.setting(func(c *config.Config) any { return num.HumanBytes(c.Int("maxmemory")) })
	}},
	{"maxmemory_policy", func(r *report) any {
		return r.setting(func(c *config.Config) any { return c.Enum("maxmemory-policy") })
	}},
	{"allocator_frag_ratio", func(r *report) any { return ratio(r.memory().Spans, r.memory().Total) }},
	{"allocator_frag_bytes", func(r *report) any { return r.memory().Spans - r.memory().Total }},
	{"allocator_rss_ratio", func(r *report) any { return ratio(r.memory().Resident, r.memory().Spans) }},
	{"allocator_rss_bytes", func(r *report) any { return r.memory().Resident - r.memory().Spans }},
	{"rss_overhead_ratio", func(r *report) any { return r.ifRSS(ratio(r.resident(), r.memory().Resident)) }},
	{"rss_overhead_bytes", func(r *report) any { return r.ifRSS(r.resident() - r.memory().Resident) }},
	{"mem_fragmentation_ratio", func(r *report) any { return r.ifRSS(ratio(r.resident(), r.used())) }},
	{"mem_fragmentation_bytes", func(r *report) any { return r.ifRSS(r.resident() - r.used()) }},
	{"mem_not_counted_for_evict", func(r *report) any { return r.s.eng.NotCounted() + r.s.front.Memory.ReplyBytes() }},
	{"mem_replication_backlog", func(r *report) any { _, backlog, _ := r.s.repl.Memory(); return backlog }},
	{"mem_total_replication_buffers", func(r *report) any { stream, _, _ := r.s.repl.Memory(); return stream }},
	{"mem_clients_slaves", func(r *report) any {
		stream, backlog, conns := r.s.repl.Memory()
		return stream - backlog + conns
	}},
	{"mem_clients_normal", func(r *report) any { return r.s.front.Memory.Bytes() }},
	{"mem_cluster_links", func(r *report) any { return r.s.clusterLinkBytes() }},
	{"mem_aof_buffer", func(r *report) any { return r.s.files.AOFPendingBytes() }},
	constant("mem_allocator", "kvorum"),
	{"active_defrag_running", func(r *report) any { running, _ := r.s.eng.Compacting(); return oneIf(running) }},
	{"lazyfree_pending_objects", func(r *report) any { return r.s.ks.PendingObjects() }},
	{"lazyfreed_objects", func(r *report) any { return r.s.ks.FreedObjects() }},
}

func (r *report) peak() int64 {
	r.memory()
	return r.s.stats.peakBytes.Load()
}

func (r *report) resident() int64 {
	r.memory()
	return r.sampled.residentBytes
}

// ifRSS returns v, or nil if the resident size is not known.
func (r *report) ifRSS(v any) any {
	if r.resident() == 0 {
		return nil
	}
	return v
}

func ifKnown(n int64) any {
	if n == 0 {
		return nil
	}
	return n
}

// persistenceFields are the rows about persistence. This server never forks, so some are
// constant.
var persistenceFields = []field{
	{"loading", func(r *report) any { return oneIf(r.s.eng.Loading() || r.files().Load.Running) }},
	{"async_loading", func(r *report) any { return oneIf(r.s.repl.Loading()) }},
	{"current_cow_peak", func(r *report) any { return r.files().Preserved }},
	{"current_cow_size", func(r *report) any { return r.files().Preserved }},
	constant("current_cow_size_age", 0),
	{"current_fork_perc", func(r *report) any { return fixed2(r.files().SavedPercent) }},
	{"current_save_keys_processed", func(r *report) any { return r.files().SavedKeys }},
	{"current_save_keys_total", func(r *report) any { return r.files().KeysToSave }},
	{"rdb_changes_since_last_save", func(r *report) any { return r.counts().Dirty - r.files().ChangesSaved }},
	{"rdb_bgsave_in_progress", func(r *report) any { return oneIf(r.files().Saving || r.s.repl.Snapshotting()) }},
	{"rdb_last_save_time", func(r *report) any { return r.files().LastSaveSec }},
	{"rdb_last_bgsave_status", func(r *report) any { return okUnless(r.files().SaveFailures > 0) }},
	{"rdb_last_bgsave_time_sec", func(r *report) any { return r.files().LastSaveTookSec }},
	{"rdb_current_bgsave_time_sec", func(r *report) any { return r.files().SavingSec }},
	{"rdb_saves", func(r *report) any { return r.files().Saves }},
	{"rdb_last_cow_size", func(r *report) any { return r.files().LastPreserved }},
	{"rdb_last_load_keys_expired", func(r *report) any { return r.files().KeysExpired }},
	{"rdb_last_load_keys_loaded", func(r *report) any { return r.files().KeysLoaded }},
	{"aof_enabled", func(r *report) any { return oneIf(r.files().AOF.Enabled) }},
	{"aof_rewrite_in_progress", func(r *report) any { return oneIf(r.files().AOF.Rewriting) }},
	{"aof_rewrite_scheduled", func(r *report) any { return oneIf(r.files().AOF.RewriteScheduled) }},
	{"aof_last_rewrite_time_sec", func(r *report) any { return r.files().AOF.LastRewriteSec }},
	{"aof_current_rewrite_time_sec", func(r *report) any { return r.files().AOF.RewriteSec }},
	{"aof_last_bgrewrite_status", func(r *report) any { return okUnless(r.files().AOF.RewriteFailed) }},
	{"aof_rewrites", func(r *report) any { return r.files().AOF.Rewrites }},
	{"aof_rewrites_consecutive_failures", func(r *report) any { return r.files().AOF.Failures }},
	{"aof_last_write_status", func(r *report) any { return okUnless(r.files().AOF.WriteFailed) }},
	constant("aof_last_cow_size", 0),
	constant("module_fork_in_progress", 0),
	constant("module_fork_last_cow_size", 0),
	aofField("aof_current_size", func(l *persist.AOFStats) any { return l.Bytes }),
	aofField("aof_base_size", func(l *persist.AOFStats) any { return l.BaseBytes }),
	aofField("aof_pending_rewrite", func(l *persist.AOFStats) any { return oneIf(l.RewriteScheduled) }),
	aofField("aof_buffer_length", func(l *persist.AOFStats) any { return l.WaitingBytes }),
	aofField("aof_pending_bio_fsync", func(l *persist.AOFStats) any { return oneIf(l.Syncing) }),
	aofField("aof_delayed_fsync", func(l *persist.AOFStats) any { return l.SlowSyncs }),
	loadingField("loading_start_time", func(l *persist.LoadStats, _ int64) any { return l.StartMs / clock.MsPerSec }),
	loadingField("loading_total_bytes", func(l *persist.LoadStats, _ int64) any { return l.Total }),
	loadingField("loading_rdb_used_mem", func(l *persist.LoadStats, _ int64) any { return l.UsedMem }),
	loadingField("loading_loaded_bytes", func(l *persist.LoadStats, _ int64) any { return l.Done }),
	loadingField("loading_loaded_perc", func(l *persist.LoadStats, _ int64) any { return fixed2(l.Percent()) }),
	loadingField("loading_eta_seconds", func(l *persist.LoadStats, nowMs int64) any { return l.LeftSec(nowMs) }),
}

// files returns the stats about files, which are read only once.
func (r *report) files() *persist.Stats {
	if !r.filesRead {
		r.filesNow, r.filesRead = r.s.files.Stats(), true
	}
	return &r.filesNow
}

// aofField is a row that is shown only while the AOF is on.
func aofField(name string, value func(*persist.AOFStats) any) field {
	return field{name, func(r *report) any {
		if !r.files().AOF.Enabled {
			return nil
		}
		return value(&r.files().AOF)
	}}
}

// loadingField is a row that is shown only while data are being loaded.
func loadingField(name string, value func(l *persist.LoadStats, nowMs int64) any) field {
	return field{name, func(r *report) any {
		if !r.files().Load.Running {
			return nil
		}
		return value(&r.files().Load, r.nowMs)
	}}
}

func okUnless(failed bool) string {
	if failed {
		return "err"
	}
	return "ok"
}

var statsFields = []field{
	{"total_connections_received", func(r *report) any { return r.s.front.Stats().Accepted }},
	{"total_commands_processed", func(r *report) any { return r.counts().Commands }},
	{"instantaneous_ops_per_sec", func(r *report) any { return r.s.stats.ops.get() }},
	{"total_net_input_bytes", func(r *report) any { return r.counts().NetIn + r.s.repl.Traffic().Received }},
	{"total_net_output_bytes", func(r *report) any { return r.counts().NetOut + r.s.repl.Traffic().Sent }},
	{"total_net_repl_input_bytes", func(r *report) any { return r.s.repl.Traffic().Received }},
	{"total_net_repl_output_bytes", func(r *report) any { return r.s.repl.Traffic().Sent }},
	{"instantaneous_input_kbps", func(r *report) any { return kbps(&r.s.stats.inBytes) }},
	{"instantaneous_output_kbps", func(r *report) any { return kbps(&r.s.stats.outBytes) }},
	{"instantaneous_input_repl_kbps", func(r *report) any { return kbps(&r.s.stats.replIn) }},
	{"instantaneous_output_repl_kbps", func(r *report) any { return kbps(&r.s.stats.replOut) }},
	{"rejected_connections", func(r *report) any { return r.s.front.Stats().Rejected }},
	{"sync_full", func(r *report) any { return r.syncs(0) }},
	{"sync_partial_ok", func(r *report) any { return r.syncs(1) }},
	{"sync_partial_err", func(r *report) any { return r.syncs(2) }},
	{"expired_keys", func(r *report) any { return r.counts().ExpiredKeys }},
	{"expired_stale_perc", func(r *report) any { return fixed2(r.stalePercent()) }},
	{"expired_time_cap_reached_count", func(r *report) any { return r.counts().ExpireCapped }},
	{"expire_cycle_cpu_milliseconds", func(r *report) any { return r.ticksMs(r.counts().ExpireTicks) }},
	{"evicted_keys", func(r *report) any { return r.counts().EvictedKeys }},
	{"evicted_clients", func(r *report) any { return r.s.front.Stats().Evicted }},
	{"total_eviction_exceeded_time", func(r *report) any { return r.exceeded(0) }},
	{"current_eviction_exceeded_time", func(r *report) any { return r.exceeded(1) }},
	{"keyspace_hits", func(r *report) any { return r.counts().Hits }},
	{"keyspace_misses", func(r *report) any { return r.counts().Misses }},
	{"pubsub_channels", func(r *report) any { return r.s.eng.Bus.Count(pubsub.Channel) }},
	{"pubsub_patterns", func(r *report) any { return r.s.eng.Bus.Count(pubsub.Pattern) }},
	{"pubsubshard_channels", func(r *report) any { return r.s.eng.Bus.Count(pubsub.Shard) }},
	constant("latest_fork_usec", 0),
	constant("total_forks", 0),
	{"migrate_cached_sockets", func(r *report) any { return r.s.targets.Kept() }},
	{"slave_expires_tracked_keys", func(r *report) any { return r.s.eng.OwnExpiring() }},
	{"active_defrag_hits", func(r *report) any { moved, _ := r.s.ks.CompactedKeys(); return moved }},
	{"active_defrag_misses", func(r *report) any { _, kept := r.s.ks.CompactedKeys(); return kept }},
	{"active_defrag_key_hits", func(r *report) any { moved, _ := r.s.ks.CompactedKeys(); return moved }},
	{"active_defrag_key_misses", func(r *report) any { _, kept := r.s.ks.CompactedKeys(); return kept }},
	{"total_active_defrag_time", func(r *report) any { return r.ticksMs(r.counts().CompactTicks) }},
	{"current_active_defrag_time", func(r *report) any { _, ms := r.s.eng.Compacting(); return ms }},
	{"tracking_total_keys", func(r *report) any { return r.s.eng.Tracking.Counts().Keys }},
	{"tracking_total_items", func(r *report) any { return r.s.eng.Tracking.Counts().Items }},
	{"tracking_total_prefixes", func(r *report) any { return r.s.eng.Tracking.Counts().Prefixes }},
	{"unexpected_error_replies", func(r *report) any { return r.counts().UnexpectedReplies }},
	{"total_error_replies", func(r *report) any { return r.counts().Errors + r.s.plain.errors().Total() }},
	constant("dump_payload_sanitizations", 0),
	{"total_reads_processed", func(r *report) any { return r.sums().Reads }},
	{"total_writes_processed", func(r *report) any { return r.sums().Writes }},
	{"io_threaded_reads_processed", func(r *report) any { return r.ifThreaded(r.sums().Reads) }},
	{"io_threaded_writes_processed", func(r *report) any { return r.ifThreaded(r.sums().Writes) }},
	{"reply_buffer_shrinks", func(r *report) any { return r.s.front.Stats().ReplyBufferShrinks }},
	{"reply_buffer_expands", func(r *report) any { return r.s.front.Stats().ReplyBufferGrows }},
	{"eventloop_cycles", func(r *report) any { return r.sums().Cycles }},
	{"eventloop_duration_sum", func(r *report) any { return (r.sums().BusyNs + r.sums().SliceNs) / clock.NsPerUs }},
	{"eventloop_duration_cmd_sum", func(r *report) any { return r.commandUs() }},
	{"instantaneous_eventloop_cycles_per_sec", func(r *report) any { return r.s.stats.turns.get() }},
	{"instantaneous_eventloop_duration_usec", func(r *report) any { return r.s.stats.usPerTurn() }},
	{"acl_access_denied_auth", func(r *report) any { return r.s.eng.Users.Log.Count(acl.DeniedLogin) }},
	{"acl_access_denied_cmd", func(r *report) any { return r.denied(acl.DeniedCommand) }},
	{"acl_access_denied_key", func(r *report) any { return r.denied(acl.DeniedKey) }},
	{"acl_access_denied_channel", func(r *report) any { return r.denied(acl.DeniedChannel) }},
}

// debugFields are shown only when the client names the section.
var debugFields = []field{
	constant("eventloop_duration_aof_sum", 0),
	{"eventloop_duration_cron_sum", func(r *report) any { return r.sums().SliceNs / clock.NsPerUs }},
	{"eventloop_duration_max", func(r *report) any { return r.sums().BusyNsMax / clock.NsPerUs }},
	{"eventloop_cmd_per_cycle_max", func(r *report) any { return r.sums().CommandsMax }},
}

// exceeded returns for how many milliseconds the memory was over the limit, by i: in all (0) or
// since it last went over it (1).
func (r *report) exceeded(i int) int64 {
	total, current := r.s.eng.Exceeded()
	return [...]int64{total, current}[i]
}

func kbps(r *rate) string { return fixed2(float64(r.get()) / 1024) }

var cpuFields = []field{
	{"used_cpu_sys", func(r *report) any { return r.cpu().System }},
	{"used_cpu_user", func(r *report) any { return r.cpu().User }},
	{"used_cpu_sys_children", func(r *report) any { return r.cpu().ChildSystem }},
	{"used_cpu_user_children", func(r *report) any { return r.cpu().ChildUser }},
}

// kvorumFields are fields that only kvorum has. They are bytes, except for times.
var kvorumFields = []field{
	{"spread_delay_seconds", (*report).spreadDelaySec},
	{"spread_avoided_seconds", (*report).avoidedSec},
	{"loops", func(r *report) any { return len(r.s.front.Loops()) }},
	{"loops_with_io_uring", func(r *report) any { return r.s.front.Rings() }},
	{"tls_handshakes_failed", func(r *report) any { return r.s.front.Stats().BadHandshakes }},
	// COMPAT: info-certificates: fields of a newer Valkey are here, not in a section of their own.
	certificateField("server", "serial"), certificateField("server", "expires_in_seconds"), certificateField("server", "lifetime_seconds"),
	certificateField("client", "serial"), certificateField("client", "expires_in_seconds"), certificateField("client", "lifetime_seconds"),
	certificateField("ca", "serial"), certificateField("ca", "expires_in_seconds"), certificateField("ca", "lifetime_seconds"),
	{"tls_client_auth_missing", (*report).unfitCertificate},
	{"dns_slow", (*report).slowDNS},
	{"last_crossslot", func(r *report) any { return r.newestRefusal(refusal.CrossSlot) }},
	{"last_noperm", func(r *report) any { return r.newestRefusal(refusal.NoPerm) }},
	{"last_noauth", func(r *report) any { return r.newestRefusal(refusal.NoAuth) }},
	{"last_wrongpass", func(r *report) any { return r.newestRefusal(refusal.WrongPass) }},
	{"shared_entries", func(r *report) any { return r.ifShared(r.s.shared.Stats().Entries) }},
	{"shared_digest", func(r *report) any { return r.ifShared(r.s.shared.Stats().Digest) }},
	{"shared_drift", func(r *report) any { return r.ifShared(r.s.shared.Stats().Drift) }},
	{"shared_unsaved", func(r *report) any { return r.ifShared(oneIf(r.s.shared.Stats().Unsaved)) }},
	{"go_version", func(*report) any { return runtime.Version() }},
	{"goroutines", func(*report) any { return runtime.NumGoroutine() }},
	{"go_heap_bytes", func(r *report) any { r.memory(); return r.sampled.goHeap.heapBytes }},
	{"go_gc_cpu_ns", func(r *report) any { r.memory(); return r.sampled.goHeap.gcCPUNs }},
	{"go_gc_cycles", func(r *report) any { r.memory(); return r.sampled.goHeap.gcCycles }},
	{"mem_process_limit", func(r *report) any { return ifKnown(r.s.available.Load()) }},
	{"mem_records", func(r *report) any { return r.memory().Used[mem.KindRecord] }},
	{"mem_blobs", func(r *report) any { return r.memory().Used[mem.KindBlob] }},
	{"mem_tables", func(r *report) any { return r.memory().Used[mem.KindTable] }},
	{"mem_tickets", func(r *report) any { return r.memory().Used[mem.KindTimer] }},
	{"mem_nodes", func(r *report) any { return r.memory().Used[mem.KindNode] }},
	{"mem_other", func(r *report) any { return r.memory().Used[mem.KindOther] }},
	{"mem_span_pages", func(r *report) any { return r.memory().Spans }},
	{"mem_free_pages", func(r *report) any { return r.memory().Free }},
	{"mem_resident_pages", func(r *report) any { return r.memory().Resident }},
	{"mem_metadata", func(r *report) any { return r.memory().Metadata }},
	{"mem_returned_total", func(r *report) any { return r.memory().Returned }},
	{"mem_populated_total", func(r *report) any { return r.memory().Populated }},
	{"compacted_bytes", func(r *report) any { return r.s.ks.CompactedBytes() }},
	{"value_compression_enabled", func(r *report) any { return oneIf(r.s.compresses()) }},
	{"value_compression_keys", func(r *report) any { keys, _ := r.s.ks.Compressed(); return keys }},
	{"value_compression_saved_bytes", func(r *report) any { return r.savedBytes() }},
	{"value_compression_dictionaries", func(r *report) any { n, _ := r.s.ks.Dictionaries().Stats(); return n }},
	{"value_compression_trainings", func(r *report) any { _, n := r.s.ks.Dictionaries().Stats(); return n }},
	{"used_memory_uncompressed", func(r *report) any { return r.used() + r.savedBytes() }},
	{"tickets", func(r *report) any { return r.tickets() }},
	{"expire_lag_ms", func(r *report) any { return r.s.eng.ExpireLagMs() }},
	// COMPAT: info-subkeys: the sections that Redis has are those of 7.2.
	{"expired_subkeys", func(r *report) any { return r.counts().ExpiredFields }},
	{"expired_fields", func(r *report) any { return r.counts().ExpiredFields }},
	// COMPAT: info-interest: fields of newer servers are here, not in their sections.
	{"pubsub_clients", func(r *report) any { return r.s.eng.Bus.Clients() }},
	{"watching_clients", func(r *report) any { clients, _ := r.s.ks.Watched(); return clients }},
	{"total_watched_keys", func(r *report) any { _, keys := r.s.ks.Watched(); return keys }},
	{"paused_actions", func(r *report) any { return r.pausedActions() }},
	{"paused_timeout_milliseconds", func(r *report) any { return r.s.eng.PauseLeftMs(r.nowMs) }},
	{"acl_access_denied_tls_cert", func(r *report) any { return r.s.eng.Users.Log.Count(acl.DeniedCertificate) }},
	{"acl_permission_changes", func(r *report) any { return r.s.eng.Users.PermissionChanges() }},
	{"acl_access_denied_db", func(r *report) any { return r.denied(acl.DeniedDatabase) }},
	{"rdb_saves_consecutive_failures", func(r *report) any { return r.files().SaveFailures }},
	{"used_active_time_main_thread", func(r *report) any {
		return strconv.FormatFloat(float64(r.sums().BusyNs+r.sums().SliceNs)/clock.NsPerSec, 'f', 6, 64)
	}},
	// COMPAT: info-cut-off: a field of a newer Redis is here, not in its section.
	{"client_query_buffer_limit_disconnections", func(r *report) any { return r.s.front.Stats().Greedy }},
	{"evicted_scripts", func(r *report) any {
		_, _, evicted := r.s.eng.Scripts.Stats()
		return evicted
	}},
	{"client_output_buffer_limit_disconnections", func(r *report) any { return r.s.front.Stats().Slow }},
	{"disk_available_bytes", (*report).diskAvailable},
	servingField("serving_state", func(s *Server) any { return s.Serving().Reason.String() }),
	servingField("serving_state_ms", func(s *Server) any { return s.Serving().ForMs }),
	servingField("rdb_save_points_enabled", func(s *Server) any { return oneIf(s.files.HasSavePoints()) }),
	{"aof_load_skipped_writes", func(r *report) any { return r.files().SkippedWrites }},
	{"uncertain_writes", func(r *report) any { return r.s.eng.Uncertain() }},
	{"diverged_files_saved", func(r *report) any { return r.s.repl.Diverged().Saved }},
	{"diverged_files_unsaved", func(r *report) any { return r.s.repl.Diverged().Unsaved }},
	{"diverged_last_file", func(r *report) any { return r.s.repl.Diverged().Last }},
	{"diverged_recent_files", func(r *report) any { return strings.Join(r.s.repl.Diverged().Recent, ",") }},
	{"diverged_recent_dir", (*report).divergedDir},
	{"cluster_copy_of", (*report).copyOf},
	{"backup_link", func(r *report) any { return string(r.s.repl.Backup()) }},
	{"backup_point_age_ms", func(r *report) any { return r.s.repl.BackupPointAgeMs() }},
	{"backup_overdue", func(r *report) any { return oneIf(r.s.repl.BackupLate()) }},
	{"slaves_unsynced", func(r *report) any { return strings.Join(r.s.repl.Unsynced(), ",") }},
	{"slaves_too_old", func(r *report) any { return strings.Join(r.s.repl.TooOld(), ",") }},
	// COMPAT: info-link: a field of a newer Redis is here, not in its section.
	linkField("master_current_sync_attempts", func(l repl.MasterLink, _ int64) any { return l.Attempts }),
	linkField("master_total_sync_attempts", func(l repl.MasterLink, _ int64) any { return l.Dialed }),
	linkField("master_sync_last_error", func(l repl.MasterLink, _ int64) any { return l.Reason }),
	linkField("master_sync_last_full_reason", func(l repl.MasterLink, _ int64) any { return l.Why }),
	linkField("replica_diverged", func(l repl.MasterLink, _ int64) any { return oneIf(l.Diverged != "") }),
	linkField("master_link_up_since_seconds", func(l repl.MasterLink, now int64) any { return l.UpMs(now) / clock.MsPerSec }),
	linkField("total_disconnect_time_sec", func(l repl.MasterLink, now int64) any { return l.DownMs(now) / clock.MsPerSec }),
	troubleField("sync_partial_last_err", func(t repl.Trouble) any { return t.Refused.Why }),
	troubleField("sync_partial_last_err_missing_bytes", func(t repl.Trouble) any { return t.Refused.Missing }),
	troubleField("sync_full_failed", func(t repl.Trouble) any { return t.Failed }),
	troubleField("sync_full_last_err", func(t repl.Trouble) any { return t.Failure }),
}

// label returns the text of a directive, or nil if it is not set.
func (r *report) label(directive string) any {
	return r.setting(func(c *config.Config) any {
		if text := c.String(directive); text != "" {
			return text
		}
		return nil
	})
}

// denied returns how many requests the server and its proxy port have denied for a reason.
func (r *report) denied(why acl.Reason) uint64 {
	return r.s.eng.Users.Log.Count(why) + r.s.plain.errors().Denied[why]
}

// newestRefusal returns nil if no application has got an error with the code.
func (r *report) newestRefusal(code refusal.Code) any {
	if value := r.s.eng.Refusals.Newest(code, r.nowMs); value != "" {
		return value
	}
	return nil
}
