package quorum

import (
	"fmt"
	"maps"
	"strings"
)

// An election needs n−k complete members, or all. With min-sync-restart-wait, intact ones (intact.go) count too, once the same members
// have answered for that long and the others have not:
//
//	B  ─ starts ── answers ───────────────────────────────────────────┬── election
//	C  ─────────── starts ── answers ─────────────────────────────────┤
//	A  ─────────────────────────────── loads ── fails ◄── the wait ──►┘
//
// Promises and member lists are fsynced, so such an election still stops every older master. But the absent members may have acknowledged
// writes that the others had not fsynced. The wait is their chance to bring these.
//
// The wait belongs to no campaign: a server may be told to lead at any time during it. Polls, probes, searches and PreVotes all count.

const (
	// contactMs is the longest time between two answers of a member that is there: the pause of a probe, and two requests that time out.
	contactMs = probeMs + 2*silenceMs
	// precedenceMs is how much longer a candidate waits that nobody has chosen. Sentinels expect the server of their choice to win.
	precedenceMs = 1000
)

// contact is what another member has last answered. The zero value says that it never has.
type contact struct {
	run      string
	since    int64 // from when on this run has answered without a break
	heardAt  int64
	loading  bool
	complete bool
	intact   bool
}

// noteContact notes the answer to any request.
func (m *Machine) noteContact(e *Answered) {
	a := &e.Message
	switch {
	case e.Loading != "" && m.keeps(awaitLoading):
		m.contacts[e.Loading] = contact{heardAt: m.now, loading: true}
	case e.Reason == "" && a.Unsaved == "": // a member that cannot promise is as good as absent
		last := m.contacts[a.ID]
		if last.run != a.Run || m.now-last.heardAt > contactMs {
			last.since = m.now
		}
		m.contacts[a.ID] = contact{run: a.Run, since: last.since, heardAt: m.now, complete: a.Complete, intact: a.Intact}
	}
	maps.DeleteFunc(m.contacts, func(_ string, c contact) bool { return m.now-c.heardAt > max(m.cfg.RestartWaitMs, contactMs) })
}

// contactWith returns what a member, which may be this server, has last answered, and whether that was lately.
func (m *Machine) contactWith(id string) (c contact, recent bool) {
	if id == m.state.ID {
		return contact{since: m.startedAt, heardAt: m.now, complete: m.data.complete, intact: m.data.intact.holds}, m.failed == ""
	}
	c, known := m.contacts[id]
	return c, known && m.now-c.heardAt <= contactMs
}

// waitEnd returns the time at which the wait is over, if the same members go on answering.
func (m *Machine) waitEnd(g *Group, answers func(id string) bool) int64 {
	changedAt := m.startedAt
	for _, mb := range g.Members {
		c, _ := m.contactWith(mb.ID)
		switch {
		case answers(mb.ID):
			changedAt = max(changedAt, c.since)
		case c.loading: // even a short wait must last until the next answer
			changedAt = max(changedAt, c.heardAt+silenceMs)
		default:
			changedAt = max(changedAt, c.heardAt)
		}
	}
	return changedAt + m.cfg.RestartWaitMs
}

// canResume reports whether the members that answer may elect a master after the wait. They must also be enough to commit a write:
// otherwise, as in a group of two, the election would give up the writes of the absent members, and still have to wait for these.
func (l *List) canResume(answers, hasData func(id string) bool) bool {
	return l.hasVoters(hasData) && l.count(answers) > l.others()
}

// hasWaited reports whether the wait is over, and has made the answers enough for a list.
func (c *campaign) hasWaited(m *Machine, l *List, own *Message) bool {
	answers := func(id string) bool { return c.answerOf(id, own) != nil }
	hasData := func(id string) bool {
		a := c.answerOf(id, own)
		return a != nil && (a.Complete || a.Intact || !m.keeps(requireIntact))
	}
	if m.cfg.RestartWaitMs == 0 || !l.canResume(answers, hasData) {
		return false
	}

	end := m.waitEnd(&c.group, answers)
	if c.defersToLeader {
		end += precedenceMs
	}
	return m.now >= end || !m.keeps(awaitAbsent)
}

