package backup

import (
	"cmp"
	"slices"
)

// catalog says which positions can be restored from a set of objects. It knows only their names, and its size does not grow with
// the number of segments.
//
//	ID A   base ├────────────────┬──────┤            a tail that a failover has lost; it can still be restored
//	ID B                         ├──────────┤  gap  base ├─────────►
//	                     the fork: B's parent is A
type catalog struct {
	histories map[string]*history
}

// history is what is stored of one replication ID.
type history struct {
	spans   []span // sorted; no two touch
	forks   []position
	bases   map[baseID]*base
	flushes []segment
	newest  int64 // time of the newest segment
}

// base is what is stored of an RDB file.
type base struct {
	baseID
	stored map[int64]bool // numbers of the parts
	parts  int64          // 0 until the last one is stored
}

func (b *base) complete() bool { return b.parts > 0 && int64(len(b.stored)) == b.parts }

// names returns the names of the parts of a base whose last part is stored.
func (b *base) names() (names []string) {
	for n := range b.parts {
		names = append(names, part{b.baseID, n, n == b.parts-1}.name())
	}
	return names
}

func newCatalog() *catalog { return &catalog{histories: map[string]*history{}} }

func (c *catalog) history(id string) *history {
	if c.histories[id] == nil {
		c.histories[id] = &history{bases: map[baseID]*base{}}
	}
	return c.histories[id]
}

// add notes an object. It ignores other names than those of segments and parts.
func (c *catalog) add(name string) {
	if s, ok := parseSegment(name); ok {
		c.history(s.id).addSegment(s)
	} else if p, ok := parsePart(name); ok {
		bases := c.history(p.ID).bases
		if bases[p.baseID] == nil {
			bases[p.baseID] = &base{baseID: p.baseID, stored: map[int64]bool{}}
		}
		b := bases[p.baseID]
		b.stored[p.number] = true
		if p.last {
			b.parts = p.number + 1
		}
	}
}

func (h *history) addSegment(s segment) {
	h.newest = max(h.newest, s.time)
	if fork := (position{s.parent, s.from}); s.parent != "" && !slices.Contains(h.forks, fork) {
		h.forks = append(h.forks, fork)
		slices.SortFunc(h.forks, func(a, b position) int { return cmp.Compare(b.Offset, a.Offset) })
	}
	if s.flush != "" {
		h.flushes = append(h.flushes, s)
	}
	merged := s.span
	h.spans = slices.DeleteFunc(h.spans, func(o span) bool {
		if !o.touches(s.span) {
			return false
		}
		merged = span{min(merged.from, o.from), max(merged.to, o.to)}
		return true
	})
	at, _ := slices.BinarySearchFunc(h.spans, merged, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	h.spans = slices.Insert(h.spans, at, merged)
}

// plan is a way to a position: a base, and the pieces of streams that follow it.
type plan struct {
	base   *base
	pieces []piece
}

// piece is a span of one stream.
type piece struct {
	id string
	span
}

// plan returns the way to a position from the nearest base, or nil.
func (c *catalog) plan(to position) *plan { return c.planFrom(to, map[position]bool{}) }

func (c *catalog) planFrom(to position, tried map[position]bool) *plan {
	h := c.histories[to.ID]
	if h == nil || tried[to] {
		return nil
	}
	tried[to] = true
	stored := span{to.Offset, to.Offset}
	if i := slices.IndexFunc(h.spans, func(s span) bool { return s.has(to.Offset) }); i >= 0 {
		stored.from = h.spans[i].from
	}
	var best *base
	for _, b := range h.bases {
		if b.complete() && stored.has(b.Offset) && (best == nil || cmp.Or(cmp.Compare(b.Offset, best.Offset), cmp.Compare(b.dir(), best.dir())) > 0) {
			best = b
		}
	}
	if best != nil {
		return &plan{best, []piece{{to.ID, span{best.Offset, to.Offset}}}}
	}
	for _, fork := range h.forks {
		if !stored.has(fork.Offset) {
			continue
		}
		if p := c.planFrom(fork, tried); p != nil {
			p.pieces = append(p.pieces, piece{to.ID, span{fork.Offset, to.Offset}})
			return p
		}
	}
	return nil
}

// reach returns the highest position that can be restored, of those with the ID of limit and at most its offset.
func (c *catalog) reach(limit position) (reached position, ok bool) {
	h := c.histories[limit.ID]
	if h == nil {
		return reached, false
	}
	var offsets []int64
	for _, s := range h.spans {
		if s.from <= limit.Offset {
			offsets = append(offsets, min(s.to, limit.Offset))
		}
	}
	for _, b := range h.bases {
		if b.Offset <= limit.Offset {
			offsets = append(offsets, b.Offset)
		}
	}
	slices.Sort(offsets)
	for _, offset := range slices.Backward(offsets) {
		if p := (position{limit.ID, offset}); c.plan(p) != nil {
			return p, true
		}
	}
	return reached, false
}

// precedes reports whether the stream that leads to b passes through a.
func (c *catalog) precedes(a, b position) bool {
	tried := map[position]bool{}
	for open := []position{b}; len(open) > 0; open = open[1:] {
		at := open[0]
		if a.ID == at.ID && a.Offset <= at.Offset {
			return true
		}
		if h := c.histories[at.ID]; h != nil && !tried[at] {
			tried[at] = true
			for _, fork := range h.forks {
				open = append(open, position{fork.ID, min(fork.Offset, at.Offset)})
			}
		}
	}
	return false
}
