package sentinel

import (
	"slices"

	"kvorum/rules/crash"
)

// With fast-failover a Sentinel tells three kinds of silence apart, by what the host's kernel does (package rules/crash):
//
//	it refuses connections         the process has ended          down after crash.RefusalMs, if it is a synchronous master
//	nothing                        the host is lost               down after crash.SilenceMs, if it is a synchronous master
//	it acknowledges, or accepts    the process is busy, or hangs  down after busyMs, unless down-after-milliseconds is longer
//
// Otherwise down-after-milliseconds applies. So a short timeout need not replace a master whose replies a script holds up.
//
// A wrong guess costs time and no data: the promoted replica must still win its group's election, and wait for the master's lease.

const (
	busyMs      = 5000 // the default busy-reply-threshold
	fastPings   = 8    // replaces pingsMin
	splitVoteMs = 100  // wait for the vote that would decide a split election
)

// presence is what connections tell about a server that does not answer.
type presence struct {
	crash       crash.Detector
	busyAt      int64 // last time at which the server was silent and its process existed
	deliveredAt int64 // last time at which its host was found to have acknowledged an unanswered PING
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

// mayBeSuspected reports whether n is a master whose group could elect another one, and has opted to do so early.
func (n *Node) mayBeSuspected() bool {
	return n == n.watch.master && n.members > 1 && !n.noElection && n.watch.hasFastGroup()
}

// hasCrashed reports whether n is such a master, and its process or its host seems to be gone.
func (n *Node) hasCrashed() bool {
	return (n.crash.Refuses() || n.crash.IsSilent()) && n.mayBeSuspected()
}

// isLostWithMaster reports whether a replica's host shows no sign of life either, after that of the master was lost. The failover need not
// wait until it counts as down: any member can win the group's election.
func (n *Node) isLostWithMaster() bool {
	master := n.watch.master
	return n != master && master.crash.IsSilent() && n.crash.IsProbing()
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

// noteAsked is called while a server owes the reply to a PING, or to the INFO that a failover waits for.
func (n *Node) noteAsked() {
	if w := n.watch; w.sparesBusyServers() || n.mayBeSuspected() || w.master.crash.IsSilent() {
		n.crash.Asked(n.watch.machine.now)
	}
}

// noteAnswer is called for all that a server sends.
func (n *Node) noteAnswer() {
	if n.crash.IsSilent() {
		n.watch.machine.wake(&n.timer)
	}
	n.crash.Answered()
	if slices.ContainsFunc(n.commands.waiting, func(r request) bool { return r.kind == askPing }) {
		n.noteAsked()
	}
}

// watchSilence asks TCP about a server whose reply is late, until it is down for another reason.
func (n *Node) watchSilence(p *plan) {
	w, h := n.watch, &n.health
	m := w.machine
	if h.downSince != 0 && (!n.crash.IsSilent() || m.now >= n.silenceEnd()) {
		n.crash.StopWaiting()
		return
	}

	// A busy server must show that it is there in each half of the timeout, also if it has no link or gets few PINGs.
	lastSign := max(h.silentSince, h.lastReply, n.busyAt)
	if w.sparesBusyServers() && h.silentSince != 0 && p.reached(lastSign+w.DownAfter/2) {
		n.crash.Asked(lastSign + max(w.DownAfter/4, redialMin))
	}

	if at := n.crash.NextCheck(w.DownAfter); at != 0 && p.reached(at) {
		n.crash.Checking(m.now)
		p.reached(n.crash.NextCheck(w.DownAfter))
		if n.commands.open {
			m.do(CheckDelivery{n.commands.id})
		} else {
			n.weighDelivery(crash.Delivery{})
		}
	}
}

func (m *Machine) deliveryChecked(e DeliveryChecked) {
	if l := m.links[e.Link]; l != nil {
		l.node.weighDelivery(e.Delivery)
		m.wake(&l.node.timer)
	}
}

// weighDelivery acts on the answer of TCP.
func (n *Node) weighDelivery(tcp crash.Delivery) {
	w := n.watch
	m := w.machine
	majorityAt := int64(0)
	if n.mayBeSuspected() {
		majorityAt = w.majorityHeardSince()
	}
	switch n.crash.Checked(m.now, tcp, majorityAt) {
	case crash.Acknowledged:
		n.busyAt, n.deliveredAt = max(n.busyAt, m.now-tcp.AckedAgoMs), m.now
	case crash.NeedsProbe:
		if n.Addr.IP != "" {
			m.do(Probe{n.Addr.IP, n.Addr.Port})
		}
		if n.mayBeSuspected() && n.crash.NeedsMajority() {
			w.askMajority()
		}
		if n.isLostWithMaster() {
			m.wake(&w.timer)
		}
	case crash.Undecided:
		// The next check decides.
	}
}

// majorityHeardSince returns the time since which this Sentinel has heard enough Sentinels for an election, counting itself.
func (w *Watch) majorityHeardSince() int64 {
	heardAt := []int64{w.machine.now}
	for _, p := range w.peers {
		if p.link != nil {
			heardAt = append(heardAt, p.link.health.answeredAt)
		}
	}
	return crash.HeardSince(heardAt, w.needed())
}

// askMajority pings the Sentinels that neither owe a reply nor have just given one.
func (w *Watch) askMajority() {
	m := w.machine
	for _, p := range w.peers {
		if l := p.link; l != nil && l.open && l.health.pingSent == 0 && m.now-l.health.answeredAt >= crash.FreshMs {
			l.ping(&l.health, nil)
		}
	}
}

func (m *Machine) probed(e Probed) {
	for _, w := range m.watches {
		for _, n := range w.nodes() {
			if n.Addr.IP != e.IP || n.Addr.Port != e.Port {
				continue
			}
			n.crash.Probed(e.Result)
			if e.Result == crash.Accepted {
				n.busyAt = m.now
			}
			m.wake(&n.timer)
		}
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
