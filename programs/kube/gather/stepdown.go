package gather

import (
	"cmp"
	"slices"
	"time"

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

// StepDown has a replica take the place of the node of Hosts[index], if this node is a master with a replica in step. StepDown
// returns when the node may end.
func (c *Cluster) StepDown(index int) {
	own, err := c.ask(c.Hosts[index])
	if err != nil {
		return
	}
	defer own.conn.Close()
	if own.IsReplica() || own.Slots.Len() == 0 {
		return
	}
	s := c.survey(c.Hosts)
	defer s.close()
	fit := slices.DeleteFunc(s.replicasOf(own.ID), func(m *member) bool { return !m.info.Link.Up || m.Is("nofailover") })
	if len(fit) == 0 {
		return
	}
	best := slices.MaxFunc(fit, func(a, b *member) int {
		return cmp.Compare(a.info.Link.Offset, b.info.Link.Offset)
	})
	if err := c.tell(best, "takes the place of "+own.name+", whose pod is terminating", topology.ClusterFailover(topology.Coordinated)...); err != nil {
		c.Log.Warningf("%s cannot be promoted: %v", best.name, err)
		return
	}
	for began := time.Now(); time.Since(began) < takeoverMax; time.Sleep(takeoverEvery) {
		if info, _ := client.AskStatus(own.conn.Do); info.IsReplica() { // without an answer the time runs out
			time.Sleep(redirectFor)
			return
		}
	}
}
