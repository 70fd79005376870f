package jsondoc

import (
	"cmp"
	"math"

	"kvorum/data/mem"
)

// Adding or removing an entry shifts the later ones of its node. To bound that, a container with more than entriesMax entries
// is a counted B-tree. Its lower nodes are sections: nodes without brackets and without an index, whose items are those of the container.
//
//	array ─┬─ section ─┬─ 1,2,3
//	       │           └─ 4,5,6
//	       └─ section ─── 7,8
//
// The entries of a node are all sections, or none is. A section is split when it is too long, and freed when it is empty. Short
// ones are not merged: their tables shrink, so each costs only about a hundred bytes.

const entriesMax = 64

func (n node) isSection() bool { return n != 0 && mem.Load8(mem.Handle(n), nodeSection) != 0 }

func (n node) hasSections() bool { return n.len() > 0 && n.child(0).isSection() }

// leaf finds the item of n at a position, which exists. It is item k of entry i of leaf, which is n or a section below it.
func (n node) leaf(position int) (leaf node, i, k int) {
	for {
		i = n.locate(position)
		position -= n.start(i)
		child := n.child(i)
		if !child.isSection() {
			return n, i, position
		}
		n = child
	}
}

// itemAt returns the item of n at a position, which exists.
func (n node) itemAt(position int) (name []byte, v Value) {
	leaf, i, k := n.leaf(position)
	return leaf.item(i, k)
}

// spliceItems frees the items from .. to-1 of n, and puts entries in their place. n may then have too many entries.
func (ed *Editor) spliceItems(n node, from, to int, with ...entry) {
	if !n.hasSections() {
		first := ed.split(n, from)
		end := ed.split(n, to)
		ed.replaceEntries(n, first, end, with...)
		return
	}
	first := min(n.locate(from), n.len()-1)
	for i := max(n.locate(to-1), first); i >= first; i-- {
		section, start := n.child(i), n.start(i)
		before := section.size()
		ed.spliceItems(section, max(from-start, 0), min(to-start, section.count()), with...)
		ed.updateSection(n, i, before)
		with = nil
	}
}

// takeLast removes the last item of n, and returns it as an entry that the caller owns.
func (ed *Editor) takeLast(n node) (last entry) {
	if n.hasSections() {
		i := n.len() - 1
		before := n.child(i).size()
		last = ed.takeLast(n.child(i))
		ed.updateSection(n, i, before)
		return last
	}
	i := ed.split(n, n.count()-1)
	last = n.entry(i)
	n.splice(ed.arena, i, i+1)
	return last
}

// updateSection follows a change in the section that is entry i of n.
func (ed *Editor) updateSection(n node, i, sizeBefore int) {
	e := n.entry(i)
	section := e.child
	n.addBytes(section.size() - sizeBefore)
	switch {
	case section.len() == 0, ed.tooLong(section):
		n.splice(ed.arena, i, i+1, ed.sectionsOf(section)...)
		section.setLen(0) // the new sections own its entries
		budget := math.MaxInt
		e.free(&budget)
	case section.count() != e.count:
		n.splice(ed.arena, i, i+1, entry{0, section, section.count()})
	}
}

// deepen adds levels of sections to a container until it has few enough entries.
func (ed *Editor) deepen(n node) {
	for ed.tooLong(n) {
		n.splice(ed.arena, 0, n.len(), ed.sectionsOf(n)...)
	}
}

func (ed *Editor) fanout() int { return cmp.Or(ed.testFanout, entriesMax) }

func (ed *Editor) tooLong(n node) bool { return n.len() > ed.fanout() }

// sectionsOf divides the entries of n evenly among new sections. The caller removes them from n.
func (ed *Editor) sectionsOf(n node) []entry {
	var buf [entriesMax]entry
	length := n.len()
	sections := make([]entry, (length+ed.fanout()-1)/ed.fanout())
	next := 0
	for s := range sections {
		part := buf[:(length-next)/(len(sections)-s)]
		for i := range part {
			part[i] = n.entry(next + i)
		}
		next += len(part)

		section := newNode(ed.arena, n.kind())
		mem.Store8(mem.Handle(section), nodeSection, 1)
		section.splice(ed.arena, 0, 0, part...)
		sections[s] = entry{0, section, section.count()}
		ed.pause()
	}
	return sections
}
