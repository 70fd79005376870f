package topology

import (
	"testing"

	"kvorum/client/topology"
	"kvorum/test/cluster"
)

// Right after a kill every node still reports cluster_state:ok.
func TestClusterHasNotSettledUntilAReplicaIsPromoted(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kkk", "k")
	var survivors topology.Deployment
	for _, n := range c.Nodes()[1:] {
		survivors.Servers = append(survivors.Servers, topology.Process{Name: n.ID, Do: n.Do})
	}
	if topology.Settled(survivors) == nil {
		t.Fatal("settled although a master with slots is not among the running nodes")
	}
	c.MissSoon()
	c.Masters[0].Kill()
	c.AwaitSettled()
	if !c.Replicas[0].IsMaster() {
		t.Error("settled before the failover")
	}
}
