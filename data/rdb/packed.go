package rdb

import (
	"encoding/binary"

	"kvorum/base/num"
	"kvorum/data/ds/intset"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/hash"
	"kvorum/data/object/zset"
)

// packedMax is the largest size in bytes of a packed value, and of an element of a list.
const packedMax = 1<<32 - 64

// packed is a listpack that is being built from elements or was copied from the input.
type packed struct {
	b       []byte
	n       int  // number of its entries
	longest int  // bytes of the longest entry as a string
	wrong   bool // the listpack in the input had a wrong count of entries in its header

	ambiguous bool // widen has met an ambiguous entry; reset does not clear this
}

// widen returns a listpack from the input, which is still to be validated, with its ambiguous entries in the form that values have
// in memory. It returns nil if the listpack becomes too large.
func (p *packed) widen(lp []byte) []byte {
	lp, found := listpack.Widen(nil, lp)
	p.ambiguous = p.ambiguous || found
	if len(lp) > packedMax {
		return nil
	}
	return lp
}

func (p *packed) reset() {
	p.b, p.n, p.longest, p.wrong = append(p.b[:0], make([]byte, listpack.HeaderSize)...), 0, 0, false
}

func (p *packed) add(v listpack.Value) {
	p.b = listpack.AppendEntry(p.b, v)
	p.n++
	p.longest = max(p.longest, v.Len())
}

// done returns the finished listpack, borrowed until the next reset.
func (p *packed) done() []byte {
	const endMark, countUnknown = 0xff, 1<<16 - 1
	p.b = append(p.b, endMark)
	binary.LittleEndian.PutUint32(p.b, uint32(len(p.b)))
	binary.LittleEndian.PutUint16(p.b[4:], uint16(min(p.n, countUnknown)))
	return p.b
}

// fromListpack copies the entries of a listpack from the input, each in its shortest form. It
// reports whether lp is a valid listpack.
func (p *packed) fromListpack(lp []byte) bool {
	p.reset()
	lp = p.widen(lp)
	n, longest, shortest, ok := listpack.Inspect(lp)
	if !ok {
		return false
	}
	p.wrong = !listpack.CountRight(lp, n)
	if shortest {
		p.b, p.n, p.longest = append(p.b, lp[listpack.HeaderSize:listpack.End(lp)]...), n, longest
		return true
	}
	for at := listpack.HeaderSize; at < listpack.End(lp); {
		v, next := listpack.At(lp, at)
		if v.Str != nil {
			v = listpack.Of(v.Str)
		}
		p.add(v)
		at = next
	}
	return true
}

// buildPacked makes a hash, a set or a sorted set from any packed encoding.
func (b *Builder) buildPacked(in *input, to target, t byte) mem.Handle {
	s := in.element()
	if in.err != nil {
		return 0
	}
	form := &packedForms[t]
	if !form.read(&b.pack, s) || b.pack.n%form.step != 0 {
		in.corrupt("%s", form.failure)
		return 0
	}
	b.mendCount()
	if b.pack.n == 0 {
		in.err = ErrEmpty
		return 0
	}
	lp := b.pack.done()
	switch {
	case len(lp) <= packedMax && b.names.distinct(lp, form.step):
	case form.of == object.Hash && b.pack.n/2 > b.Limits.Hash.Entries:
		in.corrupt("Hash listpack with dup elements")
		return 0
	default:
		in.corrupt("%s", form.failure)
		return 0
	}
	switch {
	case form.step == object.TimedStride:
		return b.packedTimed(in, lp, to)
	case form.of == object.Hash:
		return b.packedHash(lp, to, t)
	case form.of == object.Set && form.step > 1:
		return b.packedWithoutExpiry(in, lp, to)
	case form.of == object.Set:
		return b.packedSet(lp, to)
	}
	return b.packedZSet(in, lp, to)
}

// buildPackedExpiry is buildPacked for a listpack with expiry times.
func (b *Builder) buildPackedExpiry(in *input, to target, t byte) mem.Handle {
	in.uint64() // when the next element expires; the listpack contains this too
	return b.buildPacked(in, to, t)
}

// mendCount records in Mended that the listpack that was just read had a wrong count of entries in
// its header. Redis ignores this count when it loads a file.
func (b *Builder) mendCount() {
	if b.pack.wrong {
		b.mend("a listpack had a wrong count, it has %d entries", b.pack.n)
	}
}

// packedForms describes the packed encodings, by RDB type.
var packedForms = [...]struct {
	of      object.Type
	step    int // number of entries that form one element: field and value, for example
	read    func(*packed, []byte) bool
	failure string
}{
	typeZipmap:       {object.Hash, 2, (*packed).fromZipmap, "Zipmap integrity check failed."},
	typeHashZiplist:  {object.Hash, 2, (*packed).fromZiplist, "Hash ziplist integrity check failed."},
	typeHashListpack: {object.Hash, 2, (*packed).fromListpack, "Hash listpack integrity check failed."},
	typeZSetZiplist:  {object.ZSet, 2, (*packed).fromZiplist, "Zset ziplist integrity check failed."},
	typeZSetListpack: {object.ZSet, 2, (*packed).fromListpack, "Zset listpack integrity check failed."},
	typeSetListpack:  {object.Set, 1, (*packed).fromListpack, "Set listpack integrity check failed."},

	typeHashPackExpiryOld: {object.Hash, object.TimedStride, (*packed).fromListpack, "Hash listpack integrity check failed."},
	typeHashPackExpiry:    {object.Hash, object.TimedStride, (*packed).fromListpack, "Hash listpack integrity check failed."},
	typeSetPackExpiry:     {object.Set, 2, (*packed).fromListpack, "Set listpack integrity check failed."},
}

