package feed

import (
	"errors"
	"sync/atomic"
	"testing"
)

// A cursor that is further behind than HoldMax loses its place, unless the window has it anyway: then the cursor holds
// again as soon as it may.
func TestHoldMax(t *testing.T) {
	const keep = 8 * pageSize
	f, value := New(0, keep), make([]byte, pageSize)
	f.Enable()
	r := f.NewRing()
	write := func(pages int) {
		for range pages {
			r.Append(0, []byte("SET"), []byte("k"), value)
			r.Flush()
			f.Merge()
		}
	}
	var largest atomic.Int64
	largest.Store(pageSize)
	c, err := f.NewCursor(0, CursorOptions{Hold: true, HoldMax: &largest})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	write(4)
	largest.Store(0)
	write(20)
	if _, err := c.Next(); err != nil {
		t.Fatalf("without a limit: %v", err)
	}
	largest.Store(pageSize)
	write(1)
	if _, err := c.Next(); !errors.Is(err, ErrGone) {
		t.Errorf("beyond the limit and the window: %v", err)
	}
}
