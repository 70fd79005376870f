package admin

import (
	"slices"

	"kvorum/base/slot"
)

// ChangeKind says what happens to the slots of a Change.
type ChangeKind uint8

// The kinds of changes.
const (
	Migrate ChangeKind = iota // the slots move from From to To, with their keys
	Collect                   // keys that From holds in slots of To move there
	Assign                    // slots without a single owner are given to To
	Close                     // the slots are migrating or importing, and become stable
	Reveal                    // keys that From holds in slots without an owner are served again
	Discard                   // keys that From holds in slots of other nodes are deleted
)

// Change is something that a command would do to slots.
type Change struct {
	Kind     ChangeKind
	From, To string // HOST:PORT; "" where the kind has no such node
	Slots    slot.Set

	fromID, toID string
}

// changes has one Change for each kind and pair of nodes.
type changes []Change

// foresee notes what is to happen to slots. from and to may be nil.
func (s *session) foresee(kind ChangeKind, from, to *node, slots ...int) {
	s.foreseen.add(kind, from, to, slots...)
}

func (list *changes) add(kind ChangeKind, from, to *node, slots ...int) {
	change := Change{Kind: kind}
	if from != nil {
		change.From, change.fromID = from.address(), from.ID
	}
	if to != nil {
		change.To, change.toID = to.address(), to.ID
	}
	at := slices.IndexFunc(*list, func(c Change) bool { return c.Kind == kind && c.From == change.From && c.To == change.To })
	if at < 0 {
		at = len(*list)
		*list = append(*list, change)
	}
	for _, number := range slots {
		(*list)[at].Slots.Add(number)
	}
}
