package admin

import (
	"slices"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/client/topology/nodetable"
)

// run gives all slots of some masters to the others. No slot moves twice.
func (op Drain) run(s *session) error {
	if err := s.openAgreed(op.Node); err != nil {
		return err
	}
	var drained []*node
	for _, id := range op.IDs {
		n, err := s.master(id, nil)
		if err != nil {
			return err
		}
		if !slices.Contains(drained, n) {
			drained = append(drained, n)
		}
	}
	if err := s.checkSane(false, "draining"); err != nil {
		return err
	}
	var others []*nodetable.Node
	for _, m := range s.masters() {
		if !slices.Contains(drained, m) && m.Slots.Len() > 0 {
			others = append(others, &m.Node)
		}
	}
	if len(others) == 0 {
		return wire.Failf("No other master serves slots.")
	}
	// All plans are made first: after a failover, the nodes of now do not stand for their shards any more.
	plans := make([][]*transfer, len(drained))
	for i, from := range drained {
		plans[i] = s.chooseSlots(plan.Drain(&from.Node, others))
		for _, t := range plans[i] { // the next plan begins with the slots that the others will have
			for _, number := range t.slots {
				t.to.Slots.Add(number)
			}
		}
	}
	if err := s.reviewTransfers(slices.Concat(plans...)); err != nil {
		return err
	}
	for i, from := range drained {
		if err := s.carryOrShow(plans[i]); err != nil {
			return err
		}
		if s.lossy {
			s.warn("[WARNING] Node %s has no slots, but keys may be missing.\n", from.address())
		} else if !s.DryRun {
			s.good("[OK] Node %s has no slots.\n", from.address())
		}
	}
	return nil
}
