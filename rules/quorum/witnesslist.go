package quorum

import (
	"cmp"
	"fmt"
	"slices"
)

// The master's side of a witness. A witness knows no master, so the master calls it, and treats the answers as the polls of a follower.
// Every change of the members is the joint change of lead.go:
//
//	A B    ─► A B w    both data members name a witness, and it answers
//	A B w  ─► A B v    another witness answers at the configured address: it has moved, or lost its disk
//	A B w  ─► A C w    B is marked and absent, and the spare C has caught up; or C has won an election
//	A B w  ─► A B …    nobody is marked, and neither names a witness any more, or a replica has taken its address

// witnessLink is the series of a master's requests to one address.
type witnessLink struct {
	at      Address
	call    Call   // request that is under way; 0: none
	version uint64 // of the group in the last request
	askAt   int64
	askedAt int64  // time of the last request
	tripMs  int64  // shortest time that an answer has taken; 0: none has come
	id      string // of the witness that has stored the last request; "": none has
	trouble string // why not
	unsaved string // Message.Unsaved of the last answer
}

// witnessLink returns the link to an address, nil if there is none.
func (l *leading) witnessLink(at Address) *witnessLink {
	if i := slices.IndexFunc(l.witnesses, func(w witnessLink) bool { return w.at == at }); i >= 0 {
		return &l.witnesses[i]
	}
	return nil
}

// callWitnesses sends the group to the witnesses that are members, and to the one that is to become one.
func (m *Machine) callWitnesses() {
	l, g := m.leading, &m.state.Group
	var wanted []Address
	if m.cfg.Witness != (Address{}) && len(g.newest().dataMembers()) == 2 {
		wanted = append(wanted, m.cfg.Witness)
	}
	for _, list := range g.Lists {
		if list.Witness != "" {
			wanted = append(wanted, g.member(list.Witness).At)
		}
	}

	l.witnesses = slices.DeleteFunc(l.witnesses, func(w witnessLink) bool { return !slices.Contains(wanted, w.at) })
	for _, at := range wanted {
		if l.witnessLink(at) == nil {
			l.witnesses = append(l.witnesses, witnessLink{at: at})
		}
		if w := l.witnessLink(at); w.version != g.Version || w.call == 0 && m.now >= w.askAt {
			w.call, w.version, w.askedAt = m.ask(at, m.message(Store)), g.Version, m.now
		}
	}
}

// witnessAnswered notes the end of such a request, and reports whether it was one.
func (m *Machine) witnessAnswered(e *Answered) bool {
	l, a := m.leading, e.Message
	if l == nil {
		return false
	}
	i := slices.IndexFunc(l.witnesses, func(w witnessLink) bool { return w.call == e.Call })
	if i < 0 {
		return false
	}

	w := &l.witnesses[i]
	w.call, w.askAt, w.id, w.trouble = 0, m.now+holdMs, "", e.Reason
	w.unsaved = a.Unsaved
	if e.Reason == "" {
		w.timeAnswer(m.now)
		l.marking.reach.hear(m.now, l.witnessRoundTripMs())
	}
	switch {
	case e.Reason != "":
		w.askAt = m.now + retryMs
	case a.Standing != Witnesses:
		w.trouble = "that server does not have witness yes"
	case a.Unsaved != "":
		w.trouble = "it cannot write its group file: " + a.Unsaved
	case a.Promise.compare(m.state.Promise) > 0 && m.keeps(witnessPromise):
		w.trouble = "it has promised a newer epoch"
		l.overtakenBy = slices.MaxFunc([]Epoch{l.overtakenBy, a.Promise}, Epoch.compare)
	default:
		w.id, a.At = a.ID, w.at
		if a.ID == m.configuredWitness() { // it may answer at a former address, too
			a.At = m.cfg.Witness
		}
		l.followers = slices.DeleteFunc(l.followers, func(p follower) bool { return p.last.ID == a.ID })
		l.followers = append(l.followers, follower{last: a, heardAt: m.now})
	}
	return true
}

// diskFault describes a witness that counts as away only because of its disk. For any other member it is "".
func (m *Machine) diskFault(mb Member) string {
	if w := m.leading.witnessLink(mb.At); w != nil && w.unsaved != "" {
		return fmt.Sprintf("the witness %s cannot write its group file (%s)", mb.At, w.unsaved)
	}
	return ""
}

