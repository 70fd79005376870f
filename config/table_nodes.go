package config

// backlogBytesMin is the least that CONFIG SET gives the replication backlog.
const backlogBytesMin = 16 << 10

// olderServers are the values of compatible-with. The numbers are those of View.CompatibleWith.
var olderServers = []EnumValue{{"newest", 0}, {"7.0", 700}, {"7.2", 702}}

// persistenceRows: RDB, AOF and where files go.
var persistenceRows = []Directive{
	{Name: "dir", Kind: KindDir, Flags: Protected | DenyLoading},
	{Name: "save", Kind: KindSave, Flags: MultiArg, Default: "3600 1 300 100 60 10000", Unit: "s, changes"},
	{Name: "dbfilename", Kind: KindString, Flags: Protected, Default: "dump.rdb", check: checkDBFilename},
	{Name: "stop-writes-on-bgsave-error", Kind: KindBool, Default: "yes"},
	{Name: "rdbcompression", Kind: KindBool, Default: "yes"},
	{Name: "rdbchecksum", Kind: KindBool, Flags: Immutable, Default: "yes"},
	{Name: "sanitize-dump-payload", Kind: KindEnum, Enum: sanitizeModes, Default: "no", NoEffect: alwaysSane},
	{Name: "rdb-version", Kind: KindInt, Min: 9, Max: 80, Default: "10", valid: validRDBVersion},
	{Name: "compatible-with", Kind: KindEnum, Enum: olderServers, Default: "newest"},
	{Name: "rdb-skip-unreadable-keys", Kind: KindBool, Default: "no"},
	{Name: "rdb-drop-search-indexes", Kind: KindBool, Default: "no"},
	{Name: "value-compression", Kind: KindBool, Default: "no"},
	{Name: "debug-value-compression", Kind: KindBool, Flags: Hidden, Default: "no"},
	{Name: "rdb-del-sync-files", Kind: KindBool, Default: "no", NoEffect: besideData},
	{Name: "rdb-save-incremental-fsync", Kind: KindBool, Default: "yes"},
	{Name: "rdb-key-save-delay", Kind: KindInt, Flags: Hidden, Min: intMin, Max: intMax, Default: "0", Unit: "us"},
	{Name: "key-load-delay", Kind: KindInt, Flags: Hidden, Min: intMin, Max: intMax, Default: "0", Unit: "us"},
	{Name: "loading-process-events-interval-bytes", Kind: KindInt, Flags: Hidden, Min: 1024, Max: intMax, Default: "2097152", Unit: "bytes", NoEffect: besideLoading},
	{Name: "appendonly", Kind: KindBool, Flags: DenyLoading, Default: "no"},
	{Name: "appendfilename", Kind: KindString, Flags: Immutable, Default: "appendonly.aof", check: checkAppendFilename},
	{Name: "appenddirname", Kind: KindString, Flags: Immutable, Default: "appendonlydir", check: checkAppendDirname},
	{Name: "appendfsync", Kind: KindEnum, Enum: fsyncModes, Default: "everysec"},
	{Name: "no-appendfsync-on-rewrite", Kind: KindBool, Default: "no"},
	{Name: "auto-aof-rewrite-percentage", Kind: KindInt, Max: intMax, Default: "100", Unit: "%"},
	{Name: "auto-aof-rewrite-min-size", Kind: KindMemory, Max: longMax, Default: "64mb", Unit: "bytes"},
	{Name: "aof-rewrite-incremental-fsync", Kind: KindBool, Default: "yes"},
	{Name: "aof-load-truncated", Kind: KindBool, Default: "yes"},
	{Name: "aof-use-rdb-preamble", Kind: KindBool, Default: "yes"},
	{Name: "aof-timestamp-enabled", Kind: KindBool, Default: "no"},
	{Name: "aof-disable-auto-gc", Kind: KindBool, Flags: Hidden, Default: "no"},
}

