package admin

import (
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

// finishMoves ends the moves of slots that an earlier command has begun. A slot that a node imports and its owner does not migrate is
// no such move: a node that starts with keys of other nodes' slots marks them so.
func (s *session) finishMoves() error {
	open := s.openSlots()
	found, err := s.findMisplaced(importedSlots)
	if err != nil {
		return err
	}
	refusal := s.reviewMisplaced(found)
	if refusal != nil {
		open = withoutSlotsOf(found, open)
	}
	for _, number := range open {
		if err := s.fixOpen(number); err != nil {
			return err
		}
	}
	if len(open) == 0 || refusal != nil {
		return refusal
	}
	if err := s.open(s.nodes[0]); err != nil {
		return err
	}
	return s.awaitUndisturbed()
}

func importedSlots(n *node) *slot.Set {
	slots := &slot.Set{}
	for _, open := range n.Importing {
		slots.Add(open.Slot)
	}
	return slots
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
	if err := s.reviewTransfers(s.transfers(moves)); err != nil {
		return err
	}
	return s.carryOrShow(s.transfers(moves))
}
