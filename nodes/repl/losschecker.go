package repl

import (
	"bytes"
	"slices"

	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/data/rdb"
)

// comparedMax is the size in bytes up to which the values of a key are compared; larger ones count as
// different.
const comparedMax = 1 << 20

// lossChecker decides whether a change of this server gets lost when the data of its master, which are loaded
// already, replace its own. A change of a key is lost if the master has another value of the key, or none.
//
// A deletion is lost if the master still has the key. If the two servers have no known history in common,
// deletions do not count: the keys may have been moved to the master, or have expired. If the old data are dropped
// before those of the master are loaded, nothing is known of the latter, and they count as different.
type lossChecker struct {
	f        *follower
	related  bool // the histories of this server and its master have a common beginning
	pass     command.Pass
	nowMs    int64
	verdicts map[dbKey]bool // by key: its value gets lost
	refs     []command.KeyRef
	finisher rdb.Finisher
	scratch  []byte
}

// dbKey is a key with the number of its database.
type dbKey struct {
	db  int
	key string
}

func (l *lostChanges) newLossChecker(related bool) *lossChecker {
	return &lossChecker{
		f: &l.node.follower, related: related, pass: l.node.eng.LoaderPass(), nowMs: l.node.clock.NowMs(), verdicts: make(map[dbKey]bool),
	}
}

func (j *lossChecker) close() { j.pass.Close() }

// lost reports whether the result of a command gets lost. Commands without keys, such as FLUSHALL, count
// only if there is a common history.
func (j *lossChecker) lost(db int, args [][]byte) bool {
	spec := j.f.node.table.Lookup(args[0])
	if spec == nil {
		return j.related
	}
	refs, _ := spec.AppendKeys(args, j.refs[:0])
	j.refs = refs
	if len(refs) == 0 {
		return j.related
	}
	for _, ref := range refs {
		if j.keyLost(db, args[ref.Arg]) {
			return true
		}
	}
	return false
}

// keyLost reports whether the value of a key gets lost.
func (j *lossChecker) keyLost(db int, key []byte) bool {
	id := dbKey{db, string(key)}
	verdict, known := j.verdicts[id]
	if !known {
		verdict = j.compare(db, key)
		j.verdicts[id] = verdict
	}
	return verdict
}

// anyKeyLost reports whether this server has a key that the master lacks, or has with another value.
func (j *lossChecker) anyKeyLost(alive func()) bool {
	ks := j.f.node.ks
	var keys [][]byte
	for db := range ks.DBCount() {
		for cursor, more := uint64(0), true; more; more = cursor != 0 {
			keys = keys[:0]
			j.pass.Enter()
			cursor, _ = ks.DB(db).Scan(cursor, false, func(e keyspace.Entry) { keys = append(keys, bytes.Clone(object.Key(e.Rec))) })
			j.pass.Leave()
			if slices.ContainsFunc(keys, func(key []byte) bool { return j.compare(db, key) }) {
				return true
			}
			alive()
		}
	}
	return false
}

// compare looks at the values that this server and its master have for a key.
func (j *lossChecker) compare(db int, key []byte) bool {
	ks := j.f.node.ks
	if db >= ks.DBCount() {
		return false
	}
	j.pass.Enter()
	defer j.pass.Leave()
	k := ks.Key(key)
	shard := keyspace.ShardOf(k.Hash)
	ks.Lock(shard)
	defer ks.Unlock(shard)
	here, there := ks.DB(db).Find(k), keyspace.Entry{}
	if j.f.dbs != nil {
		there = j.f.dbs[db].Find(k)
	}
	has := func(e keyspace.Entry) bool { return e.OK() && !e.Expired(j.nowMs) }
	switch {
	case ks.Hides(k.Hash): // another node serves the key
		return false
	case !has(here):
		return j.related && (j.f.dbs == nil || has(there))
	case !has(there):
		return true
	}
	return !j.equal(here, there)
}

// equal reports whether two entries have the same value and the same expiry.
func (j *lossChecker) equal(a, b keyspace.Entry) bool {
	if a.Type() != b.Type() || a.Expiry() != b.Expiry() {
		return false
	}
	for _, e := range []keyspace.Entry{a, b} {
		if size, known := object.PlainFootprint(e.Rec); !known || size > comparedMax {
			return false
		}
	}
	var views keyspace.Views
	defer views.Release(j.f.node.ks, 0)
	a, b = views.Plain(j.f.node.ks, a), views.Plain(j.f.node.ks, b)
	form := rdb.Form{Version: rdb.VersionTimed, NowMs: j.nowMs}
	first, scratch := j.finisher.AppendDump(nil, j.scratch, a.Rec, &form, rdb.Options{})
	second, scratch := j.finisher.AppendDump(nil, scratch, b.Rec, &form, rdb.Options{})
	j.scratch = scratch
	return bytes.Equal(first, second)
}
