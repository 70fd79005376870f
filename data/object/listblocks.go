package object

import (
	"kvorum/data/ds/btree"
	"kvorum/data/mem"
)

// copySequence is copyCollection for a list that is a tree of listpacks.
func copySequence(a *mem.Arena, root mem.Handle, pause func()) mem.Handle {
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

// moveSequence does a part of MoveValue for a list. from counts the entries of the list.
func moveSequence(a *mem.Arena, nodes *btree.Tree, from, budget int) (bytes, looked, next int) {
	c, into := nodes.At(uint64(from))
	pos := from - int(into)
	for ; c.Valid() && looked < max(1, budget); looked++ {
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
	if !c.Valid() {
		return bytes, looked, 0
	}
	return bytes, looked, pos
}
