package gather

import (
	"slices"
	"time"

	"kvorum/admin/bootstrap"
	"kvorum/admin/plan"
	"kvorum/client"
	"kvorum/client/topology"
)

const (
	takeoverMax   = 5 * time.Second // a replica gives up a manual failover after this time
	takeoverEvery = 20 * time.Millisecond
	// redirectFor is how long a former master stays, so that its clients learn of the new one by MOVED. A pod that is gone answers
	// nothing, and its clients would wait for their timeouts.
	redirectFor = 2 * time.Second
)

// StepDown has a replica take the place of the node of Nodes[index], if this node is a master with a replica in step. StepDown
// returns when the node may end.
func StepDown(c *bootstrap.Cluster, index int) {
	own, err := c.Ask(c.Nodes[index])
	if err != nil {
		return
	}
	defer own.Conn.Close()
	if own.IsReplica() || own.Slots.Len() == 0 {
		return
	}
	s := c.Survey(c.Nodes)
	defer s.Close()
	best := bootstrap.Choose(plan.Planned, slices.DeleteFunc(s.ReplicasOf(own.ID), func(m *bootstrap.Member) bool { return m.Is("nofailover") }))
	if best == nil {
		return
	}
	if err := reviewFailover(c, s, best, own); err != nil { // the pod ends in any case
		c.Logf("[WARNING] %s", err)
	}
	if err := c.Tell(best, "takes the place of "+own.Name+", whose pod is terminating", topology.ClusterFailover(topology.Coordinated)...); err != bootstrap.ErrChanged {
		c.Logf("%s cannot be promoted: %v", best.Name, err)
		return
	}
	for began := time.Now(); time.Since(began) < takeoverMax; time.Sleep(takeoverEvery) {
		if info, _ := client.AskStatus(own.Conn.Do); info.IsReplica() { // without an answer the time runs out
			time.Sleep(redirectFor)
			return
		}
	}
}
