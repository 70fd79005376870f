package rdb

import (
	"encoding/binary"
	"math"
	"slices"

	"kvorum/base/checksum"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/sketch"
	"kvorum/internal/invariants"
)

// The probabilistic types, as RedisBloom writes them: docs/design/sketches.md. A value is a few numbers around large arrays:
//
//	| gap 0 | array 0 | gap 1 | array 1 | ... | last gap |
//
// The frames of the gaps are staged under the lock; a snapshot reads the arrays between them in pages.

// Versions of the encodings.
const (
	filterEncoding = 4 // Bloom and cuckoo filters
	sketchEncoding = 0 // the other types
)

// sketchCodec is the codec of all probabilistic types.
type sketchCodec struct{}

func (sketchCodec) typeOf(Form, mem.Handle) byte { return typeModule }

func (sketchCodec) stage(f Form, dst []byte, rec mem.Handle) []byte {
	s := object.SketchOf(rec)
	n := pagedArrays(s)
	for i := range n {
		dst = appendGap(dst, s, i)
		for page := range slices.Chunk(s.Array(i).B, pauseBytes) {
			dst = f.part(append(dst, page...))
		}
	}
	return appendGap(dst, s, n)
}

// COMPAT: sketch-details: RedisBloom adds nothing to a digest.
func (sketchCodec) digest(d *Digest, rec mem.Handle) {
	s := object.SketchOf(rec)
	switch object.Load(rec).Type() {
	case object.TDigest: // reads and saves merge the centroids, and each server does so at its own times
		t := sketch.Digest{Sketch: s}
		h := t.Head()
		d.Mix(appendModuleUints(nil, uint64(h.Compression), math.Float64bits(h.Min), math.Float64bits(h.Max), uint64(t.Observations())))
	default:
		for i := range s.PagedArrays() {
			d.Mix(appendGap(nil, s, i))
			d.Mix(s.Array(i).B)
		}
		d.Mix(appendGap(nil, s, s.PagedArrays()))
	}
}

// pagedArrays returns the number of arrays that stand between gaps.
func pagedArrays(s object.Sketch) int {
	if object.Load(s.Rec).Type().Parts() != object.InArrays {
		return 0
	}
	return s.PagedArrays()
}

// StageArrays returns the frames of a key whose value is read in arrays: those before the first array, and those after each array. The
// bytes of an array follow without a frame.
func (f *Form) StageArrays(rec mem.Handle) (head []byte, follow [][]byte) {
	s := object.SketchOf(rec)
	head = appendString(f.stageStart(nil, rec, typeModule), object.Key(rec))
	for i := range s.PagedArrays() {
		follow = append(follow, appendGap(nil, s, i+1))
	}
	return appendGap(head, s, 0), follow
}

// appendGap appends the frames before the bytes of array i, or those after the last array.
func appendGap(dst []byte, s object.Sketch, i int) []byte {
	t := object.Load(s.Rec).Type()
	if i == 0 {
		version := uint64(sketchEncoding)
		if t == object.Bloom || t == object.Cuckoo {
			version = filterEncoding
		}
		dst = appendModuleID(dst, t.Name(), version)
	}
	switch t {
	case object.Bloom:
		dst = appendBloomGap(dst, sketch.Bloom{Sketch: s}, i)
	case object.Cuckoo:
		dst = appendCuckooGap(dst, sketch.Cuckoo{Sketch: s}, i)
	case object.CountMin:
		if c := (sketch.CountMin{Sketch: s}); i == 0 {
			dst = appendModuleUints(dst, c.Width(), c.Depth(), c.Total())
		}
	case object.TopK:
		dst = appendTopKGap(dst, sketch.TopK{Sketch: s}, i)
	case object.TDigest:
		dst = appendTDigest(dst, sketch.Digest{Sketch: s})
	default:
		invariants.Fail("rdb: a %s is staged as a probabilistic type", t.Name())
	}
	if i == pagedArrays(s) {
		return appendModuleEnd(dst)
	}
	return appendLongFrame(appendModuleOp(dst, modString), len(s.Array(i).B))
}

func appendModuleUints(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = appendModuleUint(dst, n)
	}
	return dst
}

func appendBloomGap(dst []byte, f sketch.Bloom, i int) []byte {
	if h := f.Head(); i == 0 {
		dst = appendModuleUints(dst, h.Items, uint64(f.Arrays()), h.Options, h.Growth)
	} else {
		dst = appendModuleUint(dst, f.Layer(i-1).Items)
	}
	if i == f.Arrays() {
		return dst
	}
	l := f.Layer(i)
	dst = appendModuleDouble(appendModuleUint(dst, l.Capacity), l.Error)
	dst = appendModuleDouble(appendModuleUint(dst, l.Hashes), l.BitsPerItem)
	return appendModuleUints(dst, l.Bits, l.Log2)
}

