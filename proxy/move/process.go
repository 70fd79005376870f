package move

import (
	"slices"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/client/topology"
)

// UptimeError is by how much Process.Uptime may fall short since Redis 6.2: a server counts its uptime in whole seconds, by a cached clock.
const UptimeError = 1200 * time.Millisecond

// Process is what a running old server tells about itself.
type Process struct {
	Name     string // in the pool
	Address  string
	RunID    string
	HasKeys  bool
	Frozen   bool          // Fence.Freeze has made it refuse clients
	Uptime   time.Duration // a lower bound
	Replicas []string      // their addresses

	ReplID, FormerReplID string // the replication IDs; Redis before 4.0 has none
	Master               string // address of the master of a replica
	IsNode               bool   // it is a node of a cluster
	IsReplica            bool
	InSync               bool // it is a replica whose link is up
	WasReplica           bool // it is or has been a replica, and so may have the keys of any server

	refusal refusal // only from Probe
}

// masterID returns the replication ID of the master of a replica, "" for a master.
func (p Process) masterID() string {
	if p.IsReplica {
		return p.ReplID
	}
	return ""
}

// isSettled reports whether the process is a master, or a replica whose replication ID is known to be that of its master.
func (p Process) isSettled() bool { return !p.IsReplica || p.InSync }

// Probe returns the process of each named server that answers. All are asked at the same time.
func Probe(names []string, address func(name string) string, dial func(name string) (*client.Conn, error)) []Process {
	all := topology.AskAll(names, func(name string) Process {
		c, err := dial(name)
		if err != nil {
			return Process{}
		}
		defer c.Close()
		info, _ := client.AskInfo(c.Do, "all") // an error has no fields
		p := processOf(name, info)
		p.Address = address(name)
		if p.Frozen || info[goodReplicas] != "" {
			p.refusal, _ = refusalAt(c.Do) // without CONFIG, only Frozen tells of a refusal
		}
		return p
	})
	return slices.DeleteFunc(all, func(p Process) bool { return p.RunID == "" })
}

func processOf(name string, info client.Info) Process {
	p := Process{Name: name, RunID: info["run_id"], HasKeys: info.Keys() > 0}
	for _, replica := range info.Numbered("slave") {
		if port := int(replica.Number("port")); replica["ip"] != "" && port != 0 { // an import announces no port
			p.Replicas = append(p.Replicas, client.Address(replica["ip"], port))
		}
	}
	p.ReplID, p.FormerReplID = info["master_replid"], info["master_replid2"]
	p.IsReplica, p.InSync = info["role"] != "master", info["master_link_status"] == "up"
	p.Master, p.IsNode = client.Address(info["master_host"], int(info.Number("master_port"))), info["cluster_enabled"] == "1"
	p.Frozen = info["master_host"] == noMasterHost && info["master_port"] == noMasterPort
	// A server forgets its former replication ID with its backlog, and the calls of a command with CONFIG RESETSTAT.
	p.WasReplica = p.IsReplica || strings.Trim(p.FormerReplID, "0") != "" || info["cmdstat_slaveof"] != "" || info["cmdstat_replicaof"] != ""
	p.Uptime = time.Duration(info.Number("uptime_in_seconds")) * time.Second
	if info["kvorum_version"] == "" {
		// The uptime of Redis is the difference of two truncated times. Before 6.2 it does not tell the fraction of the present second.
		fraction := time.Duration(info.Number("server_time_usec")) * time.Microsecond % time.Second
		p.Uptime = max(p.Uptime-time.Second+fraction, 0)
	}
	return p
}

// ProcessAt returns what the default sections of INFO tell about a server. RunID is "" if the server does not tell it.
func ProcessAt(c *client.Conn) Process {
	info, _ := client.AskInfo(c.Do) // an error has no fields
	return processOf("", info)
}
