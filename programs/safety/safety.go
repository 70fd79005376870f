// Package safety decides the timeouts and the safety settings of a deployment, for kvorum up and kvorum init alike. It returns lines of
// configuration files, and writes nothing.
//
// kvorum init renders the files of existing deployments again at every run. A setting that changes their behaviour therefore needs a
// field in [Without].
package safety

import (
	"fmt"
	"strings"
)

// SyncReplicas is the number of replicas with which a synchronous master without a witness stays writable when any one server fails.
const SyncReplicas = 2

// What the settings cost, as sentences for the user.
const (
	AsyncPrice       = "With asynchronous replication, a crash or a failover can lose writes that were acknowledged."
	MinReplicasPrice = "A master refuses writes while no replica is in sync, also as the last server left. CONFIG SET min-replicas-to-write 0 lifts that."
	RestartWaitPrice = "If servers restart while another host is down, they continue without it after 30 seconds. " +
		"That can lose about the last second of writes before a crash, unless you set appendfsync always."
)

const (
	usualTimeoutMs = 5000
	syncTimeoutMs  = 2000 // a needless failover of a synchronous group loses nothing
	validityFactor = 10   // the default of cluster-replica-validity-factor
)

// CanSync reports whether a master with so many replicas can be synchronous. A new deployment then is, unless the user declines.
func CanSync(replicas int, witness bool) bool {
	return replicas >= SyncReplicas || witness && replicas > 0
}

// Policy is what the settings of a deployment follow from.
type Policy struct {
	Sync      bool
	Cluster   bool
	Sentinels bool

	Witness        bool   // one of the three voters has no data
	WitnessAddress string // host:port of its server, which only a synchronous deployment has

	Without Without
}

// Without names the settings that a deployment does not get although they suit it. The zero value leaves out none.
type Without struct {
	FastFailover bool // and the short timeout of a synchronous deployment
	RestartWait  bool
	LagTarget    bool
	MinReplicas  bool
}

// FailureTimeoutMs returns cluster-node-timeout, or down-after-milliseconds.
func (p Policy) FailureTimeoutMs() int {
	if p.Sync && !p.Without.FastFailover {
		return syncTimeoutMs
	}
	return usualTimeoutMs
}

// NeedsReplicaToWrite reports whether min-replicas-to-write stops a partitioned master. In a cluster or a group, its lease does.
// With a witness, it would also stop the only data server that a failure leaves.
func (p Policy) NeedsReplicaToWrite() bool {
	return p.Sentinels && !p.Sync && !p.Witness && !p.Without.MinReplicas
}

// LimitsRestartWait reports whether restarted servers continue without a member that stays down.
func (p Policy) LimitsRestartWait() bool { return p.Sync && !p.Without.RestartWait }

// Server returns the lines of a data server, with comments and empty lines. A cluster node also needs [Policy.NodeTimeout].
func (p Policy) Server() (lines []string) {
	section := func(comment, directive string) {
		lines = append(lines, "")
		for sentence := range strings.SplitSeq(comment, "\n") {
			lines = append(lines, "# "+sentence)
		}
		lines = append(lines, directive)
	}
	if p.Sync {
		section("A write is acknowledged once a replica has it.", "min-sync-replicas 1")
		if p.Witness {
			lines = append(lines, "# Once the witness has recorded that the replica is behind, the master continues alone.", "min-sync-witness "+p.WitnessAddress)
		}
	} else if !p.Without.LagTarget {
		section("Writes are slowed down, so that the best replica stays within 10 seconds of its master.", "repl-lag-target 10")
	}
	if !p.Without.FastFailover {
		section("A master that cannot serve yields to a replica, and a crashed synchronous one is replaced at once.", "repl-fast-failover yes")
	}
	if p.LimitsRestartWait() {
		section(strings.ReplaceAll(RestartWaitPrice, ". ", ".\n"), "min-sync-restart-wait 30")
	}
	if p.NeedsReplicaToWrite() {
		section("A partitioned master stops acknowledging writes after 10 seconds.\n"+MinReplicasPrice, "min-replicas-to-write 1")
	}
	if timeoutMs := p.FailureTimeoutMs(); p.Cluster && timeoutMs != usualTimeoutMs {
		section("The short node timeout does not shorten the time for which a replica's data are valid.",
			fmt.Sprintf("cluster-replica-validity-factor %d", validityFactor*usualTimeoutMs/timeoutMs))
	}
	return lines
}

// NodeTimeout returns the line with cluster-node-timeout.
func (p Policy) NodeTimeout() string {
	return fmt.Sprintf("cluster-node-timeout %d", p.FailureTimeoutMs())
}

// Sentinel returns the lines of a Sentinel that follow "sentinel monitor" for the named master.
func (p Policy) Sentinel(master string) []string {
	lines := []string{
		fmt.Sprintf("sentinel down-after-milliseconds %s %d", master, p.FailureTimeoutMs()),
		"sentinel failover-timeout " + master + " 60000",
		"sentinel parallel-syncs " + master + " 2",
	}
	if !p.Without.FastFailover {
		lines = append(lines, "sentinel fast-failover "+master+" yes")
	}
	return lines
}
