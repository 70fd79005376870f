package load

import (
	"sync/atomic"

	"kvorum/base/slot"
)

// Slots has the load of each slot of a cluster. It takes 384 KB; the zero value has counted nothing.
type Slots [slot.Count]struct{ ns, in, out atomic.Uint64 }

// SlotCost is what the commands on the keys of a slot have taken.
type SlotCost struct {
	Ns      uint64 // time of execution
	In, Out uint64 // bytes of requests and of replies
}

// Note adds to the load of a slot.
func (s *Slots) Note(slot int, c SlotCost) {
	s[slot].ns.Add(c.Ns)
	s[slot].in.Add(c.In)
	s[slot].out.Add(c.Out)
}

// Of returns the load of a slot.
func (s *Slots) Of(slot int) SlotCost {
	return SlotCost{s[slot].ns.Load(), s[slot].in.Load(), s[slot].out.Load()}
}

// Forget sets the load of a slot to 0.
func (s *Slots) Forget(slot int) {
	s[slot].ns.Store(0)
	s[slot].in.Store(0)
	s[slot].out.Store(0)
}
