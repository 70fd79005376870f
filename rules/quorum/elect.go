package quorum

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// An election has two rounds. The survey changes nothing, so a candidate that cannot win disturbs nobody. In the second round
// the members promise the candidate's epoch, and stop taking data. The candidate then copies the newest data among the
// answers. So any server can win: the one that Sentinels, the cluster or the operator have chosen.

const (
	orderMs     = 3000 // time for which an order to lead is tried while too few members answer
	fenceMs     = 3000 // longest wait for promises
	fetchMs     = 5000 // longest wait for more of the newest data, at the first attempt
	leaseShare  = 10   // a lease is respected for a tenth longer than it lasts, as clocks run at different rates
	salvageJump = 1000 // epochs that a salvage leaves out, so that members that come back have older ones
)

// stage is how far an election is.
type stage uint8

const (
	preVoting stage = iota
	fencing
	fetching
)

// campaign is an election in which this server is the candidate.
type campaign struct {
	defersToLeader bool       // the server gives way to a master or a candidate that others hear
	planned        bool       // see Lead
	salvage        bool       // the members that answer suffice, however few they are
	accepted       bool       // the operator has accepted what the salvage may lose
	exclusion      *exclusion // not nil: the master goes on with the members that answer (exclude.go)
	orders         []Call     // orders that wait for the outcome

	stage    stage
	beganAt  int64 // when the stage began
	epoch    Epoch
	group    Group // newest version among the answers
	voters   []voter
	source   *voter // member whose data are being fetched
	progress fetchProgress
	wayUntil int64  // see givesWay
	rival    Epoch  // see noteRival
	told     bool   // the log says that too few members answer
	toldWait string // the members for which the log says that the group waits

	fromStandby bool // source is a standby (outage.go)
}

// fetchProgress measures for how long a fetch has brought nothing.
type fetchProgress struct {
	end      int64 // View.End at lookedAt
	lookedAt int64
	idleMs   int64 // without the time of full resyncs
}

func (p *fetchProgress) update(nowMs int64, v *View) {
	switch {
	case v.End != p.end:
		p.idleMs = 0
	case !v.Resyncs:
		p.idleMs += nowMs - p.lookedAt
	}
	p.end, p.lookedAt = v.End, nowMs
}

// stalledFetch is the last fetch that was given up since this server has won an election. Its source is asked last for the next
// promise: any n−k complete answers have all committed writes (Q4), so the others may suffice.
type stalledFetch struct {
	source string // ID of the member
	idleMs int64  // the next fetch waits longer by this time, as one large write may need it
}

// voter is another member as a candidate sees it.
type voter struct {
	id       string
	at       Address
	call     Call     // request that is under way; 0: none
	askAt    int64    // time of the next request
	answer   *Message // answer in the present stage; nil: none
	heardAt  int64    // time of the answer
	leaseEnd int64    // time at which the member's lease for an older master is over
	reason   string   // why the last request had no answer
}

// hurries reports whether the machine must look at the campaign often.
func (c *campaign) hurries(nowMs int64) bool {
	return c.stage != preVoting || nowMs-c.beganAt < orderMs
}

// orderLead handles Lead.
func (m *Machine) orderLead(e Lead) {
	m.following.standsForElection = m.following.standsForElection || e.Stays
	switch c := m.campaign; {
	case m.leading != nil:
		m.outcome(e.Call, "")
	case !m.bound():
		m.found(e.Call, false, false)
	case m.inTransit():
		m.outcome(e.Call, reasonInTransit)
	case e.Stays: // the cluster has made this server a master because it has led the group; another member has won since
		m.outcome(e.Call, "another server has won an election since")
	case c != nil:
		if c.defersToLeader && c.stage == preVoting {
			c.beganAt = m.now
		}
		c.defersToLeader, c.planned, c.orders = false, e.Planned, append(c.orders, e.Call)
	default:
		m.beginCampaign(campaign{planned: e.Planned, orders: []Call{e.Call}})
	}
}

