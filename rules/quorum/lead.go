package quorum

import (
	"slices"
)

// The master keeps the list of members. A replica becomes a member when it has caught up. The list changes in two steps (Q6):
//
//	old ─► old and new ─► new
//
// Each step begins when the one before is settled: enough members of each list have it on disk, and have the stream up to
// the place where it began.

// bootstrapMs is how long a master that has started without files admits no members. If it had a group before, the replicas of that
// group come meanwhile.
const bootstrapMs = 500

// twinMs is for how long two processes must poll with one ID until the newer one counts as a copy of the other.
const twinMs = 5000

// leading is what a master knows beside the group.
type leading struct {
	beganAt     int64
	changedEnd  int64 // end of the stream when the present version of the group came into force
	settled     bool  // the present version of the group is settled
	established bool  // a version has been settled in this term
	overtakenBy Epoch // newest epoch after this term that a server has promised, which so cannot follow it any more; zero: none
	served      bool  // see found
	claim       claim
	followers   []follower
	departures  []Departure // members that have left
	self        Address     // address at which others have reached this server
	forgets     []Forget    // orders to remove members; Name is an ID
	notes       []Note      // orders to change the note, the oldest first
	retryAt     int64       // time before which the group is not changed
	witnesses   []witnessLink
	marking     marking
}

// follower is a server that polls this master.
type follower struct {
	last      Message // last poll of the server
	heardAt   int64
	olderRun  string // Run that the server had before its present one
	changedAt int64  // when the present Run of the server was first heard
	twin      string // Run of a server that has taken the ID of another one
	displaced string // ID of the server that had its address before (displace)
}

// found makes this server the master of a new group, of which it is the only member. call is an order that waits for it. atStart
// says that the server has just started; served, that it has been a master without the setting or in another group until now.
func (m *Machine) found(call Call, atStart, served bool) {
	id := m.state.ID
	g := Group{Name: m.newID(), Lists: []List{{K: m.cfg.K, IDs: []string{id}}}, Members: []Member{{id, m.cfg.At, m.view.Node}}, Shard: m.view.Shard}
	m.state.FounderOnly = true
	if atStart {
		m.state.Origin = m.view.Before
	}
	m.beginTerm(Epoch{1, id}, g, atStart, func() {
		m.leading.served = served
		m.outcome(call, "")
	}, func() {
		m.outcome(call, "it cannot save the state of its group")
		m.state.Group = g
		m.following = following{standsForElection: true}
		m.stop(nothing)
	})
}

// beginTerm makes this server the master of an epoch, and calls began or failed.
func (m *Machine) beginTerm(epoch Epoch, g Group, bootstrapping bool, began, failed func()) {
	saveTerm := func() {
		s := m.state
		s.Promise, s.Followed, s.Group = epoch, Address{}, g
		s.Term = Term{Epoch: epoch, ReplID: m.view.ReplID, Start: m.view.End, LeaseMs: m.cfg.LeaseMs}
		s.Group.Epoch, s.Group.Version = epoch, g.Version+1
		m.data.accepted = Term{}
		m.save(s, func() {
			m.data = data{reached: s.Term, accepted: s.Term, complete: true, catchUp: -1, intact: m.data.intact}
			m.restored = false
			m.leading = &leading{beganAt: m.now, changedEnd: s.Term.Start}
			if bootstrapping {
				m.leading.retryAt = m.now + bootstrapMs
			}
			m.following, m.probes = following{standsForElection: m.following.standsForElection && m.cfg.Cluster}, nil
			m.notice("This server is the master of epoch %d of its group, from offset %d on.", epoch.Number, s.Term.Start)
			m.count(g.Lists, bootstrapping, began)
		}, failed)
	}
	promote := func(replID string) {
		m.serve(Rule{Mode: Closed}, func() { m.then(Promote{ReplID: replID}, saveTerm) })
	}
	if m.data.reached.Epoch == (Epoch{}) { // the data have no rank that a crash could lose
		promote("")
		return
	}
	s, replID := m.state, m.newReplID()
	s.remember(m.continued(replID))
	m.save(s, func() { promote(replID) }, failed) // Q10
}

