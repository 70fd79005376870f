package move

import (
	"slices"
	"strconv"
	"time"

	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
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

	Position   lineage.Position // unknown for Redis before 4.0
	Master     string           // address of the master of a replica
	IsNode     bool             // it is a node of a cluster
	IsReplica  bool
	InSync     bool // it is a replica whose link is up
	WasReplica bool // it is or has been a replica, and so may have the keys of any server

	refusal refusal // only from Probe
}

// masterID returns the replication ID of the master of a replica, "" for a master.
func (p Process) masterID() string {
	if p.IsReplica {
		return p.Position.ID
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
		info, _ := client.AskStatus(c.Do, "all") // an error has no fields
		p := processOf(name, info)
		p.Address = address(name)
		if p.Frozen || info.GoodReplicas != nil {
			p.refusal, _ = refusalAt(c.Do) // without CONFIG, only Frozen tells of a refusal
		}
		return p
	})
	return slices.DeleteFunc(all, func(p Process) bool { return p.RunID == "" })
}

func processOf(name string, info nodeinfo.Status) Process {
	p := Process{Name: name, RunID: info.RunID, HasKeys: info.Keys() > 0, Position: info.Position}
	for _, replica := range info.Replicas {
		if replica.Host != "" && replica.Port != 0 { // an import announces no port
			p.Replicas = append(p.Replicas, client.Address(replica.Host, replica.Port))
		}
	}
	p.IsReplica, p.InSync = !info.IsMaster(), info.Link.Up
	p.Master, p.IsNode = client.Address(info.Link.Host, info.Link.Port), info.Clustered
	p.Frozen = info.Link.Host == noMasterHost && strconv.Itoa(info.Link.Port) == noMasterPort
	// A server forgets its former replication ID with its backlog, and the calls of a command with CONFIG RESETSTAT.
	p.WasReplica = p.IsReplica || p.Position.Parent().Known() || info.Calls["slaveof"]+info.Calls["replicaof"] > 0
	p.Uptime = time.Duration(info.UptimeSec) * time.Second
	if info.Product != nodeinfo.Kvorum {
		// The uptime of Redis is the difference of two truncated times. Before 6.2 it does not tell the fraction of the present second.
		fraction := time.Duration(info.TimeUs) * time.Microsecond % time.Second
		p.Uptime = max(p.Uptime-time.Second+fraction, 0)
	}
	return p
}

// ProcessAt returns what the default sections of INFO tell about a server. RunID is "" if the server does not tell it.
func ProcessAt(c *client.Conn) Process {
	info, _ := client.AskStatus(c.Do) // an error has no fields
	return processOf("", info)
}
