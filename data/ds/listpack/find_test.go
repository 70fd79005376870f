package listpack

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"kvorum/base/rng"
	"kvorum/internal/seed"
)

// similarText returns a value of any encoding. Many of them differ in one byte only.
func similarText(r *rng.Rand) string {
	if r.Intn(3) == 0 {
		return fmt.Sprint(int64(r.Intn(7)-3) << r.Intn(62))
	}
	sizes := []int{r.Intn(10), r.Intn(20), maxStr6, maxStr6 + 1, 300, maxStr12 + r.Intn(2)}
	b := bytes.Repeat([]byte{'x'}, sizes[r.Intn(1+r.Intn(len(sizes)))])
	if len(b) > 0 {
		b[r.Intn(len(b))] = byte(r.Intn(4) * 0x55)
	}
	return string(b)
}

// packTexts returns a listpack without spare capacity, and the positions of its entries and of its end.
func packTexts(texts []string) (lp []byte, positions []int) {
	var entries []byte
	for _, s := range texts {
		positions = append(positions, HeaderSize+len(entries))
		entries = AppendEntry(entries, Of([]byte(s)))
	}
	buf := make([]byte, EmptySize+len(entries))
	lp = Splice(buf, New(buf), HeaderSize, HeaderSize, entries, len(texts))
	return lp, append(positions, End(lp))
}

func TestSearchesEqualThoseOfASlice(t *testing.T) {
	r := rng.New(seed.Of(t))
	for range 3000 {
		texts := make([]string, 1+r.Intn(40))
		for i := range texts {
			texts[i] = similarText(r)
		}
		lp, positions := packTexts(texts)
		wanted, from, step := texts[r.Intn(len(texts))], r.Intn(len(texts)+1), 1+r.Intn(3)
		v := Of([]byte(wanted))

		i := from
		for i < len(texts) && texts[i] != wanted {
			i += step
		}
		if p, ok := Find(lp, positions[from], v, step); ok != (i < len(texts)) || ok && p != positions[i] {
			t.Fatalf("Find(%q) = %d, %v; want entry %d of %v", wanted, p, ok, i, positions)
		}

		n := r.Intn(len(texts) - from + 1)
		i = slices.Index(append(slices.Clone(texts[from:from+n]), wanted), wanted)
		if p, passed := SkipOthers(lp, positions[from], v, n); passed != i || p != positions[from+i] {
			t.Fatalf("SkipOthers(%q) = %d, %d; want %d, %d", wanted, p, passed, positions[from+i], i)
		}

		n = r.Intn(from + 1)
		found := false
		for i = 0; i < n && !found; i++ {
			found = texts[from-1-i] == wanted
		}
		if p, examined, ok := FindBack(lp, positions[from], v, n); ok != found || examined != i || p != positions[from-i] {
			t.Fatalf("FindBack(%q) = %d, %d, %v; want %d, %d, %v", wanted, p, examined, ok, positions[from-i], i, found)
		}
	}
}
