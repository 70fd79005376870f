package nodetable

import (
	"errors"
	"fmt"
	"slices"

	"kvorum/base/slot"
)

// Table is the reply of one node to CLUSTER NODES.
type Table []Node

// Myself returns the line of the node that was asked, or nil.
func (t Table) Myself() *Node {
	return t.find(func(n *Node) bool { return n.Is("myself") })
}

// Others returns the lines of all nodes but the one that was asked.
func (t Table) Others() Table {
	return slices.DeleteFunc(slices.Clone(t), func(n Node) bool { return n.Is("myself") })
}

// Known returns the lines of all nodes but those whose handshake has not ended.
func (t Table) Known() Table {
	return slices.DeleteFunc(slices.Clone(t), func(n Node) bool { return n.Is("handshake") })
}

// Covered returns the slots that have a master.
func (t Table) Covered() (all slot.Set) {
	for i := range t {
		all.AddAll(&t[i].Slots)
	}
	return all
}

// ByID returns the line of a node, or nil. A node whose handshake has not ended does not count.
func (t Table) ByID(id string) *Node {
	return t.find(func(n *Node) bool { return n.ID == id && !n.Is("handshake") })
}

func (t Table) find(match func(*Node) bool) *Node {
	for i := range t {
		if match(&t[i]) {
			return &t[i]
		}
	}
	return nil
}

// The functions below compare the tables of several nodes. They return nil, or the first thing that has not converged yet.

// Acquainted checks that each node knows all the others.
func Acquainted(tables []Table) error {
	return eachPair(tables, func(_, _, _ *Node) error { return nil })
}

// AgreeOnSlots checks that all nodes name the same owner for each slot.
func AgreeOnSlots(tables []Table) error {
	signatures := make([]string, len(tables))
	for i, t := range tables {
		signatures[i] = Signature(t)
	}
	if len(slices.Compact(signatures)) > 1 {
		return errors.New("the nodes disagree on the owners of slots")
	}
	return nil
}

// Agree checks what Acquainted and AgreeOnSlots check, and that each node knows the master of each of the others.
func Agree(tables []Table) error {
	err := eachPair(tables, func(observer, own, seen *Node) error {
		if seen.MasterID != own.MasterID {
			return fmt.Errorf("%s does not know the role of %s", observer.Address(), own.Address())
		}
		return nil
	})
	if err != nil {
		return err
	}
	return AgreeOnSlots(tables)
}

// AgreeOnEpochs checks that each node knows the config epoch of each master with slots, and that no other master has the same one.
// Until then such a master may yet raise its epoch, and so win back the slots that a CLUSTER FAILOVER TAKEOVER has taken from it.
func AgreeOnEpochs(tables []Table) error {
	return eachPair(tables, func(observer, own, seen *Node) error {
		switch {
		case own.Slots.Len() == 0:
		case seen.Epoch != own.Epoch:
			return fmt.Errorf("%s does not know the config epoch of %s", observer.Address(), own.Address())
		case observer.ID != own.ID && !observer.IsReplica() && observer.Epoch == own.Epoch:
			return fmt.Errorf("%s and %s have the same config epoch", observer.Address(), own.Address())
		}
		return nil
	})
}

// eachPair calls check with what a node says about itself, and what an observer says about it.
func eachPair(tables []Table, check func(observer, own, seen *Node) error) error {
	selves := make([]*Node, len(tables))
	for i, t := range tables {
		selves[i] = t.Myself()
		if selves[i] == nil {
			return errors.New("a node does not name itself in CLUSTER NODES")
		}
	}
	for i, t := range tables {
		for _, own := range selves {
			seen := t.ByID(own.ID)
			if seen == nil {
				return fmt.Errorf("%s does not know %s", selves[i].Address(), own.Address())
			}
			if err := check(selves[i], own, seen); err != nil {
				return err
			}
		}
	}
	return nil
}
