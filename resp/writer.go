package resp

import (
	"encoding/binary"
	"math"
	"strconv"

	"kvorum/base/num"
)

// Writer appends replies to B in the form that protocol Proto demands. The caller may change B
// and Proto between replies. The zero value writes RESP2. Methods copy their arguments.
//
// The caller sends exactly one reply per request. An aggregate header announces how many replies
// follow as its elements; the Writer does not check the number.
type Writer struct {
	B     []byte // the replies so far; owned by the caller
	Proto uint8  // 2 or 3 (0 counts as 2)
	// Digits17 writes doubles with %.17g, as Redis 7.0 and older do; otherwise
	// they take the short form of Redis 7.2 (see num.AppendFloat).
	Digits17 bool

	// InPieces makes long replies in pieces of about PieceBytes: when a bulk string does not fit
	// into B, B is put aside instead of being copied to a larger buffer. Take returns all
	// replies; B is only their end.
	InPieces bool
	// Whole is the size in bytes up to which the replies are not cut, with InPieces.
	Whole int
	// Grown, if it is set, is called by AskWanted and whenever a piece was put aside, with the
	// bytes of the replies so far. It returns false if the replies are not wanted any more (see
	// Unwanted).
	Grown func(size int) (wanted bool)
	// Large, if it is set, is called before a bulk string of largeBulk bytes or more is appended for which B has no room.
	Large func()

	// Ahead, if it is set, is for a reply of whole bytes, or UnknownSize, that is sent while its end is still
	// being written. It returns the function that sends finished pieces, or nil if the reply has
	// to be sent as a whole. The channel that send returns gets true when the client has taken
	// the pieces or is gone, and false if that takes too long.
	Ahead func(whole int) (send func(pieces [][]byte) <-chan bool)
	// WaitedNs is how long the command has waited for the client to take pieces.
	WaitedNs int64

	deferred   int      // headers that DeferLen has reserved and nobody has filled in
	pieces     [][]byte // finished pieces, oldest first; B follows them
	piecesSize int      // bytes in the finished pieces
	unwanted   bool     // Grown has returned false: finished pieces are dropped
}

// UnknownSize is the size of a reply that nobody knows before its end is written.
const UnknownSize = math.MaxInt

// CanSendAhead reports whether the replies so far are final: no header of theirs waits for its count.
func (w *Writer) CanSendAhead() bool { return w.deferred == 0 }

// The headers of small numbers come from the table heads. An entry holds the decimal digits of
// its index and "\r\n" in bytes 1 to 6, leaves byte 0 free for the type, and has the size of the
// header in byte 7. One 8-byte store writes the header.
const headCount = 1024

var heads = makeHeads()

func makeHeads() (t [headCount]uint64) {
	for i := range t {
		s := strconv.Itoa(i) + "\r\n"
		for j := range len(s) {
			t[i] |= uint64(s[j]) << (8 * (j + 1))
		}
		t[i] |= uint64(len(s)+1) << 56
	}
	return t
}

// headSizeMax is the largest size of a header: type, sign, 19 digits and line end, or what the
// 8-byte store of a small header writes.
const headSizeMax = 24

// reserve returns b with space for n more bytes.
//
//kvorum:inline
func reserve(b []byte, n int) []byte {
	if cap(b)-len(b) < n {
		return grow(b, n)
	}
	return b
}

// growFast is the size in bytes from which on a buffer of replies grows by half of its size, and not by a
// quarter as append has it: less is copied, and fewer old buffers wait for the garbage collector.
const growFast = 1 << 20

//go:noinline
func grow(b []byte, n int) []byte {
	if len(b) >= growFast {
		n = max(n, len(b)/2)
	}
	c := append(b[:cap(b)], make([]byte, len(b)+n-cap(b))...)
	return c[:len(b)]
}

// appendHead appends "<kind><n>\r\n".
func appendHead(b []byte, kind byte, n int64) []byte {
	if uint64(n) < headCount {
		b = reserve(b, 8)
		h := heads[n]
		binary.LittleEndian.PutUint64(b[len(b):len(b)+8], h|uint64(kind))
		return b[:len(b)+int(h>>56)]
	}
	return appendBigHead(b, kind, n)
}

// ShortHead returns the header of a bulk string of size bytes, size < 1024. The header is the
// first n of the eight bytes of head, in little-endian order.
//
//kvorum:inline
func ShortHead(size int) (head uint64, n int) {
	h := heads[size&(headCount-1)]
	return h | '$', int(h >> 56)
}

//go:noinline
func appendBigHead(b []byte, kind byte, n int64) []byte {
	b = append(reserve(b, headSizeMax), kind)
	digits := num.FormatInt(b[len(b):], n)
	return append(b[:len(b)+len(digits)], '\r', '\n')
}

