package quorum

import (
	"cmp"
	"fmt"
	"slices"
)

// A server that is not the master polls its master. The answer names the term and the group. When its disk has both, the
// server takes the term's stream, and tells the master how much of it has come. A member that hears no master asks the
// other members for one.

const (
	refusedMs = 5000 // time between two polls of a server that has replied with an error, as Redis does
	searchMs  = 1000 // time between two searches for a master
)

// following is the side of a server towards its master.
type following struct {
	master            Address           // whom the server follows; zero: nobody
	redirected        bool              // the group has named this master, and no order
	foreign           bool              // the server leaves its group if the master does not belong to it
	standsForElection bool              // the server holds an election when it hears no master
	volunteers        bool              // the server does so, too, until it has joined a term
	joined            bool              // the master has answered with its term, and the server may take its stream
	heardAt           int64             // when the master has last answered as a master or a candidate, or was named
	isSole            bool              // the master has last answered as the only member of its group
	wrongNode         bool              // the last answer has come from another node than the master
	heard             bool              // the master has answered since it was named
	trouble           string            // why the server cannot join the master's term
	port              int               // port that the master has last announced
	chained           bool              // the master is a replica itself
	through           Address           // with chained: the master of that replica
	readiness         FailoverReadiness // what the master has last said about a failover
	lag               lag
	hindered          bool // the last poll has said that this server acknowledges nothing

	poll     Call     // poll that is under way; 0: none
	pollAt   int64    // time of the next poll
	waits    bool     // the next poll may wait for a change
	searches []search // requests of the last search that are under way
	searchAt int64    // time of the next search
	electAt  int64    // time before which the server holds no election
}

// lag is a part of the master's stream that this server has heard of.
type lag struct {
	end          int64 // end of the master's stream at that time
	acknowledged int64 // what this server had acknowledged then
	since        int64
}

// stagnates reports whether the server has acknowledged nothing of its lag, and no slow or large command is the cause.
func (d lag) stagnates(v *View) bool {
	return v.Acknowledged == d.acknowledged && v.Acknowledged < d.end && !v.Executing
}

// search is a request to a member for the master.
type search struct {
	call Call
	at   Address
}

// pollNow has the next poll sent at once, because this server has changed. The answer to an earlier one is ignored.
func (f *following) pollNow() { f.poll, f.pollAt, f.waits = 0, 0, false }

// turnTo names another master.
func (f *following) turnTo(master Address, nowMs int64) {
	*f = following{master: master, standsForElection: f.standsForElection, volunteers: f.volunteers, redirected: true, heardAt: nowMs, electAt: f.electAt}
}

// hearsMaster reports whether a master, or a candidate that this server has promised, has answered lately.
func (m *Machine) hearsMaster() bool {
	return m.following.heard && m.now-m.following.heardAt <= silenceMs
}

// mayCampaign reports whether this server holds an election when it hears no master.
func (m *Machine) mayCampaign() bool {
	return m.restored || (m.following.standsForElection || m.following.volunteers) && !m.view.ApplyFailed && !m.inTransit()
}

// stop makes the server a replica that takes no data, and calls next. A server without a group takes any data instead.
func (m *Machine) stop(next func()) {
	from, rule := m.following.master, Rule{Mode: Replica}
	if !m.bound() {
		m.then(Replicate{From: from, Any: true}, func() { m.serve(Rule{}, next) })
		return
	}
	rule.Awaited = from == (Address{})
	if rule.Awaited {
		from = m.ownAddress()
	}
	m.following.joined, m.data.catchUp = false, -1
	demote := func() {
		m.then(Replicate{From: from}, func() {
			m.data.accepted = Term{}
			m.serve(rule, next)
		})
	}
	m.endLead("this server is no longer the master")
	if m.rule.Mode == Master {
		m.serve(Rule{Mode: Closed}, demote)
	} else {
		demote()
	}
}

// ownAddress returns the address of this server, as far as it is known.
func (m *Machine) ownAddress() Address {
	if mb := m.state.Group.member(m.state.ID); mb != nil && mb.At.Host != "" {
		return mb.At
	}
	return Address{cmp.Or(m.cfg.At.Host, "127.0.0.1"), m.cfg.At.Port}
}

