package listpack

import "encoding/binary"

// At each border between two sizes of the length at the end of an entry, there is one length that servers write in two ways:
//
//	length       string       Redis 5 to 7, and this package   Redis 8.8, Valkey 9.1
//	16383        16378        00 ff ff                         7f ff
//	2097151      2097146      00 ff ff ff                      7f ff ff
//	268435455    268435450    00 ff ff ff ff                   7f ff ff ff
//
// A server finds the next entry by the size that it would have written itself, so each reads only its own form, and no bytes are
// valid for both. The version of a file does not tell the form, but the first byte of the length does. Such an entry is ambiguous.

// AmbiguousSizeMin is the size in bytes of the smallest listpack with an ambiguous entry, in either form.
const AmbiguousSizeMin = EmptySize + backFrom3 + 2

// Ambiguous reports whether a valid listpack has an ambiguous entry. O(n), but O(1) below AmbiguousSizeMin.
func Ambiguous(lp []byte) bool {
	return len(lp) >= AmbiguousSizeMin && nextAmbiguous(lp, HeaderSize) != 0
}

// Widen appends b to dst with its ambiguous entries in the form of this package, and returns that listpack. It returns b itself if no
// entry has the other form. found tells whether b has an ambiguous entry in either form. b may be any bytes, and the result still has to
// be validated. It must stay below 4 GiB to be valid.
func Widen(dst, b []byte) (lp []byte, found bool) {
	if len(b) < AmbiguousSizeMin || !checkEnds(b) {
		return b, false
	}
	start, copied := len(dst), 0
	for p := nextAmbiguous(b, HeaderSize); p != 0; p = nextAmbiguous(b, p) {
		found = true
		n := bodySize(b[p:])
		p += n
		if b[p] == backMask {
			dst = append(append(dst, b[copied:p]...), 0, backMask|backMore)
			copied = p + 1
			p--
		}
		p += backSize(n)
	}
	if copied == 0 {
		return b, found
	}
	lp = append(dst, b[copied:]...)[start:]
	binary.LittleEndian.PutUint32(lp, uint32(len(lp)))
	return lp, true
}

// nextAmbiguous returns the position of the first ambiguous entry from p on, or 0 if there is none. b may be damaged: the entry is
// inside b, at least with the shorter form of its length.
func nextAmbiguous(b []byte, p int) int {
	for p+backFrom3 < End(b) && b[p] <= encInt64 {
		if size := shortSize(b[p]); size != 0 {
			p += size
			continue
		}
		n := bodySize(b[p:])
		if n < 0 || n > End(b)-p-(backSize(n)-1) {
			return 0
		}
		if n == backFrom3 || n == backFrom4 || n == backFrom5 {
			return p
		}
		p += n + backSize(n)
	}
	return 0
}
