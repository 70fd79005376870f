// Package lzf compresses bytes in the format of LibLZF. RDB files and DUMP payloads carry
// strings in this format if it makes them shorter, and nodes of lists can be kept so too.
//
// Packed bytes are a sequence of items of two kinds, literals and copies:
//
//	literal:  | n < 32: 1 byte | n+1 bytes |
//	copy:     | len: 3 bits, offset: upper 5 bits | [1 byte more] | offset: lower 8 bits |
//
// A literal stands for its n+1 bytes. A copy stands for len+2 bytes that are in the output
// already: they begin offset+1 bytes before its current end. If len is 7, the next byte is
// added to it. So a copy has 3 to 264 bytes and begins at most 8192 bytes back. A copy may
// be longer than its distance: then it repeats bytes that it has just written.
//
// The package allocates nothing.
package lzf

import (
	"encoding/binary"
	"slices"
)

const (
	literalMax = 32      // bytes that one literal stands for, at most
	copyMin    = 3       // bytes that one copy stands for, at least
	copyMax    = 264     // bytes that one copy stands for, at most
	offsetMax  = 1 << 13 // distance in bytes from which a copy can take its bytes, at most
	lenLong    = 7       // value of len to which the next byte is added

	hashBits = 13         // the hash table has 1<<hashBits entries
	hashMul  = 2654435761 // 2^32 divided by the golden ratio

	// ExpandMax bounds the size of unpacked bytes: at most ExpandMax times the size of
	// the packed ones, since copyItem bytes can stand for copyMax bytes.
	ExpandMax = copyMax / copyItem
	copyItem  = 3 // packed bytes of a copy, at most

	word = 8 // bytes that one instruction copies
	// overwriteMax is how many bytes of dst Append may overwrite after the packed form: up to
	// one copy, or most of a word.
	overwriteMax = word + copyItem
)

// Packer packs bytes. It holds a hash table of the places where three bytes were seen last.
// The zero value is ready. Not safe for concurrent use.
type Packer struct {
	// seen holds, by the hash of three bytes, base + the offset of these bytes + 1. An
	// entry that is not above base comes from an earlier call and does not count, so
	// the table need not be cleared between calls.
	seen [1 << hashBits]uint32
	base uint32
}

// hash3 returns the entry of seen for three bytes that load3 returned.
func hash3(v uint32) uint32 { return v * hashMul >> (32 - hashBits) }

// load3 returns the three bytes at offset i, in the upper 24 bits. It reads a fourth byte,
// which must exist.
func load3(src []byte, i int) uint32 { return binary.LittleEndian.Uint32(src[i:]) << 8 }

// Append appends the packed form of src to dst. If the packed form has more than sizeMax
// bytes, ok is false and dst is returned unchanged. src must be shorter than 2 GB.
func (p *Packer) Append(dst, src []byte, sizeMax int) (out []byte, ok bool) {
	if uint64(p.base)+uint64(len(src)) >= 1<<32-1 {
		p.seen, p.base = [1 << hashBits]uint32{}, 0
	}
	base := p.base
	p.base += uint32(len(src))
	start := len(dst)
	dst = slices.Grow(dst, max(min(sizeMax, literalSize(len(src))), 0)+overwriteMax)
	space := dst[start:cap(dst)]
	at, literal := 0, 0 // space[:at] is the packed form of src[:literal]
	for {
		i, back := p.find(src, literal, base)
		if back == 0 {
			break
		}
		n := matchLen(src, i-back, i)
		if at+literalSize(i-literal) > sizeMax {
			return dst[:start], false
		}
		at = putLiterals(space, at, src, literal, i)
		at = putCopy(space, at, back-1, n)
		literal = i + n
		p.note(src, literal, base)
	}
	if at+literalSize(len(src)-literal) > sizeMax {
		return dst[:start], false
	}
	at = putLiterals(space, at, src, literal, len(src))
	return dst[:start+at], true
}

// find looks, from offset i of src on, for three bytes that occurred before. It returns
// their offset and how many bytes back they occurred; back is 0 if there are none.
func (p *Packer) find(src []byte, i int, base uint32) (at, back int) {
	seen := &p.seen
	for ; i+copyMin < len(src); i++ {
		v := load3(src, i)
		slot := &seen[hash3(v)]
		here := base + uint32(i) + 1
		d := here - *slot // distance; more than i if the entry comes from an earlier call
		*slot = here
		if d <= uint32(i) && d <= offsetMax && load3(src, i-int(d)) == v {
			return i, int(d)
		}
	}
	return i, 0
}

// note enters the last two offsets before i, where a copy ends, into the hash table.
func (p *Packer) note(src []byte, i int, base uint32) {
	if i+2 <= len(src) { // load3 reads four bytes
		p.seen[hash3(load3(src, i-2))] = base + uint32(i) - 1
		if i+copyMin <= len(src) {
			p.seen[hash3(load3(src, i-1))] = base + uint32(i)
		}
	}
}