// orderFollow handles Follow.
func (m *Machine) orderFollow(e Follow) {
	f := &m.following
	done := func() { m.leaveLoneGroup(func() { m.outcome(e.Call, "") }) }
	if e.Validate || e.Foreign {
		m.chosen = e.Master
	}
	switch {
	case e.Validate && m.leading != nil && !m.state.isFounderOnly():
		m.validation = validation{m.ask(e.Master, m.message(PreVote)), e}
	case f.master == e.Master && m.leading == nil && m.campaign == nil:
		f.standsForElection, f.volunteers, f.redirected, f.foreign = false, false, false, e.Foreign
		done()
	default:
		m.endCampaign("this server was told to follow " + e.Master.String())
		*f = following{master: e.Master, foreign: e.Foreign, heardAt: m.now}
		m.stop(done)
	}
}

// follow polls the master, and looks for another one if it is silent.
func (m *Machine) follow() {
	f := &m.following
	if m.campaign != nil && m.campaign.stage != preVoting {
		return
	}
	if m.chosen == f.master && m.view.NoAckReason == "" { // the data have come
		m.chosen = Address{}
	}
	if hindered := m.noAckReason() != ""; f.joined && hindered != f.hindered {
		f.hindered = hindered
		f.pollNow()
	}
	if f.master != (Address{}) && f.poll == 0 && m.now >= f.pollAt {
		msg := m.message(Poll)
		msg.Waits, msg.Again = f.waits, f.master == m.state.Followed
		f.poll = m.ask(f.master, msg)
	}
	switch {
	case !m.bound() || m.campaign != nil || m.now-f.heardAt <= silenceMs:
		// There is no group to search, the election searches it, or the master is there.
	case m.mayCampaign() && m.now >= f.electAt:
		m.beginCampaign(campaign{defersToLeader: true})
		m.elect()
	case m.now >= f.searchAt:
		f.searches, f.searchAt = f.searches[:0], m.now+searchMs
		for i := range m.state.Group.Members {
			if mb := &m.state.Group.Members[i]; mb.ID != m.state.ID {
				at := m.addressOf(mb)
				f.searches = append(f.searches, search{m.ask(at, m.message(PreVote)), at})
			}
		}
	}
}

// searchAnswered turns to the master that another member knows.
func (m *Machine) searchAnswered(e *Answered) {
	f := &m.following
	i := slices.IndexFunc(f.searches, func(s search) bool { return s.call == e.Call })
	if i < 0 || e.Reason != "" || m.leading != nil || m.inTransit() || m.now-f.heardAt <= silenceMs {
		return
	}
	if master, ok := m.masterOf(&e.Message, f.searches[i].at); ok && master != f.master {
		m.redirect(master)
	}
}

// masterOf returns the master that the sender of an answer is or hears, if that is another server of this group. at is the
// address of the sender.
func (m *Machine) masterOf(a *Message, at Address) (master Address, ok bool) {
	switch {
	case a.Group.Name != m.state.Group.Name || a.Term.Epoch.By == m.state.ID:
		// The sender belongs to another group, or takes this server for the master.
	case a.Standing == Leads:
		return at, true
	case a.Standing == Follows:
		return a.Master, true
	}
	return master, false
}

// redirect follows a master that the group has named.
func (m *Machine) redirect(master Address) {
	m.notice("The master of the group is %s. This server follows it.", master)
	m.endCampaign("the group has a master: " + master.String())
	m.following.standsForElection = m.following.standsForElection || m.leading != nil
	m.following.turnTo(master, m.now)
	m.stop(nothing)
}

