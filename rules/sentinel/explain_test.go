package sentinel

import (
	"strings"
	"testing"
)

const (
	firstPeer  = "1111111111111111111111111111111111111111"
	secondPeer = "2222222222222222222222222222222222222222"
)

// explained returns what EXPLAIN says 100 seconds after the start of a Sentinel that knows a master,
// two replicas and two other Sentinels, all of which answer. fault changes this.
func explained(t *testing.T, fault func(m *Machine, w *Watch)) string {
	t.Helper()
	m := load(t, "sentinel myid 0000000000000000000000000000000000000000",
		"sentinel monitor m1 10.0.0.1 6379 2", "sentinel down-after-milliseconds m1 5000",
		"sentinel known-replica m1 10.0.0.2 6379", "sentinel known-replica m1 10.0.0.3 6379",
		"sentinel known-sentinel m1 10.0.0.2 26379 "+firstPeer, "sentinel known-sentinel m1 10.0.0.3 26379 "+secondPeer)
	const now = 100_000
	m.Begin(1)
	m.now = now
	w := m.watches[0]
	for i, n := range w.nodes() {
		n.commands.open, n.messages.open = true, true
		n.health = health{lastValid: now - 200, lastReply: now - 200, lastPing: now - 200}
		n.infoAt, n.offset, n.masterUp = now-500, int64(1000-i), i > 0
		n.replicated = true
	}
	for _, p := range w.peers {
		p.link.open = true
	}
	if fault != nil {
		fault(m, w)
	}
	lines, ok := m.Explain(now, "m1")
	if !ok {
		t.Fatal("the master is unknown")
	}
	return strings.Join(lines, "\n")
}

// EXPLAIN names each fact that somebody needs who has to repair something, in words.
func TestExplainNamesWhatMatters(t *testing.T) {
	down := func(w *Watch) {
		n := w.master
		n.commands.open, n.commands.lastError = false, "Connection refused"
		n.health = health{lastValid: 80_000, silentSince: 80_000, downSince: 85_000}
		n.votedDownSince = 86_000
		for _, p := range w.peers {
			p.saysDown, p.saidAt = true, 99_900
		}
	}
	for _, test := range []struct {
		name  string
		fault func(m *Machine, w *Watch)
		want  []string // parts of the text
	}{
		{"all is well", nil, []string{
			"The master m1 at 10.0.0.1:6379 is healthy.",
			"3 Sentinels know this master. 2 must agree that it is down, and 2 must vote for the one that leads the failover.",
			"The replica 10.0.0.2:6379 would become master (priority 100, data up to offset 999).",
			"The replica 10.0.0.3:6379 could become master, too",
			"Next: nothing. If the master does not answer for 5 s, it is considered down.",
		}},
		{"the master is down and one replica, too", func(_ *Machine, w *Watch) {
			down(w)
			w.replicas[0].health.downSince = 90_000
		}, []string{
			"The master m1 at 10.0.0.1:6379 is down: its last valid reply came 20 s ago (Connection refused).",
			"The Sentinel 10.0.0.2:26379 (" + firstPeer + ") agrees that the master is down.",
			"The replica 10.0.0.2:6379 cannot become master: it is down.",
			"The replica 10.0.0.3:6379 would become master",
			"Next: this Sentinel attempts a failover as soon as",
		}},
		{"the other Sentinels are gone", func(_ *Machine, w *Watch) {
			for _, p := range w.peers {
				p.downSince, p.link.open, p.link.lastError = 40_000, false, "No route to host"
			}
		}, []string{
			"The Sentinel 10.0.0.3:26379 (" + secondPeer + ") has been unreachable for 60 s (No route to host).",
			"Failover is NOT possible now: 2 Sentinels are needed, and 1 can be reached.",
		}},
		{"another Sentinel won the election", func(m *Machine, w *Watch) {
			down(w)
			w.VotedEpoch, w.VotedFor, w.election.asks = 8, firstPeer, true
			w.peers[1].epoch, w.peers[1].leader = 8, m.id
		}, []string{
			"In the election of epoch 8 this Sentinel voted for " + firstPeer + ".",
			"In the election of epoch 8 the Sentinel 10.0.0.3:26379 voted for this one.",
			"Next: the Sentinel " + firstPeer + ", which this one has voted for, leads the failover.",
		}},
		{"a right is missing", func(_ *Machine, w *Watch) {
			w.replicas[1].refused = map[string]string{"SLAVEOF": "NOPERM this user has no permissions to run the 'slaveof' command"}
		}, []string{"The server 10.0.0.3:6379 refuses SLAVEOF, which a failover needs: NOPERM this user has no permissions to run the 'slaveof' command."}},
		{"there is no replica", func(m *Machine, w *Watch) {
			m.dropNode(w.replicas[1])
			m.dropNode(w.replicas[0])
		}, []string{"The master has NO replica: failover is not possible."}},
		{"a failover is under way", func(_ *Machine, w *Watch) {
			down(w)
			w.failover = failover{state: failoverWaitPromotion, epoch: 9, startedAt: 98_000, since: 99_000, promoted: w.replicas[0]}
		}, []string{
			"A failover began 2 s ago (epoch 9): the chosen replica was told to become master and has not reported it yet.",
			"The chosen replica is 10.0.0.2:6379.",
			"Next: the failover continues.",
		}},
	} {
		have := explained(t, test.fault)
		for _, part := range test.want {
			if !strings.Contains(have, part) {
				t.Errorf("%s:\n%s\nwithout\n%s", test.name, have, part)
			}
		}
	}
}
