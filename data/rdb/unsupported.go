package rdb

import (
	"errors"
	"fmt"

	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/set"
)

// Newer servers have types that kvorum does not have. The scanner finds the end of such a value,
// so that all other keys can be read; a builder refuses it with an error that names the type.
//
// COMPAT: newer-files: many users come from newer servers, and most of their keys have types that
// kvorum has.

// source tells where a value comes from.
type source struct {
	version int    // RDB version of the file or payload
	writer  string // version of the server that wrote the file, "" if unknown
}

func (s *source) String() string {
	if s.writer == "" {
		return fmt.Sprintf("RDB version %d", s.version)
	}
	return fmt.Sprintf("RDB version %d, written by version %s", s.version, s.writer)
}

// lacksType returns the error for a value of a type that kvorum does not have.
func (s *source) lacksType(what string) error {
	return newProblem(ErrType, "kvorum has no %s (%s)", what, s)
}

// lacking names the types that kvorum does not have.
var lacking = map[byte]string{
	typeArray: "arrays", typeBitmap: "native bitmaps", typeRate: "rate limiters (GCRA)", typePathHash: "path hashes",
}

// moduleTypes names what well-known modules store, by the names of their types.
var moduleTypes = map[string]string{
	"ReJSON-RL": "JSON", "vectorset": "vector set", "TSDB-TYPE": "time series",
	"MBbloom--": "Bloom filter", "bloomfltr": "Bloom filter", "MBbloomCF": "cuckoo filter",
	"CMSk-TYPE": "count-min sketch", "TopK-TYPE": "top-k", "TDIS-TYPE": "t-digest",
}

// lacksModule returns the error for a value of a module, whose type has the number id.
func (s *source) lacksModule(id uint64) error {
	name := string(moduleName(id))
	what := fmt.Sprintf("version %d of its form", id&moduleVersion)
	if known := moduleTypes[name]; known != "" {
		what = known + ", " + what
	}
	return newProblem(ErrType, "The RDB file contains module data I can't load: no matching module type '%s' (%s; %s)", name, what, s)
}

// Lacks returns the error of a builder if kvorum does not have the type of the item's value, else
// nil.
func (it *Item) Lacks() error {
	switch {
	case it.Type == typeModule && moduleOf(it.module) == nil:
		return it.from.lacksModule(it.module)
	case it.Type == typeSetExpiry, it.Type == typeSetPackExpiry, lacking[it.Type] != "":
	default:
		return nil
	}
	var in input
	in.setBytes(it.Value, it.start)
	b := Builder{from: it.from, Limits: DefaultLimits()}
	a := mem.NewArena()
	defer a.Close()
	formats[it.Type].build(&b, &in, target{arena: a}, it.Type)
	if errors.Is(in.err, ErrType) {
		return in.err
	}
	return nil
}

// skipLacking skips a value of a type that kvorum does not have. It is a format.skip.
func (in *input) skipLacking(t byte, limit int64) (whole bool) {
	switch t {
	case typeRate:
		in.length()
		return true
	case typeBitmap:
		in.length() // size that the bitmap would have as a string
		in.skipString()
		return true
	case typeArray:
		return in.skipArray(limit)
	}
	for paths := in.length(); paths > 0 && in.err == nil; paths-- {
		in.skipString()
		for fields := in.length(); fields > 0 && in.err == nil; fields-- {
			if in.at() > limit {
				return false
			}
			in.skipString()
			in.skipString()
		}
	}
	return true
}

// Kinds of elements in an array.
const (
	arrayString = 0
	arrayInt    = 1
	arrayDouble = 2
	arrayShort  = 3 // a short string
)

func (in *input) skipArray(limit int64) (whole bool) {
	n := in.length()
	if in.length() != 0 {
		in.length() // where the next element goes
	}
	for ; n > 0 && in.err == nil; n-- {
		if in.at() > limit {
			return false
		}
		in.length() // index
		switch kind := in.length(); kind {
		case arrayString, arrayShort:
			in.skipString()
		case arrayInt, arrayDouble:
			in.next(wordSize)
		default:
			in.corrupt("an element of an array of the kind %d", kind)
		}
	}
	return true
}

// refuseExpiry refuses the expiry time of a member of a set; 0 is none.
func (b *Builder) refuseExpiry(in *input, expiry uint64) {
	if expiry != 0 && in.err == nil {
		in.err = b.from.lacksType("TTLs of members of sets")
	}
}

// packedWithoutExpiry makes a set of a listpack of pairs: member, expiry time.
func (b *Builder) packedWithoutExpiry(in *input, lp []byte, to target) mem.Handle {
	rec := set.NewAs(to.arena, to.key, object.EncIntset, to.access)
	s := &b.views.set
	s.Open(rec)
	var digits [24]byte
	for p := listpack.HeaderSize; p < listpack.End(lp) && in.err == nil; {
		member, at := listpack.At(lp, p)
		expiry, next := listpack.At(lp, at)
		b.refuseExpiry(in, uint64(expiry.Int)|uint64(len(expiry.Str)))
		s.Add(member.Bytes(digits[:]), b.Limits.Set, &b.buf)
		p = next
	}
	return rec
}
