package admin

import (
	"errors"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// What a rebalancing can make equal.
const (
	bySlots    = "slots"
	byKeys     = "keys"
	byBytes    = "bytes"
	byRequests = "requests"
)

// Measures are the values of Rebalance.By.
var Measures = []string{bySlots, byKeys, byBytes, byRequests}

// finishMoves ends the moves of slots that an earlier command has begun.
func (s *session) finishMoves() error {
	open := s.openSlots()
	if err := s.confirmLoneImports(); err != nil {
		return err
	}
	for _, number := range open {
		if err := s.fixOpen(number); err != nil {
			return err
		}
	}
	if len(open) == 0 {
		return nil
	}
	if err := s.open(s.nodes[0]); err != nil {
		return err
	}
	return s.awaitUndisturbed()
}

// confirmLoneImports asks before the repair of slots that a node imports and their owner does not migrate. A node that starts with keys
// of other nodes' slots marks them so.
func (s *session) confirmLoneImports() error {
	for _, n := range s.masters() {
		var lone slot.Set
		for _, open := range n.Importing {
			if owner := s.ownerOf(open.Slot); owner != nil && !isOpen(owner.Migrating, open.Slot) {
				lone.Add(open.Slot)
			}
		}
		if lone.Len() == 0 {
			continue
		}
		found, err := n.straysIn(&lone)
		if err != nil {
			return err
		}
		if found.keys == 0 {
			continue
		}
		s.warn("*** Node %s has %d keys in slots that nobody migrates to it. %s\n", n.address(), found.keys, eitherKind)
		if !s.Yes && !s.confirm("Let clients see them?") {
			return errors.New("*** Nothing was changed. To discard the keys, run kvorum cluster fix --misplaced delete.")
		}
	}
	return nil
}

// measure returns what each slot costs: its keys, or its part of the memory or of the requests of its
// master, which are divided in proportion to the keys.
func (s *session) measure(by string, masters []*plan.Weighted) (*[slot.Count]float64, error) {
	load := &[slot.Count]float64{}
	for _, m := range masters {
		n := s.byID(m.ID)
		counts, err := n.counts()
		if err != nil {
			return nil, err
		}
		keys := 0.0
		for number := range slot.Count {
			if n.Slots.Has(number) {
				keys += float64(counts[number])
			}
		}
		each := 1.0
		if (by == byBytes || by == byRequests) && keys > 0 {
			info, err := n.status()
			if err != nil {
				return nil, err
			}
			total := info.OpsPerSec
			if by == byBytes {
				total = info.Memory.Dataset
			}
			if by == byBytes && total == 0 {
				return nil, wire.Failf("Node %s does not report its used_memory_dataset.", n.address())
			}
			each = float64(total) / keys
		}
		for number := range slot.Count {
			if n.Slots.Has(number) {
				load[number] = float64(counts[number]) * each
			}
		}
	}
	return load, nil
}

// rebalanceLoad moves slots until keys, memory or requests are divided as the weights say.
func (s *session) rebalanceLoad(op Rebalance, masters []*plan.Weighted) error {
	load, err := s.measure(op.By, masters)
	if err != nil {
		return err
	}
	nodes, weights := make([]*nodetable.Node, len(masters)), make([]float32, len(masters))
	for i, m := range masters {
		nodes[i], weights[i] = m.Node, m.Weight
	}
	moves := plan.Even(nodes, weights, load, op.Threshold)
	if len(moves) == 0 {
		s.warn("*** No rebalancing needed! The %s of all nodes are within the %.2f%% threshold.\n", op.By, op.Threshold)
		return nil
	}
	s.reviewTransfers(s.transfers(moves))
	return s.carryOrShow(s.transfers(moves))
}
