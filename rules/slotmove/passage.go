package slotmove

import (
	"maps"

	"kvorum/base/slot"
)

// Passages has the slots whose keys move one by one (CLUSTER SETSLOT, MIGRATE), by the ID of the node at the other end.
type Passages map[string][]slot.Range

// With returns p with a slot that moves to or from a node, and no other node. p stays as it is.
func (p Passages) With(s int, node string) Passages {
	var one Slots
	one.Add(s)
	rest := p.without(&one)
	rest[node] = union(Set(rest[node]), &one).Ranges()
	return rest
}

// without returns a copy of p that lacks some slots.
func (p Passages) without(slots *Slots) Passages {
	rest := make(Passages, len(p))
	for node, ranges := range p {
		rest[node] = without(Set(ranges), slots).Ranges()
	}
	maps.DeleteFunc(rest, func(_ string, ranges []slot.Range) bool { return len(ranges) == 0 })
	return rest
}

// Slots returns all slots of p.
func (p Passages) Slots() *Slots {
	all := new(Slots)
	for _, ranges := range p {
		all = union(all, Set(ranges))
	}
	return all
}

// Each calls do with each slot and the node at its other end, in no order.
func (p Passages) Each(do func(s int, node string)) {
	for node, ranges := range p {
		for _, r := range ranges {
			for s := r.First; s <= r.Last; s++ {
				do(s, node)
			}
		}
	}
}

// arrived returns the slots that the node at their other end serves.
func (p Passages) arrived(serves func(node string, s int) bool) *Slots {
	slots := new(Slots)
	p.Each(func(s int, node string) {
		if serves(node, s) {
			slots.Add(s)
		}
	})
	return slots
}
