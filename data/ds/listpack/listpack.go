// Package listpack reads and writes Redis's listpack: a sequence of strings and
// integers in one piece of memory, byte for byte as Redis keeps it and as RDB
// files and DUMP payloads carry it.
//
//	| total bytes 4 | entries 2 | entry ... entry | 0xff |
//	entry: | encoding and length 1-9 | bytes | length of the parts before, backwards 1-5 |
//
// A listpack is a []byte of exactly its length. The caller owns the memory and makes
// it larger when needed: [EntrySize] tells how many bytes an entry takes, and [Splice]
// writes the changed listpack into a buffer of the caller, which may be the one that
// the listpack is in already.
//
// A position is the offset of an entry in bytes; [End] is the position after the last
// entry.
//
// I1: the number of entries in the header is exact if it is below 65535; otherwise the
// entries must be counted. I2: a string that is the usual decimal form of an integer is
// stored as an integer, in the shortest encoding, so equal values have equal encodings.
//
// Functions other than [Validate] trust their input: bytes from a file or a client must
// go through [Widen] and Validate first. Nobody may read a listpack while it is changed. The package
// allocates nothing, except while an [Index] grows.
package listpack

import (
	"encoding/binary"

	"kvorum/base/num"
	"kvorum/internal/invariants"
)

const (
	// HeaderSize is the offset of the first entry.
	HeaderSize = 6
	// EmptySize is the size of a listpack without entries.
	EmptySize = HeaderSize + 1

	countUnknown = 1<<16 - 1 // in place of the number of entries: they must be counted
	endMark      = 0xff      // last byte of a listpack

	maxInt7   = 1<<7 - 1        // largest integer that an entry's first byte can hold
	maxStr6   = 1<<6 - 1        // longest string of encoding encStr6
	maxStr12  = 1<<12 - 1       // longest string of encoding encStr12
	backBits  = 7               // bits that one byte of the length at the end of an entry holds
	backMask  = 1<<backBits - 1 // mask for backBits bits
	backMore  = 1 << backBits   // set if the byte before belongs to the length too
	intDigits = 20              // characters of the longest integer, with its sign
)

// The first byte of an entry: its encoding, and with encInt13, encStr6 and encStr12 the
// first bits (x) of the integer or of the length. A byte up to maxInt7 is the integer itself.
const (
	encInt13 = 0xc0 // 110xxxxx
	encStr6  = 0x80 // 10xxxxxx
	encStr12 = 0xe0 // 1110xxxx
	encStr32 = 0xf0
	encInt16 = 0xf1
	encInt24 = 0xf2
	encInt32 = 0xf3
	encInt64 = 0xf4
)

// Value is the value of an entry: the string Str, borrowed, or the integer Int if Str is
// nil.
type Value struct {
	Str []byte
	Int int64
}

// Bytes returns the value as a string. The bytes are borrowed from the value; those of an
// integer are written into scratch, which must have a capacity of 20 bytes.
func (v Value) Bytes(scratch []byte) []byte {
	if v.Str != nil {
		return v.Str
	}
	return num.FormatInt(scratch, v.Int)
}

// Len returns the length of the value as a string.
func (v Value) Len() int {
	if v.Str != nil {
		return len(v.Str)
	}
	if 0 <= v.Int && v.Int < 10 {
		return 1
	}
	var buf [intDigits]byte
	return len(num.FormatInt(buf[:], v.Int))
}

// Of returns the value that the string s is stored as: an integer, or s itself, borrowed.
func Of(s []byte) Value {
	if 0 < len(s) && len(s) <= intDigits && s[0] <= '9' { // a name that begins with a letter needs no call
		if n, ok := num.ParseInt64(s); ok {
			return Value{Int: n}
		}
	}
	if s == nil {
		s = []byte{}
	}
	return Value{Str: s}
}

// New writes an empty listpack to the start of buf and returns it.
func New(buf []byte) []byte {
	lp := buf[:EmptySize]
	binary.LittleEndian.PutUint32(lp, EmptySize)
	lp[4], lp[5], lp[6] = 0, 0, endMark
	return lp
}

// Size returns the length of the listpack that buf begins with.
func Size(buf []byte) int { return int(binary.LittleEndian.Uint32(buf)) }

// Open returns the listpack that buf begins with; its capacity is that of buf.
func Open(buf []byte) []byte { return buf[:Size(buf)] }

// Count returns the number of entries. O(1) below 65535 entries, else O(n).
func Count(lp []byte) int {
	n := int(binary.LittleEndian.Uint16(lp[4:]))
	if n != countUnknown {
		return n
	}
	n = 0
	for p := HeaderSize; lp[p] != endMark; p = Next(lp, p) {
		n++
	}
	return n
}

// SoleLongString returns where the bytes of the only entry of a listpack begin, and their number. ok is false if there are more entries, or if
// the entry is no string of 4096 bytes or more. It needs only the beginning of the listpack.
func SoleLongString(begin []byte) (at, size int, ok bool) {
	at = HeaderSize + 5
	if len(begin) < at || binary.LittleEndian.Uint16(begin[4:]) != 1 || begin[HeaderSize] != encStr32 {
		return 0, 0, false
	}
	return at, int(binary.LittleEndian.Uint32(begin[HeaderSize+1:])), true
}

// End returns the position after the last entry.
func End(lp []byte) int { return len(lp) - 1 }

