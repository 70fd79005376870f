package stream

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
)

// Trimming says which entries Trim removes from the start of a stream.
type Trimming struct {
	ByID   bool   // trim by MinID, not by MaxLen
	MaxLen uint64 // number of entries to leave
	MinID  ID     // remove entries with lower ids
	Approx bool   // remove whole nodes only, so that a few more entries may stay
	Limit  int    // entries to remove, at most; 0 means no limit; only with Approx
}

// Trim removes entries from the start of the stream and returns their number. O(removed nodes).
func (s *Stream) Trim(t Trimming) (removed int) {
	for c := s.nodes.First(); c.Valid(); {
		if !t.ByID && s.Len() <= t.MaxLen {
			break
		}
		n := nodeAt(c.Entry())
		if t.Limit > 0 && removed+n.live > t.Limit {
			break
		}
		if !s.covers(t, &n) {
			if !t.Approx {
				removed += s.trimNode(t, &c, &n, nil)
			}
			break
		}
		removed += n.live
		s.grow(-n.live)
		s.dropNode(&c)
	}
	return removed
}

// TrimChosen is Trim for the entries for which chosen returns true; the others stay, and so do all
// entries after the id until. chosen may change the groups of the stream, and nothing else. As in
// Redis the first node that t does not cover is the last one to be looked at, and Approx only
// allows a Limit. O(entries looked at).
func (s *Stream) TrimChosen(t Trimming, until ID, chosen func(ID) bool) (removed int) {
	first := true
	for c, covered := s.nodes.First(), true; c.Valid() && covered; {
		n := nodeAt(c.Entry())
		if !t.ByID && s.Len() <= t.MaxLen || t.Limit > 0 && removed+n.live > t.Limit || until.Less(n.base) {
			break
		}
		covered = s.covers(t, &n)
		gone := s.trimNode(t, &c, &n, chosen)
		removed += gone
		if gone == n.live && (covered || !first) { // I2
			s.dropNode(&c)
			continue
		}
		first = false
		c.Next()
	}
	return removed
}

// covers reports whether t removes all entries of the node n, if it has removed those before.
func (s *Stream) covers(t Trimming, n *node) bool {
	if !t.ByID {
		return s.Len()-uint64(n.live) >= t.MaxLen
	}
	return n.last().Less(t.MinID)
}

// last returns the id of the last entry of the node, deleted or not.
func (n *node) last() ID {
	p := listpack.Prev(n.lp, listpack.End(n.lp))
	elements, _ := intAt(n.lp, p)
	for range elements {
		p = listpack.Prev(n.lp, p)
	}
	ms, p := intAt(n.lp, listpack.Next(n.lp, p))
	seq, _ := intAt(n.lp, p)
	return ID{n.base.Ms + uint64(ms), n.base.Seq + uint64(seq)}
}

// trimNode removes entries from the start of the node n, which the cursor at is on: those for
// which chosen returns true, or all that t names if chosen is nil.
func (s *Stream) trimNode(t Trimming, at *btree.Cursor, n *node, chosen func(ID) bool) (removed int) {
	c := Cursor{c: *at}
	c.open()
	for c.p < listpack.End(c.node.lp) {
		c.read()
		if t.ByID && !c.id.Less(t.MinID) || !t.ByID && s.Len() <= t.MaxLen {
			break
		}
		if c.flags&flagDeleted == 0 && (chosen == nil || chosen(c.id)) {
			s.keepNode(at)
			markDeleted(c.node.lp, c.p)
			removed++
			s.grow(-1)
		}
		c.p = c.end()
	}
	if removed > 0 { // as in Redis the node stays even if no entry is left in it
		s.recount(at, n, n.live-removed, n.dead+removed)
	}
	return removed
}