// matchLen returns how many bytes at offset i equal those at offset ref, at most copyMax.
// The first copyMin bytes must be equal.
func matchLen(src []byte, ref, i int) int {
	n, limit := copyMin, min(copyMax, len(src)-i)
	for n+word <= limit && binary.LittleEndian.Uint64(src[ref+n:]) == binary.LittleEndian.Uint64(src[i+n:]) {
		n += word
	}
	for n < limit && src[ref+n] == src[i+n] {
		n++
	}
	return n
}

// literalSize returns how many packed bytes the literals of n bytes take.
func literalSize(n int) int { return n + (n+literalMax-1)/literalMax }

// putLiterals writes the literals of src[from:to] to space[at:] and returns the offset
// after them. It copies whole words, so it may overwrite some bytes after the literals.
func putLiterals(space []byte, at int, src []byte, from, to int) int {
	for from < to {
		n := min(to-from, literalMax)
		space[at] = byte(n - 1)
		at++
		if n <= word && from+word <= len(src) {
			binary.LittleEndian.PutUint64(space[at:], binary.LittleEndian.Uint64(src[from:]))
		} else {
			copy(space[at:at+n], src[from:from+n])
		}
		at, from = at+n, from+n
	}
	return at
}

// putCopy writes a copy of n bytes with the given offset field to space[at:] and returns
// the offset after it.
func putCopy(space []byte, at, offset, n int) int {
	space = space[at : at+copyItem]
	n -= 2
	if n < lenLong {
		space[0], space[1] = byte(n<<5|offset>>8), byte(offset)
		return at + 2
	}
	space[0], space[1], space[2] = byte(lenLong<<5|offset>>8), byte(n-lenLong), byte(offset)
	return at + copyItem
}

// Unpack writes the bytes that the packed bytes src stand for to dst. It reports whether
// src is valid and fills dst exactly.
func Unpack(dst, src []byte) bool {
	_, to, ok := unpack(dst, src, 0, 0, len(src))
	return ok && to == len(dst)
}

// pauseBytes is how many packed bytes UnpackInParts unpacks between two pauses.
const pauseBytes = 4 << 10

// UnpackInParts is Unpack for long strings. It calls pause from time to time.
func UnpackInParts(dst, src []byte, pause func()) bool {
	i, to, ok := 0, 0, true
	for ok && i < len(src) {
		i, to, ok = unpack(dst, src, i, to, min(i+pauseBytes, len(src)))
		pause()
	}
	return ok && to == len(dst)
}

// unpack unpacks the items of src that begin at offsets from i to stop, and writes them to dst[to:]. It
// returns the offsets behind them; ok is false if src is not valid. It may overwrite later bytes of dst.
func unpack(dst, src []byte, i, to, stop int) (nextItem, end int, ok bool) {
	for i < stop {
		c := int(src[i])
		i++
		if c < literalMax {
			n := c + 1
			if n > len(src)-i || n > len(dst)-to {
				return i, to, false
			}
			if min(len(src)-i, len(dst)-to) >= literalMax {
				copyWide(dst[to:], src[i:])
			} else {
				copy(dst[to:], src[i:i+n])
			}
			i, to = i+n, to+n
			continue
		}
		n := c >> 5
		if n == lenLong {
			if i >= len(src) {
				return i, to, false
			}
			n += int(src[i])
			i++
		}
		if i >= len(src) {
			return i, to, false
		}
		from := to - (c&0x1f<<8 | int(src[i])) - 1
		i++
		n += 2
		if from < 0 || n > len(dst)-to {
			return i, to, false
		}
		if n <= min(literalMax, to-from) && len(dst)-to >= literalMax {
			copyWide(dst[to:], dst[from:])
		} else {
			copyWithin(dst, to, from, n)
		}
		to += n
	}
	return i, to, true
}

// copyWide copies literalMax bytes. Copying too many is much faster than copy, whose branches on the length are mispredicted.
func copyWide(dst, src []byte) {
	const half = literalMax / 2 // the compiler moves so many bytes without a call
	to, from := (*[literalMax]byte)(dst), (*[literalMax]byte)(src)
	*(*[half]byte)(to[:]) = [half]byte(from[:])
	*(*[half]byte)(to[half:]) = [half]byte(from[half:])
}

// copyWithin copies n bytes of dst from offset from to the later offset to. If they
// overlap, the result is that of copying byte by byte.
func copyWithin(dst []byte, to, from, n int) {
	for n > 0 {
		k := copy(dst[to:to+n], dst[from:to])
		to, n = to+k, n-k
	}
}
