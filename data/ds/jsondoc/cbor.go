package jsondoc

import (
	"errors"
	"math"
	"strconv"
)

// ErrCBOR is the error of AppendFromCBOR for bytes that are damaged, or that no JSON value corresponds to.
var ErrCBOR = errors.New("invalid CBOR")

// Major types of CBOR (RFC 8949), and the values of the low five bits of an item's first byte.
const (
	cborUnsigned = iota
	cborNegative
	cborBytes
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple

	cborFalse   = 20
	cborTrue    = 21
	cborNull    = 22
	cborOneByte = 24 // from here to cborDouble, an argument of 1, 2, 4 or 8 bytes follows
	cborHalf    = 25
	cborSingle  = 26
	cborDouble  = 27
)

// typedArray describes the little-endian elements of a typed array (RFC 8746).
type typedArray struct {
	size   int
	signed bool
	float  *Precision // nil for integers
}

// typedArrays has the tags that Redis writes. The one of bfloat16 is its own.
var typedArrays = map[uint64]typedArray{
	64: {1, false, nil}, 69: {2, false, nil}, 70: {4, false, nil}, 71: {8, false, nil},
	72: {1, true, nil}, 77: {2, true, nil}, 78: {4, true, nil}, 79: {8, true, nil},
	84: {2, true, &Float16}, 85: {4, true, &Float32}, 86: {8, true, &Float64}, 1 << 16: {2, true, &BFloat16},
}

// AppendFromCBOR appends the JSON text of a document as Redis 8.8 saves it: CBOR with definite lengths. The
// text has still to pass a Parser, which checks its strings and names.
func AppendFromCBOR(dst, in []byte) ([]byte, error) {
	r := cborReader{in: in, out: dst}
	r.value(0)
	if r.bad || len(r.in) > 0 {
		return dst, ErrCBOR
	}
	return r.out, nil
}

type cborReader struct {
	in, out []byte
	bad     bool
}

// take reads n bytes. It returns none if the input is shorter.
func (r *cborReader) take(n uint64) []byte {
	if n > uint64(len(r.in)) {
		r.bad = true
		return nil
	}
	b := r.in[:n]
	r.in = r.in[n:]
	return b
}

// head reads the head of an item.
func (r *cborReader) head() (major, info byte, arg uint64) {
	for _, c := range r.take(1) {
		major, info = c>>5, c&0x1f
	}
	switch {
	case info < cborOneByte:
		arg = uint64(info)
	case info > cborDouble:
		r.bad = true
	default:
		for _, c := range r.take(1 << (info - cborOneByte)) {
			arg = arg<<8 | uint64(c)
		}
	}
	return major, info, arg
}

func (r *cborReader) value(depth int) {
	major, info, arg := r.head()
	switch {
	case r.bad || depth > DepthMax:
		r.bad = true
	case major == cborUnsigned:
		r.out = strconv.AppendUint(r.out, arg, 10)
	case major == cborNegative && arg <= math.MaxInt64:
		r.out = strconv.AppendInt(r.out, -1-int64(arg), 10)
	case major == cborText:
		r.out = AppendQuoted(r.out, r.take(arg))
	case major == cborArray:
		r.container(arg, "[]", depth)
	case major == cborMap:
		r.container(arg, "{}", depth)
	case major == cborTag:
		r.typedArray(typedArrays[arg])
	case major == cborSimple:
		r.simple(info, arg)
	default:
		r.bad = true
	}
}

func (r *cborReader) container(count uint64, brackets string, depth int) {
	r.out = append(r.out, brackets[0])
	for i := uint64(0); i < count && !r.bad; i++ {
		if i > 0 {
			r.out = append(r.out, ',')
		}
		if brackets == "{}" {
			r.value(depth + 1)
			r.out = append(r.out, ':')
		}
		r.value(depth + 1)
	}
	r.out = append(r.out, brackets[1])
}

func (r *cborReader) simple(info byte, arg uint64) {
	switch info {
	case cborFalse, cborTrue:
		r.out = strconv.AppendBool(r.out, info == cborTrue)
	case cborNull:
		r.out = append(r.out, "null"...)
	case cborHalf:
		r.float(Float16.fromBits(arg))
	case cborSingle:
		r.float(Float32.fromBits(arg))
	case cborDouble:
		r.float(Float64.fromBits(arg))
	default:
		r.bad = true
	}
}

// float writes the exact value of f. A narrow format does not mean that it was rounded: Redis also chooses one that loses nothing.
func (r *cborReader) float(f float64) {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		r.out = append(r.out, "null"...)
		return
	}
	r.out = AppendFloat(r.out, f)
}

func (r *cborReader) typedArray(t typedArray) {
	major, _, size := r.head()
	if t.size == 0 || major != cborBytes || size%uint64(t.size) != 0 {
		r.bad = true
		return
	}
	b := r.take(size)
	r.out = append(r.out, '[')
	for at := 0; at < len(b); at += t.size {
		if at > 0 {
			r.out = append(r.out, ',')
		}
		var bits uint64
		for i, c := range b[at : at+t.size] {
			bits |= uint64(c) << (8 * i)
		}
		switch unused := 64 - 8*t.size; {
		case t.float != nil:
			r.float(t.float.fromBits(bits))
		case t.signed:
			r.out = strconv.AppendInt(r.out, int64(bits<<unused)>>unused, 10)
		default:
			r.out = strconv.AppendUint(r.out, bits, 10)
		}
	}
	r.out = append(r.out, ']')
}

// fromBits returns the number that has these bits in the format.
func (pr Precision) fromBits(bits uint64) float64 {
	switch pr {
	case Float64:
		return math.Float64frombits(bits)
	case Float32:
		return float64(math.Float32frombits(uint32(bits)))
	case BFloat16:
		return float64(math.Float32frombits(uint32(bits) << 16))
	}
	// Half precision: | sign 1 | exponent 5 | fraction 10 |
	sign, exp, fraction := 1-2*float64(bits>>15), int(bits>>10&0x1f), float64(bits&0x3ff)
	switch exp {
	case 0:
		return sign * math.Ldexp(fraction, -24)
	case 0x1f:
		return math.NaN()
	}
	return sign * math.Ldexp(1<<10+fraction, exp-25)
}