// replicationRows: masters and replicas.
var replicationRows = []Directive{
	{Name: "replicaof", Alias: "slaveof", Kind: KindReplicaOf, Flags: Immutable | MultiArg},
	{Name: "masterauth", Newer: "primaryauth", Kind: KindString, Flags: Sensitive | EmptyIsUnset | Binary},
	{Name: "masteruser", Newer: "primaryuser", Kind: KindString, Flags: Sensitive | EmptyIsUnset},
	{Name: "replica-keep-data-over-empty-master", Kind: KindBool, Default: "yes"},
	{Name: "replica-diverged-files", Kind: KindInt, Max: intMax, Default: "8"},
	{Name: "replica-diverged-size", Kind: KindMemory, Max: longMax, Default: "64mb", Unit: "bytes"},
	{Name: "replica-serve-stale-data", Alias: "slave-serve-stale-data", Kind: KindBool, Default: "yes"},
	{Name: "replica-read-only", Alias: "slave-read-only", Kind: KindBool, Default: "yes"},
	{Name: "replica-lazy-flush", Alias: "slave-lazy-flush", Kind: KindBool, Default: "no", NoEffect: besideData},
	{Name: "replica-priority", Alias: "slave-priority", Kind: KindInt, Max: intMax, Default: "100"},
	{Name: "replica-announced", Kind: KindBool, Default: "yes"},
	{Name: "replica-announce-ip", Alias: "slave-announce-ip", Kind: KindString, Flags: EmptyIsUnset},
	{Name: "replica-announce-port", Alias: "slave-announce-port", Kind: KindInt, Max: portMax, Default: "0"},
	{Name: "replica-ignore-disk-write-errors", Kind: KindBool, Default: "no", NoEffect: alwaysFollows},
	{Name: "repl-diskless-sync", Kind: KindBool, Default: "yes"},
	{Name: "repl-diskless-sync-delay", Kind: KindInt, Max: intMax, Default: "5", Unit: "s"},
	{Name: "repl-diskless-sync-max-replicas", Kind: KindInt, Max: intMax, Default: "0"},
	{Name: "repl-diskless-load", Kind: KindEnum, Flags: DenyLoading, Enum: disklessLoads, Default: "disabled", ownWords: 2},
	{Name: "repl-ping-replica-period", Alias: "repl-ping-slave-period", Kind: KindInt, Min: 1, Max: intMax, Default: "10", Unit: "s"},
	{Name: "repl-timeout", Kind: KindInt, Min: 1, Max: intMax, Default: "60", Unit: "s"},
	{Name: "repl-disable-tcp-nodelay", Kind: KindBool, Default: "no"},
	{Name: "repl-backlog-disk-size", Kind: KindMemory, Max: longMax, Default: "0", Unit: "bytes"},
	{Name: "repl-backlog-size", Kind: KindMemory, Min: 1, floor: backlogBytesMin, Max: longMax, Default: "1mb", Unit: "bytes"},
	{Name: "repl-backlog-ttl", Kind: KindInt, Max: longMax, Default: "3600", Unit: "s"},
	{Name: "repl-fast-failover", Kind: KindBool, Default: "no"},
	{Name: "repl-lag-target", Kind: KindInt, Max: intMax, Default: "0", Unit: "s"},
	{Name: "min-replicas-to-write", Alias: "min-slaves-to-write", Kind: KindInt, Max: intMax, Default: "0"},
	{Name: "min-replicas-max-lag", Alias: "min-slaves-max-lag", Kind: KindInt, Max: intMax, Default: "10", Unit: "s"},
	{Name: "min-sync-replicas", Kind: KindInt, Max: syncReplicasMax, Default: "0"},
	{Name: "min-sync-timeout", Kind: KindInt, Min: 100, Max: intMax, Default: "2000", Unit: "ms"},
	{Name: "min-sync-restart-wait", Kind: KindInt, Max: intMax, Default: "0", Unit: "s"},
	{Name: "min-sync-lease", Kind: KindInt, Flags: Immutable, Max: syncLeaseMax, Default: "500", Unit: "ms"},
	{Name: "min-sync-file", Kind: KindString, Flags: Immutable, Default: ""},
	{Name: "min-sync-witness", Kind: KindString, Flags: EmptyIsUnset},
	{Name: "witness", Kind: KindBool, Flags: Immutable, Default: "no"},
	{Name: "propagation-error-behavior", Kind: KindEnum, Enum: propagationErrors, Default: "ignore"},
}

