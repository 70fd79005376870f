package listpack

import (
	"encoding/binary"
	"unsafe"

	"kvorum/resp"
)

const (
	shortCopy    = maxStr6 + 1       // bytes that copying a short string reads and writes, at most
	shortBulkMax = 8 + shortCopy + 2 // bytes that its bulk string may write: header, copied string, line end
	word         = 8                 // bytes copied by one instruction
	lineEnd      = '\n'<<8 | '\r'
)

// AppendBulks appends the n entries from position p on to the replies b, as bulk strings.
// It stops early at an entry that is an integer or a string above 63 bytes, and when b has
// little room left. It returns b, the position after the last entry that it appended, and
// how many of the n entries are left for the caller.
//
// Strings are copied in whole words, without a call. So some bytes after the string are
// copied too; they land in the free space of b, where the next reply overwrites them or
// nobody reads them. A loop over the words took twice the time, and so did slices with
// their bounds checks.
func AppendBulks(b, lp []byte, p, n int) (replies []byte, next, left int) {
	end := len(b)
	pMax, endMax := cap(lp)-1-shortCopy, cap(b)-shortBulkMax
	from, to := unsafe.Pointer(unsafe.SliceData(lp)), unsafe.Pointer(unsafe.SliceData(b))
	for ; n > 0 && p <= pMax && end <= endMax; n-- {
		c := *(*byte)(unsafe.Add(from, p))
		if c&0xc0 != encStr6 {
			break
		}
		size := int(c & maxStr6)
		head, at := resp.ShortHead(size)
		binary.LittleEndian.PutUint64((*[word]byte)(unsafe.Add(to, end))[:], head)
		end += at
		s, d := unsafe.Add(from, p+1), unsafe.Add(to, end)
		copy2(d, s)
		if size > 2*word {
			copy2(unsafe.Add(d, 2*word), unsafe.Add(s, 2*word))
			if size > 4*word {
				copy2(unsafe.Add(d, 4*word), unsafe.Add(s, 4*word))
				copy2(unsafe.Add(d, 6*word), unsafe.Add(s, 6*word))
			}
		}
		binary.LittleEndian.PutUint16((*[2]byte)(unsafe.Add(d, size))[:], lineEnd)
		end += size + 2
		p += size + 2
	}
	return b[:end], p, n
}

// copy2 copies two words.
//
//kvorum:inline
func copy2(to, from unsafe.Pointer) {
	a, b := *(*uint64)(from), *(*uint64)(unsafe.Add(from, word))
	*(*uint64)(to), *(*uint64)(unsafe.Add(to, word)) = a, b
}
