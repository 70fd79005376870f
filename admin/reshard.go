package admin

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/admin/plan"
	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// run moves a number of slots to one master.
func (op Reshard) run(s *session) error {
	if err := s.openAgreed(op.Node); err != nil {
		return err
	}
	if err := s.checkSane(true, "resharding"); err != nil {
		return usageError(err.Error())
	}
	if op.Slots > slot.Count {
		return fmt.Errorf("*** There are only %d slots.", slot.Count)
	}
	for op.Slots == 0 {
		s.printf("How many slots do you want to move (from 1 to %d)? ", slot.Count)
		text, err := s.answer()
		if err != nil {
			return err
		}
		if n, err := strconv.Atoi(text); err == nil && n > 0 && n <= slot.Count {
			op.Slots = n
		}
	}
	to, err := s.receiver(op.To)
	if err != nil {
		return err
	}
	sources, err := s.sources(op.From, to)
	if err != nil {
		return err
	}
	if len(sources) == 0 {
		return usageError("*** No source nodes given, operation aborted.")
	}
	moves := s.showPlan(sources, to, op.Slots)
	if err := s.reviewTransfers(s.transfers(moves)); err != nil {
		return err
	}
	if s.DryRun {
		return nil
	}
	if !s.Yes {
		s.printf("Do you want to proceed with the proposed reshard plan (yes/no)? ")
		if text, err := s.answer(); err != nil || text != "yes" {
			return errFailed
		}
	}
	return s.carry(s.transfers(moves), slotLines)
}

// checkSane checks the cluster, and returns an error if something is wrong.
func (s *session) checkSane(list bool, before string) error {
	if err := s.inspect(list); err != nil && !errors.Is(err, errFailed) {
		return err
	}
	if len(s.problems) > 0 {
		return fmt.Errorf("*** Please fix your cluster problems before %s", before)
	}
	return nil
}

// errTargetIsSource is not the end of a command: the user may name another source.
var errTargetIsSource = errors.New("*** It is not possible to use the target node as source node.")

// master returns the master with an ID. It must not be the target.
func (s *session) master(id string, target *node) (*node, error) {
	n := s.byID(id)
	if n == nil || n.IsReplica() {
		return nil, fmt.Errorf("*** The specified node (%s) is not known or not a master, please retry.", id)
	}
	if n == target {
		return nil, errTargetIsSource
	}
	return n, nil
}

// receiver returns the master that gets slots, as the option or the user says.
func (s *session) receiver(given string) (*node, error) {
	if given != "" {
		return s.master(given, nil)
	}
	for {
		s.printf("What is the receiving node ID? ")
		id, err := s.answer()
		if err != nil {
			return nil, err
		}
		to, err := s.master(id, nil)
		if err == nil {
			return to, nil
		}
		if id != "" {
			s.report(err)
		}
	}
}

// sources returns the masters that give slots, as the option or the user says.
func (s *session) sources(given []string, to *node) ([]*node, error) {
	all := func() []*node {
		return slices.DeleteFunc(s.masters(), func(n *node) bool { return n == to })
	}
	var list []*node
	add := func(id string) error {
		n, err := s.master(id, to)
		if errors.Is(err, errTargetIsSource) {
			s.report(err)
			return nil
		}
		if err == nil && !slices.Contains(list, n) {
			list = append(list, n)
		}
		return err
	}
	if len(given) > 0 {
		for _, id := range given {
			if id == "all" {
				return all(), nil
			}
			if id == "" {
				continue
			}
			if err := add(id); err != nil {
				return nil, err
			}
		}
		return list, nil
	}
	s.printf("Please enter all the source node IDs.\n  Type 'all' to use all the nodes as source nodes for the hash slots.\n" +
		"  Type 'done' once you entered all the source nodes IDs.\n")
	for {
		s.printf("Source node #%d: ", len(list)+1)
		text, err := s.answer()
		switch {
		case err != nil:
			return nil, err
		case text == "done":
			return list, nil
		case text == "all":
			return all(), nil
		}
		if err := add(text); err != nil {
			s.report(err)
		}
	}
}

