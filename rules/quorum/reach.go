package quorum

import "cmp"

// A master that gets no acknowledgements cannot tell at once whose network has failed. If it is its own, a mark would do harm: it
// reaches the witness at the next contact, and keeps a healthy replica from being elected. So a missing acknowledgement counts against
// the replica only for the time in which the master has heard some member, which is usually the witness:
//
//	members heard     │   │   │                   │   │   │
//	acknowledgement         ├─────────── owed ─────────────────►
//	                                              ├─ proven ─┤

// reach is the present period in which a master has heard members without a long gap.
type reach struct {
	since   int64
	heardAt int64
}

// hear notes a poll or an answer of a member. Those of the witness come holdMs and one round trip apart.
func (r *reach) hear(nowMs, roundTripMs int64) {
	if nowMs-r.heardAt >= behindMs+roundTripMs {
		r.since = nowMs
	}
	r.heardAt = nowMs
}

// provenMs returns how much of the last owedMs lies within the period.
func (r *reach) provenMs(nowMs, owedMs int64) int64 {
	return r.heardAt - max(r.since, nowMs-owedMs)
}

// lacksProof reports whether a member has been silent for long enough to be marked, but no other one has been heard since then.
func (m *Machine) lacksProof(id string) bool {
	lateByMs := m.view.Acks.Members[id].OwedMs - behindMs
	return lateByMs >= 0 && m.leading.marking.reach.heardAt < m.now-lateByMs
}

// callWitnessesNow spares a mark the wait for the next regular request to the witness.
func (m *Machine) callWitnessesNow() {
	for i := range m.leading.witnesses {
		if w := &m.leading.witnesses[i]; w.trouble == "" {
			w.askAt = m.now
		}
	}
	m.callWitnesses()
}

// timeAnswer notes how long the answer to the last request has taken.
func (w *witnessLink) timeAnswer(nowMs int64) {
	took := max(nowMs-w.askedAt, 1)
	w.tripMs = min(cmp.Or(w.tripMs, took), took)
}

// witnessRoundTripMs returns the time that a request to the witness takes at best. A distant witness must not look like an outage.
func (l *leading) witnessRoundTripMs() (ms int64) {
	for i := range l.witnesses {
		ms = max(ms, l.witnesses[i].tripMs)
	}
	return ms
}
