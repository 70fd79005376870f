package clustercmd

import (
	"fmt"
	"slices"

	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
)

// Commands that delete the keys of whole slots. Redis 8.4 sends TRIMSLOTS to its replicas and its AOF when slots have migrated
// to another node; CLUSTER FLUSHSLOT is Valkey's. From a master or an AOF they work outside of a cluster, too.

var trimslotsSpec = &command.Spec{
	Name: "trimslots", Since: "8.4.0", Group: "server", Complexity: "O(N) where N is the total number of keys in all databases",
	Summary: "Deletes the keys of hash slots that this node does not serve.",
	Arity:   -5, Flags: command.Write, Categories: command.CatKeyspace | command.CatDangerous, AllDBs: true,
	Args: []command.Arg{
		{Name: "ranges", Type: "block", Token: "RANGES", Args: []command.Arg{
			{Name: "numranges", Type: "integer"},
			{Name: "slots", Type: "block", Multiple: true, Args: []command.Arg{
				{Name: "startslot", Type: "integer"},
				{Name: "endslot", Type: "integer"},
			}},
		}},
	},
	Mode:    command.Exclusive,
	Handler: inClusterOr(command.Internal, trimslots),
}

var flushslotSpec = &command.Spec{
	Name: "flushslot", Since: "9.0.0", OfValkey: true, Group: "cluster", Complexity: "O(N) where N is the number of keys in the target slot",
	Summary: "Deletes the keys of a hash slot in all databases.",
	Arity:   -3, Flags: command.Write | command.NoAsyncLoading | command.Admin, Categories: command.CatKeyspace, AllDBs: true,
	Args: []command.Arg{
		{Name: "slot", Type: "integer"},
		{Name: "flush-type", Type: "oneof", Optional: true, Args: []command.Arg{
			{Name: "async", Type: "pure-token", Token: "ASYNC"},
			{Name: "sync", Type: "pure-token", Token: "SYNC"},
		}},
	},
	Mode:    command.Exclusive,
	Handler: inClusterOr(command.Internal, flushslot),
}

// replayed reports whether the command comes from a master or from an AOF.
func replayed(c *command.Ctx) bool { return c.Sess.Flags&command.Internal != 0 }

func trimslots(c *command.Ctx) {
	if !c.Is(1, "ranges") {
		c.Err("-ERR missing ranges argument")
		return
	}
	n, ok := c.Int(2)
	if !ok {
		return
	}
	if n < 1 || n > slot.Count || int64(len(c.Args)) != 3+2*n {
		c.Err("-ERR invalid number of ranges")
		return
	}
	var slots slot.Set
	for i := 3; i < len(c.Args); i += 2 {
		if !addRange(c, &slots, i) {
			return
		}
	}
	if !replayed(c) && !mayTrim(c, &slots) {
		return
	}
	deleteSlots(c, &slots, false)
	c.W.OK()
}

// addRange adds the slots from argument i to argument i+1; ok is false after the error reply.
func addRange(c *command.Ctx, slots *slot.Set, i int) (ok bool) {
	first, ok := slotOf(c, i)
	if !ok {
		return false
	}
	last, ok := slotOf(c, i+1)
	if !ok {
		return false
	}
	if first > last {
		c.Err(fmt.Sprintf("-ERR start slot number %d is greater than end slot number %d", first, last))
		return false
	}
	for s := first; s <= last; s++ {
		if slots.Has(s) {
			c.Err(fmt.Sprintf("-ERR Slot %d specified multiple times", s))
			return false
		}
		slots.Add(s)
	}
	return true
}

// mayTrim reports whether this node neither serves nor imports any of the slots, and replies the error if it does.
func mayTrim(c *command.Ctx, slots *slot.Set) bool {
	v := c.Host.Cluster.View()
	for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
		if serves(v, s) || v.Importing[s] != nil {
			c.Err(fmt.Sprintf("-ERR the slot %d is served by this node", s))
			return false
		}
	}
	return true
}

func flushslot(c *command.Ctx) {
	if len(c.Args) > 4 {
		c.Err("-ERR unknown subcommand or wrong number of arguments for '" + command.Text(c.Args[1]) + "'. Try CLUSTER HELP.")
		return
	}
	s, ok := slotOf(c, 2)
	if !ok {
		return
	}
	if len(c.Args) == 4 && !c.Is(3, "async") && !c.Is(3, "sync") {
		c.Err(command.ErrSyntax)
		return
	}
	var slots slot.Set
	slots.Add(s)
	deleteSlots(c, &slots, true)
	c.W.OK()
}

// deleteSlots deletes the keys of slots in all databases. notify publishes the event del for each key.
//
// COMPAT: slot-flush: a client deletes neither reserved keys nor those of a hidden slot, which belong to a running migration.
func deleteSlots(c *command.Ctx, slots *slot.Set, notify bool) {
	selected, hidden := c.DB, c.KS.Hidden()
	var keys [][]byte
	collect := func(e keyspace.Entry) bool {
		if replayed(c) || !c.DB.Protects(e.Rec) {
			keys = append(keys, append([]byte(nil), object.Key(e.Rec)...))
		}
		return true
	}
	for i := range c.KS.DBCount() {
		c.DB = c.KS.DB(i)
		if c.DB.Len() == 0 {
			continue
		}
		if !c.KS.BySlot() {
			for shard := range keyspace.ShardCount {
				c.DB.ScanShard(shard, func(e keyspace.Entry) {
					if slots.Has(int(slot.Of(object.Key(e.Rec)))) {
						collect(e)
					}
				})
				deleteKeys(c, keys, notify)
				keys = keys[:0]
			}
			continue
		}
		for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
			if replayed(c) || hidden == nil || !hidden.Has(s) {
				c.DB.ScanSlot(s, collect)
				deleteKeys(c, keys, notify)
				keys = keys[:0]
			}
		}
	}
	c.DB = selected
}

// fedKeysMax is the number of keys in one UNLINK of deleteKeys.
const fedKeysMax = 100

// deleteKeys deletes keys that the selected database has.
//
// COMPAT: newer-effects: Redis and Valkey do not know each other's command, so replicas get UNLINK.
func deleteKeys(c *command.Ctx, keys [][]byte, notify bool) {
	for part := range slices.Chunk(keys, fedKeysMax) {
		for _, key := range part {
			k := c.KS.Key(key)
			c.DB.Delete(k, c.DB.Find(k))
			if notify {
				c.Notify(command.NotifyGeneric, "del", key)
			}
		}
		c.Dirty += len(part)
		c.Words = append(append(c.Words[:0], command.Removal(true)), part...)
		c.Effect(c.Words...)
	}
}
