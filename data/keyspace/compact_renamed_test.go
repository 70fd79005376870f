package keyspace

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/hash"
)

// TestCompactionReachesRenamedValues: a value stays in the arena of its first key. A pass must still move all its blocks out of sparse
// spans, whatever group and database its key is in now.
func TestCompactionReachesRenamedValues(t *testing.T) {
	inBothForms(t, testCompactionReachesRenamedValues)
}

func testCompactionReachesRenamedValues(t *testing.T) {
	const keys, kept = 4000, 10 // one in so many is kept
	w := newWorld(t, 2)
	from, to := w.ks.DB(0), w.ks.DB(1)
	text := []byte(strings.Repeat("x", 2000))
	var buf []byte
	for i := range keys {
		src, dst := w.ks.Key(fmt.Append(nil, "new:", i)), w.ks.Key(fmt.Append(nil, "page:", i))
		if i/kept%2 == 0 {
			from.SetString(src, Entry{}, text, NoTTL, 0)
		} else {
			h := hash.Open(from.Add(src, hash.New(from.ArenaOf(src), src.Bytes, 0)).Rec)
			h.Set([]byte("field"), text, hash.Limits{}, &buf)
		}
		from.Rename(src, from.Find(src), to, dst, 0)
	}
	var left []Key
	for i := range keys {
		if k := w.ks.Key(fmt.Append(nil, "page:", i)); i%kept == 0 {
			left = append(left, k)
		} else {
			to.Delete(k, to.Find(k))
		}
	}
	w.ks.SwapDB(0, 1, w.now)

	var marked []mem.Handle // for each block its handle, or 0 if it need not move
	eachBlock := func(fn func(mem.Handle)) {
		for _, k := range left {
			object.Blocks(w.ks.DB(0).Find(k).Rec, fn)
		}
	}
	if !w.ks.CompactBegin(1) {
		t.Fatal("no span is sparse")
	}
	eachBlock(func(h mem.Handle) {
		if !mem.Evacuating(h) {
			h = 0
		}
		marked = append(marked, h)
	})
	for w.ks.CompactStep(1000) {
	}
	// The pages of an emptied span can be used again, so a block is missed only if it has the same handle in the same place of its value.
	missed, n := 0, 0
	eachBlock(func(h mem.Handle) {
		if h == marked[n] {
			missed++
		}
		n++
	})
	if missed > 0 || w.ks.CompactedBytes() == 0 {
		t.Errorf("%d blocks are left in sparse spans, %d bytes were moved", missed, w.ks.CompactedBytes())
	}
	if err := w.ks.MemCheck(); err != nil {
		t.Error(err)
	}
}
