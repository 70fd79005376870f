package keyspace

import (
	"bytes"
	"strings"
	"testing"

	"kvorum/data/object"
)

// A long string is never copied in one piece: a step of the walk takes one page. A client that
// replaces or deletes the string copies nothing; one that writes into it copies what it touches.
func TestLongStringsAreReadInPages(t *testing.T) { inBothForms(t, testLongStringsAreReadInPages) }

func testLongStringsAreReadInPages(t *testing.T) {
	const size, page, head = 4 << 20, 32 << 10, 100
	for _, c := range []struct {
		name   string
		change func(db *DB, k Key, e Entry)
		limit  int64 // bytes that the writer may copy
	}{
		{"deleted", func(db *DB, k Key, e Entry) { db.Delete(k, e) }, 0},
		{"replaced", func(db *DB, k Key, e Entry) { db.SetString(k, e, make([]byte, size), NoTTL, 0) }, 0},
		{"made longer", func(db *DB, k Key, e Entry) { db.Resize(k, e, 2*size) }, 0},
		{"written into", func(db *DB, k Key, e Entry) {
			e = db.Resize(k, e, size)
			object.WritableRange(e.Rec, size/2, size/2+1)[0] = 'x'
		}, page},
	} {
		w := newWorld(t, 1)
		w.set(0, "k", string(bytes.Repeat([]byte("v"), size)), NoTTL)
		want, got := contents(w.ks), newTaken()
		walk, err := w.ks.BeginWalk(got)
		if err != nil {
			t.Fatal(err)
		}
		for range 5 {
			walk.Step(1)
		}
		db, k := w.ks.DB(0), w.ks.Key([]byte("k"))
		w.locked([]Key{k}, func() { c.change(db, k, db.Find(k)) })
		for more := true; more; {
			var n int
			if n, more = walk.Step(1); n > page+stepCost {
				t.Errorf("%s: a step of %d bytes", c.name, n)
			}
		}
		if err := got.differs(want); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		if n := walk.Preserved(); n > c.limit+head {
			t.Errorf("%s: the writer copied %d bytes", c.name, n)
		}
		if len(got.order) != 1 {
			t.Errorf("%s: the key came as a whole", c.name)
		}
		if err := w.ks.MemCheck(); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// While a large value waits, copies of what is changed in it pile up. So a smaller value that waits,
// too, is read first.
func TestSmallerValuesAreReadFirst(t *testing.T) { inBothForms(t, testSmallerValuesAreReadFirst) }

func testSmallerValuesAreReadFirst(t *testing.T) {
	w := newWorld(t, 1)
	for i, size := range []int{6 << 20, 1 << 20, 4 << 20} {
		w.set(0, string(rune('a'+i)), string(bytes.Repeat([]byte("v"), size)), NoTTL)
	}
	got := newTaken()
	walk, err := w.ks.BeginWalk(got)
	if err != nil {
		t.Fatal(err)
	}
	db := w.ks.DB(0)
	for _, name := range []string{"a", "b", "c"} {
		k := w.ks.Key([]byte(name))
		w.locked([]Key{k}, func() { db.Delete(k, db.Find(k)) })
	}
	for more := true; more; {
		_, more = walk.Step(1)
	}
	if order := strings.Join(got.order, " "); order != "0/b 0/c 0/a" {
		t.Errorf("order: %s", order)
	}
}
