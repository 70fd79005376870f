package reconfigure

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvorum/admin"
	"kvorum/admin/bootstrap"
	"kvorum/admin/plan"
	"kvorum/client/topology"
)

const (
	takeoverMax = 5 * time.Second // a replica gives up a manual failover after this time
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
	best := own.Successor(slices.DeleteFunc(s.ReplicasOf(own.ID), func(m *bootstrap.Member) bool { return m.Is("nofailover") }))
	if best == nil {
		return
	}
	if err := promote(c, s, best, own, true); err != nil {
		c.Logf("%s cannot be promoted: %v", best.Name, err)
		return
	}
	time.Sleep(redirectFor)
}

// promote has successor take the place of its master. A terminating master ends in any case, so no check prevents its failover.
func promote(c *bootstrap.Cluster, s *bootstrap.Survey, successor, master *bootstrap.Member, terminating bool) error {
	old, replicas := s.Shard(master)
	f := admin.Failover{Way: plan.Coordinate, Master: old, Successor: topology.Process{Name: successor.Name, Do: successor.Conn.Do}, Seen: plan.Seen(successor.Name, successor.Info)}
	risks, err := f.Check(replicas)
	c.Warn(risks)
	if err != nil && !terminating {
		return err
	} else if err != nil {
		c.Logf("[WARNING] %s", err)
	}
	if err := f.Order(); err != nil {
		return err
	}
	if terminating {
		old.Name += ", whose pod is terminating"
	}
	c.Logf("%s takes the place of %s.", successor.Name, old.Name)
	ctx, cancel := context.WithTimeoutCause(context.Background(), takeoverMax, fmt.Errorf("%s has not taken over in time", successor.Name))
	defer cancel()
	return f.Await(ctx)
}
