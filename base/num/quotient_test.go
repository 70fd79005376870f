package num

import (
	"fmt"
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
