package clustercmd

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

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
	read(c, func(m *cluster.Machine, _ int64, _ cluster.ServerView) {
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
		c.W.BulkString(cmp.Or(j.Message, j.Waiting))
		c.W.BulkString("cow_size")
		c.W.Int(0)
		c.W.BulkString("remaining_repl_size")
		c.W.Int(j.LagBytes)
	}
}

func syncslots(c *command.Ctx) {
	if c.Sess.Flags&command.Internal != 0 && c.Sess.Import == nil {
		// Valkey 9 and Redis 8.4 tell their replicas which slots are on their way to them. If this replica is promoted
		// meanwhile, it deletes the keys that have come.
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
		read(c, func(m *cluster.Machine, _ int64, _ cluster.ServerView) {
			offer, err = slotmove.ParseOffer(m, c.Args[3:])
		})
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

// notePeerImport reads Valkey's ESTABLISH SOURCE id NAME name SLOTSRANGE first last ... and FINISH STATE state NAME name ..., and
// Redis's CONF ASM-TASK name:source:target:operation:state:first-last ...
func notePeerImport(c *command.Ctx) {
	const nameAt, taskAt, taskFields = 6, 4, 6
	var name string
	var bounds [][]byte // none at the end of a migration
	switch begins := c.Is(2, "establish"); {
	case len(c.Args) > nameAt && c.Is(nameAt-1, "name") && (begins || c.Is(2, "finish")):
		name = string(c.Args[nameAt])
		c.Host.Cluster.NotePeerImport(name, begins)
		if begins && len(c.Args) > nameAt+1 && c.Is(nameAt+1, "slotsrange") {
			bounds = c.Args[nameAt+2:]
		}
	case len(c.Args) > taskAt && c.Is(2, "conf") && c.Is(taskAt-1, "asm-task"):
		task := strings.Split(string(c.Args[taskAt]), ":")
		if len(task) != taskFields || task[3] != "import" {
			return
		}
		name = task[0]
		if !slices.Contains([]string{"completed", "failed", "canceled"}, task[4]) {
			bounds = bytes.Fields([]byte(strings.ReplaceAll(task[5], "-", " ")))
		}
	default:
		return
	}
	if c.Sess.Flags&command.MasterLink != 0 { // an AOF may lack the end of a migration that is long over
		c.Host.Cluster.NotePeerCopies(name, slotsBetween(bounds))
	}
}

// slotsBetween returns the slots of pairs of a first and a last slot; nil if there is no pair, or a wrong one.
func slotsBetween(bounds [][]byte) *slot.Set {
	if len(bounds) < 2 {
		return nil
	}
	var slots slot.Set
	for i := 0; i+1 < len(bounds); i += 2 {
		first, ok1 := num.ParseInt64(bounds[i])
		last, ok2 := num.ParseInt64(bounds[i+1])
		if !ok1 || !ok2 || first < 0 || first > last || last >= slot.Count {
			return nil
		}
		for s := first; s <= last; s++ {
			slots.Add(int(s))
		}
	}
	return &slots
}

// slotsSpec tells an AOF and replicas which slots are hidden: keys that come to this node, or that it still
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
	slots := slotsBetween(c.Args[2:])
	if slots == nil {
		c.Err(command.ErrSyntax)
		return
	}
	if c.InCluster() {
		c.KS.Hide(slots, c.Is(1, "hide"))
	}
	c.Dirty++
	c.W.OK()
}
