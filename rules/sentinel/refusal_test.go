package sentinel

import (
	"testing"

	"kvorum/base/nodeinfo"
)

func TestOnlyAWorkingSynchronousMasterEndsAFailover(t *testing.T) {
	for name, row := range map[string]struct {
		info  string
		agoMs int64 // of the vote and the order
		ends  bool
	}{
		"synchronous":       {"sync_promise:holds", 10_000, true},
		"election may last": {"sync_promise:holds", 2000, false},
		"without a quorum":  {"sync_promise:broken\r\nsync_promise_reason:r", 10_000, false},
		"asynchronous":      {"", 10_000, false},
	} {
		explained(t, func(m *Machine, w *Watch) {
			for _, n := range w.nodes() {
				n.report = reportOf(new(nodeinfo.Parse(row.info)))
			}
			at, p := m.now-row.agoMs, &plan{now: m.now}
			w.VotedEpoch, w.VotedFor, w.election.votedAt = 8, firstPeer, at
			w.peers[0].epoch, w.peers[0].leader = 8, firstPeer
			w.run(p)
			if free := w.mayBegin(p); free != row.ends {
				t.Errorf("%s: a voter may begin a failover: %t", name, free)
			}

			w.failover = failover{state: failoverWaitPromotion, promoted: w.replicas[0], since: at, orderedAt: at}
			w.run(p)
			if aborted := w.failover.state == failoverNone; aborted != row.ends {
				t.Errorf("%s: the leader has aborted: %t", name, aborted)
			}
		})
	}
}
