package sentinel

import (
	"strconv"

	"kvorum/base/logx"
	"kvorum/resp"
)

const (
	turnMs   = 40   // a Sentinel waits so long for each one whose turn to begin a failover comes earlier
	askMin   = 20   // ms between two questions while an answer is missed urgently
	retryMin = 200  // ms between a lost election and the next attempt, at least
	doubtMs  = 5000 // wait before a new election if votes are missing: an unknown winner may be at work
)

// Vote answers SENTINEL IS-MASTER-DOWN-BY-ADDR: whether the master at an address is down, and for which
// Sentinel this one has voted in its last election. runID is the one that wants a vote, or "*". Without a vote
// leader is "*" and its epoch 0. The reply must wait until the Output is saved.
//
// COMPAT: sentinel-saved: Redis gives its vote even if the disk fails.
func (m *Machine) Vote(nowMs int64, ip string, port int, epoch uint64, runID string) (down bool, leader string, leaderEpoch uint64) {
	m.now = max(nowMs, m.now)
	defer m.settle()
	for _, w := range m.watches {
		if !m.isAt(w.master.Addr, ip, port) {
			continue
		}
		down = m.tiltedAt == 0 && w.master.health.downSince != 0
		if runID == "*" {
			return down, "*", 0
		}
		if w.hasLostAll() {
			w.adoptEpoch(epoch)
		} else {
			w.vote(epoch, runID)
		}
		if w.VotedFor == "" {
			return down, "*", 0
		}
		return down, w.VotedFor, w.VotedEpoch
	}
	return false, "*", 0
}

// vote gives the vote of an epoch to a Sentinel, unless this one has voted in that epoch or in a later one.
// Other masters may have raised the current epoch meanwhile: that does not matter, votes belong to a master.
func (w *Watch) vote(epoch uint64, runID string) {
	m := w.machine
	w.adoptEpoch(epoch)
	if epoch <= w.VotedEpoch || w.isLeading() {
		return
	}
	w.VotedEpoch, w.VotedFor = epoch, runID
	m.version++
	m.noticeOf(w, logx.LevelWarning, "+vote-for-leader", runID+" "+strconv.FormatUint(epoch, 10), "")
	w.election.votedAt = m.now
	w.election.rounds++
	if runID == m.id {
		return
	}
	if w.failover.state == failoverWaitStart && !w.failover.forced {
		w.abort("-failover-abort-not-elected")
	}
	w.election.notBefore = m.now + 1000 + w.turn() // the leader needs some time
}

// hasLostAll reports whether this Sentinel knows that all replicas lost the master long before it failed. Then it votes
// for nobody: a Sentinel that was away cannot know this, and would promote one of them.
func (w *Watch) hasLostAll() bool {
	for _, c := range w.machine.candidates(w) {
		if c.excluded != excludedLost {
			return false
		}
	}
	return w.master.health.downSince != 0 && w.master.health.answeredAt != 0 && len(w.replicas) > 0
}

// isLeading reports whether this Sentinel has been elected and is about to promote a replica. It does not vote
// for others then: two of them must not promote two replicas.
func (w *Watch) isLeading() bool {
	return w.failover.state > failoverWaitStart && w.failover.state < failoverReconfReplicas
}

// turnLength returns the time between the turns of two Sentinels. It grows fourfold, three times, with each election that
// has brought no new master: on busy machines too one Sentinel then has all votes before the next one begins.
func (w *Watch) turnLength() int64 { return turnMs << (2 * min(w.election.rounds, 3)) }

// turn returns how long this Sentinel waits before it begins a failover: the Sentinels begin one after the other,
// in an order that differs from election to election, so that votes are seldom split.
func (w *Watch) turn() int64 {
	m := w.machine
	mine, earlier := w.rank(m.id), int64(0)
	for _, p := range w.peers {
		if p.link != nil && p.link.open && p.downSince == 0 && w.rank(p.RunID) < mine {
			earlier++
		}
	}
	return earlier * w.turnLength()
}

// rank returns a number that all Sentinels compute alike (FNV-1a of master, last vote and run ID).
func (w *Watch) rank(runID string) uint64 {
	h := uint64(14695981039346656037) ^ w.VotedEpoch
	for _, s := range [...]string{w.Name, runID} {
		for i := range len(s) {
			h = (h ^ uint64(s[i])) * 1099511628211
		}
	}
	return h ^ h>>32
}

