package keycmd

import (
	"bytes"
	"encoding/binary"
	"math"

	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/data/object/list"
	"kvorum/data/object/set"
	"kvorum/data/object/zset"
	"kvorum/resp"
)

// sorter is one SORT. It copies the elements of the source, and the weights by which they are
// compared, into blocks of text. Items refer to them without pointers, so the source need not stay
// locked, and the garbage collector has nothing to follow:
//
//	text  | elem 0 | elem 1 | ... | elem 900 |   | elem 901 | ... | weight 0 | weight 1 | ...
//	        block 0                                block 1
//	items { elem, weight: place and length; key }
//
// A place is the number of a block and an offset in the block. Blocks are never copied to grow: Go
// cannot interrupt the copying of many megabytes, and other clients would wait for its end.
//
// I1: places of elements ascend in the order of the source. They decide between items of equal
// weight, so that the order is the same on every server with the same data.
type sorter struct {
	sortOptions
	ks  *keyspace.Keyspace
	db  *keyspace.DB
	now int64

	kind  object.Type
	text  [][]byte // blocks of elements and weights
	items []sortItem
	from  int // result: items[from:to]
	to    int
	nul   bool // an element or a weight has a zero byte
	view  sortView
	step  func() // called between elements if others can run meanwhile; else nil
	ended bool   // the client has left: the rest of the work is skipped
}

type sortItem struct {
	elem      int64 // place of the element in text
	weight    int64 // place in text of the element's weight: what BY names for it
	elemLen   int32
	weightLen int32  // -1: the element has no weight, since the key or field that BY names is absent
	key       uint64 // decides most comparisons: the ScoreWord of a number, or the first bytes of a text
}

// forget drops the elements.
func (s *sorter) forget() {
	if len(s.text) > 0 {
		s.text = append(s.text[:0], s.text[0][:0])
	}
	s.items = s.items[:0]
}

const (
	// Blocks of text have 1 MiB, with two exceptions: the first one begins small and is copied to
	// grow, and a text that is longer has a block of its own.
	textBlockShift = 20
	textBlock      = 1 << textBlockShift
	textFirst      = 4 << 10
)

// keepText copies a text into the blocks and returns its place.
func (s *sorter) keepText(b []byte) (place int64) {
	last := len(s.text) - 1
	if last < 0 || last > 0 && cap(s.text[last])-len(s.text[last]) < len(b) || len(s.text[last])+len(b) >= textBlock {
		size := textBlock
		if last < 0 {
			size = textFirst
		}
		s.text = append(s.text, make([]byte, 0, max(size, len(b))))
		last++
	}
	place = int64(last)<<textBlockShift | int64(len(s.text[last]))
	s.text[last] = append(s.text[last], b...)
	return place
}

// textAt returns the n bytes of text at a place.
func (s *sorter) textAt(place int64, n int32) []byte {
	return s.text[place>>textBlockShift][place&(textBlock-1):][:n:n]
}

func (s *sorter) element(i int) []byte { return s.elementOf(&s.items[i]) }

func (s *sorter) elementOf(it *sortItem) []byte { return s.textAt(it.elem, it.elemLen) }

func (s *sorter) weightOf(it *sortItem) []byte { return s.textAt(it.weight, it.weightLen) }

func (s *sorter) add(elem []byte) {
	s.nul = s.nul || s.alpha && bytes.IndexByte(elem, 0) >= 0
	s.items = append(s.items, sortItem{elem: s.keepText(elem), elemLen: int32(len(elem)), weightLen: -1})
}

// sortView is the view of a source, valid while the source's shard is locked.
type sortView struct {
	kind object.Type
	list list.List
	set  set.Set
	zset zset.Set
	buf  []byte
}

func (v *sortView) open(e keyspace.Entry) {
	v.kind = e.Type()
	switch v.kind {
	case object.List:
		v.list.Open(e.Rec, list.Limits{}, &v.buf)
	case object.Set:
		v.set.Open(e.Rec)
	default:
		v.zset.Open(e.Rec)
	}
}

func (v *sortView) len() int {
	switch v.kind {
	case object.List:
		return v.list.Len()
	case object.Set:
		return v.set.Len()
	}
	return v.zset.Len()
}

