package keycmd

import (
	"bytes"

	"kvorum/base/glob"
	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/resp"
)

var keysSpec = &command.Spec{
	Name: "keys", Since: "1.0.0", Group: "generic",
	Complexity: "O(N) with N being the number of keys in the database, under the assumption that the key names in the database and the given pattern have limited length.",
	Summary:    "Lists all keys whose names match a pattern.",
	Arity:      2, Flags: command.ReadOnly, Categories: command.CatKeyspace | command.CatDangerous,
	Tips: []string{"request_policy:all_shards", "nondeterministic_output_order"},
	Args: []command.Arg{{Name: "pattern", Type: "pattern"}},
	Mode: command.LocksItself, Handler: keys,
}

// lister is a running KEYS: all that it needs after its context is gone.
type lister struct {
	ks      *keyspace.Keyspace
	db      *keyspace.DB
	now     int64
	pattern []byte // nil: all
	only    int    // the only slot that is walked, or noSlot
	w       *resp.Writer
	found   int
}

func keys(c *command.Ctx) {
	l := lister{ks: c.KS, db: c.DB, now: c.KeysNow(), pattern: patternOf(c.Args[1])}
	l.only = onlySlot(c.KS, l.pattern)
	if keysToWalk(c, l.only) < longWalk {
		l.w = c.W
		l.list(command.NoPass{})
		return
	}
	l.pattern = kept(l.pattern)
	pass := c.World.Pass()
	c.Sess.Task = func(w *resp.Writer) {
		defer pass.Close()
		l.w = w
		l.list(pass)
	}
}

// list replies the keys that match. It locks a shard for a part of its keys at a time, and other
// clients are served between two parts.
//
// COMPAT: keys-moment: a large database may change while KEYS walks over it.
func (l *lister) list(pass command.Pass) {
	count := l.w.DeferLen()
	if l.only != noSlot {
		l.scanSlot(pass)
	} else {
		for shard := 0; shard < keyspace.ShardCount && l.w.AskWanted(); shard++ {
			scanShard(l.ks, l.db, shard, pass, l.visit)
		}
	}
	l.w.SetDeferredArray(count, l.found)
}

// scanSlot is scanShard for the records of the only slot.
func (l *lister) scanSlot(pass command.Pass) {
	for at, more := uint64(0), true; more; more = at != 0 {
		pass.Enter()
		l.ks.Lock(l.only % keyspace.ShardCount)
		at = l.db.ScanSlotPart(l.only, at, l.visit)
		l.ks.Unlock(l.only % keyspace.ShardCount)
		pass.Leave()
	}
}

// scanShard visits all records of a shard, in parts; other clients are served between two parts.
func scanShard(ks *keyspace.Keyspace, db *keyspace.DB, shard int, pass command.Pass, visit func(keyspace.Entry)) {
	for at, more := uint64(0), true; more; more = at != 0 {
		pass.Enter()
		ks.Lock(shard)
		at = db.ScanPart(shard, at, visit)
		ks.Unlock(shard)
		pass.Leave()
	}
}

func (l *lister) visit(e keyspace.Entry) {
	key := object.Key(e.Rec)
	if e.Expired(l.now) || l.pattern != nil && !glob.Match(l.pattern, key) || unlisted(l.db, key, l.pattern) {
		return
	}
	l.found++
	l.w.Bulk(key)
}

// unlisted reports whether a listing leaves a key out. As with dot files in a shell, a pattern finds reserved keys only if it spells
// their prefix out.
func unlisted(db *keyspace.DB, key, pattern []byte) bool {
	return db.IsReserved(key) && !keyspace.HasReservedPrefix(pattern)
}

// patternOf returns a pattern, nil for "*", which matches everything.
func patternOf(arg []byte) []byte {
	if string(arg) == "*" {
		return nil
	}
	return arg
}

// kept returns a copy of a pattern that outlives the request. nil stays nil; the empty pattern,
// which matches the empty key, does not become nil.
func kept(pattern []byte) []byte {
	if pattern == nil {
		return nil
	}
	return append([]byte{}, pattern...)
}

// onlySlot returns the slot of all keys that match a pattern. It returns noSlot if they may have several, for the pattern nil, and
// outside of a cluster, where keys are not stored by slots.
func onlySlot(ks *keyspace.Keyspace, pattern []byte) int {
	if pattern == nil || !ks.BySlot() {
		return noSlot
	}
	tag := slot.Tag(pattern)
	end := len(pattern)
	if len(tag) < len(pattern) {
		end = bytes.IndexByte(pattern, '{') + 1 + len(tag)
	}
	if bytes.ContainsAny(pattern[:end], "*?[\\") {
		return noSlot
	}
	return slot.Of(pattern)
}

// keysToWalk returns the number of keys that the selected database has in a slot, or in all for noSlot.
func keysToWalk(c *command.Ctx, only int) int64 {
	if only == noSlot {
		return c.DB.Len()
	}
	c.KS.Lock(only % keyspace.ShardCount)
	keys := c.DB.SlotLen(only)
	c.KS.Unlock(only % keyspace.ShardCount)
	return int64(keys)
}
