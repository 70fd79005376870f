package config

import "math"

// Why a directive has no effect. The texts are for the log and for COMPAT.md:
// they follow "has no effect: ".
const (
	alwaysFollows = "a replica always keeps running after a disk error"
	alwaysSane    = "loaded and restored data is always fully validated"
	besideData    = "a full resync needs no RDB file, and the old dataset is freed in the background"
	goCiphers     = "the server always chooses among the client's ciphers"
	noDHParams    = "only elliptic-curve key exchange is offered"
	goSessions    = "resumption uses session tickets, which clients store"
	noMemoryTest  = "crash reports run no memory test; use kvorum server --test-memory"
	noForkBug     = "the only warning it suppresses is about fork, and the server never forks"
	ownAllocator  = "memory comes from the server's own arenas, not from jemalloc"
	ownTables     = "hash tables grow one bucket at a time and need no rehashing"
	besideLoading = "clients always get replies during loading"
	ownLoops      = "every event loop does the I/O of its own connections"
	noCPULists    = "there are no such threads or processes; server_cpulist covers all work"
	ownFreeing    = "large values and flushed data are always freed in the background"
	ownRhythm     = "background tasks have their own schedule"
	noAssertions  = "assertions are selected at build time"
	byBytes       = "strings are compared bytewise"
)

// Ranges of C types that bound many directives.
const (
	intMin  = math.MinInt32
	intMax  = math.MaxInt32
	uintMax = math.MaxUint32
	longMax = math.MaxInt64
	maxUint = math.MaxUint64
)

// networkRows: listening, connections, protocol.
var networkRows = []Directive{
	{Name: "bind", Kind: KindBind, Flags: MultiArg, Default: "* -::*"},
	{Name: "bind-source-addr", Kind: KindString, Flags: EmptyIsUnset},
	{Name: "protected-mode", Kind: KindBool, Default: "yes"},
	{Name: "enable-protected-configs", Kind: KindEnum, Flags: Immutable, Enum: protectedActions, Default: "no"},
	{Name: "enable-debug-command", Kind: KindEnum, Flags: Immutable, Enum: protectedActions, Default: "no"},
	{Name: "enable-module-command", Kind: KindEnum, Flags: Immutable, Enum: protectedActions, Default: "no"},
	{Name: "port", Kind: KindInt, Max: portMax, Default: "6379"},
	{Name: "tcp-backlog", Kind: KindInt, Flags: Immutable, Max: intMax, Default: "511", Unit: "connections"},
	{Name: "unixsocket", Kind: KindString, Flags: Immutable | EmptyIsUnset},
	{Name: "unixsocketperm", Kind: KindOctal, Flags: Immutable | Unsigned, Max: 0o777, Default: "0", Unit: "octal mode"},
	{Name: "timeout", Kind: KindInt, Max: intMax, Default: "0", Unit: "s"},
	{Name: "tcp-keepalive", Kind: KindInt, Max: intMax, Default: "300", Unit: "s"},
	{Name: "socket-mark-id", Kind: KindInt, Flags: Immutable | Unsigned, Max: uintMax, Default: "0"},
	{Name: "maxclients", Kind: KindInt, Flags: Unsigned, Min: 1, Max: uintMax, Default: "10000", Unit: "connections"},
	{Name: "io-threads", Kind: KindInt, Flags: Immutable, Min: 1, Max: 128, Default: "1", Unit: "event loops"},
	{Name: "servers-per-host", Kind: KindInt, Flags: Immutable, Min: 1, Max: 1024, Default: "1", Unit: "servers"},
	{Name: "io-threads-do-reads", Kind: KindBool, Flags: Immutable, Default: "no", NoEffect: ownLoops},
	{Name: "io-uring", Kind: KindEnum, Flags: Immutable, Enum: ioUringModes, Default: "auto"},
	{Name: "proto-max-bulk-len", Kind: KindMemory, Min: 1 << 20, Max: longMax, Default: "512mb", Unit: "bytes"},
	{Name: "client-query-buffer-limit", Kind: KindMemory, Flags: Unsigned, Min: 1 << 20, Max: longMax, Default: "1gb", Unit: "bytes"},
	{Name: "client-output-buffer-limit", Kind: KindOutputLimits, Flags: MultiArg, Unit: "bytes, bytes, s",
		Default: "normal 0 0 0 slave 256mb 64mb 60 pubsub 32mb 8mb 60"},
	{Name: "maxmemory-clients", Kind: KindMemoryOrPercent, Min: -100, Max: longMax, Default: "0", Unit: "bytes or %"},
}

