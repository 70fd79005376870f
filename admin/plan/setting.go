package plan

import (
	"slices"
	"strings"

	"kvorum/base/num"
)

// connectionLimits are the settings at which a server closes connections.
var connectionLimits = []string{"maxmemory-clients", "client-output-buffer-limit", "client-query-buffer-limit", "proto-max-bulk-len", "timeout", "repl-timeout"}

// Setting returns the ways in which a valid value can lose data, lock clients out or break replication on any server. name is in lower
// case. No finding does not mean that the value is harmless: see also Limit.
func Setting(name, value string) (fs Findings) {
	value = strings.ToLower(value)
	is := func(names ...string) bool { return slices.Contains(names, name) }
	hasty := strings.Contains(value, "nosave") || strings.Contains(value, "force") || strings.Contains(value, "now")
	switch {
	case is("masterauth", "masteruser", "primaryauth", "primaryuser"):
		fs.add("risk.masterauth")
	case is("port", "bind", "protected-mode"), strings.HasPrefix(name, "tls-"), strings.Contains(name, "-announce-"):
		fs.add("risk.address", name)
	case is("appendonly") && value == "no":
		fs.add("risk.aof.off")
	case is("appendonly"):
		fs.add("risk.aof.on")
	case is("save") && value == "", is("appendfsync") && value != "always", strings.HasPrefix(name, "shutdown-on-") && hasty,
		is("no-appendfsync-on-rewrite") && value == "yes", is("stop-writes-on-bgsave-error") && value == "no":
		fs.add("risk.persistence")
	case is("dir", "dbfilename"):
		fs.add("risk.files")
	case is("min-sync-replicas") && value == "0":
		fs.add("risk.async")
	case is("min-replicas-to-write", "min-slaves-to-write") && value == "0":
		fs.add("risk.partition")
	case is("maxmemory-policy") && value != "noeviction":
		fs.add("risk.policy")
	case is("replica-priority", "slave-priority") && value == "0", strings.HasSuffix(name, "-no-failover") && value == "yes":
		fs.add("risk.no.failover")
	case is(connectionLimits...) && value != "0":
		fs.add("risk.disconnect", name)
	}
	return fs
}

// IsLimit reports whether Limit checks a setting.
func IsLimit(name string) bool {
	return slices.Contains([]string{"maxmemory", "maxclients", "min-replicas-to-write", "min-slaves-to-write", "min-sync-replicas"}, name)
}

// Limit finds that a server has reached a new limit already. master is that of a replica, and may be nil. alone says that the other
// servers keep their values.
func Limit(name, value string, s, master *Server, alone bool) (fs Findings) {
	parsed, _ := num.ParseMemory([]byte(value)) // the server validates the value
	limit := int64(parsed)
	needsReplicas := func(tooFew Kind, replicas []*Server) {
		if have := int64(len(replicas)); limit > have {
			fs.add(tooFew, s.Address, have)
		} else if limit == have {
			fs.add("risk.no.spare", s.Address, have)
		}
	}
	switch {
	case limit <= 0 || !IsLimit(name):
	case name == "maxmemory":
		fs.maxmemory(s, limit, alone)
	case name == "maxclients": // Redis also counts its replicas and the links of the cluster bus
		if have := s.Clients + s.ReplicaCount + s.BusLinks; limit <= have {
			fs.add("risk.maxclients", s.Address, have)
		}
	case name == "min-sync-replicas":
		if s.IsMaster() { // a replica counts only if it has the setting too, or gets it now
			needsReplicas("risk.members", where(s.linked(), func(r *Server) bool { return synchronous(r) || !alone }))
		}
	case s.IsMaster():
		needsReplicas("risk.replicas", s.linked())
	case alone && master != nil && limit >= int64(len(master.linked())):
		fs.add("risk.replicas.promoted", s.Address)
	}
	return fs
}

func (fs *Findings) maxmemory(s *Server, limit int64, alone bool) {
	switch used := s.Memory.Used; {
	case !s.Answered || s.Persistence.Loading:
		fs.add("risk.maxmemory.unknown", s.Address)
	case limit > used:
	case s.IsMaster():
		// A cache may be shrunk on purpose. But less than a tenth of its data is more likely a wrong unit.
		data := used - s.Memory.NotCounted - s.Memory.Startup
		farTooLow := limit-s.Memory.Startup < data/10 && limit != s.Memory.Max
		*fs = append(*fs, Finding{Kind: "risk.maxmemory", Args: []any{s.Address, num.HumanBytes(used)}, Grave: farTooLow})
	case alone: // otherwise its master gets the same limit, and a finding
		fs.add("risk.maxmemory.replica", s.Address, num.HumanBytes(used), num.HumanBytes(limit))
	}
}
