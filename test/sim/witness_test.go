package sim

import (
	"slices"
	"testing"

	"kvorum/rules/quorum"
)

// Sentinels that watch two data servers, nodes 1 and 2, with a witness.

const witnessNode = 3

func newWitnessRing(t *testing.T, seed uint64) *world {
	w := newRing(t, seed, 3, 1, 1, 2, ringDownAfter)
	w.nodes = append(w.nodes, w.newNode(witnessNode))
	w.enableSync(1, 1)
	w.sync.witness = quorum.Address{Host: hostIP, Port: witnessNode}
	w.startSyncRing()
	return w
}

func TestSentinelsWithAWitness(t *testing.T) {
	forEachSeed(t, func(t *testing.T, seed uint64) { newWitnessRing(t, seed).disturbSyncRing(seed) })
}

// A lone master loses its group file while the Sentinels restart. They must follow the salvaged replica, and not demote it.
func TestRestartedSentinelsFollowASalvageWithAWitness(t *testing.T) {
	t.Parallel()
	w := newWitnessRing(t, max(*flagSeed, 1))
	for _, g := range w.guards {
		g.stop()
	}
	w.cut[[2]int{1, 2}] = true
	w.run(3000)
	w.sync.hosts[1].groupFile = nil
	w.restartAtOnce(w.nodes[1])
	w.nodes[2].group.take(stepSalvage)
	w.run(5000)

	for _, g := range w.guards {
		g.restart()
	}
	w.await("the Sentinels name the salvaged replica", 20_000, func() bool { return w.guards[0].master("m0") == 2 })
}

// A new witness falls silent between its first answer and the change that would admit it.
func TestSilentWitnessIsNotAdmitted(t *testing.T) {
	t.Parallel()
	newWitnessRing(t, 1122).disturbSyncRing(1122)
}

// The replica and the witness replace the master. The new master is alone until the old one has caught up.
func TestScenarioWitness(t *testing.T) {
	t.Parallel()
	w := newWitnessRing(t, max(*flagSeed, 1))
	w.enableFastSentinels(ringDownAfter)
	w.run(3000)
	story, shard := beginTranscript(&ring{world: w}), w.sync.shards[0]
	story.setting = "Three Sentinels with fast failover watch the master n1 and its replica n2. n3 is their witness."

	w.note("node 1 crashes")
	w.kill(w.nodes[1])
	w.await("the replica acknowledges writes alone", 10_000, func() bool { return shard.by.epoch > 1 && w.nodes[2].group.tracker.Alone() })
	w.run(1000)
	w.note("node 1 starts")
	w.revive(1, false)
	w.sync.awaitHealthy(healthyMs, w.trouble)
	story.record("witness")
}

// hasOtherCopy reports whether another data server has all acknowledged writes.
func (w *world) hasOtherCopy(n *node) bool {
	return slices.ContainsFunc(w.groupOf(0), func(o *node) bool { return o != n && w.sync.shards[0].isIn(o.log) })
}
