package keyspace

import (
	"fmt"

	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// MemCheck compares, both ways, the blocks reachable from the databases with
// those that the arenas count as allocated, and checks the counters and the
// place of every record. The caller is exclusive. Cost: the whole data set.
func (ks *Keyspace) MemCheck() error {
	reach := make(map[mem.Handle]bool)
	var err error
	add := func(h mem.Handle) {
		if reach[h] && err == nil {
			err = fmt.Errorf("keyspace: block %#x is reachable twice", uint64(h))
		}
		reach[h] = true
	}
	for _, db := range ks.dbs {
		db.tableBlocks(add)
		db.timerBlocks(add)
		if e := db.check(); e != nil && err == nil {
			err = e
		}
	}
	ks.backlogBlocks(add)
	ks.partBlocks(add)
	if err != nil {
		return err
	}
	if err := ks.compareArenas(reach); err != nil {
		return err
	}
	return ks.checkCompressed()
}

func (db *DB) timerBlocks(fn func(mem.Handle)) {
	for i := range db.groups {
		if w := db.groups[i].wheel; w != nil {
			w.Blocks(fn)
		}
	}
}

func (ks *Keyspace) backlogBlocks(fn func(mem.Handle)) {
	b := &ks.backlog
	b.background.Lock()
	defer b.background.Unlock()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, h := range b.orphans {
		object.Blocks(h, fn)
	}
	for _, c := range b.cut {
		object.Blocks(c.rec, fn)
	}
	for _, d := range b.flushed {
		db := &DB{ks: ks, tables: d.tables, groups: d.groups}
		db.tableBlocks(fn)
		db.timerBlocks(fn)
	}
}

// compareArenas checks that exactly the reachable blocks are allocated.
func (ks *Keyspace) compareArenas(reach map[mem.Handle]bool) error {
	leaked, first := 0, mem.Handle(0)
	seen := 0
	visit := func(h mem.Handle, size int) {
		if reach[h] {
			seen++
			return
		}
		if leaked == 0 {
			first = h
		}
		leaked++
	}
	for i := range ks.groups {
		ks.groups[i].arena.Walk(visit)
	}
	ks.timers.Walk(visit)
	if leaked > 0 {
		return fmt.Errorf("keyspace: %d blocks allocated but not reachable, the first at %#x, %d bytes", leaked, uint64(first), mem.BlockSize(first))
	}
	if seen != len(reach) {
		return fmt.Errorf("keyspace: %d of %d reachable blocks are not allocated", len(reach)-seen, len(reach))
	}
	return nil
}

// Blocks returns the number of allocated blocks of all arenas, the table's and
// the wheels' included. Cost: the whole data set.
func (ks *Keyspace) Blocks() int {
	n := 0
	count := func(mem.Handle, int) { n++ }
	for i := range ks.groups {
		ks.groups[i].arena.Walk(count)
	}
	ks.timers.Walk(count)
	return n
}

// check compares the counters of a database with its tables, and the place of
// every record with its hash.
func (db *DB) check() error {
	keys := make([]int64, GroupCount)
	volatile := make([]int64, GroupCount)
	timed := make([]int64, GroupCount)
	newer := int64(0)
	var err error
	for i := range db.tables {
		t := &db.tables[i]
		keys[i&groupMask] += int64(t.Len())
		if e := t.Validate(db.ks); e != nil {
			return fmt.Errorf("keyspace: database %d table %d: %w", db.index, i, e)
		}
		for b := range t.Buckets() {
			t.Walk(b, func(s table.Slot) {
				h := s.Handle()
				if at := tableOf(db.ks.HashOf(h), len(db.tables)); at != i {
					err = fmt.Errorf("keyspace: key %q of table %d is in table %d", object.Key(h), at, i)
				}
				for n := range db.sections {
					if db.sections[n].Load() == nil && s.Flag(table.SavedA+table.Flag(n)) {
						err = fmt.Errorf("keyspace: key %q has the flag of walk %d, which there is not", object.Key(h), n)
					}
				}
				if object.StrayFlag(h) {
					err = fmt.Errorf("keyspace: an element of %q has the flag of a walk, which there is not", object.Key(h))
				}
				if object.Expiry(h) >= 0 {
					volatile[i&groupMask]++
				}
				newer += newerStreams(h)
				n, e := checkFields(h)
				timed[i&groupMask] += n
				if e != nil {
					err = e
				}
			})
		}
	}
	if n := db.NewerStreams(); n != newer {
		return fmt.Errorf("keyspace: database %d counts %d newer streams; it has %d", db.index, n, newer)
	}
	for i := range db.groups {
		g := &db.groups[i]
		if g.keys.Load() != keys[i] || g.volatile.Load() != volatile[i] || g.timers() != timed[i] {
			return fmt.Errorf("keyspace: database %d group %d counts %d keys, %d volatile, %d timed; it has %d, %d, %d",
				db.index, i, g.keys.Load(), g.volatile.Load(), g.timers(), keys[i], volatile[i], timed[i])
		}
	}
	return err
}