// count has the master count what the members of lists have, and calls next.
func (m *Machine) count(lists []List, bootstrapping bool, next func()) {
	r := Rule{Mode: Master, Bootstrapping: bootstrapping, Self: m.state.ID, Term: m.state.Term, Lists: lists}
	if !m.keeps(awaitStart) {
		r.Term.Start = 0
	}
	if !m.keeps(countReplicas) {
		r.Lists = []List{{IDs: []string{r.Self}}}
	}
	m.serve(m.withMarks(r), func() {
		m.leading.marking.fsyncEnd = m.view.End
		next()
	})
}

// endLead forgets what only a master knows. reason is for the orders that wait.
func (m *Machine) endLead(reason string) {
	if m.leading == nil {
		return
	}
	for _, e := range m.leading.forgets {
		m.outcome(e.Call, reason)
	}
	for _, e := range m.leading.notes {
		m.outcome(e.Call, reason)
	}
	m.leading = nil
}

// follower returns the server with an ID, nil if it has not polled this master.
func (l *leading) follower(id string) *follower {
	if i := slices.IndexFunc(l.followers, func(p follower) bool { return p.last.ID == id }); i >= 0 {
		return &l.followers[i]
	}
	return nil
}

// displace counts the server that has polled from an address as away, because a new one polls from there. So one change of the group
// replaces the old server by the new one, and no list has both. If the old one lives, its next poll brings it back.
// It returns the ID of the old one, "" if there is none.
func (l *leading) displace(at Address, nowMs int64) (id string) {
	for i := range l.followers {
		if p := &l.followers[i]; p.last.At == at {
			p.heardAt = min(p.heardAt, nowMs-silenceMs-1)
			id = p.last.ID
		}
	}
	return id
}

// skipsLatePoll reports whether a poll is the first one of a server since it was displaced and forgotten. Its process has probably ended,
// and the network has delayed the poll, which must not displace the successor in turn. A server that lives polls again.
func (l *leading) skipsLatePoll(id string) bool {
	i := slices.IndexFunc(l.followers, func(p follower) bool { return p.displaced == id })
	if i >= 0 {
		l.followers[i].displaced = ""
	}
	return i >= 0
}

// polledAsMaster notes what a poll tells. It reports whether the poll is answered already.
func (m *Machine) polledAsMaster(e *Asked) (answered bool) {
	l, a, g := m.leading, &e.Message, &m.state.Group
	switch {
	case m.hasLostItsFile(a):
		m.answer(e.Call)
		m.rejoin(a)
		return true
	case a.Group.Name != g.Name || a.ID == m.state.ID:
		m.answer(e.Call)
		return true
	case a.Promise.compare(m.state.Promise) > 0 && a.Promise.compare(l.overtakenBy) > 0:
		l.overtakenBy = a.Promise
	}
	p := l.follower(a.ID)
	if p == nil {
		first := follower{last: *a}
		if g.member(a.ID) == nil {
			if l.skipsLatePoll(a.ID) {
				return false
			}
			first.displaced = l.displace(a.At, m.now)
		}
		l.followers = append(l.followers, first)
		p = &l.followers[len(l.followers)-1]
	}
	switch a.Run {
	case p.twin:
		answer := m.message("")
		answer.Twin = true
		m.do(Answer{e.Call, answer})
		return true
	case p.last.Run:
		// The same process has polled last time.
	case p.olderRun:
		if m.now-p.changedAt < twinMs { // the poll may be late, and its process gone
			return false
		}
		p.twin, p.olderRun = p.last.Run, ""
	default:
		p.olderRun, p.changedAt = p.last.Run, m.now
	}
	p.last, p.heardAt, l.self = *a, m.now, a.You
	if g.member(a.ID) != nil {
		l.marking.reach.hear(m.now, l.witnessRoundTripMs())
	}
	return false
}

// isSettled reports whether the present version of the group is settled.
func (l *leading) isSettled(m *Machine) bool {
	g := &m.state.Group

	// The version after a joint configuration drops the old list, whose members may be the only ones that have fsynced some earlier
	// writes. So the members that settle it must have fsynced these, too (Q12).
	needsFsync := len(g.Lists) > 1 && m.keeps(fsyncChange)
	has := func(id string) bool {
		end, unsynced := m.view.End, m.unsyncedBytes()
		if id != m.state.ID {
			p := l.follower(id)
			if !m.hasVersion(id) || p.last.Data.Epoch != g.Epoch {
				return false
			}
			end, unsynced = p.last.Data.Start, p.last.Unsynced
		}
		if needsFsync {
			end -= unsynced
		}
		return end >= l.changedEnd
	}
	l.settled = l.settled || !slices.ContainsFunc(g.Lists, func(list List) bool { return !list.settles(m.hasVersion, has) })
	l.established = l.established || l.settled
	return l.settled
}

