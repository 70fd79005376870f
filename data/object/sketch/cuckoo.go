package sketch

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"

	"kvorum/base/murmur"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// A cuckoo filter (Fan et al., 2014) keeps a fingerprint of one byte for each item in one of two buckets. Each of the two follows from
// the other and the fingerprint, so a fingerprint can make room without its item. A filter that finds no room adds a table. Each array is
// a table: a power of two of buckets, in which 0 is a free slot.

// Words of a cuckoo filter.
const (
	cuckooItems = iota
	cuckooDeletes
	cuckooBuckets
	cuckooBucketSize
	cuckooKicks
	cuckooGrowth
	cuckooWords
)

// Limits of the parameters of a cuckoo filter.
const (
	BucketSizeMax = math.MaxUint8
	KicksMax      = math.MaxUint16
	GrowthMax     = 1 << 15
	TablesMax     = math.MaxUint16
)

// CuckooHead describes a cuckoo filter.
type CuckooHead struct {
	Items      uint64
	Deletes    uint64 // since the last compaction
	Buckets    uint64 // of the first table
	BucketSize uint64
	Kicks      uint64 // how many fingerprints an insertion may displace
	Growth     uint64 // factor from the size of a table to that of the next; 0: there is only one
}

// Valid reports whether a filter can have the head and so many tables.
func (h CuckooHead) Valid(tables uint64) bool {
	sized := bits.OnesCount64(h.Buckets) == 1 && h.BucketSize >= 1 && h.BucketSize <= BucketSizeMax
	grows := h.Growth <= GrowthMax && bits.OnesCount64(h.Growth) == 1 || h.Growth == 0 && tables == 1
	return sized && grows && h.Kicks >= 1 && h.Kicks <= KicksMax && tables >= 1 && tables <= TablesMax
}

// TableBytes returns the size of table i; ok is false if it is above the limit.
func (h CuckooHead) TableBytes(i, limit int) (size int, ok bool) {
	shift := i * bits.TrailingZeros64(h.Growth)
	if shift >= 63 || !fits(h.Buckets, h.BucketSize, limit>>shift) {
		return 0, false
	}
	return int(h.Buckets*h.BucketSize) << shift, true
}

// Cuckoo is a view of a cuckoo filter.
type Cuckoo struct{ object.Sketch }

// CuckooOf returns the view of a record.
func CuckooOf(rec mem.Handle) Cuckoo { return Cuckoo{object.SketchOf(rec)} }

// BeginCuckoo makes a filter without tables. The caller must add one, or free the record.
func BeginCuckoo(to Target, h CuckooHead) Cuckoo {
	f := Cuckoo{to.sketch(object.Cuckoo, cuckooWords)}
	for i, n := range [cuckooWords]uint64{h.Items, h.Deletes, h.Buckets, h.BucketSize, h.Kicks, h.Growth} {
		f.SetWord(i, n)
	}
	return f
}

// NewCuckoo makes an empty filter. The number of buckets and the growth are rounded up to powers of two.
func NewCuckoo(to Target, capacity, bucketSize, kicks, growth uint64, limit int) (Cuckoo, error) {
	if capacity < 2*bucketSize {
		return Cuckoo{}, ErrInvalid
	}
	roundUp := func(n uint64) uint64 { return 1 << bits.Len64(n-1) } // 0 stays 0
	return makeCuckoo(to, CuckooHead{Buckets: roundUp(capacity / bucketSize), BucketSize: bucketSize, Kicks: kicks, Growth: roundUp(growth)}, 1, limit)
}

func makeCuckoo(to Target, h CuckooHead, tables uint64, limit int) (Cuckoo, error) {
	if !h.Valid(tables) {
		return Cuckoo{}, ErrInvalid
	}
	for i := range int(tables) {
		size, ok := h.TableBytes(i, limit)
		if !ok {
			return Cuckoo{}, ErrTooLarge
		}
		limit -= size
	}
	f := BeginCuckoo(to, h)
	for i := range int(tables) {
		size, _ := h.TableBytes(i, NoLimit)
		f.AddArray(size)
	}
	return f, nil
}