// orderSalvage handles Salvage.
func (m *Machine) orderSalvage(e Salvage) {
	if !m.bound() {
		m.outcome(e.Call, "this server belongs to no group")
		return
	}
	if m.inTransit() {
		m.outcome(e.Call, reasonInTransit)
		return
	}
	if newer := m.newerOutsider(); newer != nil {
		m.outcome(e.Call, fmt.Sprintf("the group has continued without this server, and %s has newer data. Promote that server", newer.At))
		return
	}
	if m.campaign != nil && m.waitSuffices() { // a salvage that only reports must not cancel the failover that follows the wait
		m.following.volunteers = true
	}
	m.endCampaign("an operator has started another election")
	m.beginCampaign(campaign{salvage: true, accepted: e.Accepted, orders: []Call{e.Call}})
}

// newerOutsider returns the last poll of a server that has newer data than this master, and is not in its list of members; nil: there
// is none. No election here would ask that server.
func (m *Machine) newerOutsider() *Message {
	if m.leading == nil {
		return nil
	}
	own := m.message("")
	for i := range m.leading.followers {
		a := &m.leading.followers[i].last
		if m.state.Group.member(a.ID) == nil && m.isNewer(a, &own) && a.Group.member(own.ID) == nil && a.Promise.compare(own.Promise) > 0 {
			return a
		}
	}
	return nil
}

// beginCampaign begins an election with its survey.
func (m *Machine) beginCampaign(c campaign) {
	c.beganAt, c.group = m.now, m.state.Group
	c.defersToLeader = c.defersToLeader && !m.restored
	m.campaign = &c
}

// endCampaign ends an election, if there is one. reason says why this server has not won; "": it has.
func (m *Machine) endCampaign(reason string) {
	c := m.campaign
	if c == nil {
		return
	}
	m.campaign = nil
	for _, call := range c.orders {
		m.outcome(call, reason)
	}
	m.following.electAt = m.now + retryMs + int64(m.random.Intn(holdMs))
	quiet := c.defersToLeader
	if c.stage != preVoting {
		quiet = m.failed != "" // a disk that fails each attempt is in the log once
	}
	if reason != "" && !quiet && (!c.salvage || c.accepted) {
		m.warn("This server does not become the master: %s.", reason)
	}
}

// lose ends an election after the members were asked for promises. They may have left their master, so this server tries again
// unless another one wins.
func (m *Machine) lose(reason string) {
	m.endCampaign(reason)
	m.following.standsForElection = true
	m.following.hurry()
	m.stop(nothing)
}

const reasonOtherServer = "another server has its address"

// take notes an answer, or that there is none.
func (c *campaign) take(m *Machine, e *Answered) {
	i := slices.IndexFunc(c.voters, func(v voter) bool { return v.call == e.Call })
	if i < 0 {
		return
	}
	v, a := &c.voters[i], e.Message
	v.call, v.askAt, v.reason = 0, m.now+holdMs, e.Reason
	switch {
	case e.Reason != "":
	case a.ID != v.id || a.Group.Name != c.group.Name:
		v.reason = reasonOtherServer
	case a.Twin || a.Promise.By == m.state.ID && a.Promise.compare(m.state.Promise) > 0: // this server has never asked for that
		m.yieldID()
		return
	case m.restored && a.Group.Restored > m.state.Group.Epoch.Number:
		m.cancelRestore()
		m.lose("the group has the data of another backup")
		return
	case c.stage == preVoting && a.Unsaved != "":
		v.reason = "it cannot save its promise: " + a.Unsaved
	case c.stage != preVoting && a.Promise.compare(c.epoch) > 0:
		m.lose(fmt.Sprintf("%s has promised the newer epoch %d", v.at, a.Promise.Number))
		return
	case c.stage != preVoting && a.Promise != c.epoch:
		v.reason = "it cannot save its promise"
	case c.stage == fetching && v == c.source && (a.Run != v.answer.Run || a.Data.History != v.answer.Data.History):
		m.lose(fmt.Sprintf("%s restarted while its data was being copied", v.at))
		return
	case c.stage == fetching:
		v.heardAt = m.now
		return
	}
	if v.reason != "" {
		v.askAt = m.now + retryMs
		if c.stage == preVoting {
			v.answer = nil
		}
		return
	}
	if v.answer == nil || c.stage == preVoting {
		v.leaseEnd = m.now + a.LeaseLeftMs
	}
	v.answer, v.heardAt = &a, m.now
	if a.Group.compare(&c.group) > 0 {
		c.group = a.Group
	}
	c.noteRival(m, &a)
}

