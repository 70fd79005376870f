package num

import (
	"fmt"
	"math"
	"strconv"
	"testing"

	"kvorum/base/rng"
	"kvorum/internal/seed"
)

func TestLongDecimalsAreRoundedAsByStrconv(t *testing.T) {
	r := rng.New(seed.Of(t))
	for range 20_000 {
		digits := fmt.Sprintf("%022d", r.Uint64()>>r.Intn(16))
		point := r.Intn(len(digits))
		whole := 1<<52 | r.Uint64()>>12 // doubles of this size are 1 apart
		for _, text := range []string{
			digits[:point] + "." + digits[point:], fmt.Sprint(whole, ".499"), fmt.Sprint(whole, ".5"), fmt.Sprint(whole, ".501"),
		} {
			want, err := strconv.ParseFloat(text, 64)
			if have, ok := ParseFloat([]byte(text)); err != nil || !ok || have != want {
				t.Fatalf("%s is read as %v, %v; want %v, %v", text, have, ok, want, err)
			}
		}
	}
}

func TestPlainFractionsEqualOtherLiterals(t *testing.T) {
	r := rng.New(seed.Of(t))
	for range 200_000 {
		text := fmt.Appendf(nil, "%0*d", r.Intn(20), int64(r.Uint64())>>r.Intn(64))
		text[r.Intn(len(text))] = '.'
		switch r.Intn(8) {
		case 0:
			text[r.Intn(len(text))] = "/:.-\xb5"[r.Intn(5)]
		case 1:
			text = strconv.AppendFloat(nil, math.Ldexp(1, -r.Intn(30)), 'f', r.Intn(20), 64)
		}
		want, valid := ParseFloatLoose(text)
		if have, ok := ParseFloat(text); ok != valid || ok && math.Float64bits(have) != math.Float64bits(want) {
			t.Fatalf("%q is read as %v, %v; want %v, %v", text, have, ok, want, valid)
		}
		if valid && string(Reprint(nil, text)) != string(AppendFloat(nil, want)) {
			t.Fatalf("%s is reprinted as %s, want %s", text, Reprint(nil, text), AppendFloat(nil, want))
		}
	}
}

func TestFormatIntEqualsStrconv(t *testing.T) {
	r := rng.New(seed.Of(t))
	for i := range int64(10_000) {
		power := int64(pow10Int[r.Intn(19)])
		for _, v := range []int64{i, i * 10_001, power - 1, power, -power, math.MinInt64 + i, int64(r.Uint64()) >> r.Intn(64)} {
			if have := FormatInt(make([]byte, 15+r.Intn(10)), v); string(have) != strconv.FormatInt(v, 10) {
				t.Fatalf("%d is written as %q", v, have)
			}
		}
	}
}
