package zset

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Filler fills a new set with distinct members that come in ascending order, such as a range of another set. The
// result is that of Put, but neither the table nor the tree is searched, and no bucket is split. Nothing else may use the set
// between Start and Finish.
type Filler struct {
	s        *Set
	reserved table.Table  // empty buckets, until the set is unpacked
	edge     btree.Cursor // where the next member belongs, once the set is unpacked

	// The newest elements enter the table later, when their buckets have been prefetched.
	pending int
	elems   [prefetchBatch]mem.Handle
	hashes  [prefetchBatch]uint64
}

// Start begins to fill s, which must be empty and packed. f must be zero.
func (f *Filler) Start(s *Set) { f.s = s }

// Reserve allocates the buckets for count members in all, before the first is added. Calls with a growing count do it in slices. The
// set must get too many members to stay packed.
func (f *Filler) Reserve(count int) { f.reserved.Widen(f.s.arena, count) }

// Unpack is [Set.Unpack].
func (f *Filler) Unpack() {
	f.s.unpackInto(f.reserved)
	f.edge = f.s.order.End()
}

// Add adds the next member. The arguments are those of [Set.Put].
func (f *Filler) Add(member []byte, score float64, lim Limits, buf *[]byte) {
	s := f.s
	if s.pack {
		if s.staysPacked(member, lim) {
			s.insertPackedAt(listpack.End(object.Packed(s.rec)), member, score, buf)
			return
		}
		f.Unpack()
	}

	e := object.NewMember(s.arena, member, score)
	f.edge.Insert(s.arena, btree.Entry{A: word(score), B: uint64(e)})
	f.edge.Next()

	f.elems[f.pending], f.hashes[f.pending] = e, s.PrefetchBucket(member)
	f.pending++
	if f.pending == prefetchBatch {
		f.flush()
	}
}

func (f *Filler) flush() {
	for i, e := range f.elems[:f.pending] {
		f.s.table.Insert(f.s.arena, f.hashes[i], e, object.ByName)
	}
	f.pending = 0
}

// Finish completes the set.
func (f *Filler) Finish() {
	if !f.s.pack {
		f.flush()
		f.s.save()
	}
}