func appendCuckooGap(dst []byte, f sketch.Cuckoo, i int) []byte {
	h := f.Head()
	if i == 0 {
		dst = appendModuleUints(dst, uint64(f.Arrays()), h.Buckets, h.Items, h.Deletes, h.BucketSize, h.Kicks, h.Growth)
	}
	if i == f.Arrays() {
		return dst
	}
	return appendModuleUint(dst, uint64(len(f.Array(i).B))/h.BucketSize)
}

func appendTopKGap(dst []byte, t sketch.TopK, i int) []byte {
	h := t.Head()
	if i == 0 {
		return appendModuleDouble(appendModuleUints(dst, h.K, h.Width, h.Depth), h.Decay)
	}
	dst = t.AppendHeap(appendStringFrame(appendModuleOp(dst, modString), int(h.K)*object.NameEntry))
	for entry := range int(h.K) {
		item, _ := t.Entry(entry)
		dst = appendStringFrame(appendModuleOp(dst, modString), len(item)+1)
		dst = append(append(dst, item...), 0)
	}
	return dst
}

// appendTDigest merges the centroids first, because the format has only merged ones.
func appendTDigest(dst []byte, d sketch.Digest) []byte {
	d.Merge()
	h, c := d.Head(), d.Centroids()
	dst = appendModuleDouble(appendModuleDouble(appendModuleDouble(dst, float64(h.Compression)), h.Min), h.Max)
	dst = appendModuleUints(dst, uint64(h.Capacity()), uint64(c.Len()), 0, uint64(h.Merges))
	dst = appendModuleDouble(appendModuleDouble(dst, float64(d.Observations())), 0)
	for i := range c.Len() {
		dst = appendModuleDouble(dst, c.Mean(i))
	}
	for i := range c.Len() {
		dst = appendModuleDouble(dst, float64(c.Weight(i)))
	}
	return dst
}

func (to target) sketch() sketch.Target {
	return sketch.Target{Arena: to.arena, Key: to.key, Access: to.access}
}

// readArray reads a string part of size bytes into the array that add makes. It calls add only when it knows that the bytes are there.
func (b *Builder) readArray(in *input, size int, add func() object.Array) {
	in.modulePart(modString)
	var text []byte
	n, plain := in.peekPlainString()
	inFile := plain && n == uint64(size) && in.src != nil && int64(size) < in.total-in.at()
	if inFile { // no copy of the whole in Go's heap
		in.length()
	} else {
		text = in.string()
		if len(text) != size {
			in.corrupt("an array of %d bytes in the place of %d", len(text), size)
		}
	}
	if in.err != nil {
		return
	}
	for page := range slices.Chunk(add().B, pauseBytes) {
		if inFile {
			text = in.next(len(page))
		}
		text = text[copy(page, text):]
		b.pause()
	}
}

func (b *Builder) buildBloom(in *input, to target, _ uint64) mem.Handle {
	items, layers := in.moduleUint(), in.moduleUint()
	h := sketch.BloomHead{Items: items, Options: in.moduleUint(), Growth: in.moduleUint()}
	if layers == 0 || layers > sketch.LayersMax || !h.Valid() {
		in.corrupt("a Bloom filter with %d layers and %+v", layers, h)
	}
	f := sketch.BeginBloom(to.sketch(), h)
	for ; layers > 0 && in.err == nil; layers-- {
		l := sketch.Layer{
			Capacity: in.moduleUint(), Error: in.moduleDouble(), Hashes: in.moduleUint(), BitsPerItem: in.moduleDouble(),
			Bits: in.moduleUint(), Log2: in.moduleUint(),
		}
		if !l.Valid() {
			in.corrupt("a layer of a Bloom filter with %+v", l)
		}
		b.readArray(in, int(l.Bits/8), func() object.Array { return f.AddLayer(l) })
		if n := in.moduleUint(); in.err == nil {
			f.SetLayerItems(n)
		}
	}
	return f.Rec
}

func (b *Builder) buildCuckoo(in *input, to target, _ uint64) mem.Handle {
	tables := in.moduleUint()
	h := sketch.CuckooHead{
		Buckets: in.moduleUint(), Items: in.moduleUint(), Deletes: in.moduleUint(),
		BucketSize: in.moduleUint(), Kicks: in.moduleUint(), Growth: in.moduleUint(),
	}
	if !h.Valid(tables) {
		in.corrupt("a cuckoo filter with %d tables and %+v", tables, h)
	}
	f := sketch.BeginCuckoo(to.sketch(), h)
	for i := 0; i < int(tables) && in.err == nil; i++ {
		size, ok := h.TableBytes(i, sketch.NoLimit)
		if buckets := in.moduleUint(); !ok || buckets != uint64(size)/h.BucketSize {
			in.corrupt("table %d of a cuckoo filter with %d buckets", i, buckets)
		}
		b.readArray(in, size, func() object.Array { return f.AddArray(size) })
	}
	return f.Rec
}

