package manager

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
	"kvorum/programs/manager/plan"
)

// reshard is the command of this name: it moves a number of slots to one master.
func (s *session) reshard(words []string) error {
	if err := s.openAgreed(words...); err != nil {
		return err
	}
	if err := s.mustBeSane(true, "resharding"); err != nil {
		return usageError(err.Error())
	}
	if s.slots > slot.Count {
		return fmt.Errorf("*** There are only %d slots.", slot.Count)
	}
	for s.slots == 0 {
		s.printf("How many slots do you want to move (from 1 to %d)? ", slot.Count)
		text, err := s.answer()
		if err != nil {
			return err
		}
		if n, err := strconv.Atoi(text); err == nil && n > 0 && n <= slot.Count {
			s.slots = n
		}
	}
	to, err := s.receiver()
	if err != nil {
		return err
	}
	sources, err := s.sources(to)
	if err != nil {
		return err
	}
	if len(sources) == 0 {
		return usageError("*** No source nodes given, operation aborted.")
	}
	moves := s.showPlan(sources, to)
	if s.dryRun {
		for _, t := range s.transfers(moves) {
			s.foresee(Migrate, t.from, t.to, t.slots...)
		}
		return nil
	}
	if !s.yes {
		s.printf("Do you want to proceed with the proposed reshard plan (yes/no)? ")
		if text, err := s.answer(); err != nil || text != "yes" {
			return errFailed
		}
	}
	return s.carry(s.transfers(moves), slotLines)
}

// mustBeSane checks the cluster, and returns an error if something is wrong.
func (s *session) mustBeSane(list bool, before string) error {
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
func (s *session) receiver() (*node, error) {
	if s.to != "" {
		return s.master(s.to, nil)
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
func (s *session) sources(to *node) ([]*node, error) {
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
	if s.from != "" {
		for id := range strings.SplitSeq(s.from, ",") {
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
func (s *session) showPlan(sources []*node, to *node) []plan.Move {
	s.printf("\nReady to move %d slots.\n  Source nodes:\n", s.slots)
	from := make([]*nodetable.Node, len(sources))
	for i, n := range sources {
		s.printf("%s\n", n.describe(4))
		from[i] = &n.Node
	}
	s.printf("  Destination node:\n%s\n  Resharding plan:\n", to.describe(4))
	moves := plan.Take(from, &to.Node, s.slots)
	for _, m := range moves {
		s.printf("    Moving slot %d from %s\n", m.Slot, m.From.ID)
	}
	return moves
}

// rebalance is the command of this name: it gives each master its part of the slots.
func (s *session) rebalance(words []string) error {
	if err := s.openAgreed(words...); err != nil {
		return err
	}
	masters, weight, err := s.weigh()
	if err != nil {
		return err
	}
	if err := s.mustBeSane(false, "rebalancing"); err != nil {
		return err
	}
	if s.by != "" && s.by != bySlots {
		return s.rebalanceLoad(masters)
	}
	if !plan.Balance(masters, float32(s.threshold)) {
		s.warn("*** No rebalancing needed! All nodes are within the %.2f%% threshold.\n", s.threshold)
		return nil
	}
	s.step(">>> Rebalancing across %d nodes. Total weight = %.2f\n", len(masters), weight)
	if s.verbose {
		for _, m := range masters {
			s.printf("%s balance is %d slots\n", m.Address(), m.Balance)
		}
	}
	return s.carryOrShow(s.chooseSlots(plan.Transfers(masters)))
}

// weigh returns the masters that take part, with their weights.
func (s *session) weigh() (masters []*plan.Weighted, total float32, err error) {
	weights := map[*node]float32{}
	for _, w := range s.weights {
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
		if !s.empty && n.Slots.Len() == 0 {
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
	if !s.simulate && !s.dryRun {
		return s.carry(work, slotMarks)
	}
	for _, t := range work {
		s.foresee(Migrate, t.from, t.to, t.slots...)
		s.printf("%s%s\n", headLine(t), strings.Repeat("#", len(t.slots)))
	}
	return nil
}
