package quorum

import "slices"

// A server with Config.IsWitness only answers requests. It keeps a Record for each group whose master has called it. Each Record has its
// own ID, so a witness that has lost or dropped one is a new server to that group, and its lost promises count for nothing.

// recordsMax bounds the file of a witness. The Record that has been unchanged for longest makes room.
const recordsMax = 64

// diskCheckMs is how often a witness rewrites its unchanged file. Otherwise a full disk would show only when a data member fails.
const diskCheckMs = 5000

// Record is what a witness knows of one group.
type Record struct {
	ID         string `json:"id"`
	Promise    Epoch  `json:"promise"`
	PromisedTo string `json:"promisedTo,omitempty"` // Run of the server that has got the promise
	Group      Group  `json:"group"`
}

// record returns the Record of a group, zero if there is none.
func (s *State) record(name string) Record {
	if i := slices.IndexFunc(s.Records, func(r Record) bool { return r.Group.Name == name }); i >= 0 {
		return s.Records[i]
	}
	return Record{}
}

// askedAsWitness handles a request. The answer tells what the disk has afterwards.
func (m *Machine) askedAsWitness(e Asked) {
	a := &e.Message
	answer := func() {
		r := m.state.record(a.Group.Name)
		twin := a.Kind == Prepare && a.Promise == r.Promise && a.Run != r.PromisedTo
		// A witness acknowledges no writes, so no restart makes it incomplete.
		m.do(Answer{e.Call, Message{
			ID: r.ID, Run: m.run, Standing: Witnesses, Promise: r.Promise, Group: r.Group, Complete: true, Unsaved: m.failed, Twin: twin,
		}})
	}

	r := m.state.record(a.Group.Name)
	order := a.Promise.compare(r.Promise)
	isNewer := a.Group.Name != "" && a.Group.compare(&r.Group) > 0
	switch {
	case a.Kind == Store && isNewer && (order >= 0 || !m.keeps(witnessPromise)): // W2
		r.Group = a.Group
	case a.Kind == Prepare && r.ID != "" && order > 0:
		m.notice("%s holds an election for epoch %d. This witness no longer accepts changes from older epochs.", a.At, a.Promise.Number)
	case m.failed != "" && m.now-m.savedAt >= probeMs: // finds out whether the disk works again
		m.save(m.state, answer, answer)
		return
	default:
		answer()
		if a.Kind == Store && m.now-m.savedAt >= diskCheckMs { // not in an election, which it would delay
			m.save(m.state, nothing, nothing)
		}
		return
	}

	if order > 0 {
		r.Promise, r.PromisedTo = a.Promise, a.Run
	}
	if r.ID == "" {
		r.ID = m.newID()
	}
	others := slices.DeleteFunc(slices.Clone(m.state.Records), func(other Record) bool { return other.ID == r.ID })
	m.save(State{ID: r.ID, Records: append(others[max(len(others)+1-recordsMax, 0):], r)}, answer, answer)
}
