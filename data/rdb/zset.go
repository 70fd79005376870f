package rdb

import (
	"math"

	"kvorum/base/num"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/zset"
)

// zsetCodec is the codec of sorted sets.
type zsetCodec struct{}

func (zsetCodec) typeOf(f Form, rec mem.Handle) byte {
	if f.asListpack(rec, versionListpacks) {
		return typeZSetListpack
	}
	return typeZSet2
}

// digest adds, for each member, a digest of the member and its score.
func (zsetCodec) digest(d *Digest, rec mem.Handle) {
	var s zset.Set
	var digits [32]byte
	s.Open(rec)
	var at zset.Cursor
	for s.At(0, &at); at.Valid(); at.Next() {
		var e Digest
		e.Mix(at.Member())
		e.Mix(num.AppendGrisu(digits[:0], at.Score()))
		d.Add(e[:])
	}
}

func (zsetCodec) stage(f Form, dst []byte, rec mem.Handle) []byte {
	if f.typeOf(rec) == typeZSetListpack {
		return appendString(dst, object.PackedBytes(rec))
	}
	var s zset.Set
	s.Open(rec)
	dst = appendLenFrame(dst, s.Len())
	var c zset.Cursor
	for s.At(0, &c); c.Valid(); c.Next() {
		dst = f.part(appendScored(dst, c.Member(), c.Score()))
	}
	return dst
}

func appendScored(dst, member []byte, score float64) []byte {
	dst = appendString(dst, member)
	return appendWordFrame(dst, math.Float64bits(score))
}

func (b *Builder) buildZSet(in *input, to target, t byte) mem.Handle {
	n := in.count()
	if in.err != nil {
		return 0
	}
	rec := zset.New(to.arena, to.key, to.access)
	s := &b.views.zset
	s.Open(rec)
	if n > uint64(max(b.Limits.ZSet.Entries, 0)) {
		s.Unpack()
	}
	for ; n > 0; n-- {
		b.pause()
		b.name = append(b.name[:0], in.element()...)
		score := in.score(t)
		if in.err != nil {
			return rec
		}
		if s.Put(b.name, score, b.Limits.ZSet, &b.buf) != zset.Added {
			in.corrupt("Duplicate zset fields detected")
			return rec
		}
	}
	return rec
}

// score reads a score: 8 bytes for typeZSet2, else text.
func (in *input) score(t byte) (f float64) {
	if t == typeZSet2 {
		f = math.Float64frombits(in.uint64())
	} else {
		switch n := in.byte(); n {
		case scoreNaN:
			f = math.NaN()
		case scorePosInf:
			f = math.Inf(1)
		case scoreNegInf:
			f = math.Inf(-1)
		default:
			text := in.next(int(n))
			ok := false
			if f, ok = num.ParseFloatLoose(text); !ok {
				in.corrupt("Zset with the score %q", text)
			}
		}
	}
	if math.IsNaN(f) {
		in.corrupt("Zset with NAN score detected")
	}
	return f
}

var (
	zsetCommands       = rewriter{"ZADD", (*Commander).beginElements, 2, (*Commander).scored}
	packedZSetCommands = rewriter{"ZADD", (*Commander).wholePacked, 0, nil}
)

func (c *Commander) scored() {
	member := c.in.bytes()
	score := math.Float64frombits(uint64(wordAt(c.in.bytes(), 0)))
	c.word(num.AppendFloat17(c.digits[0][:0], score))
	c.word(member)
	c.item()
}
