package quorum

import "slices"

// A change of the list of members needs enough members of the old list (Q6). With two members, or with min-sync-replicas 2 of three,
// that is every one, so a single loss would stop the group for good. The master then excludes the absent members by an election:
//
//   - The members that answer must be an election quorum with all their data. So they have every acknowledged write, and the absent
//     ones are too few to acknowledge another.
//   - They must be a majority of the members that are not known to be gone. So two sides of a partition cannot both do this.
//   - The epoch jumps, as in a salvage. An absent member may have won an election by itself, which must not outrank the new term.
//   - An absent member may hear of the new epoch without the new list, and would then outrank it with its next election. So whoever
//     knows of a jump and not of its outcome needs a write quorum of answers, which includes one of those that have gone on.
//
// A member is known to be gone if it has said so, if an operator has, or if another server has caught up at its address.

// dismissMs is for how long a node that the cluster has forgotten is removed as soon as it is away. The cluster bans it for as long.
const dismissMs = 60_000

// dismissal is a node that the cluster has forgotten.
type dismissal struct {
	node  string
	until int64
}

// dismiss handles Dismiss.
func (m *Machine) dismiss(e Dismiss) {
	m.dismissed = slices.DeleteFunc(m.dismissed, func(d dismissal) bool { return m.now > d.until })
	m.dismissed = append(m.dismissed, dismissal{e.Node, m.now + dismissMs})
}

// isFollower reports whether a process has polled this master under an ID.
func (m *Machine) isFollower(id, run string) bool {
	if m.leading == nil {
		return false
	}
	p := m.leading.follower(id)
	return p != nil && p.last.Run == run
}

// noteDeparture lets a master note that the sender of a message was a member, and has left. The sender must be the process that it
// knows as this member, or be at a member's address: a copy of a member's files leaves, too, if it starts without the setting.
func (m *Machine) noteDeparture(a *Message) {
	l, g := m.leading, &m.state.Group
	if l != nil && a.Left.Group == g.Name && g.member(a.Left.ID) != nil && l.departure(a.Left.ID) == nil {
		l.departures = append(l.departures, a.Left)
	}
}

// departure returns what a member has said when it left, nil if it has not.
func (l *leading) departure(id string) *Departure {
	if i := slices.IndexFunc(l.departures, func(d Departure) bool { return d.ID == id }); i >= 0 {
		return &l.departures[i]
	}
	return nil
}

// isGone reports whether this master knows that a member will not come back.
func (m *Machine) isGone(mb *Member) bool {
	l := m.leading
	switch {
	case mb.ID == m.state.ID || l.isThere(mb.ID, m.now):
		return false
	case l.departure(mb.ID) != nil, slices.ContainsFunc(l.forgets, func(e Forget) bool { return e.Name == mb.ID }):
		return true
	case slices.ContainsFunc(m.dismissed, func(d dismissal) bool { return d.node == mb.Node && m.now <= d.until }):
		return true
	}
	return slices.ContainsFunc(m.attending(), func(id string) bool { return m.placeOf(id) == mb.At })
}

// isStuck reports whether too few members are there for any change of the group.
func (m *Machine) isStuck() bool {
	l, g := m.leading, &m.state.Group
	expected := func(id string) bool {
		return id == m.state.ID || l.isThere(id, m.now) || m.now-l.beganAt <= silenceMs && !m.isGone(g.member(id))
	}
	return slices.ContainsFunc(g.Lists, func(list List) bool { return list.count(expected) <= list.others() })
}

// exclusion is what a master knew of the absent members when it began to exclude them.
type exclusion struct {
	gone []string // members that will not come back
	// excused are those of them that have left without a newer promise than this master's epoch. They have nothing that it lacks,
	// and will vote for nobody else, so they count as complete answers.
	excused []string
	joining int // servers that have caught up, and are no members yet
}

// exclusion returns what this master knows of the absent members.
func (m *Machine) exclusion() *exclusion {
	x, g := &exclusion{}, &m.state.Group
	for i := range g.Members {
		if m.isGone(&g.Members[i]) {
			x.gone = append(x.gone, g.Members[i].ID)
		}
	}
	for _, d := range m.leading.departures {
		if d.Promise.compare(m.state.Term.Epoch) <= 0 {
			x.excused = append(x.excused, d.ID)
		}
	}
	for _, id := range m.attending() {
		if g.member(id) == nil {
			x.joining++
		}
	}
	return x
}

