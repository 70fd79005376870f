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
	s := splitSites(newSyncCluster(t, seed, shards, 1+standbys), shards)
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
	const faultySteps, stepsMost = 6, 20
	forEachSeed(t, func(t *testing.T, seed uint64) {
		s := newSyncSites(t, seed, 3, 2)
		shard := s.sync.shards[0]
		nodes := s.nodesOf(shard)
		for step := 0; s.switchStep(shard, "b"); step++ {
			if step > stepsMost {
				s.fail("the switchover does not end")
			}
			s.run(int64(s.rnd.Intn(800)))
			if step < faultySteps {
				s.disturbNode(nodes[s.rnd.Intn(len(nodes))])
			}
			s.run(s.pause())
			s.healSync()
		}
	})
}
