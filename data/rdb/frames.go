package rdb

import (
	"encoding/binary"
	"math"

	"kvorum/internal/invariants"
)

// Frames hold staged values: they are written while a lock is held, and read without one.
//
//	raw:    | length 31 bits, 0          | bytes |           bytes as the file will have them
//	string: | length 31 bits, 1          | bytes |           a string, still to be encoded
//	long:   | 2^31-1, 1 | length 8       | bytes |           a long string, see below
//	group:  | 2^31-1, 0 |                                    a group of a stream follows: group.go
//
// All numbers are little endian. A long string may be cut anywhere: the rest of its bytes is then
// at the beginning of the next staged bytes. All other frames are whole.

const (
	frameHead   = 4               // bytes before the content of a frame
	frameString = 1 << 31         // bit of a frame that is a string
	frameMax    = frameString - 1 // stands in place of a length in frames of the forms long and group

	idSize   = 16 // bytes of a stream ID
	wordSize = 8
)

// appendString appends a frame of a string.
func appendString(dst, s []byte) []byte { return append(appendStringFrame(dst, len(s)), s...) }

// appendStringFrame appends the head of the frame of a string of n bytes.
func appendStringFrame(dst []byte, n int) []byte {
	if n < frameMax {
		return binary.LittleEndian.AppendUint32(dst, uint32(n)|frameString)
	}
	return appendLongFrame(dst, n)
}

// appendLongFrame is appendStringFrame for a string whose bytes may be cut.
func appendLongFrame(dst []byte, n int) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, frameMax|frameString)
	return binary.LittleEndian.AppendUint64(dst, uint64(n))
}

// openRaw begins a raw frame; closeRaw ends it.
func openRaw(dst []byte) (out []byte, start int) {
	dst = append(dst, 0, 0, 0, 0)
	return dst, len(dst)
}

// closeRaw ends the raw frame whose content begins at start, or removes the frame if it is empty.
func closeRaw(dst []byte, start int) []byte {
	n := len(dst) - start
	if n == 0 {
		return dst[:start-frameHead]
	}
	binary.LittleEndian.PutUint32(dst[start-frameHead:], uint32(n))
	return dst
}

// appendLen appends a length in the encoding of RDB files.
func appendLen(dst []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(dst, len6|byte(n))
	case n < 1<<14:
		return append(dst, len14|byte(n>>8), byte(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(dst, len32), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, len64), n)
}

func appendLenFrame(dst []byte, n int) []byte {
	dst, start := openRaw(dst)
	return closeRaw(appendLen(dst, uint64(n)), start)
}

func appendWordFrame(dst []byte, word uint64) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, wordSize)
	return binary.LittleEndian.AppendUint64(dst, word)
}

// frameKind is the kind of a frame.
type frameKind uint8

const (
	rawFrame frameKind = iota
	stringFrame
	groupFrame // a frame without content of its own
)

// frames reads staged bytes frame by frame.
type frames struct{ b []byte }

// next reads a frame. b is its borrowed content; left is how many bytes of a long string will only
// come with the next staged bytes.
func (f *frames) next() (b []byte, kind frameKind, left int) {
	word := binary.LittleEndian.Uint32(f.b)
	n := int(word &^ frameString)
	f.b = f.b[frameHead:]
	if word&frameString != 0 {
		kind = stringFrame
	}
	if n == frameMax {
		if kind == rawFrame {
			return nil, groupFrame, 0
		}
		n = int(binary.LittleEndian.Uint64(f.b))
		f.b = f.b[wordSize:]
		left = max(n-len(f.b), 0)
		n -= left
	}
	if n > len(f.b) {
		invariants.Fail("rdb: frame of %d bytes in %d", n, len(f.b))
	}
	b, f.b = f.b[:n], f.b[n:]
	return b, kind, left
}

// upTo reads up to n bytes of a long string that began earlier.
func (f *frames) upTo(n int) (b []byte) {
	n = min(n, len(f.b))
	b, f.b = f.b[:n], f.b[n:]
	return b
}

// bytes reads a frame that is whole.
func (f *frames) bytes() []byte {
	b, _, _ := f.next()
	return b
}

// missing returns how many bytes of the next n frames are still to come with the next staged bytes.
// Only the last of the frames may be a long string that was cut.
func (f frames) missing(n int) (left int) {
	for ; n > 0 && left == 0; n-- {
		_, _, left = f.next()
	}
	return left
}
