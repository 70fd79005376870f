package jsondoc

import "kvorum/data/mem"

// Editor makes and changes documents. The zero value is ready for use, and keeps its scratch memory from call to call.
// All text that it gets is canonical, and lies outside the document. The caller keeps within DepthMax and SizeMax.
type Editor struct {
	// Pause, if not nil, is called for each run that is made. It may let others run only while the
	// document belongs to no key.
	Pause func()

	arena   *mem.Arena
	buf     []byte
	entries []entry  // of all nodes that are being built
	hashes  []uint32 // of their members' names

	testFanout int // if not 0, it replaces entriesMax, so that small documents have sections
}

// NeedsTree reports whether New stores a text of so many bytes as a tree.
func NeedsTree(size int) bool { return size > flatMax }

// New stores a document in the arena a.
func (ed *Editor) New(a *mem.Arena, text []byte) Doc {
	if !NeedsTree(len(text)) {
		return Doc{Root: mem.Handle(newPiece(a, text))}
	}
	ed.arena = a
	n := newNode(a, top)
	n.splice(a, 0, 0, ed.entriesOf(text, false)...)
	return Doc{Root: mem.Handle(n), Tree: true}
}

// ScratchBytes returns about how much memory ed keeps for later calls.
func (ed *Editor) ScratchBytes() int { return cap(ed.buf) + cap(ed.entries)*entrySize }

// entriesOf stores a list, and returns its entries. They are valid until the next call.
func (ed *Editor) entriesOf(list []byte, object bool) []entry {
	ed.entries, ed.hashes = ed.entries[:0], ed.hashes[:0]
	ed.readList(list, 0, object)
	return ed.entries
}

// readList stores the items from p on, up to a closing bracket or the end of t, where it returns. It appends to
// entries and hashes.
func (ed *Editor) readList(t []byte, p int, object bool) int {
	runAt, count := p, 0
	for p < len(t) && t[p] != ']' && t[p] != '}' {
		valueAt := p
		if object {
			valueAt = skipString(t, p) + 1
			ed.hashes = append(ed.hashes, hashName(t[p:valueAt-1]))
		}
		end := skipValue(t, valueAt, flatMax)
		if count > 0 && (end < 0 || end-runAt > runMax) {
			ed.addRun(t[runAt:p-1], count)
			runAt, count = p, 0
		}
		if end < 0 {
			var child node
			child, end = ed.readNode(t, valueAt)
			ed.entries = append(ed.entries, entry{newPiece(ed.arena, t[p:valueAt]), child, 1})
			runAt = end + 1
		} else {
			count++
		}
		p = end
		if p < len(t) && t[p] == ',' {
			p++
		}
	}
	if count > 0 {
		ed.addRun(t[runAt:p], count)
	}
	return p
}

func (ed *Editor) addRun(list []byte, count int) {
	ed.entries = append(ed.entries, entry{newPiece(ed.arena, list), 0, count})
	ed.pause()
}

func (ed *Editor) pause() {
	if ed.Pause != nil {
		ed.Pause()
	}
}

// readNode stores the container at p as a node, and returns the offset after it.
func (ed *Editor) readNode(t []byte, p int) (n node, end int) {
	const namesPerPause = 16
	entriesAt, hashesAt := len(ed.entries), len(ed.hashes)
	kind := Text(t[p:]).Kind()
	end = ed.readList(t, p+1, kind == Object) + 1

	n = newNode(ed.arena, kind)
	n.splice(ed.arena, 0, 0, ed.entries[entriesAt:]...)
	ed.deepen(n)
	if kind == Object {
		x := n.fitIndex(ed.arena, n.count())
		for position, hash := range ed.hashes[hashesAt:] {
			x.add(newSlot(hash, position))
			if position%namesPerPause == 0 {
				ed.pause()
			}
		}
	}
	ed.entries, ed.hashes = ed.entries[:entriesAt], ed.hashes[:hashesAt]
	return n, end
}