// noteRival has the survey ask the silent members again when a witness first tells of another server's election. Only they can say
// whether it was won, and their silence so far may belong to an outage that has just ended.
func (c *campaign) noteRival(m *Machine, a *Message) {
	isNews := a.Promise.compare(m.state.Promise) > 0 && a.Promise.compare(c.rival) > 0
	if !isNews || a.Standing != Witnesses || c.stage != preVoting || !c.defersToLeader {
		return
	}
	c.rival = a.Promise
	for i := range c.voters {
		if v := &c.voters[i]; v.answer == nil && v.reason != "" {
			*v = voter{id: v.id, at: v.at}
		}
	}
}

// askVoters sends the requests that are due.
func (c *campaign) askVoters(m *Machine) {
	for i := range c.group.Members {
		mb := &c.group.Members[i]
		if mb.ID != m.state.ID && c.stage != fetching && c.voter(mb.ID) == nil {
			c.voters = append(c.voters, voter{id: mb.ID})
		}
	}
	for i := range c.voters {
		v := &c.voters[i]
		mb := c.group.member(v.id)
		if mb == nil || v.call != 0 || m.now < v.askAt {
			continue
		}
		kind := Prepare
		if c.stage == preVoting {
			kind = Query
		}
		v.at = m.addressOf(mb)
		v.call = m.ask(v.at, m.message(kind))
	}
}

// voter returns the voter with an ID, nil if there is none.
func (c *campaign) voter(id string) *voter {
	if i := slices.IndexFunc(c.voters, func(v voter) bool { return v.id == id }); i >= 0 {
		return &c.voters[i]
	}
	return nil
}

// answerOf returns the answer of a member, nil if there is none. own is that of this server.
func (c *campaign) answerOf(id string, own *Message) *Message {
	if id == own.ID {
		return own
	}
	if v := c.voter(id); v != nil {
		return v.answer
	}
	return nil
}

// newestPromise returns the number of the newest epoch that a server is known to have promised. That server need not be a member.
func (c *campaign) newestPromise(m *Machine, own *Message) uint64 {
	number := own.Promise.Number
	if m.leading != nil {
		number = max(number, m.leading.overtakenBy.Number)
	}
	for i := range c.voters {
		if a := c.voters[i].answer; a != nil {
			number = max(number, a.Promise.Number)
		}
	}
	return number
}

// verdict says what the answers so far allow.
type verdict uint8

const (
	tooFew   verdict = iota
	doubtful         // confirmed writes may be missing: too few members are complete, but all have answered, the wait is over, or it is a salvage
	certain          // a complete member among the answers has each confirmed write
)

// judge returns what the answers so far allow.
func (c *campaign) judge(m *Machine, own *Message) verdict {
	v, lists, jumped := certain, c.group.Lists, c.hasMissedAJump(m, own)
	if !m.keeps(keepBothLists) {
		lists = lists[len(lists)-1:]
	}
	for i := range lists {
		l := &lists[i]
		if !m.keeps(heedMark) {
			l = &List{K: l.K, IDs: l.IDs}
		}
		switch {
		case jumped && l.count(func(id string) bool { return c.answerOf(id, own) != nil }) <= l.others():
			v = tooFew
		case l.hasVoters(func(id string) bool { return c.hasKeptWrites(c.answerOf(id, own)) }):
		case !slices.ContainsFunc(c.group.DataMembers(), func(mb Member) bool { return c.answerOf(mb.ID, own) == nil }), c.hasWaited(m, l, own):
			v = min(v, doubtful)
		default:
			v = tooFew
		}
	}
	return v
}

// knowsSettledNotes reports whether enough members have answered that one of them has the newest note that was settled (Q9). One
// that has not caught up since its start does not count: it may have been excluded long ago.
func (c *campaign) knowsSettledNotes(own *Message) bool {
	answers := func(id string) bool { a := c.answerOf(id, own); return a != nil && a.Complete }
	return c.group.hasVoters(answers)
}

