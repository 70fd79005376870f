package list

import (
	"kvorum/data/ds/listpack"
	"kvorum/data/object"
)

// Push inserts a value before the first entry if front is set, else after the last one. Call
// [List.Grow] first: Push does not change the encoding.
func (l *List) Push(value []byte, front bool) {
	if l.pushInPlace(value, front) {
		return
	}
	var c Cursor
	if front {
		l.At(0, &c)
	} else {
		l.At(l.Len(), &c)
	}
	c.Insert(value)
}

// PushAll is Push for each of the values. A packed list gets them with one splice.
func (l *List) PushAll(values [][]byte, front bool) {
	if !l.pack || len(values) == 1 {
		for _, v := range values {
			l.Push(v, front)
		}
		return
	}
	entries := (*l.buf)[:0]
	for i, v := range values {
		if front {
			v = values[len(values)-1-i]
		}
		entries = listpack.AppendEntry(entries, listpack.Of(v))
	}
	*l.buf = entries

	lp := object.Packed(l.rec)
	at := listpack.End(lp)
	if front {
		at = listpack.HeaderSize
	}
	object.SplicePacked(l.arena, l.rec, lp, at, at, entries, len(values))
}

// pushInPlace is a faster Push for the usual case that the block of the node at this end has
// room for the value. It reports whether it inserted the value.
func (l *List) pushInPlace(value []byte, front bool) bool {
	var lp []byte
	if l.pack {
		lp = object.Packed(l.rec)
	} else {
		e, ok := l.nodes.Edge(!front)
		if !ok || l.cut.On() {
			return false
		}
		block := blockOf(e)
		n := listpack.Size(block)
		if n == 0 {
			return false // the node is compressed
		}
		lp = block[:n]
	}
	v := listpack.Of(value)
	size := listpack.EntrySize(v)
	need := len(lp) + size
	if need > cap(lp) || !l.pack && !l.lim.nodeFits(listpack.Count(lp)+1, need) {
		return false
	}
	at := listpack.End(lp)
	if front {
		at = listpack.HeaderSize
	}
	listpack.Insert(lp, at, v, size)
	if !l.pack {
		l.nodes.AddEdge(!front, 1)
		l.nodes.Save(l.root, 0)
	}
	return true
}
