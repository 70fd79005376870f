package rdb

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/hash"
	"kvorum/data/object/list"
	"kvorum/data/object/set"
	"kvorum/data/object/zset"
)

// Limits say up to which sizes collections stay packed.
type Limits struct {
	Hash hash.Limits
	List list.Limits
	Set  set.Limits
	ZSet zset.Limits
}

// DefaultLimits returns the limits of the default configuration.
func DefaultLimits() Limits {
	return Limits{
		Hash: hash.Limits{Entries: 512, Value: 64}, List: list.LimitsOf(-2),
		Set: set.Limits{Integers: 512, Entries: 128, Value: 64}, ZSet: zset.Limits{Entries: 128, Value: 64},
	}
}

// Access says how to set the access fields of keys that are read.
type Access struct {
	Fresh uint32 // access field of a new key
	LFU   bool   // access fields contain counters, not times
	NowMs int64  // Unix time
}

// Of returns the access field of a key that was read.
func (a *Access) Of(it *Item) uint32 { return accessOf(a.Fresh, a.LFU, it.Freq, it.Idle, a.NowMs) }

// ErrEmpty means that a value has no elements. Old servers sometimes wrote such keys.
var ErrEmpty = errors.New("empty")

// Builder makes records of values in RDB data. It belongs to one goroutine at a time.
type Builder struct {
	Limits Limits
	NowMs  int64 // Unix time, for the last activity of a stream's consumers
	// Pause is called between two elements or nodes of a value, if it is not nil.
	Pause func()
	// Mended says which counts in the last value were wrong, and what they are now; it is "" if all
	// were right. Some faulty server versions wrote wrong counts beside correct elements.
	Mended string

	in      input
	from    *source // data from which the present value is read
	payload source  // what from points to while a payload is read
	pack    packed  // scratch
	fields  packed  // scratch for names of fields
	buf     []byte  // scratch of the views
	name    []byte  // copy of an element's name while the next string is read
	names   nameTable
	views   views
	json    jsonScratch
}

// Ambiguous reports whether the input of the last value had a listpack that only older or only newer servers read (listpack.Ambiguous).
func (b *Builder) Ambiguous() bool { return b.pack.ambiguous }

// mend adds a sentence to Mended, which has a limited length.
func (b *Builder) mend(format string, args ...any) {
	const mendedMax = 200
	if b.Mended != "" {
		if len(b.Mended) > mendedMax {
			return
		}
		b.Mended += "; "
	}
	b.Mended += fmt.Sprintf(format, args...)
}

// pause calls Pause if it is set.
//
//kvorum:inline
func (b *Builder) pause() {
	if b.Pause != nil {
		b.Pause()
	}
}

// views holds reusable views of records.
type views struct {
	list list.List
	set  set.Set
	zset zset.Set
}

// target says where and how a record is to be made.
type target struct {
	arena  *mem.Arena
	key    []byte
	access uint32
	expiry bool // a string gets room for a time of expiry
}

// Build makes the record of an item in an arena. The record is in no table yet and has no TTL yet.
// After an error nothing stays allocated. The error is ErrEmpty if the value has no elements.
func (b *Builder) Build(a *mem.Arena, it *Item, access uint32) (mem.Handle, error) {
	b.in.setBytes(it.Value, it.start)
	b.from = it.from
	return b.record(&b.in, target{a, it.Key, access, it.Expiry >= 0}, it.Type, false)
}

// BuildLarge is Build for a large item (Item.Large), whose value it reads from the scanner s.
func (b *Builder) BuildLarge(s *Scanner, a *mem.Arena, it *Item, access uint32) (mem.Handle, error) {
	s.pending = false
	b.from = it.from
	return b.record(s.in, target{a, it.Key, access, it.Expiry >= 0}, it.Type, false)
}

// PassLarge skips the value of a large item; it does nothing for another one. It also works after
// BuildLarge failed in the middle of the value: it then goes back in the source, which must be an
// io.Seeker.
func (s *Scanner) PassLarge(it *Item) error {
	if !it.Large() {
		return nil
	}
	s.pending = false
	if s.in.at() != it.start || s.in.err != nil {
		if failed := s.in.err; !s.in.seekBack(it.start) {
			s.in.err = cmp.Or(failed, errCannotSeek)
			return s.fail()
		}
	}
	formats[it.Type].skip(s.in, it.Type, math.MaxInt64)
	if s.in.err != nil {
		return s.fail()
	}
	return nil
}

// errCannotSeek means that a value must be read again but its source cannot seek.
var errCannotSeek = newProblem(ErrCorrupt, "the value cannot be read again to find its end")

// record makes the record of the value of type t that is next in the input. whole says that nothing
// may follow the value.
func (b *Builder) record(in *input, to target, t byte, whole bool) (rec mem.Handle, err error) {
	b.Mended, b.pack.ambiguous = "", false
	if in.err == nil {
		rec = formats[t].build(b, in, to, t)
	}
	if whole && in.err == nil && in.r != len(in.buf) {
		in.corrupt("%d bytes after the value", len(in.buf)-in.r)
	}
	if in.err == nil {
		return rec, nil
	}
	for rec != 0 && !object.FreeSome(rec, freeStep) {
		b.pause()
	}
	if errors.Is(in.err, ErrEmpty) {
		in.err = nil // the next key can still be read
		return 0, ErrEmpty
	}
	return 0, fmt.Errorf("key %q at byte %d: %w", to.key, in.at(), in.err)
}

// freeStep is how many buckets of a rejected value are freed at once.
const freeStep = 64

// refuse sets the error for a value that cannot be built, whatever its bytes are.
func (b *Builder) refuse(in *input, _ target, t byte) mem.Handle {
	switch what := lacking[t]; {
	case in.err != nil:
	case what != "":
		in.err = b.from.lacksType(what)
	default:
		in.err = unknownType(t)
	}
	return 0
}

// count reads the number of elements of a value; 0 is the error ErrEmpty.
func (in *input) count() uint64 {
	n := in.length()
	if n == 0 && in.err == nil {
		in.err = ErrEmpty
	}
	return n
}

func (b *Builder) refuseEmpty(in *input, n int) {
	if n == 0 && in.err == nil {
		in.err = ErrEmpty
	}
}
