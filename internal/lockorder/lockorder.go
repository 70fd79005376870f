// Package lockorder checks, in test builds, that nobody who has something waits for what needs it.
// Goroutines tell it what they wait for, what they get and what they give back. A wait against the order
// of the kinds is an error of the program, whether or not somebody else has the thing at this moment: so
// the first test that takes this way finds a deadlock which needs rare timing to happen.
//
//	pins < slot < gate < reclaim < compactor < shard i < shard j (j > i)
//
// L1: who waits for a thing has only things that come before it. L2: who waits for pins of others, or runs
// the Task of a command, which may do so, has nothing.
//
// Any goroutine may call the functions. In normal builds [Enabled] is false; callers test it, so that
// nothing is left of the calls. The package must not take locks of its own: it would hide races.
package lockorder

import "kvorum/internal/invariants"

// Kind is a kind of things that goroutines wait for.
type Kind uint8

// The kinds, in the order in which a goroutine may wait for them.
const (
	Pins      Kind = iota // keys that a long command has pinned
	Slot                  // the right to run a slice of a long command
	Gate                  // the gate: in a batch, or alone
	Reclaim               // the flushed data that are being freed
	Compactor             // the pass that moves records together
	Shard                 // a shard, by its number
)

// String returns the name of the kind for messages, without its number.
func (k Kind) String() string {
	return [...]string{"pins", "a slot", "the gate", "flushed data", "the compactor", "shard"}[k]
}

// thing is one thing that a goroutine has.
type thing struct {
	kind   Kind
	number int
}

// Holder is what one goroutine has. Not safe for concurrent use.
//
// A goroutine gets the Holder of one that has ended, and the race detector does not know that the runtime has ordered the two. So
// all functions that touch a Holder are hidden from the detector, and none copies the list by copy or append, which the runtime would report.
type Holder struct{ has []thing }

// Wait tells that the goroutine is about to wait for a thing. It fails if the goroutine has one that comes
// behind it, or the same. With checkptr, which -race turns on, each round of its loop would search Go's heap.
//
//go:norace
//go:nocheckptr
func (h *Holder) Wait(kind Kind, number int) {
	for _, t := range h.has {
		if t.kind > kind || t.kind == kind && t.number >= number {
			invariants.Fail("lockorder: a goroutine that has %s %d waits for %s %d", t.kind, t.number, kind, number)
		}
	}
}

// Take tells that the goroutine has got a thing, with or without waiting.
//
//go:norace
func (h *Holder) Take(kind Kind, number int) {
	if len(h.has) == cap(h.has) {
		larger := make([]thing, len(h.has), 2*len(h.has)+8)
		for i := 0; i < len(larger); i++ {
			larger[i] = thing{h.has[i].kind, h.has[i].number}
		}
		h.has = larger
	}
	h.has = append(h.has, thing{kind, number})
}

// Give tells that the goroutine gives a thing back. It fails if the goroutine does not have it.
//
//go:norace
func (h *Holder) Give(kind Kind, number int) {
	for i := len(h.has) - 1; i >= 0; i-- {
		if h.has[i] == (thing{kind, number}) {
			last := len(h.has) - 1
			h.has[i], h.has = h.has[last], h.has[:last] // the order of the list does not matter
			return
		}
	}
	invariants.Fail("lockorder: a goroutine gives back %s %d, which it does not have", kind, number)
}
