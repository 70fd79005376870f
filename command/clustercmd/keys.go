package clustercmd

import (
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
)

func keyslot(c *command.Ctx) { c.W.Int(int64(slot.Of(c.Args[2]))) }

// slotLen returns how many keys of a slot clients see. count is SlotLen of one database, or of all.
func slotLen(c *command.Ctx, s int, count func(s int) int) int {
	if hidden := c.KS.Hidden(); hidden != nil && hidden.Has(s) {
		return 0
	}
	shard := s % keyspace.ShardCount
	c.LockShard(shard)
	defer c.UnlockShard(shard)
	return count(s)
}

func countkeysinslot(c *command.Ctx) {
	s, ok := c.Int(2)
	if !ok {
		return
	}
	if s < 0 || s >= slot.Count {
		c.Err("-ERR Invalid slot")
		return
	}
	c.W.Int(int64(slotLen(c, int(s), c.DB.SlotLen)))
}

func getkeysinslot(c *command.Ctx) {
	s, ok := c.Int(2)
	if !ok {
		return
	}
	limit, ok := c.Int(3)
	if !ok {
		return
	}
	if s < 0 || s >= slot.Count || limit < 0 {
		c.Err("-ERR Invalid slot or number of keys")
		return
	}
	if hidden := c.KS.Hidden(); hidden != nil && hidden.Has(int(s)) {
		c.W.Array(0)
		return
	}
	shard := int(s) % keyspace.ShardCount
	c.LockShard(shard)
	defer c.UnlockShard(shard)
	left := min(limit, int64(c.DB.SlotLen(int(s))))
	c.W.Array(int(left))
	c.DB.ScanSlot(int(s), func(e keyspace.Entry) bool {
		if left == 0 {
			return false
		}
		left--
		c.W.Bulk(object.Key(e.Rec))
		return true
	})
}