// loadAll copies the elements of the source.
func (s *sorter) loadAll(e keyspace.Entry) {
	s.begin(e)
	for at := 0; at >= 0; s.rest() {
		at = s.loadSome(e, at, loadSlice)
	}
}

func (s *sorter) rest() {
	if s.step != nil {
		s.step()
	}
}

// begin prepares for copying a source: it decides which elements are needed, and which range of the
// result LIMIT wants.
func (s *sorter) begin(e keyspace.Entry) {
	s.forget()
	s.view.open(e)
	s.kind = s.view.kind
	if s.unsorted && s.kind == object.Set && (s.store > 0 || s.inScript) {
		// The stored order must not depend on the order of elements in a table.
		s.unsorted, s.alpha, s.by = false, true, nil
	}
	s.from, s.to = s.window(s.view.len())
	n := s.view.len()
	if s.unsorted && s.kind != object.Set {
		n = s.to - s.from
	}
	if cap(s.items) < n {
		s.items = make([]sortItem, 0, n) // slices.Grow would clear all of it at once, which Go cannot interrupt
	}
}

// loadSome copies about count elements, beginning at place at, and returns the place to go on at,
// -1 at the end. The source has not changed since begin.
func (s *sorter) loadSome(e keyspace.Entry, at, count int) (next int) {
	v := &s.view
	v.open(e)
	if v.kind == object.Set {
		for parts := v.set.Parts(); at < parts; at++ {
			if count <= 0 {
				return at
			}
			before := len(s.items)
			v.set.Part(at, s.add)
			count -= len(s.items) - before + 1
		}
		return -1
	}
	end := v.len()
	if s.unsorted {
		at, end = max(at, s.from), s.to
	}
	n := min(count, end-at)
	if n <= 0 {
		return -1
	}
	if v.kind == object.List {
		s.loadList(at, n)
	} else {
		s.loadZSet(at, n)
	}
	if at+n < end {
		return at + n
	}
	return -1
}

// loadList copies n elements from place at on. With DESC, and no sorting, places count from the end
// of the list.
func (s *sorter) loadList(at, n int) {
	var c list.Cursor
	var digits [20]byte
	l := &s.view.list
	if s.unsorted && s.desc {
		for l.At(l.Len()-at, &c); n > 0; n-- {
			c.Prev()
			s.add(c.Value().Bytes(digits[:]))
		}
		return
	}
	for l.At(at, &c); n > 0; n-- {
		s.add(c.Take().Bytes(digits[:]))
	}
}

func (s *sorter) loadZSet(at, n int) {
	var c zset.Cursor
	z := &s.view.zset
	back := s.unsorted && s.desc
	if back {
		at = z.Len() - 1 - at
	}
	for z.At(at, &c); n > 0; n-- {
		s.add(c.Member())
		c.Step(back)
	}
}

// lookup finds the string that a pattern names for an element: borrowed until the next call.
type lookup interface {
	find(p *sortPattern, elem []byte) (value []byte, ok bool)
	// pause is called when no look-ups will follow for a while.
	pause()
}

// arrange sorts the items and leaves the result in items[from:to]. It returns false if a weight
// that must be a number is none. If the client has left, the order is undefined.
func (s *sorter) arrange(l lookup) (ok bool) {
	if s.unsorted {
		if s.kind != object.Set { // only the wanted range was copied
			s.from, s.to = 0, len(s.items)
		}
		return true
	}
	ok = true
	for i := 0; i < len(s.items) && !s.ended; i++ {
		ok = s.weigh(&s.items[i], l) && ok
		s.rest()
	}
	l.pause()
	if ok && !s.ended {
		s.sort(s.items)
	}
	return ok
}

// weigh finds the weight of an item: its number or text to compare.
func (s *sorter) weigh(it *sortItem, l lookup) (ok bool) {
	value := s.elementOf(it)
	if s.by != nil {
		if value, ok = l.find(s.by, value); !ok {
			if !s.alpha { // without a weight it counts as 0, and comes before all texts
				it.key = object.ScoreWord(0)
			}
			return true
		}
	}
	if !s.alpha {
		score, ok := scoreOf(value, s.propagated)
		it.key = object.ScoreWord(score)
		return ok
	}
	if s.by != nil {
		s.nul = s.nul || bytes.IndexByte(value, 0) >= 0
		it.weight, it.weightLen = s.keepText(value), int32(len(value))
	}
	var first [8]byte
	copy(first[:], s.compared(value))
	it.key = binary.BigEndian.Uint64(first[:])
	return true
}

