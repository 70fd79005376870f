package hash

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"kvorum/base/rng"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/seed"
)

// timedModel is a timed hash and its model: a map of fields with values and expiry times.
type timedModel struct {
	t      *testing.T
	a      *mem.Arena
	rec    mem.Handle
	lim    Limits
	now    int64
	fields map[string]timedField
	buf    []byte
}

type timedField struct {
	value  string
	expiry int64
}

func (m *timedModel) gone(f timedField) bool { return f.expiry != 0 && f.expiry < m.now }

// has returns a field of the model; ok is false if the field does not exist or is gone.
func (m *timedModel) has(name string) (timedField, bool) {
	f, ok := m.fields[name]
	return f, ok && !m.gone(f)
}

func (m *timedModel) live() (n int) {
	for _, f := range m.fields {
		if !m.gone(f) {
			n++
		}
	}
	return n
}

// step does one operation, which op chooses, on the hash and on the model. The fuzzer or a
// random generator supplies the arguments.
func (m *timedModel) step(op byte, name, value string, expiry int64) {
	h := OpenAt(m.rec, m.now)
	old, had := m.has(name)
	switch op % 8 {
	case 0, 1:
		if h.Set([]byte(name), []byte(value), m.lim, &m.buf) == had {
			m.t.Fatalf("setting %q", name)
		}
		m.fields[name] = timedField{value: value}
	case 2:
		if h.Update([]byte(name), []byte(value), m.lim, &m.buf) == had {
			m.t.Fatalf("updating %q", name)
		}
		if !had {
			old.expiry = 0
		}
		m.fields[name] = timedField{value, old.expiry}
	case 3:
		if h.Delete([]byte(name)) != had {
			m.t.Fatalf("deleting %q", name)
		}
		if had {
			delete(m.fields, name)
		}
	case 4, 5:
		if had {
			h.SetExpiry([]byte(name), expiry, &m.buf)
			m.fields[name] = timedField{old.value, expiry}
		}
	case 6:
		m.now += expiry % 64
		m.expire(&h, int(expiry%5))
	case 7:
		m.copied()
	}
	m.compare()
}

// expire calls Expire and checks that it removes fields in the order of their expiry times.
func (m *timedModel) expire(h *Hash, limit int) {
	latest := int64(0)
	n := h.Expire(m.now, limit, func(field []byte) {
		f, ok := m.fields[string(field)]
		if !ok || !m.gone(f) || f.expiry < latest {
			m.t.Fatalf("%q expired, %+v at %d", field, f, m.now)
		}
		latest = f.expiry
		delete(m.fields, string(field))
	})
	if n < limit && m.live() != len(m.fields) {
		m.t.Fatalf("%d of %d expired, %d are gone still", n, limit, len(m.fields)-m.live())
	}
}

// copied replaces the hash by a copy.
func (m *timedModel) copied() {
	rec := object.Copy(m.a, m.rec, []byte("another key"), false, func() {})
	if d := object.Load(rec); d.Timed() {
		if expiry, _ := object.FieldTimer(rec); expiry != 0 {
			m.t.Fatalf("a copy has a timer for %d", expiry)
		}
	}
	object.Free(m.rec)
	m.rec = rec
}

func (m *timedModel) compare() {
	h := OpenAt(m.rec, m.now)
	if err := h.Validate(); err != nil {
		m.t.Fatal(err)
	}
	if h.Len() != m.live() || h.Stored() != len(m.fields) {
		m.t.Fatalf("%d fields and %d gone, want %d and %d", h.Len(), h.Stored()-h.Len(), m.live(), len(m.fields)-m.live())
	}
	next := int64(-1)
	for name, f := range m.fields {
		if f.expiry != 0 && (next < 0 || f.expiry < next) {
			next = f.expiry
		}
		var scratch [20]byte
		v, ok := h.Get([]byte(name), scratch[:])
		if ok == m.gone(f) || ok && string(v) != f.value || ok != h.Has([]byte(name)) {
			m.t.Fatalf("%q is %q %v, want %+v at %d", name, v, ok, f, m.now)
		}
		if expiry, ok := h.Expiry([]byte(name)); ok == m.gone(f) || ok && expiry != f.expiry {
			m.t.Fatalf("%q is due at %d %v, want %d", name, expiry, ok, f.expiry)
		}
	}
	if h.timed {
		if got := object.NextFieldExpiry(m.rec); got != next {
			m.t.Fatalf("next due at %d, want %d", got, next)
		}
	}
	seen := 0
	var it Iter
	for it.Start(&h); it.Next(); seen++ {
		f, ok := m.has(string(it.Field()))
		if !ok || f.value != string(it.Value()) || f.expiry != it.Expiry() {
			m.t.Fatalf("%q = %q due %d, want %+v", it.Field(), it.Value(), it.Expiry(), f)
		}
	}
	if seen != m.live() {
		m.t.Fatalf("%d fields walked, want %d", seen, m.live())
	}
}

