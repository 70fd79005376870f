package hash

import (
	"kvorum/base/rng"
	"kvorum/data/ds/listpack"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Picker draws many random fields of a hash. Unlike Hash.Random, it needs O(1) per field in a
// packed hash too.
type Picker struct {
	h      *Hash
	lp     []byte
	at     []int32      // positions of the fields in lp
	live   []mem.Handle // elements that are not gone, if most elements of the table are gone
	digits [2][20]byte  // text of a packed field and value, where they are integers

	Field, Value []byte // field drawn last and its value, borrowed until the next Pick
}

// Start prepares p for the hash h. Len must not be 0, and the hash must not change. O(n) if the
// hash is packed or most of its fields are gone.
func (p *Picker) Start(h *Hash) {
	p.h = h
	switch {
	case h.timed && h.pack:
		p.lp = h.packed()
		p.at = listpack.AppendPositions(nil, p.lp, object.TimedStride)[h.gone():]
	case h.pack:
		p.lp = h.packed()
		p.at = listpack.AppendPositions(nil, p.lp, 2)
	case h.timed && h.mainlyGone():
		var it Iter
		for it.Start(h); it.Next(); {
			p.live = append(p.live, it.elem)
		}
	}
}

// Pick draws a random field; all fields are equally likely.
func (p *Picker) Pick(r *rng.Rand) {
	if p.at == nil {
		var e mem.Handle
		if p.live != nil {
			e = p.live[r.Intn(len(p.live))]
		} else {
			e = p.h.sample(r)
		}
		p.Field, p.Value = object.ElementName(e), object.ElementValue(e)
		return
	}
	f, next := listpack.At(p.lp, int(p.at[r.Intn(len(p.at))]))
	v, _ := listpack.At(p.lp, next)
	p.Field, p.Value = f.Bytes(p.digits[0][:]), v.Bytes(p.digits[1][:])
}

// sample returns a random element of the table that is not gone.
func (h *Hash) sample(r *rng.Rand) mem.Handle {
	for {
		if s, ok := h.table.Sample(r.Uint32(), r.Uint32()); ok {
			if e := s.Handle(); !h.timed || !h.isGone(object.ElementExpiry(e)) {
				return e
			}
		}
	}
}

// mainlyGone reports whether most elements of a timed hash with a table are gone. Then sample
// would need many tries to hit one that is not gone.
func (h *Hash) mainlyGone() bool { return h.Len() < h.Stored()/drawShare }

// Random returns a random field; all fields are equally likely. The bytes are borrowed, or
// written into scratch, which must have a capacity of 20 bytes. Len must not be 0. O(1), O(n)
// if the hash is packed or most of its fields are gone.
func (h *Hash) Random(r *rng.Rand, scratch []byte) []byte {
	if h.timed {
		return h.randomTimed(r, scratch)
	}
	if !h.pack {
		return object.ElementName(h.sample(r))
	}
	lp := object.Packed(h.rec)
	p, _ := listpack.Seek(lp, 2*r.Intn(listpack.Count(lp)/2))
	f, _ := listpack.At(lp, p)
	return f.Bytes(scratch)
}

// drawShare decides how Choose works. If the hash has at least drawShare times as many fields
// as are wanted, it draws random fields and drops repeated ones; otherwise it walks over all
// fields.
const drawShare = 3

// Choose calls take for count distinct random fields, 0 <= count <= Len, borrowed. All
// selections are equally likely. O(n), or O(count) if count is much smaller than n.
func (h *Hash) Choose(r *rng.Rand, count int, take func(field, value []byte)) {
	n := h.Len()
	if h.pack || count > n/drawShare || h.timed && h.mainlyGone() {
		var it Iter
		for it.Start(h); count > 0 && it.Next(); n-- {
			if r.Intn(n) < count {
				take(it.Field(), it.Value())
				count--
			}
		}
		return
	}
	for drawn := object.NewDrawn(count); count > 0; {
		if e := h.sample(r); drawn.Add(uint64(e)) {
			take(object.ElementName(e), object.ElementValue(e))
			count--
		}
	}
}

// Scan does one step of a scan over all fields, with the guarantees of [table.Table.Scan]: it
// calls fn for some fields, borrowed, and returns the cursor for the next step, 0 at the end. A
// packed hash is done in one step.
func (h *Hash) Scan(cursor uint64, fn func(field, value []byte)) (next uint64) {
	if !h.pack {
		return h.table.Scan(cursor, func(s table.Slot) {
			e := s.Handle()
			if h.timed && h.isGone(object.ElementExpiry(e)) {
				return
			}
			fn(object.ElementName(e), object.ElementValue(e))
		})
	}
	var it Iter
	for it.Start(h); it.Next(); {
		fn(it.Field(), it.Value())
	}
	return 0
}