// Raw appends encoded replies without any change.
func (w *Writer) Raw(b []byte) { w.B = append(w.B, b...) }

// RawString appends encoded replies without any change.
func (w *Writer) RawString(s string) { w.B = append(w.B, s...) }

// Simple appends a status reply. s must not contain line ends.
func (w *Writer) Simple(s string) {
	b := append(reserve(w.B, len(s)+3), '+')
	b = append(b, s...)
	w.B = append(b, '\r', '\n')
}

// OK appends the status reply OK.
func (w *Writer) OK() { w.B = append(w.B, "+OK\r\n"...) }

// Err appends an error reply. s begins with the error's code, such as "ERR syntax error"; a
// leading '-' is optional. As in Redis, line ends at the end of s are dropped and others become
// blanks.
func (w *Writer) Err(s string) {
	if len(s) == 0 || s[0] != '-' {
		w.B = append(w.B, '-')
	}
	w.B = append(AppendLine(w.B, s), '\r', '\n')
}

// AppendLine appends s for use in a status or error reply: line ends at its end are dropped,
// others become blanks.
func AppendLine(dst []byte, s string) []byte {
	for len(s) > 0 && (s[len(s)-1] == '\r' || s[len(s)-1] == '\n') {
		s = s[:len(s)-1]
	}
	from := len(dst)
	dst = append(dst, s...)
	for i, c := range dst[from:] {
		if c == '\r' || c == '\n' {
			dst[from+i] = ' '
		}
	}
	return dst
}

// ProtocolErr appends the error reply for input that is not a request.
func (w *Writer) ProtocolErr(e *ProtocolError) {
	b := append(w.B, "-ERR "...)
	b = append(b, e.Text...)
	w.B = append(b, '\r', '\n')
}

// Int appends an integer reply.
//
//kvorum:inline
func (w *Writer) Int(n int64) { w.B = appendHead(w.B, ':', n) }

// Bulk appends a bulk string.
func (w *Writer) Bulk(s []byte) {
	b := w.B
	if n := len(s) + headSizeMax + 2; cap(b)-len(b) < n {
		b = w.makeSpace(n)
	}
	if len(s) >= headCount {
		w.B = append(append(appendBigHead(b, '$', int64(len(s))), s...), '\r', '\n')
		return
	}
	// The copy comes last, so that nothing has to be kept across its call.
	head, at := ShortHead(len(s))
	free := b[len(b):cap(b)]
	binary.LittleEndian.PutUint64(free, head)
	binary.LittleEndian.PutUint16(free[at+len(s):], '\n'<<8|'\r')
	w.B = b[:len(b)+at+len(s)+2]
	copy(free[at:], s)
}

// BulkHead appends the beginning of a bulk string. The caller appends its n bytes and a line
// end.
func (w *Writer) BulkHead(n int) { w.B = appendHead(w.B, '$', int64(n)) }

// BulkString appends a bulk string.
func (w *Writer) BulkString(s string) {
	b := w.B
	if n := len(s) + headSizeMax + 2; cap(b)-len(b) < n {
		b = w.makeSpace(n)
	}
	b = append(appendHead(b, '$', int64(len(s))), s...)
	w.B = append(b, '\r', '\n')
}

// BulkInt appends n as a bulk string of decimal digits.
func (w *Writer) BulkInt(n int64) {
	var digits [20]byte
	w.Bulk(num.FormatInt(digits[:], n))
}

// Null appends the null reply: "_" in RESP3, the null bulk string in RESP2.
func (w *Writer) Null() {
	if w.Proto == 3 {
		w.B = append(w.B, "_\r\n"...)
		return
	}
	w.B = append(w.B, "$-1\r\n"...)
}

// NullArray appends the null reply: "_" in RESP3, the null array in RESP2.
func (w *Writer) NullArray() {
	if w.Proto == 3 {
		w.B = append(w.B, "_\r\n"...)
		return
	}
	w.B = append(w.B, "*-1\r\n"...)
}

// Array appends the header of an array of n elements, n >= 0.
//
//kvorum:inline
func (w *Writer) Array(n int) { w.B = appendHead(w.B, '*', int64(n)) }

// Map appends the header of a map of n pairs; in RESP2 an array of 2n.
func (w *Writer) Map(n int) {
	kind, count := w.aggregate('%', n)
	w.B = appendHead(w.B, kind, int64(count))
}

// Set appends the header of a set of n elements; in RESP2 an array.
func (w *Writer) Set(n int) {
	kind, count := w.aggregate('~', n)
	w.B = appendHead(w.B, kind, int64(count))
}

// Push appends the header of an out-of-band message of n elements; in RESP2 an
// array.
func (w *Writer) Push(n int) {
	kind, count := w.aggregate('>', n)
	w.B = appendHead(w.B, kind, int64(count))
}

