package keys

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// MessagePack has no mark at its beginning. A value counts as MessagePack if it is exactly one map or array. Its first byte says what
// an item is, and bytes with the highest first follow:
//
//	00-7f, e0-ff  small integer        c0 nil, c2 false, c3 true    ca, cb  float of 4, 8 bytes
//	80-8f, de, df map                  c4-c6  bytes                 cc-cf   unsigned integer of 1, 2, 4, 8 bytes
//	90-9f, dc, dd array                c7-c9, d4-d8  extension      d0-d3   signed integer of 1, 2, 4, 8 bytes
//	a0-bf, d9-db  string

// packReader turns MessagePack into indented text that looks like JSON.
type packReader struct {
	rest   []byte
	out    *bytes.Buffer
	limit  int // bytes of text after which the rest is only checked
	broken bool
}

// appendMessagePack writes a value as text, and reports whether it is MessagePack. If it is not, out is empty.
func appendMessagePack(out *bytes.Buffer, raw []byte, limit int) bool {
	out.Reset()
	if len(raw) == 0 || raw[0]&0xe0 != 0x80 && raw[0]&0xfc != 0xdc {
		return false
	}
	r := &packReader{rest: raw, out: out, limit: limit}
	r.item(0)
	if r.broken || len(r.rest) > 0 {
		out.Reset()
		return false
	}
	return true
}

func (r *packReader) take(count uint64) []byte {
	if count > uint64(len(r.rest)) {
		r.broken = true
		return nil
	}
	taken := r.rest[:count]
	r.rest = r.rest[count:]
	return taken
}

func (r *packReader) number(size uint64) (n uint64) {
	for _, c := range r.take(size) {
		n = n<<8 | uint64(c)
	}
	return n
}

func (r *packReader) print(format string, args ...any) {
	if r.out.Len() <= r.limit {
		fmt.Fprintf(r.out, format, args...)
	}
}

func (r *packReader) item(depth int) {
	switch c := r.number(1); {
	case r.broken || c == 0xc1 || depth > nestingMax:
		r.broken = true
	case c < 0x80 || c >= 0xe0:
		r.print("%d", int8(c))
	case c < 0x90:
		r.items(c&0x0f, true, depth)
	case c < 0xa0:
		r.items(c&0x0f, false, depth)
	case c < 0xc0:
		r.print("%s", strconv.Quote(string(r.take(c&0x1f))))
	case c == 0xc0:
		r.print("null")
	case c <= 0xc3:
		r.print("%t", c == 0xc3)
	case c <= 0xc6:
		r.print("bytes(%x)", r.take(r.number(1<<(c-0xc4))))
	case c <= 0xc9:
		r.extension(r.number(1 << (c - 0xc7)))
	case c == 0xca:
		r.print("%v", math.Float32frombits(uint32(r.number(4))))
	case c == 0xcb:
		r.print("%v", math.Float64frombits(r.number(8)))
	case c <= 0xcf:
		r.print("%d", r.number(1<<(c-0xcc)))
	case c <= 0xd3:
		size := uint64(1) << (c - 0xd0)
		r.print("%d", int64(r.number(size)<<(64-8*size))>>(64-8*size))
	case c <= 0xd8:
		r.extension(1 << (c - 0xd4))
	case c <= 0xdb:
		r.print("%s", strconv.Quote(string(r.take(r.number(1<<(c-0xd9))))))
	default:
		r.items(r.number(2<<(c&1)), c >= 0xde, depth)
	}
}

func (r *packReader) extension(size uint64) {
	kind := int8(r.number(1))
	r.print("extension(%d, %x)", kind, r.take(size))
}

func (r *packReader) items(count uint64, isMap bool, depth int) {
	brackets := "[]"
	if isMap {
		brackets = "{}"
	}
	r.print("%c", brackets[0])
	indent := "\n" + strings.Repeat("  ", depth)
	for i := uint64(0); i < count && !r.broken; i++ {
		r.print("%s  ", indent)
		r.item(depth + 1)
		if isMap {
			r.print(": ")
			r.item(depth + 1)
		}
		if i+1 < count {
			r.print(",")
		} else {
			r.print("%s", indent)
		}
	}
	r.print("%c", brackets[1])
}
