package jsondoc

import (
	"errors"
	"math"
	"strconv"
)

// Precision is a binary floating-point format in which Redis can store arrays of numbers: JSON.SET's option FPHA.
type Precision struct {
	name             string
	bits             int // of the significand, with the hidden bit
	expMin, expLimit int // as math.Frexp counts: of the smallest normal number, and of the largest number
}

// The formats of FPHA.
var (
	Float16  = Precision{"F16", 11, -13, 16}
	BFloat16 = Precision{"BF16", 8, -125, 128}
	Float32  = Precision{"F32", 24, -125, 128}
	Float64  = Precision{"F64", 53, -1021, 1024}
)

// round returns the nearest number of the format; ties go to even. ok is false if f is too large.
func (pr Precision) round(f float64) (rounded float64, ok bool) {
	_, exp := math.Frexp(f)
	unit := max(exp, pr.expMin) - pr.bits
	rounded = math.Ldexp(math.RoundToEven(math.Ldexp(f, -unit)), unit)
	_, exp = math.Frexp(rounded)
	return rounded, exp <= pr.expLimit
}

// shortest returns the double that Redis prints for f, a number of the format: the one with the fewest digits
// that rounds to f. Whole numbers of the 16-bit formats are printed in full.
func (pr Precision) shortest(f float64) float64 {
	const digitsMax = 9 // enough for Float32
	if pr == Float64 || pr != Float32 && f == math.Trunc(f) {
		return f
	}
	var buf [32]byte
	for digits := 1; digits <= digitsMax; digits++ {
		short, err := strconv.ParseFloat(string(strconv.AppendFloat(buf[:0], f, 'e', digits-1, 64)), 64)
		if back, _ := pr.round(short); err == nil && back == f {
			return short
		}
	}
	return f
}

// AppendRounded appends the canonical text t with the numbers of its arrays rounded to the format. As in Redis,
// the rounding of an array ends at its first element that is not a number. It fails if a number is out of range.
// pause is called for each number.
func (pr Precision) AppendRounded(dst, t []byte, pause func()) ([]byte, error) {
	rounding := false // only numbers and commas have followed the last opening bracket of an array
	for p := 0; p < len(t); {
		c, end := t[p], p+1
		isNumber := isDigit(c) || c == '-'
		if isNumber || c == '"' {
			end = skipValue(t, p, 0)
		}
		if isNumber && rounding {
			f, ok := pr.round(Text(t[p:end]).Number().Float)
			if !ok {
				return nil, errors.New("value out of range for " + pr.name)
			}
			dst = AppendFloat(dst, pr.shortest(f))
			pause()
		} else {
			dst = append(dst, t[p:end]...)
			rounding = c == '[' || rounding && c == ','
		}
		p = end
	}
	return dst, nil
}