// tlsRows: encrypted connections.
var tlsRows = []Directive{
	{Name: "tls-port", Kind: KindInt, Max: portMax, Default: "0"},
	{Name: "tls-cert-file", Kind: KindString, Flags: EmptyIsUnset | Volatile},
	{Name: "tls-key-file", Kind: KindString, Flags: EmptyIsUnset | Volatile},
	{Name: "tls-key-file-pass", Kind: KindString, Flags: Sensitive | EmptyIsUnset},
	{Name: "tls-client-cert-file", Kind: KindString, Flags: EmptyIsUnset | Volatile},
	{Name: "tls-client-key-file", Kind: KindString, Flags: EmptyIsUnset | Volatile},
	{Name: "tls-client-key-file-pass", Kind: KindString, Flags: Sensitive | EmptyIsUnset},
	{Name: "tls-dh-params-file", Kind: KindString, Flags: EmptyIsUnset | Volatile, NoEffect: noDHParams},
	{Name: "tls-ca-cert-file", Kind: KindString, Flags: EmptyIsUnset | Volatile},
	{Name: "tls-ca-cert-dir", Kind: KindString, Flags: EmptyIsUnset | Volatile},
	{Name: "tls-auth-clients", Kind: KindEnum, Enum: authClients, Default: "yes"},
	{Name: "tls-replication", Kind: KindBool, Default: "no"},
	{Name: "tls-cluster", Kind: KindBool, Default: "no"},
	{Name: "tls-protocols", Kind: KindString, Flags: EmptyIsUnset},
	{Name: "tls-ciphers", Kind: KindString, Flags: EmptyIsUnset},
	{Name: "tls-ciphersuites", Kind: KindString, Flags: EmptyIsUnset},
	{Name: "tls-prefer-server-ciphers", Kind: KindBool, Default: "no", NoEffect: goCiphers},
	{Name: "tls-session-caching", Kind: KindBool, Default: "yes"},
	{Name: "tls-session-cache-size", Kind: KindInt, Max: intMax, Default: "20480", Unit: "sessions", NoEffect: goSessions},
	{Name: "tls-session-cache-timeout", Kind: KindInt, Max: intMax, Default: "300", Unit: "s"},
}