// allTried reports whether each member has answered, or has failed to.
func (c *campaign) allTried() bool {
	return !slices.ContainsFunc(c.voters, func(v voter) bool { return v.answer == nil && v.reason == "" && c.group.member(v.id) != nil })
}

// lacking says in words which answers an election lacks.
func (c *campaign) lacking(m *Machine) string {
	own := m.message("")
	var faults []string
	for i := range c.group.Members {
		mb := &c.group.Members[i]
		switch a, v := c.answerOf(mb.ID, &own), c.voter(mb.ID); {
		case c.hasKeptWrites(a):
		case a != nil && !a.Complete && !a.Intact && m.cfg.RestartWaitMs > 0:
			faults = append(faults, fmt.Sprintf("%s has not caught up since its start, and has no intact AOF", m.addressOf(mb)))
		case a == &own && !a.Complete:
			faults = append(faults, "this server has not caught up since its start")
		case a != nil && !a.Complete:
			faults = append(faults, fmt.Sprintf("%s has not caught up since its start", v.at))
		case a == nil && v != nil && v.reason != "":
			faults = append(faults, fmt.Sprintf("%s does not answer (%s)", v.at, v.reason))
		case a == nil:
			faults = append(faults, fmt.Sprintf("%s does not answer", m.addressOf(mb)))
		}
	}
	if mb := c.missingInSync(&own); mb != nil {
		return onlyCopy(mb) + ", and " + strings.Join(faults, ", ")
	}
	l := c.group.newest()
	if c.hasMissedAJump(m, &own) {
		return fmt.Sprintf("members may have been excluded, so an election needs an answer of %d of the %d members, and %s", max(l.voters(), l.others()+1), len(l.IDs), strings.Join(faults, ", "))
	}
	return fmt.Sprintf("an election needs %d of the %d members with all their data, or an answer of each one, and %s", l.voters(), len(l.IDs), strings.Join(faults, ", "))
}

// elect goes on with an election.
func (m *Machine) elect() {
	c := m.campaign
	if m.state.Group.compare(&c.group) > 0 { // during the survey this server still follows its master
		c.group = m.state.Group
	}
	c.askVoters(m)
	own := m.message("")
	v := c.judge(m, &own)
	if c.salvage && v == tooFew && c.allTried() {
		v = doubtful
	}
	if c.exclusion != nil {
		v = tooFew
		if c.excludes(m, c.exclusion, &own) {
			v = certain
		}
	}
	switch {
	case c.stage == preVoting:
		m.surveyed(v, &own)
	case c.stage == fetching:
		m.fetch()
	case v != tooFew && m.now >= c.leasesEnd(m, &own) && !c.awaitsOldMaster(m):
		m.choose(v, &own)
	case v == tooFew && m.now-c.beganAt > fenceMs:
		m.lose(c.lacking(m))
	}
}

// surveyed asks for promises if enough members have answered the survey.
func (m *Machine) surveyed(v verdict, own *Message) {
	c := m.campaign
	number, newer := c.newestPromise(m, own), m.isOvertaken()
	for i := range c.voters {
		a := c.voters[i].answer
		if a == nil {
			continue
		}
		newer = newer || a.Promise.compare(own.Promise) > 0
		master, ok := m.masterOf(a, c.voters[i].at)
		if a.Standing == Elects {
			master, ok = c.voters[i].at, true
		}
		if ok && c.defersToLeader && a.Promise.compare(own.Promise) >= 0 {
			m.redirect(master)
			return
		}
	}
	switch {
	case m.restored && c.group.member(own.ID) == nil:
		m.detach()
	case m.leading != nil && c.defersToLeader && !newer: // the term of this master is not over, so the members may come back to it
		if x := m.exclusion(); m.isStuck() && c.excludes(m, x, own) {
			m.beginExclusion(x, number)
		}
	case c.defersToLeader && newer && c.group.HasWitness() && !c.allTried(): // a witness cannot tell whether its candidate has won
	case c.defersToLeader && !m.following.standsForElection && v != tooFew && c.givesWay(m):
	case c.salvage && v == doubtful && c.betterPlace(m, own) != nil:
		m.endCampaign(fmt.Sprintf("%s is not a member, but has newer data than the members that answer, and would lose it. "+
			"Run SYNCGROUP SALVAGE on that server", c.betterPlace(m, own).At))
	case c.salvage && !c.accepted:
		if c.allTried() {
			m.endCampaign(c.salvageRisk(m, own))
		}
	case m.awaitsStandbys(), m.resigns():
	case v != tooFew:
		if c.salvage {
			number += salvageJump
		}
		m.beginFence(Epoch{number + 1, m.state.ID})
	case m.now-c.beganAt < orderMs || c.salvage || m.leading != nil:
	case m.waitSuffices() && !m.inTransit():
		c.outlastWait(m)
	case !m.mayCampaign() || !c.defersToLeader && (!m.restored || len(c.orders) > 0):
		m.endCampaign(c.lacking(m) + salvageStep)
	case !c.told:
		c.told = true
		m.warn("The group has no master: %s%s.", c.lacking(m), salvageStep)
	}
}

