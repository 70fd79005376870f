package cluster

import (
	"bytes"
	"kvorum/rules/machine"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// noSlots are the slots of all nodes that serve none: a large cluster has many of these. Nobody changes noSlots.
var noSlots slot.Set

// ownership is who serves which slots, and which ones are on their way to another node key by key.
type ownership struct {
	owner     [slot.Count]*Node // master that serves each slot; nil: the slot has none
	released  slot.Set          // slots that their owner has stopped claiming, and that nobody else has claimed yet
	moved     slot.Set          // slots whose owner, or what clients see of its shard, has changed since the last View
	migrating map[int]*Node     // own slots, or slots of the master, whose keys are moving to another node
	importing map[int]*Node     // slots whose keys are coming from another node
}

// assign gives a slot to a node, nil for nobody.
func (o *ownership) assign(s int, n *Node) {
	if was := o.owner[s]; was != nil {
		was.slots.Remove(s)
		was.slotCount--
		if was.slotCount == 0 {
			was.slots = &noSlots
		}
	}
	o.owner[s] = n
	o.moved.Add(s)
	o.released.Remove(s)
	if n == nil {
		return
	}
	if n.slotCount == 0 {
		n.slots = new(slot.Set)
	}
	n.slots.Add(s)
	n.slotCount++
}

// reshow has the next View describe the slots of a node anew.
func (o *ownership) reshow(n *Node) {
	if n.slotCount > 0 {
		o.moved.AddAll(n.slots)
	}
}

// isFree reports whether anybody may claim a slot, whatever the epoch.
func (o *ownership) isFree(s int) bool { return o.owner[s] == nil || o.released.Has(s) }

// outdated returns the first slot that a node claims although another one serves it under a newer epoch, or
// slot.Count.
func (o *ownership) outdated(n *Node, epoch uint64, claims *slot.Set) int {
	s := claims.Next(0)
	for s < slot.Count && (o.owner[s] == n || o.isFree(s) || o.owner[s].ConfigEpoch <= epoch) {
		s = claims.Next(s + 1)
	}
	return s
}

// endMove ends the move of a slot, whether its keys are leaving or coming.
func (o *ownership) endMove(s int) {
	delete(o.importing, s)
	delete(o.migrating, s)
}

// endMoves ends the moves of all slots.
func (o *ownership) endMoves() {
	clear(o.migrating)
	clear(o.importing)
}

// endMovesWith ends the moves to and from a node.
func (o *ownership) endMovesWith(n *Node) {
	for _, moves := range []map[int]*Node{o.importing, o.migrating} {
		for s, other := range moves {
			if other == n {
				delete(moves, s)
			}
		}
	}
}

// assign gives a slot to a node, nil for nobody, and has commands see it.
func (m *Machine) assign(s int, n *Node) {
	m.slots.assign(s, n)
	m.dirty = true
	if n != nil && n.slotCount == 1 && m.anyReplicas() {
		n.Flags |= bus.MigrateTo // a new master may get replicas of others, unless there are none at all
	}
}

func (m *Machine) anyReplicas() bool {
	for _, n := range m.list {
		if len(n.replicas) > 0 {
			return true
		}
	}
	return false
}

// releaseAll takes all slots from a node.
func (m *Machine) releaseAll(n *Node) {
	for s := n.slots.Next(0); s < slot.Count; s = n.slots.Next(s + 1) {
		m.assign(s, nil)
	}
}

// claim gives a master the slots that it claims, except those that a newer epoch has given to
// somebody else. If this leaves the leader of this node without slots, this node follows the new
// owner. A master that keeps others deletes the keys of the slots that it has lost, where the new owner has them.
//
// COMPAT: cluster-claimed: Redis deletes all keys of the lost slots, also those that are nowhere else.
func (m *Machine) claim(n *Node, epoch uint64, claims *slot.Set) {
	if n == m.self {
		m.log(logx.LevelNotice, "Discarding UPDATE message about myself.")
		return
	}
	leader := m.self.leader()
	lost, copies, claimed := new(slot.Set), noSlots, 0
	for s := claims.Next(0); s < slot.Count; s = claims.Next(s + 1) {
		claimed++
		if m.slots.owner[s] == n {
			m.slots.released.Remove(s)
			continue
		}
		if !m.mayClaim(n, s) || !m.slots.isFree(s) && m.slots.owner[s].ConfigEpoch >= epoch {
			continue
		}
		if m.slots.owner[s] == leader {
			lost.Add(s)
		} else if m.endsImport(n, s) {
			delete(m.slots.importing, s)
			copies.Add(s)
		}
		if m.slots.owner[s] != nil && m.slots.owner[s] == n.successor {
			n.successor = nil // n has taken its slots back
		}
		if n.Shard == m.self.Shard {
			m.noteGain(s)
		}
		m.assign(s, n)
		m.changed(doState)
	}
	for s := n.slots.Next(0); s < slot.Count; s = n.slots.Next(s + 1) {
		if !claims.Has(s) {
			m.slots.released.Add(s) // nobody else has claimed the slot yet; n still knows where its keys are
		}
	}
	m.redirectMoves(n)
	if copies != noSlots {
		m.act(DataAction{Kind: DeleteLost, Slots: new(copies)})
	}
	if *lost == noSlots {
		return
	}
	switch successor := m.successorInGroup(n); {
	case successor != nil:
		m.log(logx.LevelNotice, "Configuration change detected. Reconfiguring myself as a replica of %s", successor.describe())
		m.follow(successor)
	case leader.slotCount == 0 && (m.settings.MovesReplicas || claimed == lost.Len()) && !m.hasOnlyCopies(n):
		m.log(logx.LevelNotice, "Configuration change detected. Reconfiguring myself as a replica of %s", n.describe())
		m.follow(n)
	case leader == m.self:
		m.act(DataAction{Kind: DeleteLost, Slots: lost})
	}
}

// hasOnlyCopies reports whether this master has keys that would be lost if it followed another one: keys of
// slots that it imports key by key are on no other master. The replicas of this master have them, too.
func (m *Machine) hasOnlyCopies(n *Node) bool {
	return len(m.slots.importing) > 0 && m.self.is(bus.Master) && n.Shard != m.self.Shard
}

// correct tells a node of the newer epoch under which another one serves slots that the node claims.
func (m *Machine) correct(n *Node, epoch uint64, claims *slot.Set) {
	s := m.slots.outdated(n, epoch, claims)
	if s == slot.Count {
		return
	}
	owner := m.slots.owner[s]
	m.log(logx.LevelVerbose, "Node %s has old slots configuration, sending an UPDATE message about %s", n.ID, owner.ID)
	served := *owner.slots
	for i := range served {
		served[i] &^= m.slots.released[i]
	}
	m.send(n.out, bus.Finish(bus.AppendUpdate(m.header(bus.Update, 0), owner.ID, owner.ConfigEpoch, &served)), machine.Unsaved)
}

// receiveUpdate takes over which slots a node serves under a newer epoch.
func (m *Machine) receiveUpdate() {
	p := &m.packet
	n := m.nodes[p.About]
	if n == nil || n.ConfigEpoch >= p.AboutEpoch {
		return
	}
	m.setMaster(n)
	n.ConfigEpoch = p.AboutEpoch
	m.changed(0)
	if n == m.self.master && m.election.asked {
		m.election = election{} // votes were refused because of the old epoch
	}
	m.claim(n, p.AboutEpoch, (*slot.Set)(p.AboutSlots))
}

// maxEpoch returns the largest epoch that this node knows.
func (m *Machine) maxEpoch() uint64 {
	epoch := m.epoch
	for _, n := range m.list {
		epoch = max(epoch, n.ConfigEpoch)
	}
	return epoch
}

// raiseEpoch gives this node's slots a new epoch, unless they have the newest one already. Nobody is
// asked: another node may take the same epoch, which resolveCollision puts right.
func (m *Machine) raiseEpoch() bool {
	// A replica that takes over cannot rely on resolveCollision if it has its master's epoch, because the master may be gone.
	sameAsMaster := m.self.master != nil && m.self.master.ConfigEpoch == m.self.ConfigEpoch && m.manual.ready
	if m.self.ConfigEpoch != 0 && m.self.ConfigEpoch == m.maxEpoch() && !sameAsMaster {
		return false
	}
	m.epoch = m.maxEpoch() + 1
	m.self.ConfigEpoch = m.epoch
	m.log(logx.LevelNotice, "New configEpoch set to %d", m.epoch)
	m.changed(0)
	return true
}

// resolveCollision gives this master another epoch if a master with a larger ID has the same one.
func (m *Machine) resolveCollision(other *Node) {
	if bytes.Compare(other.ID[:], m.self.ID[:]) <= 0 {
		return
	}
	m.epoch++
	m.self.ConfigEpoch = m.epoch
	m.log(logx.LevelVerbose, "WARNING: configEpoch collision with node %s. configEpoch set to %d", other.describe(), m.epoch)
	m.changed(0)
}

// follow makes this node a replica.
func (m *Machine) follow(master *Node) {
	if m.self.is(bus.Master) {
		m.self.Flags = m.self.Flags&^(bus.Master|bus.MigrateTo) | bus.Replica
		m.slots.endMoves()
	}
	m.loss.suspected, m.loss.unconfirmed, m.lease.since = false, false, 0 // the new master has the data
	m.data.foreign = m.data.foreign || m.self.Shard != master.Shard
	m.join(m.self, master)
	m.setShard(m.self, master.Shard)
	m.endManual()
	m.mutualAt, m.masterMovedAt, m.data.tenure = 0, 0, tenure{}
	m.copyFrom(master)
	m.changed(doState)
	m.pong(false, machine.Synced) // the master must know its replicas before one of them asks for a failover
}

// copyFrom has the data follow a master, as soon as its address is known.
func (m *Machine) copyFrom(master *Node) {
	from := m.AddressOf(master)
	m.following = from.IP != "" && from.Port != 0
	if m.following {
		m.act(DataAction{Kind: FollowMaster, IP: from.IP, Port: from.Port, Node: master.ID, Same: !m.data.foreign})
	}
}

// followMaster tries again what copyFrom could not do.
func (m *Machine) followMaster() {
	if master := m.self.master; master != nil && !m.following && !master.is(bus.NoAddress) {
		m.copyFrom(master)
	}
}