// generalRows: process, log, security.
var generalRows = []Directive{
	{Name: "daemonize", Kind: KindBool, Flags: Immutable, Default: "no"},
	{Name: "supervised", Kind: KindEnum, Flags: Immutable, Enum: supervisors, Default: "no"},
	{Name: "pidfile", Kind: KindString, Flags: Immutable | EmptyIsUnset},
	{Name: "loglevel", Kind: KindEnum, Enum: logLevels, Default: "notice"},
	{Name: "log-format", Kind: KindEnum, Enum: logFormats, Default: "legacy"},
	{Name: "log-timestamp-format", Kind: KindEnum, Enum: logTimeFormats, Default: "legacy"},
	{Name: "logfile", Kind: KindString, Flags: Immutable},
	{Name: "syslog-enabled", Kind: KindBool, Flags: Immutable, Default: "no"},
	{Name: "syslog-ident", Kind: KindString, Flags: Immutable, Default: "redis"},
	{Name: "syslog-facility", Kind: KindEnum, Flags: Immutable, Enum: syslogFacilities, Default: "local0"},
	{Name: "crash-log-enabled", Kind: KindBool, Default: "yes"},
	{Name: "crash-memcheck-enabled", Kind: KindBool, Default: "yes", NoEffect: noMemoryTest},
	{Name: "use-exit-on-panic", Kind: KindBool, Flags: Hidden, Default: "no"},
	{Name: "watchdog-period", Kind: KindInt, Flags: Hidden, Max: intMax, Default: "0", Unit: "ms", clamp: clampWatchdog},
	{Name: "databases", Kind: KindInt, Flags: Immutable, Min: 1, Max: intMax, Default: "16"},
	{Name: "announce-version", Kind: KindString, Default: "7.2.4", check: checkVersion},
	{Name: "always-show-logo", Kind: KindBool, Flags: Immutable, Default: "no"},
	{Name: "set-proc-title", Kind: KindBool, Flags: Immutable, Default: "yes"},
	{Name: "proc-title-template", Kind: KindString, Default: "{title} {listen-addr} {server-mode}", check: checkTitleTemplate},
	{Name: "locale-collate", Kind: KindString, check: checkLocale, NoEffect: byBytes},
	{Name: "ignore-warnings", Kind: KindString, NoEffect: noForkBug},
	{Name: "requirepass", Kind: KindString, Flags: Sensitive | EmptyIsUnset | Binary},
	{Name: "aclfile", Kind: KindString, Flags: Immutable},
	{Name: "acllog-max-len", Kind: KindInt, Max: longMax, Default: "128", Unit: "entries"},
	{Name: "acl-pubsub-default", Kind: KindEnum, Enum: aclPubsubDefaults, Default: "resetchannels"},
	{Name: "hz", Kind: KindInt, Max: intMax, Default: "10", Unit: "1/s", clamp: clampHz, NoEffect: ownRhythm},
	{Name: "dynamic-hz", Kind: KindBool, Default: "yes", NoEffect: ownRhythm},
	{Name: "busy-reply-threshold", Alias: "lua-time-limit", Kind: KindInt, Max: longMax, Default: "5000", Unit: "ms"},
	{Name: "slowlog-log-slower-than", Newer: "commandlog-execution-slower-than", Kind: KindInt, Min: -1, Max: longMax, Default: "10000", Unit: "us"},
	{Name: "slowlog-max-len", Newer: "commandlog-slow-execution-max-len", Kind: KindInt, Max: longMax, Default: "128", Unit: "entries"},
	{Name: "commandlog-request-larger-than", Kind: KindInt, Min: -1, Max: longMax, Default: "1048576", Unit: "bytes"},
	{Name: "commandlog-large-request-max-len", Kind: KindInt, Max: longMax, Default: "128", Unit: "entries"},
	{Name: "commandlog-reply-larger-than", Kind: KindInt, Min: -1, Max: longMax, Default: "1048576", Unit: "bytes"},
	{Name: "commandlog-large-reply-max-len", Kind: KindInt, Max: longMax, Default: "128", Unit: "entries"},
	{Name: "latency-tracking", Kind: KindBool, Default: "yes"},
	{Name: "latency-tracking-info-percentiles", Kind: KindPercentiles, Flags: MultiArg, Default: "50 99 99.9", Unit: "%"},
	{Name: "metrics-port", Kind: KindInt, Max: portMax, Default: "0"},
	{Name: "metrics-bind", Kind: KindString, Flags: EmptyIsUnset},
	{Name: "latency-monitor-threshold", Kind: KindInt, Max: longMax, Default: "0", Unit: "ms"},
	{Name: "notify-keyspace-events", Kind: KindNotifyEvents},
	{Name: "shutdown-timeout", Kind: KindInt, Max: intMax, Default: "10", Unit: "s"},
	{Name: "shutdown-on-sigint", Kind: KindEnumSet, Flags: MultiArg, Enum: shutdownWords, ownWords: 2, Default: "default", valid: validShutdown},
	{Name: "shutdown-on-sigterm", Kind: KindEnumSet, Flags: MultiArg, Enum: shutdownWords, ownWords: 2, Default: "default", valid: validShutdown},
	{Name: "oom-score-adj", Kind: KindEnum, Enum: oomScoreModes, Default: "no"},
	{Name: "oom-score-adj-values", Kind: KindOOMValues, Flags: MultiArg, Default: "0 200 800"},
	{Name: "disable-thp", Kind: KindBool, Flags: Immutable, Default: "yes"},
	{Name: "server_cpulist", Newer: "server-cpulist", Kind: KindString, Flags: Immutable | EmptyIsUnset},
	{Name: "bio_cpulist", Newer: "bio-cpulist", Kind: KindString, Flags: Immutable | EmptyIsUnset, NoEffect: noCPULists},
	{Name: "aof_rewrite_cpulist", Newer: "aof-rewrite-cpulist", Kind: KindString, Flags: Immutable | EmptyIsUnset, NoEffect: noCPULists},
	{Name: "bgsave_cpulist", Newer: "bgsave-cpulist", Kind: KindString, Flags: Immutable | EmptyIsUnset, NoEffect: noCPULists},
	{Name: "tracking-table-max-keys", Kind: KindInt, Flags: Unsigned, Max: longMax, Default: "1000000", Unit: "keys"},
	// Directives of Valkey 8 that its test suite puts into every file.
	{Name: "enable-debug-assert", Kind: KindBool, Flags: Immutable | Hidden, Default: "no", NoEffect: noAssertions},
	{Name: "hide-user-data-from-log", Kind: KindBool, Flags: Hidden, Default: "yes"},
}