// givesWay reports whether a volunteer waits for a member that follows nobody, which stands for election, too. Clients may know only
// that member as the master. If it has not asked for promises soon, it probably cannot.
func (c *campaign) givesWay(m *Machine) bool {
	stands := func(v voter) bool {
		return v.answer != nil && v.answer.Master == Address{} && v.answer.Standing != Witnesses
	}
	if !slices.ContainsFunc(c.voters, stands) {
		return false
	}
	c.wayUntil = cmp.Or(c.wayUntil, m.now+silenceMs)
	return m.now < c.wayUntil
}

// newest returns the answer with the newest data. own is that of this server.
func (c *campaign) newest(m *Machine, own *Message) *Message {
	newest := own
	for i := range c.voters {
		if a := c.voters[i].answer; a != nil && m.isNewer(a, newest) {
			newest = a
		}
	}
	return newest
}

// noteOutsider keeps the request of a server of this group that is not in the list of members, as a new replica is. Such a server
// polls one member, and surveys all while it hears no master.
func (m *Machine) noteOutsider(a *Message) {
	m.outsiders = slices.DeleteFunc(m.outsiders, func(p follower) bool { return p.last.ID == a.ID || m.now-p.heardAt > silenceMs })
	if m.leading == nil && m.state.Group.member(a.ID) == nil {
		m.outsiders = append(m.outsiders, follower{last: *a, heardAt: m.now})
	}
}

// betterPlace returns the request of a replica that is no member and has newer data than all members that answer; nil: there is none.
// An election never asks such a replica, so only a salvage on it keeps its data.
func (c *campaign) betterPlace(m *Machine, own *Message) (best *Message) {
	if m.restored {
		return nil
	}
	newest := c.newest(m, own)
	for i := range m.outsiders {
		p := &m.outsiders[i]
		if m.now-p.heardAt <= silenceMs && c.group.member(p.last.ID) == nil && m.isNewer(&p.last, newest) {
			best, newest = &p.last, &p.last
		}
	}
	return best
}