// allows reports whether the absent members of a group may be excluded, and whether that helps: they are all gone, or the others
// suffice for min-sync-replicas k. answerOf returns what a member has said, nil if it is absent.
func (x *exclusion) allows(g *Group, k int, answerOf func(id string) *Message) bool {
	if g.HasWitness() { // two of its three members can make any change, and one cannot know what the others have done
		return false
	}
	present := func(id string) bool { return answerOf(id) != nil }
	gone := func(id string) bool { return !present(id) && slices.Contains(x.gone, id) }
	complete := func(id string) bool {
		a := answerOf(id)
		return a != nil && a.Complete || slices.Contains(x.excused, id)
	}
	needed := false // else an ordinary change will do, as soon as those who answer follow the master
	for i := range g.Lists {
		l := &g.Lists[i]
		if l.count(complete) < l.voters() || 2*l.count(present) <= len(l.IDs)-l.count(gone) {
			return false
		}
		needed = needed || l.count(present) <= l.others()
	}
	all := List{}
	for _, mb := range g.Members {
		all.IDs = append(all.IDs, mb.ID)
	}
	absent := len(all.IDs) - all.count(present)
	return needed && (absent == all.count(gone) || all.count(present)+x.joining > k)
}

// mayExcludeWithout reports whether this master could exclude its absent members if it knew one more of them to be gone.
func (m *Machine) mayExcludeWithout(id string) bool {
	if m.isOvertaken() { // another master may have excluded this one
		return false
	}
	l, x := m.leading, m.exclusion()
	x.gone = append(x.gone, id)
	return x.allows(&m.state.Group, m.cfg.K, func(id string) *Message {
		switch {
		case id == m.state.ID:
			return &Message{Complete: true}
		case l.isThere(id, m.now):
			return &l.follower(id).last
		}
		return nil
	})
}

// excludes reports whether the answers to a campaign allow an exclusion.
func (c *campaign) excludes(m *Machine, x *exclusion, own *Message) bool {
	return c.allTried() && x.allows(&c.group, m.cfg.K, func(id string) *Message { return c.answerOf(id, own) })
}

// hasMissedAJump reports whether somebody has promised an epoch far beyond that of the newest list that this candidate knows.
func (c *campaign) hasMissedAJump(m *Machine, own *Message) bool {
	return !c.salvage && c.newestPromise(m, own) > c.group.Epoch.Number+salvageJump/2
}

// beginExclusion turns the PreVote of a master into an election among the members that have answered. number is the newest epoch
// that they know.
func (m *Machine) beginExclusion(x *exclusion, number uint64) {
	c, l := m.campaign, m.leading
	m.notice("The group cannot be changed without its absent members. Those that answer have all acknowledged writes, and continue without the others.")
	c.defersToLeader, c.exclusion = false, x
	for _, e := range l.forgets {
		c.orders = append(c.orders, e.Call)
	}
	l.forgets = nil
	m.beginPrepare(Epoch{number + salvageJump + 1, m.state.ID})
}

// orderForget handles Forget.
func (m *Machine) orderForget(e Forget) {
	members := m.state.Group.Members
	i := slices.IndexFunc(members, func(mb Member) bool { return mb.ID == e.Name || mb.At.String() == e.Name })
	switch {
	case m.leading == nil:
		m.outcome(e.Call, reasonNotMaster)
	case i < 0:
		m.outcome(e.Call, "no member has this ID or address")
	case members[i].ID == m.state.ID:
		m.outcome(e.Call, "the master cannot remove itself: fail over to another server first")
	case m.leading.isThere(members[i].ID, m.now):
		m.outcome(e.Call, "this member still follows the master, and would be added again: stop it first")
	case m.isStuck() && !m.mayExcludeWithout(members[i].ID):
		m.outcome(e.Call, "too few members are reachable to agree on a change. SYNCGROUP SALVAGE explains how to continue")
	case m.state.Group.HasWitness() && !m.state.Group.isWitness(members[i].ID) && m.spare() == "":
		m.outcome(e.Call, "a group with a witness keeps two data members. Start another replica, which takes the place of this one")
	default:
		m.leading.forgets = append(m.leading.forgets, Forget{e.Call, members[i].ID})
	}
}
