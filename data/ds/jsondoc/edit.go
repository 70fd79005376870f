package jsondoc

import (
	"bytes"
	"math"

	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// The paths of the functions in this file must exist in the document, and their names must lie outside it.

type changeKind uint8

const (
	replaceValue changeKind = iota
	spliceElements
	addMember
	removeMember
)

// change is what happens to the value at the end of a path.
type change struct {
	kind     changeKind
	name     []byte // of the member
	text     []byte // the new value, or the list of new elements
	from, to int    // the elements that are replaced
}

// Replace replaces the value at path.
func (ed *Editor) Replace(d *Doc, path []Step, text []byte) {
	ed.apply(d, path, &change{kind: replaceValue, text: text})
}

// Splice replaces the elements from .. to-1 of the array at path by list: values with commas between them, or nothing.
func (ed *Editor) Splice(d *Doc, path []Step, from, to int, list []byte) {
	ed.apply(d, path, &change{kind: spliceElements, text: list, from: from, to: to})
}

// Add appends a member to the object at path, which has none of this name.
func (ed *Editor) Add(d *Doc, path []Step, name, text []byte) {
	ed.apply(d, path, &change{kind: addMember, name: name, text: text})
}

// Delete removes the item at path, which is not the whole document.
func (ed *Editor) Delete(d *Doc, path []Step) {
	parent, last := path[:len(path)-1], path[len(path)-1]
	if last.Name == nil {
		ed.Splice(d, parent, last.Index, last.Index+1, nil)
		return
	}
	ed.apply(d, parent, &change{kind: removeMember, name: last.Name})
}

// Merge applies a JSON merge patch (RFC 7396) to the value at path. It may append to path.
func (ed *Editor) Merge(d *Doc, path []Step, patch []byte) {
	if patch[0] != '{' {
		ed.Replace(d, path, patch)
		return
	}
	if v, _ := d.Value().At(path); v.Kind() != Object {
		ed.Replace(d, path, []byte("{}"))
	}
	for it := Text(patch).Items(); it.Next(); ed.pause() {
		member := append(path, it.Step)
		_, exists := d.Value().At(member)
		switch kind := it.Value.Kind(); {
		case kind == Null && exists:
			ed.Delete(d, member)
		case kind == Null:
		case exists:
			ed.Merge(d, member, it.Value.text)
		case kind == Object: // its null members are left out
			ed.Add(d, path, it.Name, []byte("{}"))
			ed.Merge(d, member, it.Value.text)
		default:
			ed.Add(d, path, it.Name, it.Value.text)
		}
	}
}

// MergeGrowth returns by how many bytes Merge makes the text of v longer, at least. It calls Pause for each member of the patch.
func (ed *Editor) MergeGrowth(v Value, patch []byte) (growth int) {
	if patch[0] != '{' {
		return len(patch) - v.Size()
	}
	empty := Text([]byte("{}"))
	if v.Kind() != Object {
		growth, v = empty.Size()-v.Size(), empty
	}
	if v.Size() == empty.Size() {
		growth-- // the first member needs no comma
	}
	for it := Text(patch).Items(); it.Next(); ed.pause() {
		old, exists := v.Child(it.Step)
		switch removes := it.Value.Kind() == Null; {
		case removes && exists:
			growth -= len(it.Name) + len(":,") + old.Size()
		case removes:
		case exists:
			growth += ed.MergeGrowth(old, it.Value.text)
		default:
			growth += len(it.Name) + len(":,") + empty.Size() + ed.MergeGrowth(empty, it.Value.text)
		}
	}
	return growth
}

func (ed *Editor) apply(d *Doc, path []Step, ch *change) {
	ed.arena = mem.ArenaOf(d.Root)
	if d.Tree {
		ed.descend(node(d.Root), Step{}, path, ch)
		return
	}
	old := Piece(d.Root)
	text := ed.changedText(old.Text(), old.Text(), path, ch)
	if len(text) <= flatMax {
		d.Root = mem.Handle(old.rewritten(ed.arena, text))
		return
	}
	old.Release(document)
	*d = ed.New(ed.arena, text)
}

// descend changes what lies at the end of path in the item of n that step leads to.
func (ed *Editor) descend(n node, step Step, path []Step, ch *change) {
	position, v, ok := n.find(step)
	if !ok {
		invariants.Fail("jsondoc: node %#x has no item %s/%d", uint64(n), step.Name, step.Index)
	}
	ed.changeItem(n, position, v, path, ch)
}

// changeItem is descend for the item v at a position of n.
func (ed *Editor) changeItem(n node, position int, v Value, path []Step, ch *change) {
	i := n.locate(position)
	e := n.entry(i)
	run := e.piece.Text()
	switch {
	case e.child.isSection():
		before := e.child.size()
		ed.changeItem(e.child, position-n.start(i), v, path, ch)
		ed.updateSection(n, i, before)
	case v.node == 0:
		ed.rewrite(n, i, ed.changedText(run, v.text, path, ch))
	case len(path) == 0 && ch.kind == replaceValue:
		ed.buf = append(append(ed.buf[:0], run...), ch.text...)
		ed.rewrite(n, i, ed.buf)
	default:
		before := v.node.size()
		if len(path) > 0 {
			ed.descend(v.node, path[0], path[1:], ch)
		} else {
			ed.changeNode(v.node, ch)
		}
		ed.deepen(v.node)
		n.addBytes(v.node.size() - before)
	}
}

// changedText returns t after a change at the end of path in value, which is a slice of t. The result is ed.buf.
func (ed *Editor) changedText(t, value []byte, path []Step, ch *change) []byte {
	v, ok := Text(value).At(path)
	if !ok {
		invariants.Fail("jsondoc: a path of %d steps is not in %d bytes of text", len(path), len(value))
	}
	at := offsetIn(t, v.text)
	out := append(ed.buf[:0], t[:at]...)
	if ch.kind == replaceValue {
		out = append(out, ch.text...)
	} else {
		out = append(out, v.text[0])
		out = appendChangedList(out, inside(v.text), ch)
		out = append(out, v.text[len(v.text)-1])
	}
	ed.buf = append(out, t[at+len(v.text):]...)
	return ed.buf
}

// appendChangedList appends the items of a container after a change.
func appendChangedList(dst, list []byte, ch *change) []byte {
	// upTo returns the items before rest, which is an end of list.
	upTo := func(rest []byte) []byte { return list[:len(list)-len(rest)] }
	switch ch.kind {
	case spliceElements:
		rest := skipItems(list, false, ch.from)
		return appendLists(dst, upTo(rest), ch.text, skipItems(rest, false, ch.to-ch.from))
	case addMember:
		dst = appendLists(dst, list, ch.name)
		return append(append(dst, ':'), ch.text...)
	}

	var removed, afterRemoved, last []byte // ends of list
	for rest := list; len(rest) > 0; {
		name, _, next := nextItem(rest, true)
		if bytes.Equal(name, ch.name) {
			removed, afterRemoved = rest, next
		}
		last, rest = rest, next
	}
	if len(afterRemoved) == 0 {
		return appendLists(dst, upTo(removed))
	}
	return appendLists(dst, upTo(removed), last, afterRemoved[:len(afterRemoved)-len(last)])
}

// appendLists appends lists as one. Each may be empty, or end with a comma.
func appendLists(dst []byte, lists ...[]byte) []byte {
	start := len(dst)
	for _, list := range lists {
		if len(list) > 0 && len(dst) > start {
			dst = append(dst, ',')
		}
		dst = append(dst, bytes.TrimSuffix(list, Punctuation(','))...)
	}
	return dst
}

// rewrite gives entry i of n a new text, with as many items and the same names.
func (ed *Editor) rewrite(n node, i int, list []byte) {
	e := n.entry(i)
	if e.child == 0 && len(list) <= flatMax {
		n.addBytes(len(list) - e.size())
		n.setField(i, entryPiece, uint64(e.piece.rewritten(ed.arena, list)))
		return
	}
	ed.replaceEntries(n, i, i+1, ed.entriesOf(list, n.kind() == Object)...)
}

// changeNode adds or removes items of n.
func (ed *Editor) changeNode(n node, ch *change) {
	switch ch.kind {
	case spliceElements:
		ed.spliceItems(n, ch.from, ch.to, ed.entriesOf(ch.text, false)...)
	case addMember:
		n.fitIndex(ed.arena, n.count()+1).add(newSlot(hashName(ch.name), n.count()))
		ed.buf = append(append(append(ed.buf[:0], ch.name...), ':'), ch.text...)
		ed.spliceItems(n, n.count(), n.count(), ed.entriesOf(ed.buf, true)...)
	case removeMember:
		ed.removeMember(n, ch.name)
	default:
		invariants.Fail("jsondoc: change %d of a node", ch.kind)
	}
}

// removeMember removes a member of n, and moves the last member to its place (I4).
func (ed *Editor) removeMember(n node, name []byte) {
	x, last := n.index(), n.count()-1
	at, position, _, _ := n.lookup(name)
	x.remove(at)

	if position == last {
		ed.spliceItems(n, last, last+1)
	} else {
		lastName, _ := n.itemAt(last)
		at, _, _, _ = n.lookup(lastName)
		x.set(at, newSlot(x.get(at).hash(), position))
		ed.spliceItems(n, position, position+1, ed.takeLast(n))
	}
	n.fitIndex(ed.arena, last)
}

// split returns the entry that begins with the item at a position, or len for the position after the last item. If
// the item is inside a run, it splits the run. n has no sections.
func (ed *Editor) split(n node, position int) int {
	i := n.locate(position)
	count := position - n.start(i)
	if count == 0 {
		return i
	}
	e := n.entry(i)
	list := e.piece.Text()
	right := skipItems(list, n.kind() == Object, count)
	left := list[:len(list)-len(right)-1]
	n.splice(ed.arena, i, i+1, entry{newPiece(ed.arena, left), 0, count}, entry{newPiece(ed.arena, right), 0, e.count - count})
	e.piece.Release(document)
	return i + 1
}

// replaceEntries replaces and frees the entries from .. to-1, and then joins short runs around the place.
func (ed *Editor) replaceEntries(n node, from, to int, with ...entry) {
	var few [4]entry
	old := few[:0]
	for i := from; i < to; i++ {
		old = append(old, n.entry(i))
	}
	n.splice(ed.arena, from, to, with...)
	for _, e := range old {
		budget := math.MaxInt
		e.free(&budget)
	}
	for i := min(from+len(with)+1, n.len()-1); i >= max(from-1, 1); i-- {
		ed.maybeJoin(n, i)
	}
}

// maybeJoin joins the entries i-1 and i if they are runs that fit in one.
func (ed *Editor) maybeJoin(n node, i int) {
	left, right := n.entry(i-1), n.entry(i)
	if left.child != 0 || right.child != 0 || left.size()+1+right.size() > runMax {
		return
	}
	var buf [runMax]byte
	list := appendLists(buf[:0], left.piece.Text(), right.piece.Text())
	n.splice(ed.arena, i-1, i+1, entry{newPiece(ed.arena, list), 0, left.count + right.count})
	left.piece.Release(document)
	right.piece.Release(document)
}
