package sim

import (
	"slices"
	"testing"

	"kvorum/rules/cluster/bus"
)

// The switchover of a shard with min-sync-replicas. Its group grows by the standbys, elects one of them, and shrinks again. The test takes
// the steps of kvorum cluster site switchover, which waits for a stable group before each. A fault may follow any step.

// newSyncSites is newSites with min-sync-replicas 1.
func newSyncSites(t *testing.T, seed uint64, shards, standbys int) *sites {
	s := splitSites(newSyncCluster(t, seed, shards, 1+standbys), shards, 2*shards)
	s.sync.awaitHealthy(settleMs, s.trouble)
	return s
}

// switchStep takes the next step that moves a shard to a site, and reports false if none is left.
func (s *sites) switchStep(shard *syncShard, site string) bool {
	var here, there []*member
	for _, n := range s.nodesOf(shard) {
		if n.site == site {
			here = append(here, n)
		} else {
			there = append(there, n)
		}
	}
	isActive := func(n *member) bool { return n.m.SiteState().Role == bus.SiteActive }

	switch {
	case !all(here, isActive):
		for _, n := range here {
			n.command("SITE ACTIVE", n.m.Activate)
		}
	case all(here, func(n *member) bool { return n.view.Replica }):
		here[0].command("FAILOVER", func() error { return here[0].m.Failover(false, false) })
	case slices.ContainsFunc(there, isActive):
		n := there[slices.IndexFunc(there, isActive)]
		shard.lostVoter = n.command("SITE STANDBY", n.m.Standby)
	default:
		return false
	}
	return true
}

func TestSynchronousSwitchover(t *testing.T) {
	forEachSeed(t, func(t *testing.T, seed uint64) {
		const masters, standbys = 3, 2
		replicas := 1 + int(seed%4/3) // at the active site
		s := splitSites(newSparseCluster(t, seed, masters, 1, replicas+standbys), masters, masters+replicas)
		s.healSync()
		s.switchShard(s.sync.shards[0], "b", 6)
	})
}

func TestAllGroupsSwitchOverAndBack(t *testing.T) {
	t.Parallel()
	s := newSyncSites(t, max(*flagSeed, 1), 3, 2)
	for _, site := range []string{"b", "a"} {
		for _, shard := range s.sync.shards {
			s.switchShard(shard, site, 0)
		}
	}
}

// switchShard moves a shard to a site, with a fault after each of the first steps.
func (s *sites) switchShard(shard *syncShard, site string, faultySteps int) {
	const stepsMax = 20
	nodes := s.nodesOf(shard)
	for step := 0; s.switchStep(shard, site); step++ {
		if step > stepsMax {
			s.fail("the switchover does not end")
		}
		s.run(int64(s.rnd.Intn(800)))
		if step < faultySteps {
			s.disturbNode(nodes[s.rnd.Intn(len(nodes))])
		}
		s.run(s.pause())
		s.healSync()
	}
}
