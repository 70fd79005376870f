package admin

import (
	"fmt"
	"strconv"

	"kvorum/admin/plan"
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
		if field := map[string]string{byBytes: "used_memory_dataset", byRequests: "instantaneous_ops_per_sec"}[by]; field != "" && keys > 0 {
			text, err := n.info(field)
			if err != nil {
				return nil, err
			}
			total, err := strconv.ParseFloat(text, 64)
			if err != nil {
				return nil, fmt.Errorf("[ERR] Node %s does not report its %s.", n.address(), field)
			}
			each = total / keys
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
	return s.carryOrShow(s.transfers(moves))
}
