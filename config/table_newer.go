package config

// newerRows are directives of Redis and Valkey servers after 7.2, so that the files of these servers start this
// one. It does not need most of them: the log then names a value other than the default. CONFIG GET shows them
// only by name.
//
// COMPAT: config-newer: Redis 7.2 does not start with them.
var newerRows = []Directive{
	// Valkey 8.0
	{Name: "availability-zone", Kind: KindString, Flags: Hidden},
	{Name: "unixsocketgroup", Kind: KindString, Flags: Immutable | EmptyIsUnset | Hidden},
	{Name: "dual-channel-replication-enabled", Kind: KindBool, Flags: Hidden, Default: "no", NoEffect: oneConnection},
	{Name: "extended-redis-compatibility", Kind: KindBool, Flags: Hidden, Default: "no", NoEffect: "the server always answers as Redis does"},
	{Name: "events-per-io-thread", Kind: KindInt, Flags: Hidden, Max: intMax, Default: "2", NoEffect: ownLoops},
	{Name: "prefetch-batch-max-size", Kind: KindInt, Flags: Hidden, Max: 128, Default: "16", Unit: "keys", NoEffect: "every event loop prefetches the keys of a pipeline in batches"},
	{Name: "max-new-connections-per-cycle", Kind: KindInt, Flags: Hidden, Min: 1, Max: 1000, Default: "10", NoEffect: acceptsBeside},
	{Name: "max-new-tls-connections-per-cycle", Kind: KindInt, Flags: Hidden, Min: 1, Max: 1000, Default: "1", NoEffect: acceptsBeside},
	{Name: "cluster-blacklist-ttl", Kind: KindInt, Flags: Hidden, Max: longMax, Default: "60", Unit: "s"},
	{Name: "cluster-announce-client-ipv4", Kind: KindString, Flags: Hidden | EmptyIsUnset, checkSet: checkIPv4},
	{Name: "cluster-announce-client-ipv6", Kind: KindString, Flags: Hidden | EmptyIsUnset, checkSet: checkIPv6},
	{Name: "debug-context", Kind: KindString, Flags: Hidden, NoEffect: "crash reports include no debug context"},
	{Name: "rdb-version-check", Kind: KindEnum, Flags: Hidden, Enum: enumOf("strict", "relaxed"), Default: "strict", NoEffect: "all known RDB versions are loaded, and unknown ones are rejected"},
	{Name: "import-mode", Kind: KindBool, Flags: Hidden, Default: "no"},
	// Valkey 8.1
	{Name: "active-defrag-cycle-us", Kind: KindInt, Flags: Hidden, Max: 100000, Default: "500", Unit: "us", NoEffect: ownAllocator},
	{Name: "cluster-manual-failover-timeout", Kind: KindInt, Flags: Hidden, Min: 1, Max: intMax, Default: "5000", Unit: "ms"},
	{Name: "rdma-port", Kind: KindInt, Flags: Hidden, Max: portMax, Default: "0", NoEffect: noRDMA},
	{Name: "rdma-bind", Kind: KindString, Flags: Hidden | EmptyIsUnset, NoEffect: noRDMA},
	{Name: "rdma-rx-size", Kind: KindMemory, Flags: Hidden, Min: 1 << 16, Max: 1 << 24, Default: "1mb", Unit: "bytes", NoEffect: noRDMA},
	{Name: "rdma-completion-vector", Kind: KindInt, Flags: Hidden, Min: -1, Max: 1024, Default: "-1", NoEffect: noRDMA},
	// Valkey 9
	{Name: "mptcp", Kind: KindBool, Flags: Hidden, Default: "no", NoEffect: onePath},
	{Name: "repl-mptcp", Kind: KindBool, Flags: Hidden, Default: "no", NoEffect: onePath},
	{Name: "tcp-keepalive-probes", Kind: KindInt, Flags: Hidden, Min: 1, Max: 127, Default: "3", NoEffect: "a connection is considered dead after three probes"},
	{Name: "tls-auth-clients-user", Kind: KindEnum, Flags: Hidden, Enum: []EnumValue{{"off", 0}, {"CN", 1}, {"URI", 2}}, Default: "off"},
	{Name: "tls-auto-reload-interval", Kind: KindInt, Flags: Hidden, Max: intMax, Default: "0", Unit: "s", NoEffect: "changed certificates are always reloaded"},
	{Name: "cluster-announce-client-port", Kind: KindInt, Flags: Hidden, Max: portMax, Default: "0"},
	{Name: "cluster-announce-client-tls-port", Kind: KindInt, Flags: Hidden, Max: portMax, Default: "0"},
	{Name: "cluster-config-save-behavior", Kind: KindEnum, Flags: Hidden, Enum: enumOf("sync", "best-effort"), Default: "sync", NoEffect: "a node that cannot write nodes.conf always keeps running and retries"},
	{Name: "hash-seed", Kind: KindString, Flags: Immutable | Hidden, NoEffect: "the hash seed is random at every startup"},
	{Name: "slot-migration-max-failover-repl-bytes", Kind: KindMemory, Flags: Hidden, Min: -1, Max: longMax, Default: "0", Unit: "bytes", NoEffect: ownSlotMoves},
	{Name: "min-io-threads-avoid-copy-reply", Kind: KindInt, Flags: Hidden, Max: intMax, Default: "7", NoEffect: ownLoops},
	{Name: "min-string-size-avoid-copy-reply", Kind: KindInt, Flags: Hidden, Max: intMax, Default: "16384", Unit: "bytes", NoEffect: ownLoops},
	{Name: "min-string-size-avoid-copy-reply-threaded", Kind: KindInt, Flags: Hidden, Max: intMax, Default: "65536", Unit: "bytes", NoEffect: ownLoops},
	{Name: "io-threads-always-active", Kind: KindBool, Flags: Hidden, Default: "no", NoEffect: ownLoops},
	{Name: "cluster-message-gossip-perc", Kind: KindInt, Flags: Hidden, Min: 1, Max: 100, Default: "10", Unit: "%", NoEffect: "the amount of gossip follows from the size of the cluster"},
	// Redis 8
	{Name: "lua-enable-deprecated-api", Newer: "lua-enable-insecure-api", Kind: KindBool, Flags: Immutable | Hidden, Default: "no", NoEffect: "scripts never have getfenv, setfenv and newproxy"},
	{Name: "lazyexpire-nested-arbitrary-keys", Kind: KindBool, Flags: Hidden, Default: "yes", NoEffect: "commands that come across expired keys may delete them, also in a transaction or script"},
	{Name: "slowlog-entry-max-argc", Kind: KindInt, Flags: Hidden, Min: 2, Max: intMax, Default: "32", Unit: "arguments"},
	{Name: "slowlog-entry-max-string-len", Kind: KindMemory, Flags: Hidden, Min: 1, Max: longMax, Default: "128", Unit: "bytes"},
	{Name: "aof-load-corrupt-tail-max-size", Kind: KindInt, Flags: Hidden, Max: longMax, Default: "0", Unit: "bytes"},
	{Name: "repl-rdb-channel", Kind: KindBool, Flags: Hidden, Default: "yes", NoEffect: oneConnection},
	{Name: "key-memory-histograms", Kind: KindBool, Flags: Hidden, Default: "no", NoEffect: "INFO has no histograms of key sizes; use kvorum cli --memkeys"},
	{Name: "array-slice-size", Kind: KindInt, Flags: Hidden, Min: 256, Max: 65536, Default: "4096", NoEffect: noArrays},
	{Name: "array-sparse-kmax", Kind: KindInt, Flags: Hidden, Max: 256, Default: "10", NoEffect: noArrays},
	{Name: "array-sparse-kmin", Kind: KindInt, Flags: Hidden, Max: 256, Default: "5", NoEffect: noArrays},
	{Name: "vset-force-single-threaded-execution", Kind: KindBool, Flags: Hidden, Default: "no", NoEffect: "vector sets are not supported"},
	{Name: "replica-full-sync-buffer-limit", Kind: KindMemory, Flags: Hidden, Max: longMax, Default: "0", Unit: "bytes", NoEffect: "the master buffers the stream during a full resync, see client-output-buffer-limit and repl-backlog-disk-size"},
	{Name: "cluster-compatibility-sample-ratio", Kind: KindInt, Flags: Hidden, Max: 100, Default: "0", Unit: "%", NoEffect: "no statistics are kept of commands that a cluster would refuse"},
	{Name: "lookahead", Kind: KindInt, Flags: Hidden, Min: 1, Max: intMax, Default: "16", Unit: "requests", NoEffect: "every event loop prefetches the keys of a pipeline in batches"},
	{Name: "stream-idmp-duration", Kind: KindInt, Flags: Hidden, Min: 1, Max: 86400, Default: "100", Unit: "s"},
	{Name: "stream-idmp-maxsize", Kind: KindInt, Flags: Hidden, Min: 1, Max: 10000, Default: "100", Unit: "requests"},
	{Name: "cluster-slot-migration-write-pause-timeout", Kind: KindInt, Flags: Hidden, Max: longMax, Default: "10000", Unit: "ms", NoEffect: ownSlotMoves},
	{Name: "cluster-slot-migration-handoff-max-lag-bytes", Kind: KindMemory, Flags: Hidden, Max: longMax, Default: "1mb", Unit: "bytes", NoEffect: ownSlotMoves},
	{Name: "cluster-slot-migration-sync-buffer-drain-timeout", Kind: KindInt, Flags: Hidden, Max: longMax, Default: "60000", Unit: "ms", NoEffect: ownSlotMoves},
	{Name: "cluster-slot-migration-max-archived-tasks", Kind: KindInt, Flags: Hidden, Min: 1, Max: intMax, Default: "32", Unit: "moves", NoEffect: "cluster-slot-migration-log-max-len sets how many finished migrations are kept"},

	// Redis 8.10
	{Name: "cluster-bus-port-protected-mode", Kind: KindBool, Flags: Hidden, Default: "no"},
}

// Reasons that several of newerRows share.
const (
	acceptsBeside = "new connections are accepted concurrently with requests"
	oneConnection = "snapshot and stream share one connection, and the master buffers the stream once for all replicas"
	noArrays      = "arrays are not supported"
	noRDMA        = "RDMA is not supported"
	onePath       = "Multipath TCP is not supported"
	ownSlotMoves  = "slot migration has its own rules, see CLUSTER MIGRATESLOTS"
)
