package backup

import (
	"cmp"
	"slices"
	"sort"
)

// catalog says which positions can be restored from a set of objects. It knows only their names, and its size does not grow with
// the number of segments.
//
//	ID A   base ├────────────────┬──────┤            a tail that a failover has lost; it can still be restored
//	ID B                         ├──────────┤  gap  base ├─────────►
//	                     the fork: B's parent is A
type catalog struct {
	byReplID    map[string]*replIDObjects
	flawedBases map[flaw]bool
}

// replIDObjects is what is stored of one replication ID.
type replIDObjects struct {
	spans   spanSet
	flaws   spanSet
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

func newCatalog() *catalog {
	return &catalog{byReplID: map[string]*replIDObjects{}, flawedBases: map[flaw]bool{}}
}

func (c *catalog) objectsOf(id string) *replIDObjects {
	if c.byReplID[id] == nil {
		c.byReplID[id] = &replIDObjects{bases: map[baseID]*base{}}
	}
	return c.byReplID[id]
}

// add notes an object. It ignores other names than those of segments, flaws and parts.
func (c *catalog) add(name string) {
	if s, ok := parseSegment(name); ok {
		c.objectsOf(s.id).addSegment(s)
	} else if f, ok := parseFlaw(name); ok {
		c.addFlaw(f)
	} else if p, ok := parsePart(name); ok {
		bases := c.objectsOf(p.ID).bases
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

func (h *replIDObjects) addSegment(s segment) {
	h.newest = max(h.newest, s.time)
	if fork := (position{s.parent, s.from}); s.parent != "" && !slices.Contains(h.forks, fork) {
		h.forks = append(h.forks, fork)
		slices.SortFunc(h.forks, func(a, b position) int { return cmp.Compare(b.Offset, a.Offset) })
	}
	if s.flush != "" {
		h.flushes = append(h.flushes, s)
	}
	h.spans.add(s.span)
}

func (c *catalog) addFlaw(f flaw) {
	if f.from == f.to {
		c.flawedBases[f] = true
	} else {
		c.objectsOf(f.id).flaws.add(f.span)
	}
}

// spanSet is a sorted list of spans of which no two touch.
type spanSet []span

func (set *spanSet) add(s span) {
	list := *set
	first := sort.Search(len(list), func(i int) bool { return list[i].to >= s.from })
	end := first
	for ; end < len(list) && list[end].touches(s); end++ {
		s = span{min(s.from, list[end].from), max(s.to, list[end].to)}
	}
	*set = slices.Replace(list, first, end, s)
}

// overlaps reports whether the set has a byte of a span.
func (set spanSet) overlaps(s span) bool {
	at := sort.Search(len(set), func(i int) bool { return set[i].to > s.from })
	return at < len(set) && max(set[at].from, s.from) < s.to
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
	h := c.byReplID[to.ID]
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

// restorable reports whether a position has a plan without a known flaw. A restore tries any plan: a later version may know more commands.
func (c *catalog) restorable(at position) bool {
	p := c.plan(at)
	if p == nil || c.flawedBases[p.base.flaw()] {
		return false
	}
	return !slices.ContainsFunc(p.pieces, func(p piece) bool { return c.byReplID[p.id].flaws.overlaps(p.span) })
}

// edges returns the offsets of a stream at which restorable differs from the offset before, in ascending order.
func (c *catalog) edges(id string) []int64 {
	h := c.byReplID[id]
	var offsets []int64
	for _, s := range h.spans {
		offsets = append(offsets, s.to+1)
	}
	for _, s := range h.flaws {
		offsets = append(offsets, s.from+1)
	}
	for _, fork := range h.forks {
		offsets = append(offsets, fork.Offset, fork.Offset+1)
	}
	for b := range h.bases {
		offsets = append(offsets, b.Offset, b.Offset+1)
	}
	slices.Sort(offsets)
	return slices.DeleteFunc(offsets, func(at int64) bool { return c.restorable(position{id, at}) == c.restorable(position{id, at - 1}) })
}

// hasBaseAfter reports whether a stream has a complete base beyond a position.
func (c *catalog) hasBaseAfter(at position) bool {
	for _, b := range c.objectsOf(at.ID).bases {
		if b.Offset > at.Offset && b.complete() {
			return true
		}
	}
	return false
}

// baseTime returns the time of the oldest base on which a point builds, or 0.
func (c *catalog) baseTime(p point) (oldest int64) {
	for _, s := range p.Shards {
		if way := c.plan(s.position); way != nil && (oldest == 0 || way.base.time < oldest) {
			oldest = way.base.time
		}
	}
	return oldest
}

// reach returns the highest position that can be restored, of those with the ID of limit and at most its offset.
func (c *catalog) reach(limit position) (reached position, ok bool) {
	h := c.byReplID[limit.ID]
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
		if h := c.byReplID[at.ID]; h != nil && !tried[at] {
			tried[at] = true
			for _, fork := range h.forks {
				open = append(open, position{fork.ID, min(fork.Offset, at.Offset)})
			}
		}
	}
	return false
}