// limitRows: memory policy and lazy freeing.
var limitRows = []Directive{
	{Name: "maxmemory", Kind: KindMemory, Flags: Unsigned, Max: maxUint, Default: "0", Unit: "bytes"},
	{Name: "maxmemory-policy", Kind: KindEnum, Enum: evictionPolicies, ownWords: 2, Default: "noeviction"},
	{Name: "maxmemory-samples", Kind: KindInt, Min: 1, Max: intMax, Default: "5", Unit: "keys"},
	{Name: "maxmemory-eviction-tenacity", Kind: KindInt, Max: 100, Default: "10"},
	{Name: "replica-ignore-maxmemory", Alias: "slave-ignore-maxmemory", Kind: KindBool, Default: "yes"},
	{Name: "active-expire-effort", Kind: KindInt, Min: 1, Max: 10, Default: "1", NoEffect: "keys are always removed as they expire"},
	{Name: "lfu-log-factor", Kind: KindInt, Max: intMax, Default: "10"},
	{Name: "lfu-decay-time", Kind: KindInt, Max: intMax, Default: "1", Unit: "min"},
	{Name: "lazyfree-lazy-eviction", Kind: KindBool, Default: "no"},
	{Name: "lazyfree-lazy-expire", Kind: KindBool, Default: "no"},
	{Name: "lazyfree-lazy-server-del", Kind: KindBool, Default: "no"},
	{Name: "lazyfree-lazy-user-del", Kind: KindBool, Default: "no", NoEffect: ownFreeing},
	{Name: "lazyfree-lazy-user-flush", Kind: KindBool, Default: "no", NoEffect: ownFreeing},
	{Name: "activerehashing", Kind: KindBool, Default: "yes", NoEffect: ownTables},
	{Name: "jemalloc-bg-thread", Kind: KindBool, Default: "yes", NoEffect: ownAllocator},
	{Name: "activedefrag", Kind: KindBool, Default: "no", NoEffect: ownAllocator},
	{Name: "active-defrag-ignore-bytes", Kind: KindMemory, Flags: Unsigned, Min: 1, Max: longMax, Default: "100mb", Unit: "bytes", NoEffect: ownAllocator},
	{Name: "active-defrag-threshold-lower", Kind: KindInt, Max: 1000, Default: "10", Unit: "%", NoEffect: ownAllocator},
	{Name: "active-defrag-threshold-upper", Kind: KindInt, Max: 1000, Default: "100", Unit: "%", NoEffect: ownAllocator},
	{Name: "active-defrag-cycle-min", Kind: KindInt, Min: 1, Max: 99, Default: "1", Unit: "%", NoEffect: ownAllocator},
	{Name: "active-defrag-cycle-max", Kind: KindInt, Min: 1, Max: 99, Default: "25", Unit: "%", NoEffect: ownAllocator},
	{Name: "active-defrag-max-scan-fields", Kind: KindInt, Min: 1, Max: longMax, Default: "1000", NoEffect: ownAllocator},
}

// dataRows: encodings of collections.
var dataRows = []Directive{
	{Name: "hash-max-listpack-entries", Alias: "hash-max-ziplist-entries", Kind: KindInt, Flags: Unsigned, Max: longMax, Default: "512", Unit: "fields"},
	{Name: "hash-max-listpack-value", Alias: "hash-max-ziplist-value", Kind: KindMemory, Flags: Unsigned, Max: longMax, Default: "64", Unit: "bytes"},
	{Name: "list-max-listpack-size", Alias: "list-max-ziplist-size", Kind: KindInt, Min: intMin, Max: intMax, Default: "-2", Unit: "elements; -1..-5 for 4..64 KB"},
	{Name: "list-compress-depth", Kind: KindInt, Max: intMax, Default: "0", Unit: "nodes"},
	{Name: "set-max-intset-entries", Kind: KindInt, Flags: Unsigned, Max: longMax, Default: "512", Unit: "members"},
	{Name: "set-max-listpack-entries", Kind: KindInt, Flags: Unsigned, Max: longMax, Default: "128", Unit: "members"},
	{Name: "set-max-listpack-value", Kind: KindInt, Flags: Unsigned, Max: longMax, Default: "64", Unit: "bytes"},
	{Name: "zset-max-listpack-entries", Alias: "zset-max-ziplist-entries", Kind: KindInt, Flags: Unsigned, Max: longMax, Default: "128", Unit: "members"},
	{Name: "zset-max-listpack-value", Alias: "zset-max-ziplist-value", Kind: KindMemory, Flags: Unsigned, Max: longMax, Default: "64", Unit: "bytes"},
	{Name: "hll-sparse-max-bytes", Kind: KindMemory, Flags: Unsigned, Max: longMax, Default: "3000", Unit: "bytes"},
	{Name: "stream-node-max-bytes", Kind: KindMemory, Flags: Unsigned, Max: longMax, Default: "4096", Unit: "bytes"},
	{Name: "stream-node-max-entries", Kind: KindInt, Max: longMax, Default: "100", Unit: "entries"},
}
