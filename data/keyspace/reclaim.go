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
	table  int // next table to free
	group  int // next wheel to free

	sections [WalksMax]*section // sections of walks that still go through the tables
}

// held reports whether a walk has still to go through the next table to be freed.
func (d *detached) held() bool {
	for _, s := range d.sections {
		if s != nil && int(s.done.Load()) <= d.table {
			return true
		}
	}
	return false
}

func (ks *Keyspace) detach(d *detached) {
	ks.pending.Add(d.keys)
	ks.reclaimMu.Lock()
	ks.reclaim = append(ks.reclaim, d)
	ks.reclaimMu.Unlock()
}

// Reclaim frees flushed data, about budget buckets of it, and reports whether
// more is left. Any goroutine may call it; at most one works at a time, the
// others return false at once.
func (ks *Keyspace) Reclaim(budget int) (more bool) {
	if ks.pending.Load() == 0 && !ks.hasDetached() {
		return false
	}
	if !ks.reclaimMu.TryLock() {
		return false
	}
	defer ks.reclaimMu.Unlock()
	return ks.reclaimSome(budget)
}

// ReclaimNow is Reclaim for a caller that refuses a write if there is nothing to free: it
// waits while another goroutine frees its budget. The caller holds no locks.
func (ks *Keyspace) ReclaimNow(budget int) (more bool) {
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Reclaim, 0)
	}
	ks.reclaimMu.Lock()
	defer ks.reclaimMu.Unlock()
	return ks.reclaimSome(budget)
}

// reclaimSome frees flushed data, about budget buckets of it, and reports whether more is
// left. The caller holds reclaimMu.
func (ks *Keyspace) reclaimSome(budget int) (more bool) {
	if ks.freeOrphans(budget) {
		return true
	}
	i := ks.nextDetached()
	if i < 0 {
		return false
	}
	if ks.free(ks.reclaim[i], budget) {
		ks.reclaim = append(ks.reclaim[:i], ks.reclaim[i+1:]...)
	}
	return ks.nextDetached() >= 0 || ks.hasOrphans()
}

// nextDetached returns the index of the flushed data to free next, -1 if there are none, or if
// walks still need all of them. The caller holds reclaimMu.
func (ks *Keyspace) nextDetached() int {
	for i, d := range ks.reclaim {
		if d.table == len(d.tables) || !d.held() {
			return i
		}
	}
	return -1
}

func (ks *Keyspace) hasOrphans() bool {
	ks.orphanMu.Lock()
	defer ks.orphanMu.Unlock()
	return len(ks.orphans) > 0
}

func (ks *Keyspace) hasDetached() bool {
	if !ks.reclaimMu.TryLock() {
		return false
	}
	defer ks.reclaimMu.Unlock()
	return ks.nextDetached() >= 0
}

// free works on d and reports whether all of it is gone.
func (ks *Keyspace) free(d *detached, budget int) bool {
	n := int64(0)
	drop := func(h mem.Handle) {
		if object.Load(h).Compressed() {
			ks.freeCompressed(h)
			n++
			return
		}
		if object.Load(h)&object.FlagCut != 0 {
			ks.Lock(d.table & shardMask)
			left := ks.leaveToWalks(h)
			ks.Unlock(d.table & shardMask)
			if left {
				n++
				return
			}
		}
		if object.FreeCost(h) >= lazyBlocks {
			ks.putAside(h)
			return
		}
		object.Free(h)
		n++
	}
	defer func() {
		ks.pending.Add(-n)
		ks.freed.Add(n)
	}()
	for ; d.table < len(d.tables); d.table++ {
		if d.held() {
			return false
		}
		t := &d.tables[d.table]
		b := t.Buckets()
		if !t.Clear(ks.arenaOf(d.table), budget, drop) {
			return false
		}
		if budget -= b; budget <= 0 {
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
	ks.reclaimMu.Lock()
	defer ks.reclaimMu.Unlock()
	return len(ks.reclaim) > 0 && ks.nextDetached() < 0 && !ks.hasOrphans()
}

// PendingObjects returns the number of flushed keys not yet freed.
func (ks *Keyspace) PendingObjects() int64 { return ks.pending.Load() }

// ResetFreed makes FreedObjects count from 0 again.
func (ks *Keyspace) ResetFreed() { ks.freed.Store(0) }

// FreedObjects returns the number of flushed keys freed so far.
func (ks *Keyspace) FreedObjects() int64 { return ks.freed.Load() }
