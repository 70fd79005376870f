package admin

import (
	"cmp"
	"fmt"
	"slices"

	"kvorum/admin/bootstrap"
	"kvorum/admin/plan"
)

// Reshape takes the steps of plan.Reshape, for kvorum host and for the chart. It keeps no state.
type Reshape struct {
	*bootstrap.Cluster
	Goal  plan.Reshape // Next fills in Nodes and Slots
	Entry string       // the node from which operations start

	// Promote replaces a leaving master. Only an Exact goal needs it: a host is vacated by Spread.
	Promote func(successor, master *bootstrap.Member) error
}

// Next takes the next step and returns bootstrap.ErrChanged, or returns the step as an operation, for the caller to run with its own
// options. Any other error says what to wait for. Both results are nil at the goal. The members must know each other, and agree.
func (r Reshape) Next(s *bootstrap.Survey) (Operation, error) {
	r.Goal.Nodes, r.Goal.Slots = bootstrap.Placement(s.Members), map[string]int{}
	for _, m := range s.Serving() {
		r.Goal.Slots[m.ID] = m.Slots.Len()
	}
	step, err := r.Goal.Next()
	switch {
	case err != nil:
		return nil, err
	case step.Drain != nil:
		return Drain{Node: r.Entry, IDs: step.Drain}, nil
	case step.Reset != "":
		return nil, r.Change(s.ByID(step.Reset), "stops being a replica, to become a master", "CLUSTER", "RESET", "SOFT")
	case step.Share != nil:
		if err := r.awaitsNewShard(s, step.Share); err != nil {
			return nil, err
		}
		op := Rebalance{Node: r.Entry, UseEmpty: true, Threshold: 0.01}
		for _, m := range s.Members {
			if m.Unassigned() && !slices.Contains(step.Share, m.ID) {
				op.Weights = append(op.Weights, m.ID+"=0")
			}
		}
		return op, nil
	case step.Move != nil:
		return nil, r.move(s, s.ByID(step.Move.Replica), s.ByID(step.Move.To))
	}

	switch err := r.synced(s.Members); {
	case err != nil || step.Done():
		return nil, err
	case step.Delete != "":
		return DelNode{Node: r.Entry, ID: step.Delete}, nil
	case !r.Goal.Exact:
		return Spread{Node: r.Entry, Avoid: step.Vacate}, nil
	}
	master := s.ByID(step.Vacate)
	successor := master.Successor(slices.DeleteFunc(s.ReplicasOf(step.Vacate), r.leaves))
	if successor == nil {
		return nil, fmt.Errorf("no replica can take the place of %s", master.Name)
	}
	return nil, cmp.Or(r.Promote(successor, master), bootstrap.ErrChanged)
}

func (r Reshape) leaves(m *bootstrap.Member) bool { return slices.Contains(r.Goal.Leaving, m.ID) }

// synced names a staying replica that lacks its data.
func (r Reshape) synced(members []*bootstrap.Member) error {
	for _, m := range members {
		if r.Goal.Exact && m.IsReplica() && !m.Info.Link.Up && !r.leaves(m) { // kvorum host awaits each resync itself
			return fmt.Errorf("%s gets the data of its master", m.Name)
		}
	}
	return nil
}

// awaitsNewShard names one of some masters that has no slots yet, and whose replicas could not protect them.
func (r Reshape) awaitsNewShard(s *bootstrap.Survey, masters []string) error {
	for _, id := range masters {
		if m := s.ByID(id); m.Unassigned() {
			if err := plan.CheckNewShard(m.Name, m.Info, r.Goal.Copies-1); err != nil {
				return err
			}
		}
	}
	return nil
}

// move makes m a replica of master. A refused move is planned anew: a master whose last replica has left holds an election, and a
// drained one deletes keys.
func (r Reshape) move(s *bootstrap.Survey, m, master *bootstrap.Member) error {
	if err := r.synced(s.ReplicasOf(m.MasterID)); err != nil && m.Info.Link.Up { // the plan has counted them as copies
		return err
	}
	if r.Goal.Exact {
		target := examineShard(s.Shard(master))
		target.Slots = master.Slots.Len()
		r.Warn(plan.NewReplica(examineShard(s.Shard(m)), target, true))
	}
	return r.Follow(m, master)
}
