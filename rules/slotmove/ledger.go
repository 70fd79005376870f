package slotmove

import (
	"encoding/json"
	"slices"

	"kvorum/base/slot"
)

// With min-sync-replicas a slot takes its safety along. The bus alone cannot see to that: a replica that takes over may not have
// heard of a move. So each group keeps a Ledger as its note (package rules/quorum), which all its later masters know. A note is
// settled only when enough members have the stream up to it, too.
//
//	source   Give, settled ─► TAKE ─────────────────────────────► deletes its keys
//	target                    Take, settled ─► claims, serves ─► TAKEN
//
// So a master that has been replaced can neither give nor take slots. A new master serves nothing until it knows the outcome of each
// grant that it has inherited. It claims the slots that its group has taken, and none that its group has given away.

// takenNames is how many names of moves a Ledger keeps for sources that ask late.
const takenNames = 16

// Ledger says which slots a group has given away and taken.
type Ledger struct {
	Grants []Grant      `json:"grants,omitempty"` // moves from this group whose outcome is not noted yet
	Gone   []slot.Range `json:"gone,omitempty"`   // slots that other groups have taken from this one
	Taken  []slot.Range `json:"taken,omitempty"`  // slots that this group has taken, and still has
	Names  []string     `json:"names,omitempty"`  // names of the last moves to this group
	Checks uint64       `json:"checks,omitempty"` // raised by a master to show that it still is the master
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
	all := slices.Concat(l.Gone, l.Taken)
	for _, g := range l.Grants {
		all = append(all, g.Slots...)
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
	l.Taken, l.Gone = union(Set(l.Taken), slots).Ranges(), without(Set(l.Gone), slots).Ranges()
	l.Names = append(l.Names[max(len(l.Names)+1-takenNames, 0):], name)
}

// Decide notes the outcome of a grant: whether the target has taken the slots.
func (l *Ledger) Decide(name string, taken bool) {
	l.Grants = slices.DeleteFunc(l.Grants, func(g Grant) bool {
		if g.Name == name && taken {
			l.Gone, l.Taken = union(Set(l.Gone), Set(g.Slots)).Ranges(), without(Set(l.Taken), Set(g.Slots)).Ranges()
		}
		return g.Name == name
	})
}

// Follow brings the Ledger up to date with the slots that the group's master serves now: moves have ended, and operators may have
// assigned slots by hand. moving reports whether the move with a name is still under way.
func (l *Ledger) Follow(own *Slots, moving func(name string) bool) {
	for _, g := range slices.Clone(l.Grants) {
		if !moving(g.Name) {
			l.Decide(g.Name, !Overlap(own, Set(g.Slots)))
		}
	}
	taken := Set(l.Taken)
	l.Gone, l.Taken = without(Set(l.Gone), own).Ranges(), without(taken, without(taken, own)).Ranges()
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

// Lacking returns the slots that the group has taken, and that are not among own.
func (l *Ledger) Lacking(own *Slots) *Slots { return without(Set(l.Taken), own) }
