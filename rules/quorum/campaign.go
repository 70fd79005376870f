package quorum

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvorum/internal/invariants"
)

// What a candidate keeps during an election: its orders, its requests, and the answers. elect.go has the decisions.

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

	fromStandby   bool  // source is a standby (outage.go)
	givesWayUntil int64 // end of the time for which another candidate has precedence; 0: it has not begun
	rival         Epoch // see noteRival

	warnedOfTooFew bool   // the log says that too few members answer
	warnedOfWait   string // the members for which the log says that the group waits
}

// fetchProgress measures for how long a fetch has brought nothing.
type fetchProgress struct {
	end       int64 // View.End at checkedAt
	checkedAt int64
	idleMs    int64 // without the time of full resyncs
}

func (p *fetchProgress) update(nowMs int64, v *View) {
	switch {
	case v.End != p.end:
		p.idleMs = 0
	case !v.Resyncs:
		p.idleMs += nowMs - p.checkedAt
	}
	p.end, p.checkedAt = v.End, nowMs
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

// needsFastTicks reports whether the machine must check the campaign often.
func (c *campaign) needsFastTicks(nowMs int64) bool {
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

// beginCampaign begins an election with its PreVote.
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
			kind = PreVote
		}
		v.at = m.addressOf(mb)
		v.call = m.ask(v.at, m.message(kind))
	}
}

const reasonOtherServer = "another server has its address"

// answerOutcome is what the answer of one member means for an election.
type answerOutcome uint8

const (
	answerCounts    answerOutcome = iota
	requestFailed                 // there is no answer
	otherServer                   // the answer is not from the member, or not of this group
	cannotPromise                 // the member cannot write its group file
	twinExists                    // another server has the ID of this one
	otherBackup                   // this server has restored data, and the group has taken those of another backup
	newerPromise                  // the member has promised a newer epoch than this election's
	sourceRestarted               // the member may have lost some of the data that are being copied
)

// take notes an answer, or that there is none.
func (c *campaign) take(m *Machine, e *Answered) {
	i := slices.IndexFunc(c.voters, func(v voter) bool { return v.call == e.Call })
	if i < 0 {
		return
	}
	v, a := &c.voters[i], e.Message
	v.call, v.askAt, v.reason = 0, m.now+holdMs, ""

	switch outcome := c.answerOutcome(m, v, e); outcome {
	case answerCounts:
		c.noteAnswer(m, v, &a)
	case requestFailed:
		c.noteFailure(m, v, e.Reason)
	case otherServer:
		c.noteFailure(m, v, reasonOtherServer)
	case cannotPromise:
		reason := "it cannot save its promise"
		if c.stage == preVoting {
			reason += ": " + a.Unsaved
		}
		c.noteFailure(m, v, reason)
	case twinExists:
		m.yieldID()
	case otherBackup:
		m.cancelRestore()
		m.lose("the group has the data of another backup")
	case newerPromise:
		m.lose(fmt.Sprintf("%s has promised the newer epoch %d", v.at, a.Promise.Number))
	case sourceRestarted:
		m.lose(fmt.Sprintf("%s restarted while its data was being copied", v.at))
	default:
		invariants.Fail("quorum: answer outcome %d", outcome)
	}
}

// answerOutcome decides whether the answer of a voter counts. After the PreVote, only one with this election's promise does.
func (c *campaign) answerOutcome(m *Machine, v *voter, e *Answered) answerOutcome {
	a := &e.Message
	if e.Reason != "" {
		return requestFailed
	}
	if a.ID != v.id || a.Group.Name != c.group.Name {
		return otherServer
	}
	neverAskedFor := a.Promise.By == m.state.ID && a.Promise.compare(m.state.Promise) > 0
	if a.Twin || neverAskedFor {
		return twinExists
	}
	if m.restored && a.Group.Restored > m.state.Group.Epoch.Number {
		return otherBackup
	}

	if c.stage == preVoting {
		if a.Unsaved != "" {
			return cannotPromise
		}
		return answerCounts
	}

	if a.Promise.compare(c.epoch) > 0 {
		return newerPromise
	}
	if a.Promise != c.epoch {
		return cannotPromise
	}
	if c.stage == fetching && v == c.source && (a.Run != v.answer.Run || a.Data.ReplID != v.answer.Data.ReplID) {
		return sourceRestarted
	}
	return answerCounts
}

// noteAnswer keeps an answer that counts. Once the source is chosen, an answer only shows that its sender is alive.
func (c *campaign) noteAnswer(m *Machine, v *voter, a *Message) {
	v.heardAt = m.now
	if c.stage == fetching {
		return
	}

	if v.answer == nil || c.stage == preVoting { // a member that has promised grants no further lease
		v.leaseEnd = m.now + a.LeaseLeftMs
	}
	v.answer = a
	if c.accepted {
		m.countOn(a)
	}
	if a.Group.compare(&c.group) > 0 {
		c.group = a.Group
	}
	c.noteRival(m, a)
}

// noteFailure has a voter asked again soon. An earlier promise stays valid, but an earlier answer to the PreVote is outdated.
func (c *campaign) noteFailure(m *Machine, v *voter, reason string) {
	v.reason, v.askAt = reason, m.now+retryMs
	if c.stage == preVoting {
		v.answer = nil
	}
}

// noteRival has the PreVote ask the silent members again when a witness first tells of another server's election. Only they can say
// whether it was won, and their silence so far may belong to an outage that has just ended.
func (c *campaign) noteRival(m *Machine, a *Message) {
	isNew := a.Promise.compare(m.state.Promise) > 0 && a.Promise.compare(c.rival) > 0
	if !isNew || a.Standing != Witnesses || c.stage != preVoting || !c.defersToLeader {
		return
	}
	c.rival = a.Promise
	for i := range c.voters {
		if v := &c.voters[i]; v.answer == nil && v.reason != "" {
			*v = voter{id: v.id, at: v.at}
		}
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

// newest returns the answer with the newest data. own is that of this server. A server that a newer version of the group no longer lists does
// not count: it is not asked for a promise, so its data are never copied.
func (c *campaign) newest(m *Machine, own *Message) *Message {
	newest := own
	for i := range c.voters {
		if a := c.voters[i].answer; a != nil && c.group.member(a.ID) != nil && m.isNewer(a, newest) {
			newest = a
		}
	}
	return newest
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
			// This answer counts.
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

// awaited says what an election waits for before its fetch.
func (c *campaign) awaited(m *Machine) string {
	own := m.message("")
	if c.stage == preparing && c.quorumResult(m, &own) != tooFew {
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

// fetchState says how far a fetch is, or what hinders it.
func (m *Machine) fetchState() string {
	return cmp.Or(m.view.NoAckReason, fmt.Sprintf("offset %d of %d", m.view.End, m.data.accepted.Start))
}