func (b *Builder) packedHash(lp []byte, to target, t byte) mem.Handle {
	rec := object.NewPacked(to.arena, object.Hash, object.EncListpack, to.key, lp, to.access)
	lim := b.Limits.Hash
	if b.pack.n/2 > lim.Entries || t == typeZipmap && b.pack.longest > lim.Value {
		h := hash.Open(rec)
		h.Unpack()
	}
	return rec
}

func (b *Builder) packedSet(lp []byte, to target) mem.Handle {
	rec := object.NewPacked(to.arena, object.Set, object.EncListpack, to.key, lp, to.access)
	if b.pack.n > b.Limits.Set.Entries {
		b.views.set.Open(rec)
		b.views.set.Unpack()
	}
	return rec
}

// packedZSet makes a sorted set of a listpack. It uses the listpack unchanged if the scores are
// valid and in order, else it adds the members one by one.
func (b *Builder) packedZSet(in *input, lp []byte, to target) mem.Handle {
	ordered := true
	var before float64
	var last, name []byte
	var digits [2][24]byte
	for p, i := listpack.HeaderSize, 0; p < listpack.End(lp); i++ {
		v, at := listpack.At(lp, p)
		score, next, ok := scoreAt(lp, at)
		if !ok {
			in.corrupt("Zset with NAN score detected")
			return 0
		}
		name = v.Bytes(digits[i&1][:])
		if i > 0 && (score < before || score == before && string(name) <= string(last)) {
			ordered = false
		}
		before, last, p = score, name, next
	}
	if !ordered {
		return b.sortedZSet(lp, to)
	}
	rec := object.NewPacked(to.arena, object.ZSet, object.EncListpack, to.key, lp, to.access)
	if b.pack.n/2 > b.Limits.ZSet.Entries {
		b.views.zset.Open(rec)
		b.views.zset.Unpack()
	}
	return rec
}

func scoreAt(lp []byte, p int) (score float64, next int, ok bool) {
	v, next := listpack.At(lp, p)
	if v.Str == nil {
		return float64(v.Int), next, true
	}
	score, ok = num.ParseFloat(v.Str)
	return score, next, ok
}

func (b *Builder) sortedZSet(lp []byte, to target) mem.Handle {
	rec := zset.New(to.arena, to.key, to.access)
	s := &b.views.zset
	s.Open(rec)
	var digits [24]byte
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		v, at := listpack.At(lp, p)
		score, next, _ := scoreAt(lp, at)
		s.Put(v.Bytes(digits[:]), score, b.Limits.ZSet, &b.buf)
		p = next
	}
	return rec
}

func (b *Builder) buildIntset(in *input, to target, _ byte) mem.Handle {
	s := in.element()
	if in.err != nil {
		return 0
	}
	if !intset.Validate(s, false) {
		in.corrupt("Intset integrity check failed.")
		return 0
	}
	rec := object.NewPacked(to.arena, object.Set, object.EncIntset, to.key, s, to.access)
	if intset.Len(s) > b.Limits.Set.Integers {
		b.views.set.Open(rec)
		b.views.set.Unpack()
	}
	return rec
}

// nameTable finds equal elements in a listpack.
type nameTable struct {
	slots []uint32 // hash table with open addressing: positions in the listpack, 0 if the slot is empty
}

// pairsMax is the number of elements up to which every pair is compared, without a hash table.
const pairsMax = 8

// distinct reports whether the names in a listpack are all different. Every step'th entry is a
// name. The entries are in their shortest form, so equal names have equal bytes.
func (ns *nameTable) distinct(lp []byte, step int) bool {
	n := listpack.Count(lp) / step
	if n <= pairsMax {
		return distinctFew(lp, step)
	}
	size := 1
	for size < 2*n {
		size *= 2
	}
	if cap(ns.slots) < size {
		ns.slots = make([]uint32, size)
	}
	ns.slots = ns.slots[:size]
	clear(ns.slots)
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		next := listpack.Next(lp, p)
		entry := lp[p:next]
		for i := object.NameHash(entry) & uint64(size-1); ; i = (i + 1) & uint64(size-1) {
			at := ns.slots[i]
			if at == 0 {
				ns.slots[i] = uint32(p)
				break
			}
			if string(lp[at:listpack.Next(lp, int(at))]) == string(entry) {
				return false
			}
		}
		p = skipEntries(lp, next, step-1)
	}
	return true
}

// skipEntries returns the position n entries behind p.
func skipEntries(lp []byte, p, n int) int {
	for range n {
		p = listpack.Next(lp, p)
	}
	return p
}

// distinctFew is distinct for at most pairsMax names.
func distinctFew(lp []byte, step int) bool {
	var places [pairsMax]int
	var marks [pairsMax]uint32 // the size and the last two bytes of each name, in which most names differ
	for p, n := listpack.HeaderSize, 0; p < listpack.End(lp); n++ {
		next := listpack.Next(lp, p)
		places[n], marks[n] = p, uint32(next-p)<<16|uint32(lp[max(next-3, p)])<<8|uint32(lp[next-2])
		for i, mark := range marks[:n] {
			if mark == marks[n] && string(lp[places[i]:listpack.Next(lp, places[i])]) == string(lp[p:next]) {
				return false
			}
		}
		p = skipEntries(lp, next, step-1)
	}
	return true
}
