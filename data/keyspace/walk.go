package keyspace

import (
	"errors"
	"sync"
	"sync/atomic"

	"kvorum/base/slot"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/invariants"
)

// Walks: all keys as they were at one instant, while writers go on.
//
// A walk begins at a cut, an instant at which no command runs, and goes through the tables bucket
// by bucket in the order of places (data/ds/table/visit.go). Whoever is about to change, replace, move
// or remove a key that a walk has still to come to first gives it to the walk (preserve); a flag of
// the slot then says so. Keys that have come since the cut have the flag from the start. So every
// key of the cut is taken exactly once, as it was: by the walk or, out of turn, by the first writer
// that changes the key.
//
// There are two walks at most, each with its own flag. A walk goes through the tables that the
// databases had at the cut, even if these have moved since: SWAPDB moves tables together with their
// sections, and flushed tables are freed after the walk has passed them.
//
// W1: under the lock of a shard, a key is still to be taken by a walk if and only if its table has
// a section of the walk, its place is not before passed, and its flag is clear. W2: flags are clear
// behind the walk, and in tables without a section. W3: what a Visitor is given under the lock of a
// key's shard is the key as of the cut.

// WalksMax is the number of walks that can be under way at a time.
const WalksMax = object.WalksMax

// ErrWalks is the error of BeginWalk when WalksMax walks are under way.
var ErrWalks = errors.New("keyspace: too many walks")

// Visitor takes what a walk finds, and what is about to change before the walk gets there. Any
// goroutine may call it, with the lock of the key's shard held: records are borrowed, and a Visitor
// may lock nothing that is not a leaf. db is the number of the database at the cut.
type Visitor interface {
	// Key takes a whole key and returns how many bytes it has kept. inTurn tells that the walk
	// itself calls (Step), which only one goroutine does at a time, and not a writer.
	Key(shard, db int, rec mem.Handle, inTurn bool) (bytes int)

	// Head takes what comes before the parts of a large value. left is the number of elements,
	// nodes or bytes that the parts will have. Of a stream follow is what stands behind the nodes:
	// first the counters, then each group up to its pending entries. Of a probabilistic value left counts
	// arrays, and follow is what stands behind each.
	Head(db int, rec mem.Handle, left int) (head []byte, follow [][]byte)
	// Open begins the parts of a large value, Close ends them. The parts of two values never mix;
	// Key and Head may be called in between. The other methods take a part each, and return the
	// bytes kept; only the walk itself calls them (Step). timed tells that fields of the hash had
	// TTLs at the cut. Field takes a field without its value, which Bytes takes next. Node takes a
	// node from byte from on, and returns where to go on, 0 at the node's end. Bytes takes borrowed
	// bytes: those of a string, of a field's value, or what Head returned as follow.
	Open(db int, head []byte)
	Element(t object.Type, timed bool, elem mem.Handle) (bytes int)
	Field(timed bool, elem mem.Handle) (bytes int)
	Node(t object.Type, node mem.Handle, from int) (bytes, next int)
	Claim(c object.Claim) (bytes int)
	Bytes(b []byte) (bytes int)
	Close()
}

// Walk is one walk. Any goroutine that is in a batch or holds a pass may call its
// methods.
type Walk struct {
	ks       *Keyspace
	visitor  Visitor
	flag     table.Flag
	index    int
	sections []*section
	slots    *slot.Set // slots whose keys are wanted; nil: all

	mu      sync.Mutex // held by the goroutine that is in Step
	section int        // index of the section that the walk is in
	table   int        // table of that section that the walk is in
	inTurn  tally      // taken in this step, not yet added to keys and bytes
	stepped int        // bytes that steps in tables have counted so far
	reading *part      // large value that is being read in parts; nil: none
	parts   partHeap   // large values still to read; guarded by ks.partMu

	urgent atomic.Int32 // number of values that commands wait for

	ended     atomic.Bool
	cancelled atomic.Bool
	keys      atomic.Int64 // keys taken so far
	total     int64        // keys at the cut
	preserved atomic.Int64 // bytes of what writers gave, or kept copies of, out of turn
	bytes     atomic.Int64 // bytes kept so far, out of turn or not
}

// tally is a number of keys that were taken, and of their bytes.
type tally struct{ keys, bytes int64 }

// section is the part of a walk that covers one database.
type section struct {
	walk   *Walk
	db     int // number of the database at the cut
	tables []table.Table
	passed []uint64     // for each table, guarded like the table: the walk has taken all keys whose place is before this number
	done   atomic.Int32 // number of tables that the walk has passed
}

