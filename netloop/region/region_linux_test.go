//go:build linux && !portable

//kvorum:also race portable

package region

import (
	"bytes"
	"slices"
	"testing"
)

// A region keeps its bytes while it grows and while they are consumed from the front. Any slice
// that ends where the region ends gives it back.
func TestRegionsKeepTheirBytes(t *testing.T) {
	var r Set
	want := bytes.Repeat([]byte("0123456"), 3<<20/7)
	buf := append(r.Take(len(want)), want...)
	for _, consumed := range []int{0, 1, 1 << 20, 1 << 20, 900 << 10} { // the last one makes grow move the rest
		buf, want = buf[consumed:], want[consumed:]
		size := cap(buf) + 1<<20
		if buf = r.Grow(buf, size); buf == nil || cap(buf) < size {
			t.Fatalf("a region did not grow to %d bytes", size)
		}
		if !bytes.Equal(buf, want) {
			t.Fatalf("bytes changed after %d were consumed", consumed)
		}
	}
	if r.Put(make([]byte, 10)) || !r.Put(buf[5:]) || len(r.used) != 0 {
		t.Errorf("%d regions are left", len(r.used))
	}
}

// A loop that gets values of some megabytes again and again writes to the same memory, and gives it back when the
// values end.
func TestRegionsAreUsedAgain(t *testing.T) {
	var r Set
	const values = 50
	var first [values]*byte
	for round := range 3 {
		var regions [values][]byte
		for i := range regions {
			regions[i] = append(r.Take(2<<20), 1)
			if at := &regions[i][0]; round == 0 {
				first[i] = at
			} else if !slices.Contains(first[:], at) {
				t.Fatalf("round %d: region %d is a new one", round, i)
			}
		}
		for _, region := range regions {
			r.Put(region)
		}
		r.Trim()
	}
	r.Put(r.Take(keepMax + 1))
	r.Trim()
	if len(r.used)+len(r.free) > 0 {
		t.Errorf("%d regions in use and %d unused ones are left", len(r.used), len(r.free))
	}
}
