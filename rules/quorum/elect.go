package quorum

import (
	"cmp"
	"fmt"
	"slices"

	"kvorum/internal/invariants"
)

// An election, as docs/design/quorum.md states it, and in the same order:
//
//	stage      the candidate                                    a member                          decision
//	preVoting  asks whether enough members would answer         answers, and changes nothing      preVoteOutcome
//	preparing  promises a new epoch, and asks the others to     stops taking data, and promises   promiseOutcome, prepareOutcome
//	fetching   copies the newest data among the promises        serves its data                   fetchOutcome
//
// The first round is Raft's PreVote: a candidate that cannot win disturbs nobody. The second is the prepare phase of Paxos. The copy, as
// in Viewstamped Replication, lets any server win: the one that Sentinels, the cluster or the operator have chosen.
//
// A decision is a function without side effects that returns a named outcome, and one switch acts on it. Both rounds count their
// answers with voteResult. campaign.go sends the requests and keeps the answers.

const (
	orderMs     = 3000 // time for which an order to lead is tried while too few members answer
	prepareMs   = 3000 // longest wait for promises
	fetchMs     = 5000 // longest wait for more of the newest data, at the first attempt
	leaseShare  = 10   // a lease is respected for a tenth longer than it lasts, as clocks run at different rates
	salvageJump = 1000 // epochs that a salvage leaves out, so that members that come back have older ones
)

// stage is how far an election is.
type stage uint8

const (
	preVoting stage = iota
	preparing
	fetching
)

// elect goes on with an election.
func (m *Machine) elect() {
	c := m.campaign
	if m.state.Group.compare(&c.group) > 0 { // during the PreVote this server still follows its master
		c.group = m.state.Group
	}
	c.askVoters(m)

	own := m.message("") // a candidate's own answer counts like any other
	switch c.stage {
	case preVoting:
		m.preVote(&own)
	case preparing:
		m.prepare(&own)
	case fetching:
		m.fetch()
	}
}

// Counting the answers

// voteResult says what the answers so far allow. Better results are greater.
type voteResult uint8

const (
	tooFew   voteResult = iota // no master can be elected
	doubtful                   // a master can be elected, but committed writes may be missing
	certain                    // a complete member among the answers has each committed write (Q4)
)

// voteResult counts the answers for this kind of election.
func (c *campaign) voteResult(m *Machine, own *Message) voteResult {
	if c.exclusion != nil { // it has a quorum of its own
		if c.excludes(m, c.exclusion, own) {
			return certain
		}
		return tooFew
	}

	result := c.quorumResult(m, own)
	if !c.salvage {
		return result
	}

	// A salvage makes do with those that answer, but with no fewer than it has counted on.
	if len(c.missingSurvivors(m)) > 0 {
		return tooFew
	}
	if result == tooFew && c.allTried() {
		return doubtful
	}
	return result
}

// quorumResult counts the answers for an ordinary election. During a change of members the worse list decides (Q6).
func (c *campaign) quorumResult(m *Machine, own *Message) voteResult {
	lists := c.group.Lists
	if !m.keeps(keepBothLists) {
		lists = lists[len(lists)-1:]
	}

	result := certain
	for _, l := range lists {
		if !m.keeps(heedMark) {
			l = List{K: l.K, IDs: l.IDs}
		}
		result = min(result, c.listResult(m, &l, own))
	}
	return result
}

// listResult counts the answers of one list of members.
func (c *campaign) listResult(m *Machine, l *List, own *Message) voteResult {
	answers := func(id string) bool { return c.answerOf(id, own) != nil }
	hasKeptWrites := func(id string) bool { return c.hasKeptWrites(c.answerOf(id, own)) }

	// Members may have been excluded. Only a write quorum is sure to include one that knows the new list: see exclude.go.
	if c.hasMissedAJump(m, own) && l.count(answers) <= l.others() {
		return tooFew
	}

	// Any n−k members include one of the k+1 that have acknowledged a committed write.
	if l.hasVoters(hasKeptWrites) {
		return certain
	}

	// Too many members have restarted. Better data cannot turn up if all have answered, or is no longer awaited (Q12).
	allAnswer := !slices.ContainsFunc(c.group.DataMembers(), func(mb Member) bool { return !answers(mb.ID) })
	if allAnswer || c.hasWaited(m, l, own) {
		return doubtful
	}
	return tooFew
}

