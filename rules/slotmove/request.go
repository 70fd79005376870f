package slotmove

import (
	"errors"
	"fmt"

	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
)

// Redis's CLUSTER MIGRATION IMPORT is sent to the target, which passes it on. The rest is a move like any other:
//
//	target                                                      source
//	CLUSTER SYNCSLOTS EXPORT name SLOTSRANGE ... NODE target ─► begins a move of this name
//	           ◄──────────────────────────── ESTABLISH, on its own connection
//	           ◄─ Started, or Refused and a reason
//
// So the target has a Job of the name before its client learns the name, and needs no state for the request.

// Answers to EXPORT. Other servers give neither.
const (
	Started = "STARTED"
	Refused = "REFUSED " // code of an error
)

// Request is the wish of this node to get slots of another one.
type Request struct {
	Source bus.ID
	Slots  []slot.Range
}

// ParseRequest reads the pairs of slots behind CLUSTER MIGRATION IMPORT. The errors about slots are those of Redis 8.8.
func ParseRequest(m *cluster.Machine, args [][]byte) (Request, error) {
	if err := canStart(m); err != nil {
		return Request{}, err
	}
	slots, err := parsePairs(args)
	if err != nil {
		return Request{}, err
	}
	var owner *cluster.Node
	for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
		switch n := m.OwnerOf(s); {
		case n == nil:
			return Request{}, fmt.Errorf("slot has no owner: %d", s)
		case owner != nil && n != owner:
			return Request{}, errors.New("slots belong to different source nodes")
		default:
			owner = n
		}
	}
	if owner == m.Self() {
		return Request{}, errors.New("this node is already the owner of the slot range")
	}
	return Request{Source: owner.ID, Slots: slots.Ranges()}, nil
}

// parsePairs reads at least one pair of a first and a last slot.
func parsePairs(args [][]byte) (*Slots, error) {
	slots := new(Slots)
	for ; len(args) >= 2; args = args[2:] {
		first, ok1 := num.ParseInt64(args[0])
		last, ok2 := num.ParseInt64(args[1])
		switch {
		case !ok1 || !ok2 || min(first, last) < 0 || max(first, last) >= slot.Count:
			return nil, errBadSlot
		case first > last:
			return nil, fmt.Errorf("start slot number %d is greater than end slot number %d", first, last)
		}
		for s := int(first); s <= int(last); s++ {
			if slots.Has(s) {
				return nil, fmt.Errorf(slotTwice, s)
			}
			slots.Add(s)
		}
	}
	return slots, nil
}

const slotTwice = "Slot %d specified multiple times"

// Export returns the command that asks the source to begin a move of a name to the node self.
func (r Request) Export(name, self bus.ID) []string {
	words := append([]string{"CLUSTER", "SYNCSLOTS", "EXPORT", name.String(), "SLOTSRANGE"}, Words(r.Slots)...)
	return append(words, "NODE", self.String())
}

// ParseExport reads the arguments of CLUSTER SYNCSLOTS EXPORT, those behind the word EXPORT. moving is that of ParseOrders.
func ParseExport(m *cluster.Machine, args [][]byte, moving func(s int) bool) (name bus.ID, o Order, err error) {
	if len(args) == 0 {
		return name, o, errSyntax
	}
	name, ok := bus.ParseID(args[0])
	orders, err := ParseOrders(m, args[1:], moving)
	if err != nil {
		return name, o, err
	}
	if !ok || len(orders) != 1 {
		return name, o, errSyntax
	}
	return name, orders[0], nil
}
