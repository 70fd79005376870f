package listpack

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// Index spares a command that looks up many names in one listpack a walk for each. It is scratch memory of this command, and never
// stored. The listpack consists of elements of step entries each, of which the first is a distinct name: a field or a member.
//
//	listpack:  | name value | name value | name value | name value | ...
//	positions:   6            19           31           ^ end
//	tags:        a7           03           5c
//
// A lookup searches the tags, many with one instruction. Then it walks on from end, and adds the elements that it passes. So no
// element is passed twice, and those after the last wanted one cost nothing. Unlike a hash table, the index has the order of the
// listpack, so it also serves binary searches.
//
// A nil *Index is valid: its methods walk the listpack.
type Index struct {
	tags      []byte // one byte of the hash of each name before end
	positions []uint32
	end       int
}

// indexedMin is the number of lookups from which on an index saves more than it costs.
const indexedMin = 6

// For empties the index and returns it for about so many lookups in another listpack, or nil if these are too few.
func (x *Index) For(lookups int) *Index {
	if lookups < indexedMin {
		return nil
	}
	x.Reset()
	return x
}

// Reset empties the index, after the listpack was replaced.
func (x *Index) Reset() {
	if x != nil {
		x.tags, x.positions, x.end = x.tags[:0], x.positions[:0], HeaderSize
	}
}

// tagOf hashes a name. It needs no seed: if all tags are equal, a lookup compares all names, as it would without an index.
func tagOf(v Value) byte {
	h, s := uint64(v.Int), v.Str
	for ; len(s) >= word; s = s[word:] {
		h = mix(h, binary.LittleEndian.Uint64(s))
	}
	return byte(mix(h, shortWord(s)))
}

// mix adds a word to a hash, by Fibonacci hashing. The best byte of the product becomes the lowest.
func mix(h, w uint64) uint64 { return bits.RotateLeft64((h^w)*0x9e3779b97f4a7c15, 8) }

// Find returns the position of the element with a name, which must come from [Of].
func (x *Index) Find(lp []byte, name Value, step int) (at int, ok bool) {
	if x == nil {
		return Find(lp, HeaderSize, name, step)
	}
	tag := tagOf(name)
	for i := 0; ; i++ {
		others := bytes.IndexByte(x.tags[i:], tag)
		if others < 0 {
			break
		}
		i += others
		if p := int(x.positions[i]); Equal(lp, p, name) {
			return p, true
		}
	}
	for x.end < End(lp) {
		if p := x.extend(lp, step, tag); p != 0 && Equal(lp, p, name) {
			return p, true
		}
	}
	return 0, false
}

// extend adds elements up to the next one with the wanted tag, and returns its position, or 0 if there is none.
func (x *Index) extend(lp []byte, step int, wanted byte) (at int) {
	for x.end < End(lp) {
		if !x.extendShort(lp, step, wanted) && x.end < End(lp) {
			name, next := At(lp, x.end)
			x.tags = append(x.tags, tagOf(name))
			x.positions = append(x.positions, uint32(x.end))
			x.end = Skip(lp, next, step-1)
		}
		if last := len(x.tags) - 1; x.tags[last] == wanted {
			return int(x.positions[last])
		}
	}
	return 0
}

// extendShort is the loop of extend for the usual elements, whose entries are short and whose names are strings, while the index
// has room. It makes no calls, so its variables stay in registers. It reports whether it has stopped because of the tag.
func (x *Index) extendShort(lp []byte, step int, wanted byte) (found bool) {
	p, n := x.end, len(x.tags)
	capacity := min(cap(x.tags), cap(x.positions))
	tags, positions := x.tags[:capacity], x.positions[:capacity]
elements:
	for ; !found && n < capacity && lp[p]&0xc0 == encStr6; n++ {
		size := int(lp[p] & maxStr6)
		next := p + size + 2
		if next+word > len(lp) {
			break
		}
		for range step - 1 {
			entry := shortSize(lp[next])
			if entry == 0 {
				break elements
			}
			next += entry
		}

		// This is tagOf, which may not read beyond the name.
		h, at := uint64(0), p+1
		for ; size >= word; size, at = size-word, at+word {
			h = mix(h, wordAt(lp, at))
		}
		tag := byte(mix(h, wordAt(lp, at)&(1<<(8*size&63)-1)))

		tags[n], positions[n] = tag, uint32(p)
		p, found = next, tag == wanted
	}
	x.tags, x.positions, x.end = x.tags[:n], x.positions[:n], p
	return found
}

// Spliced must follow each [Splice] of the listpack. lp is its result, and size the length of the new entries. If change is 0, no
// name must have been replaced.
func (x *Index) Spliced(lp []byte, from, to, size, change, step int) {
	growth := size - (to - from)
	if x == nil || from >= x.end || growth == 0 && change == 0 {
		return
	}
	i, _ := slices.BinarySearch(x.positions, uint32(from))
	switch {
	case change == step && from == to: // one element was inserted
		name, _ := At(lp, from)
		x.tags = slices.Insert(x.tags, i, tagOf(name))
		x.positions = slices.Insert(x.positions, i, uint32(from))
		i++
	case change == -step && size == 0: // one was removed
		x.tags = append(x.tags[:i], x.tags[i+1:]...)
		x.positions = append(x.positions[:i], x.positions[i+1:]...)
	case change != 0:
		x.Reset()
		return
	}
	moved := x.positions[i:]
	for j := range moved {
		moved[j] += uint32(growth)
	}
	x.end += growth
}

// Search returns the position of the first element for which reached is true, or [End]. As with sort.Search, reached must be true
// for all later elements too. It is called for few elements, so it may decode much.
func (x *Index) Search(lp []byte, step int, reached func(p int) bool) int {
	if x != nil {
		for x.end < End(lp) {
			x.extend(lp, step, 0)
		}
		return bisect(x.positions, End(lp), reached)
	}

	// Jump search: only the last element of each run is tested.
	var run [16]uint32
	for p := HeaderSize; p < End(lp); {
		n := 0
		for ; n < len(run) && p < End(lp); n++ {
			run[n] = uint32(p)
			p = Skip(lp, p, step)
		}
		if last := int(run[n-1]); reached(last) {
			return bisect(run[:n-1], last, reached)
		}
	}
	return End(lp)
}

// bisect returns the first of the positions for which reached is true, or after if there is none.
func bisect(positions []uint32, after int, reached func(p int) bool) int {
	for len(positions) > 0 {
		middle := len(positions) / 2
		if p := int(positions[middle]); reached(p) {
			positions, after = positions[:middle], p
		} else {
			positions = positions[middle+1:]
		}
	}
	return after
}
