//kvorum:also race memdebug

package keycmd

import (
	"cmp"
	"slices"
	"strconv"
	"testing"

	"kvorum/base/rng"
	"kvorum/internal/seed"
)

// The model is a stable sort that ignores the keys. Texts have long common prefixes and zero bytes, and elements repeat.
func TestRadixSortEqualsComparisons(t *testing.T) {
	r := rng.New(seed.Of(t))
	for range 200 {
		var s sorter
		s.alpha, s.desc, s.store = r.Intn(2) == 0, r.Intn(2) == 0, r.Intn(2)
		ascending := r.Intn(4) == 0
		for i := range r.Intn(300) {
			if !ascending {
				i = r.Intn(200) - 100
			}
			text := strconv.AppendFloat(nil, float64(i)/4, 'f', 2+r.Intn(2), 64)
			if s.alpha {
				text = append([]byte("common\x00\xff"[:r.Intn(9)]), text[r.Intn(5):]...)
			}
			s.add(text)
		}

		want := slices.Clone(s.items)
		slices.SortStableFunc(want, func(a, b sortItem) int {
			if s.desc {
				a, b = b, a
			}
			if s.alpha {
				return s.compareTexts(&a, &b)
			}
			x, _ := scoreOf(s.elementOf(&a), false)
			y, _ := scoreOf(s.elementOf(&b), false)
			return cmp.Or(cmp.Compare(x, y), s.compareTexts(&a, &b))
		})
		if !s.arrange(new(lookupHere)) || !slices.EqualFunc(s.items, want, func(a, b sortItem) bool { return a.elem == b.elem }) {
			t.Fatalf("%+v: have %v, want %v", s.sortOptions, s.items, want)
		}
	}
}