// Round 1: PreVote

// preVoteOutcome is what a candidate does about the answers to its PreVote.
type preVoteOutcome uint8

const (
	startPrepare      preVoteOutcome = iota // enough members answer
	followKnownMaster                       // a member has a master or a candidate
	detachFromGroup                         // the data were restored from a server that the group does not list
	remainMaster                            // the candidate is the master, and nobody has promised a newer epoch
	excludeAbsent                           // the same, but it cannot go on unless it excludes the absent members
	awaitRivalResult                        // a witness has promised another candidate, and cannot know whether that one has won
	giveWay                                 // another member stands for election, and has precedence for a while
	refuseSalvage                           // a server outside of the group has newer data
	reportSalvageRisk                       // the operator has yet to accept what a salvage may lose
	survivorsSilent                         // a member that the salvage has counted on does not answer
	awaitStandbys                           // the standby site may have writes that all members have lost
	resign                                  // a restarted master leaves the election to the others
	awaitAnswers                            // too few members answer so far
	awaitRestartWait                        // those that answer will suffice after min-sync-restart-wait
	keepStanding                            // too few members answer, and the candidate tries until they do
	giveUp                                  // too few members answer
)

// preVote acts on the answers to the PreVote.
func (m *Machine) preVote(own *Message) {
	c := m.campaign
	switch outcome := c.preVoteOutcome(m, own); outcome {
	case startPrepare:
		m.beginPrepare(c.nextEpoch(m, own))
	case followKnownMaster:
		master, _ := c.knownMaster(m, own)
		m.redirect(master)
	case detachFromGroup:
		m.detach()
	case excludeAbsent:
		m.beginExclusion(m.exclusion(), c.newestPromise(m, own))
	case giveWay:
		c.givesWayUntil = cmp.Or(c.givesWayUntil, m.now+silenceMs)
	case refuseSalvage:
		m.endCampaign(fmt.Sprintf("%s is not a member, but has newer data than the members that answer, and would lose it. "+
			"Run SYNCGROUP SALVAGE on that server", c.betterPlace(m, own).At))
	case reportSalvageRisk:
		m.reportSalvage(own)
	case survivorsSilent:
		m.endCampaign(c.lackingSurvivors(m))
	case awaitRestartWait:
		c.outlastWait(m)
	case keepStanding:
		if !c.warnedOfTooFew {
			c.warnedOfTooFew = true
			m.warn("The group has no master: %s%s.", c.lacking(m), salvageStep)
		}
	case giveUp:
		m.endCampaign(c.lacking(m) + salvageStep)
	case remainMaster, awaitRivalResult, awaitStandbys, resign, awaitAnswers:
		// The PreVote is repeated, and the next answer or tick decides anew.
	default:
		invariants.Fail("quorum: PreVote outcome %d", outcome)
	}
}

// preVoteOutcome decides the first round; the first step that applies decides. The second round repeats only the count of the answers. The
// steps for a salvage and for standbys also prevent a loss. The others avoid an election that is needless, or whose winner would be the wrong
// server.
func (c *campaign) preVoteOutcome(m *Machine, own *Message) preVoteOutcome {
	result := c.voteResult(m, own)

	// Leader stickiness: a candidate that nobody has chosen does not unseat a master that others hear.
	if _, known := c.knownMaster(m, own); known && c.defersToLeader {
		return followKnownMaster
	}
	if m.restored && c.group.member(own.ID) == nil {
		return detachFromGroup
	}
	if c.defersToLeader {
		if outcome, defers := c.deference(m, result, own); defers {
			return outcome
		}
	}

	// A salvage may lose writes, so it must lose no more than it has to, and the operator must have seen what.
	if c.salvage && !c.allTried() {
		return awaitAnswers
	}
	if c.salvage && result == doubtful && c.betterPlace(m, own) != nil {
		return refuseSalvage
	}
	if c.salvage && !c.accepted {
		return reportSalvageRisk
	}

	if m.awaitsStandbys() {
		return awaitStandbys
	}
	if m.resigns() {
		return resign
	}
	if result == tooFew {
		return c.outcomeWithoutQuorum(m)
	}
	return startPrepare
}