// stepBuckets and stepBytes bound what a walk does under one lock.
const (
	stepBuckets = 16
	stepBytes   = 32 << 10
)

// BeginWalk begins a walk that gives all keys of all databases, as they are now, to k. The caller
// is exclusive. Cost: a look at each database. Error: ErrWalks.
func (ks *Keyspace) BeginWalk(k Visitor) (*Walk, error) { return ks.BeginWalkOf(nil, k) }

// BeginWalkOf is BeginWalk for the keys of some slots only, in a keyspace by slots; nil: all keys.
func (ks *Keyspace) BeginWalkOf(slots *slot.Set, k Visitor) (*Walk, error) {
	i := 0
	for ks.walks[i].Load() != nil {
		i++
		if i == WalksMax {
			return nil, ErrWalks
		}
	}
	w := &Walk{ks: ks, visitor: k, index: i, flag: table.SavedA + table.Flag(i), slots: slots}
	for _, db := range ks.dbs {
		if n := db.Len(); n > 0 {
			s := &section{walk: w, db: db.index, tables: db.tables, passed: make([]uint64, len(db.tables))}
			if slots != nil {
				n = s.restrict(slots)
			}
			w.sections = append(w.sections, s)
			w.total += n
			db.sections[i].Store(s)
			db.walks.Or(1 << i)
		}
	}
	ks.walks[i].Store(w)
	return w, nil
}

// walking reports whether any walk is under way.
func (ks *Keyspace) walking() bool {
	for i := range ks.walks {
		if ks.walks[i].Load() != nil {
			return true
		}
	}
	return false
}

// restrict lets a section count as passed except for some slots, and returns how many keys these have.
func (s *section) restrict(slots *slot.Set) (keys int64) {
	for i := range s.tables {
		if slots.Has(i) {
			keys += int64(s.tables[i].Len())
		} else {
			s.passed[i] = table.PlaceEnd
		}
	}
	return keys
}

// Total returns the number of keys at the cut.
func (w *Walk) Total() int64 { return w.total }

// Keys returns how many keys have been taken.
func (w *Walk) Keys() int64 { return w.keys.Load() }

// Preserved returns the bytes kept of keys that were taken out of turn, because they
// were about to change.
func (w *Walk) Preserved() int64 { return w.preserved.Load() }

// Bytes returns the bytes kept of all keys so far.
func (w *Walk) Bytes() int64 { return w.bytes.Load() }

// Ended reports whether the walk has come to its end, or has been given up and has
// left no trace.
func (w *Walk) Ended() bool { return w.ended.Load() }

// Cancel gives the walk up: the Visitor gets nothing more, except by calls that are under way at
// this moment. The walk must still be stepped to its end, which is cheap.
func (w *Walk) Cancel() { w.cancelled.Store(true) }

// Cancelled reports whether the walk was given up.
func (w *Walk) Cancelled() bool { return w.cancelled.Load() }

// Step goes on with the walk until the Visitor has kept about budget bytes, and reports whether more
// is left. While another goroutine is in Step it returns 0 and true at once.
func (w *Walk) Step(budget int) (bytes int, more bool) {
	if !w.mu.TryLock() {
		return 0, true
	}
	defer w.mu.Unlock()
	defer w.count()
	for bytes < budget && !w.ended.Load() {
		if p := w.nextPart(); p != nil {
			bytes += w.stepPart(p, min(budget-bytes, stepBytes))
			continue
		}
		if w.section == len(w.sections) {
			w.end()
			break
		}
		if w.slots != nil && !w.slots.Has(w.table) {
			w.pass()
			continue
		}
		n := w.stepTable(min(budget-bytes, stepBytes))
		w.stepped += n
		bytes += n
	}
	return bytes, !w.ended.Load()
}

// count counts the keys that a step has taken, before others may step.
func (w *Walk) count() {
	w.keys.Add(w.inTurn.keys)
	w.bytes.Add(w.inTurn.bytes)
	w.inTurn = tally{}
}

// stepCost is how many bytes a step counts beside those that the Visitor keeps, so that a step over
// keys that are not kept has an end.
const stepCost = 64