func (b *Builder) buildCountMin(in *input, to target, _ uint64) mem.Handle {
	s := sketch.BeginCountMin(to.sketch(), in.moduleUint(), in.moduleUint(), in.moduleUint())
	size, err := sketch.CountMinBytes(s.Width(), s.Depth(), sketch.NoLimit)
	if err != nil {
		in.corrupt("a count-min sketch of %d x %d counters", s.Width(), s.Depth())
	}
	b.readArray(in, size, func() object.Array { return s.AddArray(size) })
	return s.Rec
}

func (b *Builder) buildTopK(in *input, to target, _ uint64) mem.Handle {
	h := sketch.TopKHead{K: in.moduleUint(), Width: in.moduleUint(), Depth: in.moduleUint(), Decay: in.moduleDouble()}
	size, err := h.BucketBytes(sketch.NoLimit)
	if err != nil {
		in.corrupt("a top-k with %+v", h)
	}
	t := sketch.BeginTopK(to.sketch(), h)
	b.readArray(in, size, func() object.Array { return t.AddArray(size) })
	heap := in.moduleString()
	if uint64(len(heap)) != h.K*object.NameEntry {
		in.corrupt("a heap of %d bytes in a top-%d", len(heap), h.K)
	}
	if in.err != nil {
		return t.Rec
	}
	t.LoadHeap(heap)
	for i := range int(h.K) {
		item := in.moduleString()
		if len(item) == 0 || len(item) > math.MaxInt32 || item[len(item)-1] != 0 {
			in.corrupt("an item of a top-k without its final zero byte")
			break
		}
		t.LoadItem(i, item[:len(item)-1])
		b.pause()
	}
	return t.Rec
}

func (b *Builder) buildTDigest(in *input, to target, _ uint64) mem.Handle {
	compression := in.moduleDouble()
	h := sketch.DigestHead{Min: in.moduleDouble(), Max: in.moduleDouble()}
	in.moduleInt() // the capacity follows from the compression
	merged := in.moduleInt()
	in.moduleInt() // the number of unmerged centroids, which are not written
	h.Merges = in.moduleInt()
	in.moduleDouble() // the merged weight follows from the centroids
	unmergedWeight := in.moduleDouble()
	if !(compression >= 1 && compression <= sketch.CompressionMax) || merged < 0 {
		in.corrupt("a t-digest with the compression %g and %d centroids", compression, merged)
	}
	var means, weights []float64
	for _, list := range []*[]float64{&means, &weights} {
		for i := int64(0); i < merged && in.err == nil; i++ {
			*list = append(*list, in.moduleDouble())
			b.pause()
		}
	}
	if in.err != nil {
		return 0
	}
	if merged == 0 && unmergedWeight == 1 { // RedisBloom neither merges nor writes a single observation
		means, weights = []float64{h.Min}, []float64{1}
	}
	d, err := sketch.NewDigest(to.sketch(), int64(compression), sketch.NoLimit)
	if err != nil || d.Load(h, means, weights) != nil {
		in.corrupt("a t-digest with invalid centroids")
	}
	return d.Rec
}

// sketchCommands writes a value as RESTORE. The length of the payload comes first, so Commander.partial collects it.
var sketchCommands = rewriter{"", (*Commander).beginPayload, 0, nil}

func (c *Commander) beginPayload() {
	c.partial = appendLen([]byte{typeModule}, c.module)
	c.at, c.left = atPayload, 0
}

// payload adds the next frame of a module's value to the payload, or the next bytes of a long string.
func (c *Commander) payload() {
	if c.left > 0 {
		b := c.in.upTo(c.left)
		c.partial = append(c.partial, b...)
		c.left -= len(b)
		return
	}
	b, kind, left := c.in.next()
	if kind == stringFrame {
		c.partial = slices.Grow(appendLen(c.partial, uint64(len(b)+left)), len(b)+left)
	}
	c.partial, c.left = append(c.partial, b...), left
	if kind == rawFrame && b[0] == modEOF {
		body := binary.LittleEndian.AppendUint16(c.partial, VersionMin)
		c.command([]string{"RESTORE"}, []byte("0"), AppendSum(body, checksum.CRC64(0, body)))
		c.partial = nil
		c.end()
	}
}
