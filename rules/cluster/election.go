package cluster

import (
	"bytes"
	"fmt"
	"kvorum/rules/machine"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

const (
	voteMin     = 1000  // ms for which an election lasts at least; then the next one begins
	winShare    = 75    // percent of an election after which nobody wins any more, so that all know the winner at its end
	startMax    = 500   // ms that a replica waits at most before an election, so that others learn of the failure
	startShare  = 30    // a replica waits at most a 30th of the node timeout before an election
	rankDelay   = 1000  // ms that a replica waits longer for each one that comes before it
	shardDelay  = 500   // ms that a replica waits longer for each other failed master whose shard comes first
	repeatLogMs = 10000 // ms after which a reason against an election is logged again if it still holds
	mutualWait  = 1000  // ms for which a master must say that it follows its replica: older packets may come late
	quietLogMs  = 5000  // ms, plus the node timeout, after a failure during which no reason is logged
)

// election is an attempt of this replica to replace its master.
type election struct {
	at       int64  // time at which votes are asked for; 0: there was no attempt yet
	earliest int64  // at, without the delays for other replicas and shards
	rank     int    // replicas that should rather replace the master
	shards   int64  // other shards without a master whose elections come first
	asked    bool   // votes were asked for
	askedAt  int64  // time at which they were
	askedFor int64  // node timeout that the voters were told, ms
	epoch    uint64 // epoch of the votes
	votes    map[*Node]bool
	reason   string // why this replica cannot replace its master
	loggedAt int64  // time at which reason was logged
}

// isWon reports whether a majority has voted in time. The voters wait for as long as they were told, even if the node timeout of
// this replica has changed since.
func (e *election) isWon(majority int, now, timeout int64) bool {
	lasts := max(min(e.askedFor, timeout), voteMin)
	return len(e.votes) >= majority && now-e.askedAt < lasts*winShare/100
}

// elect goes on with the replacement of this node's master, if one is needed.
//
// COMPAT: cluster-election: the next attempt begins earlier.
func (m *Machine) elect() {
	if !m.self.isActive() {
		return
	}
	master := m.self.master
	m.checkOffset()
	m.followGroup()
	isManual, grouped := m.manual.isReady(), m.server.Group.InGroup // the group gives its master the newest data
	if master == nil || !m.canReplace(master) || !isManual && (!master.is(bus.Down) || m.settings.NoFailover) {
		m.election.reason = ""
		return
	}
	if !isManual && !grouped && m.data.foreign {
		m.explain("The initial sync with the master has not completed yet.")
		return
	}
	if !isManual && m.mayLackWrites() {
		m.explain("This replica is not in the group of its master (min-sync-replicas), and may lack acknowledged writes. CLUSTER FAILOVER FORCE promotes it anyway.")
		return
	}
	if reason := m.tooOld(); !isManual && !grouped && reason != "" {
		m.explain(reason)
		return
	}
	if !isManual && !grouped && m.server.Diverged && m.hasSoundSibling() {
		m.explain("This replica has diverged from its master, and another replica has not.")
		return
	}
	if !isManual && m.server.Ending {
		m.explain("This node is shutting down.")
		return
	}
	if !isManual && !grouped && m.awaitsMaster() {
		m.explain("This replica has not caught up since its start, and the master may come back with newer data. CLUSTER FAILOVER FORCE ends the wait.")
		return
	}
	if !grouped && !m.inheritsAny() {
		m.explain("This node lacks the keys of all slots that the master has.")
		return
	}
	e := &m.election
	if e.at == 0 || m.now-e.at > m.electionMs() {
		m.schedule(isManual)
		if !isManual {
			return
		}
	}
	if !e.asked && !isManual {
		m.updateRank()
	}
	switch {
	case m.now < e.at, !isManual && m.now < m.oldMasterStops():
		m.explain("Waiting the delay before I can start a new failover.")
	case grouped && !m.leadsGroup():
		// The voters know nothing of acknowledgements. If another replica has acknowledged the last write, they would give the slots to
		// this one without it. The group's election copies that write here first, and keeps the old master from committing more.
		m.askGroup()
	case m.manual.unvoted:
		m.raiseEpoch()
		m.takeOver()
	case !e.asked:
		m.askForVotes(master)
	case e.isWon(m.majority(), m.now, m.settings.Timeout):
		m.win()
	case isManual && m.isOvertaken():
		clear(e.votes)
		m.askForVotes(master)
	case e.rank == 0 && m.isOvertaken():
		m.schedule(false) // not at once, because several shards may have lost
	default:
		m.explain("Waiting for votes, but majority still not reached.")
	}
}

// isOvertaken reports whether another shard has won the epoch of this replica's election, or a later one. A master votes once per
// epoch, so the replica would wait in vain, while its shard takes no writes. Voters grant the same replica a new epoch at once. Those of
// Redis do not, so with them the replica keeps the votes that it has.
func (m *Machine) isOvertaken() bool {
	if m.health.mixed {
		return false
	}
	for _, n := range m.list {
		if n.votes() && n.Shard != m.self.Shard && n.ConfigEpoch >= m.election.epoch {
			return true
		}
	}
	return false
}

// oldMasterStops returns the time until which the old master may take writes although others have called it down. Nodes of Redis
// do so, and vote, when their own node timeout is over. If that of the master is longer, they are too early.
func (m *Machine) oldMasterStops() int64 {
	master := m.self.master
	tooEarly := master.failedAt-master.heardAt < master.timeout
	if !m.health.mixed || !tooEarly || master.heardAt > master.failedAt || master.resigned || m.server.MasterEmpty {
		return 0
	}
	return master.failedAt + master.timeout
}

// electionMs returns how long an election lasts. Nobody votes for another replica of the same master meanwhile.
func (m *Machine) electionMs() int64 { return max(m.settings.Timeout, voteMin) }

// schedule plans an election. The replica with the most data comes first.
func (m *Machine) schedule(atOnce bool) {
	e := &m.election
	*e = election{at: m.now, votes: make(map[*Node]bool), reason: e.reason, loggedAt: e.loggedAt}
	if !atOnce {
		start := min(m.settings.Timeout/startShare, startMax)
		if m.hasFastGroup() {
			start = min(start, fastStartMax)
		}
		e.rank, e.shards = m.rank(), m.shardRank()
		e.earliest = m.now + start + int64(m.random.Intn(int(start)+1))
		e.at = e.earliest + int64(e.rank)*rankDelay + e.shards*shardDelay
	}
	m.log(logx.LevelNotice, "Start of election delayed for %d milliseconds (rank #%d, offset %d).", e.at-m.now, e.rank, m.server.Offset)
	m.pong(true, machine.Unsaved) // the other replicas learn the offset
}

// rank returns how many other replicas of the master should rather replace it: those that have more data,
// and of those with the same data the ones with smaller IDs. So two replicas do not divide the votes.
func (m *Machine) rank() int {
	rank := 0
	for _, r := range m.self.master.replicas {
		if r == m.self || r.is(bus.NoFailover|bus.Down|bus.MaybeDown) {
			continue
		}
		if r.Offset > m.server.Offset || r.Offset == m.server.Offset && bytes.Compare(r.ID[:], m.self.ID[:]) < 0 {
			rank++
		}
	}
	return rank
}

// hasSoundSibling reports whether another replica of the master has its data and could replace it.
func (m *Machine) hasSoundSibling() bool {
	for _, r := range m.self.master.replicas {
		if r != m.self && r.Offset != 0 && !r.is(bus.NoFailover|bus.Down) {
			return true
		}
	}
	return false
}

// shardRank returns how many other masters have failed whose shard comes before this one, so that
// elections do not disturb each other: a master votes once per epoch.
func (m *Machine) shardRank() int64 {
	failed := bus.Down
	if m.crowded() {
		failed |= bus.MaybeDown // the FAIL messages come from different announcers, at different times
	}
	rank := int64(0)
	for _, n := range m.list {
		if n != m.self.master && n.votes() && n.is(failed) && bytes.Compare(n.Shard[:], m.self.Shard[:]) < 0 {
			rank++
		}
	}
	return rank
}

// updateRank delays the election if more replicas turn out to have more data, or other masters have failed at the same time.
// The best replica stops waiting when all shards before its own have a new master.
func (m *Machine) updateRank() {
	e := &m.election
	shards := m.shardRank()
	if shards > e.shards {
		e.at += (shards - e.shards) * shardDelay
		e.shards = shards
	}
	if rank := m.rank(); rank > e.rank {
		added := int64(rank-e.rank) * rankDelay
		e.at += added
		e.rank = rank
		m.log(logx.LevelNotice, "Replica rank updated to #%d, added %d milliseconds of delay.", rank, added)
	}
	if shards == 0 && e.shards > 0 && e.rank == 0 {
		e.at = min(e.at, max(e.earliest, m.now))
		e.shards = 0
	}
}

// askForVotes begins an election. The voters must know that the master is down, so they are told once
// more before.
func (m *Machine) askForVotes(master *Node) {
	e := &m.election
	m.epoch++
	e.epoch, e.asked, e.askedAt, e.askedFor = m.epoch, true, m.now, m.settings.timeout()
	m.log(logx.LevelNotice, "Starting a failover election for epoch %d.", m.epoch)
	m.changed(doState)
	if master.is(bus.Down) {
		m.callDown(master)
	}
	request := m.header(bus.VoteRequest, 0)
	if m.manual.isReady() || m.server.MasterEmpty { // a master that has only been asked to pause writes may not have done so
		bus.SetMark(request, bus.Forced)
	}
	m.broadcast(request, machine.Synced)
}

// countVote counts the vote of a master.
func (m *Machine) countVote(from *Node) {
	if e := &m.election; e.asked && from.votes() && m.packet.Epoch >= e.epoch {
		e.votes[from] = true
		m.confirmBy(from, e.askedAt, e.askedFor)
		m.todo |= doElection
	}
}

// win makes this node the master after an election.
func (m *Machine) win() {
	m.log(logx.LevelNotice, "Failover election won: I'm the new master.")
	if !m.health.mixed { // this node is a voter from now on, and must not help another shard to the same epoch: see isOvertaken
		m.voting.epoch = max(m.voting.epoch, m.election.epoch)
	}
	if m.self.ConfigEpoch < m.election.epoch {
		m.self.ConfigEpoch = m.election.epoch
		m.log(logx.LevelNotice, "configEpoch set to %d after successful failover", m.election.epoch)
	}
	m.takeOver()
}

// mutual reports whether the sender of a packet is the master of this replica, and says that it follows this
// replica. So it is after a master has started with an old nodes.conf, written when the two had the other roles.
func (m *Machine) mutual(sender *Node) bool {
	return m.self.master == sender && m.packet.Master == m.self.ID
}

// endMutual ends that this replica and its master follow each other, which leaves their slots unserved. Whichever
// knows the newer epoch of the slots takes over: it has the data of the last master. The other masters vote as in a
// forced failover, and the sender's wish to follow this node is a vote, too.
//
// COMPAT: cluster-mutual: the slots of two Redis nodes that follow each other stay unserved.
func (m *Machine) endMutual(master *Node) {
	p := &m.packet
	if m.mutualAt == 0 {
		m.mutualAt = m.now
	}
	if m.now-m.mutualAt < mutualWait || m.data.foreign || p.ConfigEpoch > master.ConfigEpoch ||
		p.ConfigEpoch == master.ConfigEpoch && bytes.Compare(m.self.ID[:], master.ID[:]) > 0 {
		return
	}
	if m.manual.until == 0 {
		m.log(logx.LevelWarning, "Master %s replicates this replica: starting a failover.", master.describe())
		m.election = election{}
		m.manual.until, m.manual.ready = m.now+unaskedMs, true
		m.todo |= doElection
	}
	if m.election.asked {
		m.election.votes[master] = true
		m.todo |= doElection
	}
}

// takeOver makes this node the master for all slots of its master, and tells everybody.
func (m *Machine) takeOver() {
	old := m.self.master
	m.noteRelapse(old)
	m.noteOrder()
	m.setMaster(m.self)
	m.act(DataAction{Kind: BecomeMaster})
	for s := old.slots.Next(0); s < slot.Count; s = old.slots.Next(s + 1) {
		if m.inherits(s) {
			m.assign(s, m.self)
		} else {
			delete(m.slots.importing, s) // see endsImport
		}
	}
	m.claimTaken()
	m.logSlotsLeft(old)
	m.slots.keepMoves(m.self)
	m.changed(doState)
	m.election = election{}
	m.endManual()
	m.updateHealth()
	m.pong(false, machine.Synced)
}

// explain logs why this replica does not replace its master, if the reason is new.
func (m *Machine) explain(reason string) {
	e, master := &m.election, m.self.master
	if reason == e.reason && m.now-e.loggedAt < repeatLogMs {
		return
	}
	e.reason = reason
	if master.is(bus.Down) && m.now-master.failedAt < m.settings.Timeout+quietLogMs {
		return
	}
	e.loggedAt = m.now
	m.log(logx.LevelNotice, "Currently unable to failover: %s", reason)
	if e.asked {
		m.log(logx.LevelNotice, "Needed quorum: %d. Number of votes received so far: %d", m.majority(), len(e.votes))
	}
}

// request is what a replica says that asks for a vote.
type request struct {
	from        *Node
	epoch       uint64
	configEpoch uint64
	claims      slot.Set
	forced      bool  // the replica is to take over although its master may work
	retryAt     int64 // time at which the request is handled again
}

// voting is what this master has to remember as a voter.
type voting struct {
	epoch uint64   // epoch of the last vote
	later *request // request for a vote that came too early; nil: none
}

// keep notes a request that came too early. Only the one with the newest epoch can still succeed.
func (v *voting) keep(r *request) {
	if v.later == nil || v.later.epoch < r.epoch {
		v.later = r
	}
}

// takeReady returns the request that came too early if its time has come, and forgets it; nil: there is none.
func (v *voting) takeReady(now int64) *request {
	r := v.later
	if r == nil || now < r.retryAt {
		return nil
	}
	v.later = nil
	return r
}

// forget drops the request of a node that was removed.
func (v *voting) forget(n *Node) {
	if v.later != nil && v.later.from == n {
		v.later = nil
	}
}

// receiveVoteRequest votes for a replica that wants to replace its master, or logs why not.
func (m *Machine) receiveVoteRequest(from *Node) {
	p := &m.packet
	m.handleVoteRequest(&request{from: from, epoch: p.Epoch, configEpoch: p.ConfigEpoch, claims: *(*slot.Set)(p.Claims), forced: p.Marks&bus.Forced != 0})
}

// retryVoteRequest handles a request again that came too early.
func (m *Machine) retryVoteRequest() {
	if r := m.voting.takeReady(m.now); r != nil {
		m.handleVoteRequest(r)
	}
}

// handleVoteRequest answers a request for a vote, or keeps it until this node is free to vote.
func (m *Machine) handleVoteRequest(r *request) {
	from := r.from
	if !m.self.votes() {
		return
	}
	if reason := m.objection(r); reason != "" {
		m.log(logx.LevelWarning, "Failover auth denied to %s: %s", from.describe(), reason)
		m.correct(from, r.configEpoch, &r.claims)
		return
	}
	r.retryAt = m.freeFrom(r)
	if r.retryAt > m.now {
		m.voting.keep(r)
		return
	}
	m.voting = voting{epoch: m.epoch}
	from.successor, from.master.successor, from.master.votedAt = nil, from, m.now
	from.promised = max(from.promised, m.now+m.timeoutOf(from)) // the vote lets the replica take writes as an answer would
	m.changed(0)
	m.askCandidate(from)
	m.send(from.out, m.header(bus.Vote, 0), machine.Synced)
	m.log(logx.LevelNotice, "Failover auth granted to %s for epoch %d", from.describe(), m.epoch)
}

// objection returns why this master does not vote for a replica, "" if it does.
func (m *Machine) objection(r *request) string {
	from, master := r.from, r.from.master
	switch {
	case r.epoch < m.epoch:
		return fmt.Sprintf("reqEpoch (%d) < curEpoch(%d)", r.epoch, m.epoch)
	case m.voting.epoch == m.epoch:
		return fmt.Sprintf("already voted for epoch %d", m.epoch)
	case from.is(bus.Master):
		return "it is a master node"
	case master == nil:
		return "I don't know its master"
	case !master.is(bus.Down) && !r.forced && !(master == m.self && m.standsAside()):
		return "its master is up"
	}
	if s := m.slots.outdated(from, r.configEpoch, &r.claims); s < slot.Count {
		return fmt.Sprintf("slot %d epoch (%d) > reqEpoch (%d)", s, m.slots.owner[s].ConfigEpoch, r.configEpoch)
	}
	return ""
}
