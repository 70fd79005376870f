package keyspace

import (
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/lockorder"
)

// detached is the data of a flushed or replaced database, to be freed: no client can reach them.
type detached struct {
	tables []table.Table
	groups []dbGroup
	keys   int64
	table  int  // next table to free
	group  int  // next wheel to free
	taken  bool // a goroutine works on it; guarded by backlog.mu

	sections [WalksMax]*section // sections of walks that still go through the tables
}

// held reports whether a walk has still to go through the next table to be freed.
func (d *detached) held() bool {
	if d.table == len(d.tables) {
		return false
	}
	for _, s := range d.sections {
		if s != nil && int(s.done.Load()) <= d.table {
			return true
		}
	}
	return false
}

// heapBytes returns about how much the database takes of Go's heap, however few keys it has.
func (d *detached) heapBytes() int { return len(d.tables)*table.StateSize + len(d.groups)*cacheLine }

// detach leaves a database to lazy free. The caller has allocated the tables of another one in its place, and pays for these.
func (ks *Keyspace) detach(d *detached) {
	size := d.heapBytes()
	ks.backlog.addFlushed(d)
	ks.assist(size)
}

// Reclaim frees about budget buckets of what waits to be freed, and reports whether
// more is left. Any goroutine may call it, without locks; at most one works at a time, the
// others return false at once.
func (ks *Keyspace) Reclaim(budget int) (more bool) {
	b := &ks.backlog
	if b.isEmpty() || !b.background.TryLock() {
		return false
	}
	defer b.background.Unlock()
	ks.settleCut()
	ks.freeSome(budget)
	return b.hasWork(false)
}

// ReclaimNow is Reclaim for a caller that refuses a write if there is nothing to free: it
// waits while another goroutine frees its budget.
func (ks *Keyspace) ReclaimNow(budget int) (more bool) {
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Reclaim, 0)
	}
	b := &ks.backlog
	if b.isEmpty() && b.pending.Load() == 0 {
		return false
	}
	b.background.Lock()
	defer b.background.Unlock()
	ks.settleCut()
	ks.freeSome(budget)
	return b.hasWork(true)
}

// settleCut leaves the cut records to the walks that still read them, and makes orphans of the others.
func (ks *Keyspace) settleCut() {
	for _, c := range ks.backlog.takeCut() {
		ks.Lock(c.shard)
		left := ks.leaveToWalks(c.rec)
		ks.Unlock(c.shard)
		if left {
			ks.backlog.countFreed(1)
		} else {
			ks.backlog.addOrphan(c.rec)
		}
	}
}

// freeSome frees about budget buckets or nodes of one job, and reports whether there was one. The caller may hold any lock.
func (ks *Keyspace) freeSome(budget int) (worked bool) {
	b := &ks.backlog
	j, ok := b.take()
	if !ok {
		return false
	}
	done := false
	if j.flushed != nil {
		done = ks.freeFlushed(j.flushed, budget)
	} else if object.FreeSome(j.orphan, budget) {
		done = true
		b.countFreed(1)
	}
	b.giveBack(j, done)
	return true
}

// freeFlushed works on d and reports whether all of it is gone.
func (ks *Keyspace) freeFlushed(d *detached, budget int) bool {
	n := int64(0)
	drop := func(h mem.Handle) {
		switch header := object.Load(h); {
		case header.Compressed():
			ks.freeCompressed(h)
			n++
		case header&object.FlagCut != 0 && ks.walking():
			ks.backlog.addCut(cutRecord{h, d.table & shardMask})
		case object.FreeCost(h) >= lazyBlocks:
			ks.backlog.addOrphan(h)
		default:
			object.Free(h)
			n++
		}
	}
	defer func() { ks.backlog.countFreed(n) }()
	for ; d.table < len(d.tables); d.table++ {
		if d.held() {
			return false
		}
		t := &d.tables[d.table]
		b := t.Buckets()
		if !t.Clear(ks.arenaOf(d.table), budget, drop) {
			return false
		}
		budget -= b
		if budget <= 0 {
			d.table++
			return false
		}
	}
	for ; d.group < GroupCount; d.group++ {
		if w := d.groups[d.group].wheel; w != nil && !w.Free(budget) {
			return false
		}
	}
	return true
}

// Held reports whether there are flushed data to free, and walks still have to go through all of
// them.
func (ks *Keyspace) Held() bool {
	b := &ks.backlog
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.flushed) > 0 && b.taken == 0 && !b.hasWorkLocked()
}

// Freeing reports whether anything waits to be freed.
func (ks *Keyspace) Freeing() bool { return !ks.backlog.isEmpty() }

// PendingObjects returns the number of large values and flushed keys that are not freed yet.
func (ks *Keyspace) PendingObjects() int64 { return ks.backlog.pending.Load() }

// ResetFreed makes FreedObjects count from 0 again.
func (ks *Keyspace) ResetFreed() { ks.backlog.freed.Store(0) }

// FreedObjects returns the number of such objects freed so far.
func (ks *Keyspace) FreedObjects() int64 { return ks.backlog.freed.Load() }
