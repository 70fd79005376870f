package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/internal/need"
	"kvorum/rules/quorum"
)

// What deployments with min-sync-replicas promise, whoever chooses their masters:
//
//	G1  A master that serves has every acknowledged write, unless an operator has accepted the loss.
//	G2  A member gets slots only after it has won the election of that shard's group. Any other node needs every acknowledged write.
//	G3  After the faults end, writes resume within a limited time, and all replicas are members again.

var flagGroups = need.CountFlag("groups", 10, 30, "how many deployments of each kind with min-sync-replicas")

// In these worlds each write is one byte from firstValue on, so that a lost write differs from the one that takes its place.
const (
	firstValue = 0x80
	flushAll   = '!'
)

// syncWorld is what a world with min-sync-replicas has beside its servers.
type syncWorld struct {
	w      *world
	k      int
	hosts  map[int]*syncHost
	shards []*syncShard // in a cluster, in the order of their slots
	writes int

	witness quorum.Address // min-sync-witness
}

// syncHost is what outlives the process of a server.
type syncHost struct {
	groupFile []byte
	damages   int            // how often files were lost
	async     bool           // the server has no min-sync-replicas
	older     bool           // the server does not know repl-fast-failover
	member    *member        // nil outside of a cluster
	replicaOf quorum.Address // outside of a cluster: the master in the configuration file
}

// syncShard is what the clients of a shard have been told.
type syncShard struct {
	log       []byte // the data after the newest acknowledged write
	by        term   // in which it was acknowledged
	at        int64
	mayLose   bool // an operator has accepted the loss of writes
	lostVoter bool // a member is gone for good, so that further faults may call for an operator
}

// enableSync gives min-sync-replicas to the servers that start from now on.
func (w *world) enableSync(k, shards int) {
	w.sync = &syncWorld{w: w, k: k, hosts: map[int]*syncHost{}}
	for range shards {
		w.sync.shards = append(w.sync.shards, &syncShard{})
	}
}

func (s *syncWorld) nextValue() byte {
	s.writes++
	return firstValue | byte(s.writes)
}

// hasKeys reports whether a stream has a write after its last FLUSHALL.
func hasKeys(log []byte) bool {
	for _, b := range slices.Backward(log) {
		if b >= firstValue || b == flushAll {
			return b != flushAll
		}
	}
	return false
}

// isIn reports whether some data have all acknowledged writes.
func (s *syncShard) isIn(log []byte) bool {
	return bytes.HasPrefix(log, s.log) && bytes.IndexByte(log[len(s.log):], flushAll) < 0
}

// acknowledge notes that a client has got the reply to the write with which log ends.
func (s *syncShard) acknowledge(g *group, log []byte) {
	w := g.n.w
	if bytes.HasPrefix(s.log, log) {
		return // a late reply of an earlier master
	}
	if !s.isIn(log) && !s.mayLose {
		w.fail("G1: node %d acknowledges a write, and lacks writes that were acknowledged in epoch %d", g.n.id, s.by.epoch)
	}
	by := term{g.status.Group.Name, g.status.Epoch}
	if by != s.by {
		w.note("client %d: Writes are acknowledged in epoch %d, after a pause of %d ms.", g.n.id, by.epoch, w.now-s.at)
	}
	s.log, s.by, s.at = log, by, w.now
}

// shardWith returns the shard that has some slots, nil if there are none.
func (s *syncWorld) shardWith(slots *slot.Set) *syncShard {
	for i, shard := range s.shards {
		if slots.Has(i * slot.Count / len(s.shards)) {
			return shard
		}
	}
	return nil
}

// servedShard returns the shard whose commands this server executes as a master, nil if there is none.
func (g *group) servedShard() *syncShard {
	n, mb, shards := g.n, g.host.member, g.n.w.sync.shards
	switch {
	case n.dead || n.frozen || g.cfg.IsWitness || n.m.IsReplica() || !g.admits():
		return nil
	case mb == nil:
		return shards[(n.id-1)/n.w.group]
	case !mb.view.OK || !mb.isLeased():
		return nil
	}
	for i, shard := range shards {
		if mb.view.Owner(i*slot.Count/len(shards)) == mb.view.Self {
			return shard
		}
	}
	return nil
}

