package upkeep

import (
	"math"
	"sync"
	"sync/atomic"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/keyspace"
)

// When values are compressed. The sweep itself is in data/keyspace/sweep.go; this file and squeeze.go drive it.
//
//	memory in use, as a share of the capacity    0 ............ 7/8 ....... 15/16 ....... 1 (maxmemory)
//	values that are read often are expanded      |---------------|
//	idle values are compressed in slices         |--------------------------------------------------->
//	loads and replicas wait for compression                                   |---------------------->
//	clients wait for compression, then evict                                              |---------->
//
// The capacity is maxmemory, or what the machine can spare if that is less. When compression is turned off, the sweep expands
// values instead, as far as 7/8 of the capacity. The rest stays compressed until there is headroom.

// Compression is the value of value-compression.
type Compression uint8

// The values of Compression.
const (
	CompressionOff Compression = iota
	CompressionOn
	// CompressionStress is for tests: each command compresses its keys, and dictionaries are trained all the time.
	CompressionStress
)

const (
	spareShare   = 8  // values are expanded while an eighth of the capacity is free
	crowdedShare = 16 // loads and replicas compress while less than a sixteenth is free
	grantShare   = 32 // at most this part of the capacity is granted to expansions between two slices

	// passPauseNs is the least time between two passes of the sweep, so also the least time for which a value is idle before it is
	// compressed. passPauseKeyNs for each key keeps passes that find nothing at about 2 % of a processor.
	passPauseNs    = 10_000_000_000
	passPauseKeyNs = 2000
	stressPauseNs  = 50_000_000
)

// compression is what the maintainers share about value compression.
type compression struct {
	spare   atomic.Int64 // see NoteCapacity; 0: unknown
	changed atomic.Bool  // commands have changed data since the present pass began
	ceiling atomic.Int64 // see ExpectRefit; 0: none

	mu         sync.Mutex  // a leaf; guards the rest
	mode       Compression // of the last slice
	passing    bool        // slices are doing a pass
	unfinished bool        // the present or last pass has left work for the next
	examined   int64       // keys of the present pass
	nextPass   int64       // ticks
	usedAfter  int64       // bytes of the keyspace after the last pass
	epochAfter uint64      // of the dictionaries, after the last pass
	squeeze    squeeze
}

// NoteCapacity tells how much memory the server can use without maxmemory, in bytes. Any goroutine may call it.
func (s *Shared) NoteCapacity(bytes int64) { s.compression.spare.Store(bytes) }

// capacity returns the bytes within which compression should keep used_memory.
func (s *Shared) capacity(l *Limit) int64 {
	capacity := int64(math.MaxInt64 / 2)
	if l.Max > 0 {
		capacity = min(capacity, l.Max) + s.pressure.notCounted.Load()
	}
	if spare := s.compression.spare.Load(); spare > 0 {
		capacity = min(capacity, spare)
	}
	return capacity
}

// HasHeadroom reports whether so many more bytes of plain values fit with room to spare. Any goroutine may call it.
func (s *Shared) HasHeadroom(l *Limit, bytes int64) bool { return s.headroom(l) >= bytes }

// headroom returns by how many bytes values may be expanded, which may be negative.
func (s *Shared) headroom(l *Limit) int64 {
	capacity := s.capacity(l)
	return capacity - capacity/spareShare - s.UsedMemory()
}

// compressor is a worker's part of value compression.
type compressor struct {
	keyspace.Compressor
	limit   Limit  // unlike the evictor's, also set for a loader
	dirty   uint64 // changes that the worker had made at its last slice
	brought int    // bytes that replayed commands have brought since the last check of the memory
}

// AdoptCompression takes over the settings of value compression.
func (k *Maintainer) AdoptCompression(l *Limit) {
	if l.Max != k.compressor.limit.Max {
		k.s.ks.SetHeadroom(0) // until the next slice
	}
	k.compressor.limit = *l
	k.compressor.Stress = l.Compression == CompressionStress
	k.ctx.Views.Verify = k.compressor.Stress
	k.ctx.Unsettled = k.ctx.Unsettled || k.compressor.Stress
}

// Crowded implements command.MemoryPressure.
func (k *Maintainer) Crowded() bool {
	limit := &k.compressor.limit
	return (limit.Compression != CompressionOff || k.s.ks.Dictionaries().Used()) && !k.s.HasHeadroom(limit, 0)
}

