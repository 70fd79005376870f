package object

import (
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
)

// A timed hash is a hash in which some field has, or once had, a TTL. It needs more memory than
// another hash, in its root block and in the elements of fields with an expiry time.
//
//	packed:  | timer 8 | listpack of (field, value, expiry) |
//	table:   | table | tree | timer 8 |
//
// The triples of the listpack are ordered by expiry time; fields without a TTL (expiry 0) come last.
// Redis packs and saves them in the same order. The tree holds the elements with an expiry time,
// ordered by expiry time and then by field, in the same layout as the tree of a sorted set. So expired
// fields are found without looking at the others. The timer word tells which timer in the
// expiry wheel of the keyspace belongs to the hash:
//
//	bits 0-55: expiry time that the timer stands for, in Unix milliseconds; 0: no timer
//	bits 56-63: low bits of the tick of the timer
//
// A hash stays timed when its last TTL is gone, as in Redis.

const (
	timedHead  = 8                       // bytes before the listpack: the timer word
	timedAt    = OrderedSize             // offset of the timer word in the root block of a table
	timedFirst = timedHead + packedFirst // size of the first root block of a packed timed hash

	// TimedSize is the size of the root block of a timed hash that is a table.
	TimedSize = OrderedSize + 8
	// TimedStride is the number of listpack entries for each field of a timed hash.
	TimedStride = 3
)

// Timed reports whether the record is a timed hash.
func (d Header) Timed() bool {
	enc := d.Encoding()
	return enc == EncListpackEx || enc == EncHashtableEx
}

// HasFieldTimer reports whether the record may have a field timer: it is a timed hash, or a stream,
// for which the requests of idempotent producers are the fields that expire.
func (d Header) HasFieldTimer() bool { return d.Timed() || d.Encoding() == EncStream }

// PackedTimed is Packed for a timed hash: it returns the listpack of triples.
func PackedTimed(h mem.Handle) []byte {
	root := Root(h)
	return listpack.Open(mem.View(root, mem.BlockSize(root))[timedHead:])
}

// SpliceTimed is SplicePacked for a timed hash.
func SpliceTimed(a *mem.Arena, h mem.Handle, lp []byte, from, to int, entries []byte, change int) []byte {
	return splice(a, h, lp, from, to, entries, change, timedHead)
}

// NewTimedPack makes the root block of an empty packed timed hash, with room for a listpack of size
// bytes. It returns the block and the empty listpack in it.
func NewTimedPack(a *mem.Arena, size int) (root mem.Handle, lp []byte) {
	root = a.Alloc(max(timedHead+size, timedFirst), mem.KindNode)
	mem.Store64(root, 0, 0)
	return root, listpack.New(mem.View(root, mem.BlockSize(root))[timedHead:])
}

// NewPackedTimed is NewPacked for a timed hash. lp must hold its triples in order of their expiry
// times. The hash has no timer in the wheel yet.
func NewPackedTimed(a *mem.Arena, key, lp []byte, access uint32) mem.Handle {
	root, _ := NewTimedPack(a, len(lp))
	copy(mem.View(root, timedHead+len(lp))[timedHead:], lp)
	return NewRecord(a, Hash, EncListpackEx, key, root, access)
}

// timerAt returns the offset of the timer word in the root block of a record with HasFieldTimer.
func timerAt(enc Encoding) int {
	switch enc {
	case EncListpackEx:
		return 0
	case EncStream:
		return streamTimerAt
	}
	return timedAt
}

// FieldTimer returns the expiry time that the timer of a record with HasFieldTimer stands for, in Unix
// milliseconds, and the stamp of this timer. expiry is 0 if there is no timer.
func FieldTimer(h mem.Handle) (expiry int64, stamp uint8) {
	w := mem.Load64(Root(h), timerAt(Load(h).Encoding()))
	return int64(w & ExpiryMax), uint8(w >> expiryBits)
}

// SetFieldTimer stores what FieldTimer returns. expiry is 0 if there is no timer.
func SetFieldTimer(h mem.Handle, expiry int64, stamp uint8) {
	mem.Store64(Root(h), timerAt(Load(h).Encoding()), uint64(expiry)|uint64(stamp)<<expiryBits)
}

// NextFieldExpiry returns the earliest expiry time of a field of a record with HasFieldTimer, in Unix
// milliseconds, or -1 if no field has a TTL. O(log n).
func NextFieldExpiry(h mem.Handle) int64 {
	if Load(h).Encoding() == EncStream {
		return nextRequestExpiry(Root(h))
	}
	if Load(h).Encoding() == EncListpackEx {
		lp := PackedTimed(h)
		p := listpack.HeaderSize
		if p == listpack.End(lp) {
			return -1
		}
		v, _ := listpack.At(lp, listpack.Next(lp, listpack.Next(lp, p)))
		if v.Int == 0 {
			return -1
		}
		return v.Int
	}
	order := LoadOrder(Root(h))
	c := order.First()
	if !c.Valid() {
		return -1
	}
	return int64(c.Entry().A)
}

// NewTimedField makes an element of a hash with an expiry time, in Unix milliseconds.
func NewTimedField(a *mem.Arena, name, value []byte, expiry int64) mem.Handle {
	h := newField(a, elemExpiry, name, value)
	mem.Store64(h, elemHead, uint64(expiry))
	return h
}

// ElementExpiry returns the expiry time of an element of a hash, 0 if it has none.
func ElementExpiry(h mem.Handle) int64 {
	if mem.Load8(h, 0)&elemExpiry == 0 {
		return 0
	}
	return int64(mem.Load64(h, elemHead))
}

// SetElementExpiry changes the expiry time of an element, which must have one.
func SetElementExpiry(h mem.Handle, expiry int64) { mem.Store64(h, elemHead, uint64(expiry)) }

// orderWord returns the first word that the entry of an element has in a tree: it follows from the
// score or is the expiry time. ok is false for an element that has neither and so is in no tree.
func orderWord(h mem.Handle) (word uint64, ok bool) {
	switch head := mem.Load8(h, 0); {
	case head&elemScore != 0:
		return ScoreWord(ElementScore(h)), true
	case head&elemExpiry != 0:
		return mem.Load64(h, elemHead), true
	}
	return 0, false
}

// timedPack is the structure of a packed timed hash.
type timedPack struct{ packedValue }

// copy makes a copy that has no timer in the wheel yet.
func (timedPack) copy(a *mem.Arena, root mem.Handle, _ func()) mem.Handle {
	to := copyBlock(a, root)
	mem.Store64(to, 0, 0)
	return to
}
