package sim

import (
	"cmp"
	"strconv"
	"testing"

	groupnode "kvorum/nodes/quorum"
	"kvorum/rules/quorum"
	"kvorum/rules/repl"
)

// Sentinels that watch a group with min-sync-replicas, in rounds of faults as in synccluster_test.go.

const writeEveryMs = 150

// newSyncRing returns three Sentinels and a healthy group of 2k+1 servers. Clients write to every server that lets them.
func newSyncRing(t *testing.T, seed uint64, k int) *world {
	w := newRing(t, seed, 3, 1, 2*k, 2, ringDownAfter)
	w.enableSync(k, 1)
	w.startSyncRing()
	return w
}

func (w *world) startSyncRing() {
	w.fails = 0
	for _, n := range w.nodes[1:] {
		link := n.m.Link()
		w.sync.hosts[n.id] = &syncHost{replicaOf: quorum.Address{Host: link.Host, Port: link.Port}}
		w.restart(n, nil, false)
	}
	w.keepWriting()
	w.sync.awaitHealthy(healthyMs, w.trouble)
	w.run(3000) // the Sentinels find the replicas and each other
}

func (w *world) keepWriting() {
	for _, n := range w.groupOf(0) {
		w.write(n)
	}
	w.after(writeEveryMs, w.keepWriting)
}

// obeySentinel executes REPLICAOF, and the CONFIG REWRITE after it. The Sentinel sees the outcome in INFO.
func (g *group) obeySentinel(words []string) {
	var master quorum.Address
	if port, err := strconv.Atoi(words[2]); err == nil {
		master = quorum.Address{Host: words[1], Port: port}
	}
	g.changeMaster(master, groupnode.FromSentinel, false, func() { g.host.replicaOf = g.status.Master })
}

// pingReply returns the answer to the PING of a Sentinel. g may be nil.
func (g *group) pingReply() string {
	if g != nil {
		if s := g.tracker.QuorumState(g.nowNs(), g.status); s.QuorumLost {
			return s.Refusal
		}
	}
	return "+PONG"
}

// successors returns the replicas to which FAILOVER may hand over. g may be nil.
func (g *group) successors() (all []repl.Address) {
	if g != nil {
		for _, at := range g.status.Followers {
			all = append(all, repl.Address(at))
		}
	}
	return all
}

// info writes the fields of INFO about the group that Sentinels read.
func (g *group) info(line func(name string, v any)) {
	s, digit := g.status, map[bool]int{true: 1}
	if s.Trouble != "" || s.Standing == quorum.Leads && !g.tracker.Commits() {
		line("sync_promise", "broken")
		line("sync_promise_reason", g.tracker.Trouble(s))
	} else {
		line("sync_promise", "holds")
	}
	line("sync_failover_possible", digit[!s.FailoverReadiness.NoFailover])
	line("sync_rejoining", digit[s.Rejoining])
	line("sync_fast_failover", digit[g.n.w.fast && !g.host.older])
	line("sync_group", cmp.Or(s.Group.Name, "none"))
	line("sync_replicas_needed", g.cfg.K)
	line("sync_members", len(s.Group.DataMembers()))
	if s.Witness.ID != "" {
		line("sync_witness", "id="+s.Witness.ID)
	}
}

// damageServer restarts a server with some of its files lost.
func (w *world) damageServer(n *node) {
	if !n.dead {
		w.kill(n)
	}
	if n.group.status.Group.HasWitness() && !w.hasOtherCopy(n) { // the data of a lone master are lost only together with its group file
		w.sync.hosts[n.id].groupFile, w.sync.shards[0].lostVoter = nil, true
	}
	w.restart(n, w.sync.damageFiles(n.id, n.save(), w.sync.shards[0]), true)
}

func TestSynchronousSentinels(t *testing.T) {
	forEachSeed(t, func(t *testing.T, seed uint64) { newSyncRing(t, seed, 1+int(seed%4/3)).disturbSyncRing(seed) })
}

func (w *world) disturbSyncRing(seed uint64) {
	if seed%3 != 0 {
		w.enableFastSentinels(ringDownAfter)
	}
	for range 3 {
		damageAt := w.rnd.Intn(faultsPerRound)
		for i := range faultsPerRound {
			if i == damageAt {
				w.damageServer(w.nodes[1+w.rnd.Intn(len(w.nodes)-1)])
			} else if w.fast && w.rnd.Intn(falseRefusalShare) == 0 {
				w.rejectFalsely(w.guards[0].master("m0"), w.rejectAtServer)
			} else {
				w.disturbRing()
			}
			w.run(w.pause())
		}

		w.endRingFaults()
		op := w.sync.newOperator()
		w.sync.awaitHealthy(healthyMs, func() string {
			op.step()
			return w.trouble()
		})
	}
}