const (
	syncReplicasMax = 64   // largest min-sync-replicas
	syncLeaseMax    = 2000 // largest min-sync-lease in ms: an election waits for the lease to end
)

// clusterRows: Redis Cluster.
var clusterRows = []Directive{
	{Name: "cluster-enabled", Kind: KindBool, Flags: Immutable, Default: "no"},
	{Name: "cluster-config-file", Kind: KindString, Flags: Immutable, Default: "nodes.conf"},
	{Name: "cluster-databases", Kind: KindInt, Flags: Immutable, Min: 1, Max: 4096, Default: "1"}, // each one takes half a megabyte
	{Name: "cluster-node-timeout", Kind: KindInt, Max: longMax, Default: "15000", Unit: "ms"},
	{Name: "cluster-ping-interval", Kind: KindInt, Flags: Hidden, Max: longMax, Default: "0", Unit: "ms"},
	{Name: "cluster-port", Kind: KindInt, Flags: Immutable, Max: portMax, Default: "0"},
	{Name: "cluster-slot-stats-enabled", Kind: KindEnumSet, Flags: MultiArg, Enum: slotStats, Default: "no"},
	{Name: "cluster-physical-host", Kind: KindString, Flags: EmptyIsUnset, check: checkPhysicalHost},
	{Name: "cluster-site", Kind: KindString, Flags: EmptyIsUnset, check: checkSite},
	{Name: "cluster-spread-delay", Kind: KindInt, Max: intMax, Default: "0", Unit: "s"},
	{Name: "cluster-spread-first-delay", Kind: KindInt, Max: intMax, Default: "0", Unit: "s"},
	{Name: "cluster-plain-port", Kind: KindInt, Flags: Immutable, Max: portMax, Default: "0"},
	{Name: "cluster-replica-validity-factor", Alias: "cluster-slave-validity-factor", Kind: KindInt, Max: intMax, Default: "10"},
	{Name: "cluster-replica-no-failover", Alias: "cluster-slave-no-failover", Kind: KindBool, Default: "no"},
	{Name: "cluster-migration-barrier", Kind: KindInt, Max: intMax, Default: "1", Unit: "replicas"},
	{Name: "cluster-allow-replica-migration", Kind: KindBool, Default: "yes"},
	{Name: "cluster-require-full-coverage", Kind: KindBool, Default: "yes"},
	{Name: "cluster-allow-reads-when-down", Kind: KindBool, Default: "no"},
	{Name: "cluster-allow-pubsubshard-when-down", Kind: KindBool, Default: "yes"},
	{Name: "cluster-link-sendbuf-limit", Kind: KindMemory, Flags: Unsigned, Max: maxUint, Default: "0", Unit: "bytes"},
	{Name: "cluster-slot-migration-log-max-len", Kind: KindInt, Max: intMax, Default: "1000", Unit: "moves"},
	{Name: "cluster-announce-ip", Kind: KindString, Flags: EmptyIsUnset, check: checkAnnouncedIP},
	{Name: "cluster-announce-hostname", Kind: KindString, Flags: EmptyIsUnset, check: checkHostname},
	{Name: "cluster-announce-human-nodename", Kind: KindString, Flags: EmptyIsUnset, check: checkNodename},
	{Name: "cluster-announce-port", Kind: KindInt, Max: portMax, Default: "0"},
	{Name: "cluster-announce-tls-port", Kind: KindInt, Max: portMax, Default: "0"},
	{Name: "cluster-announce-bus-port", Kind: KindInt, Max: portMax, Default: "0"},
	{Name: "cluster-preferred-endpoint-type", Kind: KindEnum, Enum: endpointTypes, Default: "ip"},
}