// salvageRisk says what a salvage may lose.
func (c *campaign) salvageRisk(m *Machine, own *Message) string {
	var absent []string
	for i := range c.voters {
		if v := &c.voters[i]; v.answer == nil {
			absent = append(absent, v.at.String())
		}
	}
	newest := c.newest(m, own)
	goOn := c.splitWarning(own) + "SYNCGROUP SALVAGE ACCEPT-LOSS makes this server the master of the members that answer"
	if w := m.restartWait(); w.LeftMs > 0 {
		goOn = "No salvage is needed: " + w.reason() + ". " + goOn
	}
	switch {
	case len(absent) == 0:
		return "all members answer, so an ordinary election is enough: REPLICAOF NO ONE, or CLUSTER FAILOVER FORCE"
	case m.restored:
		return fmt.Sprintf("%s will be removed from the group, which continues with the restored data of this server. %s", strings.Join(absent, " and "), goOn)
	case c.missingInSync(own) != nil:
		return fmt.Sprintf("%s. Those after offset %d of epoch %d are lost. Make sure that it is down: it would go on serving until it reaches "+
			"another member. %s", onlyCopy(c.missingInSync(own)), newest.Data.Start, newest.Data.Epoch.Number, goOn)
	case newest.Data.History == "":
		return fmt.Sprintf("%s will be removed from the group. No member that answers has data of a known offset, so all acknowledged writes "+
			"may be lost. If a failed full resync has emptied a member, restart it first: it loads its own files then. %s", strings.Join(absent, " and "), goOn)
	case c.judge(m, own) == certain && 2*len(absent) >= len(c.group.Members): // they may have excluded those that answer
		return fmt.Sprintf("%s will be removed from the group. The members that answer have all acknowledged writes, unless they were "+
			"unreachable earlier and the others continued without them. %s", strings.Join(absent, " and "), goOn)
	case c.judge(m, own) == certain:
		return fmt.Sprintf("%s will be removed from the group. The members that answer have all writes acknowledged so far. %s", strings.Join(absent, " and "), goOn)
	}
	return fmt.Sprintf("%s will be removed from the group. The newest remaining data ends at offset %d of epoch %d. Writes acknowledged "+
		"after that are lost, and if the missing members still run somewhere, they may continue with another master. %s", strings.Join(absent, " and "), newest.Data.Start, newest.Data.Epoch.Number, goOn)
}

// beginFence promises the epoch of this server's election, and then asks the others to.
func (m *Machine) beginFence(epoch Epoch) {
	c := m.campaign
	c.stage, c.epoch = fencing, epoch
	for i := range c.voters {
		c.voters[i] = voter{id: c.voters[i].id}
		if c.voters[i].id == m.stalled.source {
			c.voters[i].askAt = m.now + silenceMs
		}
	}
	m.following.hurry()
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
		m.save(s, saved, failed)
	}
	m.stop(func() { m.name(save) })
}

// name gives the data a history if theirs is not known, so that a candidate can copy them, and calls next.
func (m *Machine) name(next func()) {
	if m.view.History != "" || m.view.Dropped {
		next()
		return
	}
	m.then(AssignReplID{}, func() {
		m.data.reached.History, m.data.reached.Start = m.view.History, 0
		next()
	})
}

// fenced handles the request of a candidate for a promise.
func (m *Machine) fenced(e Asked) {
	a, answer := &e.Message, func() { m.answer(e.Call) }
	switch order := a.Promise.compare(m.state.Promise); {
	case order < 0 || a.Promise.By != a.ID || a.ID == m.state.ID:
		answer()
	case order == 0 && m.promisedTo != "" && m.promisedTo != a.Run: // no server asks for an epoch in two of its runs
		refusal := m.message("")
		refusal.Twin = true
		m.do(Answer{e.Call, refusal})
	case order == 0 && m.following.joined:
		answer() // the request is late. A full resync hides the history, and a name would replace the master's
	case order == 0:
		m.name(answer) // this server may have started again since it promised
	default:
		m.notice("%s holds an election for epoch %d of the group. This server no longer accepts data from older epochs.", a.At, a.Promise.Number)
		m.endCampaign(a.At.String() + " holds a newer election")
		if m.restored && a.Restores {
			m.cancelRestore()
		}
		if f := &m.following; !m.inTransit() {
			f.standsForElection = f.standsForElection || m.leading != nil
			f.turnTo(a.At, m.now)
			f.heard = true
		}
		m.promise(a.Promise, func() { m.promisedTo = a.Run; answer() }, answer)
	}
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
	return c.planned && v != nil && v.answer == nil && m.now-c.beganAt < fenceMs
}

// choose finds the newest data among the answers, and has them copied (Q4).
func (m *Machine) choose(v verdict, own *Message) {
	c := m.campaign
	if m.restored {
		m.warn("The dataset of this server was restored from a backup. It replaces the data of all members.")
		m.win()
		return
	}
	var best *Message
	if c.hasKeptWrites(own) || v == doubtful {
		best = own
	}
	for i := range c.voters {
		a := c.voters[i].answer
		hasUsableData := a != nil && a.Standing != Witnesses && (c.hasKeptWrites(a) || v == doubtful)
		if hasUsableData && (best == nil || m.isNewer(a, best)) {
			best, c.source = a, &c.voters[i]
		}
	}
	if v == doubtful && len(c.group.Members) > 1 {
		m.warn("Too few members are certain to have kept their data. Using the newest data: offset %d of epoch %d. Acknowledged writes may "+
			"be missing if none of the members that answer has fsynced them.", best.Data.Start, best.Data.Epoch.Number)
	}
	if best == own {
		m.copyStandbyOrWin()
		return
	}
	m.notice("%s has the newest data, up to offset %d. This server copies it before it becomes the master.", c.source.at, best.Data.Start)
	m.beginFetch(best.Data)
}

