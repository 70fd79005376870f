package listpack

import (
	"encoding/binary"
	"math"

	"kvorum/internal/invariants"
)

// EntrySize returns the size of an entry with the value v, in bytes.
func EntrySize(v Value) int {
	n := valueSize(v)
	return n + backSize(n)
}

// valueSize returns the size of an entry with the value v, without the length at its end.
func valueSize(v Value) int {
	if v.Str != nil {
		switch n := len(v.Str); {
		case n <= maxStr6:
			return 1 + n
		case n <= maxStr12:
			return 2 + n
		default:
			return 5 + n
		}
	}
	switch n := v.Int; {
	case n >= 0 && n <= maxInt7:
		return 1
	case n >= -1<<12 && n < 1<<12:
		return 2
	case n == int64(int16(n)):
		return 3
	case n >= -1<<23 && n < 1<<23:
		return 4
	case n == int64(int32(n)):
		return 5
	}
	return 9
}

// AppendEntry appends an encoded entry with the value v to dst.
func AppendEntry(dst []byte, v Value) []byte {
	start := len(dst)
	if n := len(v.Str); 0 < n && n <= maxStr6 && start+n+2 <= cap(dst) { // most entries
		dst = dst[:start+n+2]
		dst[start], dst[start+n+1] = encStr6|byte(n), byte(n+1)
		copy(dst[start+1:], v.Str)
		return dst
	}
	if v.Str != nil {
		dst = appendString(dst, v.Str)
	} else {
		dst = appendInt(dst, v.Int)
	}
	return appendBack(dst, len(dst)-start)
}

func appendString(dst, s []byte) []byte {
	switch n := len(s); {
	case n <= maxStr6:
		dst = append(dst, encStr6|byte(n))
	case n <= maxStr12:
		dst = append(dst, encStr12|byte(n>>8), byte(n))
	default:
		if uint64(n) > math.MaxUint32 {
			invariants.Fail("listpack: string of %d bytes", n)
		}
		dst = append(dst, encStr32)
		dst = binary.LittleEndian.AppendUint32(dst, uint32(n))
	}
	return append(dst, s...)
}

func appendInt(dst []byte, n int64) []byte {
	switch {
	case n >= 0 && n <= maxInt7:
		return append(dst, byte(n))
	case n >= -1<<12 && n < 1<<12:
		return append(dst, encInt13|byte(n>>8)&0x1f, byte(n))
	case n == int64(int16(n)):
		return append(dst, encInt16, byte(n), byte(n>>8))
	case n >= -1<<23 && n < 1<<23:
		return append(dst, encInt24, byte(n), byte(n>>8), byte(n>>16))
	case n == int64(int32(n)):
		return binary.LittleEndian.AppendUint32(append(dst, encInt32), uint32(n))
	}
	return binary.LittleEndian.AppendUint64(append(dst, encInt64), uint64(n))
}

// appendBack appends n, the length of an entry, so that it can be read backwards: the
// last byte has the lowest seven bits. The top bit of a byte says that the byte before
// it belongs to the length too.
func appendBack(dst []byte, n int) []byte {
	if n < backFrom2 {
		return append(dst, byte(n))
	}
	for i := backSize(n) - 1; i >= 0; i-- {
		b := byte(n>>(i*backBits)) & backMask
		if i < backSize(n)-1 {
			b |= backMore
		}
		dst = append(dst, b)
	}
	return dst
}

// Splice replaces the entries of lp between the positions from and to by other ones,
// which AppendEntry has encoded, and returns the new listpack. It writes the listpack
// into buf, which must have len(lp) + len(entries) - (to - from) bytes: either buf and
// lp begin at the same byte, or they share no byte. entries must not overlap with buf or
// lp. change is the new number of entries minus the old one.
func Splice(buf, lp []byte, from, to int, entries []byte, change int) []byte {
	size := len(lp) + len(entries) - (to - from)
	if uint64(size) > math.MaxUint32 {
		invariants.Fail("listpack: %d bytes", size)
	}
	out := buf[:size]
	if &out[0] != &lp[0] {
		copy(out, lp[:from])
	}
	if to == End(lp) {
		out[size-1] = endMark
	} else {
		copy(out[from+len(entries):], lp[to:])
	}
	copy(out[from:], entries)
	binary.LittleEndian.PutUint32(out, uint32(size))
	setCount(out, change)
	return out
}