// smallestNormal is the smallest number that strtod reads without an error.
const smallestNormal = 0x1p-1022

// scoreOf reads a number as strtod does: text behind a zero byte does not matter, and an empty text
// is 0. subnormal allows numbers below smallestNormal, as Redis 8 and Valkey do.
//
// COMPAT: sort-errno: an earlier number out of range does not make this one an error.
func scoreOf(text []byte, subnormal bool) (score float64, ok bool) {
	if n, ok := num.ParseInt64(text); ok {
		return float64(n), true
	}
	text = ascii.CString(text)
	if len(text) == 0 {
		return 0, true
	}
	for len(text) > 0 && (text[0] == ' ' || text[0] >= '\t' && text[0] <= '\r') {
		text = text[1:]
	}
	score, ok = num.ParseFloat(text)
	if !subnormal && score != 0 && math.Abs(score) < smallestNormal {
		return 0, false
	}
	return score, ok
}

// size returns the number of elements of the result.
func (s *sorter) size() int { return (s.to - s.from) * max(len(s.gets), 1) }

// each calls fn for the elements of the result in order, until fn returns false. found is false for
// a GET that has found nothing.
func (s *sorter) each(l lookup, fn func(value []byte, found bool) (more bool)) {
	for i, more := s.from, true; i < s.to && more; i++ {
		elem := s.element(i)
		if len(s.gets) == 0 {
			more = fn(elem, true)
		}
		for n := range s.gets {
			if p := &s.gets[n]; p.self {
				more = fn(elem, true)
			} else {
				more = fn(l.find(p, elem))
			}
		}
	}
	l.pause()
}

// reply replies the result.
func (s *sorter) reply(w *resp.Writer, l lookup) {
	w.Array(s.size())
	s.each(l, func(value []byte, found bool) bool {
		if found {
			w.Bulk(value)
		} else {
			w.Null()
		}
		s.rest()
		return !w.Unwanted()
	})
}

// storeResult stores the result as a list under the key of STORE, in place of any old value, and
// replies the list's length.
func (s *sorter) storeResult(c *command.Ctx, l *lookupHere) {
	k := c.Keys[1]
	n := s.size()
	// Older cluster nodes reject patterns, also from their master and in their AOF.
	newer := c.InCluster() && s.hasPattern
	if n == 0 {
		c.RemoveStored(k)
		if (l.kept || newer) && c.Dirty > 0 {
			c.Effect(delName, k.Bytes)
		}
		c.W.Int(0)
		return
	}
	rec := list.New(c.DB.ArenaOf(k), k.Bytes, c.Access)
	built := &c.List
	built.Open(rec, c.Packing.List, &c.Buf)
	s.each(l, func(value []byte, _ bool) bool {
		c.Draft(len(value) + 2) // with the two lengths of a listpack entry
		built.Append(value)
		s.rest()
		return true
	})
	c.Store(k, rec)
	c.Notify(command.NotifyList, "sortstore", k.Bytes)
	c.Dirty += n - 1 // one change is counted already
	c.W.Int(int64(n))
	// With equal weights the result has the order of a set, which may differ on a replica.
	mayTie := s.kind == object.Set && s.alpha && s.by != nil
	if l.kept || newer || mayTie {
		s.feed(c, k)
	}
}

// feed feeds the stored list element by element, instead of the SORT.
func (s *sorter) feed(c *command.Ctx, k keyspace.Key) {
	c.Effect(delName, k.Bytes)
	if c.Feed == nil {
		return
	}
	var words [][]byte
	var text []byte // copies of the words: what a cursor returns is borrowed until the next step
	var at list.Cursor
	c.List.At(0, &at)
	for left := c.List.Len(); left > 0; {
		words, text = append(words[:0], rpushName, k.Bytes), text[:0]
		for ; left > 0 && len(words) < feedMax; left-- {
			start := len(text)
			text = append(text, at.Take().Bytes(c.Scratch[:])...)
			words = append(words, text[start:])
		}
		c.Effect(words...)
	}
}

// feedMax is the number of words of one effect that stores a part of the list.
const feedMax = 1024
