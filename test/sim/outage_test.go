package sim

import (
	"bytes"
	"slices"
	"testing"

	"kvorum/rules/outage"
	"kvorum/rules/repl"
)

// Power losses at the active site (package rules/outage), with and without min-sync-replicas.

const standbyWaitMs = 60_000

// newOutageSites returns a cluster whose replication knows of the standbys from the next start of each node on.
func newOutageSites(t *testing.T, seed uint64, shards int, synchronous bool) *sites {
	build := newSites
	if synchronous {
		build = newSyncSites
	}
	s := build(t, seed, shards, 2)
	s.standbys = map[int]func() outage.Standbys{}
	for _, n := range s.members {
		s.standbys[n.id] = func() outage.Standbys { return n.m.View().Standbys }
	}
	return s
}

func inBothModes(t *testing.T, test func(*sites)) {
	t.Parallel()
	t.Run("async", func(t *testing.T) { test(newOutageSites(t, 1, 1, false)) })
	t.Run("sync", func(t *testing.T) { test(newOutageSites(t, 1, 1, true)) })
}

// endWith stops a node, and leaves it a file and a record.
func (n *member) endWith(file *saved, orderly bool) {
	file.record = &repl.LastRun{Position: n.data.m.Position(), Stopped: orderly, Replicas: n.data.m.Online()}
	file.record.Position.Offset = n.data.end()
	n.stop()
	n.file = file
}

func (s *sites) cutSites() {
	for _, a := range s.active {
		for _, b := range s.standby {
			s.cut[[2]int{a.id, b.id}] = true
		}
	}
}

// losePower ends the active nodes, each with a snapshot of another age, and cuts the link between the sites. It returns the keys of each standby.
func (s *sites) losePower() map[*member][]byte {
	var snapshots []*saved
	for _, n := range s.active {
		snapshots = append(snapshots, n.data.save())
		s.run(int64(s.rnd.Intn(500)))
	}
	s.run(2000)

	s.cutSites()
	s.run(int64(s.rnd.Intn(2)) * 8000) // the link may fail so early that the masters forget their standbys
	for i, n := range s.active {
		n.endWith(snapshots[i], false)
	}
	if s.sync != nil {
		for _, shard := range s.sync.shards {
			shard.mayLose = true // the writes that have not reached the standbys
		}
	}
	s.run(1000)

	had := map[*member][]byte{}
	for _, n := range s.standby {
		had[n] = n.keys()
	}
	return had
}

func (s *sites) startActive() {
	first := s.rnd.Intn(len(s.active))
	for i := range s.active {
		s.active[(first+i)%len(s.active)].restart()
		s.run(int64(s.rnd.Intn(500)))
	}
}

func (s *sites) servingShards() int {
	return len(slices.DeleteFunc(slices.Clone(s.active), func(n *member) bool { return !n.takesWrites() }))
}

func (s *sites) awaitServing(ms int64) {
	s.await("all shards serve", ms, func() bool { return s.servingShards() == s.shards })
}

func (s *sites) wantWaitFor(ms int64) {
	for end := s.now + ms; s.now < end; s.run(100) {
		if s.servingShards() > 0 {
			s.fail("a shard serves before it has heard its standbys")
		}
	}
}

// checkMastersHave fails if a master serves without the keys that a standby of its shard had.
func (s *sites) checkMastersHave(had map[*member][]byte) {
	for _, standby := range s.standby {
		for _, n := range inShard(s.active, standby) {
			if n.takesWrites() && !bytes.HasPrefix(n.keys(), had[standby]) {
				s.fail("node %d serves without writes that the standby %d had", n.id, standby.id)
			}
		}
	}
}

func TestPowerLossRollsNoStandbyBack(t *testing.T) {
	forEachSeed(t, func(t *testing.T, seed uint64) {
		shards := 1
		if seed%7 == 0 { // these cost ten times as much
			shards = 3
		}
		s := newOutageSites(t, seed, shards, seed%2 == 0)
		had := s.losePower()
		if s.rnd.Intn(3) > 0 {
			s.startActive()
			s.wantWaitFor(int64(s.rnd.Intn(standbyWaitMs / 2)))
		}
		clear(s.cut)
		s.startActive()

		// Without a group all writes look alike, so new ones would soon hide a loss.
		s.await("all shards serve", settleMs, func() bool {
			s.checkMastersHave(had)
			return s.servingShards() == s.shards
		})
		s.awaitInSync()
		for _, standby := range s.standby {
			hasAll := func(n *member) bool { return bytes.HasPrefix(n.keys(), had[standby]) }
			if !hasAll(standby) {
				s.fail("the standby %d was rolled back", standby.id)
			}
			s.await("the active nodes have its writes", settleMs, func() bool { return all(inShard(s.active, standby), hasAll) })
		}
	})
}

func TestWaitForStandbysEndsAfterAMinute(t *testing.T) {
	inBothModes(t, func(s *sites) {
		s.losePower()
		s.startActive()
		s.wantWaitFor(standbyWaitMs - 5000)
		s.awaitServing(15_000)
	})
}

func TestCrashedSiteIsFencedBeforeItServes(t *testing.T) {
	inBothModes(t, func(s *sites) {
		s.losePower()
		s.promote(s.standby, true, func() {})
		s.startActive()
		s.wantWaitFor(20_000)
		clear(s.cut)
		s.wantWaitFor(fencedWithinMs)
		if !all(s.active, func(n *member) bool { return n.view.Fenced }) {
			s.fail("the old site is not fenced")
		}
	})
}

// The record of a member says then that it has stopped in order.
func TestOrderlyRestartDoesNotEndTheWaitForStandbys(t *testing.T) {
	t.Parallel()
	s := newOutageSites(t, 1, 1, true)
	s.losePower()
	s.startActive()
	s.wantWaitFor(5000)
	for _, n := range s.active {
		n.endWith(n.data.save(), true)
	}
	s.startActive()
	s.wantWaitFor(20_000)
}

func TestOrdinaryRestartsDoNotWaitForAnAbsentSite(t *testing.T) {
	const limitMs = standbyWaitMs / 4
	inBothModes(t, func(s *sites) {
		s.cutSites()
		for _, n := range slices.Backward(s.active) { // each master crashes after its replica has
			snapshot := n.data.save()
			s.run(5000)
			n.endWith(snapshot, false)
			n.start()
			s.awaitServing(limitMs)
		}

		s.run(5000)
		for _, n := range s.active {
			n.endWith(n.data.save(), true)
		}
		s.startActive()
		s.awaitServing(limitMs)
	})
}
