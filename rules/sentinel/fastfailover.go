package sentinel

import (
	"slices"

	"kvorum/rules/crash"
)

// With fast-failover a Sentinel tells three kinds of silence apart, by what happens to new TCP connections:
//
//	refused      the process has ended          down after crash.WindowMs, if it is a synchronous master
//	unanswered   the host is absent             down after down-after-milliseconds
//	accepted     the process is busy, or hangs  down after busyMs, unless down-after-milliseconds is longer
//
// The kernel accepts connections while a script holds up all replies. So a short timeout need not replace a master that is only busy.
// Once clients have filled its accept queue it answers no new connection, but still acknowledges the PINGs on an established one. That
// counts as "accepted", too.
//
// A wrong guess costs time and no data: the promoted replica must still win its group's election, and wait for the master's lease.

const (
	busyMs        = 5000 // the default busy-reply-threshold
	probesPerWait = 10   // probes of a silent server per down-after-milliseconds: a lost SYN is repeated only after a second
	fastPings     = 8    // replaces pingsMin
	splitVoteMs   = 100  // wait for the vote that would decide a split election
)

// presence is what connections tell about a server that does not answer.
type presence struct {
	crash       crash.Detector
	probedAt    int64 // time of the last Probe
	busyAt      int64 // last time at which the server was silent and its process existed
	deliveredAt int64 // time of the last unanswered PING that its host has acknowledged
}

// hasFastGroup reports whether the master is synchronous, and this Sentinel and all servers have opted for fast failover.
func (w *Watch) hasFastGroup() bool {
	lacksIt := func(n *Node) bool { return n.infoAt != 0 && n.health.downSince == 0 && !n.failsOverFast }
	return w.FastFailover && w.master.failsOverFast && !slices.ContainsFunc(w.replicas, lacksIt)
}

func (l *instanceLink) watchCrash(e LinkDown) {
	if n := l.node; n != nil && l == n.commands {
		n.crash.Ended(l.machine.now, l.open, e.Refused)
	}
}

// hasCrashed reports whether n is a master whose process seems to have ended, and whose group could elect another one.
func (n *Node) hasCrashed() bool {
	w := n.watch
	if n != w.master || !n.crash.Suspected() || !w.hasFastGroup() {
		return false
	}
	return n.members > 1 && !n.noElection
}

// downQuorum returns how many Sentinels must hold the master for down. Before the timeout that is a majority even with a smaller quorum:
// a firewall may reject one of them.
func (w *Watch) downQuorum() int {
	if n := w.master; n.hasCrashed() && w.machine.now < n.silenceEnd() {
		return w.needed()
	}
	return w.Quorum
}

// sparesBusyServers reports whether a busy server gets more time than an absent one.
func (w *Watch) sparesBusyServers() bool { return w.FastFailover && w.DownAfter < busyMs }

// silenceEnd returns the time at which a silent server is down.
func (n *Node) silenceEnd() int64 {
	w, since := n.watch, n.health.silentSince
	if !w.sparesBusyServers() || n.health.downSince != 0 {
		return since + w.DownAfter
	}
	return min(max(since, n.busyAt)+w.DownAfter, since+busyMs)
}

// probe finds out whether a server is busy that has sent no reply to PING, not even an error, for half of the timeout.
func (n *Node) probe(p *plan) {
	w, h := n.watch, &n.health
	if !w.sparesBusyServers() || h.silentSince == 0 || h.downSince != 0 {
		return
	}
	m, period := w.machine, max(w.DownAfter/probesPerWait, redialMin)
	if p.reached(max(h.silentSince, h.lastReply, n.busyAt)+w.DownAfter/2) && p.reached(n.probedAt+period) {
		n.probedAt = m.now
		m.do(Probe{n.Addr.Host, n.Addr.Port, dialMax})
		p.reached(m.now + period)
	}
}

func (m *Machine) probed(e Probed) {
	for _, w := range m.watches {
		for _, n := range w.nodes() {
			if n.Addr.Host == e.Host && n.Addr.Port == e.Port {
				n.busyAt = m.now
			}
		}
	}
}

// checkDelivery finds out whether the last PING has reached a server that has not answered it. It is called before the next one, when
// the acknowledgement has had most time.
func (n *Node) checkDelivery() {
	m, l := n.watch.machine, n.commands
	unanswered := slices.ContainsFunc(l.waiting, func(r request) bool { return r.kind == askPing })
	if unanswered && n.watch.sparesBusyServers() && n.health.downSince == 0 {
		m.out = append(m.out, Output{Link: l.id, Do: CheckDelivery{l.id, n.health.lastPing}})
	}
}

func (m *Machine) delivered(e Delivered) {
	if l := m.links[e.Link]; l != nil {
		l.node.deliveredAt = e.SentAt
		l.node.busyAt = max(l.node.busyAt, e.SentAt)
	}
}

// needsLinkAsProbe reports whether a connection without replies must stay, because a busy server may accept no other. It goes in time
// for a new one to be tried: a proxy on the way may have acknowledged the PINGs, and be stuck itself.
func (n *Node) needsLinkAsProbe(p *plan) bool {
	h := &n.health
	reached := n.deliveredAt >= h.pingSent && h.downSince == 0
	return reached && !p.reached(h.silentSince+busyMs-n.watch.DownAfter/pingsMin)
}

// pingsPerTimeout returns how many PINGs the master gets within down-after-milliseconds, at least.
func (w *Watch) pingsPerTimeout() int64 {
	if w.hasFastGroup() {
		return fastPings
	}
	return pingsMin
}

// isFirstFastElection reports whether this Sentinel may repeat its election without the usual caution. The vote that would decide is often
// that of the failed host. If a rival has won after all, the group still lets only one replica lead. Later rounds are slow, so that
// Sentinels with slow disks come to an end.
func (w *Watch) isFirstFastElection() bool {
	return w.election.rounds == 1 && w.VotedFor == w.machine.id && w.hasFastGroup()
}

// splitVoteWait returns how long this Sentinel waits for missing votes when a rival has some.
func (w *Watch) splitVoteWait(usualMs int64) int64 {
	if w.isFirstFastElection() {
		return min(usualMs, splitVoteMs)
	}
	return usualMs
}
