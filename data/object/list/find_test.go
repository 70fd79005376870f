package list

import (
	"fmt"
	"slices"
	"testing"

	"kvorum/base/rng"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/seed"
)

// Searches in parts of any size must find each match once, across plain and compressed nodes.
func TestSearchesFindAllMatches(t *testing.T) {
	r := rng.New(seed.Of(t))
	a := mem.NewArena()
	defer a.Close()
	for range 100 {
		var l List
		var c Cursor
		var want, forward, backward []int
		rec, v := New(a, nil, 0), listpack.Of([]byte("element 0"))
		l.Open(rec, Limits{Entries: 1 + r.Intn(50), Depth: r.Intn(2)}, new([]byte))
		for i := range 1 + r.Intn(200) {
			n := r.Intn(10)
			if n == 0 {
				want = append(want, i)
			}
			l.Grow(1, len(v.Str))
			l.At(i, &c)
			c.Insert(fmt.Append(nil, "element ", n))
		}

		i := 0
		for l.At(0, &c); c.Valid(); {
			examined, found := c.FindInNode(v, 1+r.Intn(20))
			i += examined
			if found {
				forward = append(forward, i-1)
				c.Next()
			}
		}
		for i > 0 {
			examined, found := c.FindBackInNode(v, 1+r.Intn(20))
			i -= examined
			if found {
				backward = slices.Insert(backward, 0, i)
			}
		}
		if !slices.Equal(forward, want) || !slices.Equal(backward, want) || c.FindBack(v) {
			t.Fatalf("found %v forward and %v backward, want %v", forward, backward, want)
		}
		object.Free(rec)
	}
}
