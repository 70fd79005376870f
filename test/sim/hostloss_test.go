package sim

import (
	"fmt"
	"testing"

	"kvorum/internal/need"
)

// Three shards on three hosts, with cluster-spread-first-delay as kvorum init writes it.

const longSpreadDelay = 60_000

func forEachHostLayout(t *testing.T, trial func(r *ring)) {
	t.Parallel()
	for _, sync := range []bool{false, true} {
		t.Run(fmt.Sprint("sync=", sync), func(t *testing.T) {
			start, replicas := newCluster, 1
			if sync {
				start, replicas = newSyncCluster, 2
			}
			r := start(t, max(*flagSeed, 1), 3, replicas)
			r.latencyMax = lanLatencyMs
			for i, n := range r.members {
				n.physicalHost, n.spreadDelay, n.spreadFirst = "ABCBCACAB"[i:i+1], longSpreadDelay, 5000
			}
			r.enableFastNodes()
			trial(r)
		})
	}
}

func (r *ring) onHost(host string, do func(*member)) {
	for _, n := range r.members {
		if n.physicalHost == host {
			do(n)
		}
	}
}

// loseHost crashes a host, awaits the failovers, and returns when the host has rejoined.
func (r *ring) loseHost(host string) {
	r.onHost(host, (*member).crash)
	r.await("all shards take writes without host "+host, 3*clusterTimeout, func() bool {
		return len(r.shardHosts()) == 3 && all(r.members, func(n *member) bool { return !n.up || n.view.Replica || n.takesWrites() })
	})
	r.onHost(host, (*member).restart)
	r.await("the host has rejoined", settleMs, func() bool { return r.trouble() == "" })
}

func TestHostsFailOneAfterAnother(t *testing.T) {
	forEachHostLayout(t, func(r *ring) {
		for _, host := range []string{"A", "B", "C"} {
			r.loseHost(host)
			r.awaitSpread(11_000)
		}
	})
}

func TestCrashingHostGetsMastersBackQuicklyOnlyOnce(t *testing.T) {
	need.Long(t)
	forEachHostLayout(t, func(r *ring) {
		r.loseHost("A")
		r.awaitSpread(11_000)
		r.run(3000)
		for range 3 {
			r.loseHost("A")
			r.expectNoFailover(longSpreadDelay / 2)
		}
		r.awaitSpread(longSpreadDelay)

		r.run(longSpreadDelay + 1000)
		r.loseHost("A")
		r.awaitSpread(11_000)
	})
}

// emptyHostA promotes the replica that host B has of the first shard. B then has two of the three masters.
func (r *ring) emptyHostA() {
	n := r.members[3]
	n.command("FAILOVER", func() error { return n.m.Failover(false, false) })
	r.await("the failover is over", settleMs, func() bool { return !n.view.Replica && r.trouble() == "" })
}

func TestOperatorsFailoverGetsTheLongDelay(t *testing.T) {
	forEachHostLayout(t, func(r *ring) {
		r.emptyHostA()
		r.expectNoFailover(longSpreadDelay - 5000)
		r.awaitSpread(11_000)
	})
}

// The restart is too quick for any node to be flagged as failed.
func TestRestartEndsTheOperatorsDelay(t *testing.T) {
	forEachHostLayout(t, func(r *ring) {
		r.emptyHostA()
		r.expectNoFailover(10_000)
		r.members[0].crash()
		r.members[0].restart()
		r.awaitSpread(11_000)
	})
}

func TestHandoverAtAShutdownKeepsTheShortDelay(t *testing.T) {
	forEachHostLayout(t, func(r *ring) {
		n := r.members[0]
		n.retire(true)
		r.await("the master has exited", settleMs, func() bool { return !n.up })
		n.restart()
		r.awaitSpread(11_000)
	})
}