// Attr appends the header of n attribute pairs; the reply that they belong to follows them. RESP2
// has no attributes: the caller must not write any.
func (w *Writer) Attr(n int) { w.B = appendHead(w.B, '|', int64(n)) }

// aggregate returns the type and count of the header, in the protocol in use, for an aggregate of
// n elements or pairs.
func (w *Writer) aggregate(kind byte, n int) (byte, int) {
	if w.Proto == 3 {
		return kind, n
	}
	if kind == '%' {
		n *= 2
	}
	return '*', n
}

// Bool appends a boolean; in RESP2 the integer 1 or 0.
func (w *Writer) Bool(v bool) {
	s := "#f\r\n"
	switch {
	case w.Proto == 3 && v:
		s = "#t\r\n"
	case w.Proto != 3 && v:
		s = ":1\r\n"
	case w.Proto != 3:
		s = ":0\r\n"
	}
	w.B = append(w.B, s...)
}

// BigNum appends a number of any size given by its decimal digits; in RESP2 a
// bulk string.
func (w *Writer) BigNum(digits string) {
	if w.Proto != 3 {
		w.BulkString(digits)
		return
	}
	b := append(w.B, '(')
	b = append(b, digits...)
	w.B = append(b, '\r', '\n')
}

// Verbatim appends text with its format, three bytes such as "txt" or "mkd" (a shorter ext is
// filled with blanks); in RESP2 a bulk string with the text alone.
func (w *Writer) Verbatim(ext, text string) {
	if w.Proto != 3 {
		w.BulkString(text)
		return
	}
	b := appendHead(w.B, '=', int64(len(text)+4))
	for i := range 3 {
		c := byte(' ')
		if i < len(ext) {
			c = ext[i]
		}
		b = append(b, c)
	}
	b = append(b, ':')
	b = append(b, text...)
	w.B = append(b, '\r', '\n')
}

// DoubleText appends a double given by its digits; in RESP2 a bulk string.
func (w *Writer) DoubleText(digits []byte) {
	if w.Proto != 3 {
		w.Bulk(digits)
		return
	}
	w.B = append(w.B, ',')
	w.B = append(w.B, digits...)
	w.B = append(w.B, '\r', '\n')
}

// Double appends a double; in RESP2 a bulk string of the same digits.
func (w *Writer) Double(f float64) {
	var buf [40]byte
	text := buf[:0]
	if w.Digits17 {
		text = num.AppendFloat17(text, f)
	} else {
		text = num.AppendFloat(text, f)
	}
	w.DoubleText(text)
}

// Deferred is the place of an aggregate header that was reserved by DeferLen, because its count
// is not known yet.
type Deferred struct{ at int }

// deferredSize is the size that DeferLen reserves: a header with one digit.
const deferredSize = len("*0\r\n")

// DeferLen reserves an aggregate header at the end of B. Exactly one of the SetDeferred methods
// must fill it in before B is used, inner headers before outer ones. If the count is above 9,
// everything that was appended since is moved once.
func (w *Writer) DeferLen() Deferred {
	w.deferred++
	d := Deferred{w.piecesSize + len(w.B)}
	w.B = append(w.B, "*0\r\n"...)
	return d
}

// SetDeferredBulk fills d in as the header of a bulk string. Its n bytes, and the line end behind
// them, must have been appended since.
func (w *Writer) SetDeferredBulk(d Deferred, n int) { w.setDeferred(d, '$', n) }

// SetDeferredArray fills d in as Array(n).
func (w *Writer) SetDeferredArray(d Deferred, n int) { w.setDeferred(d, '*', n) }

// SetDeferredMap fills d in as Map(n).
func (w *Writer) SetDeferredMap(d Deferred, n int) {
	kind, count := w.aggregate('%', n)
	w.setDeferred(d, kind, count)
}

// SetDeferredSet fills d in as Set(n).
func (w *Writer) SetDeferredSet(d Deferred, n int) {
	kind, count := w.aggregate('~', n)
	w.setDeferred(d, kind, count)
}

func (w *Writer) setDeferred(d Deferred, kind byte, n int) {
	w.deferred--
	var buf [headSizeMax + 8]byte
	head := appendHead(buf[:0], kind, int64(n))
	if d.at < w.piecesSize {
		w.setInPiece(d.at, head)
		return
	}
	d.at -= w.piecesSize
	size := len(w.B)
	if extra := len(head) - deferredSize; extra > 0 {
		w.B = append(w.B, buf[:extra]...)
		body := d.at + deferredSize
		copy(w.B[body+extra:], w.B[body:size])
	}
	copy(w.B[d.at:], head)
}
