package sketch

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"kvorum/base/murmur"
	"kvorum/base/rng"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Top-k is HeavyKeeper (Gong et al., 2018). An item has one bucket in each row. A bucket counts for one fingerprint; another item
// decrements it with the probability decay^count, and takes it over at zero. A min-heap has the k items with the highest counts.
//
//	array 0, bucket:     | fingerprint 4 | count 4 |
//	array 1, heap entry: | fingerprint 4 | length of the item 4 | handle of the item, 0 if the entry is unused, 8 | count 4 | 0, 4 |
//
// The seed for the next decay is a word of the value, so replicas and the AOF repeat the same decisions.

// Words of a top-k.
const (
	topKSize = iota
	topKWidth
	topKDepth
	topKDecay
	topKSeed
	topKWords
)

const (
	bucketSize  = 8
	bucketCount = 4 // offset of the count

	entryLength = 4 // offsets in a heap entry
	entryCount  = 16

	printSeed = 1919
)

// TopKHead describes a top-k.
type TopKHead struct {
	K, Width, Depth uint64
	Decay           float64
}

// BucketBytes returns the size of the array of buckets. The limit also counts the heap.
func (h TopKHead) BucketBytes(limit int) (int, error) {
	if h.K == 0 || max(h.K, h.Width, h.Depth) > math.MaxUint32 || !(h.Decay > 0 && h.Decay <= 1) {
		return 0, ErrInvalid
	}
	return gridBytes(h.Width, h.Depth, bucketSize, limit-int(h.K)*object.NameEntry)
}

// TopK is a view of a top-k.
type TopK struct{ object.Sketch }

// TopKOf returns the view of a record.
func TopKOf(rec mem.Handle) TopK { return TopK{object.SketchOf(rec)} }

// BeginTopK makes a top-k without arrays. The caller must add one of BucketBytes and then the heap, or free the record.
func BeginTopK(to Target, h TopKHead) TopK {
	t := TopK{to.sketch(object.TopK, topKWords)}
	for i, n := range [...]uint64{h.K, h.Width, h.Depth, math.Float64bits(h.Decay)} {
		t.SetWord(i, n)
	}
	return t
}

// NewTopK makes an empty top-k.
func NewTopK(to Target, h TopKHead, limit int) (TopK, error) {
	size, err := h.BucketBytes(limit)
	if err != nil {
		return TopK{}, err
	}
	t := BeginTopK(to, h)
	t.AddArray(size)
	t.AddNames(int(h.K))
	return t, nil
}

// Head describes the top-k.
func (t TopK) Head() TopKHead {
	return TopKHead{t.Word(topKSize), t.Word(topKWidth), t.Word(topKDepth), math.Float64frombits(t.Word(topKDecay))}
}

// heap is the bytes of the heap.
type heap []byte

func (t TopK) heap() heap { return t.Array(1).B }

func (h heap) len() int { return len(h) / object.NameEntry }

func (h heap) entry(i int) *[object.NameEntry]byte {
	return (*[object.NameEntry]byte)(h[i*object.NameEntry:])
}

func (h heap) fingerprint(i int) uint32 { return binary.LittleEndian.Uint32(h.entry(i)[:]) }

func (h heap) count(i int) uint32 { return binary.LittleEndian.Uint32(h.entry(i)[entryCount:]) }

func (h heap) block(i int) mem.Handle {
	return mem.Handle(binary.LittleEndian.Uint64(h.entry(i)[object.NameAt:]))
}

func (h heap) item(i int) []byte {
	if h.block(i) == 0 {
		return nil
	}
	return mem.View(h.block(i), int(binary.LittleEndian.Uint32(h.entry(i)[entryLength:])))
}

// setItem gives entry i, which owns no block, a copy of an item.
func (h heap) setItem(a *mem.Arena, i int, item []byte) {
	block := a.Alloc(max(len(item), 1), mem.KindNode)
	copy(mem.View(block, len(item)), item)
	binary.LittleEndian.PutUint32(h.entry(i)[entryLength:], uint32(len(item)))
	binary.LittleEndian.PutUint64(h.entry(i)[object.NameAt:], uint64(block))
}

// find returns the entry of an item, or -1. O(k).
func (h heap) find(item []byte, fingerprint uint32) int {
	for i := h.len() - 1; i >= 0; i-- {
		if h.fingerprint(i) == fingerprint && bytes.Equal(h.item(i), item) {
			return i
		}
	}
	return -1
}

// setCount changes the count of entry i and lets the entry sink. It passes a child with an equal count only in its first step: this
// order decides which of several items with the least count is expelled.
func (h heap) setCount(i int, count uint32) {
	binary.LittleEndian.PutUint32(h.entry(i)[entryCount:], count)
	for first := true; 2*i+1 < h.len(); first = false {
		child := 2*i + 1
		if child+1 < h.len() && h.count(child+1) < h.count(child) {
			child++
		}
		if h.count(child) > count || h.count(child) == count && !first {
			return
		}
		*h.entry(i), *h.entry(child) = *h.entry(child), *h.entry(i)
		i = child
	}
}