// askPeers asks the other Sentinels whether the master is down, and for their votes in an election.
func (w *Watch) askPeers(p *plan) {
	m := w.machine
	runID, epoch := "*", uint64(0)
	since := w.master.health.downSince
	switch f := &w.failover; {
	case f.state == failoverWaitStart:
		runID, epoch, since = m.id, f.epoch, f.since
	case w.election.asks: // how the election ended in which this Sentinel voted for another
		runID, epoch, since = w.VotedFor, w.VotedEpoch, w.election.votedAt
	}
	for _, peer := range w.peers {
		if peer.saidAt != 0 && p.reached(peer.saidAt+5*m.timing.AskPeriod) {
			peer.saidAt, peer.saysDown = 0, false
		}
		if since == 0 || peer.link == nil || !peer.link.open {
			continue
		}
		answered := epoch == 0 && peer.saysDown || epoch != 0 && peer.epoch >= epoch
		period := m.timing.AskPeriod
		if !answered {
			period = min(period, max(askMin, (m.now-since)/4))
		}
		if epoch == peer.askedFor && (peer.asking && m.now < peer.askedAt+m.timing.AskPeriod || !p.reached(peer.askedAt+period)) {
			p.reached(peer.askedAt + m.timing.AskPeriod)
			continue
		}
		w.ask(peer, epoch, runID)
		p.reached(m.now + period)
	}
}

func (w *Watch) ask(peer *Peer, epoch uint64, runID string) {
	m := w.machine
	peer.askedAt, peer.askedFor, peer.asking = m.now, epoch, true
	r := request{kind: askDown, peer: peer, epoch: epoch}
	if epoch == 0 {
		epoch = m.epoch
	}
	a := w.master.Addr
	words := []string{"SENTINEL", "is-master-down-by-addr", m.shown(a), strconv.Itoa(a.Port), strconv.FormatUint(epoch, 10), runID}
	if runID == m.id { // the own vote must be on disk before others can count on it
		peer.link.sendSaved(r, words)
	} else {
		peer.link.send(r, words)
	}
}

// answered handles the reply to SENTINEL IS-MASTER-DOWN-BY-ADDR. epoch is 0 if no vote was asked for.
func (m *Machine) answered(p *Peer, epoch uint64, v *resp.Value) {
	if p == nil {
		return
	}
	p.asking = false
	if epoch > p.epoch {
		p.leader, p.epoch = "", epoch // no vote for anybody, unless the answer has one
	}
	if p.link != nil && p.link.runID != "" && p.link.runID != p.RunID { // the vote of another Sentinel, which has told its own
		return
	}
	if len(v.Elems) != 3 || v.Elems[0].Type != ':' || v.Elems[2].Type != ':' {
		return
	}
	p.saidAt, p.saysDown = m.now, v.Elems[0].Int == 1
	if leader, voted := string(v.Elems[1].Str), uint64(v.Elems[2].Int); leader != "*" && voted >= p.epoch {
		if voted != p.epoch || leader != p.leader {
			m.logLine(logx.LevelNotice, p.RunID+" voted for "+leader+" "+strconv.FormatUint(voted, 10))
		}
		p.leader, p.epoch = leader, voted
	}
	m.wake(&p.watch.timer)
}

// votes is the result of an election as far as this Sentinel knows it.
type votes struct {
	mine    int    // for this Sentinel
	others  int    // for the most successful of the others
	other   string // run ID of that one
	refused int    // Sentinels that have answered without a vote for anybody
	missing int    // Sentinels that can be reached and have not said how they voted
}

func (w *Watch) tally(epoch uint64) votes {
	m := w.machine
	var v votes
	counts := make(map[string]int, len(w.peers)+1)
	count := func(runID string) {
		counts[runID]++
		n := counts[runID]
		if runID == m.id {
			v.mine = n
		} else if n > v.others || n == v.others && runID < v.other {
			v.others, v.other = n, runID
		}
	}
	if w.VotedEpoch == epoch && w.VotedFor != "" {
		count(w.VotedFor)
	}
	for _, p := range w.peers {
		switch {
		case p.epoch == epoch && p.leader != "":
			count(p.leader)
		case p.epoch == epoch:
			v.refused++
		case p.epoch < epoch && p.downSince == 0 && p.link != nil && p.link.open:
			v.missing++
		}
	}
	return v
}

// needed returns the number of votes that make a leader: a majority of all Sentinels ever known, and the quorum.
func (w *Watch) needed() int { return max((len(w.peers)+1)/2+1, w.Quorum) }

// mayBegin reports whether no other Sentinel can be at work on a failover of w: the last election had no winner, or
// the winner has gone or has done nothing for long.
func (w *Watch) mayBegin(p *plan) bool {
	m := w.machine
	e := &w.election
	e.asks = false
	if e.votedAt == 0 || w.VotedEpoch <= w.ConfigEpoch || w.isGone(w.VotedFor) {
		return true
	}
	v, wait := w.tally(w.VotedEpoch), int64(0)
	switch {
	case v.others >= w.needed() && !w.isGone(v.other):
		wait = 2 * w.FailoverTimeout
	case v.others+v.missing >= w.needed():
		wait = w.splitVoteWait(min(doubtMs, 2*w.FailoverTimeout))
	}
	if p.reached(e.votedAt + wait) {
		return true
	}
	e.asks = w.VotedFor != m.id
	return false
}

// isGone reports whether a Sentinel is known to be down.
func (w *Watch) isGone(runID string) bool {
	for _, p := range w.peers {
		if p.RunID == runID {
			return p.downSince != 0
		}
	}
	return false
}
