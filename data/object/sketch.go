package object

import (
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// The probabilistic types (package sketch) share one structure: a few words, and arrays of bytes that are changed in place.
//
//	root:  | cut for walk 0, 8 | cut for walk 1, 8 | arrays 4 | words 2 | named 2 | words x 8 | arrays x entry |
//	entry: | blob 8 | size in bytes 8 | ArrayWords x 8 |
//	cut:   | arrays read 8 | root 8 | offset of this cut in the root 8 | arrays 8 | cut of a blob 8 | ...
//
// An array is a blob, so a snapshot reads it in pages like a long string (cuttext.go). The words are staged when the cut is made.
//
// If named is set, the last array is a table with entries of NameEntry bytes. Each has at NameAt the handle of a block that the value owns,
// or 0. A snapshot stages this table with the words.

const (
	sketchArraysAt = cutSlots
	sketchWordsAt  = sketchArraysAt + 4
	sketchNamedAt  = sketchWordsAt + 2
	sketchHead     = sketchNamedAt + 2

	// ArrayWords is the number of words that a sketch has for each of its arrays.
	ArrayWords = 6
	arrayHead  = 16 // blob and size
	arrayEntry = arrayHead + 8*ArrayWords

	// ArrayBytesMax is the size of the largest array.
	ArrayBytesMax = mem.MaxBlock / 2

	// NameEntry is the size of an entry in a table of names.
	NameEntry = 24
	// NameAt is the offset of the handle in such an entry.
	NameAt = 8

	cutArrays = 24 // offsets in a cut
	cutTexts  = 32

	arrayStep = 4 << 10 // bytes of an array that count as one block in a cost, and are copied between two pauses
)

// Sketch is a view of a probabilistic value. It is valid while the lock of the key's shard is held.
type Sketch struct {
	Rec  mem.Handle
	root mem.Handle
}

// NewSketch makes the record of a value without arrays, whose words are zero.
func NewSketch(a *mem.Arena, t Type, key []byte, words int, access uint32) Sketch {
	size := sketchHead + 8*words
	root := a.Alloc(size+arrayEntry, mem.KindNode)
	clear(mem.View(root, size))
	mem.Store16(root, sketchWordsAt, uint16(words))
	return Sketch{NewRecord(a, t, EncSketch, key, root, access), root}
}

// SketchOf returns the view of the record h.
func SketchOf(h mem.Handle) Sketch { return Sketch{h, Root(h)} }

// Arena returns the arena for further blocks of the value.
func (s Sketch) Arena() *mem.Arena { return mem.ArenaOf(s.root) }

// Word returns word i of the value.
func (s Sketch) Word(i int) uint64 { return mem.Load64(s.root, sketchHead+8*i) }

// SetWord changes word i of the value.
func (s Sketch) SetWord(i int, v uint64) { mem.Store64(s.root, sketchHead+8*i, v) }

// Arrays returns the number of arrays.
func (s Sketch) Arrays() int { return int(mem.Load32(s.root, sketchArraysAt)) }

// PagedArrays returns the number of arrays that a snapshot reads in pages: all but a table of names.
func (s Sketch) PagedArrays() int { return s.Arrays() - int(mem.Load16(s.root, sketchNamedAt)) }

// Bytes returns the size of all arrays.
func (s Sketch) Bytes() (n int) {
	for i := range s.Arrays() {
		n += int(mem.Load64(s.root, s.entryAt(i)+8))
	}
	return n
}

func (s Sketch) entryAt(i int) int {
	return sketchHead + 8*int(mem.Load16(s.root, sketchWordsAt)) + i*arrayEntry
}

// Array is a view of an array of a sketch, valid until the sketch gains or loses an array.
type Array struct {
	B    []byte // borrowed; Change must precede each write
	root mem.Handle
	at   int // offset of the entry in the root
}

// Array returns array i.
func (s Sketch) Array(i int) Array {
	at := s.entryAt(i)
	blob, size := mem.Handle(mem.Load64(s.root, at)), int(mem.Load64(s.root, at+8))
	return Array{mem.View(blob, blobHeader+size)[blobHeader:], s.root, at}
}

func (r *Array) blob() mem.Handle { return mem.Handle(mem.Load64(r.root, r.at)) }

// Word returns word i of the array.
func (r *Array) Word(i int) uint64 { return mem.Load64(r.root, r.at+arrayHead+8*i) }

// SetWord changes word i of the array.
func (r *Array) SetWord(i int, v uint64) { mem.Store64(r.root, r.at+arrayHead+8*i, v) }

// Change returns n bytes from an offset on, for writing. Snapshots that have still to read them get a copy first.
func (r *Array) Change(from, n int) []byte {
	if mem.Load64(r.root, 0)|mem.Load64(r.root, 8) != 0 {
		keepText(r.blob(), from, from+n)
	}
	return r.B[from : from+n]
}

// newArrayBlob returns a blob with undefined contents.
func newArrayBlob(a *mem.Arena, size int) mem.Handle {
	if size <= 0 || size > ArrayBytesMax {
		invariants.Fail("object: an array of %d bytes", size)
	}
	blob := a.Alloc(blobHeader+size, mem.KindBlob)
	mem.Store64(blob, 0, wholeBlob)
	return blob
}

// AddArray appends an array of size zero bytes, 1 to ArrayBytesMax, whose words are zero. Other views of the value become invalid.
func (s *Sketch) AddArray(size int) Array {
	a, n := s.Arena(), s.Arrays()
	at := s.entryAt(n)
	if at+arrayEntry > mem.BlockSize(s.root) {
		cuts := CutOf(s.Rec)
		root := a.Alloc(at+arrayEntry, mem.KindNode)
		copy(mem.View(root, at), mem.View(s.root, at))
		mem.Free(s.root, mem.KindNode)
		s.root = root
		SetRoot(s.Rec, root, EncSketch)
		if cuts.On() {
			cuts.MoveTo(s.Rec)
		}
	}
	clear(mem.View(s.root, at+arrayEntry)[at:])
	mem.Store64(s.root, at, uint64(newArrayBlob(a, size)))
	mem.Store64(s.root, at+8, uint64(size))
	mem.Store32(s.root, sketchArraysAt, uint32(n+1))
	r := s.Array(n)
	mem.Clear(r.B)
	return r
}

// AddNames appends a table of n names as the last array.
func (s *Sketch) AddNames(n int) Array {
	r := s.AddArray(n * NameEntry)
	mem.Store16(s.root, sketchNamedAt, 1)
	return r
}

// DropArray frees the last array, which is no table of names.
func (s Sketch) DropArray() {
	n := s.Arrays() - 1
	freeBlob(mem.Handle(mem.Load64(s.root, s.entryAt(n))))
	mem.Store32(s.root, sketchArraysAt, uint32(n))
}

// TakeArray replaces the only array of s by that of other, which has no key. It frees other.
func (s Sketch) TakeArray(other Sketch) {
	s.DropArray()
	to, from := s.entryAt(0), other.entryAt(0)
	copy(mem.View(s.root, to+arrayEntry)[to:], mem.View(other.root, from+arrayEntry)[from:])
	mem.Store32(s.root, sketchArraysAt, 1)
	mem.Store32(other.root, sketchArraysAt, 0)
	Free(other.Rec)
}

// names returns the blob of the table of names and the number of its entries, which is 0 without a table.
func (s Sketch) names() (blob mem.Handle, n int) {
	if s.PagedArrays() == s.Arrays() {
		return 0, 0
	}
	r := s.Array(s.Arrays() - 1)
	return r.blob(), len(r.B) / NameEntry
}

// nameAt returns the offset in its blob of the handle of name i.
func nameAt(i int) int { return blobHeader + i*NameEntry + NameAt }

// sketchValue is the structure of EncSketch.
type sketchValue struct{}

func (sketchValue) free(_ *mem.Arena, root mem.Handle, budget int) (done bool) {
	s := Sketch{root: root}
	if table, n := s.names(); n > 0 {
		left := max(n-max(budget, 1), 0)
		for i := left; i < n; i++ {
			if name := mem.Handle(mem.Load64(table, nameAt(i))); name != 0 {
				mem.Free(name, mem.KindNode)
			}
		}
		mem.Store64(root, s.entryAt(s.Arrays()-1)+8, uint64(left*NameEntry))
		if left > 0 {
			return false
		}
	}
	for s.Arrays() > 0 {
		s.DropArray()
	}
	return true
}

func (sketchValue) cost(root mem.Handle) int {
	s := Sketch{root: root}
	_, names := s.names()
	return s.Arrays() + names + s.Bytes()/arrayStep
}

func (sketchValue) blocks(root mem.Handle, fn func(mem.Handle)) {
	s := Sketch{root: root}
	for i := range s.Arrays() {
		fn(mem.Handle(mem.Load64(root, s.entryAt(i))))
	}
	table, n := s.names()
	for i := range n {
		if name := mem.Handle(mem.Load64(table, nameAt(i))); name != 0 {
			fn(name)
		}
	}
}

// weigh samples only the names. The arrays of a filter grow exponentially, and every lookup visits them all anyway.
func (sketchValue) weigh(root mem.Handle, samples int) (bytes int) {
	s := Sketch{root: root}
	for i := range s.Arrays() {
		bytes += mem.BlockSize(mem.Handle(mem.Load64(root, s.entryAt(i))))
	}
	table, n := s.names()
	chosen := min(samples, n)
	for k := range chosen {
		if name := mem.Handle(mem.Load64(table, nameAt((2*k+1)*n/(2*chosen)))); name != 0 {
			bytes += mem.BlockSize(name) * n / chosen
		}
	}
	return bytes
}

func (sketchValue) copy(a *mem.Arena, root mem.Handle, pause func()) mem.Handle {
	from, to := Sketch{root: root}, Sketch{root: copyBlock(a, root)}
	clear(mem.View(to.root, cutSlots))
	for i := range from.Arrays() {
		src := from.Array(i).B
		mem.Store64(to.root, to.entryAt(i), uint64(newArrayBlob(a, len(src))))
		dst := to.Array(i).B
		for at := 0; at < len(src); at += arrayStep {
			copy(dst[at:], src[at:min(at+arrayStep, len(src))])
			pause()
		}
	}
	table, n := to.names()
	for i := range n {
		if name := mem.Handle(mem.Load64(table, nameAt(i))); name != 0 {
			mem.Store64(table, nameAt(i), uint64(copyBlock(a, name)))
		}
		pause()
	}
	return to.root
}

func (sketchValue) move(h mem.Handle, from, budget int) (bytes, examined, next int) {
	root, bytes := moveRoot(h, from)
	s, a := Sketch{root: root}, mem.ArenaOf(root)
	_, names := s.names()
	for next = from; next < s.Arrays()+names; next++ {
		if examined == max(budget, 1) {
			return bytes, examined, next
		}
		examined++
		if next < s.Arrays() {
			bytes += moveBlob(a, root, s.entryAt(next))
			continue
		}
		table, _ := s.names()
		at := nameAt(next - s.Arrays())
		if name := mem.Handle(mem.Load64(table, at)); name != 0 {
			moved, size := moveBlock(a, name, mem.KindNode)
			mem.Store64(table, at, uint64(moved))
			bytes += size
		}
	}
	return bytes, examined, 0
}

// cutArraysOf is BeginCut for a sketch.
func cutArraysOf(a *mem.Arena, s Sketch, walk int) (cut mem.Handle) {
	n := s.PagedArrays()
	cut = a.Alloc(cutTexts+8*n, mem.KindNode)
	mem.Store64(cut, cutPassed, 0)
	mem.Store64(cut, cutArrays, uint64(n))
	for i := range n {
		r := s.Array(i)
		mem.Store64(cut, cutTexts+8*i, uint64(beginText(r.blob(), len(r.B), walk)))
	}
	return cut
}

// CutArray returns the cut of the array that the walk has to read next with ReadText, 0 after the last array.
func CutArray(cut mem.Handle) mem.Handle {
	i := mem.Load64(cut, cutPassed)
	if i == mem.Load64(cut, cutArrays) {
		return 0
	}
	return mem.Handle(mem.Load64(cut, cutTexts+8*int(i)))
}

// EndArray ends the array of CutArray, which has been read.
func EndArray(cut mem.Handle) {
	EndCut(CutArray(cut), String)
	mem.Store64(cut, cutPassed, mem.Load64(cut, cutPassed)+1)
}

// dropArrays is DropCut for a sketch.
func dropArrays(cut mem.Handle, budget int) (more bool) {
	if text := CutArray(cut); text != 0 && !dropText(text, budget) {
		EndArray(cut)
	}
	return CutArray(cut) != 0
}

// arrayCutBlocks is CutBlocks for a sketch.
func arrayCutBlocks(cut mem.Handle, fn func(mem.Handle)) {
	for i := mem.Load64(cut, cutPassed); i < mem.Load64(cut, cutArrays); i++ {
		CutBlocks(mem.Handle(mem.Load64(cut, cutTexts+8*int(i))), String, fn)
	}
}
