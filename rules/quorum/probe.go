package quorum

import "slices"

// While a master works, its replicas have no other reason to talk to each other. A wrong password, a firewall or a wrong announced
// address would show only in the election after its failure. So each member asks the others now and then how they stand, as an
// election would, and tells the master which ones do not answer.

const (
	probeMs      = 2000   // time between two probes of a member
	probeAgainMs = 400    // the same while the member would not count in an election
	probeFreshMs = 10_000 // time between two probes on a new connection: an old one outlasts a change of the password
)

// probe is another member as this one reaches it.
type probe struct {
	id      string
	call    Call   // request that is under way; 0: none
	freshAt int64  // time from which on the next request needs a new connection
	askAt   int64  // time of the next request
	unfit   bool   // the member has answered, and would not count in an election
	missed  bool   // the last request had no answer
	reason  string // why the last two requests had no answer; "": one of them had
}

// needsProbes reports whether this server probes the members. One that is no member does so only while it hears no master, to tell
// whether an election could succeed.
func (m *Machine) needsProbes() bool {
	return m.state.Group.member(m.state.ID) != nil || m.bound() && m.now-m.following.heardAt > silenceMs
}

// sendProbes sends the probes that are due. A replica need not probe its master.
func (m *Machine) sendProbes() {
	s := &m.state
	wanted := func(id string) bool { return id != s.ID && id != s.Term.Epoch.By && s.Group.member(id) != nil }
	m.probes = slices.DeleteFunc(m.probes, func(p probe) bool { return !wanted(p.id) })
	for i := range s.Group.Members {
		mb := &s.Group.Members[i]
		if !wanted(mb.ID) {
			continue
		}
		at := slices.IndexFunc(m.probes, func(p probe) bool { return p.id == mb.ID })
		if at < 0 {
			at, m.probes = len(m.probes), append(m.probes, probe{id: mb.ID})
		}
		if p := &m.probes[at]; p.call == 0 && m.now >= p.askAt {
			fresh := p.missed || m.now >= p.freshAt
			if fresh {
				p.freshAt = m.now + probeFreshMs
			}
			msg := m.message(PreVote)
			if p.reason == reasonOtherServer { // it may be the member without its file (standsIn)
				msg.ReplIDs = s.replIDs()
			}
			p.call = m.send(mb.At, msg, fresh)
		}
	}
}

// probeAnswered notes the end of a probe, and reports whether the request was one.
func (m *Machine) probeAnswered(e *Answered) bool {
	i := slices.IndexFunc(m.probes, func(p probe) bool { return p.call == e.Call })
	if i < 0 {
		return false
	}
	p, reason := &m.probes[i], e.Reason
	if reason == "" && e.Message.ID != p.id {
		reason = reasonOtherServer
	}
	p.call, p.askAt, p.reason = 0, m.now+probeAgainMs, ""
	if p.missed {
		p.reason = reason
	}
	p.missed, p.unfit = reason != "", reason == "" && !e.Message.mayVote()
	if !p.missed && !p.unfit {
		p.askAt = m.now + probeMs
	}
	return true
}

// seesQuorum reports whether this replica knows of no reason why it could not win an election without its master.
func (m *Machine) seesQuorum() bool { return m.reportedGroup().hasVoters(m.seemsFit) }

// seesElectionWith reports whether an election could succeed in which the sender of an answer takes part: all members answer, or
// enough of them have caught up.
func (m *Machine) seesElectionWith(a *Message) bool {
	return m.unreached() == nil || m.state.Group.hasVoters(func(id string) bool {
		if id == a.ID {
			return a.mayVote()
		}
		return m.seemsFit(id)
	})
}

// seemsFit reports whether this replica knows of no reason why a member would not count in an election without the master.
func (m *Machine) seemsFit(id string) bool {
	if id == m.state.ID {
		return m.data.complete && m.failed == ""
	}
	return id != m.state.Term.Epoch.By && !slices.ContainsFunc(m.probes, func(p probe) bool { return p.id == id && (p.unfit || p.reason != "") })
}

// hasVoters reports whether each list has enough members for an election, if those count for which counts returns true.
func (g *Group) hasVoters(counts func(id string) bool) bool {
	return !slices.ContainsFunc(g.Lists, func(list List) bool { return !list.hasVoters(counts) })
}

// unreached returns why members do not answer this server, by their IDs; nil if all do.
func (m *Machine) unreached() (reasons map[string]string) {
	for _, p := range m.probes {
		if p.reason == "" {
			continue
		}
		if reasons == nil {
			reasons = make(map[string]string)
		}
		reasons[p.id] = p.reason
	}
	return reasons
}
