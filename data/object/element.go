package object

import (
	"hash/maphash"
	"math"

	"kvorum/data/mem"
)

// An element is the block of memory that holds one member of a collection that is too large
// for a listpack: a field of a hash with its value, a member of a set, or a member of a
// sorted set with its score.
//
//	| head 1 | score 8, optional | expiry 8, optional | name length 1 or 4 |
//	| value length 1 or 4, optional | name | value, optional |
//
// A value longer than InlineMax is in a blob, like a long string. The element then has the
// handle (8 bytes) and the length (8 bytes) in place of the value. One slot of a table refers
// to an element, and in some collections one entry of a tree too.

// The bits of the head of an element.
const (
	elemScore     = 1 << iota // the score is present
	elemExpiry                // the expiry time is present
	elemLongName              // the length of the name takes 4 bytes
	elemValue                 // there is a value
	elemLongValue             // the length of the value takes 4 bytes
	elemBlob                  // the value is in a blob
)

const (
	elemHead    = 1        // size of the head
	elemWord    = 8        // size of a score, an expiry time, a handle or length of a blob
	elemShort   = 1<<8 - 1 // longest name or value whose length takes one byte
	elemLenLong = 4        // size of a longer length
)

// elemLayout tells where the parts of an element are.
type elemLayout struct {
	expiry, name, nameLen, value, valueLen int // offsets and lengths; expiry and value 0 if absent
	blob                                   bool
}

func layoutOf(h mem.Handle) (l elemLayout) {
	head := mem.Load8(h, 0)
	at := elemHead
	if head&elemScore != 0 {
		at += elemWord
	}
	if head&elemExpiry != 0 {
		l.expiry = at
		at += elemWord
	}
	l.nameLen, at = elemLen(h, at, head&elemLongName != 0)
	switch {
	case head&elemBlob != 0:
		l.name, l.value, l.valueLen, l.blob = at, at+l.nameLen, 2*elemWord, true
	case head&elemValue != 0:
		l.valueLen, at = elemLen(h, at, head&elemLongValue != 0)
		l.name, l.value = at, at+l.nameLen
	default:
		l.name = at
	}
	return l
}

// shortName is the offset of the name in most fields: those without a TTL whose lengths take one byte each. Their head is elemValue.
const shortName = elemHead + 2

// shortField returns the offsets of the value of such a field and of its end, faster than layoutOf.
func shortField(h mem.Handle) (value, end int) {
	value = shortName + int(mem.Load8(h, elemHead))
	return value, value + int(mem.Load8(h, elemHead+1))
}

// elemLen reads a length at an offset of an element and returns the offset after it.
func elemLen(h mem.Handle, at int, long bool) (n, next int) {
	if long {
		return int(mem.Load32(h, at)), at + elemLenLong
	}
	return int(mem.Load8(h, at)), at + 1
}

// ElementName returns the name of an element, borrowed: a field or a member.
func ElementName(h mem.Handle) []byte {
	head := mem.Load8(h, 0)
	at := elemHead
	if head&elemScore != 0 {
		at += elemWord
	}
	if head&elemExpiry != 0 {
		at += elemWord
	}
	n, at := elemLen(h, at, head&elemLongName != 0)
	if head&elemValue != 0 && head&elemBlob == 0 {
		at++
		if head&elemLongValue != 0 {
			at += elemLenLong - 1
		}
	}
	return mem.View(h, at+n)[at:]
}

// ElementValue returns the value of an element, which must have one, borrowed.
func ElementValue(h mem.Handle) []byte {
	if mem.Load8(h, 0) == elemValue {
		at, end := shortField(h)
		return mem.View(h, end)[at:]
	}
	l := layoutOf(h)
	if l.blob {
		n := int(mem.Load64(h, l.value+elemWord))
		return mem.View(mem.Handle(mem.Load64(h, l.value)), blobHeader+n)[blobHeader:]
	}
	return mem.View(h, l.value+l.valueLen)[l.value:]
}

// ElementValueLen returns the length in bytes of the value of an element, which must have one.
func ElementValueLen(h mem.Handle) int {
	l := layoutOf(h)
	if l.blob {
		return int(mem.Load64(h, l.value+elemWord))
	}
	return l.valueLen
}

// ElementPair returns the name and the value of an element, which must have a value, borrowed.
func ElementPair(h mem.Handle) (name, value []byte) {
	if mem.Load8(h, 0) == elemValue {
		at, end := shortField(h)
		both := mem.View(h, end)
		return both[shortName:at:at], both[at:]
	}
	l := layoutOf(h)
	if l.blob {
		return ElementName(h), ElementValue(h)
	}
	both := mem.View(h, l.value+l.valueLen)
	return both[l.name:l.value:l.value], both[l.value:]
}

// NewElement makes an element of a set, which has only a name.
func NewElement(a *mem.Arena, name []byte) mem.Handle {
	h, at := newElement(a, 0, name, 0, 0)
	copy(mem.View(h, at+len(name))[at:], name)
	return h
}

// NewField makes an element of a hash.
func NewField(a *mem.Arena, name, value []byte) mem.Handle { return newField(a, 0, name, value) }

// newField makes an element of a hash. with are more bits for its head.
func newField(a *mem.Arena, with uint8, name, value []byte) mem.Handle {
	head, inline := elemValue|with, len(value)
	if len(value) > InlineMax {
		head |= elemBlob
		inline = 2 * elemWord
	}
	h, at := newElement(a, head, name, len(value), inline)
	copy(mem.View(h, at+len(name))[at:], name)
	at += len(name)
	if head&elemBlob == 0 {
		copy(mem.View(h, at+len(value))[at:], value)
		return h
	}
	mem.Store64(h, at, uint64(newBlob(a, value)))
	mem.Store64(h, at+elemWord, uint64(len(value)))
	return h
}

