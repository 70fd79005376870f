package num

import (
	"encoding/binary"
	"math"
)

// Nearly all doubles that are no integers are written as plain fractions, digits.digits, for which the grammar of literal.go is
// not needed.

// scanPlain reads a plain fraction of up to 19 digits, without a sign. Its value is n / 10^places. places is 0 for any other text.
func scanPlain(b []byte) (n uint64, places int) {
	i := 0
	for ; i < len(b) && b[i]-'0' <= 9; i++ {
		n = n*10 + uint64(b[i]-'0')
	}
	if i == 0 || i == len(b) || b[i] != '.' || len(b) > int64TextMax {
		return 0, 0
	}
	places = len(b) - i - 1
	for i++; i+wordDigits <= len(b); i += wordDigits {
		v, ok := readDigits(binary.LittleEndian.Uint64(b[i:]))
		if !ok {
			return 0, 0
		}
		n = n*wordUnit + v
	}
	for ; i < len(b); i++ {
		if b[i]-'0' > 9 {
			return 0, 0
		}
		n = n*10 + uint64(b[i]-'0')
	}
	return n, places
}

// plainValue returns n / 10^places, rounded to nearest, ties to even.
func plainValue(n uint64, places int) float64 {
	if n < 1<<float64MantissaBits { // both operands are exact, so there is only one rounding
		return float64(int64(n)) / pow10Exact[places]
	}
	return quotient(n, pow10Int[places])
}

// cutMinus returns b without its minus, and -1 or 1 for its sign.
func cutMinus(b []byte) (rest []byte, sign float64) {
	if len(b) > 0 && b[0] == '-' {
		return b[1:], -1
	}
	return b, 1
}

// Reprint returns what AppendFloat writes for the value of text, which ParseFloat must accept. The result is text or is written
// into scratch.
func Reprint(scratch, text []byte) []byte {
	if isPrinted(text) {
		return text
	}
	f, _ := ParseFloat(text)
	return AppendFloat(scratch[:0], f)
}

// isPrinted reports whether AppendFloat certainly writes the value of text as text.
//
// Grisu2 finds a shortest decimal in the interval that is rounded to the double, except at the ends of this interval. If decimals
// with the places of text are further apart than the interval is wide, no other one lies in it, and no shorter one. So it is enough
// that text is not near an end, and has the notation of appendDigits.
func isPrinted(text []byte) bool {
	b, _ := cutMinus(text)
	n, places := scanPlain(b)
	if places == 0 || n >= hiddenBit {
		return false
	}
	if b[len(b)-1] == '0' || b[0] == '0' && b[1] != '.' { // needless zeros
		return false
	}
	f := plainValue(n, places)
	if places >= plainZerosMax && (f < 1e-3 || f >= 1e4) { // it gets an exponent
		return false
	}

	// f is mantissa / 2^shift. In the unit of distance its neighbours are step away. The high words of both products cancel out.
	raw, step := math.Float64bits(f), pow10Int[places]
	mantissa, shift := raw&(hiddenBit-1)|hiddenBit, exponentBias-raw>>fractionBits
	distance := int64(mantissa*step - n<<shift)
	if mantissa == hiddenBit { // the lower neighbour is nearer
		return distance == 0
	}
	const margin = 256 // Grisu2 loses less than step/512 at each end
	return uint64(max(distance, -distance)) < step/2-step/margin
}
