package slotmove

import (
	"encoding/json"
	"slices"

	"kvorum/base/slot"
)

// With min-sync-replicas a slot takes its safety along. The bus alone cannot see to that: a replica that takes over may not have
// heard of a move. So each group keeps a Ledger as its note (package rules/quorum), which all its later masters know. A later master
// may also know a note that was not settled.
//
//	source   Give, settled ─► TAKE ────────────────────────────────────────────────► deletes its keys
//	target                    keys committed ─► Take, settled ─► claims, serves ─► TAKEN
//
// So a master that has been replaced can neither give nor take slots. A new master serves nothing until it knows the outcome of each
// grant that it has inherited. It claims the slots that its group has taken, and none that its group has given away.
//
// A slot whose keys move one by one is in the Ledger, too, so that a new master goes on sending clients to the keys that have left:
//
//	source                   Leaving, settled ─► ASK, MIGRATE ─────────────────────────────► Gone
//	target   Coming, settled ─────────────────────────────────► Taken, settled ─► claims
//
// A Reconciler (reconciler.go) makes these changes.

// takenNames is how many names of moves a Ledger keeps for sources that ask late.
const takenNames = 16

// Ledger says which slots a group has given away and taken.
type Ledger struct {
	Grants []Grant      `json:"grants,omitempty"` // moves from this group whose outcome is not noted yet
	Gone   []slot.Range `json:"gone,omitempty"`   // slots that other groups have taken from this one
	// Spent has the slots of Gone whose keys a move has brought to their target. What is left of them here is out of date.
	Spent   []slot.Range `json:"spent,omitempty"`
	Taken   []slot.Range `json:"taken,omitempty"`   // slots that this group has taken, and still has
	Names   []string     `json:"names,omitempty"`   // names of the last moves to this group
	Leaving Passages     `json:"leaving,omitempty"` // own slots whose keys leave one by one
	Coming  Passages     `json:"coming,omitempty"`  // slots whose keys come one by one
	// Epoch is the epoch of the cluster under which the group has last claimed slots, or an older one that is newer than the
	// source's. A new master claims under a newer one, so that old packets of the source cannot take these slots away.
	Epoch  uint64 `json:"epoch,omitempty"`
	Checks uint64 `json:"checks,omitempty"` // raised by a master to show that it still is the master
}

// Standing is what a node knows of the slots of its shard.
type Standing struct {
	Own             Slots
	Epoch           uint64 // newest epoch of the cluster
	IsMaster        bool   // the cluster takes the node for the master of these slots
	Leaving, Coming Passages
}

// Grant is a move whose target may have taken the slots.
type Grant struct {
	Name  string       `json:"name"`
	Shard string       `json:"shard"` // shard of the target
	Slots []slot.Range `json:"slots"`
}

// ParseLedger reads what Text has returned. An empty note is an empty Ledger, and so is one that no master can have written.
func ParseLedger(text string) (l Ledger) {
	if json.Unmarshal([]byte(text), &l) != nil {
		return Ledger{}
	}
	all := slices.Concat(l.Gone, l.Spent, l.Taken)
	for _, g := range l.Grants {
		all = append(all, g.Slots...)
	}
	for _, p := range []Passages{l.Leaving, l.Coming} {
		for _, ranges := range p {
			all = append(all, ranges...)
		}
	}
	if slices.ContainsFunc(all, func(r slot.Range) bool { return r.First < 0 || r.Last >= slot.Count }) {
		return Ledger{}
	}
	return l
}

// Text returns the Ledger as a note.
func (l *Ledger) Text() string {
	text, _ := json.Marshal(l) // strings and numbers always have a text
	if len(text) == len("{}") {
		return ""
	}
	return string(text)
}

// Take notes that the group takes the slots of a move.
func (l *Ledger) Take(name string, slots *Slots) {
	l.take(slots)
	l.Names = append(l.Names[max(len(l.Names)+1-takenNames, 0):], name)
}

// take notes that the group takes slots.
func (l *Ledger) take(slots *Slots) {
	for _, g := range slices.Clone(l.Grants) {
		if Overlap(slots, Set(g.Slots)) { // slots that come back have left before
			l.Decide(g.Name, true)
		}
	}
	l.Taken, l.Gone = union(Set(l.Taken), slots).Ranges(), without(Set(l.Gone), slots).Ranges()
	l.Spent, l.Leaving = without(Set(l.Spent), slots).Ranges(), l.Leaving.without(slots)
}

// given returns the slots that other groups have taken from this one, or may have.
func (l *Ledger) given() *Slots {
	slots := Set(l.Gone)
	for _, g := range l.Grants {
		slots = union(slots, Set(g.Slots))
	}
	return slots
}

// Decide notes the outcome of a grant: whether the target has taken the slots.
func (l *Ledger) Decide(name string, taken bool) {
	l.Grants = slices.DeleteFunc(l.Grants, func(g Grant) bool {
		if g.Name == name && taken {
			l.Gone, l.Taken = union(Set(l.Gone), Set(g.Slots)).Ranges(), without(Set(l.Taken), Set(g.Slots)).Ranges()
			l.Spent = union(Set(l.Spent), Set(g.Slots)).Ranges()
		}
		return g.Name == name
	})
}

// Follow brings the Ledger up to date with the slots of the group's master: moves have ended, and operators may have assigned slots
// by hand. underWay names the moves that have not ended, and left has the Leaving slots that their targets serve now.
func (l *Ledger) Follow(now *Standing, underWay []string, left *Slots) {
	own := &now.Own
	for _, g := range slices.Clone(l.Grants) {
		if !slices.Contains(underWay, g.Name) {
			l.Decide(g.Name, !Overlap(own, Set(g.Slots)))
		}
	}
	taken := Set(l.Taken)
	l.Gone, l.Taken = without(union(Set(l.Gone), left), own).Ranges(), without(taken, without(taken, own)).Ranges()
	l.Leaving, l.Coming = now.Leaving.without(without(now.Leaving.Slots(), own)), now.Coming.without(own)
	l.Spent = without(Set(l.Spent), union(own, l.Coming.Slots())).Ranges()
}

// Unnoted returns the slots that are open on a node, and not in the Ledger.
func (l *Ledger) Unnoted(now *Standing) *Slots {
	return union(without(now.Leaving.Slots(), l.Leaving.Slots()), without(now.Coming.Slots(), l.Coming.Slots()))
}

// union returns the slots that are in a or in b.
func union(a, b *Slots) *Slots {
	both := *a
	for i := range both {
		both[i] |= b[i]
	}
	return &both
}

// without returns the slots of a that are not in b.
func without(a, b *Slots) *Slots {
	rest := *a
	for i := range rest {
		rest[i] &^= b[i]
	}
	return &rest
}
