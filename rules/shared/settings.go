package shared

import (
	"slices"

	"kvorum/config"
)

// The settings with which a node authenticates to other nodes.
const (
	MasterUser = "masteruser"
	MasterAuth = "masterauth"
)

// settings are the directives that can be shared. Left out are those that describe one node (addresses, files, TLS, priorities),
// those that must change in a certain order or decide what a start loads (min-sync-replicas, appendonly), and requirepass, which is
// the password of the shared user default.
var settings = []string{
	"acllog-max-len", "announce-version", "aof-timestamp-enabled", "appendfsync", "auto-aof-rewrite-min-size", "auto-aof-rewrite-percentage",
	"busy-reply-threshold", "client-output-buffer-limit", "client-query-buffer-limit",
	"cluster-allow-pubsubshard-when-down", "cluster-allow-reads-when-down", "cluster-allow-replica-migration", "cluster-migration-barrier",
	"cluster-node-timeout", "cluster-replica-validity-factor", "cluster-require-full-coverage", "cluster-slot-stats-enabled",
	"commandlog-large-reply-max-len", "commandlog-large-request-max-len", "commandlog-reply-larger-than", "commandlog-request-larger-than",
	"hash-max-listpack-entries", "hash-max-listpack-value", "hll-sparse-max-bytes",
	"latency-monitor-threshold", "latency-tracking", "latency-tracking-info-percentiles",
	"lazyfree-lazy-eviction", "lazyfree-lazy-expire", "lazyfree-lazy-server-del", "lfu-decay-time", "lfu-log-factor",
	"list-compress-depth", "list-max-listpack-size", "loglevel", MasterAuth, MasterUser,
	"maxclients", "maxmemory", "maxmemory-clients", "maxmemory-eviction-tenacity", "maxmemory-policy", "maxmemory-samples",
	"min-replicas-max-lag", "min-replicas-to-write", "min-sync-timeout", "no-appendfsync-on-rewrite", "notify-keyspace-events",
	"proto-max-bulk-len", "rdbcompression", "repl-backlog-disk-size", "repl-backlog-size", "repl-backlog-ttl", "repl-diskless-sync",
	"repl-diskless-sync-delay", "repl-fast-failover", "repl-lag-target",
	"repl-ping-replica-period", "repl-timeout", "replica-read-only", "replica-serve-stale-data", "save",
	"set-max-intset-entries", "set-max-listpack-entries", "set-max-listpack-value", "shutdown-timeout",
	"slowlog-log-slower-than", "slowlog-max-len", "stop-writes-on-bgsave-error", "stream-node-max-bytes", "stream-node-max-entries",
	"tcp-keepalive", "timeout", "tracking-table-max-keys", "value-compression", "zset-max-listpack-entries", "zset-max-listpack-value",
}

// Settings returns the names of the directives that can be shared, sorted.
func Settings() []string { return slices.Clone(settings) }

// SettingName returns the name under which a directive is shared, given any of its names. ok is false if it cannot be shared.
func SettingName(name string) (shared string, ok bool) {
	d, known := config.Lookup(name)
	if !known || !slices.Contains(settings, d.Name) {
		return "", false
	}
	return d.Name, true
}