// draws checks that Random, Pick, Choose and Scan return only fields that are not gone, and
// that Choose and Scan return all.
func (m *timedModel) draws(r *rng.Rand) {
	h := OpenAt(m.rec, m.now)
	n := h.Len()
	if n == 0 {
		return
	}
	var scratch [20]byte
	if f := h.Random(r, scratch[:]); !h.Has(f) {
		m.t.Fatalf("%q drawn", f)
	}
	var p Picker
	p.Start(&h)
	for range 10 {
		p.Pick(r)
		if !h.Has(p.Field) {
			m.t.Fatalf("%q picked", p.Field)
		}
	}
	for _, count := range []int{1, n / 5, n} {
		chosen := map[string]bool{}
		h.Choose(r, count, func(field, _ []byte) { chosen[string(field)] = h.Has(field) })
		if len(chosen) != count {
			m.t.Fatalf("%d fields chosen, want %d", len(chosen), count)
		}
	}
	met := map[string]bool{}
	for cursor, begun := uint64(0), false; cursor != 0 || !begun; begun = true {
		cursor = h.Scan(cursor, func(field, _ []byte) { met[string(field)] = h.Has(field) })
	}
	if len(met) != n {
		m.t.Fatalf("%d fields scanned, want %d", len(met), n)
	}
}

// Random operations on fields with and without a TTL, while time passes, must change the hash
// like the model, in all its encodings. In the end all memory must be freed.
func TestTimedHashEqualsModel(t *testing.T) {
	seed := seed.Of(t)
	r := rand.New(rand.NewPCG(seed, 1))
	draw := rng.New(seed)
	a := mem.NewArena()
	defer a.Close()
	for range 40 {
		m := timedModel{t: t, a: a, lim: Limits{Entries: r.IntN(40), Value: r.IntN(200)}, now: 1000, fields: map[string]timedField{}}
		m.rec = New(a, []byte("key"), 0)
		names := 1 + r.IntN(80)
		for range 300 {
			expiry := int64(0)
			if r.IntN(4) > 0 {
				expiry = m.now + int64(r.IntN(200))
			}
			m.step(byte(r.IntN(7)+r.IntN(20)/19), fmt.Sprint("f", r.IntN(names)), word(r), expiry)
			if r.IntN(20) == 0 {
				m.draws(draw)
			}
		}
		object.Free(m.rec)
	}
	if n := a.UsedBytes(); n != 0 {
		t.Fatalf("%d bytes leaked", n)
	}
}

// FuzzTimedHash lets the fuzzer choose the operations. Each takes four bytes: operation, field,
// length of the value, and expiry time.
func FuzzTimedHash(f *testing.F) {
	f.Add(uint8(3), []byte("\x00\x01\x02\x03\x04\x01\x02\x30\x06\x00\x00\x3f\x07\x00\x00\x00"))
	f.Add(uint8(0), []byte("\x00\x01\x02\x03\x04\x01\x02\x30\x02\x01\x99\x00\x06\x00\x00\x3f"))
	f.Fuzz(func(t *testing.T, entries uint8, ops []byte) {
		a := mem.NewArena()
		defer a.Close()
		m := timedModel{t: t, a: a, lim: Limits{Entries: int(entries % 8), Value: 40}, now: 1000, fields: map[string]timedField{}}
		m.rec = New(a, []byte("key"), 0)
		for ; len(ops) >= 4; ops = ops[4:] {
			expiry := int64(ops[3])
			if expiry != 0 {
				expiry += m.now
			}
			m.step(ops[0], fmt.Sprint(ops[1]%32), string(make([]byte, ops[2]%64)), expiry)
		}
		object.Free(m.rec)
		if n := a.UsedBytes(); n != 0 {
			t.Fatalf("%d bytes leaked", n)
		}
	})
}
