package pod

// When the pods of a master and of all its replicas are deleted together, the master must stop first. Otherwise it acknowledges
// writes that no replica has, and these are lost if a replica is promoted before the master's next pod runs.
//
//	master   ── preStop: subscribes ── counts all ── SIGTERM: pauses writes, replicas catch up ── exits
//	replica  ── preStop: subscribes ── counts all ────────────────────────────────────────────────┴── SIGTERM
//
// These pods have no access to Kubernetes. Each one tells of its deletion by subscribing to a channel on the master.

import (
	"context"
	"io"
	"time"

	"kvorum/admin/wire"
	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/process"
	"kvorum/programs/kube/health"
)

const (
	endingChannel = "__kvorum_pod_ending__"
	// deletionSkewMax is how long a pod waits to hear that the others are deleted, too. Kubelets run the hooks at different times.
	deletionSkewMax = 5 * time.Second
)

// endTogether runs in the preStop hook of a server that can be replaced by a failover. It reports whether the pods of the master
// and of all its replicas end within skewMax; then a replica has waited for the master's exit. handsOver says that the chart has
// set shutdown-on-sigterm to failover, which is undone if no replica stays.
func endTogether(own health.Note, log *logx.Logger, handsOver bool, skewMax time.Duration) bool {
	log.Noticef("The pod is terminating.")
	info := askServer(own.Access, own.Host).info
	isMaster := info.IsMaster()
	access, host := own.Access, own.Host
	if !isMaster {
		access.Port, host = info.Link.Port, info.Link.Host
	}
	if isMaster && info.ReplicaCount == 0 || !isMaster && !info.Link.Up {
		return false
	}

	subscription, err := access.Dial(host)
	if err != nil {
		log.Warningf("Cannot tell the master that this pod is terminating: %v", err)
		return false
	}
	all, err := awaitAllEnding(subscription, access, host, skewMax)
	if err != nil && isMaster { // a replica gets an error whenever the master is the first to count all, and exits
		log.Warningf("Cannot find out whether the pods of the replicas are terminating, too: %v", err)
	}
	if !all {
		subscription.Close()
		return false
	}

	awaitExit := func() {
		defer subscription.Close()
		subscription.WaitForReplies()
		_, _ = io.Copy(io.Discard, subscription.Rest()) // the master's exit closes the connection; the hook has its own time limit
	}
	if !isMaster {
		log.Noticef("The pods of the master and of all its replicas are terminating: waiting for the master to exit first.")
		awaitExit()
		return true
	}
	log.Noticef("The pods of all replicas are terminating, too: the master exits first.")
	go awaitExit() // replicas that count later must find this subscription
	if handsOver {
		if err := send(access, host, "CONFIG", "SET", "shutdown-on-sigterm", "default"); err != nil {
			log.Warningf("Cannot turn the failover at shutdown off: %v", err)
		}
	}
	return true
}

// awaitAllEnding subscribes to endingChannel on the master, and reports whether the master and all its replicas do so within skewMax.
func awaitAllEnding(subscription *wire.Conn, a health.Access, master string, skewMax time.Duration) (bool, error) {
	if _, err := subscription.Do("SUBSCRIBE", endingChannel); err != nil {
		return false, err
	}
	c, err := a.Dial(master)
	if err != nil {
		return false, err
	}
	defer c.Close()
	all := false
	process.Until(context.Background(), pollInterval, skewMax, func() bool {
		var info nodeinfo.Status
		counts, errCounts := c.Do("PUBSUB", "NUMSUB", endingChannel)
		if err = errCounts; err == nil {
			info, err = client.AskStatus(c.Do, "replication")
		}
		hasReplicas := err == nil && info.IsMaster() && info.ReplicaCount > 0
		all = hasReplicas && len(counts.Elems) == 2 && counts.Elems[1].Int > info.ReplicaCount
		return all || !hasReplicas
	})
	return all, err
}
