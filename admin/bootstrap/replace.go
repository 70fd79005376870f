package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/plan"
	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

// succeeds reports whether m has the host name and the bus port of an absent node. The cluster erases the port of a node at whose
// address another one has answered.
func (m *Member) succeeds(n *nodetable.Node) bool {
	return m.Hostname == n.Hostname && (n.BusPort == 0 || n.BusPort == m.BusPort)
}

// isLost reports whether a member has taken the place of an absent node, which so never comes back.
func (c *Cluster) isLost(s *Survey, n *nodetable.Node) bool {
	if n.Hostname != "" {
		return slices.ContainsFunc(s.Members, func(m *Member) bool { return m.succeeds(n) })
	}
	// A node without a name is none of the listed ones if all have answered. But an operator may have added it.
	hasSuccessor := c.Announced || n.Is("noaddr") || slices.ContainsFunc(s.Members, (*Member).Unassigned)
	return s.Silent == nil && failed(n) && hasSuccessor
}

// replace deals with the lost predecessors of some members: their slots get a master, and then all nodes forget them. It returns
// nil if none is left.
func (c *Cluster) replace(s *Survey, members []*Member) error {
	for _, lost := range s.Absent() {
		successors := all(members, func(m *Member) bool { return lost.Hostname == "" || m.succeeds(&lost) })
		if !c.Repair || len(successors) == 0 || !c.isLost(s, &lost) {
			continue
		}
		if orphans := s.orphans(&lost); orphans.Len() > 0 {
			empty := first(successors, (*Member).Unassigned)
			if empty == nil && lost.Hostname == "" {
				continue // the node without a name was that of another host
			}
			return c.inherit(s, cmp.Or(empty, successors[0]), &lost, &orphans)
		}
		if lost.Slots.Len() > 0 || len(s.ReplicasOf(lost.ID)) > 0 {
			return fmt.Errorf("some nodes still take the lost node %s for a master", lost.ID)
		}
		c.Forget(s, lost.ID)
	}
	return nil
}

// orphans returns the slots of an absent node that no member serves.
func (s *Survey) orphans(n *nodetable.Node) slot.Set {
	left := n.Slots
	for _, m := range s.Serving() {
		for number := m.Slots.Next(0); number < slot.Count; number = m.Slots.Next(number + 1) {
			left.Remove(number)
		}
	}
	return left
}

var errOnlyStandby = errors.New("only the standby site may still have the keys")

// inherit finds a master for the slots of a lost node: its replica with the most data, else its successor m. The other
// masters need not agree, as a majority of them may be lost, too.
func (c *Cluster) inherit(s *Survey, m *Member, lost *nodetable.Node, slots *slot.Set) error {
	if best := Choose(plan.Forced, s.ReplicasOf(lost.ID)); best != nil {
		return c.Change(best, "takes the place of its master, whose volume is lost", "CLUSTER", "FAILOVER", "TAKEOVER")
	}
	if s.Silent != nil {
		return fmt.Errorf("another node may have the keys that %s has lost, and %w", m.Name, s.Silent)
	}
	for _, n := range s.Absent() {
		if n.MasterID == lost.ID && !failed(&n) {
			return fmt.Errorf("the replica %s, which is not listed, may have the keys that %s has lost", n.ID, m.Name)
		}
	}
	for _, n := range s.absent() {
		if n.MasterID == lost.ID && s.isStandby(n) {
			return fmt.Errorf("%w that %s has lost. Run kvorum cluster site promote there. To serve the slots empty instead, "+
				"CLUSTER FORGET the standby %s", errOnlyStandby, m.Name, n.ID)
		}
	}
	if m.IsReplica() {
		return fmt.Errorf("nobody serves the slots of the lost node %s: kvorum cluster fix gives them to other masters", lost.ID)
	}
	_, _ = m.Conn.Do("CLUSTER", "FORGET", lost.ID) // a new node seldom knows its predecessor
	if _, err := m.Conn.Do(addSlots(slots)...); err != nil {
		return err
	}
	ranges := strings.NewReplacer("[", "", "]", "").Replace(nodetable.SlotText(slots))
	c.Logf("WARNING: %s serves the slots %s without their keys, because no replica has them. See kvorum backup restore --slots.", m.Name, ranges)
	if c.Emptied != nil {
		c.Emptied(m.Name, ranges)
	}
	_, err := m.Conn.Do("CLUSTER", "BUMPEPOCH")
	return cmp.Or(err, ErrChanged)
}

// Forget has all members forget the node with an ID.
func (c *Cluster) Forget(s *Survey, id string) {
	c.Logf("The cluster forgets the node %s, which no longer exists.", id)
	for _, m := range s.Members {
		_, _ = m.Conn.Do("CLUSTER", "FORGET", id) // another node may have told this one already
	}
}
