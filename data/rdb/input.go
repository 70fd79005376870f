package rdb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"kvorum/base/checksum"
	"kvorum/base/num"
	"kvorum/data/ds/lzf"
)

// Errors of reading RDB data.
var (
	// ErrTruncated means that the input ends too early.
	ErrTruncated = errors.New("Unexpected EOF reading RDB file")
	// ErrCorrupt means that the input has bytes that are impossible in their place.
	ErrCorrupt = errors.New("corrupt")
)

// problem is an error with its own text that unwraps to an exported error of this package.
type problem struct {
	kind error
	text string
}

func (p *problem) Error() string { return p.text }

func (p *problem) Unwrap() error { return p.kind }

func newProblem(kind error, format string, args ...any) error {
	return &problem{kind, fmt.Sprintf(format, args...)}
}

const (
	readChunk  = 256 << 10 // most bytes of one read
	growFactor = 2         // by which a full buffer grows
)

// input reads the elements of RDB data, from a reader or from bytes in memory. After the first
// error all methods return zero values. Returned bytes are borrowed until the next call.
type input struct {
	src    io.Reader // nil: the whole input is in buf
	buf    []byte
	r      int    // how many bytes of buf have been consumed
	base   int64  // offset of buf[0] in the input
	mark   int    // index in buf of the first byte to keep; -1: consumed bytes may go
	sum    uint64 // checksum of the input up to offset summed
	summed int64
	noSum  bool // compute no checksum
	err    error
	total  int64    // size of the whole input in bytes, 0 if unknown
	text   []byte   // the last decompressed string
	pause  func()   // called while a long string is decompressed; may be nil
	digits [24]byte // the last string that was stored as an integer
}

func newInput(src io.Reader) *input { return &input{src: src, mark: -1} }

// setBytes makes in read b, which begins at offset base of a file.
func (in *input) setBytes(b []byte, base int64) {
	text := in.text
	*in = input{buf: b, base: base, mark: -1, noSum: true, text: text}
}

// at returns the offset of the next byte to read.
func (in *input) at() int64 { return in.base + int64(in.r) }

// corrupt records what is wrong with the data that were just read.
func (in *input) corrupt(format string, args ...any) {
	if in.err == nil {
		in.err = newProblem(ErrCorrupt, format, args...)
	}
}

// next consumes and returns n bytes.
func (in *input) next(n int) []byte {
	if n > len(in.buf)-in.r {
		in.fill(n)
	}
	if in.err != nil {
		return nil
	}
	b := in.buf[in.r : in.r+n : in.r+n]
	in.r += n
	return b
}

// fill reads until n unconsumed bytes are in the buffer. The buffer grows with the bytes that
// really come, not with the length that the input promises.
func (in *input) fill(n int) {
	if in.err != nil {
		return
	}
	if in.src == nil || n < 0 || in.total > 0 && int64(n) > in.total-in.at() {
		in.err = ErrTruncated
		return
	}
	in.compact()
	for n > len(in.buf)-in.r {
		if len(in.buf) == cap(in.buf) {
			grown := make([]byte, len(in.buf), max(readChunk, growFactor*cap(in.buf)))
			copy(grown, in.buf)
			in.buf = grown
		}
		got, err := in.src.Read(in.buf[len(in.buf):min(cap(in.buf), len(in.buf)+readChunk)])
		in.buf = in.buf[:len(in.buf)+got]
		if err == nil || n <= len(in.buf)-in.r {
			continue
		}
		in.err = err
		if errors.Is(err, io.EOF) {
			in.err = ErrTruncated
		}
		return
	}
}

// seekBack goes back to an offset that was already read, and clears the error. It reports whether
// that was possible: the source may have to be an io.Seeker.
func (in *input) seekBack(at int64) bool {
	if at >= in.base && at <= in.at() {
		in.r, in.err = int(at-in.base), nil
		return true
	}
	src, ok := in.src.(io.Seeker)
	if !ok {
		return false
	}
	if _, err := src.Seek(at-in.base-int64(len(in.buf)), io.SeekCurrent); err != nil {
		return false
	}
	in.buf, in.r, in.base, in.err = in.buf[:0], 0, at, nil
	return true
}

// peekKey returns the next key without consuming it, or "" if the key is compressed or longer than
// 1 KiB.
func (in *input) peekKey() (key string) {
	const longest = 1 << 10
	in.mark = in.r
	if n, special := in.lengthOrEncoding(); in.err == nil && (special && n < encLZF || !special && n <= longest) {
		in.r = in.mark
		key = string(in.string())
	}
	in.r, in.mark, in.err = in.mark, -1, nil
	return key
}

