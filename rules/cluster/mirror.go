package cluster

import (
	"errors"
	"slices"

	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
)

// What CLUSTER SETSLOT says, on the replicas of the node that got the command. A master sends the command in its
// stream, in front of the keys that move. So a replica that takes the place of its master knows which slots are
// moving, and sends clients on to the keys that have left.
//
// COMPAT: cluster-open-slots: replicas of Redis 7.2 do not know this.

// SlotState is what CLUSTER SETSLOT says of a slot.
type SlotState uint8

// The states of a slot.
const (
	SlotMigrates SlotState = iota // keys of the slot are moving to another node
	SlotImports                   // keys of the slot are coming from another node
	SlotStable                    // keys of the slot stay where they are
	SlotOwned                     // a node serves it from now on
)

// Mirror notes what the master of this replica was told of a slot. id names the other node, if there is one. hasKeys
// says whether this server has keys of the slot.
func (m *Machine) Mirror(s int, state SlotState, id []byte, hasKeys bool) error {
	if m.self.is(bus.Master) && m.server.Recovering { // this node's own past, whose outcome nodes.conf has
		return nil
	}
	if m.self.is(bus.Master) {
		return errors.New("The command belongs to the replication stream of a master that this node does not follow any more")
	}
	if state == SlotStable {
		m.slots.endMove(s)
		m.changed(doState)
		return nil
	}
	// The stream and the bus are not in order, so after a failover the other node may count as a replica here. If it
	// really is one, redirectMoves finds its master.
	n := m.Find(id)
	switch {
	case n == nil:
		return unknownNode(id)
	case state == SlotMigrates:
		m.slots.migrating[s] = n
	case state == SlotImports:
		m.slots.importing[s] = n
	case n.is(bus.Replica): // the bus will tell the owner
		return nil
	default:
		if !hasKeys {
			delete(m.slots.migrating, s)
		}
		if n == m.self.master {
			delete(m.slots.importing, s)
		}
		m.assign(s, n)
	}
	m.changed(doState)
	return nil
}

// ForgetMoves makes a replica forget which slots are moving: it has got all data of its master, which tells it
// anew.
func (m *Machine) ForgetMoves() {
	if m.self.is(bus.Replica) && len(m.slots.migrating)+len(m.slots.importing) > 0 {
		m.slots.endMoves()
		m.changed(doState)
	}
}

// keepMoves keeps the moves of a master's slots that are not over. A move is over if its slot has changed hands.
func (o *ownership) keepMoves(master *Node) {
	for s := range o.migrating {
		if o.owner[s] != master {
			delete(o.migrating, s)
		}
	}
	for s := range o.importing {
		if o.owner[s] == master {
			delete(o.importing, s)
		}
	}
}

// mayClaim reports whether a master may claim a slot. If the slot is on its way to this node, only a master may that
// has taken the place of the one from which the slot comes. If it is on its way to the master of this replica, that one
// may, too.
func (m *Machine) mayClaim(master *Node, s int) bool {
	from := m.slots.importing[s]
	return from == nil || from.Shard == master.Shard || master == m.self.master || m.endsImport(master, s)
}

// endsImport reports whether a claim shows that the master which this node has replaced had finished the import of a slot. This node
// has missed the end. If it kept its copies of the keys as an import, a repair would bring back those that clients delete at the owner.
func (m *Machine) endsImport(master *Node, s int) bool {
	return m.slots.importing[s] != nil && m.self.is(bus.Master) && master.Shard == m.self.Shard && !m.server.Group.InGroup && m.slots.isFree(s)
}

// redirectMoves has moves of slots go on with a master that has taken the place of the other side. A master without slots
// has done so only if the other one is gone: nothing else says which of the two is the newer one.
func (m *Machine) redirectMoves(master *Node) {
	for _, moves := range []map[int]*Node{m.slots.migrating, m.slots.importing} {
		for s, other := range moves {
			replaced := other.is(bus.Replica) || other.slotCount == 0 && (master.slotCount > 0 || other.IsDown())
			if other != master && other.Shard == master.Shard && replaced {
				m.log(logx.LevelNotice, "The migration of slot %d continues with %s, which has replaced %s", s, master.describe(), other.ID)
				moves[s] = master
				m.changed(doState)
			}
		}
	}
}

// handOverMoves has moves of slots go on with the master that is left in the shard of a node that is forgotten. That master has the
// keys that have moved, and may have replaced the node a moment ago.
func (m *Machine) handOverMoves(gone *Node) {
	i := slices.IndexFunc(m.list, func(n *Node) bool {
		return n != gone && n.Shard == gone.Shard && n.Shard != m.self.Shard && n.is(bus.Master) && n.slotCount == 0 && !n.IsDown()
	})
	if i < 0 {
		return
	}
	for _, moves := range []map[int]*Node{m.slots.migrating, m.slots.importing} {
		for s, other := range moves {
			if other == gone {
				m.log(logx.LevelNotice, "The migration of slot %d continues with %s, which has replaced %s", s, m.list[i].describe(), gone.ID)
				moves[s] = m.list[i]
			}
		}
	}
}

// warnOfClosedSlots logs that a member of a group gives up the migrations to a node that it forgets.
func (m *Machine) warnOfClosedSlots(gone *Node) {
	closed := 0
	for _, target := range m.slots.migrating {
		if target == gone {
			closed++
		}
	}
	if closed > 0 && m.server.Group.InGroup {
		m.log(logx.LevelWarning, "Forgetting node %s ends the migration of %d slots to it. Clients no longer see keys that have moved there, "+
			"despite min-sync-replicas.", gone.describe(), closed)
	}
}
