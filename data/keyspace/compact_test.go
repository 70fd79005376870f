package keyspace

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/hash"
	"kvorum/data/object/set"
	"kvorum/internal/seed"
)

// collections is a keyspace of hashes and sets, some large, that shrink.
type collections struct {
	ks     *Keyspace
	limits hash.Limits
	sizes  []int // fields of each hash, members of each set
	buf    []byte
}

const (
	grownSize  = 4 // times as many elements are there before the collections shrink
	largeValue = 3000
	stepsMixed = 500 // steps of compaction with commands in between
)

func name(i, n int) []byte { return fmt.Appendf(nil, "element %d of %d", n, i) }

func content(i, n int) []byte {
	size := 5 + (i+n)%60
	if n%100 == 7 {
		size = 1500 // a blob
	}
	return bytes.Repeat([]byte{byte('a' + n%26)}, size)
}

// fill makes the collections with grownSize times their elements and removes the excess, so that
// memory has holes.
func (c *collections) fill() {
	db := c.ks.DB(0)
	for i, size := range c.sizes {
		h, s := c.open(db, i)
		for n := range size * grownSize {
			h.Set(name(i, n), content(i, n), c.limits, &c.buf)
			s.Add(name(i, n), set.Limits{Integers: 10, Entries: c.limits.Entries, Value: c.limits.Value}, &c.buf)
		}
	}
	for i, size := range c.sizes {
		h, s := c.open(db, i)
		for n := size; n < size*grownSize; n++ {
			h.Delete(name(i, n))
			s.Delete(name(i, n))
		}
	}
}

// open returns hash and set number i; it makes them if they do not exist.
func (c *collections) open(db *DB, i int) (h hash.Hash, s set.Set) {
	find := func(prefix string, make func(k Key) mem.Handle) mem.Handle {
		k := c.ks.Key(fmt.Appendf(nil, "%s%d", prefix, i))
		e := db.Find(k)
		if !e.OK() {
			e = db.Add(k, make(k))
		}
		return e.Rec
	}
	h = hash.Open(find("hash", func(k Key) mem.Handle { return hash.New(db.ArenaOf(k), k.Bytes, 0) }))
	s.Open(find("set", func(k Key) mem.Handle { return set.NewAs(db.ArenaOf(k), k.Bytes, object.EncListpack, 0) }))
	return h, s
}

func (c *collections) check(t *testing.T) {
	t.Helper()
	if err := c.ks.MemCheck(); err != nil {
		t.Fatal(err)
	}
	var scratch [24]byte
	for i, size := range c.sizes {
		h, s := c.open(c.ks.DB(0), i)
		if h.Len() != size || s.Len() != size {
			t.Fatalf("%d fields and %d members, want %d", h.Len(), s.Len(), size)
		}
		for n := range size {
			if v, ok := h.Get(name(i, n), scratch[:]); !ok || !bytes.Equal(v, content(i, n)) || !s.Has(name(i, n)) {
				t.Fatalf("element %d of %d: %q", n, i, v)
			}
		}
	}
}

// compact makes passes over all groups. After each step it calls between, and told with the time
// that the step took.
func (c *collections) compact(between func(), report func(step time.Duration)) {
	for range GroupCount {
		if !c.ks.CompactBegin(1) {
			return
		}
		for more := true; more; {
			began := time.Now()
			more = c.ks.CompactStep(64)
			report(time.Since(began))
			between()
		}
	}
}

// TestCompactionMovesCollections: the blocks of a value move with its record, in parts if the value
// is large, and the value stays what it is, also if commands come in between.
func TestCompactionMovesCollections(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	c := &collections{ks: New(1), limits: hash.Limits{Entries: 20, Value: 64}}
	defer c.ks.Close()
	for range 60 {
		c.sizes = append(c.sizes, 1+r.IntN(40))
	}
	c.sizes = append(c.sizes, largeValue)
	c.fill()
	c.check(t)
	db := c.ks.DB(0)
	steps := 0
	c.compact(func() {
		steps++
		if steps > stepsMixed {
			return
		}
		i := r.IntN(len(c.sizes))
		h, s := c.open(db, i)
		for range 5 { // the commands below grow, shrink and change what is being moved
			n := r.IntN(c.sizes[i])
			h.Delete(name(i, n))
			s.Delete(name(i, n))
			h.Set(name(i, n), content(i, n+100), c.limits, &c.buf)
			h.Set(name(i, n), content(i, n), c.limits, &c.buf)
			s.Add(name(i, n), set.Limits{Entries: c.limits.Entries, Value: c.limits.Value}, &c.buf)
		}
	}, func(time.Duration) {})
	if c.ks.CompactedBytes() == 0 {
		t.Error("nothing was moved")
	}
	c.check(t)
}

// BenchmarkCompactStep measures what one lock of a shard costs others while a large
// hash and a large set move: 64 buckets of them.
func BenchmarkCompactStep(b *testing.B) {
	c := &collections{ks: New(1), limits: hash.Limits{Entries: 20, Value: 64}, sizes: []int{50_000}}
	defer c.ks.Close()
	var took []time.Duration
	before := int64(0)
	for len(took) < b.N {
		c.fill()
		c.compact(func() {}, func(step time.Duration) {
			if moved := c.ks.CompactedBytes(); moved > before {
				took, before = append(took, step), moved
			}
		})
	}
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Nanoseconds()), "ns/median")
	b.ReportMetric(float64(took[len(took)*99/100].Nanoseconds()), "ns/p99")
	b.ReportMetric(float64(before)/float64(len(took)), "bytes/step")
}

// A small dataset has few blocks in each size class of each arena. Its spans must be small and get emptied all the same.
func TestSmallCacheWithDriftingSizesKeepsItsSpansFull(t *testing.T) {
	w, r := newWorld(t, 1), rand.New(rand.NewPCG(seed.Of(t), 0))
	const keys = 12_000
	for round, meanSize := range []int{1000, 2000, 4000, 2000, 1000} {
		for i := range keys {
			if round == 0 || r.IntN(3) == 0 {
				w.set(0, fmt.Sprint("key", i), strings.Repeat("x", meanSize*3/4+r.IntN(meanSize/2)), NoTTL)
			}
		}
		for passes := 0; passes < 2*GroupCount && w.ks.CompactBegin(1<<20); passes++ {
			for w.ks.CompactStep(50) {
			}
		}
	}
	if used, spans := w.ks.UsedBytes(), w.ks.SpanBytes(); 100*used < 75*spans {
		t.Errorf("%d bytes of blocks take %d bytes of spans", used, spans)
	}
	w.check()
}
