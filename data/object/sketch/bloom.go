package sketch

import (
	"encoding/binary"
	"math"
	"math/bits"

	"kvorum/base/murmur"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// A scalable Bloom filter (Almeida et al., 2007) is a series of plain filters, here called layers. Items go into the last one. When it
// has its capacity, a layer with a multiple of the capacity and half the error rate is added. An item sets the bits a + i*b of a layer,
// where a and b are two hashes of it (Kirsch and Mitzenmacher, 2006).

// Options of a Bloom filter, with the numbers that files have.
const (
	BloomExact      = 1 // a layer has the bits that it needs; otherwise the next power of two
	BloomHash64     = 4 // hashes have 64 bits; otherwise 32
	BloomNonScaling = 8 // there is only one layer

	bloomKnown = BloomExact | BloomHash64 | BloomNonScaling
)

// Words of a Bloom filter.
const (
	bloomItems = iota
	bloomOptions
	bloomGrowth
	bloomWords
)

// Words of a layer.
const (
	layerCapacity = iota
	layerItems
	layerHashes
	layerLog2
	layerError
	layerBitsPerItem
)

const (
	// ln2 and ln2Squared have the digits with which RedisBloom computes sizes.
	ln2        = 0.693147180559945
	ln2Squared = 0.480453013918201

	seed32 = 0x9747b28c

	// LayersMax is the most layers of a filter. An error rate cannot be halved so often, so only a loaded filter can have them.
	LayersMax = 1100
	// hashesMax is above the number of hashes for the smallest error rate that a float64 can hold.
	hashesMax = 1100
)

// BloomHead describes a Bloom filter as a whole.
type BloomHead struct {
	Items   uint64
	Options uint64
	Growth  uint64 // factor from the capacity of a layer to that of the next
}

// Valid reports whether a filter can have the head.
func (h BloomHead) Valid() bool { return h.Options&^bloomKnown == 0 && h.Growth <= math.MaxUint32 }

// Layer describes a layer of a Bloom filter.
type Layer struct {
	Capacity, Items uint64
	Bits            uint64 // size of the array
	Hashes          uint64
	Log2            uint64 // if not 0, the layer uses the first 2^Log2 bits
	Error           float64
	BitsPerItem     float64
}

// Valid reports whether the numbers agree with each other.
func (l *Layer) Valid() bool {
	sized := l.Bits > 0 && l.Bits%8 == 0 && l.Bits/8 <= NoLimit && l.Log2 < 64 && l.Bits >= 1<<l.Log2
	hashed := l.Hashes >= 1 && l.Hashes <= hashesMax && float64(l.Hashes) == math.Ceil(ln2*l.BitsPerItem)
	return sized && hashed && l.Error > 0 && l.Error < 1
}

// planLayer returns the layer for a capacity and an error rate.
func planLayer(capacity uint64, rate float64, options uint64, limit int) (l Layer, err error) {
	if capacity == 0 || !(rate > 0 && rate < 1) {
		return l, ErrInvalid
	}
	l = Layer{Capacity: capacity, Error: rate, BitsPerItem: -naturalLog(rate) / ln2Squared}
	l.Hashes = uint64(math.Ceil(ln2 * l.BitsPerItem))
	needed := float64(float64(capacity) * l.BitsPerItem)
	if needed > 8*NoLimit {
		return l, ErrTooLarge
	}
	l.Bits = max(uint64(needed), 1)
	if options&BloomExact == 0 {
		l.Log2 = uint64(bits.Len64(l.Bits))
		l.Bits = 1 << l.Log2
		l.Capacity += uint64(math.Floor(float64(l.Bits)-needed) / l.BitsPerItem)
	}
	l.Bits = (l.Bits + 63) &^ 63
	if !fits(l.Bits/8, 1, limit) {
		return l, ErrTooLarge
	}
	return l, nil
}

// naturalLog is math.Log, which on some processors is wrong for subnormal numbers.
func naturalLog(x float64) float64 {
	const scale = 64
	if x < 0x1p-1022 {
		return math.Log(x*(1<<scale)) - float64(scale*math.Ln2)
	}
	return math.Log(x)
}

// Bloom is a view of a Bloom filter.
type Bloom struct{ object.Sketch }

// BloomOf returns the view of a record.
func BloomOf(rec mem.Handle) Bloom { return Bloom{object.SketchOf(rec)} }

// BeginBloom makes a filter without layers. The caller must add one, or free the record.
func BeginBloom(to Target, h BloomHead) Bloom {
	f := Bloom{to.sketch(object.Bloom, bloomWords)}
	f.SetWord(bloomItems, h.Items)
	f.SetWord(bloomOptions, h.Options)
	f.SetWord(bloomGrowth, h.Growth)
	return f
}

// NewBloom makes an empty filter.
func NewBloom(to Target, capacity uint64, rate float64, growth uint64, scaling bool, limit int) (Bloom, error) {
	h := BloomHead{Options: BloomExact | BloomHash64, Growth: growth}
	if scaling {
		rate /= 2 // the rates of all layers add up to the one asked for
	} else {
		h.Options |= BloomNonScaling
	}
	l, err := planLayer(capacity, rate, h.Options, limit)
	if err != nil {
		return Bloom{}, err
	}
	f := BeginBloom(to, h)
	f.AddLayer(l)
	return f, nil
}

// Head describes the filter.
func (f Bloom) Head() BloomHead {
	return BloomHead{f.Word(bloomItems), f.Word(bloomOptions), f.Word(bloomGrowth)}
}

// Layer describes layer i.
func (f Bloom) Layer(i int) Layer {
	r := f.Array(i)
	return Layer{
		Capacity: r.Word(layerCapacity), Items: r.Word(layerItems), Bits: 8 * uint64(len(r.B)), Hashes: r.Word(layerHashes), Log2: r.Word(layerLog2),
		Error: math.Float64frombits(r.Word(layerError)), BitsPerItem: math.Float64frombits(r.Word(layerBitsPerItem)),
	}
}

// AddLayer appends a valid layer, with all bits clear.
func (f *Bloom) AddLayer(l Layer) object.Array {
	r := f.AddArray(int(l.Bits / 8))
	r.SetWord(layerCapacity, l.Capacity)
	r.SetWord(layerItems, l.Items)
	r.SetWord(layerHashes, l.Hashes)
	r.SetWord(layerLog2, l.Log2)
	r.SetWord(layerError, math.Float64bits(l.Error))
	r.SetWord(layerBitsPerItem, math.Float64bits(l.BitsPerItem))
	return r
}

// SetLayerItems sets the number of items of the last layer.
func (f Bloom) SetLayerItems(n uint64) {
	r := f.Array(f.Arrays() - 1)
	r.SetWord(layerItems, n)
}

func (f Bloom) hash(item []byte) (a, b uint64) {
	if f.Word(bloomOptions)&BloomHash64 == 0 {
		first := murmur.Sum32(item, seed32)
		return uint64(first), uint64(murmur.Sum32(item, first))
	}
	a = murmur.Sum64(item, murmur.Mul64)
	return a, murmur.Sum64(item, a)
}

// usedBits returns the number of bits that a layer uses.
func usedBits(r *object.Array) uint64 {
	if log2 := r.Word(layerLog2); log2 != 0 {
		return 1 << log2
	}
	return 8 * uint64(len(r.B))
}

// Has reports whether the item may have been added.
func (f Bloom) Has(item []byte) bool { return f.has(f.hash(item)) }

func (f Bloom) has(a, b uint64) bool {
	for i := f.Arrays() - 1; i >= 0; i-- {
		r := f.Array(i)
		size, left := usedBits(&r), r.Word(layerHashes)
		for h := a; left > 0; h, left = h+b, left-1 {
			if bit := h % size; r.B[bit/8]&(1<<(bit%8)) == 0 {
				break
			}
		}
		if left == 0 {
			return true
		}
	}
	return false
}

// Add adds an item, and reports whether it was new.
func (f *Bloom) Add(item []byte, limit int) (added bool, err error) {
	a, b := f.hash(item)
	if f.has(a, b) {
		return false, nil
	}
	r := f.Array(f.Arrays() - 1)
	if r.Word(layerItems) >= r.Word(layerCapacity) {
		l, err := f.nextLayer(limit)
		if err != nil {
			return false, err
		}
		r = f.AddLayer(l)
	}
	size := usedBits(&r)
	for range r.Word(layerHashes) {
		bit := a % size
		r.Change(int(bit/8), 1)[0] |= 1 << (bit % 8)
		a += b
	}
	r.SetWord(layerItems, r.Word(layerItems)+1)
	f.SetWord(bloomItems, f.Word(bloomItems)+1)
	return true, nil
}

func (f Bloom) nextLayer(limit int) (Layer, error) {
	h, last := f.Head(), f.Layer(f.Arrays()-1)
	if h.Options&BloomNonScaling != 0 {
		return Layer{}, ErrFull
	}
	overflow, capacity := bits.Mul64(last.Capacity, h.Growth)
	if overflow != 0 || f.Arrays() >= LayersMax {
		return Layer{}, ErrTooLarge
	}
	return planLayer(capacity, last.Error/2, h.Options, limit-f.Bytes())
}

// The first chunk of BF.SCANDUMP, little endian:
//
//	| items 8 | layers 4 | options 4 | growth 4 | layer | ...
//	layer: | bytes 8 | bits 8 | items 8 | error 8 | bits per item 8 | hashes 4 | capacity 8 | log2 1 |
const (
	bloomHeaderSize = 20
	layerHeaderSize = 53
)

// AppendHeader appends the first chunk of BF.SCANDUMP.
func (f Bloom) AppendHeader(dst []byte) []byte {
	le, h := binary.LittleEndian, f.Head()
	dst = le.AppendUint64(dst, h.Items)
	for _, n := range [...]uint64{uint64(f.Arrays()), h.Options, h.Growth} {
		dst = le.AppendUint32(dst, uint32(n))
	}
	for i := range f.Arrays() {
		l := f.Layer(i)
		for _, n := range [...]uint64{l.Bits / 8, l.Bits, l.Items, math.Float64bits(l.Error), math.Float64bits(l.BitsPerItem)} {
			dst = le.AppendUint64(dst, n)
		}
		dst = append(le.AppendUint64(le.AppendUint32(dst, uint32(l.Hashes)), l.Capacity), byte(l.Log2))
	}
	return dst
}

// BloomFromHeader makes the filter that the first chunk of BF.SCANDUMP describes, with all bits clear.
func BloomFromHeader(to Target, b []byte, limit int) (Bloom, error) {
	le := binary.LittleEndian
	if len(b) <= bloomHeaderSize || uint64(len(b)) != bloomHeaderSize+layerHeaderSize*uint64(le.Uint32(b[8:])) || le.Uint32(b[8:]) > LayersMax {
		return Bloom{}, ErrInvalid
	}
	h := BloomHead{le.Uint64(b), uint64(le.Uint32(b[12:])), uint64(le.Uint32(b[16:]))}
	var layers []Layer
	uncounted := h.Items
	for b = b[bloomHeaderSize:]; len(b) > 0; b = b[layerHeaderSize:] {
		l := Layer{
			Bits: le.Uint64(b[8:]), Items: le.Uint64(b[16:]),
			Error: math.Float64frombits(le.Uint64(b[24:])), BitsPerItem: math.Float64frombits(le.Uint64(b[32:])),
			Hashes: uint64(le.Uint32(b[40:])), Capacity: le.Uint64(b[44:]), Log2: uint64(b[52]),
		}
		if !l.Valid() || le.Uint64(b) != l.Bits/8 || l.Items > uncounted {
			return Bloom{}, ErrInvalid
		}
		uncounted -= l.Items
		limit -= int(l.Bits / 8)
		layers = append(layers, l)
	}
	if !h.Valid() || uncounted != 0 {
		return Bloom{}, ErrInvalid
	}
	if limit < 0 {
		return Bloom{}, ErrTooLarge
	}
	f := BeginBloom(to, h)
	for _, l := range layers {
		f.AddLayer(l)
	}
	return f, nil
}
