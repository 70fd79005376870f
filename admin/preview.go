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
}

// foresee notes, in a dry run, what would happen to slots. from and to may be nil.
func (s *session) foresee(kind ChangeKind, from, to *node, slots ...int) {
	if !s.DryRun {
		return
	}
	var source, target string
	if from != nil {
		source = from.address()
	}
	if to != nil {
		target = to.address()
	}
	at := slices.IndexFunc(s.foreseen, func(c Change) bool { return c.Kind == kind && c.From == source && c.To == target })
	if at < 0 {
		at = len(s.foreseen)
		s.foreseen = append(s.foreseen, Change{Kind: kind, From: source, To: target})
	}
	for _, number := range slots {
		s.foreseen[at].Slots.Add(number)
	}
}
