package topology

// A planned failover is one command, which returns at once, and then a wait. The functions return the command, so that callers can show
// it before they send it. How long to wait is their choice.
//
//	deployment    the command goes to   the failover is complete when
//	cluster       the chosen replica    that replica is a master
//	Sentinels     any Sentinel          AskMaster returns another address
//	replication   the master            the master is a replica, and Status.MayBeFailingOver is false

import (
	"strconv"
	"time"
)

// FailoverMode says whose consent a replica in a cluster needs.
type FailoverMode string

// The modes of a failover in a cluster.
const (
	Coordinated FailoverMode = ""         // its master's and a majority of the masters'; no write is lost
	Force       FailoverMode = "FORCE"    // a majority of the masters'
	Takeover    FailoverMode = "TAKEOVER" // nobody's
)

// ClusterFailover returns the command by which a replica replaces its master.
func ClusterFailover(mode FailoverMode) []string {
	if mode == Coordinated {
		return []string{"CLUSTER", "FAILOVER"}
	}
	return []string{"CLUSTER", "FAILOVER", string(mode)}
}

// SentinelFailover returns the command by which a Sentinel replaces a master with a replica of its own choice.
func SentinelFailover(name string) []string { return []string{"SENTINEL", "FAILOVER", name} }

// ReplicationFailover returns the command by which a master swaps roles with a replica. It pauses writes until the replica has caught
// up, and aborts after catchUp.
func ReplicationFailover(host, port string, catchUp time.Duration) []string {
	return []string{"FAILOVER", "TO", host, port, "TIMEOUT", strconv.FormatInt(catchUp.Milliseconds(), 10)}
}
