package servercmd

import (
	"encoding/hex"
	"fmt"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/list"
	"kvorum/data/rdb"
)

// debugDigest digests all databases, including expired keys that are not yet removed.
func debugDigest(c *command.Ctx) {
	var all rdb.Digest
	for i := range c.KS.DBCount() {
		db := c.KS.DB(i)
		if db.Len() == 0 {
			continue
		}
		all.MixNumber(i)
		for shard := range keyspace.ShardCount {
			db.ScanShard(shard, func(e keyspace.Entry) {
				var d rdb.Digest
				d.Mix(object.Key(e.Rec))
				mark := c.Lookups()
				d.MixValue(c.Plain(e).Rec)
				c.EndLookups(mark)
				all.Add(d[:])
			})
		}
	}
	c.W.Simple(hex.EncodeToString(all[:]))
}

// debugDigestValue digests the values of keys in the current database; for an absent key it replies
// zeros.
func debugDigestValue(c *command.Ctx) {
	c.W.Array(len(c.Args) - 2)
	for _, key := range c.Args[2:] {
		var d rdb.Digest
		if e := c.DB.Find(c.KS.Key(key)); e.OK() {
			d.MixValue(c.Plain(e).Rec)
		}
		c.W.Simple(hex.EncodeToString(d[:]))
	}
}

// debugObject describes a value. The address is that of the key's record, which also holds short
// values: it stays the same while the value is changed in place.
func debugObject(c *command.Ctx) {
	e := c.DB.Find(c.KS.Key(c.Args[2]))
	if !e.OK() {
		c.Err(command.ErrNoSuchKey)
		return
	}
	h := object.Load(e.Rec)
	access := h.Access()
	idle := int64(0)
	if c.LFU == nil {
		idle = command.IdleSec(access, c.Now)
		access = command.AccessLRU(access)
	}
	c.W.Simple(fmt.Sprintf("Value at:0x%x refcount:%d encoding:%s serializedlength:%d lru:%d lru_seconds_idle:%d%s",
		uint64(e.Rec)*addressUnit, refCount(e), object.PlainEncoding(e.Rec).Name(), c.Payloads().SavedLength(e), access, idle, quicklistFields(c, e.Rec)))
}

const (
	addressUnit = 8 // bytes per unit of a handle

	sharedMax   = 10000     // Redis shares the objects of smaller integers
	sharedCount = 1<<31 - 1 // the reference count of shared objects in Redis
)

// refCount returns the reference count that Redis would show.
func refCount(e keyspace.Entry) int {
	if object.Load(e.Rec).Encoding() == object.EncInt {
		if n := object.IntAt(e.Rec); n >= 0 && n < sharedMax {
			return sharedCount
		}
	}
	return 1
}

// quicklistFields returns the fields that DEBUG OBJECT shows for a quicklist besides those of all
// values.
func quicklistFields(c *command.Ctx, rec mem.Handle) string {
	if object.Load(rec).Encoding() != object.EncQuicklist {
		return ""
	}
	l := &c.List
	l.Open(rec, c.Packing.List, &c.Buf)
	nodes, size, compressed := 0, 0, 0
	l.Blocks(func(block []byte) {
		nodes++
		size += list.NodeSize(block)
	})
	if c.Packing.List.Depth > 0 || l.Compressed() {
		compressed = 1
	}
	return fmt.Sprintf(" ql_nodes:%d ql_avg_node:%.2f ql_listpack_max:%d ql_compressed:%d ql_uncompressed_size:%d",
		nodes, float64(l.Len())/float64(nodes), c.Packing.List.Size(), compressed, size)
}

// debugPopulate makes keys; neither replicas nor the AOF get them.
func debugPopulate(c *command.Ctx) {
	count, ok := positive(c, 2)
	if !ok {
		return
	}
	prefix, size := []byte("key"), int64(0)
	if len(c.Args) > 3 {
		prefix = c.Args[3]
	}
	if len(c.Args) > 4 {
		if size, ok = positive(c, 4); !ok {
			return
		}
	}
	padded := make([]byte, size)
	var key, value []byte
	for i := range count {
		key = num.AppendInt(append(append(key[:0], prefix...), ':'), i)
		k := c.KS.Key(key)
		if c.FindIn(c.DB, k).OK() {
			continue
		}
		value = num.AppendInt(append(value[:0], "value:"...), i)
		content := value
		if size > 0 {
			clear(padded[copy(padded, value):])
			content = padded
		}
		c.DB.SetString(k, keyspace.Entry{}, content, keyspace.NoTTL, c.Access)
		c.Notify(command.NotifyNew, "new", key)
	}
	c.W.OK()
}

// positive reads argument i as a number that is not negative; ok is false after the error reply.
func positive(c *command.Ctx, i int) (n int64, ok bool) {
	n, ok = num.ParseInt64(c.Args[i])
	if !ok || n < 0 {
		c.Err(command.ErrNotPositive)
		return 0, false
	}
	return n, true
}
