package object

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// tableValue is the structure of a hash, set or sorted set that is a table of elements. With an
// encoding other than EncHashtable, a tree orders the elements too.
type tableValue struct{ enc Encoding }

// orderAt is the offset of the tree of a sorted set in its root block, after the table.
const orderAt = table.StateSize

// OrderedSize is the size of the root block of a collection with a table and a tree, without cuts.
const OrderedSize = orderAt + btree.StateSize

// LoadOrder returns the tree of a sorted set from its root block.
func LoadOrder(root mem.Handle) btree.Tree { return btree.Load(root, orderAt, ElementName) }

// SaveOrder writes the tree of a sorted set to its root block.
func SaveOrder(t *btree.Tree, root mem.Handle) { t.Save(root, orderAt) }

func (v tableValue) free(a *mem.Arena, root mem.Handle, budget int) (done bool) {
	t := table.Load(root)
	done = t.Clear(a, budget, FreeElement)
	t.Save(root)
	if !done || v.enc == EncHashtable {
		return done
	}
	order := LoadOrder(root)
	done = order.Clear(a, budget, func(btree.Entry) {})
	order.Save(root, orderAt)
	return done
}

func (tableValue) cost(root mem.Handle) int {
	t := table.Load(root)
	return t.Len()
}

func (v tableValue) blocks(root mem.Handle, fn func(mem.Handle)) {
	t := table.Load(root)
	t.Blocks(fn)
	for i := range t.Buckets() {
		t.Walk(i, func(s table.Slot) { elementBlocks(s.Handle(), fn) })
	}
	if v.enc != EncHashtable {
		order := LoadOrder(root)
		order.Blocks(fn, func(btree.Entry) {})
	}
}

// weigh measures the first elements of the table, which are a random sample.
func (v tableValue) weigh(root mem.Handle, samples int) (bytes int) {
	t := table.Load(root)
	var w table.Walker
	for range min(samples, t.Len()) {
		e, _ := t.Next(&w)
		elementBlocks(e, func(b mem.Handle) { bytes += mem.BlockSize(b) })
	}
	if t.Len() > samples {
		bytes = int(float64(bytes) / float64(samples) * float64(t.Len()))
	}
	if v.enc != EncHashtable {
		bytes += weighTree(root, orderAt, samples, sharedItem)
	}
	return bytes + t.Bytes()
}

// copy copies the elements in the order of the tree, if there is one, so that neighbours in the tree
// are near each other in memory.
func (v tableValue) copy(a *mem.Arena, root mem.Handle, pause func()) mem.Handle {
	old, enc := table.Load(root), v.enc
	t := old.Copy(a, func(e mem.Handle) mem.Handle {
		pause()
		if enc != EncHashtable {
			if _, ordered := orderWord(e); ordered {
				return e // copied below, in the order of the tree
			}
		}
		return copyElement(a, e)
	})
	to := NewRoot(a, enc)
	if enc != EncHashtable {
		was, order := LoadOrder(root), btree.New(ElementName)
		for c := was.First(); c.Valid(); c.Next() {
			pause()
			at := c.Entry()
			e := copyElement(a, mem.Handle(at.B))
			exchange(&t, mem.Handle(at.B), e)
			end := order.End()
			end.Insert(a, btree.Entry{A: at.A, B: uint64(e)})
		}
		order.Save(to, orderAt)
	}
	if enc == EncHashtableEx {
		mem.Store64(to, timedAt, 0) // the copy has no timer in the wheel yet
	}
	t.Save(to)
	return to
}

// exchange replaces the element old in its slot of the table by e, which has the same name.
func exchange(t *table.Table, old, e mem.Handle) {
	for p := t.Probe(ByName.HashOf(e)); p.Next(); {
		if p.Handle() == old {
			p.Slot().Replace(e)
			return
		}
	}
	invariants.Fail("object: element %#x is in a tree and not in its table", uint64(old))
}

func (v tableValue) move(h mem.Handle, from, budget int) (bytes, examined, next int) {
	root, rootBytes := moveRoot(h, from)
	if v.enc == EncHashtable {
		bytes, examined, next = moveTable(mem.ArenaOf(root), root, nil, from, budget)
	} else {
		bytes, examined, next = moveOrdered(mem.ArenaOf(root), root, from, budget)
	}
	return rootBytes + bytes, examined, next
}

// moveTable does a part of MoveValue for the table of a collection. order is the tree of the
// collection, or nil if there is none.
func moveTable(a *mem.Arena, root mem.Handle, order *btree.Tree, from, budget int) (bytes, examined, next int) {
	t := table.Load(root)
	end := min(from+max(1, budget), t.Buckets())
	for i := from; i < end; i++ {
		bytes += t.Evacuate(a, i)
		t.Walk(i, func(s table.Slot) {
			old := s.Handle()
			var place btree.Cursor
			ordered := false
			if order != nil && mem.Evacuating(old) {
				var w uint64
				if w, ordered = orderWord(old); ordered {
					place = order.Seek(btree.Key{A: w, Name: ElementName(old)})
				}
			}
			e, n := moveElement(a, old)
			s.Replace(e)
			if ordered {
				place.Replace(btree.Entry{A: place.Entry().A, B: uint64(e)})
			}
			bytes += n
		})
	}
	t.Save(root)
	if end == t.Buckets() {
		return bytes, max(0, end-from), 0
	}
	return bytes, end - from, end
}

// moveOrdered does a part of MoveValue for a sorted set or a timed hash. from counts the buckets of
// the table first, and then the members in the order of the tree.
func moveOrdered(a *mem.Arena, root mem.Handle, from, budget int) (bytes, examined, next int) {
	order := LoadOrder(root)
	defer func() { SaveOrder(&order, root) }()
	t := table.Load(root)
	buckets := t.Buckets()
	if from < buckets {
		bytes, examined, next = moveTable(a, root, &order, from, budget)
		if next == 0 {
			next = buckets
		}
		return bytes, examined, next
	}
	pos := from - buckets
	c, _ := order.At(uint64(pos))
	for ; c.Valid() && examined < max(1, budget); examined++ {
		bytes += c.Evacuate(a)
		pos += c.NextLeaf()
	}
	if !c.Valid() {
		return bytes, examined, 0
	}
	return bytes, examined, buckets + pos
}

// moveElement moves an element and its blob, if their spans are being evacuated. It returns the
// handle of the element now, and the bytes moved.
func moveElement(a *mem.Arena, e mem.Handle) (to mem.Handle, bytes int) {
	if mem.Load8(e, 0)&elemBlob != 0 {
		bytes = moveBlob(a, e, layoutOf(e).value)
	}
	to, n := moveBlock(a, e, mem.KindNode)
	return to, bytes + n
}
