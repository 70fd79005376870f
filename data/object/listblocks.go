package object

import (
	"kvorum/data/ds/btree"
	"kvorum/data/mem"
)

// listValue is the structure of a list that is a tree of listpacks.
type listValue struct{}

func (listValue) free(a *mem.Arena, root mem.Handle, budget int) (done bool) {
	nodes := btree.Load(root, 0, nil)
	done = nodes.Clear(a, budget, func(e btree.Entry) { mem.Free(mem.Handle(e.A), mem.KindNode) })
	nodes.Save(root, 0)
	return done
}

func (listValue) cost(root mem.Handle) int {
	nodes := btree.Load(root, 0, nil)
	return int(nodes.Len())
}

func (listValue) blocks(root mem.Handle, fn func(mem.Handle)) {
	nodes := btree.Load(root, 0, nil)
	nodes.Blocks(fn, func(e btree.Entry) { fn(mem.Handle(e.A)) })
}

func (listValue) weigh(root mem.Handle, samples int) int {
	return weighTree(root, 0, samples, func(e btree.Entry) int { return mem.BlockSize(mem.Handle(e.A)) })
}

func (listValue) copy(a *mem.Arena, root mem.Handle, pause func()) mem.Handle {
	old, nodes := btree.Load(root, 0, nil), btree.New(nil)
	for c := old.First(); c.Valid(); c.Next() {
		pause()
		e := c.Entry()
		end := nodes.End()
		end.Insert(a, btree.Entry{A: uint64(copyBlock(a, mem.Handle(e.A))), B: e.B})
	}
	to := NewRoot(a, EncQuicklist)
	nodes.Save(to, 0)
	return to
}

// move counts the entries of the list in from.
func (listValue) move(h mem.Handle, from, budget int) (bytes, examined, next int) {
	root, bytes := moveRoot(h, from)
	a, nodes := mem.ArenaOf(root), btree.Load(root, 0, nil)
	c, into := nodes.At(uint64(from))
	pos := from - int(into)
	for ; c.Valid() && examined < max(1, budget); examined++ {
		bytes += c.Evacuate(a)
		e := c.Entry()
		to, n := moveBlock(a, mem.Handle(e.A), mem.KindNode)
		if n > 0 {
			c.Replace(btree.Entry{A: uint64(to), B: e.B})
		}
		bytes += n
		pos += int(e.B)
		c.Next()
	}
	if c.Valid() {
		next = pos
	}
	nodes.Save(root, 0)
	return bytes, examined, next
}