// Head describes the filter.
func (f Cuckoo) Head() CuckooHead {
	return CuckooHead{
		f.Word(cuckooItems), f.Word(cuckooDeletes), f.Word(cuckooBuckets), f.Word(cuckooBucketSize), f.Word(cuckooKicks), f.Word(cuckooGrowth),
	}
}

// mark is what a filter knows of an item.
type mark struct {
	hash  uint64 // its low bits are the number of one bucket
	print byte   // fingerprint, not 0
}

func markOf(item []byte) mark {
	h := murmur.Sum64(item, 0)
	return mark{h, byte(h%math.MaxUint8 + 1)}
}

// other returns the hash of the second bucket.
func (m mark) other() uint64 { return m.hash ^ uint64(m.print)*murmur.Mul32 }

// table is a view of a table.
type table struct {
	object.Array
	bucketSize int
	mask       uint64
}

func (f Cuckoo) table(i int) table {
	r, size := f.Array(i), int(f.Word(cuckooBucketSize))
	return table{r, size, uint64(len(r.B)/size - 1)}
}

// start returns the offset of the bucket of a hash.
func (t *table) start(hash uint64) int { return int(hash&t.mask) * t.bucketSize }

func (t *table) bucket(hash uint64) []byte { return t.B[t.start(hash):][:t.bucketSize] }

// findIn returns the offset of the first slot with a content in the bucket of a hash, or -1.
func (t *table) findIn(hash uint64, content byte) int {
	for i, c := range t.bucket(hash) {
		if c == content {
			return t.start(hash) + i
		}
	}
	return -1
}

// find is findIn for both buckets of a mark.
func (t *table) find(m mark, content byte) int {
	if at := t.findIn(m.hash, content); at >= 0 {
		return at
	}
	return t.findIn(m.other(), content)
}

// exchange writes a slot, and returns what it had.
func (t *table) exchange(at int, content byte) (old byte) {
	slot := t.Change(at, 1)
	old, slot[0] = slot[0], content
	return old
}

// replace overwrites the slot that find returns, and reports whether there is one.
func (t *table) replace(m mark, old, content byte) bool {
	at := t.find(m, old)
	if at >= 0 {
		t.exchange(at, content)
	}
	return at >= 0
}

// kick inserts m by displacing up to n fingerprints, from the slots 0, 1, 2 ... of the buckets on its path. If the last one finds no free
// slot either, it walks the path back, which restores the table.
func (t *table) kick(m mark, n int) bool {
	for i := range n {
		m.print = t.exchange(t.start(m.hash)+i%t.bucketSize, m.print)
		m.hash = m.other()
		if at := t.findIn(m.hash, 0); at >= 0 {
			t.exchange(at, m.print)
			return true
		}
	}
	for i := n - 1; i >= 0; i-- {
		m.hash = m.other()
		m.print = t.exchange(t.start(m.hash)+i%t.bucketSize, m.print)
	}
	return false
}

// Has reports whether the item may be in the filter.
func (f Cuckoo) Has(item []byte) bool {
	m := markOf(item)
	for i := range f.Arrays() {
		if t := f.table(i); t.find(m, m.print) >= 0 {
			return true
		}
	}
	return false
}

// Count estimates how many times the item is in the filter.
func (f Cuckoo) Count(item []byte) (n int) {
	m := markOf(item)
	want := [1]byte{m.print}
	for i := range f.Arrays() {
		t := f.table(i)
		n += bytes.Count(t.bucket(m.hash), want[:]) + bytes.Count(t.bucket(m.other()), want[:])
	}
	return n
}

