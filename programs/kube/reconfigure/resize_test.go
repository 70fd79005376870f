package reconfigure

import (
	"context"
	"slices"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/admin/bootstrap"
	"kvorum/client"
	"kvorum/internal/wait"
	"kvorum/kvorumtest"
)

// hangTimeout only ends tests that hang.
const hangTimeout = 3 * time.Minute

// pods is a cluster on a single machine. Its masters are listed first.
type pods struct {
	*bootstrap.Cluster
	t *testing.T
}

// keptKey is in the slot of unevenKey.
const keptKey = "{" + unevenKey + "}kept"

func startPods(t *testing.T, masters, replicas int) pods {
	t.Parallel()
	d := kvorumtest.Cluster(t, masters, replicas, "cluster-node-timeout 15000")
	dialer := func() (client.Dialer, error) { return client.Dialer{Timeout: hangTimeout}, nil }
	p := pods{&bootstrap.Cluster{Nodes: d.Addrs(), Create: true, Dialer: dialer, Logf: t.Logf}, t}
	p.ask("SET", keptKey, "value")
	return p
}

func (p pods) survey() *bootstrap.Survey {
	s := p.Survey(p.Nodes)
	p.t.Cleanup(s.Close)
	if s.Silent != nil {
		p.t.Fatal(s.Silent)
	}
	return s
}

func (p pods) ask(words ...string) int64 {
	n, err := askForUnevenKey(p.survey(), words...)
	if err != nil {
		p.t.Fatal(err)
	}
	return n
}

// resize runs the job, and checks its result.
func (p pods) resize(nodes, replicas int) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), hangTimeout)
	defer cancel()
	leaving := p.Nodes[nodes:]
	p.Nodes, p.Replicas = p.Nodes[:nodes], replicas
	if err := Resize(ctx, p.Cluster, leaving, false); err != nil {
		p.t.Fatal(err)
	}
	err := p.Repeat(ctx, p.Nodes, p.Step) // until all nodes serve
	if s := p.survey(); err != nil || len(s.Serving()) != nodes/(replicas+1) || len(s.Members[0].Table) != nodes || !equalParts(s.Members[0]) {
		p.t.Fatalf("%d masters among %d nodes, or unequal parts: %v", len(s.Serving()), len(s.Members[0].Table), err)
	}
	if p.ask("EXISTS", keptKey) != 1 || p.ask("EXISTS", unevenKey) != 0 {
		p.t.Error("the user's key is gone, or that of the job is left")
	}
}

func TestReplicasReplaceLeavingMasters(t *testing.T) {
	p := startPods(t, 3, 1)
	slices.Reverse(p.Nodes)
	p.resize(3, 0)
}

func TestReplicaBecomesAnotherMaster(t *testing.T) { startPods(t, 3, 1).resize(4, 0) }

func TestSurplusMastersBecomeReplicas(t *testing.T) {
	p := startPods(t, 6, 0)
	p.resize(6, 1)
	s := p.survey()
	for _, m := range s.Serving() {
		if n := len(s.ReplicasOf(m.ID)); n != 1 {
			t.Errorf("%s has %d replicas", m.Name, n)
		}
	}
}

func TestUnequalPartsAreEvenedOnlyAfterAnUnfinishedJob(t *testing.T) {
	p := startPods(t, 3, 0)
	weigh := admin.Rebalance{Node: p.Nodes[0], Weights: []string{p.survey().Members[0].ID + "=1.1"}, Threshold: 0.01}
	if err := (&resizing{Cluster: p.Cluster}).manage("rebalance", weigh); err != bootstrap.ErrChanged {
		t.Fatal(err)
	}
	if err := Resize(t.Context(), p.Cluster, nil, false); err != nil || equalParts(p.survey().Members[0]) {
		t.Fatalf("the operator's parts are not kept: %v", err)
	}
	p.ask("SET", unevenKey, "left by a killed job")
	p.resize(3, 0)
}

func TestTerminatingMasterStepsDown(t *testing.T) {
	p := startPods(t, 3, 1)
	StepDown(p.Cluster, 0)
	wait.For(t, "the master to become a replica", func() bool {
		return p.survey().Members[0].IsReplica()
	})
}
