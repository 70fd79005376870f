package zset

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/table"
	"kvorum/data/object"
)

// Collector fills a new set with members in any order, such as those of a union. The result is that of Unpack and Put, but each
// member is hashed once, and the tree is searched from the place of the member before, since inputs are sorted. Nothing else may
// use the set between Start and Finish.
type Collector struct {
	s    *Set
	last btree.Cursor
}

// Start begins to fill s, which must be empty and packed.
func (c *Collector) Start(s *Set) {
	s.Unpack()
	c.s, c.last = s, s.order.First()
}

// Reserve is [Filler.Reserve]. The set must get count members at least.
func (c *Collector) Reserve(count int) { c.s.table.Widen(c.s.arena, count) }

// Place is where a member is or belongs, until the next change.
type Place struct {
	slot table.Slot
	hash uint64
}

// Find looks a member up.
func (c *Collector) Find(member []byte) (p Place, exists bool) {
	p.hash = object.NameHash(member)
	p.slot = c.s.find(member, p.hash)
	return p, p.slot.OK()
}

// Score returns the score of a member that exists.
func (p Place) Score() float64 { return object.ElementScore(p.slot.Handle()) }

// Add adds a member that does not exist.
func (c *Collector) Add(p Place, member []byte, score float64) {
	s := c.s
	e := object.NewMember(s.arena, member, score)
	s.table.Insert(s.arena, p.hash, e, object.ByName)
	k := btree.Key{A: word(score), Name: member}
	if !c.last.SeekInLeaf(k) {
		c.last = s.order.Seek(k)
	}
	c.last.Insert(s.arena, btree.Entry{A: k.A, B: uint64(e)})
}

// Update changes the score of a member that exists. Unlike Put it tells 0 from -0.
func (c *Collector) Update(p Place, score float64) {
	if c.s.move(p.slot, p.hash, score) == Same {
		object.SetElementScore(p.slot.Handle(), score)
		return
	}
	c.last = c.s.order.First() // the old cursor is invalid
}

// Finish completes the set.
func (c *Collector) Finish() { c.s.save() }