// Add adds an item, even if it is in the filter already.
func (f *Cuckoo) Add(item []byte, limit int) error {
	m := markOf(item)
	if !f.place(m) {
		h := f.Head()
		if h.Growth == 0 {
			return ErrFull
		}
		size, ok := h.TableBytes(f.Arrays(), limit-f.Bytes())
		if !ok || f.Arrays() == TablesMax {
			return ErrTooLarge
		}
		f.AddArray(size)
		f.place(m)
	}
	f.SetWord(cuckooItems, f.Word(cuckooItems)+1)
	return nil
}

// place puts m into a free slot of the newest table that has one, or else makes room in the last table.
func (f Cuckoo) place(m mark) bool {
	last := f.Arrays() - 1
	for i := last; i >= 0; i-- {
		if t := f.table(i); t.replace(m, 0, m.print) {
			return true
		}
	}
	t := f.table(last)
	return t.kick(m, int(f.Word(cuckooKicks)))
}

// Delete removes one occurrence of an item, and reports whether there was one. When the deletions exceed a tenth of the items, it
// compacts the filter.
func (f Cuckoo) Delete(item []byte) bool {
	const share = 0.1
	m := markOf(item)
	for i := f.Arrays() - 1; i >= 0; i-- {
		if t := f.table(i); !t.replace(m, m.print, 0) {
			continue
		}
		items, deletes := f.Word(cuckooItems)-1, f.Word(cuckooDeletes)+1
		f.SetWord(cuckooItems, items)
		f.SetWord(cuckooDeletes, deletes)
		if f.Arrays() > 1 && float64(deletes) > float64(items)*share {
			f.Compact(false)
		}
		return true
	}
	return false
}

// Compact moves fingerprints to older tables, from the newest table down, and frees tables at the end that become empty. Unless all
// is set, it ends with the first table that keeps a fingerprint. O(size).
func (f Cuckoo) Compact(all bool) {
	for i := f.Arrays() - 1; i > 0; i-- {
		emptied := f.drain(i)
		if emptied && i == f.Arrays()-1 {
			f.DropArray()
		}
		if !emptied && !all {
			break
		}
	}
	f.SetWord(cuckooDeletes, 0)
}

// drain moves the fingerprints of table i to free slots of older tables. These are no larger, so the number of a bucket has all the bits
// of the hash that they use.
func (f Cuckoo) drain(i int) (emptied bool) {
	from := f.table(i)
	emptied = true
	for at, content := range from.B {
		if content == 0 {
			continue
		}
		m, moved := mark{uint64(at / from.bucketSize), content}, false
		for older := 0; older < i && !moved; older++ {
			t := f.table(older)
			moved = t.replace(m, 0, content)
		}
		if moved {
			from.exchange(at, 0)
		}
		emptied = emptied && moved
	}
	return emptied
}

// CuckooHeaderSize is the size of the first chunk of CF.SCANDUMP, which is little endian:
//
//	| items 8 | buckets 8 | deletes 8 | tables 8 | bucket size 2 | kicks 2 | growth 2 |
const CuckooHeaderSize = 38

// AppendHeader appends the first chunk of CF.SCANDUMP.
func (f Cuckoo) AppendHeader(dst []byte) []byte {
	h := f.Head()
	for _, n := range [...]uint64{h.Items, h.Buckets, h.Deletes, uint64(f.Arrays())} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	for _, n := range [...]uint64{h.BucketSize, h.Kicks, h.Growth} {
		dst = binary.LittleEndian.AppendUint16(dst, uint16(n))
	}
	return dst
}

// CuckooFromHeader makes the filter that the first chunk of CF.SCANDUMP describes, with empty tables. b has CuckooHeaderSize bytes.
func CuckooFromHeader(to Target, b []byte, limit int) (Cuckoo, error) {
	le := binary.LittleEndian
	h := CuckooHead{
		Items: le.Uint64(b), Buckets: le.Uint64(b[8:]), Deletes: le.Uint64(b[16:]),
		BucketSize: uint64(le.Uint16(b[32:])), Kicks: uint64(le.Uint16(b[34:])), Growth: uint64(le.Uint16(b[36:])),
	}
	return makeCuckoo(to, h, le.Uint64(b[24:]), limit)
}