// compact removes consumed bytes from the buffer, except those from mark on.
func (in *input) compact() {
	in.updateSum()
	from := in.r
	if in.mark >= 0 {
		from = in.mark
		in.mark = 0
	}
	if from == 0 {
		return
	}
	in.buf = in.buf[:copy(in.buf, in.buf[from:])]
	in.base += int64(from)
	in.r -= from
}

// updateSum adds the bytes consumed so far to the checksum.
func (in *input) updateSum() {
	if in.noSum {
		return
	}
	if at := in.at(); at > in.summed {
		in.sum = checksum.CRC64(in.sum, in.buf[in.summed-in.base:in.r])
		in.summed = at
	}
}

func (in *input) byte() byte {
	if b := in.next(1); b != nil {
		return b[0]
	}
	return 0
}

func (in *input) uint64() uint64 {
	if b := in.next(wordSize); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// lengthOrEncoding reads a length. If special is set, n is instead the special encoding (enc...) of
// a string.
func (in *input) lengthOrEncoding() (n uint64, special bool) {
	c := in.byte()
	switch c >> 6 {
	case 0:
		return uint64(c & 0x3f), false
	case 1:
		return uint64(c&0x3f)<<8 | uint64(in.byte()), false
	case 3:
		return uint64(c & 0x3f), true
	}
	switch c {
	case len32:
		if b := in.next(4); b != nil {
			return uint64(binary.BigEndian.Uint32(b)), false
		}
	case len64:
		if b := in.next(wordSize); b != nil {
			return binary.BigEndian.Uint64(b), false
		}
	default:
		in.corrupt("Unknown length encoding %d in rdbLoadLen()", c)
	}
	return 0, false
}

// length reads a length, which must not be a special encoding.
func (in *input) length() uint64 {
	n, special := in.lengthOrEncoding()
	if special {
		in.corrupt("a length is missing where one belongs")
		return 0
	}
	return n
}

// size reads the length of bytes that are to follow.
func (in *input) size() int {
	n := in.length()
	if n > sizeMax {
		in.corrupt("a size of %d bytes", n)
		return 0
	}
	return int(n)
}

// sizeMax is the largest length of a string, in bytes.
const sizeMax = 1 << 40

// skipString skips a string.
func (in *input) skipString() {
	n, special := in.lengthOrEncoding()
	if !special {
		if n > sizeMax {
			in.corrupt("a string of %d bytes", n)
			return
		}
		in.next(int(n))
		return
	}
	switch n {
	case encInt8:
		in.next(1)
	case encInt16:
		in.next(2)
	case encInt32:
		in.next(4)
	case encLZF:
		packed := in.size()
		in.length()
		in.next(packed)
	default:
		in.corrupt("Unknown RDB string encoding type %d", n)
	}
}

// element reads a key, or a string that is a part of a value.
func (in *input) element() []byte {
	s := in.string()
	if len(s) > packedMax {
		in.corrupt("an element of %d bytes", len(s))
		return nil
	}
	return s
}

// string reads a string, borrowed until the next call of string.
func (in *input) string() []byte {
	n, special := in.lengthOrEncoding()
	if !special {
		if n > sizeMax {
			in.corrupt("a string of %d bytes", n)
			return nil
		}
		return in.next(int(n))
	}
	switch n {
	case encInt8:
		return in.intText(int64(int8(in.byte())))
	case encInt16:
		if b := in.next(2); b != nil {
			return in.intText(int64(int16(binary.LittleEndian.Uint16(b))))
		}
	case encInt32:
		if b := in.next(4); b != nil {
			return in.intText(int64(int32(binary.LittleEndian.Uint32(b))))
		}
	case encLZF:
		return in.decompress()
	default:
		in.corrupt("Unknown RDB string encoding type %d", n)
	}
	return nil
}

func (in *input) intText(n int64) []byte {
	if in.err != nil {
		return nil
	}
	return num.AppendInt(in.digits[:0], n)
}

// decompress reads an LZF-compressed string. Before it allocates memory it checks that so few
// compressed bytes can expand to the stated length.
func (in *input) decompress() []byte {
	packed := in.size()
	n := in.length()
	b := in.next(packed)
	if in.err != nil {
		return nil
	}
	if n > uint64(packed)*lzf.ExpandMax {
		in.corrupt("Invalid LZF compressed string")
		return nil
	}
	if uint64(cap(in.text)) < n {
		in.text = make([]byte, n)
	}
	in.text = in.text[:n]
	ok := false
	if in.pause != nil && packed > pauseBytes {
		ok = lzf.UnpackInParts(in.text, b, in.pause)
	} else {
		ok = lzf.Unpack(in.text, b)
	}
	if !ok {
		in.corrupt("Invalid LZF compressed string")
		return nil
	}
	return in.text
}