// deference decides whether a candidate that nobody has chosen holds back, although no member knows a master.
func (c *campaign) deference(m *Machine, result voteResult, own *Message) (outcome preVoteOutcome, defers bool) {
	newerPromise := c.knowsNewerPromise(m, own)

	// A master holds a PreVote when it misses its members. Its term is not over, so they may come back to it.
	if m.leading != nil && !newerPromise {
		if m.isStuck() && c.excludes(m, m.exclusion(), own) {
			return excludeAbsent, true
		}
		return remainMaster, true
	}

	// Only the other data member can say whether it has won.
	if newerPromise && c.group.HasWitness() && !c.allTried() {
		return awaitRivalResult, true
	}

	// Clients may know only the other candidate as the master. If that has not asked for promises soon, it probably cannot.
	onlyVolunteers := !m.following.standsForElection
	hasGivenWay := c.givesWayUntil != 0 && m.now >= c.givesWayUntil
	if onlyVolunteers && result != tooFew && c.hasOtherCandidate() && !hasGivenWay {
		return giveWay, true
	}
	return outcome, false
}

// outcomeWithoutQuorum decides for how long a candidate goes on while too few members answer.
func (c *campaign) outcomeWithoutQuorum(m *Machine) preVoteOutcome {
	if m.now-c.beganAt < orderMs {
		return awaitAnswers
	}
	if c.salvage {
		return survivorsSilent
	}
	if m.leading != nil { // a master has nothing better to do than to ask
		return awaitAnswers
	}
	if m.waitSuffices() && !m.inTransit() {
		return awaitRestartWait
	}

	// Whoever has ordered the election gets its reply. Restored data make a server stand by itself, but not defer.
	standsByItself := c.defersToLeader || m.restored && len(c.orders) == 0
	if standsByItself && m.mayCampaign() {
		return keepStanding
	}
	return giveUp
}

// knownMaster returns the master that a member is or hears, or a candidate that has asked for promises. A member whose promise is older
// than this server's does not count.
func (c *campaign) knownMaster(m *Machine, own *Message) (master Address, known bool) {
	for i := range c.voters {
		v := &c.voters[i]
		if v.answer == nil || v.answer.Promise.compare(own.Promise) < 0 {
			continue
		}
		if v.answer.Standing == Elects {
			return v.at, true
		}
		if master, ok := m.masterOf(v.answer, v.at); ok {
			return master, true
		}
	}
	return Address{}, false
}

// knowsNewerPromise reports whether another server is known to have promised a newer epoch than this one has.
func (c *campaign) knowsNewerPromise(m *Machine, own *Message) bool {
	return m.isOvertaken() || slices.ContainsFunc(c.voters, func(v voter) bool {
		return v.answer != nil && v.answer.Promise.compare(own.Promise) > 0
	})
}

// hasOtherCandidate reports whether a data member follows nobody, and so stands for election, too.
func (c *campaign) hasOtherCandidate() bool {
	return slices.ContainsFunc(c.voters, func(v voter) bool {
		return v.answer != nil && v.answer.Master == Address{} && v.answer.Standing != Witnesses
	})
}

// Round 2: prepare

// nextEpoch returns the epoch for which this server stands.
func (c *campaign) nextEpoch(m *Machine, own *Message) Epoch {
	number := c.newestPromise(m, own) + 1
	if c.salvage {
		number += salvageJump
	}
	return Epoch{number, m.state.ID}
}

// beginPrepare promises the epoch of this server's election, and then asks the others to. The answers to the PreVote no longer count.
func (m *Machine) beginPrepare(epoch Epoch) {
	c := m.campaign
	c.stage, c.epoch = preparing, epoch
	for i := range c.voters {
		c.voters[i] = voter{id: c.voters[i].id}
		if c.voters[i].id == m.stalled.source && !c.salvage { // a salvage cannot do without it
			c.voters[i].askAt = m.now + silenceMs
		}
	}
	m.following.pollNow()
	m.promise(epoch, func() {
		c.beganAt = m.now
		m.notice("This server holds an election for epoch %d of its group.", epoch.Number)
	}, func() { m.lose("it cannot save its promise") })
}