// settles reports whether enough members have a version of the group, and enough have both the version and the stream before it.
func (l *List) settles(hasVersion, hasBoth func(id string) bool) bool {
	if l.Witness == "" {
		return l.count(hasBoth) > l.others()
	}
	return l.count(hasVersion) > l.others() && !slices.ContainsFunc(l.inSync(), func(id string) bool { return !hasBoth(id) })
}

// hasVersion reports whether this master knows that a server has the present version of the group on disk.
func (m *Machine) hasVersion(id string) bool {
	p := m.leading.follower(id)
	return id == m.state.ID || p != nil && p.last.Group.compare(&m.state.Group) == 0
}

// isPresent reports whether a server is this master, or has polled it lately.
func (m *Machine) isPresent(id string) bool { return id == m.state.ID || m.leading.isThere(id, m.now) }

// isThere reports whether a server has polled this master lately.
func (l *leading) isThere(id string, nowMs int64) bool {
	p := l.follower(id)
	return p != nil && nowMs-p.heardAt <= silenceMs && l.departure(id) == nil
}

// isOvertaken reports whether this server is a master, and a server with the promise of a newer epoch has polled it.
func (m *Machine) isOvertaken() bool {
	return m.leading != nil && m.leading.overtakenBy != Epoch{}
}

// isQuorumLost reports whether too few members have polled this master for a while, although the group has enough.
func (m *Machine) isQuorumLost() bool {
	l := m.leading
	return m.now-l.beganAt > silenceMs && slices.ContainsFunc(m.state.Group.Lists, func(list List) bool {
		return len(list.IDs) > list.K && list.count(m.isPresent) <= list.K
	})
}

// lead changes the group if that is needed and possible.
func (m *Machine) lead() {
	l, g := m.leading, m.state.Group
	if m.view.ReplID != m.state.Term.ReplID { // an operator has said DEBUG CHANGE-REPL-ID
		m.following = following{standsForElection: true}
		m.stop(nothing)
		return
	}
	l.followers = slices.DeleteFunc(l.followers, func(p follower) bool { return m.now-p.heardAt > silenceMs && g.member(p.last.ID) == nil })
	switch doubts := m.isOvertaken() || m.isQuorumLost() || m.isStuck(); { // the PreVote finds out whether another master has been chosen
	case doubts && m.campaign == nil:
		m.beginCampaign(campaign{defersToLeader: true})
	case !doubts && m.campaign != nil && m.campaign.defersToLeader:
		m.campaign = nil
	}
	m.callWitnesses()
	m.updateMarks()
	if m.next != nil {
		return
	}
	if settled := l.isSettled(m); settled || !m.keeps(settleNotes) {
		m.reportSettled()
	}
	if !l.settled && m.keeps(keepBothLists) || m.now < l.retryAt || m.campaign != nil || m.isClaimed() {
		return
	}
	wanted := m.nextList()
	switch {
	case len(g.Lists) > 1:
		g.Lists = g.Lists[1:]
		if witness := g.witness(); witness != nil {
			m.notice("The group has two data members now, and the witness %s.", witness.At)
		} else {
			m.notice("The group has %d members now, and a write needs %d of them in addition to the master.", len(g.Lists[0].IDs), g.Lists[0].K)
		}
	case (wanted.K != g.Lists[0].K || !slices.Equal(wanted.IDs, g.Lists[0].IDs)) && m.canSettle(&wanted):
		g.Lists = []List{g.Lists[0], wanted}
	case len(l.notes) > 0 && l.notes[0].Text != g.Note:
		g.Note = l.notes[0].Text
	case g.Shard != m.ownShard():
		g.Shard = m.ownShard()
	case slices.Equal(m.members(g.Lists), g.Members):
		return
	}
	g.Members = m.members(g.Lists)
	m.change(g, nothing)
}

// reportSettled ends the orders that the present version of the group has carried out.
func (m *Machine) reportSettled() {
	l, g := m.leading, &m.state.Group
	for len(l.notes) > 0 && l.notes[0].Text == g.Note {
		m.outcome(l.notes[0].Call, "")
		l.notes = l.notes[1:]
	}
	l.forgets = slices.DeleteFunc(l.forgets, func(e Forget) bool {
		gone := g.member(e.Name) == nil
		if gone {
			m.outcome(e.Call, "")
		}
		return gone
	})
}