// beginFetch has the data of the campaign's source copied. want is their rank.
func (m *Machine) beginFetch(want Term) {
	c := m.campaign
	c.stage, c.progress = fetching, fetchProgress{end: m.view.End, lookedAt: m.now}
	s := m.state
	s.remember(m.continued(want.History))
	s.remember(want)
	m.save(s, func() {
		m.data.accepted = want
		m.then(Replicate{From: c.source.at, History: want.History, Least: want.Start}, nothing)
	}, func() { m.lose("it cannot save the state of its group") })
}

// fetch waits for the newest data.
func (m *Machine) fetch() {
	c, want := m.campaign, &m.data.accepted
	c.progress.update(m.now, &m.view)
	switch {
	case m.view.History == want.History && m.view.End >= want.Start:
		m.copyStandbyOrWin()
	case c.fromStandby:
		m.watchStandbyFetch()
	case m.view.ApplyFailed && m.now-c.beganAt > fenceMs:
		m.lose(fmt.Sprintf("%s has the newest data, and this server cannot copy it (%s)", c.source.at, m.view.NoAckReason))
	case m.now-c.source.heardAt > fenceMs:
		m.lose(fmt.Sprintf("%s has the newest data, and has stopped answering", c.source.at))
	case c.progress.idleMs > fetchMs+m.stalled.idleMs:
		m.stalled = stalledFetch{c.source.id, c.progress.idleMs}
		m.lose(fmt.Sprintf("%s has the newest data, and copying it makes no progress (%s)", c.source.at, m.fetchState()))
	}
}

// fetchState says how far a fetch is, or what hinders it.
func (m *Machine) fetchState() string {
	return cmp.Or(m.view.NoAckReason, fmt.Sprintf("offset %d of %d", m.view.End, m.data.accepted.Start))
}

// awaited says what an election waits for before its fetch.
func (c *campaign) awaited(m *Machine) string {
	own := m.message("")
	if c.stage == fencing && c.judge(m, &own) != tooFew {
		return "the lease of the last master to expire"
	}
	var silent []string
	for i := range c.voters {
		if v := &c.voters[i]; v.answer == nil && v.at != (Address{}) {
			silent = append(silent, v.at.String())
		}
	}
	return "answers from " + cmp.Or(strings.Join(silent, ", "), "the members")
}

// win begins the term of this server.
func (m *Machine) win() {
	c := m.campaign
	g := c.group
	m.stalled = stalledFetch{}
	if c.salvage || c.exclusion != nil {
		own := m.message("")
		l := List{K: m.cfg.K, IDs: []string{own.ID}}
		g.Members = []Member{{own.ID, m.ownAddress(), own.Node}}
		for i := range c.voters {
			if v := &c.voters[i]; v.answer != nil && v.answer.Standing != Witnesses {
				l.IDs, g.Members = append(l.IDs, v.id), append(g.Members, Member{v.id, v.at, v.answer.Node})
			}
		}
		if c.exclusion != nil { // nothing is committed before all of them know the new list; an ordinary change follows
			l.K = max(l.K, len(l.IDs)-1)
		}
		g.Lists = []List{l}
		c.salvageWitness(&g, &own)
		if warning := c.splitWarning(&own); c.salvage && warning != "" {
			m.warn("%s", strings.TrimSpace(warning))
		}
		if c.salvage && !c.knowsSettledNotes(&own) { // an outdated note would claim slots that other shards have got since
			g.Note = ""
		}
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
		m.endCampaign("")
	}
	m.beginTerm(c.epoch, g, false, began, func() { m.lose("it cannot save its term") })
}
