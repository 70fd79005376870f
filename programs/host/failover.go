package host

// What the files of a deployment say about failure detection.

import "strings"

const (
	usualTimeoutMs = 5000
	syncTimeoutMs  = 2000 // a needless failover loses nothing with --sync
	validityFactor = 10   // the default of cluster-replica-validity-factor
)

// failureTimeoutMs returns cluster-node-timeout, or down-after-milliseconds.
func (d *deployment) failureTimeoutMs() int {
	if d.Sync && d.hasDefault(fastFailover) {
		return syncTimeoutMs
	}
	return usualTimeoutMs
}

// needsReplicaToWrite reports whether min-replicas-to-write stops a partitioned master. In a cluster or a group, its lease does.
// With a witness, it would also stop the only data server that a failure leaves.
func (d *deployment) needsReplicaToWrite() bool {
	return d.Kind == monitored && !d.Sync && !d.hasWitness() && d.hasDefault(minReplicas)
}

const minReplicasPrice = "A master refuses writes while no replica is in sync, also as the last server left. CONFIG SET min-replicas-to-write 0 lifts that."

const (
	restartWait      laterDefault = "restart-wait"
	restartWaitPrice              = "If servers restart while another host is down, they continue without it after 30 seconds. " +
		"That can lose about the last second of writes before a crash, unless you set appendfsync always."
)

func (d *deployment) limitsRestartWait() bool { return d.Sync && d.hasDefault(restartWait) }

// serverFailover writes the directives of a data server.
func (r renderer) serverFailover(t *text) {
	if r.hasDefault(fastFailover) {
		t.line("\n# A master that cannot serve yields to a replica, and a crashed synchronous one is replaced at once.\nrepl-fast-failover yes")
	}
	if r.limitsRestartWait() {
		t.line("\n# %s\nmin-sync-restart-wait 30", strings.ReplaceAll(restartWaitPrice, ". ", ".\n# "))
	}
	if r.needsReplicaToWrite() {
		t.line("\n# A partitioned master stops acknowledging writes after 10 seconds.\n# %s\nmin-replicas-to-write 1", minReplicasPrice)
	}
	if timeoutMs := r.failureTimeoutMs(); r.Kind == clustered && timeoutMs != usualTimeoutMs {
		t.line("\n# The short node timeout does not shorten the time for which a replica's data are valid.")
		t.line("cluster-replica-validity-factor %d", validityFactor*usualTimeoutMs/timeoutMs)
	}
}
