package server

import (
	"slices"

	"kvorum/base/capability"
	"kvorum/base/slot"
	"kvorum/rules/cluster"
	"kvorum/rules/slotmove"
)

// What is left of an atomic slot migration to Redis or Valkey when this server takes the place of its target.

// takeLeftovers takes from filled, and returns, the slots whose keys an unfinished atomic migration may have left in the files of a master.
// They are stale copies, and kvorum cluster fix would move them to the owner, even those that were deleted there. The AOF of Redis does not
// say which slots were being imported. So this follows the server that has written the snapshot: at its start it deletes the keys of all
// slots that another node serves and that it does not import key by key.
//
// COMPAT: peer-imports: with other files the keys stay, and their slots count as importing, as in Redis 7.2.
func takeLeftovers(v *cluster.View, filled *slot.Set, madeBy capability.Peer) (stale slot.Set) {
	if v.Replica || !madeBy.Has(capability.AtomicMigration) {
		return stale
	}
	for s := filled.Next(0); s < slot.Count; s = filled.Next(s + 1) {
		if owner := v.Owner(s); owner != nil && owner != v.Self && v.Importing[s] == nil {
			stale.Add(s)
		}
	}
	for i := range stale {
		filled[i] &^= stale[i]
	}
	return stale
}

// takeInherited takes from filled, and returns, the slots that have stayed with the failed master which this node has replaced. Their keys
// are copies from a migration. They go when that master is back; as an import, they would outlast the keys that clients delete there.
func takeInherited(v *cluster.View, filled *slot.Set) (inherited slot.Set) {
	for s := filled.Next(0); s < slot.Count && !v.Replica; s = filled.Next(s + 1) {
		if slices.Contains(v.Fallen, v.Owner(s)) && v.Importing[s] == nil {
			inherited.Add(s)
			filled.Remove(s)
		}
	}
	return inherited
}

// deleteLeftovers has the keys of the slots deleted that takeLeftovers has returned.
func (c *clustering) deleteLeftovers(stale *slot.Set) {
	if *stale != (slot.Set{}) {
		c.s.log.Warningf("Deleting the keys of slots %s: other nodes serve these slots, and the data files come from a version of Redis "+
			"or Valkey that leaves stale copies after an unfinished atomic slot migration", slotmove.Text(stale.Ranges()))
		c.moves.DeleteCopies(stale)
	}
}

// NotePeerImport implements command.ClusterHost.
func (c *clustering) NotePeerImport(name string, running bool) {
	if running {
		c.peerImports.Store(name, nil)
	} else {
		c.peerImports.Delete(name)
	}
}

// endPeerImports tells the replicas that the imports of a former Valkey master have ended. Until then a Valkey replica hides their slots,
// even if they come to this node in another way.
func (c *clustering) endPeerImports() {
	if c.s.eng.IsReplica() || !c.s.repl.KeepMoves() { // a Redis replica rejects the command
		return
	}
	c.peerImports.Range(func(name, _ any) bool {
		if _, first := c.peerImports.LoadAndDelete(name); first {
			c.s.repl.Control([]string{"CLUSTER", "SYNCSLOTS", "FINISH", "STATE", "FAILED", "NAME", name.(string), "MESSAGE", reasonFailover})
		}
		return true
	})
}

// peerCopies is an atomic migration to a Redis or Valkey master.
type peerCopies struct {
	slots  *slot.Set
	target *cluster.Place
}

// NotePeerCopies implements command.ClusterHost.
func (c *clustering) NotePeerCopies(name string, slots *slot.Set) {
	if master := c.View().Master; slots != nil && master != nil {
		c.peerCopies.Store(name, peerCopies{slots, master})
	} else {
		c.peerCopies.Delete(name)
	}
}

// deletePeerCopies has a promoted replica delete what its master's unfinished migrations have brought, as Redis and Valkey do. Comparing
// with the source would keep exactly the keys that clients have deleted there. The keys of slots that this node serves or imports key by
// key, or that nobody serves, stay. So do those of slots that the former master has: that migration has ended, and this node has missed it.
func (c *clustering) deletePeerCopies() {
	if c.View().Replica {
		return
	}
	c.peerCopies.Range(func(name, copies any) bool {
		if _, first := c.peerCopies.LoadAndDelete(name); first {
			c.deleteCopiesIn(copies.(peerCopies))
		}
		return true
	})
}

func (c *clustering) deleteCopiesIn(m peerCopies) {
	var foreign slot.Set
	v := c.View()
	for s := m.slots.Next(0); s < slot.Count; s = m.slots.Next(s + 1) {
		if owner := v.Owner(s); owner != nil && owner.ID != v.Self.ID && owner.ID != m.target.ID {
			foreign.Add(s)
		}
	}
	if foreign.Len() > 0 {
		c.s.log.Noticef("The former master has not finished the atomic migration of slots %s: deleting the copies of other nodes' keys",
			slotmove.Text(foreign.Ranges()))
		c.moves.DeleteCopies(&foreign)
	}
}