// change puts the next version of the group in force. Writes need both lists before anybody hears of the new one, and until the
// disk has the version without the old one. saved is called as soon as the disk has the version.
func (m *Machine) change(g Group, saved func()) {
	l, s := m.leading, m.state
	g.Version++
	if g.Behind() == "" {
		g.FsyncedBy = ""
	}
	s.Group = g
	inForce := func() { l.changedEnd, l.settled = m.view.End, false }
	failed := func() { l.retryAt = m.now + searchMs }
	lists := g.Lists
	if !m.keeps(keepBothLists) {
		lists = lists[len(lists)-1:]
	}
	m.save(s, func() {
		saved()
		if len(lists) == 1 && len(m.rule.Lists) == 1 && m.keeps(keepBothLists) { // only addresses, a mark or the note change
			inForce()
		} else {
			m.count(lists, false, inForce)
		}
	}, failed)
}

// attending returns the IDs of this master, of its members that are there, and of the servers that may become members.
func (m *Machine) attending() []string {
	l, g := m.leading, &m.state.Group
	ids := []string{m.state.ID}
	for i := range l.followers {
		a := &l.followers[i].last
		caughtUp := a.Complete && a.Data.Epoch == g.Epoch && a.NoAckReason == ""
		if l.isThere(a.ID, m.now) && (g.member(a.ID) != nil || (caughtUp && !m.isUnknownNode(a))) {
			ids = append(ids, a.ID)
		}
	}
	return ids
}

// wantedList returns the list that the group should have now.
func (m *Machine) wantedList() List {
	l, g := m.leading, &m.state.Group
	ids := m.attending()
	there := len(ids)
	for _, mb := range g.Members {
		away := m.now - l.beganAt
		if p := l.follower(mb.ID); p != nil {
			away = m.now - p.heardAt
		}
		switch {
		case slices.Contains(ids, mb.ID), m.isGone(&mb):
			// The member is in the list already, or will not come back.
		case away > m.cfg.RemoveMs && there > m.cfg.K+1: // the others go on even after one more failure
		default:
			ids = append(ids, mb.ID)
		}
	}
	slices.Sort(ids)
	return List{K: m.cfg.K, IDs: ids}
}

// canSettle reports whether enough members of a list are there for a change to it to end.
func (m *Machine) canSettle(list *List) bool {
	return list.settles(m.isPresent, m.isPresent)
}

// placeOf returns the address of a server as this master knows it.
func (m *Machine) placeOf(id string) Address {
	l := m.leading
	switch p, mb := l.follower(id), m.state.Group.member(id); {
	case id == m.state.ID && m.cfg.At.Host != "":
		return m.cfg.At
	case id == m.state.ID && l.self != Address{} && (mb == nil || !l.isKnownAs(mb.At, m.now)):
		return l.self
	case p != nil:
		return p.last.At
	case mb != nil:
		return mb.At
	}
	return Address{}
}

// nodeOf returns the ID that a server has in its cluster, as this master knows it.
func (m *Machine) nodeOf(id string) string {
	switch p, mb := m.leading.follower(id), m.state.Group.member(id); {
	case id == m.state.ID:
		return m.view.Node
	case p != nil:
		return p.last.Node
	case mb != nil:
		return mb.Node
	}
	return ""
}

// isKnownAs reports whether a server that is there reaches this master at an address. Different servers may use different ones.
func (l *leading) isKnownAs(at Address, nowMs int64) bool {
	return slices.ContainsFunc(l.followers, func(p follower) bool { return p.last.You == at && nowMs-p.heardAt <= silenceMs })
}

// members returns the servers of lists and this master, with their present addresses.
func (m *Machine) members(lists []List) (all []Member) {
	for _, l := range append(slices.Clone(lists), List{IDs: []string{m.state.ID}}) {
		for _, id := range l.IDs {
			if !slices.ContainsFunc(all, func(mb Member) bool { return mb.ID == id }) {
				all = append(all, Member{id, m.placeOf(id), m.nodeOf(id)})
			}
		}
	}
	return all
}

const reasonNotMaster = "this server is not the master of a group"

// orderNote handles Note.
func (m *Machine) orderNote(e Note) {
	if m.leading == nil || e.Epoch != m.state.Term.Epoch.Number {
		m.outcome(e.Call, reasonNotMaster)
		return
	}
	m.leading.notes = append(m.leading.notes, e)
}
