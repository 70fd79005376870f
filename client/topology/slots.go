package topology

// Nodes disagree about a slot for a moment after each change, and for long if one of them is cut off. The table gives a
// slot to another master only if
//
//   - the new master has a higher epoch than every master that the slot has had, as among the nodes themselves;
//   - or the old master itself says so. Slots can be moved by hand without a new epoch;
//   - or the slot has no master, and the new one itself claims it;
//   - or no answer has listed the old master for anewAfter: the cluster has forgotten it.
//
// In all other cases the two masters are asked in the next round.

import (
	"fmt"
	"slices"
	"time"

	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// table has the master of each slot.
type table struct {
	entries   [slot.Count]entry
	changedAt time.Time // when a slot has last got another master

	// These fields follow from entries.
	masters  []*member // ordered by their lowest slot
	indexes  []uint16  // View.Slots; never changed, only replaced
	unserved int       // slots without a master
}

// entry is what is known of one slot.
type entry struct {
	master *member // nil: none
	// epochMin is the lowest epoch that takes the slot over: 1 + the highest epoch that a master had while it had the slot.
	epochMin uint64
}

// move is a group of slots that have gone from one master to another. One of the two may be nil.
type move struct {
	from, to     *member
	first, count int
}

func newTable() *table {
	t := &table{}
	t.index()
	return t
}

func (t *table) isEmpty() bool { return len(t.masters) == 0 }

// sharesSlot reports whether a member has one of the slots of a line in the table, too.
func (t *table) sharesSlot(m *member, line *nodetable.Node) bool {
	for s := line.Slots.Next(0); s < slot.Count; s = line.Slots.Next(s + 1) {
		if t.entries[s].master == m {
			return true
		}
	}
	return false
}

// merge changes the table by the answer to a question that was sent at askedAt, and returns the changes. members has
// all nodes of the answer.
func (t *table) merge(answer nodes, members map[string]*member, askedAt time.Time) (moves []move) {
	var says [slot.Count]entry
	for i := range answer.lines {
		n := &answer.lines[i]
		claim := entry{members[n.ID], n.Epoch + 1}
		for s := n.Slots.Next(0); s < slot.Count; s = n.Slots.Next(s + 1) {
			says[s] = claim
		}
	}
	speaker := members[answer.myself.ID]
	current := !askedAt.Before(t.changedAt) // an answer that was under way may be older than the table
	now := time.Now()
	for s := range t.entries {
		have, said := &t.entries[s], says[s]
		switch {
		case said.master == have.master:
		case said.epochMin > have.epochMin,
			current && have.master == speaker,
			current && have.master == nil && said.master == speaker,
			have.master != nil && now.Sub(have.master.listedAt) >= anewAfter:
			moves = addMove(moves, have.master, said.master, s)
			have.master = said.master
		default:
			dispute(have.master, speaker)
			dispute(said.master, speaker)
			continue
		}
		have.epochMin = max(have.epochMin, said.epochMin)
	}
	if len(moves) > 0 {
		t.changedAt = now
		t.index()
	}
	return moves
}

// dispute has the next round ask a member, unless it is nil or has just spoken.
func dispute(m, speaker *member) {
	if m != nil && m != speaker {
		m.disputed = true
	}
}

// index computes the fields that follow from the entries.
func (t *table) index() {
	for _, m := range t.masters {
		m.serves = false
	}
	t.masters, t.indexes, t.unserved = nil, make([]uint16, slot.Count), 0
	numbers := map[*member]uint16{}
	for s := range t.entries {
		m := t.entries[s].master
		if m == nil {
			t.unserved++
			continue
		}
		if numbers[m] == 0 {
			t.masters, m.serves = append(t.masters, m), true
			numbers[m] = uint16(len(t.masters))
		}
		t.indexes[s] = numbers[m]
	}
}

func addMove(moves []move, from, to *member, s int) []move {
	at := slices.IndexFunc(moves, func(m move) bool { return m.from == from && m.to == to })
	if at < 0 {
		return append(moves, move{from, to, s, 1})
	}
	moves[at].count++
	return moves
}

// what names the slots of a move for the log.
func (m move) what() string {
	if m.count == 1 {
		return fmt.Sprintf("slot %d", m.first)
	}
	return fmt.Sprintf("%d slots from %d on", m.count, m.first)
}

func hasSlots(n nodetable.Node) bool { return n.Slots.Next(0) < slot.Count }
