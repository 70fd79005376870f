package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"kvorum/admin/plan"
	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
	"kvorum/rules/placement"
)

// place takes one step towards the places of some members. It returns nil if they are there.
func (c *Cluster) place(s *Survey, members []*Member) error {
	unassigned := all(members, (*Member).Unassigned)
	if len(unassigned) > 0 {
		if err := c.found(s); err != nil {
			return err
		}
	}
	if err := c.Meet(s, members); err != nil {
		return err
	}
	if err := c.replace(s, members); err != nil || len(unassigned) == 0 {
		return err
	}
	return c.assign(s, unassigned)
}

// layout returns the layout of a new cluster. All nodes must have answered.
func (c *Cluster) layout(s *Survey) *plan.Layout {
	if c.Layout != nil {
		return c.Layout
	}
	// Roles and replication links change while the cluster forms, and must not change its layout.
	var empty placement.Cluster
	for _, n := range Placement(s.Members) {
		empty = append(empty, placement.Node{Host: n.Host, Zone: n.Zone})
	}
	l := plan.New(empty, c.Replicas)
	l.Spread()
	return l
}

// found gives the masters of a new cluster their slots, or those that an interrupted call has left out. It returns nil if there is a
// cluster to join.
func (c *Cluster) found(s *Survey) error {
	covered := s.covered()
	switch {
	case !c.Create && covered.Len() == 0:
		return errors.New("no node has slots, and the nodes are not to form a cluster by themselves")
	case !c.Create || covered.Len() == slot.Count:
		return nil
	case s.Silent != nil:
		return s.Silent
	}
	shares := c.layout(s).Masters
	for _, m := range s.Members {
		hasShare := slices.ContainsFunc(shares, func(share plan.Share) bool { return share.Slots() == m.Slots })
		switch same := s.ByID(m.ID); {
		case same != m:
			return fmt.Errorf("%s and %s are the same node", same.Name, m.Name)
		case hasShare || m.IsReplica():
		case m.Slots.Len() > 0 && len(m.Table) > 1:
			return nil // an operator's cluster, with unserved slots
		case m.Slots.Len() > 0 || m.Info.Keys() > 0:
			return fmt.Errorf("%s has keys or slots already, and a new cluster needs empty nodes", m.Name)
		}
	}

	for i, m := range s.Members {
		// A node that has an epoch or knows others refuses: nodes resolve equal epochs by themselves.
		_, _ = m.Conn.Do("CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
	}
	var result error
	for _, share := range shares {
		// The planned master is taken if nodes have moved to other hosts since the first ones got their slots.
		m := first(append([]*Member{s.Members[share.Node]}, s.Members...), (*Member).Unassigned)
		if m == nil || covered.Next(share.First) <= share.Last {
			continue
		}
		m.Slots = share.Slots()
		result = c.Change(m, fmt.Sprintf("takes the slots %d to %d of a new cluster", share.First, share.Last), addSlots(&m.Slots)...)
		if result != ErrChanged {
			break
		}
	}
	return result
}

// addSlots returns the command that gives a node slots. Redis before 7 has no ADDSLOTSRANGE.
func addSlots(slots *slot.Set) []string {
	words := []string{"CLUSTER", "ADDSLOTS"}
	for number := slots.Next(0); number < slot.Count; number = slots.Next(number + 1) {
		words = append(words, strconv.Itoa(number))
	}
	return words
}

// assign makes unassigned members replicas. One that no shard needs stays a master without slots.
func (c *Cluster) assign(s *Survey, members []*Member) (result error) {
	if slices.ContainsFunc(members, func(m *Member) bool { return m.Covered() < slot.Count }) {
		return errors.New("some slots have no master yet")
	}
	if c.Create && s.missesNewNode() {
		return s.Silent // a layout without that node may leave it only the shard on its own host
	}
	masters := c.planned(s)
	if masters == nil {
		masters = c.needed(s, all(s.Members, (*Member).Unassigned)) // callers that run at once come to the same result
	}
	if !slices.ContainsFunc(members, func(m *Member) bool { return masters[m] != nil }) {
		masters = c.needed(s, members) // the others may have no caller
	}
	for _, m := range members {
		if masters[m] == nil {
			continue
		}
		result = c.Follow(m, masters[m])
		if result != ErrChanged {
			break
		}
	}
	if result != nil {
		return result
	}
	return s.mayNeed(members[0])
}

// missesNewNode reports whether the cluster has no keys yet, and the nodes that have not answered are only slow: the members reach them.
func (s *Survey) missesNewNode() bool {
	if s.Silent == nil || errors.Is(s.Silent, errNotActive) {
		return false
	}
	hasKeys := slices.ContainsFunc(s.Members, func(m *Member) bool { return m.Info.Keys() > 0 })
	absent := s.Absent()
	anyDown := slices.ContainsFunc(absent, func(n nodetable.Node) bool { return !n.Connected || failed(&n) })
	return !hasKeys && len(absent) > 0 && !anyDown
}

// Follow makes a member the replica of another. It returns ErrChanged if that succeeds.
func (c *Cluster) Follow(m, master *Member) error {
	return c.Change(m, "becomes a replica of "+master.Name, "CLUSTER", "REPLICATE", master.ID)
}

// planned returns the master of each replica in the layout of a new cluster; nil if the cluster has another layout.
func (c *Cluster) planned(s *Survey) map[*Member]*Member {
	if s.Silent != nil || !c.Create {
		return nil
	}
	l := c.layout(s)
	if slices.ContainsFunc(l.Masters, func(share plan.Share) bool { return s.Members[share.Node].Slots != share.Slots() }) {
		return nil
	}
	masters := map[*Member]*Member{}
	for _, f := range l.Follow {
		replica, master := s.Members[f.Replica], s.Members[f.Master]
		if !replica.Unassigned() && replica.MasterID != master.ID {
			return nil
		}
		masters[replica] = master
	}
	return masters
}

// needed distributes unassigned members over the masters that have fewer replicas than they should.
func (c *Cluster) needed(s *Survey, members []*Member) map[*Member]*Member {
	sites := Placement(s.Members)
	for _, n := range s.Absent() {
		if !c.isLost(s, &n) {
			sites = append(sites, placement.Node{ID: n.ID, MasterID: n.MasterID, Down: true})
		}
	}
	masters := map[*Member]*Member{}
	chosen := plan.Assign(sites, IDs(members), IDs(s.Serving()), c.Replicas)
	for _, m := range members {
		master, own := chosen[m.ID], sites.ByID(m.ID)
		isNeighbor := func(n placement.Node) bool { return n.Host == own.Host && cmp.Or(n.MasterID, n.ID) == master }
		if master == "" || c.DistinctHosts && slices.ContainsFunc(sites, isNeighbor) {
			continue
		}
		masters[m] = s.ByID(master)
		own.MasterID = master
	}
	return masters
}

// mayNeed returns an error while a shard may yet turn out to need the unassigned member m.
func (s *Survey) mayNeed(m *Member) error {
	for _, n := range m.Table {
		owner := s.ByID(n.ID)
		silent, answeredTooEarly := owner == nil && s.Silent != nil, owner != nil && owner.Slots.Len() == 0
		if n.Slots.Len() > 0 && (silent || answeredTooEarly) {
			return cmp.Or(s.Silent, errors.New("a master has not answered with its slots, and may lack a replica"))
		}
	}
	for _, n := range s.Absent() {
		if !n.Connected && !failed(&n) {
			return fmt.Errorf("the cluster has not decided whether the node %s has failed", n.ID)
		}
	}
	return nil
}