// promise stops taking data, and brings a promise to the disk (Q3).
func (m *Machine) promise(epoch Epoch, saved, failed func()) {
	save := func() {
		s := m.state
		s.Promise = epoch
		// The winner will add members. A founder that took them for a sign of an old file would give up the ID that the group needs.
		s.FounderOnly = s.FounderOnly && epoch.By == s.ID
		m.save(s, saved, failed)
	}
	m.stop(func() { m.ensureReplID(save) })
}

// ensureReplID gives the data a replication ID if theirs is not known, so that a candidate can copy them, and calls next.
func (m *Machine) ensureReplID(next func()) {
	if m.view.ReplID != "" || m.view.Dropped {
		next()
		return
	}
	m.then(AssignReplID{}, func() {
		m.data.reached.ReplID, m.data.reached.Start = m.view.ReplID, 0
		next()
	})
}

// promiseOutcome is what a member does about a candidate's Prepare.
type promiseOutcome uint8

const (
	grantPromise    promiseOutcome = iota // the epoch is newer than the member's promise
	alreadyPromised                       // the candidate repeats its request
	alreadyJoined                         // the request is late: the member follows the winner of this epoch
	staleRequest                          // the member has promised a newer epoch, or the epoch is not the sender's
	twinCandidate                         // another process with the candidate's ID has got this promise
)

// handlePrepare answers a candidate's request for a promise. There is no separate refusal: each answer has the member's promise.
func (m *Machine) handlePrepare(e Asked) {
	a := &e.Message
	answer := func() { m.answer(e.Call) }

	switch outcome := m.promiseOutcome(a); outcome {
	case grantPromise:
		m.yieldTo(a)
		m.promise(a.Promise, func() {
			m.promisedTo = a.Run
			answer()
		}, answer)
	case alreadyPromised:
		m.ensureReplID(answer) // this server may have restarted since it promised
	case alreadyJoined:
		answer() // without a name for the data: a full resync hides the replication ID, and a new one would replace the master's
	case staleRequest:
		answer()
	case twinCandidate:
		refusal := m.message("")
		refusal.Twin = true
		m.do(Answer{e.Call, refusal})
	default:
		invariants.Fail("quorum: promise outcome %d", outcome)
	}
}

// promiseOutcome decides about a Prepare. Unlike a voter in Raft, a member does not compare its data with the candidate's.
func (m *Machine) promiseOutcome(request *Message) promiseOutcome {
	order := request.Promise.compare(m.state.Promise)
	if order < 0 || request.Promise.By != request.ID || request.ID == m.state.ID {
		return staleRequest
	}
	if order > 0 {
		return grantPromise
	}

	// No server asks for the same epoch before and after a restart.
	if m.promisedTo != "" && m.promisedTo != request.Run {
		return twinCandidate
	}
	if m.following.joined {
		return alreadyJoined
	}
	return alreadyPromised
}

// yieldTo ends this server's own election, and turns to the candidate that is about to get its promise.
func (m *Machine) yieldTo(candidate *Message) {
	m.notice("%s holds an election for epoch %d of the group. This server no longer accepts data from older epochs.", candidate.At, candidate.Promise.Number)
	m.endCampaign(candidate.At.String() + " holds a newer election")
	if m.restored && candidate.Restores {
		m.cancelRestore()
	}
	if f := &m.following; !m.inTransit() {
		f.standsForElection = f.standsForElection || m.leading != nil
		f.turnTo(candidate.At, m.now)
		f.heard = true
	}
}

// prepareOutcome is what a candidate does about the promises that it has.
type prepareOutcome uint8

const (
	quorumPromised   prepareOutcome = iota // no older master can commit a write or answer a read
	awaitPromises                          // too few members have promised so far
	awaitLeaseEnd                          // an older master may still answer reads (Q7)
	awaitOldMaster                         // a planned election gives the master time to promise
	promisesMissing                        // too few members have promised in time
	survivorsMissing                       // a member that a salvage has counted on has not promised in time
)

