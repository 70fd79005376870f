//kvorum:also race memdebug

package hash

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/seed"
)

func word(r *rand.Rand) string {
	switch r.IntN(6) {
	case 0:
		return fmt.Sprint(r.IntN(1000))
	case 1:
		return strings.Repeat("x", r.IntN(300))
	case 2:
		return strings.Repeat("y", r.IntN(3000))
	}
	return fmt.Sprintf("w%d", r.IntN(200))
}

// Random operations under random limits must change the hash like a map (the model). In the end
// all memory must be freed.
func TestHashEqualsModel(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	a := mem.NewArena()
	defer a.Close()
	for range 60 {
		lim := Limits{Entries: r.IntN(40), Value: r.IntN(200)}
		rec := New(a, []byte("key"), 0)
		model := map[string]string{}
		var buf []byte
		for range 400 {
			h := Open(rec)
			f, v := word(r), word(r)
			if r.IntN(3) == 0 {
				_, had := model[f]
				if h.Delete([]byte(f)) != had {
					t.Fatalf("deleting %q", f)
				}
				delete(model, f)
			} else {
				_, had := model[f]
				if h.Set([]byte(f), []byte(v), lim, &buf) == had {
					t.Fatalf("setting %q", f)
				}
				model[f] = v
			}
			h = Open(rec)
			f = word(r)
			var scratch [20]byte
			got, ok := h.Get([]byte(f), scratch[:])
			if want, has := model[f]; has != ok || string(got) != want {
				t.Fatalf("%q is %q, want %q", f, got, want)
			}
			if h.Len() != len(model) {
				t.Fatalf("%d fields, want %d", h.Len(), len(model))
			}
		}
		compare(t, rec, model)
		twin := object.Copy(a, rec, []byte("twin"), false, func() {})
		object.Free(rec)
		compare(t, twin, model)
		for !object.FreeSome(twin, 1) {
		}
		if n := a.UsedBytes(); n != 0 {
			t.Fatalf("%d bytes left", n)
		}
	}
}

func compare(t *testing.T, rec mem.Handle, model map[string]string) {
	t.Helper()
	h := Open(rec)
	var it Iter
	seen := 0
	for it.Start(&h); it.Next(); seen++ {
		if want, ok := model[string(it.Field())]; !ok || want != string(it.Value()) {
			t.Fatalf("%q is %q, want %q", it.Field(), it.Value(), want)
		}
	}
	if seen != len(model) {
		t.Fatalf("%d fields, want %d", seen, len(model))
	}
}

// A hash that gets its fields at once must take the memory of its listpack and no more, also if fields come twice.
func TestSetAllLeavesNoRoomUnused(t *testing.T) {
	a := mem.NewArena()
	defer a.Close()
	var buf []byte
	for _, text := range []string{"a 1 b 2", "name Ada city London born 1815 field mathematics", "f x f xx f xxx f xxxx f xxxxx f xxxxxx f xxxxxxx f xxxxxxxx"} {
		pairs := bytes.Fields([]byte(text))
		rec, oneByOne := New(a, []byte("key"), 0), New(a, []byte("key"), 0)
		h, other := Open(rec), Open(oneByOne)
		lim := Limits{Entries: 128, Value: 64}
		created := h.SetAll(pairs, lim, &buf)
		for i := 0; i < len(pairs); i += 2 {
			other.Set(pairs[i], pairs[i+1], lim, &buf)
		}
		got, want := object.Packed(rec), object.Packed(oneByOne)
		if !bytes.Equal(got, want) || cap(got) != cap(want) || created != other.Len() {
			t.Errorf("%s: %d fields, %q in %d bytes; want %q in %d", text, created, got, cap(got), want, cap(want))
		}
		object.Free(rec)
		object.Free(oneByOne)
	}
}
