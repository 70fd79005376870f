package quorum

import (
	"fmt"
	"strings"
)

// Status is what a server tells about its group. Nobody changes its slices.
type Status struct {
	Standing    Standing
	ID          string
	Epoch       uint64 // number of the term that the server leads or has joined last
	Group       Group
	Master      Address  // whom the server follows; zero: it is the master, or wants to be
	Complete    bool     // the server has all that it has ever confirmed
	Settled     bool     // the server is the master, and all later masters will know Group
	Established bool     // the server is the master, and a version of the group has been settled in its term
	Yields      bool     // the server hears a master or a candidate that the group has named, and no order
	There       []string // on a master: IDs of the members that have polled it lately, and its own
	Joining     int      // on a master: servers that poll it and are no members yet
	Deserted    bool     // on a master: too few members have polled it for a while, although the group has enough
	Trouble     string   // why the server can confirm nothing, or does not count; "" if all is well
}

// Status returns what this server tells about its group.
func (m *Machine) Status() Status {
	s, f := &m.state, &m.following
	st := Status{Standing: m.standing(), ID: s.ID, Epoch: s.Term.Epoch.Number, Group: s.Group, Complete: m.data.complete}
	switch c, l := m.campaign, m.leading; {
	case !m.on():
	case l != nil:
		st.Settled, st.Established, st.Deserted = l.settled, l.established, m.isDeserted()
		m.describeMembers(&st)
	case c != nil && c.stage == fetching:
		st.Trouble = fmt.Sprintf("this server has won an election, and copies the newest data from %s", c.source.at)
	case c != nil && c.hurries(m.now):
		st.Trouble = "this server holds an election"
	case c != nil:
		st.Trouble = "the group has no master: " + c.lacking(m)
	default:
		st.Master, st.Yields, st.Trouble = f.master, f.redirected && m.hearsMaster(), m.followerTrouble()
	}
	if st.Trouble != "" && m.failed != "" {
		st.Trouble = "this server cannot save the state of its group (" + m.failed + "), and " + st.Trouble
	}
	return st
}

// followerTrouble says why a replica does not count.
func (m *Machine) followerTrouble() string {
	switch f := &m.following; {
	case f.trouble != "":
		return f.trouble
	case f.master == Address{}:
		return "the group has no master"
	case !f.joined || !m.hearsMaster():
		return f.master.String() + " has not answered"
	case !m.data.complete || m.data.reached != m.state.Term:
		return "this server has not caught up with the master yet"
	case m.state.Group.member(m.state.ID) == nil:
		return "this server is no member of the group yet"
	}
	return ""
}

// describeMembers tells which members a master has.
func (m *Machine) describeMembers(st *Status) {
	l, g := m.leading, &m.state.Group
	var away []string
	for _, mb := range g.Members {
		if mb.ID == m.state.ID || l.isThere(mb.ID, m.now) {
			st.There = append(st.There, mb.ID)
		} else {
			away = append(away, mb.At.String())
		}
	}
	for i := range l.pupils {
		if g.member(l.pupils[i].last.ID) == nil {
			st.Joining++
		}
	}
	for i := range g.Lists {
		list := &g.Lists[i]
		switch there := list.count(func(id string) bool { return id == m.state.ID || l.isThere(id, m.now) }); {
		case len(list.IDs) <= list.K:
			st.Trouble = fmt.Sprintf("min-sync-replicas is %d, and the master has %d replicas of kvorum that have the setting and have caught up", list.K, len(list.IDs)-1)
		case there <= list.K:
			st.Trouble = fmt.Sprintf("min-sync-replicas is %d, and these members are away: %s", list.K, strings.Join(away, ", "))
		}
	}
}