// prepare acts on the promises.
func (m *Machine) prepare(own *Message) {
	c := m.campaign
	switch outcome := c.prepareOutcome(m, own); outcome {
	case quorumPromised:
		m.chooseSource(c.voteResult(m, own), own)
	case promisesMissing:
		m.lose(c.lacking(m))
	case survivorsMissing:
		m.lose(c.lackingSurvivors(m))
	case awaitPromises, awaitLeaseEnd, awaitOldMaster:
		// The next answer or tick decides anew.
	default:
		invariants.Fail("quorum: prepare outcome %d", outcome)
	}
}

// prepareOutcome decides the second round.
func (c *campaign) prepareOutcome(m *Machine, own *Message) prepareOutcome {
	if c.voteResult(m, own) == tooFew {
		if m.now-c.beganAt <= prepareMs {
			return awaitPromises
		}
		if len(c.missingSurvivors(m)) > 0 {
			return survivorsMissing
		}
		return promisesMissing
	}
	if m.now < c.leasesEnd(m, own) {
		return awaitLeaseEnd
	}
	if c.awaitsOldMaster(m) {
		return awaitOldMaster
	}
	return quorumPromised
}

// leaseLeft returns for how many milliseconds the master of this server's term may still rely on its lease. What a server has
// granted before its start is not known, so the start counts as a grant.
func (m *Machine) leaseLeft() int64 {
	lease := m.state.Term.LeaseMs
	if lease == 0 {
		return 0
	}
	return max(max(m.view.GrantedAt, m.startedAt)+lease+lease/leaseShare+1-m.now, 0)
}

// leasesEnd returns the time from which on no older master answers reads (Q7). A master that has promised has stopped.
func (c *campaign) leasesEnd(m *Machine, own *Message) (end int64) {
	if !m.keeps(awaitLeases) {
		return 0
	}
	if c.answerOf(own.Term.Epoch.By, own) == nil {
		end = m.now + own.LeaseLeftMs
	}
	for i := range c.voters {
		if v := &c.voters[i]; v.answer != nil && c.answerOf(v.answer.Term.Epoch.By, own) == nil {
			end = max(end, v.leaseEnd)
		}
	}
	return end
}

// awaitsOldMaster reports whether a planned election waits for the promise of the master, although it could do without. Until it
// promises, that master adds probes to its stream. A winner that lacks one could serve it only by a full resync. A request that has failed does
// not end the wait, since the master may only be slow.
func (c *campaign) awaitsOldMaster(m *Machine) bool {
	v := c.voter(m.state.Term.Epoch.By)
	return c.planned && v != nil && v.answer == nil && m.now-c.beganAt < prepareMs
}

// Copying the newest data

// chooseSource has the newest data among the promises copied, unless this server has them (Q4).
func (m *Machine) chooseSource(result voteResult, own *Message) {
	c := m.campaign
	if m.restored {
		m.warn("The dataset of this server was restored from a backup. It replaces the data of all members.")
		m.win()
		return
	}

	newest, source := c.newestUsable(m, result, own)
	if result == doubtful && len(c.group.Members) > 1 {
		m.warn("Too few members are certain to have kept their data. Using the newest data: offset %d of epoch %d. Acknowledged writes may "+
			"be missing if none of the members that answer has fsynced them.", newest.Data.Start, newest.Data.Epoch.Number)
	}
	if source == nil {
		m.copyStandbyOrWin()
		return
	}

	m.notice("%s has the newest data, up to offset %d. This server copies it before it becomes the master.", source.at, newest.Data.Start)
	c.source = source
	m.beginFetch(newest.Data)
}

// newestUsable returns the answer with the newest data, and its sender; nil: this server. The data of a member that may have lost writes
// count only if the result is doubtful anyway.
func (c *campaign) newestUsable(m *Machine, result voteResult, own *Message) (newest *Message, source *voter) {
	isUsable := func(a *Message) bool { return c.hasKeptWrites(a) || result == doubtful }
	if isUsable(own) {
		newest = own
	}
	for i := range c.voters {
		a := c.voters[i].answer
		if a == nil || a.Standing == Witnesses || !isUsable(a) {
			continue
		}
		if newest == nil || m.isNewer(a, newest) {
			newest, source = a, &c.voters[i]
		}
	}
	return newest, source
}

