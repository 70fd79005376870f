package object

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// remainsValue is the structure of what is left to free after a command has replaced much of a
// collection: the buckets of its old table, but not their elements, which the new table uses
// too, and a tree of removed elements. The root block is like that of EncSkiplist. No key has
// such a value: it belongs to a record without a key, which is freed in slices.
type remainsValue struct{}

// NewRemains makes a record without a key that owns the buckets of a table, and the tree gone
// with its elements.
func NewRemains(t Type, a *mem.Arena, buckets *table.Table, gone btree.Tree) mem.Handle {
	root := NewRoot(a, EncSkiplist)
	buckets.Save(root)
	SaveOrder(&gone, root)
	return NewNameless(t, EncRemains, root)
}

// PrepareFree may be called for a record before the first FreeSome. The members of a sorted set are then freed in the order of its tree, which is
// often their order in memory. In the order of the table each costs a cache miss, and another one when its block is allocated again.
func PrepareFree(h mem.Handle) {
	if d := Load(h); d.Type() == ZSet && d.Encoding() == EncSkiplist {
		SetRoot(h, Root(h), EncRemains)
	}
}

// bucketEntries is the estimated number of elements of a bucket, so of one unit of a budget.
const bucketEntries = 7

func (remainsValue) free(a *mem.Arena, root mem.Handle, budget int) (done bool) {
	t := table.Load(root)
	done = t.Clear(a, budget*bucketEntries, func(mem.Handle) {})
	t.Save(root)
	if !done {
		return false
	}
	gone := LoadOrder(root)
	done = gone.Clear(a, max(budget*bucketEntries/leafEntries, 1), func(e btree.Entry) { FreeElement(mem.Handle(e.B)) })
	SaveOrder(&gone, root)
	return done
}

func (remainsValue) cost(root mem.Handle) int {
	t, gone := table.Load(root), LoadOrder(root)
	return t.Len() + int(gone.Len())
}

func (remainsValue) blocks(root mem.Handle, fn func(mem.Handle)) {
	t, gone := table.Load(root), LoadOrder(root)
	t.Blocks(fn)
	gone.Blocks(fn, func(e btree.Entry) { elementBlocks(mem.Handle(e.B), fn) })
}

func (remainsValue) weigh(root mem.Handle, _ int) int {
	invariants.Fail("object: the remains %#x are weighed", uint64(root))
	return 0
}

func (remainsValue) copy(_ *mem.Arena, root mem.Handle, _ func()) mem.Handle {
	invariants.Fail("object: the remains %#x are copied", uint64(root))
	return 0
}

func (remainsValue) move(mem.Handle, int, int) (bytes, examined, next int) { return 0, 0, 0 }