// stepTable goes on in the present table, and moves to the next one at its end. It returns the
// bytes kept, plus some for the work.
func (w *Walk) stepTable(budget int) (bytes int) {
	s := w.sections[w.section]
	t := &s.tables[w.table]
	w.ks.Lock(w.table & shardMask)
	at := s.passed[w.table]
	for n := 0; n < stepBuckets && bytes < budget && at < table.PlaceEnd; n++ {
		bytes += stepCost
		if w.cancelled.Load() {
			at = t.ClearFlags(at, w.flag)
		} else {
			at = w.visit(s, t, at, budget, &bytes)
		}
		s.passed[w.table] = at
	}
	w.ks.Unlock(w.table & shardMask)
	if at >= table.PlaceEnd {
		w.pass()
	}
	return bytes
}

// pass moves to the next table.
func (w *Walk) pass() {
	s := w.sections[w.section]
	w.table++
	s.done.Store(int32(w.table))
	if w.table == len(s.tables) {
		w.section++
		w.table = 0
	}
}

// visit takes the keys of one group of buckets, from place at on, until the bytes exceed the
// budget, and returns the place to go on with.
func (w *Walk) visit(s *section, t *table.Table, at uint64, budget int, bytes *int) uint64 {
	next := t.Visit(at, w.flag, w.ks, func(slot table.Slot) bool {
		n := w.take(s.db, w.table&shardMask, slot.Handle(), true)
		w.inTurn.keys++
		w.inTurn.bytes += int64(n)
		*bytes += n
		return *bytes < budget
	})
	if next != at {
		t.PrefetchVisit(next, w.flag)
	}
	return next
}

// take gives a key to the Visitor and returns how many bytes it has kept.
func (w *Walk) take(db, shard int, rec mem.Handle, inTurn bool) int {
	if object.Big(rec) {
		return w.cut(db, shard, rec)
	}
	return w.visitor.Key(shard, db, rec, inTurn)
}

// end ends the walk: it leaves no flag and no section behind.
func (w *Walk) end() {
	for _, db := range w.ks.dbs {
		if s := db.sections[w.index].Load(); s != nil {
			if s.walk != w {
				invariants.Fail("keyspace: walk %d ends, its sections are another's", w.index)
			}
			db.sections[w.index].Store(nil)
			db.walks.And(^uint32(1 << w.index))
		}
	}
	w.ks.walks[w.index].Store(nil)
	w.ended.Store(true)
}

// Preserve gives the key of e, which is about to change in place, to the walks that have still to
// take it. The functions of this package that change a key call it themselves; a caller that opens
// a record for writing calls it first. The lock of the key's shard is held.
//
//kvorum:inline
func (db *DB) Preserve(k Key, e Entry) {
	if db.walks.Load() != 0 {
		db.preserve(k, e)
	}
}

func (db *DB) preserve(k Key, e Entry) {
	for i := range db.sections {
		s := db.sections[i].Load()
		if s == nil || s.walk.cancelled.Load() {
			continue
		}
		w := s.walk
		if table.Place(k.Hash) < s.passed[tableOf(k.Hash, len(s.tables))] || e.slot.Flag(w.flag) {
			continue
		}
		e.slot.SetFlag(w.flag, true)
		n := int64(w.take(s.db, ShardOf(k.Hash), e.Rec, false))
		w.keys.Add(1)
		w.bytes.Add(n)
		w.preserved.Add(n)
	}
}

// born marks a key that has just been put into its table as taken: running walks want only the keys
// of their cut.
func (db *DB) born(hash uint64, slot table.Slot) {
	for i := range db.sections {
		s := db.sections[i].Load()
		if s == nil || s.walk.cancelled.Load() || table.Place(hash) < s.passed[tableOf(hash, len(s.tables))] {
			continue
		}
		slot.SetFlag(s.walk.flag, true)
	}
}

// sections are the sections of a database, one for each walk that goes through its tables.
type sections [WalksMax]atomic.Pointer[section]

// swapSections exchanges the sections of two databases whose tables are exchanged. The caller is
// exclusive.
func (a *DB) swapSections(b *DB) {
	for i := range a.sections {
		s := a.sections[i].Load()
		a.sections[i].Store(b.sections[i].Load())
		b.sections[i].Store(s)
	}
	m := a.walks.Load()
	a.walks.Store(b.walks.Load())
	b.walks.Store(m)
}

// takeSections removes the sections of a database whose tables leave it, and returns them. The
// caller is exclusive.
func (db *DB) takeSections() (out [WalksMax]*section) {
	for i := range db.sections {
		out[i] = db.sections[i].Swap(nil)
	}
	db.walks.Store(0)
	return out
}