// beginFetch has the data of the campaign's source copied. want is their rank.
func (m *Machine) beginFetch(want Term) {
	c := m.campaign
	c.stage, c.progress = fetching, fetchProgress{end: m.view.End, checkedAt: m.now}
	s := m.state
	s.remember(m.continued(want.ReplID))
	s.remember(want)
	m.save(s, func() {
		m.data.accepted = want
		m.then(Replicate{From: c.source.at, ReplID: want.ReplID, Least: want.Start}, nothing)
	}, func() { m.lose("it cannot save the state of its group") })
}

// fetchOutcome is what a candidate does about the progress of its copy.
type fetchOutcome uint8

const (
	caughtUp       fetchOutcome = iota // the candidate has all data of the source
	awaitData                          // the copy goes on
	cannotApply                        // the candidate cannot load or apply the data
	sourceSilent                       // the source has stopped answering
	fetchStalled                       // the source answers, but no data arrive
	standbyStalled                     // the source is a standby, and no data arrive
)

// fetch acts on the progress of the copy.
func (m *Machine) fetch() {
	c := m.campaign
	c.progress.update(m.now, &m.view)

	switch outcome := c.fetchOutcome(m); outcome {
	case caughtUp:
		m.copyStandbyOrWin()
	case cannotApply:
		m.lose(fmt.Sprintf("%s has the newest data, and this server cannot copy it (%s)", c.source.at, m.view.NoAckReason))
	case sourceSilent:
		m.lose(fmt.Sprintf("%s has the newest data, and has stopped answering", c.source.at))
	case fetchStalled:
		m.stalled = stalledFetch{c.source.id, c.progress.idleMs}
		m.lose(fmt.Sprintf("%s has the newest data, and copying it makes no progress (%s)", c.source.at, m.fetchState()))
	case standbyStalled:
		m.giveUpStandby()
	case awaitData:
		// The next tick decides anew.
	default:
		invariants.Fail("quorum: fetch outcome %d", outcome)
	}
}

// fetchOutcome decides whether the copy is over.
func (c *campaign) fetchOutcome(m *Machine) fetchOutcome {
	if want := &m.data.accepted; m.view.ReplID == want.ReplID && m.view.End >= want.Start {
		return caughtUp
	}

	// A standby is no voter, so only its data show that it is alive.
	if c.fromStandby {
		if c.progress.idleMs > fetchMs {
			return standbyStalled
		}
		return awaitData
	}

	if m.view.ApplyFailed && m.now-c.beganAt > prepareMs {
		return cannotApply
	}
	if m.now-c.source.heardAt > prepareMs {
		return sourceSilent
	}
	if c.progress.idleMs > fetchMs+m.stalled.idleMs {
		return fetchStalled
	}
	return awaitData
}

// The end

// win begins the term of this server. lead.go goes on from there.
func (m *Machine) win() {
	c := m.campaign
	g := c.group
	m.stalled = stalledFetch{}
	if c.salvage || c.exclusion != nil {
		c.shrinkToVoters(m, &g)
	}
	if m.restored {
		g.Restored, g.Restorer = c.epoch.Number, m.state.ID
	}
	if g.member(m.state.ID) == nil { // after a power failure the data of the last master are needed, even if it was in no list yet
		g.Members = append(slices.Clone(g.Members), Member{m.state.ID, m.ownAddress(), m.view.Node})
	}
	m.inheritMarks(&g)

	began := func() {
		m.leading.marking.absentees, m.leading.marking.absentAt = c.absentees(), c.beganAt+lateMs
		m.survivors = nil
		m.endCampaign("")
	}
	m.beginTerm(c.epoch, g, false, began, func() { m.lose("it cannot save its term") })
}

// lose ends an election after the members were asked for promises. They may have left their master, so this server tries again
// unless another one wins.
func (m *Machine) lose(reason string) {
	m.endCampaign(reason)
	m.following.standsForElection = true
	m.following.pollNow()
	m.stop(nothing)
}