// power returns x^n by multiplications alone, which give the same result on every processor.
func power(x float64, n uint32) float64 {
	result := 1.0
	for ; n > 0; n, x = n/2, x*x {
		if n%2 == 1 {
			result *= x
		}
	}
	return result
}

// contest lets n occurrences of another item decay a count. It returns what is left of the count; if that is 0, also how many of the
// occurrences the other item keeps, including the one that won.
func (t TopK) contest(count, n uint32) (left, kept uint32) {
	var r rng.Rand
	r.Seed(t.Word(topKSeed))
	t.SetWord(topKSeed, r.Uint64())
	decay := math.Float64frombits(t.Word(topKDecay))
	const negligible = 0x1p-53
	for chance := power(decay, count); n > 0 && chance >= negligible; n-- {
		if r.Float64() >= chance {
			continue
		}
		count--
		if count == 0 {
			return 0, n
		}
		chance = power(decay, count)
	}
	return count, 0
}

// Add counts n occurrences of an item. If that expels another item from the heap, it appends this one to dst, and expelled is set.
func (t TopK) Add(dst, item []byte, n uint32) (out []byte, expelled bool) {
	le, buckets := binary.LittleEndian, t.Array(0)
	fingerprint, highest := murmur.Sum32(item, printSeed), uint32(0)
	for row := range t.Word(topKDepth) {
		b := buckets.Change(bucketSize*cellOf(item, row, t.Word(topKWidth)), bucketSize)
		count, gain := le.Uint32(b[bucketCount:]), n
		if count != 0 && le.Uint32(b) != fingerprint {
			count, gain = t.contest(count, n)
			if count != 0 {
				le.PutUint32(b[bucketCount:], count)
				continue
			}
		}
		le.PutUint32(b, fingerprint)
		le.PutUint32(b[bucketCount:], count+gain)
		highest = max(highest, count+gain)
	}
	h := t.heap()
	if highest < h.count(0) {
		return dst, false
	}
	i := h.find(item, fingerprint)
	if i < 0 {
		i, expelled = 0, h.block(0) != 0
		if expelled {
			dst = append(dst, h.item(0)...)
			mem.Free(h.block(0), mem.KindNode)
		}
		le.PutUint32(h, fingerprint)
		h.setItem(t.Arena(), 0, item)
	}
	h.setCount(i, highest)
	return dst, expelled
}

// Has reports whether an item is in the heap.
func (t TopK) Has(item []byte) bool { return t.heap().find(item, murmur.Sum32(item, printSeed)) >= 0 }

// Count returns the estimate for an item. For an item in the heap, buckets below the least count of the heap are ignored.
func (t TopK) Count(item []byte) (highest uint32) {
	buckets, fingerprint := t.Array(0).B, murmur.Sum32(item, printSeed)
	for row := range t.Word(topKDepth) {
		if b := buckets[bucketSize*cellOf(item, row, t.Word(topKWidth)):]; binary.LittleEndian.Uint32(b) == fingerprint {
			highest = max(highest, binary.LittleEndian.Uint32(b[bucketCount:]))
		}
	}
	if h := t.heap(); highest < h.count(0) && h.find(item, fingerprint) >= 0 {
		return 0
	}
	return highest
}

// Entry returns the item, borrowed, and the count of entry i of the heap. An unused entry has an empty item.
func (t TopK) Entry(i int) (item []byte, count uint32) { return t.heap().item(i), t.heap().count(i) }

// Ranking returns the numbers of the entries with a count above 0, the highest count first.
func (t TopK) Ranking() (entries []int) {
	h := t.heap()
	for i := range h.len() {
		if h.count(i) > 0 {
			entries = append(entries, i)
		}
	}
	slices.SortStableFunc(entries, func(a, b int) int { return cmp.Compare(h.count(b), h.count(a)) })
	return entries
}

// AppendHeap appends the heap as files have it. RedisBloom writes addresses in the place of the handles and ignores them when it loads;
// here the first one is the seed, and the others are 0.
func (t TopK) AppendHeap(dst []byte) []byte {
	start := len(dst)
	dst = append(dst, t.heap()...)
	for at := start; at < len(dst); at += object.NameEntry {
		binary.LittleEndian.PutUint64(dst[at+object.NameAt:], 0)
	}
	binary.LittleEndian.PutUint64(dst[start+object.NameAt:], t.Word(topKSeed))
	return dst
}

// LoadHeap adds the heap from the bytes of AppendHeap, which must have k entries. LoadItem must follow for each entry.
func (t *TopK) LoadHeap(b []byte) {
	saved := heap(b)
	h := heap(t.AddNames(saved.len()).B)
	t.SetWord(topKSeed, uint64(saved.block(0)))
	for i := range h.len() {
		binary.LittleEndian.PutUint32(h.entry(i)[:], saved.fingerprint(i))
		binary.LittleEndian.PutUint32(h.entry(i)[entryCount:], saved.count(i))
	}
}

// LoadItem gives entry i its item. Files have an empty one for an unused entry; only the fingerprint tells the two apart.
func (t TopK) LoadItem(i int, item []byte) {
	if h := t.heap(); len(item) > 0 || h.fingerprint(i) == murmur.Sum32(nil, printSeed) {
		h.setItem(t.Arena(), i, item)
	}
}
