package move

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/client"
)

// UptimeError is by how much Process.MasterFor may fall short since Redis 6.2: a server counts its uptime in whole seconds, by a cached clock.
const UptimeError = 1200 * time.Millisecond

// Process is what a running old server tells about itself.
type Process struct {
	Name     string // in the pool
	Address  string
	RunID    string
	HasKeys  bool
	Replicas []string // their addresses
	// MasterFor is a lower bound of the uptime. It is 0 for a process that is or has been a replica, and so may have the keys of any server.
	MasterFor time.Duration
}

// Probe returns the process of each named server that answers. All are asked at the same time.
func Probe(names []string, address func(name string) string, dial func(name string) (*client.Conn, error)) []Process {
	all := make([]Process, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			c, err := dial(name)
			if err != nil {
				return
			}
			defer c.Close()
			v, _ := c.Do("INFO", "all") // an error has no fields
			all[i] = processOf(name, client.ParseInfo(string(v.Str)))
			all[i].Address = address(name)
		})
	}
	wg.Wait()
	return slices.DeleteFunc(all, func(p Process) bool { return p.RunID == "" })
}

func processOf(name string, info client.Info) Process {
	p := Process{Name: name, RunID: info["run_id"], HasKeys: info.Keys() > 0}
	for i := range info.Number("connected_slaves") {
		var host string
		var port int
		line := strings.ReplaceAll(info[fmt.Sprint("slave", i)], ",", " ")
		if _, err := fmt.Sscanf(line, "ip=%s port=%d", &host, &port); err == nil && port != 0 { // an import announces no port
			p.Replicas = append(p.Replicas, client.Address(host, port))
		}
	}
	// A server forgets its former replication ID with its backlog, and the calls of a command with CONFIG RESETSTAT.
	promoted := strings.Trim(info["master_replid2"], "0") != "" || info["cmdstat_slaveof"] != "" || info["cmdstat_replicaof"] != ""
	if info["role"] != "master" || promoted {
		return p
	}
	p.MasterFor = time.Duration(info.Number("uptime_in_seconds")) * time.Second
	if info["kvorum_version"] == "" {
		// The uptime of Redis is the difference of two truncated times. Before 6.2 it does not tell the fraction of the present second.
		fraction := time.Duration(info.Number("server_time_usec")) * time.Microsecond % time.Second
		p.MasterFor = max(p.MasterFor-time.Second+fraction, 0)
	}
	return p
}

// RunIDs returns the run_id of each process.
func RunIDs(running []Process) (all []string) {
	for _, p := range running {
		all = append(all, p.RunID)
	}
	return all
}

// runIDOf returns the run_id of a server, "" if the server does not tell it.
func runIDOf(c *client.Conn) string {
	v, _ := c.Do("INFO", "server") // an error has no fields
	return client.ParseInfo(string(v.Str))["run_id"]
}
