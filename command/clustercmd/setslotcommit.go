package clustercmd

import (
	"fmt"

	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/cluster"
	"kvorum/rules/slotmove"
)

// With min-sync-replicas CLUSTER SETSLOT is answered when all later masters of the shard will know what it has said. A slot begins to
// leave, and is claimed, only then: so a master that has been replaced can do neither.

const (
	errNotChanged = "-NOREPLICAS The slot is unchanged, because too few replicas know of the change (min-sync-replicas): "
	errNotNoted   = "-UNCONFIRMED The slot has changed, but too few replicas know of it (min-sync-replicas): "
)

// waitsForGroup reports whether the running command waits for the node's group. A transaction or a script cannot: the group learns of
// their changes a moment later.
func waitsForGroup(c *command.Ctx) bool {
	return c.Host.InGroup() && c.Sess.Flags&(command.InExec|command.InScript) == 0
}

// refusesSlots replies an error if this master could not acknowledge writes to slots that move to it, and reports whether it did.
func refusesSlots(c *command.Ctx) bool {
	if !c.Host.InGroup() || !c.Host.Group.LacksReplicas() {
		return false
	}
	c.Err("-NOREPLICAS " + slotmove.ReasonUnprotected)
	return true
}

// mayMigrate reports whether a slot can move to the node with an ID.
func mayMigrate(c *command.Ctx, s int, to []byte) (may bool) {
	c.Host.Cluster.Read(func(m *cluster.Machine, _ int64, _ cluster.ServerView) { may = m.MayMigrate(s, to) == nil })
	return may
}

// serves reports whether the node that has made a View serves a slot.
func serves(v *cluster.View, s int) bool { return v.Owner(s) == v.Self }

// warnOfReturn logs that a move is given up although keys of its slot may have left.
func warnOfReturn(c *command.Ctx, s int) {
	if v := c.Host.Cluster.View(); c.Host.InGroup() && v.Migrating[s] != nil && serves(v, s) {
		c.Host.Server.Log(fmt.Sprintf("CLUSTER SETSLOT %d STABLE ends a slot migration. Clients no longer see keys of the slot that are on "+
			"node %s, despite min-sync-replicas. 'kvorum cluster fix --misplaced move' brings such keys back.", s, v.Migrating[s].ID))
	}
}

// noteFirst is changeOK for a change that is made when the group knows of it. s and to are those of MoveHost.NoteFirst.
func noteFirst(c *command.Ctx, s int, to []byte, fn func(m *cluster.Machine) error) {
	host := c.Host.Cluster
	offLoop(c, func(w *resp.Writer) {
		switch reason, err := host.Moves().NoteFirst(s, to, fn); {
		case reason != "":
			w.Err(errNotChanged + reason)
		case err != nil:
			w.Err("-ERR " + err.Error())
		default:
			host.Settle()
			w.OK()
		}
	})
}

// changeNoted is changeOK for a change that is made at once, and answered when the group knows of it.
func changeNoted(c *command.Ctx, fn func(m *cluster.Machine) error) {
	if !waitsForGroup(c) {
		changeOK(c, fn)
		return
	}
	host := c.Host.Cluster
	if err := host.Change(fn, true); err != nil {
		c.Err("-ERR " + err.Error())
		return
	}
	offLoop(c, func(w *resp.Writer) {
		host.Settle()
		if reason := host.Moves().NoteSlots(); reason != "" {
			w.Err(errNotNoted + reason)
			return
		}
		w.OK()
	})
}

// offLoop leaves the rest of a command with brief Tasks to a Task that may wait.
func offLoop(c *command.Ctx, task command.Task) {
	s := c.Sess
	s.Task = func(w *resp.Writer) {
		if u := s.Unfinished; u != nil && u.Brief {
			u.Repeat = true
			return
		}
		task(w)
	}
}