// NewMember makes an element of a sorted set.
func NewMember(a *mem.Arena, name []byte, score float64) mem.Handle {
	h, at := newElement(a, elemScore, name, 0, 0)
	copy(mem.View(h, at+len(name))[at:], name)
	SetElementScore(h, score)
	return h
}

// ElementScore returns the score of an element, which must have one.
func ElementScore(h mem.Handle) float64 { return math.Float64frombits(mem.Load64(h, elemHead)) }

// SetElementScore changes the score of an element, which must have one.
func SetElementScore(h mem.Handle, score float64) { mem.Store64(h, elemHead, math.Float64bits(score)) }

// ScoreWord converts a score to an integer so that the order stays the same: trees are ordered
// by it. -0 becomes the same as 0.
func ScoreWord(score float64) uint64 {
	if score == 0 {
		score = 0
	}
	b := math.Float64bits(score)
	if b>>63 != 0 {
		return ^b
	}
	return b | 1<<63
}

// newElement allocates an element, writes its head and lengths, and returns the offset where
// the caller must write the name. inline is the number of bytes to leave for the value after
// the name.
func newElement(a *mem.Arena, head uint8, name []byte, valueLen, inline int) (h mem.Handle, at int) {
	size := elemHead + 1 + len(name) + inline
	if len(name) > elemShort {
		head |= elemLongName
		size += elemLenLong - 1
	}
	withLen := head&(elemValue|elemBlob) == elemValue
	if withLen {
		size++
		if valueLen > elemShort {
			head |= elemLongValue
			size += elemLenLong - 1
		}
	}
	if head&(elemScore|elemExpiry) != 0 { // never both
		size += elemWord
	}
	h = a.Alloc(size, mem.KindNode)
	mem.Store8(h, 0, head)
	at = elemHead
	if head&(elemScore|elemExpiry) != 0 {
		at += elemWord
	}
	at = putLen(h, at, len(name))
	if withLen {
		at = putLen(h, at, valueLen)
	}
	return h, at
}

// putLen writes the length n at an offset of an element and returns the offset after it.
func putLen(h mem.Handle, at, n int) int {
	if n > elemShort {
		mem.Store32(h, at, uint32(n))
		return at + elemLenLong
	}
	mem.Store8(h, at, uint8(n))
	return at + 1
}

// SetFieldInPlace replaces the value of a field if a new element with this value would take a
// block of the same size. It reports whether it did. value must not lie in the element.
func SetFieldInPlace(h mem.Handle, value []byte) bool {
	if mem.Load8(h, 0) == elemValue {
		if at, end := shortField(h); end-at == len(value) {
			copy(mem.View(h, end)[at:], value)
			return true
		}
	}
	l := layoutOf(h)
	if l.blob {
		if len(value) <= InlineMax || !rewriteBlob(mem.Handle(mem.Load64(h, l.value)), value) {
			return false
		}
		mem.Store64(h, l.value+elemWord, uint64(len(value)))
		return true
	}
	long := mem.Load8(h, 0)&elemLongValue != 0
	if len(value) > InlineMax || long != (len(value) > elemShort) ||
		mem.BlockSize(h) != mem.RoundSize(l.value+len(value)) {
		return false
	}
	at := l.name - 1
	if long {
		at = l.name - elemLenLong
	}
	putLen(h, at, len(value))
	copy(mem.View(h, l.value+len(value))[l.value:], value)
	return true
}

// FreeElement frees an element, and its blob if it has one.
func FreeElement(h mem.Handle) {
	if mem.Load8(h, 0)&elemBlob != 0 {
		freeBlob(mem.Handle(mem.Load64(h, layoutOf(h).value)))
	}
	mem.Free(h, mem.KindNode)
}

// elementSize returns how many bytes of its block an element uses.
func elementSize(h mem.Handle) int {
	l := layoutOf(h)
	if l.value != 0 {
		return l.value + l.valueLen
	}
	return l.name + l.nameLen
}

// ByName is the table.Hasher for tables of elements: it hashes their names.
var ByName byName

type byName struct{}

var nameSeed = maphash.MakeSeed()

// NameHash returns the hash of the name of an element.
func NameHash(name []byte) uint64 { return maphash.Bytes(nameSeed, name) }

// HashOf implements table.Hasher.
func (byName) HashOf(h mem.Handle) uint64 { return maphash.Bytes(nameSeed, ElementName(h)) }

// elementBlocks calls fn for the block of an element, and for its blob if it has one.
func elementBlocks(h mem.Handle, fn func(mem.Handle)) {
	fn(h)
	if mem.Load8(h, 0)&elemBlob != 0 {
		fn(mem.Handle(mem.Load64(h, layoutOf(h).value)))
	}
}

// copyElement returns a copy of an element, with a copy of its blob.
func copyElement(a *mem.Arena, old mem.Handle) mem.Handle {
	h := copyHead(a, old)
	if l := layoutOf(old); l.blob {
		mem.Store64(h, l.value, uint64(newBlob(a, ElementValue(old))))
	}
	return h
}

// copyHead returns a copy of the block of an element only: both elements refer to the same
// blob.
func copyHead(a *mem.Arena, old mem.Handle) mem.Handle {
	n := elementSize(old)
	h := a.Alloc(n, mem.KindNode)
	copy(mem.View(h, n), mem.View(old, n))
	return h
}
