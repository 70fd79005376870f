package clustercmd

import (
	"kvorum/base/num"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/rules/cluster"
	"kvorum/rules/slotmove"
)

// Moves of slots by the servers themselves, with the commands of Valkey 9.
//
// COMPAT: cluster-moves: Redis 7.2 has no such commands, and only nodes of kvorum understand each other.

func migrateslots(c *command.Ctx) {
	moves := c.Host.Cluster.Moves()
	var orders []slotmove.Order
	var err error
	read(c, func(m *cluster.Machine, _ int64, _ cluster.Sight) {
		orders, err = slotmove.ParseOrders(m, c.Args[2:], moves.Exports)
	})
	if err == nil {
		err = moves.Begin(orders)
	}
	replyDone(c, err)
}

func replyDone(c *command.Ctx, err error) {
	if err != nil {
		c.Err("-ERR " + err.Error())
		return
	}
	c.W.OK()
}

func cancelslotmigrations(c *command.Ctx) { replyDone(c, c.Host.Cluster.Moves().Cancel()) }

func getslotmigrations(c *command.Ctx) {
	jobs := c.Host.Cluster.Moves().Jobs()
	c.W.Array(len(jobs))
	for i := range jobs {
		j := &jobs[i]
		operation := "EXPORT"
		if j.Import {
			operation = "IMPORT"
		}
		c.W.Map(12)
		for _, f := range [...][2]string{
			{"name", j.Name.String()}, {"operation", operation}, {"slot_ranges", slotmove.Text(j.Slots)},
			{"target_node", j.Target.String()}, {"source_node", j.Source.String()},
		} {
			c.W.BulkString(f[0])
			c.W.BulkString(f[1])
		}
		c.W.BulkString("create_time")
		c.W.Int(j.CreatedSec)
		c.W.BulkString("last_update_time")
		c.W.Int(j.UpdatedSec)
		c.W.BulkString("last_ack_time")
		c.W.Int(j.HeardSec)
		c.W.BulkString("state")
		c.W.BulkString(j.State.String())
		c.W.BulkString("message")
		c.W.BulkString(j.Message)
		c.W.BulkString("cow_size")
		c.W.Int(0)
		c.W.BulkString("remaining_repl_size")
		c.W.Int(j.LagBytes)
	}
}

func syncslots(c *command.Ctx) {
	if c.Sess.Flags&command.Internal != 0 && c.Sess.Import == nil {
		// Valkey 9 tells its replicas and its log which slots are on their way to it. If this replica takes its place
		// meanwhile, the keys that have come go like those of other slots that this node does not serve.
		notePeerImport(c)
		c.W.OK()
		return
	}
	if c.Is(2, "export") {
		exportSlots(c)
		return
	}
	moves := c.Host.Cluster.Moves()
	if len(c.Args) > 2 && c.Is(2, "establish") {
		if refusesSlots(c) {
			return
		}
		var offer slotmove.Offer
		var err error
		read(c, func(m *cluster.Machine, _ int64, _ cluster.Sight) { offer, err = slotmove.ParseOffer(m, c.Args[3:]) })
		if err == nil {
			c.Sess.Task, err = moves.Offer(c.Sess, offer)
		}
		if err != nil {
			c.Err("-ERR " + err.Error())
		}
		return
	}
	msg, err := slotmove.ParseMessage(c.Args[2:])
	if err != nil {
		c.Err("-ERR " + err.Error())
		return
	}
	c.Sess.Task = moves.Message(c.Sess, msg)
}

// notePeerImport reads Valkey's ESTABLISH SOURCE id NAME name ... and FINISH STATE state NAME name ...
func notePeerImport(c *command.Ctx) {
	const nameAt = 6
	begins := c.Is(2, "establish")
	if len(c.Args) > nameAt && c.Is(nameAt-1, "name") && (begins || c.Is(2, "finish")) {
		c.Host.Cluster.NotePeerImport(string(c.Args[nameAt]), begins)
	}
}

// slotsSpec tells a log and replicas which slots are hidden: keys that come to this node, or that it still
// has to delete.
//
// COMPAT: cluster-hidden: Redis does not know the command.
var slotsSpec = &command.Spec{
	Name: "kvorum.slots", Since: "7.2.0", Group: "cluster", Complexity: "O(N) where N is the number of slots",
	Summary: "Hides slots from clients, or shows them.",
	Arity:   -4, Flags: command.Write | command.Admin | command.NoScript, FromServers: true, Mode: command.Exclusive,
	Handler: hideSlots,
}

func hideSlots(c *command.Ctx) {
	var slots slot.Set
	for i := 2; i+1 < len(c.Args); i += 2 {
		first, ok1 := num.ParseInt64(c.Args[i])
		last, ok2 := num.ParseInt64(c.Args[i+1])
		if !ok1 || !ok2 || first < 0 || first > last || last >= slot.Count {
			c.Err(command.ErrSyntax)
			return
		}
		for s := first; s <= last; s++ {
			slots.Add(int(s))
		}
	}
	if c.InCluster() {
		c.KS.Hide(&slots, c.Is(1, "hide"))
	}
	c.Dirty++
	c.W.OK()
}
