package quorum

import "slices"

// While a master works, its replicas have no other reason to talk to each other. A wrong password, a firewall or a wrong announced
// address would show only in the election after its failure. So each member asks the others now and then how they stand, as an
// election would, and tells the master which ones do not answer.

const (
	probeMs      = 2000 // time between two probes of a member
	probeAgainMs = 400  // the same while the member would not count in an election
)

// probe is another member as this one reaches it.
type probe struct {
	id         string
	call       Call   // request that is under way; 0: none
	askAt      int64  // time of the next request
	incomplete bool   // the member has answered that it has not caught up since its start
	missed     bool   // the last request had no answer
	reason     string // why the last two requests had no answer; "": one of them had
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
			p.call = m.ask(mb.At, m.message(Survey))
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
	switch {
	case reason == "":
		*p = probe{id: p.id, askAt: m.now + probeMs, incomplete: !e.Message.Complete}
		if p.incomplete {
			p.askAt = m.now + probeAgainMs
		}
	case p.missed:
		*p = probe{id: p.id, askAt: m.now + probeAgainMs, missed: true, reason: reason}
	default:
		*p = probe{id: p.id, askAt: m.now + probeAgainMs, missed: true}
	}
	return true
}

// seesQuorum reports whether this replica knows of no reason why it could not win an election without its master.
func (m *Machine) seesQuorum() bool {
	s := &m.state
	counts := func(id string) bool {
		if id == s.ID {
			return m.data.complete
		}
		return id != s.Term.Epoch.By && !slices.ContainsFunc(m.probes, func(p probe) bool { return p.id == id && (p.incomplete || p.reason != "") })
	}
	return !slices.ContainsFunc(s.Group.Lists, func(list List) bool { return list.count(counts) < list.voters() })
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
