package listpack

import (
	"encoding/binary"
	"unsafe"
)

// A search does not decode entries. Equal values have equal encodings (I2), so it compares the first and the last word of each entry
// with those of the wanted one, and calls Equal only if both match. All values must come from [Of].

// pattern has two words of the encoding of a value. They are the same word if the value is short.
type pattern struct {
	head, tail uint64
	mask       uint64 // the bytes of a word that belong to the entry
	tailAt     int    // offset of tail in the entry
}

func patternOf(v Value) (k pattern) {
	size, s := valueSize(v), v.Str
	k.mask = ^uint64(0) >> (8 * uint(max(word-size, 0)))
	switch {
	case s == nil:
		var entry [1 + word]byte
		appendInt(entry[:0], v.Int)
		k.head = binary.LittleEndian.Uint64(entry[:])
	case len(s) < word:
		k.head = encStr6 | uint64(len(s)) | shortWord(s)<<8
	case len(s) <= maxStr6:
		k.head = encStr6 | uint64(len(s)) | binary.LittleEndian.Uint64(s)<<8
	case len(s) <= maxStr12:
		k.head = encStr12 | uint64(len(s)>>8) | uint64(byte(len(s)))<<8 | binary.LittleEndian.Uint64(s)<<16
	default:
		k.head = encStr32 | uint64(len(s))<<8 | binary.LittleEndian.Uint64(s)<<40
	}
	k.tail = k.head
	if len(s) >= word {
		k.tail, k.tailAt = binary.LittleEndian.Uint64(s[len(s)-word:]), size-word
	}
	return k
}

// shortWord returns up to eight bytes as a little-endian word.
func shortWord(s []byte) (w uint64) {
	if rest := len(s) - 4; rest >= 0 {
		return uint64(binary.LittleEndian.Uint32(s)) | uint64(binary.LittleEndian.Uint32(s[rest:]))<<(8*rest&63)
	}
	for i, c := range s {
		w |= uint64(c) << (8 * i & 63)
	}
	return w
}

// excludes reports whether the entry at p certainly has another value. Near the end of lp it cannot tell.
//
//kvorum:inline
func (k *pattern) excludes(lp []byte, p int) bool {
	return p+k.tailAt+word <= len(lp) && (wordAt(lp, p)&k.mask != k.head || wordAt(lp, p+k.tailAt)&k.mask != k.tail)
}

// wordAt returns the word at offset p, without a check of the bounds.
func wordAt(lp []byte, p int) uint64 {
	return binary.LittleEndian.Uint64((*[word]byte)(unsafe.Add(unsafe.Pointer(unsafe.SliceData(lp)), p))[:])
}

// Equal reports whether the entry at position p has the value v, which must come from [Of].
func Equal(lp []byte, p int, v Value) bool {
	if c := lp[p]; c&0xc0 == encStr6 {
		return v.Str != nil && string(lp[p+1:p+1+int(c&maxStr6)]) == string(v.Str)
	}
	have, _ := At(lp, p)
	if have.Str == nil || v.Str == nil {
		return have.Str == nil && v.Str == nil && have.Int == v.Int
	}
	return string(have.Str) == string(v.Str)
}

// Find looks for the value v, which must come from [Of], at position p and then at every
// step'th entry after it. It returns the position of the first match.
func Find(lp []byte, p int, v Value, step int) (at int, ok bool) {
	k := patternOf(v)
	for skip := 0; p < End(lp); skip-- {
		if skip == 0 {
			if !k.excludes(lp, p) && Equal(lp, p, v) {
				return p, true
			}
			skip = step
		}
		if size := shortSize(lp[p]); size != 0 {
			p += size
		} else {
			p = Next(lp, p)
		}
	}
	return 0, false
}

// SkipOthers passes the entries from position p on until one has the value v, but at most n; there must be so many. It returns the
// position after them and their number, which is below n if the entry at this position has the value.
func SkipOthers(lp []byte, p int, v Value, n int) (next, passed int) {
	k := patternOf(v)
	for ; passed < n && (k.excludes(lp, p) || !Equal(lp, p, v)); passed++ {
		if size := shortSize(lp[p]); size != 0 {
			p += size
		} else {
			p = Next(lp, p)
		}
	}
	return p, passed
}

// FindBack looks for the value v in the n entries before position p, from the last one on; there must be so many. It returns the
// position of the entry that it looked at last, and at how many it looked.
func FindBack(lp []byte, p int, v Value, n int) (at, examined int, ok bool) {
	k := patternOf(v)
	for examined < n {
		p = Prev(lp, p)
		examined++
		if !k.excludes(lp, p) && Equal(lp, p, v) {
			return p, examined, true
		}
	}
	return p, examined, false
}
