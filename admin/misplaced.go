package admin

import (
	"errors"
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

// chooseMisplacedToDelete decides, before a repair changes anything, which keys it deletes instead of moving them. Only the operator can
// know that. One at a terminal is asked; for a script the keys are moved.
//
// COMPAT: fix-misplaced: redis-cli moves them without a question.
func (s *session) chooseMisplacedToDelete() error {
	if !s.repair || s.misplaced.choice == moveMisplaced {
		return nil
	}
	var lines []nodetable.Node
	for _, n := range s.masters() {
		lines = append(lines, n.Node)
	}
	settled, undecided := plan.SettledSlots(lines), false
	s.misplaced.outdated = map[string]*slot.Set{}
	for _, n := range s.masters() {
		found, err := n.straysIn(settled)
		switch {
		case err != nil:
			return err
		case found.keys == 0:
		case s.misplaced.choice == deleteMisplaced:
			s.misplaced.outdated[n.ID] = &found.slots
		default:
			s.warn("*** %d keys are misplaced. %s\n", found.keys, plan.Collection(n.address(), &found.slots))
			undecided = true
		}
	}
	if !undecided {
		return nil
	}

	s.warn("*** --misplaced delete deletes them instead. After a migration that was not finished they are the only copies.\n")
	attended := s.ReadSecret != nil && !s.Yes
	if attended && !s.DryRun && !s.confirm("Let clients see them?") {
		return errors.New("*** Nothing was changed. Add --misplaced move or --misplaced delete.")
	}
	return nil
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