// showPlan chooses the slots that move, and prints them.
func (s *session) showPlan(sources []*node, to *node, count int) []plan.Move {
	s.printf("\nReady to move %d slots.\n  Source nodes:\n", count)
	from := make([]*nodetable.Node, len(sources))
	for i, n := range sources {
		s.printf("%s\n", n.describe(4))
		from[i] = &n.Node
	}
	s.printf("  Destination node:\n%s\n  Resharding plan:\n", to.describe(4))
	moves := plan.Take(from, &to.Node, count)
	for _, m := range moves {
		s.printf("    Moving slot %d from %s\n", m.Slot, m.From.ID)
	}
	return moves
}

// run gives each master its part of the slots.
func (op Rebalance) run(s *session) error {
	if op.By != "" && !slices.Contains(Measures, op.By) {
		return fmt.Errorf("--by: %q is none of %s", op.By, strings.Join(Measures, ", "))
	}
	if err := s.openAgreed(op.Node); err != nil {
		return err
	}
	masters, weight, err := s.weigh(op)
	if err != nil {
		return err
	}
	if err := s.checkSane(false, "rebalancing"); err != nil {
		return err
	}
	if op.By != "" && op.By != bySlots {
		return s.rebalanceLoad(op, masters)
	}
	if !plan.Balance(masters, float32(op.Threshold)) {
		s.warn("*** No rebalancing needed! All nodes are within the %.2f%% threshold.\n", op.Threshold)
		return nil
	}
	s.step(">>> Rebalancing across %d nodes. Total weight = %.2f\n", len(masters), weight)
	if s.Verbose {
		for _, m := range masters {
			s.printf("%s balance is %d slots\n", m.Address(), m.Balance)
		}
	}
	work := s.chooseSlots(plan.Transfers(masters))
	if err := s.reviewTransfers(work); err != nil {
		return err
	}
	return s.carryOrShow(work)
}

// weigh returns the masters that take part, with their weights.
func (s *session) weigh(op Rebalance) (masters []*plan.Weighted, total float32, err error) {
	weights := map[*node]float32{}
	for _, w := range op.Weights {
		id, value, ok := strings.Cut(w, "=")
		weight, err := strconv.ParseFloat(value, 32)
		if !ok || err != nil || weight < 0 {
			return nil, 0, fmt.Errorf("*** invalid input %s", w)
		}
		at := slices.IndexFunc(s.nodes, func(n *node) bool { return strings.HasPrefix(n.ID, strings.ToLower(id)) })
		if at < 0 { // a replica may have a weight, which counts for nothing
			return nil, 0, fmt.Errorf("*** No such master node %s", id)
		}
		weights[s.nodes[at]] = float32(weight)
	}
	for _, n := range s.masters() {
		if !op.UseEmpty && n.Slots.Len() == 0 {
			continue
		}
		weight, given := weights[n]
		if !given {
			weight = 1
		}
		masters = append(masters, &plan.Weighted{Node: &n.Node, Weight: weight})
		total += weight
	}
	if total == 0 {
		return nil, 0, errors.New("*** All masters have the weight 0: somebody must serve the slots.")
	}
	return masters, total, nil
}

// chooseSlots turns transfers of numbers of slots into transfers of certain slots, which it takes from their sources' sets.
func (s *session) chooseSlots(list []plan.Transfer) (work []*transfer) {
	for _, t := range list {
		moved := s.newTransfer(t.From.ID, t.To.ID)
		for _, m := range plan.Take([]*nodetable.Node{t.From}, t.To, t.Slots) {
			moved.slots = append(moved.slots, m.Slot)
			t.From.Slots.Remove(m.Slot)
		}
		work = append(work, moved)
	}
	return work
}

// carryOrShow carries out transfers, or only shows them.
func (s *session) carryOrShow(work []*transfer) error {
	if !s.Simulate && !s.DryRun {
		return s.carry(work, slotMarks)
	}
	for _, t := range work {
		s.printf("%s%s\n", headLine(t), strings.Repeat("#", len(t.slots)))
	}
	return nil
}