// knownGroup returns the newest version of the group that this server has heard of.
func (m *Machine) knownGroup() *Group {
	if m.campaign != nil {
		return &m.campaign.group
	}
	return m.reportedGroup()
}

// waitSuffices reports whether the group needs no operator to get a master, as far as this server knows. A member that loads is expected
// to be intact.
func (m *Machine) waitSuffices() bool {
	if m.cfg.RestartWaitMs == 0 || !m.bound() || m.leading != nil || m.hearsMaster() {
		return false
	}
	there := func(id string) bool {
		_, recent := m.contactWith(id)
		return recent
	}
	hasData := func(id string) bool {
		c, recent := m.contactWith(id)
		return recent && (c.complete || c.intact || c.loading)
	}
	for _, l := range m.knownGroup().Lists {
		if !l.canResume(there, hasData) {
			return false
		}
	}
	return true
}

// RestartWait describes the wait of min-sync-restart-wait. The zero value says that there is none.
type RestartWait struct {
	LeftMs  int64  // at least 1; it does not run down while a member loads
	awaited string // the absent members, in words
}

// restartWait returns the wait that keeps the group from electing a master.
func (m *Machine) restartWait() RestartWait {
	g := m.knownGroup()
	answers := func(id string) bool {
		c, recent := m.contactWith(id)
		return recent && !c.loading
	}
	complete := func(id string) bool {
		c, recent := m.contactWith(id)
		return recent && c.complete
	}
	if !m.waitSuffices() || g.hasVoters(complete) {
		return RestartWait{}
	}

	var absent []string
	for i := range g.Members {
		mb := &g.Members[i]
		switch c, recent := m.contactWith(mb.ID); {
		case g.isWitness(mb.ID):
			// A witness has no writes to bring.
		case !recent:
			absent = append(absent, m.addressOf(mb).String())
		case c.loading:
			absent = append(absent, m.addressOf(mb).String()+" (loading its data, which extends the wait)")
		}
	}
	left := m.waitEnd(g, answers) + precedenceMs - m.now
	if len(absent) == 0 || left <= 0 {
		return RestartWait{}
	}
	return RestartWait{left, strings.Join(absent, " and ")}
}

// reason explains the wait to an operator.
func (w RestartWait) reason() string {
	return fmt.Sprintf("after a restart, the group waits %d more seconds for %s, which may have writes that the others had not fsynced "+
		"(min-sync-restart-wait). Then the members that answer can elect a master", (w.LeftMs+999)/1000, w.awaited)
}

// outlastWait keeps a campaign going that only the wait holds up. A Sentinel gives its order once, and repeats it only after its
// failover-timeout.
func (c *campaign) outlastWait(m *Machine) {
	w := m.restartWait()
	reason := c.lacking(m)
	if w.LeftMs > 0 {
		reason = w.reason()
	}
	for _, call := range c.orders {
		m.outcome(call, reason+". This server remains a candidate")
	}
	c.orders = nil

	if w.LeftMs > 0 && w.awaited != c.warnedOfWait {
		c.warnedOfWait = w.awaited
		m.warn("The group has no master: %s.", reason)
	}
}

// splitWarning returns the sentence by which a salvage warns that the members that it leaves out could serve on their own, or "".
func (c *campaign) splitWarning(own *Message) string {
	absent := func(id string) bool { return c.answerOf(id, own) == nil }
	if !c.group.newest().canResume(absent, absent) {
		return ""
	}
	return "Keep the missing members down, or empty their directories: with min-sync-restart-wait they can elect a master of their own " +
		"if they restart and cannot reach this server (split brain). "
}
