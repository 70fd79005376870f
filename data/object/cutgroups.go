package object

import (
	"encoding/binary"
	"math"

	"kvorum/data/ds/btree"
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// Cuts of the groups of a stream. See cut.go. A walk reads the pending entries of a group in
// the order of their ids, so the id that it has come to tells which entries it has read. Each
// pending entry also has a flag for each walk. The flag tells the walk to skip the entry when
// it comes to it: the entry was added after the cut, or a copy of it was kept before it
// changed.
//
//	cut of a stream: | cut of a sequence 48 | cut of the first group 8 | pending entries 8 |
//	cut of a group:  | next id to read: ms 8, seq 8 | group 8 | cut of the next group 8 |
//	                 | kept 8 | entries in kept 8 |
//	kept:            | kept block before 8 | 100 x (ms of the id 8, copy of the pending block 32) |
//
// G1: a group has a cut for a walk if and only if the walk has still to read it. G2: the flag
// of a walk is clear in the pending entries that the walk has passed, and in all entries of
// groups that have no cut for this walk.

const (
	// Offsets in the cut of a stream.
	cutGroup  = cutNodesSize // cut of the first group that is not read to its end
	cutClaims = cutGroup + 8 // pending entries of all groups when the stream was cut

	cutStreamSize = cutClaims + 8

	// Offsets in the cut of a group.
	groupPassed  = 0 // next id to read
	groupOf      = 16
	groupNext    = 24
	groupKept    = 32
	groupFill    = 40 // entries in the first kept block
	cutGroupSize = 48

	claimSize     = 8 + PendingSize             // size of a kept pending entry
	claimCapacity = 100                         // entries of a kept block
	claimsSize    = 8 + claimCapacity*claimSize // size of a kept block

	// claimSteps is how many entries one call of ReadClaims looks at, at most.
	claimSteps = 256

	claimFlagShift = 62 // bit of the flag for walk 0, in the word of a pending block with the consumer
)

// Claim is an entry that was pending in a group when the stream was cut.
type Claim struct {
	Ms, Seq      uint64     // id of the entry
	Stamp, Count int64      // stamp of the last delivery or of the release, and number of deliveries
	Consumer     mem.Handle // consumer that has the entry; 0: it was released
}

// claimAt decodes the pending block, or the copy of one, at the offset at of h. ms is the first
// half of its id.
func claimAt(ms uint64, h mem.Handle, at int) Claim {
	return Claim{
		Ms: ms, Seq: binary.BigEndian.Uint64(mem.View(h, at+8)[at:]),
		Stamp: int64(mem.Load64(h, at+PendingStampAt)), Count: int64(mem.Load64(h, at+PendingCountAt)),
		Consumer: consumerOf(mem.Load64(h, at+pendingConsumerAt)),
	}
}

// consumerOf returns the consumer from the word of a pending block, without the flags.
func consumerOf(word uint64) mem.Handle { return mem.Handle(word & (1<<claimFlagShift - 1)) }

// PendingConsumer returns the consumer that has the pending entry h, 0 if nobody has it.
func PendingConsumer(h mem.Handle) mem.Handle { return consumerOf(mem.Load64(h, pendingConsumerAt)) }

// SetPendingConsumer gives the pending entry h to a consumer.
func SetPendingConsumer(h, consumer mem.Handle) {
	flags := mem.Load64(h, pendingConsumerAt) &^ (1<<claimFlagShift - 1)
	mem.Store64(h, pendingConsumerAt, uint64(consumer)|flags)
}

// InitPending prepares a new pending block: no consumer has the entry yet.
func InitPending(h mem.Handle) { mem.Store64(h, pendingConsumerAt, 0) }

// claimFlag returns the bit that tells a walk to skip a pending entry.
func claimFlag(walk int) uint64 { return 1 << (claimFlagShift + walk) }

// bigGroups reports whether a stream has more than bigItems groups and pending entries.
func bigGroups(root mem.Handle) bool {
	groups := btree.Load(root, StreamGroupsAt, PartyName)
	n := 0
	for c := groups.First(); c.Valid() && n <= bigItems; c.Next() {
		pending := btree.Load(mem.Handle(c.Entry().B), GroupPendingAt, PendingSeq)
		n += 1 + int(pending.Len())
	}
	return n > bigItems
}

// cutGroups makes a cut of each group of a stream for a walk. O(groups).
func cutGroups(a *mem.Arena, root, cut mem.Handle, walk int) {
	groups := btree.Load(root, StreamGroupsAt, PartyName)
	last, at, claims := cut, cutGroup, uint64(0)
	for c := groups.First(); c.Valid(); c.Next() {
		g := mem.Handle(c.Entry().B)
		pending := btree.Load(g, GroupPendingAt, PendingSeq)
		claims += pending.Len()
		one := a.Alloc(cutGroupSize, mem.KindNode)
		clear(mem.View(one, cutGroupSize))
		mem.Store64(one, groupOf, uint64(g))
		mem.Store64(g, groupCutsAt+8*walk, uint64(one))
		mem.Store64(last, at, uint64(one))
		last, at = one, groupNext
	}
	mem.Store64(cut, cutClaims, claims)
}

// CutClaims returns how many entries were pending in all groups when the stream was cut.
func CutClaims(cut mem.Handle) int { return int(mem.Load64(cut, cutClaims)) }

// unread reports whether the walk has not come to this id yet. cut is that of the group.
func unread(cut mem.Handle, ms, seq uint64) bool {
	at := mem.Load64(cut, groupPassed)
	return ms > at || ms == at && seq >= mem.Load64(cut, groupPassed+8)
}

// setPassed sets the next id that the walk has to read in a group.
func setPassed(cut mem.Handle, ms, seq uint64) {
	mem.Store64(cut, groupPassed, ms)
	mem.Store64(cut, groupPassed+8, seq)
}

// KeepClaim must be called before the pending entry h of a group is changed or removed: it
// keeps a copy for the walks that have still to read the entry. ms is the first half of its id.
func KeepClaim(a *mem.Arena, group mem.Handle, ms uint64, h mem.Handle) {
	for i := range WalksMax {
		cut := mem.Handle(mem.Load64(group, groupCutsAt+8*i))
		word := mem.Load64(h, pendingConsumerAt)
		if cut == 0 || word&claimFlag(i) != 0 || !unread(cut, ms, claimAt(ms, h, 0).Seq) {
			continue
		}
		b, n := mem.Handle(mem.Load64(cut, groupKept)), mem.Load64(cut, groupFill)
		if b == 0 || n == claimCapacity {
			next := a.Alloc(claimsSize, mem.KindNode)
			mem.Store64(next, 0, uint64(b))
			mem.Store64(cut, groupKept, uint64(next))
			b, n = next, 0
		}
		at := 8 + int(n)*claimSize
		mem.Store64(b, at, ms)
		copy(mem.View(b, at+claimSize)[at+8:], mem.View(h, PendingSize))
		mem.Store64(cut, groupFill, n+1)
		mem.Store64(h, pendingConsumerAt, word|claimFlag(i))
	}
}

// MarkNewClaim marks the pending entry h, which was just added to a group, so that no walk
// reads it. ms is the first half of its id.
func MarkNewClaim(group mem.Handle, ms uint64, h mem.Handle) {
	for i := range WalksMax {
		if cut := mem.Handle(mem.Load64(group, groupCutsAt+8*i)); cut != 0 && unread(cut, ms, claimAt(ms, h, 0).Seq) {
			mem.Store64(h, pendingConsumerAt, mem.Load64(h, pendingConsumerAt)|claimFlag(i))
		}
	}
}

// ReadClaims calls fn for pending entries that the walk has still to read, until fn returns
// false. They are of one group: the first that the walk has not read to its end. It reports
// whether this group has more; when it has not, the next call goes on with the next group.
func ReadClaims(cut mem.Handle, walk int, fn func(c Claim, kept bool) bool) (more bool) {
	one := mem.Handle(mem.Load64(cut, cutGroup))
	if one == 0 {
		return false // all groups have been read
	}
	for b := mem.Handle(mem.Load64(one, groupKept)); b != 0; b = mem.Handle(mem.Load64(one, groupKept)) {
		n := int(mem.Load64(one, groupFill)) - 1
		at := 8 + n*claimSize
		c := claimAt(mem.Load64(b, at), b, at+8)
		mem.Store64(one, groupFill, uint64(n))
		if n == 0 {
			dropClaims(one, b)
		}
		if !fn(c, true) {
			return true
		}
	}
	g := mem.Handle(mem.Load64(one, groupOf))
	if readTree(g, one, claimFlag(walk), fn) {
		return true
	}
	mem.Store64(g, groupCutsAt+8*walk, 0)
	mem.Store64(cut, cutGroup, mem.Load64(one, groupNext))
	mem.Free(one, mem.KindNode)
	return false
}

// dropClaims frees b, the first kept block of the cut of a group, which must be empty.
func dropClaims(one, b mem.Handle) {
	before := mem.Load64(b, 0)
	mem.Store64(one, groupKept, before)
	if before != 0 {
		mem.Store64(one, groupFill, claimCapacity)
	}
	mem.Free(b, mem.KindNode)
}

// readTree does the part of ReadClaims that reads entries from the group itself.
func readTree(g, one mem.Handle, flag uint64, fn func(c Claim, kept bool) bool) (more bool) {
	pending := btree.Load(g, GroupPendingAt, PendingSeq)
	var seq [8]byte
	binary.BigEndian.PutUint64(seq[:], mem.Load64(one, groupPassed+8))
	at := pending.Seek(btree.Key{A: mem.Load64(one, groupPassed), Name: seq[:]})
	for n := 1; at.Valid(); n++ {
		h := mem.Handle(at.Entry().B)
		c := claimAt(at.Entry().A, h, 0)
		goOn := n < claimSteps
		if word := mem.Load64(h, pendingConsumerAt); word&flag != 0 {
			mem.Store64(h, pendingConsumerAt, word&^flag)
		} else {
			goOn = fn(c, false) && goOn
		}
		at.Next()
		if at.Valid() && !goOn {
			next := mem.Handle(at.Entry().B)
			setPassed(one, at.Entry().A, claimAt(0, next, 0).Seq)
			return true
		}
	}
	setPassed(one, math.MaxUint64, math.MaxUint64)
	return false
}

// groupCutBlocks calls fn for the blocks of the cuts of all groups of a stream.
func groupCutBlocks(cut mem.Handle, fn func(mem.Handle)) {
	for one := mem.Handle(mem.Load64(cut, cutGroup)); one != 0; one = mem.Handle(mem.Load64(one, groupNext)) {
		fn(one)
		for b := mem.Handle(mem.Load64(one, groupKept)); b != 0; b = mem.Handle(mem.Load64(b, 0)) {
			fn(b)
		}
	}
}

// LeaveGroup is called when a group was removed from a stream and put into the stream of the
// record rest, alone. If walks have still to read the group, it notes their cuts in this
// record, so that it is not freed before they have read it.
func (c *Cut) LeaveGroup(rest, group mem.Handle) {
	root, at := Root(rest), stateSize(EncStream)
	for i, cut := range c.of {
		if mem.Load64(group, groupCutsAt+8*i) == 0 {
			continue
		}
		if cut == 0 {
			invariants.Fail("object: walk %d reads a group of a stream that it does not", i)
		}
		mem.Store64(root, at+8*i, uint64(cut))
		(Load(rest) | FlagCut).Store(rest)
	}
}

// Uncut clears FlagCut of the record h. No walk may read its value any more.
func Uncut(h mem.Handle) { (Load(h) &^ FlagCut).Store(h) }

// strayClaim reports whether a pending entry of a stream has the flag of a walk that has no cut
// of its group.
func strayClaim(root mem.Handle) (stray bool) {
	groups := btree.Load(root, StreamGroupsAt, PartyName)
	for c := groups.First(); c.Valid(); c.Next() {
		g := mem.Handle(c.Entry().B)
		pending := btree.Load(g, GroupPendingAt, PendingSeq)
		for p := pending.First(); p.Valid(); p.Next() {
			word := mem.Load64(mem.Handle(p.Entry().B), pendingConsumerAt)
			for i := range WalksMax {
				stray = stray || word&claimFlag(i) != 0 && mem.Load64(g, groupCutsAt+8*i) == 0
			}
		}
	}
	return stray
}
