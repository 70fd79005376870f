package keyspace

import (
	"bytes"
	"sync"

	"kvorum/data/compress"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/lockorder"
)

// The sweep finds idle values and compresses them. It is the CLOCK algorithm: a pass marks each used record as idle, an
// access marks it as used again, and the next pass compresses what is still idle.
//
// A pass takes one group after the other, as compaction does. The plain blocks of a group are free before the next group
// allocates compressed ones, so the process grows by a fraction of a sixteenth at most.
//
// A step has three phases, and holds no lock during the slow one:
//
//	collect   under the locks of the cursor and of one shard: copy a few values
//	compress  without a lock, so several goroutines can do steps at the same time
//	replace   under the lock of the shard, if the key still has this record and this value, and is not pinned
//
// Records that a split or a merge of buckets moves between two steps may be left to the next pass.

const (
	sweepBuckets = 48      // of a step
	sweepValues  = 8       // of a step
	sweepBytes   = 4 << 10 // of a step, unless one value is larger
)

// SweepMode says what a sweep does.
type SweepMode uint8

// The modes of a sweep.
const (
	SweepIdle     SweepMode = iota // compress idle values
	SweepUrgent                    // the same, without waiting for the first dictionary
	SweepThorough                  // the same, and try the current dictionary on every value that has another
	SweepExpand                    // expand compressed values, as far as TakeHeadroom allows
)

// Swept is the result of a step.
type Swept struct {
	Examined   int  // records
	Saved      int  // bytes that were freed
	Groups     int  // groups that were finished
	PassEnded  bool // the next step begins a new pass
	Unfinished bool // a record was left for the next pass
	NoHeadroom bool // SweepExpand has stopped for lack of headroom
}

// sweep is the cursor of the sweep.
type sweep struct {
	mu     sync.Mutex
	group  int
	db     int
	table  int // index among the tables of the group
	bucket int
	record int // records of the bucket that are done

	epoch     uint64  // of the dictionaries when the pass began
	retry     bool    // there is a new dictionary: this pass tries it on values that earlier ones did not suit
	poorAbove float64 // see compress.Store.PoorAbove
}

// candidate is a value that a step has copied.
type candidate struct {
	db       *DB
	hash     uint64
	rec      mem.Handle
	from, to int // in Compressor.copies

	// If the record is compressed, the copy has its data, and the candidate has a reference to their dictionary.
	old  *compress.Dictionary
	size int
}

// step is the state of the collect phase.
type step struct {
	*Compressor
	Swept
	ks        *Keyspace
	mode      SweepMode
	untrained bool
	growing   bool // see compress.Store.Growing
}

// SweepStep does some ten microseconds of the sweep. The caller is in a batch or holds a pass, and holds no lock.
func (c *Compressor) SweepStep(ks *Keyspace, mode SweepMode) Swept {
	store := &ks.compression.store
	st := step{Compressor: c, ks: ks, mode: mode, untrained: store.Untrained(), growing: store.Growing()}
	c.batch, c.copies = c.batch[:0], c.copies[:0]
	ks.compression.sweep.collect(&st)
	if len(c.batch) > 0 {
		d := store.Acquire()
		for i := range c.batch {
			st.finish(&c.batch[i], d)
		}
		d.Release()
		clear(c.batch)
	}
	if st.PassEnded {
		store.EndSample()
	}
	return st.Swept
}

// collect moves the cursor until the step is full or the pass ends.
func (s *sweep) collect(st *step) {
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Compactor, 0)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ks := st.ks
	var draw Draw
	for budget := sweepBuckets; budget > 0 && !st.full() && !st.PassEnded; budget-- {
		db, index := ks.dbs[s.db], s.group+s.table*GroupCount
		if db.GroupLen(s.group, false) == 0 {
			s.nextDB(st)
			continue
		}
		ks.Lock(index & shardMask)
		t := &db.tables[index]
		for ; s.bucket < t.Buckets() && budget > 0 && !st.full(); budget-- {
			if s.bucket+1 < t.Buckets() {
				draw.fetch(t, s.bucket+1)
			}
			s.visitBucket(st, db, t)
		}
		done := s.bucket >= t.Buckets()
		ks.Unlock(index & shardMask)
		if !done {
			continue
		}
		s.bucket, s.record = 0, 0
		s.table++
		if s.table == len(db.tables)/GroupCount {
			s.nextDB(st)
		}
	}
}

// nextDB moves the cursor to the next database that has keys in the group, or else to the next group.
func (s *sweep) nextDB(st *step) {
	s.table, s.bucket, s.record = 0, 0, 0
	for s.db++; s.db < len(st.ks.dbs); s.db++ {
		if st.ks.dbs[s.db].GroupLen(s.group, false) > 0 {
			return
		}
	}
	s.db, s.group = 0, (s.group+1)&groupMask
	st.Groups++
	if s.group != 0 {
		return
	}
	store := &st.ks.compression.store
	epoch := store.Epoch()
	s.retry, s.epoch, s.poorAbove = epoch != s.epoch, epoch, store.PoorAbove()
	st.PassEnded = true
	st.Unfinished = st.Unfinished || s.retry
}

