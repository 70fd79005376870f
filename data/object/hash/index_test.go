package hash

import (
	"bytes"
	"fmt"
	"testing"

	"kvorum/base/rng"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/seed"
)

// One view serves many changes, during which the hash becomes timed. Its index must not show in any byte.
func TestIndexChangesNothing(t *testing.T) {
	r := rng.New(seed.Of(t))
	a := mem.NewArena()
	defer a.Close()
	lim := Limits{Entries: 128, Value: 64}
	var buf []byte
	for range 30 {
		indexed, plain := Open(New(a, nil, 0)), Open(New(a, nil, 0))
		indexed.UseIndex(new(listpack.Index).For(lim.Entries))
		for step := range 400 {
			field, value := fmt.Appendf(nil, "%x", r.Intn(60)), make([]byte, r.Intn(lim.Value+1))
			op, expiry := r.Intn(min(1+step/10, 7)), int64(r.Intn(20))
			for _, h := range []*Hash{&indexed, &plain} {
				switch op {
				case 0, 1:
					h.set(field, value, op == 1, lim, &buf)
				case 2:
					h.Delete(field)
				case 3:
					h.Expire(expiry/3, 2, func([]byte) {})
				default:
					if h.Has(field) {
						h.SetExpiry(field, expiry, &buf)
					}
				}
			}
			if !bytes.Equal(indexed.packed(), plain.packed()) {
				t.Fatalf("step %d, operation %d on %q: %q, want %q", step, op, field, indexed.packed(), plain.packed())
			}
		}
		object.Free(indexed.rec)
		object.Free(plain.rec)
	}
}
