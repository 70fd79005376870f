package resp

import "encoding/binary"

// AppendCommand appends a request of the given arguments as a multibulk.
func AppendCommand(dst []byte, args ...[]byte) []byte {
	dst = appendHead(dst, '*', int64(len(args)))
	for _, a := range args {
		dst = AppendBulk(dst, a)
	}
	return dst
}

// AppendCommandStrings appends a request of the given arguments as a multibulk.
func AppendCommandStrings(dst []byte, args ...string) []byte {
	dst = appendHead(dst, '*', int64(len(args)))
	for _, a := range args {
		dst = append(appendHead(dst, '$', int64(len(a))), a...)
		dst = append(dst, '\r', '\n')
	}
	return dst
}

// AppendBulk appends s as a bulk string.
func AppendBulk(dst, s []byte) []byte {
	dst = reserve(dst, len(s)+headSizeMax+2)
	dst = append(appendHead(dst, '$', int64(len(s))), s...)
	return append(dst, '\r', '\n')
}

// AppendArrayHead appends the header of an array (or request) of n elements.
func AppendArrayHead(dst []byte, n int) []byte { return appendHead(dst, '*', int64(n)) }

// argOverheadMax is the most that the encoding adds to one argument, plus the bytes that the 8-byte
// store of a small header writes beyond it.
const argOverheadMax = 32

// CommandSizeMax returns how much space PutCommand may write to: an upper bound, cheap to compute.
func CommandSizeMax(args [][]byte) int {
	n := argOverheadMax
	for _, a := range args {
		n += len(a) + argOverheadMax
	}
	return n
}

// PutCommand writes the request to the start of dst, as AppendCommand would append it, and
// returns its size. dst must have CommandSizeMax bytes: some bytes behind the request may be
// overwritten too. It is for callers that manage their own buffers.
func PutCommand(dst []byte, args [][]byte) int {
	n := 0
	if len(args) < headCount {
		h := heads[len(args)]
		binary.LittleEndian.PutUint64(dst, h|'*')
		n = int(h >> 56)
	} else {
		n = putBigHead(dst, '*', len(args))
	}
	for _, a := range args {
		d := dst[n:]
		if len(a) < headCount { // inlined by hand: a function for this would be too large for the compiler to inline
			h := heads[len(a)]
			binary.LittleEndian.PutUint64(d, h|'$')
			n += int(h >> 56)
		} else {
			n += putBigHead(d, '$', len(a))
		}
		n += copy(dst[n:], a)
		binary.LittleEndian.PutUint16(dst[n:], '\r'|'\n'<<8)
		n += 2
	}
	return n
}

//go:noinline
func putBigHead(dst []byte, kind byte, n int) int {
	return len(appendBigHead(dst[:0], kind, int64(n)))
}

// AppendBulkHead appends the head of a bulk string of size bytes, which the caller follows with these and CRLF.
func AppendBulkHead(dst []byte, size int) []byte { return appendHead(dst, '$', int64(size)) }