// visitBucket visits the records of the cursor's bucket, and moves to the next bucket unless the step becomes full first.
func (s *sweep) visitBucket(st *step, db *DB, t *table.Table) {
	n, stopped := 0, false
	t.Walk(s.bucket, func(slot table.Slot) {
		n++
		if n <= s.record || stopped {
			return
		}
		if st.full() {
			stopped = true
			return
		}
		s.record = n
		st.Examined++
		switch e := (Entry{slot.Handle(), slot}); {
		case st.mode == SweepExpand:
			st.expand(db, e)
		case e.Compressed():
			s.visitCompressed(st, db, e.Rec)
		default:
			s.visitPlain(st, db, e.Rec)
		}
	})
	if !stopped {
		s.bucket, s.record = s.bucket+1, 0
	}
}

func (st *step) full() bool {
	return len(st.batch) == sweepValues || len(st.copies) >= sweepBytes || -st.Saved >= 4*sweepBytes || st.NoHeadroom
}

// visitPlain ages a plain record, or makes it a candidate.
func (s *sweep) visitPlain(st *step, db *DB, h mem.Handle) {
	d := object.Load(h)
	if d.Use() == object.Incompressible && !s.retry && !st.growing && st.mode != SweepThorough {
		return
	}
	value := st.worthTrying(h)
	if value == nil {
		return
	}
	store := &st.ks.compression.store
	switch {
	case st.Stress:
	case d.Use() == object.Used:
		d.WithUse(object.Idle).Store(h)
		st.Unfinished = true
		if st.untrained && !store.SampleReady() { // so the first dictionary is there before the first value is compressed
			store.Observe(st.ks.HashOf(h), value, 0)
		}
		return
	case compress.SeemsRandom(value):
		d.WithUse(object.Incompressible).Store(h)
		return
	case st.untrained && st.mode == SweepIdle && store.SampleReady():
		st.Unfinished = true
		return
	}
	st.add(candidate{db: db, rec: h, size: len(value)}, value)
}

// visitCompressed makes a compressed record a candidate if it should get the current dictionary, or the store wants to see it.
func (s *sweep) visitCompressed(st *step, db *DB, h mem.Handle) {
	all := st.growing || st.mode == SweepThorough
	if !s.retry && !all {
		return
	}
	v := object.CompressedOf(h)
	old := st.ks.compression.store.Get(v.Dictionary)
	poor := v.Dictionary == compress.NoDictionary || float64(len(v.Data)) > s.poorAbove*float64(v.Size)
	if all || poor || old.Retiring() || st.Stress {
		old.Retain()
		st.add(candidate{db: db, rec: h, old: old, size: v.Size}, v.Data)
	}
}

// add adds a candidate with a copy of its bytes.
func (st *step) add(c candidate, content []byte) {
	c.hash, c.from = st.ks.HashOf(c.rec), len(st.copies)
	st.copies = append(st.copies, content...)
	c.to = len(st.copies)
	st.batch = append(st.batch, c)
}

// expand expands a record if it is compressed and there is headroom.
func (st *step) expand(db *DB, e Entry) {
	if !e.Compressed() {
		return
	}
	saving := Saving(e.Rec)
	switch {
	case st.pinned(e.Rec):
		st.Unfinished = true
	case !st.ks.TakeHeadroom(saving):
		st.Unfinished, st.NoHeadroom = true, true
	default:
		db.Expand(e, &st.decoded)
		st.Saved -= saving
	}
}

func (st *step) pinned(h mem.Handle) bool {
	return st.ks.Pins.Any() && st.ks.Pins.Has(st.ks.Key(object.Key(h)))
}

// finish compresses a candidate with the dictionary d, and replaces its record.
func (st *step) finish(c *candidate, d *compress.Dictionary) {
	content := st.copies[c.from:c.to]
	var data []byte
	if c.old == nil {
		data = st.compress(st.ks, d, c.hash, content)
	} else {
		defer c.old.Release()
		if c.old == d && !st.growing {
			return
		}
		value := c.old.Decompress(&st.decoded, content, c.size)
		data = content
		if c.old != d {
			data = d.Compress(&st.buffer, value)
		}
		if st.growing {
			st.ks.compression.store.Observe(c.hash, value, min(len(data), len(content)))
		}
		if c.old == d {
			return
		}
	}

	shard := ShardOf(c.hash)
	st.ks.Lock(shard)
	defer st.ks.Unlock(shard)
	e, _, ok := c.db.FindRecord(c.hash, c.rec)
	if !ok || !st.unchanged(c, content) || st.pinned(c.rec) {
		st.Unfinished = true
		return
	}
	before, _ := object.Footprint(c.rec)
	saved := before - object.CompressedFootprint(c.rec, len(data))
	switch {
	case c.old == nil && !st.worthStoring(c.rec, len(data)):
		object.Load(c.rec).WithUse(object.Incompressible).Store(c.rec)
	case c.old == nil || saved > 0 || st.Stress || c.old.Retiring() && (saved == 0 || st.ks.TakeHeadroom(-saved)):
		e.slot.Replace(st.ks.newCompressed(c.rec, data, c.size, d))
		st.ks.release(c.rec)
		st.Saved += saved
	}
}

// unchanged reports whether the record of a candidate is as the step has found it. The handle alone does not tell: a value
// can change in place, and a new record of the key can get the same block.
func (st *step) unchanged(c *candidate, content []byte) bool {
	d := object.Load(c.rec)
	if c.old == nil {
		return (d.Use() != object.Used || st.Stress) && bytes.Equal(object.Compressible(c.rec, &st.text), content)
	}
	if !d.Compressed() {
		return false
	}
	v := object.CompressedOf(c.rec)
	return v.Dictionary == c.old.ID() && v.Size == c.size && bytes.Equal(v.Data, content)
}