// pollAnswered handles the answer of the master.
func (m *Machine) pollAnswered(e *Answered) {
	f, a := &m.following, &e.Message
	f.pollAt, f.waits = m.now, true
	if e.Reason == "" {
		f.wrongNode = m.isImpostor(a)
	}
	switch {
	case e.Reason == "" && f.wrongNode:
		m.cannotJoin(searchMs, "%s", m.impostorTrouble(a))
	case m.notePlain(e):
		// notePlain has handled the answer.
	case m.mustLeaveFor(e):
		m.notice("The master %s does not belong to the group of this server. This server leaves the group.", f.master)
		m.renew()
	case e.Refused:
		m.cannotJoin(refusedMs, "%s refuses the requests of a group (%s)%s", f.master, e.Reason, m.outsiderStepsAfter(e.Reason))
	case e.Reason != "":
		f.pollAt, f.waits, f.trouble = m.now+retryMs, false, fmt.Sprintf("%s does not answer (%s)%s", f.master, e.Reason, m.silentStep())
	case a.Run == m.run:
		f.standsForElection = true
		m.cannotJoin(searchMs, "%s is the address of this server", f.master)
	case a.Twin || a.ID == m.state.ID:
		m.warn(reasonTwin)
		m.renew()
	case a.Standing == Off:
		m.cannotJoin(0, "%s has no min-sync-replicas%s", f.master, m.outsiderSteps())
	case m.restored:
		f.pollAt = m.now + searchMs
	case a.Standing == Leads && f.port == f.master.Port && a.At.Port != f.port: // CONFIG SET port: only old connections still work
		m.redirect(Address{f.master.Host, a.At.Port})
	case a.Standing == Leads:
		m.join(a)
	case a.Standing == Follows && a.Group.member(m.state.ID) == nil && !f.redirected: // only an order makes a replica of a replica
		m.join(a)
	case a.Standing == Elects && a.Promise == m.state.Promise:
		f.heard, f.heardAt, f.trouble = true, m.now, f.master.String()+" holds an election"
	default:
		if master, ok := m.masterOf(a, f.master); ok && master != f.master {
			m.redirect(master)
		} else {
			step := m.silentStep()
			if m.state.Group.member(a.ID) != nil && m.seesElectionWith(a) {
				step = m.electStep()
			}
			f.trouble = f.master.String() + " is not the master of the group" + step
			// Servers that follow each other would wait for ever, and no Sentinel sees a failure. One that others follow stands.
			inCircle := a.Standing == Idle && m.now-f.heardAt > 2*silenceMs && m.polledAt > 0 && m.now-m.polledAt <= silenceMs
			f.volunteers = f.volunteers || inCircle
		}
	}
}

// cannotJoin notes why the server cannot join the term of its master, and polls again after some milliseconds.
func (m *Machine) cannotJoin(pauseMs int64, format string, args ...any) {
	f, text := &m.following, fmt.Sprintf(format, args...)
	f.pollAt = m.now + pauseMs
	if text != f.trouble && m.bound() {
		m.warn("This server refuses to resync with its master: %s.", text)
	}
	f.trouble = text
}

// join takes the term and the group from a master, or from a replica that this server follows without being a member.
func (m *Machine) join(a *Message) {
	f, s := &m.following, m.state
	foreign := m.bound() && a.Group.Name != s.Group.Name
	f.isSole = len(a.Group.Members) == 1
	switch {
	case !m.cfg.Cluster && a.Group.Shard != "":
		m.cannotJoin(refusedMs, "%s is a cluster node and this server is not, so it cannot be a member", f.master)
		return
	case a.Group.Name == "" || a.Term.ReplID == "":
		m.cannotJoin(searchMs, "%s names no group", f.master)
		return
	case m.mistrusts(a):
		f.pollAt, f.waits, f.trouble = m.now+retryMs, false, "this server has not caught up with the master yet"
		if m.view.NoAckReason != "" {
			f.trouble += ": " + m.view.NoAckReason
		}
		return
	case foreign && (s.isFounderOnly() || a.Term.ReplID == m.view.ReplID):
		// A master that goes on with this server's replication ID has founded its group anew.
		m.renew()
		return
	case foreign && len(a.Group.Members) == 1 && a.Left.Group != s.Group.Name:
		m.cannotJoin(searchMs, "%s is alone in another group, so it has probably lost its files%s%s", f.master, m.silentStep(), leaveStep)
		return
	case foreign && a.Left.Group != s.Group.Name && !m.seesQuorum():
		m.cannotJoin(searchMs, "%s belongs to another group, and its data would replace acknowledged writes%s%s", f.master, m.salvageStepIfNeeded(), leaveStep)
		return
	case foreign:
		m.cannotJoin(searchMs, "%s belongs to another group, and its data would replace acknowledged writes%s", f.master, m.outsiderSteps())
		return
	case a.Term.Epoch.compare(s.Promise) < 0 && m.keeps(keepPromise):
		f.pollAt, f.trouble = m.now+retryMs, fmt.Sprintf("%s is the master of epoch %d, which is over", f.master, a.Term.Epoch.Number)
		return
	}
	if c := m.campaign; c != nil && c.defersToLeader {
		m.endCampaign("the group has a master")
	}
	f.heard, f.heardAt, f.trouble, f.foreign = true, m.now, "", false
	f.readiness = a.FailoverReadiness
	changed := s.Term != a.Term || s.Followed != f.master || a.Group.compare(&s.Group) > 0 || len(s.Ranks) == 0
	if s.Promise != a.Term.Epoch {
		m.promisedTo = ""
	}
	s.remember(m.continued(a.Term.ReplID))
	s.remember(a.Term)
	s.Promise, s.Term, s.Followed = a.Term.Epoch, a.Term, f.master
	if a.Group.compare(&s.Group) > 0 {
		s.Group = a.Group
	}
	end, direct := a.Data.Start, a.Standing == Leads
	f.chained, f.through, f.port = !direct, a.Master, a.At.Port
	if changed {
		f.waits = false // the master waits to hear that the disk has the group
		m.save(s, func() { m.accept(end, direct) }, m.joinUnsaved)
	} else {
		m.accept(end, direct)
	}
}