// checkMasters checks G1. It is called after each event.
func (s *syncWorld) checkMasters() {
	for _, n := range s.w.nodes {
		if n.dead || !n.group.hasLease() {
			continue
		}
		if shard := n.group.servedShard(); shard != nil && !shard.mayLose && !shard.isIn(n.log) {
			s.w.fail("G1: node %d answers reads, and lacks writes that were acknowledged in epoch %d", n.id, shard.by.epoch)
		}
	}
}

// checkTakeover checks G2 when the machine of the cluster has made a replica a master.
func (n *member) checkTakeover() {
	shard, status := n.r.sync.shardWith(n.m.ShardSlots()), n.data.group.status
	switch {
	case shard == nil || shard.mayLose:
	case status.Group.Name == "":
		if !shard.isIn(n.data.log) {
			n.r.fail("G2: node %d gets slots outside of any group, and lacks acknowledged writes", n.id)
		}
	case status.Standing != quorum.Leads:
		n.r.fail("G2: node %d gets slots without an election in its group", n.id)
	case status.Group.Name != shard.by.group && !shard.isIn(n.data.log):
		n.r.fail("G2: node %d gets slots by an election in another group", n.id)
	}
}

// trouble returns what keeps G3 from holding, or "". Each shard must have acknowledged a write since a time.
func (s *syncWorld) trouble(since int64) string {
	var faults []string
	for i, shard := range s.shards {
		if shard.at <= max(since, s.w.now-syncLeaseMs) {
			faults = append(faults, fmt.Sprintf("shard %d acknowledges no writes", i))
		}
	}
	for _, n := range s.w.nodes {
		if n.dead || !n.group.on() {
			continue
		}
		switch st := n.group.status; {
		case st.Trouble != "":
			faults = append(faults, fmt.Sprintf("node %d: %s", n.id, st.Trouble))
		case st.Standing == quorum.Off || len(st.Group.Lists) != 1:
			faults = append(faults, fmt.Sprintf("the group of node %d is changing", n.id))
		case st.Witness.Behind != "" || s.witness.Port != 0 && !st.Witness.Online:
			faults = append(faults, fmt.Sprintf("node %d has the witness %+v: %s", n.id, st.Witness, st.FailoverReadiness.Warning))
		case st.Standing == quorum.Leads && (!st.Settled || len(st.OnlineMembers) < len(st.Group.Members)):
			faults = append(faults, fmt.Sprintf("node %d misses members: %s", n.id, st.FailoverReadiness.Warning))
		case slices.ContainsFunc(st.Group.Members, s.isGone): // a late poll of an ended process makes it seem online for a moment
			faults = append(faults, fmt.Sprintf("node %d lists a member that no longer exists", n.id))
		}
	}
	return strings.Join(faults, "\n")
}

func (s *syncWorld) isGone(mb quorum.Member) bool {
	isIt := func(r quorum.Record) bool { return r.ID == mb.ID }
	return !slices.ContainsFunc(s.w.nodes, func(n *node) bool {
		return !n.dead && (n.group.status.ID == mb.ID || slices.ContainsFunc(n.group.status.Records, isIt))
	})
}

// awaitHealthy checks G3. deployment returns what is wrong with the cluster or the Sentinels, and is called ten times a second.
func (s *syncWorld) awaitHealthy(limitMs int64, deployment func() string) {
	w, began := s.w, s.w.now
	for {
		why := strings.TrimSpace(deployment() + "\n" + s.trouble(began))
		if why == "" {
			break
		}
		if w.now-began > limitMs {
			w.fail("G3: %d s after the end of all faults:\n%s", limitMs/1000, why)
		}
		w.run(100)
	}
	for _, shard := range s.shards {
		shard.mayLose, shard.lostVoter = false, false
	}
}

// forEachSeed runs a history for each seed, as a subtest, so that one run shows all seeds that fail.
func forEachSeed(t *testing.T, history func(t *testing.T, seed uint64)) {
	t.Parallel()
	first, last := seedRange(t, flagGroups())
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { history(t, seed) })
	}
}
