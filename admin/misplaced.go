package admin

import (
	"slices"
	"strconv"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
	"kvorum/resp"
)

// What Fix does with misplaced keys.
const (
	moveMisplaced   = "move"
	deleteMisplaced = "delete"
)

// MisplacedChoices are the values of Fix.Misplaced.
var MisplacedChoices = []string{moveMisplaced, deleteMisplaced}

// misplaced is the decision about the misplaced keys that a repair has found at its start.
type misplaced struct {
	choice   string
	outdated map[string]*slot.Set // by node ID, the slots whose keys are deleted there
}

func (m *misplaced) deletes(n *node, number int) bool {
	slots := m.outdated[n.ID]
	return slots != nil && slots.Has(number)
}

// decideOnMisplaced decides, before a repair changes anything, whether it moves misplaced keys or deletes them. Only the operator can
// know which is right. Without that choice the repair only finishes the other open slots, and ends with a Refusal.
func (s *session) decideOnMisplaced() error {
	if !s.repair {
		return nil
	}
	found, err := s.findMisplaced(func(*node) *slot.Set { return everySlot() })
	if err != nil {
		return err
	}
	if s.misplaced.choice == deleteMisplaced {
		s.misplaced.outdated = map[string]*slot.Set{}
		for _, one := range found {
			s.misplaced.outdated[one.node.ID] = &one.slots
		}
		return nil
	}

	refusal := s.reviewMisplaced(found)
	if refusal == nil {
		return nil
	}
	if open := withoutSlotsOf(found, s.openSlots()); len(open) > 0 {
		if err := s.fixAllOpen(open); err != nil {
			return err
		}
	}
	return refusal
}

// findMisplaced returns the misplaced keys that the masters have, each among some slots.
func (s *session) findMisplaced(among func(*node) *slot.Set) (list []*stray, err error) {
	var lines []nodetable.Node
	for _, n := range s.masters() {
		lines = append(lines, n.Node)
	}
	settled := plan.SettledSlots(lines)
	for _, n := range s.masters() {
		slots := among(n)
		for i := range slots {
			slots[i] &= settled[i]
		}
		if slots.Len() == 0 {
			continue
		}
		found, err := n.straysIn(slots)
		if err != nil {
			return nil, err
		}
		if found.keys > 0 {
			list = append(list, found)
		}
	}
	return list, nil
}

// reviewMisplaced returns a Refusal if misplaced keys must not move to the owners of their slots.
func (s *session) reviewMisplaced(found []*stray) error {
	var findings plan.Findings
	var moves changes
	for _, one := range found {
		if s.misplaced.choice != moveMisplaced {
			findings = append(findings, plan.Collection(one.node.address(), &one.slots))
		}
		for number := one.slots.Next(0); number < slot.Count; number = one.slots.Next(number + 1) {
			moves.add(Collect, one.node, s.ownerOf(number), number)
		}
	}
	if !s.DryRun || !s.Force { // else the end of the dry run shows them
		findings = append(findings, slices.DeleteFunc(s.risksOf(moves), func(f plan.Finding) bool { return !f.Grave })...)
	}
	return s.refuseGrave(findings)
}

// withoutSlotsOf removes the slots of some misplaced keys from a list.
func withoutSlotsOf(found []*stray, slots []int) []int {
	return slices.DeleteFunc(slots, func(number int) bool {
		return slices.ContainsFunc(found, func(one *stray) bool { return one.slots.Has(number) })
	})
}

// deleteOutdated deletes the keys that a node has in a slot that it imports in vain.
func (s *session) deleteOutdated(n, owner *node, number int) error {
	count, databases, err := n.holding(number)
	s.printf("Deleting the misplaced keys of slot %d in %s: %d keys\n", number, n.address(), count)
	s.foresee(Discard, n, nil, number)
	if err != nil || s.DryRun {
		return err
	}
	return n.inEach(databases, func(int) error {
		keys, err := n.do("CLUSTER", "GETKEYSINSLOT", strconv.Itoa(number), strconv.FormatInt(count, 10))
		if err != nil {
			return err
		}
		// A migration that has begun since the decision may have brought some of the listed keys.
		lines, err := owner.view()
		if err != nil {
			return err
		}
		if own := lines.Myself(); own == nil || !own.Slots.Has(number) || isOpen(own.Migrating, number) {
			return wire.Failf("Slot %d has begun to move, so its keys in %s stay. Run fix again afterwards.", number, n.address())
		}
		names := make([]string, len(keys.Elems))
		for i, key := range keys.Elems {
			names[i] = string(key.Str)
		}
		return n.deleteImported(names)
	})
}

// deleteImported deletes keys of a slot that the node imports. Each has its own DEL: one for several fails if any has expired.
func (n *node) deleteImported(keys []string) error {
	for piece := range slices.Chunk(keys, countPiece) {
		var requests []byte
		for _, key := range piece {
			requests = resp.AppendCommandStrings(resp.AppendCommandStrings(requests, "ASKING"), "DEL", key)
		}
		if err := n.pipeline(requests, 2*len(piece)); err != nil {
			return err
		}
	}
	return nil
}