// Settle follows a handler that has left Ctx.Unsettled set. spec and keys are those of its command, whose locks are still held.
func (k *Maintainer) Settle(spec *command.Spec, keys []keyspace.Key) {
	c, co := k.ctx, &k.compressor
	c.Views.Release(k.s.ks, 0)
	expanded := c.Expanded
	c.Expanded, c.Unsettled = 0, co.Stress
	k.evictor.headroom -= int64(expanded)
	k.evictor.brought += int64(expanded)
	co.brought += expanded

	again := co.Stress
	if expanded > 0 && !again {
		// With compression on, a command that may need memory is followed by squeeze, eviction or an error. Other commands
		// must not make the data grow beyond the limit: HDEL, PFCOUNT, or a master's writes after compression was turned off.
		guarded := spec.Flags&command.DenyOOM != 0 && (co.limit.Compression == CompressionOn || k.Limited() && !c.Sess.Replays())
		switch {
		case !guarded:
			again = !k.s.HasHeadroom(&co.limit, 0)
		case c.Sess.Flags&command.InExec != 0: // none of that happens between the commands of a transaction or script
			again = k.s.UsedMemory() > k.s.capacity(&co.limit)
		}
	}
	if !again {
		return
	}
	for _, key := range keys {
		if c.Held(keyspace.ShardOf(key.Hash)) { // a blocked client is served under the lock of only one of its keys
			co.Key(c.DB, key)
		}
	}
}

// compress does the sweep until the slice ends, and reports whether a pass is under way.
func (k *Maintainer) compress(end int64) (more bool) {
	s, co := k.s, &k.compressor
	store := s.ks.Dictionaries()
	if co.limit.Compression == CompressionOff && !store.Used() {
		return false
	}
	store.Collect()
	headroom := s.headroom(&co.limit)
	s.ks.SetHeadroom(min(headroom, s.capacity(&co.limit)/grantShare))
	k.noteChanges()

	mode := keyspace.SweepIdle
	if co.limit.Compression == CompressionOff {
		if keys, _ := s.ks.Compressed(); keys == 0 {
			store.Reset()
			return false
		}
		if headroom <= 0 {
			return false
		}
		mode = keyspace.SweepExpand
	}
	if !s.needsPass(co.limit.Compression) {
		return false
	}
	for {
		swept := co.SweepStep(s.ks, mode)
		s.noteSwept(swept, co.Stress)
		if swept.PassEnded || swept.NoHeadroom {
			return false
		}
		if s.clock.Ticks() >= end {
			return true
		}
	}
}

// noteChanges tells the sweep if the worker has changed data.
func (k *Maintainer) noteChanges() {
	if *k.dirty != k.compressor.dirty {
		k.compressor.dirty = *k.dirty
		k.s.compression.changed.Store(true)
	}
}

// needsPass reports whether slices should sweep now. A server whose data do not change stops sweeping after two passes.
func (s *Shared) needsPass(mode Compression) bool {
	c := &s.compression
	c.mu.Lock()
	defer c.mu.Unlock()
	switched := mode != c.mode
	c.mode = mode
	switch {
	case switched: // the cursor may be in the middle of a pass, so another one follows
		c.passing, c.unfinished = true, true
		return true
	case c.passing:
		return true
	case s.clock.Ticks() < c.nextPass:
		return false
	}
	// The bytes also change without a write command: by a load, or by the expansion of values that are read.
	moved := s.ks.UsedBytes() != c.usedAfter || s.ks.Dictionaries().Epoch() != c.epochAfter
	if c.changed.Swap(false) || c.unfinished || moved || mode == CompressionOff {
		c.passing, c.unfinished = true, false
	}
	return c.passing
}

// noteSwept notes a step of the sweep, and plans the next pass if one has ended.
func (s *Shared) noteSwept(swept keyspace.Swept, stress bool) {
	c := &s.compression
	c.mu.Lock()
	defer c.mu.Unlock()
	c.examined += int64(swept.Examined)
	c.unfinished = c.unfinished || swept.Unfinished
	if !swept.PassEnded {
		return
	}
	pauseNs := max(passPauseNs, c.examined*passPauseKeyNs)
	if stress {
		pauseNs = max(stressPauseNs, c.examined*passPauseKeyNs)
	}
	c.passing, c.examined = false, 0
	c.nextPass = s.clock.Ticks() + pauseNs/clock.NsPerMs*s.clock.TicksPerMs()
	c.usedAfter, c.epochAfter = s.ks.UsedBytes(), s.ks.Dictionaries().Epoch()
	s.ks.Dictionaries().Trim()
}