// Next returns the position after the entry at p.
func Next(lp []byte, p int) int {
	if size := shortSize(lp[p]); size != 0 {
		return p + size
	}
	n := bodySize(lp[p:])
	return p + n + backSize(n)
}

// Skip returns the position after the n entries from p on.
func Skip(lp []byte, p, n int) int {
	for ; n > 0; n-- {
		if size := shortSize(lp[p]); size != 0 {
			p += size
		} else {
			p = Next(lp, p)
		}
	}
	return p
}

// shortSize returns the size of an entry whose first byte is c, or 0 if this byte does not tell it. Hot loops try it before they call
// Next, which is too large to be inlined.
//
//kvorum:inline
func shortSize(c byte) int {
	switch {
	case c&0xc0 == encStr6:
		return int(c) - encStr6 + 2
	case c <= maxInt7:
		return 2
	case c < encStr12:
		return 3
	case c == encInt64:
		return 10
	case encInt16 <= c && c <= encInt32:
		return int(c) - encInt16 + 4
	}
	return 0
}

// Prev returns the position of the entry before p. p must not be the first position.
func Prev(lp []byte, p int) int {
	n, shift := 0, 0
	for i := p - 1; ; i-- {
		n |= int(lp[i]&backMask) << shift
		shift += backBits
		if lp[i]&backMore == 0 {
			return i - n
		}
	}
}

// Seek returns the position of entry i. A negative i counts from the end: -1 is the last
// entry. ok is false if there is no entry i. O(n), from the nearer end.
func Seek(lp []byte, i int) (p int, ok bool) {
	n := Count(lp)
	if i < 0 {
		i += n
	}
	if i < 0 || i >= n {
		return 0, false
	}
	if i < n/2 {
		return Skip(lp, HeaderSize, i), true
	}
	p = End(lp)
	for ; i < n; i++ {
		p = Prev(lp, p)
	}
	return p, true
}

// At returns the value of the entry at p and the position after it.
func At(lp []byte, p int) (v Value, next int) {
	b := lp[p:]
	c := b[0]
	switch {
	case c <= maxInt7:
		return Value{Int: int64(c)}, p + 2
	case c&0xc0 == encStr6:
		n := 1 + int(c&maxStr6)
		return Value{Str: b[1:n:n]}, p + n + 1
	case c&0xe0 == encInt13:
		v := int64(c&0x1f)<<8 | int64(b[1])
		return Value{Int: v << 51 >> 51}, p + 3
	case c&0xf0 == encStr12:
		n := 2 + (int(c&0x0f)<<8 | int(b[1]))
		return Value{Str: b[2:n:n]}, p + n + backSize(n)
	}
	return atLong(b, p)
}

// atLong is At for the encodings that take the whole first byte.
func atLong(b []byte, p int) (v Value, next int) {
	switch b[0] {
	case encInt16:
		return Value{Int: int64(int16(binary.LittleEndian.Uint16(b[1:])))}, p + 4
	case encInt24:
		n := uint32(b[1])<<8 | uint32(b[2])<<16 | uint32(b[3])<<24
		return Value{Int: int64(int32(n) >> 8)}, p + 5
	case encInt32:
		return Value{Int: int64(int32(binary.LittleEndian.Uint32(b[1:])))}, p + 6
	case encInt64:
		return Value{Int: int64(binary.LittleEndian.Uint64(b[1:]))}, p + 10
	case encStr32:
		n := 5 + int(binary.LittleEndian.Uint32(b[1:]))
		return Value{Str: b[5:n:n]}, p + n + backSize(n)
	}
	invariants.Fail("listpack: no encoding %#x", b[0])
	return v, 0
}

// bodySize returns the size of the entry that b begins with, without the length
// at its end.
func bodySize(b []byte) int {
	c := b[0]
	switch {
	case c <= maxInt7:
		return 1
	case c&0xc0 == encStr6:
		return 1 + int(c&maxStr6)
	case c&0xe0 == encInt13:
		return 2
	case c&0xf0 == encStr12:
		return 2 + (int(c&0x0f)<<8 | int(b[1]))
	}
	switch c {
	case encInt16:
		return 3
	case encInt24:
		return 4
	case encInt32:
		return 5
	case encInt64:
		return 9
	case encStr32:
		return 5 + int(binary.LittleEndian.Uint32(b[1:]))
	}
	invariants.Fail("listpack: no encoding %#x", c)
	return 0
}

// The lengths from which on the length at the end of an entry takes 2, 3, 4 and 5 bytes.
// From 2 bytes on, Redis 7 does not use the largest length that would fit: see border.go.
const (
	backFrom2 = 1 << 7
	backFrom3 = 1<<14 - 1
	backFrom4 = 1<<21 - 1
	backFrom5 = 1<<28 - 1
)

// backSize returns how many bytes the length n takes at the end of an entry.
func backSize(n int) int {
	switch {
	case n < backFrom2:
		return 1
	case n < backFrom3:
		return 2
	case n < backFrom4:
		return 3
	case n < backFrom5:
		return 4
	}
	return 5
}

// AppendPositions appends the positions of the first entry and of every step'th entry
// after it to dst. The listpack must be smaller than 2 GiB, and its number of entries a
// multiple of step.
func AppendPositions(dst []int32, lp []byte, step int) []int32 {
	for p := HeaderSize; p < End(lp); {
		dst = append(dst, int32(p))
		p = Skip(lp, p, step)
	}
	return dst
}