// configuredWitness returns the ID of the witness that answers at min-sync-witness, "" if none does.
func (m *Machine) configuredWitness() string {
	if w := m.leading.witnessLink(m.cfg.Witness); w != nil && m.isPresent(w.id) {
		return w.id
	}
	return ""
}

// naming returns how many data members of a list are there, and have min-sync-witness (with) or not (without).
func (m *Machine) naming(list *List) (with, without int) {
	for _, id := range list.dataMembers() {
		switch {
		case !m.isPresent(id):
			// The setting of an absent member is unknown.
		case id == m.state.ID && m.cfg.Witness != Address{}, id != m.state.ID && m.leading.follower(id).last.NamesWitness:
			with++
		default:
			without++
		}
	}
	return with, without
}

// spare returns the ID of a replica that has caught up and is no member, "" if there is none.
func (m *Machine) spare() string {
	for _, id := range m.attending() {
		if m.state.Group.member(id) == nil {
			return id
		}
	}
	return ""
}

// nextList returns the list that the group should have now: see the table above.
func (m *Machine) nextList() List {
	now, witness := m.state.Group.newest(), m.configuredWitness()
	with, without := m.naming(now)
	if now.Witness == "" {
		wanted := m.wantedList()
		if len(wanted.IDs) == 2 && with == 2 && witness != "" {
			return witnessList(wanted.IDs[0], wanted.IDs[1], witness)
		}
		return wanted
	}

	data := now.dataMembers()
	switch {
	case !m.canSettle(now):
		// Too few members are there to settle a change, so the list stays.
	case !slices.Contains(data, m.state.ID):
		return witnessList(m.state.ID, now.inSync()[0], now.Witness)
	case witness != "" && witness != now.Witness:
		next := witnessList(data[0], data[1], witness)
		next.Behind = now.Behind
		return next
	case now.Behind != "":
		if !m.isPresent(now.Behind) && m.spare() != "" {
			return witnessList(m.state.ID, m.spare(), now.Witness)
		}
	case without == 2, m.isGone(m.state.Group.member(now.Witness)):
		next := List{IDs: slices.Sorted(slices.Values(m.attending())), Witness: now.Witness}
		return List{K: m.cfg.K, IDs: next.dataMembers()}
	}
	return *now
}

// WitnessStatus is the part of a Status about the witness.
type WitnessStatus struct {
	Member        // zero if there is none; without an ID if it is configured, and no member
	Online bool   // it is a member, and answers this server
	Behind string // ID of the marked member
	Alone  bool   // this master commits without a replica
}

func (m *Machine) witnessStatus() WitnessStatus {
	witness := m.state.Group.witness()
	if witness == nil {
		return WitnessStatus{Member: Member{At: m.cfg.Witness}}
	}
	s := WitnessStatus{Member: *witness, Online: m.seemsFit(witness.ID), Behind: m.reportedGroup().Behind(), Alone: m.rule.Alone}
	if m.leading != nil {
		s.Online = m.isPresent(witness.ID)
	}
	return s
}

// witnessWarning says what a master risks because of a mark, or why its witness is of no use; "": all is well.
func (m *Machine) witnessWarning() string {
	g, link := &m.state.Group, m.leading.witnessLink(m.cfg.Witness)
	with, without := m.naming(g.newest())
	switch {
	case m.rule.Alone:
		return "the master is alone: if it fails, the group waits for its return, and if it loses its disk, the writes that its replica lacks are lost"
	case g.HasWitness() && !m.view.Logged:
		return "the master cannot continue without its replica, because it has appendonly no"
	case with == 0:
		return ""
	case !g.HasWitness() && len(g.Members) != 2:
		return fmt.Sprintf("min-sync-witness is not in force: it needs two data members, and the group has %d", len(g.Members))
	case without > 0:
		return "only one of the data members has min-sync-witness"
	case link != nil && link.id == "":
		return fmt.Sprintf("the witness %s is unavailable (%s)", link.at, cmp.Or(link.trouble, "it has not answered yet"))
	}
	return ""
}
