//kvorum:also race memdebug

package sketch

import (
	"fmt"
	"testing"

	"kvorum/data/mem"
	"kvorum/data/object"
)

// TestMovedValueKeepsItsContents defragments top-k values, which have blocks of all kinds, and frees them in slices.
func TestMovedValueKeepsItsContents(t *testing.T) {
	const k, keptOneIn = 5, 10
	a := mem.NewArena()
	defer a.Close()
	item := func(value, i int) []byte { return fmt.Appendf(nil, "item %d of %d", i, value) }
	var all []mem.Handle
	for value := range 5000 {
		top, err := NewTopK(Target{Arena: a}, TopKHead{K: k, Width: 50, Depth: 4, Decay: 1}, NoLimit)
		if err != nil {
			t.Fatal(err)
		}
		top.Add(nil, item(value, 0), 1)
		top.Add(nil, item(value, 1), 1)
		all = append(all, top.Rec)
	}
	for value, rec := range all {
		for value%keptOneIn != 0 && !object.FreeSome(rec, 2) {
		}
	}
	for range 100 {
		a.MarkSparse(50, 1<<30)
	}
	moved := 0
	for value := 0; value < len(all); value += keptOneIn {
		for from, more := 0, true; more; more = from != 0 {
			var bytes int
			bytes, _, from = object.MoveValue(a, all[value], from, 2)
			moved += bytes
		}
		object.Blocks(all[value], func(h mem.Handle) {
			if h != all[value] && mem.Evacuating(h) {
				t.Fatalf("a block of value %d has not moved", value)
			}
		})
		if top := TopKOf(all[value]); !top.Has(item(value, 0)) || top.Count(item(value, 0)) != 1 {
			t.Fatalf("value %d has lost an item", value)
		}
		object.Free(all[value])
	}
	if moved == 0 {
		t.Error("nothing has moved")
	}
}