// joinUnsaved is called when the disk has not taken the master's term or group. The master is not at fault, so no failover is advised.
func (m *Machine) joinUnsaved() {
	f := &m.following
	f.pollAt = m.now + searchMs
	if !f.joined {
		f.trouble = fmt.Sprintf("replication from the master %s waits for this server to write its group file", f.master)
	}
}

// mistrusts reports whether this server, which has keys and no group, does not join a master's group before ordinary replication has
// taken the master's data. No group vouches for the data of a sole member, and ordinary replication keeps a master that has lost them
// from emptying its replicas.
func (m *Machine) mistrusts(a *Message) bool {
	return !m.bound() && !m.view.Empty && len(a.Group.Members) == 1 && m.view.ReplID != a.Term.ReplID && m.chosen != m.following.master
}

// accept lets the server take the stream of the term that it has joined. end is the end of the master's stream; direct says
// that the master itself has told it.
func (m *Machine) accept(end int64, direct bool) {
	f, d, term := &m.following, &m.data, m.state.Term
	f.standsForElection, f.volunteers = f.standsForElection && m.cfg.Cluster, false
	if !f.joined || !f.lag.stagnates(&m.view) {
		f.lag = lag{end, m.view.Acknowledged, m.now}
	}
	if direct && (d.catchUp < 0 || d.accepted != term) {
		d.catchUp = end // all that this server has ever confirmed is in the stream up to there (Q8)
	}
	if f.joined && d.accepted == term {
		return
	}
	if !direct {
		d.catchUp = -1
	}
	m.notice("This server follows %s, the master of epoch %d of its group.", f.master, term.Epoch.Number)
	f.joined, d.accepted = true, term
	m.then(Replicate{From: f.master, ReplID: term.ReplID, Least: term.Start, Epoch: term.Epoch.Number, ID: m.state.ID}, func() { m.serve(Rule{Mode: Replica}, nothing) })
}

// heldPoll is a poll of another server that waits for a change.
type heldPoll struct {
	call     Call
	since    int64
	standing Standing // what this server did when the poll came
	group    Group    // version of the group that the other server knows
}

// polled handles a poll.
func (m *Machine) polled(e Asked) {
	if m.leading != nil && m.polledAsMaster(&e) {
		return
	}
	if !e.Message.Waits {
		m.answer(e.Call)
		return
	}
	m.held = append(m.held, heldPoll{e.Call, m.now, m.standing(), e.Message.Group})
}

// answerPolls answers the polls for which something has changed, or which have waited for long enough. While the group changes, the
// master wants to hear soon how much its members have.
func (m *Machine) answerPolls() {
	standing, wait := m.standing(), int64(holdMs)
	if m.leading != nil && !m.leading.isSettled(m) {
		wait = 2 * fastTickMs
	}
	m.held = slices.DeleteFunc(m.held, func(p heldPoll) bool {
		changed := p.standing != standing || standing == Leads && p.group.compare(&m.state.Group) != 0
		if !changed && m.now-p.since < wait {
			return false
		}
		m.answer(p.call)
		return true
	})
}