// Insert inserts the value v before the entry at position p, or at the end, and returns
// the listpack. size is the [EntrySize] of v; the capacity of lp must have room for so
// many more bytes. The bytes of v must not lie in lp.
func Insert(lp []byte, p int, v Value, size int) []byte {
	out := lp[:len(lp)+size]
	if p == End(lp) {
		out[len(out)-1] = endMark
	} else {
		copy(out[p+size:], lp[p:])
	}
	AppendEntry(out[:p:p+size], v)
	binary.LittleEndian.PutUint32(out, uint32(len(out)))
	setCount(out, 1)
	return out
}

// setCount adds change to the number of entries in the header of out. The number becomes
// countUnknown when it is too large for the header, and stays countUnknown then, as in Redis.
func setCount(out []byte, change int) {
	if n := int(binary.LittleEndian.Uint16(out[4:])); n != countUnknown {
		binary.LittleEndian.PutUint16(out[4:], uint16(min(n+change, countUnknown)))
	}
}

// Validate checks bytes that come from a file or a client. ok tells whether b is exactly
// one valid listpack: then all other functions may be called on it. n is the number of
// entries. O(n). With headOnly Validate reads only the header and the last byte: n is
// what the header says, and only Size may be called afterwards.
func Validate(b []byte, headOnly bool) (n int, ok bool) {
	if headOnly {
		if ok = checkEnds(b); ok {
			n = int(binary.LittleEndian.Uint16(b[4:]))
		}
		return n, ok
	}
	n, ok = Entries(b)
	return n, ok && CountRight(b, n)
}

// CountRight reports whether the header of the listpack b is right if there are n entries:
// the header has this number, or the mark for an unknown number.
func CountRight(b []byte, n int) bool {
	inHeader := int(binary.LittleEndian.Uint16(b[4:]))
	return inHeader == n || inHeader == countUnknown
}

// SetCount writes the number of entries, n, into the header of a listpack.
func SetCount(b []byte, n int) { binary.LittleEndian.PutUint16(b[4:], uint16(min(n, countUnknown))) }

// checkEnds reports whether b is as long as its header says and ends with endMark.
func checkEnds(b []byte) bool {
	return len(b) >= EmptySize && Size(b) == len(b) && b[len(b)-1] == endMark
}

// Entries is Validate for a listpack whose header may have a wrong number of entries. n
// is the number of entries that it found. O(n).
func Entries(b []byte) (n int, ok bool) {
	if !checkEnds(b) {
		return 0, false
	}
	p, end := HeaderSize, len(b)-1
	for p < end {
		size, ok := checkEntry(b[p:end])
		if !ok {
			return 0, false
		}
		p += size
		n++
	}
	return n, p == end
}

// Inspect is Entries, and also tells the length of the longest entry as a string, and whether all entries have their shortest form (I2).
func Inspect(b []byte) (n, longest int, shortest, ok bool) {
	if !checkEnds(b) {
		return 0, 0, false, false
	}
	shortest = true
	p, end := HeaderSize, len(b)-1
	for ; p < end; n++ {
		c := b[p]
		switch length := int(c & maxStr6); { // the two encodings of nearly all entries come first
		case c <= maxInt7 && p+2 <= end && b[p+1] == 1:
			longest = max(longest, Value{Int: int64(c)}.Len())
			p += 2
		case c&0xc0 == encStr6 && p+length+2 <= end && int(b[p+length+1]) == length+1:
			shortest = shortest && Of(b[p+1:p+1+length]).Str != nil
			longest = max(longest, length)
			p += length + 2
		default:
			size, ok := checkEntry(b[p:end])
			if !ok {
				return 0, 0, false, false
			}
			v, _ := At(b, p)
			if v.Str != nil {
				v = Of(v.Str)
			}
			shortest = shortest && EntrySize(v) == size
			longest = max(longest, v.Len())
			p += size
		}
	}
	return n, longest, shortest, true
}

// checkEntry returns the size of the entry that b begins with. ok is false if the entry is
// cut off, has no known encoding or a wrong length at its end.
func checkEntry(b []byte) (size int, ok bool) {
	c := b[0]
	head := 1 // bytes that say how long the entry is
	switch {
	case c <= 0xdf: // the first byte alone says how long the entry is
	case c&0xf0 == encStr12:
		head = 2
	case c == encStr32:
		head = 5
	case c > encInt64:
		return 0, false
	}
	if len(b) < head {
		return 0, false
	}
	n := bodySize(b)
	size = n + backSize(n)
	if size > len(b) || n < 0 {
		return 0, false
	}
	var want [5]byte
	return size, string(appendBack(want[:0], n)) == string(b[n:size])
}
