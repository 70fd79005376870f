//kvorum:also race memdebug

package jsondoc

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/data/mem"
)

// model is a value as plain Go data. A scalar has only text; a container has its brackets there.
type model struct {
	text  string
	names []string
	items []*model
}

func (m *model) isObject() bool    { return m.text == "{}" }
func (m *model) isContainer() bool { return m.isObject() || m.text == "[]" }

func (m *model) append(dst []byte) []byte {
	if !m.isContainer() {
		return append(dst, m.text...)
	}
	return append(m.appendItems(append(dst, m.text[0])), m.text[1])
}

func (m *model) appendItems(dst []byte) []byte {
	for i, item := range m.items {
		if i > 0 {
			dst = append(dst, ',')
		}
		if m.isObject() {
			dst = append(append(dst, m.names[i]...), ':')
		}
		dst = item.append(dst)
	}
	return dst
}

func (m *model) step(i int) Step {
	if m.isObject() {
		return Step{Name: []byte(m.names[i])}
	}
	return Step{Index: i}
}

// trial changes a document and its model alike.
type trial struct {
	*testing.T
	r     *rand.Rand
	arena *mem.Arena
	ed    Editor
	doc   Doc
	root  *model
	names int
}

// text returns the inside of a string, with bytes that a careless scan would take for structure.
func (tr *trial) text() string {
	s := []string{"", "a", `\\`, `\"`, "],", `}\\\":`}[tr.r.IntN(6)]
	if tr.r.IntN(60) == 0 {
		s += strings.Repeat("x", tr.r.IntN(2*flatMax))
	}
	return s
}

func (tr *trial) name() string {
	tr.names++
	return fmt.Sprintf(`"%d%s"`, tr.names, tr.text())
}

// value returns a value of about so many items.
func (tr *trial) value(size int) *model {
	if size <= 1 {
		return &model{text: []string{"null", "true", "-12", "2.5e-9", "[]", "{}", `"` + tr.text() + `"`}[tr.r.IntN(7)]}
	}
	m := &model{text: []string{"[]", "{}"}[tr.r.IntN(2)]}
	for size > 0 {
		part := 1
		if tr.r.IntN(12) == 0 {
			part += tr.r.IntN(size) / 2
		}
		m.items, m.names = append(m.items, tr.value(part)), append(m.names, tr.name())
		size -= part
	}
	return m
}

func (tr *trial) someValue() *model { return tr.value([]int{1, 1, 1, 4, 30, 300}[tr.r.IntN(6)]) }

func (tr *trial) edit() {
	m, path := tr.root, []Step(nil)
	for len(m.items) > 0 && tr.r.IntN(3) > 0 {
		i := tr.r.IntN(len(m.items))
		m, path = m.items[i], append(path, m.step(i))
	}
	switch n, op := len(m.items), tr.r.IntN(20); {
	case !m.isContainer() || op == 0:
		*m = *tr.someValue()
		tr.ed.Replace(&tr.doc, path, m.append(nil))
	case !m.isObject():
		from := tr.r.IntN(n + 1)
		to := min(from+tr.r.IntN([]int{2, 2, 2, n + 1}[tr.r.IntN(4)]), n)
		added := &model{text: "[]"}
		for range tr.r.IntN(3) {
			added.items = append(added.items, tr.someValue())
		}
		m.items = slices.Replace(m.items, from, to, added.items...)
		tr.ed.Splice(&tr.doc, path, from, to, added.appendItems(nil))
	case op < 10:
		m.items, m.names = append(m.items, tr.someValue()), append(m.names, tr.name())
		tr.ed.Add(&tr.doc, path, []byte(m.names[n]), m.items[n].append(nil))
	default:
		for count := []int{1, 1, 1, 1, 1, n}[tr.r.IntN(6)]; count > 0 && len(m.items) > 0; count-- {
			i, last := tr.r.IntN(len(m.items)), len(m.items)-1
			tr.ed.Delete(&tr.doc, append(path, m.step(i)))
			m.items[i], m.names[i] = m.items[last], m.names[last]
			m.items, m.names = m.items[:last], m.names[:last]
		}
	}
}

// check compares all ways to read v with the model.
func (tr *trial) check(v Value, m *model) {
	want := m.append(nil)
	if have := v.Append(nil); string(have) != string(want) || v.Size() != len(want) || v.Len() != len(m.items) {
		tr.Fatalf("size %d, length %d\nhave %s\nwant %s", v.Size(), v.Len(), have, want)
	}
	if v.node == 0 {
		if m.isContainer() && len(want) > flatMax {
			tr.Fatalf("I2: a container of %d bytes is text", len(want))
		}
		return
	}
	tr.checkSections(v.node)
	from := tr.r.IntN(len(m.items) + 2)
	it := v.ItemsFrom(from)
	for i, item := range m.items {
		child, ok := v.Child(m.step(i))
		if !ok || i >= from && (!it.Next() || it.Index != i || !Equal(it.Value, child, false)) {
			tr.Fatalf("item %d of %d is not found, or not by an iterator from %d", i, len(m.items), from)
		}
		tr.check(child, item)
	}
	if _, found := v.Child(Step{Name: []byte(`"none"`)}); found || it.Next() {
		tr.Fatal("there is an item too many")
	}
}

// checkSections checks the B-tree of a container, and returns its height.
func (tr *trial) checkSections(n node) (height int) {
	if tr.ed.tooLong(n) || (n.isSection() && n.len() == 0) {
		tr.Fatalf("a node has %d entries", n.len())
	}
	for i := range n.len() {
		below := 0
		if e := n.entry(i); e.child.isSection() {
			below = tr.checkSections(e.child)
			if e.count != e.child.count() {
				tr.Fatalf("a section of %d items counts as %d", e.child.count(), e.count)
			}
		}
		if i > 0 && below != height {
			tr.Fatalf("neighbors have the heights %d and %d", height, below)
		}
		height = below
	}
	return height + 1
}

// hold does what a snapshot does. The function that it returns checks that the text has stayed.
func (tr *trial) hold(h Holder) (release func()) {
	var pieces []Piece
	var texts []string
	if tr.doc.Tree {
		Tree(tr.doc.Root).Pieces(func(_ byte, p Piece) {
			if p != 0 {
				p.Hold(h)
				pieces, texts = append(pieces, p), append(texts, string(p.Text()))
			}
		})
	}
	return func() {
		for i, p := range pieces {
			if string(p.Text()) != texts[i] {
				tr.Fatalf("I3: a held piece has changed from %s to %s", texts[i], p.Text())
			}
			p.Release(h)
		}
	}
}

// relocate moves every block of a tree, in small steps, and then replaces the document by a copy.
func (tr *trial) relocate() {
	if tr.doc.Tree {
		left := map[mem.Handle]bool{}
		Tree(tr.doc.Root).Blocks(func(h mem.Handle) { left[h] = true })
		for from, more := 0, true; more; more = from != 0 {
			_, from = Tree(tr.doc.Root).Move(from, 3, func(h mem.Handle) mem.Handle {
				if !left[h] {
					return h
				}
				delete(left, h)
				defer mem.Free(h, mem.KindNode)
				return copyBlock(tr.arena, h)
			})
		}
		if len(left) > 0 {
			tr.Fatalf("%d blocks were not moved", len(left))
		}
	}
	copied := tr.doc.Copy(tr.arena, func() {})
	tr.free()
	tr.doc = copied
}

func (tr *trial) free() {
	for tr.doc.Tree && !Tree(tr.doc.Root).Free(2) {
	}
	mem.Free(tr.doc.Root, mem.KindNode)
}

func runTrial(t *testing.T, r *rand.Rand) {
	tr := trial{T: t, r: r, arena: mem.NewArena()}
	defer tr.arena.Close()
	tr.ed.testFanout = []int{2, 3, 4, entriesMax}[r.IntN(4)]
	tr.root = tr.value(1 << r.IntN(11))
	tr.doc = tr.ed.New(tr.arena, tr.root.append(nil))
	for range 3 {
		var releases []func()
		for i := range 40 {
			if i == 10 || i == 20 {
				releases = append(releases, tr.hold(Snapshot(len(releases))))
			}
			tr.edit()
			if i%5 == 0 {
				tr.check(tr.doc.Value(), tr.root)
			}
		}
		for _, release := range releases {
			release()
		}
		tr.relocate()
	}
	tr.check(tr.doc.Value(), tr.root)
	tr.free()
	if used := tr.arena.UsedBytes(); used != 0 {
		t.Fatalf("%d bytes are lost", used)
	}
}

func TestEditsMatchAModel(t *testing.T) {
	r := seeded(t)
	for range 40 {
		runTrial(t, r)
	}
}

func FuzzEdits(f *testing.F) {
	f.Add(uint64(1))
	f.Fuzz(func(t *testing.T, seed uint64) { runTrial(t, rand.New(rand.NewPCG(seed, 1))) })
}

func TestAChangeRewritesOneRun(t *testing.T) {
	arena := mem.NewArena()
	defer arena.Close()
	var ed Editor
	doc := ed.New(arena, []byte(`{"rows":[`+strings.Repeat(`{"id":1,"name":"some text"},`, 40000)+`0]}`))
	tr := trial{T: t, doc: doc}
	defer tr.hold(Snapshot(0))() // so every piece that is rewritten takes new memory
	before := arena.UsedBytes()
	ed.Replace(&doc, []Step{{Name: []byte(`"rows"`)}, {Index: 20000}, {Name: []byte(`"id"`)}}, []byte("12345"))
	if grown := arena.UsedBytes() - before; grown <= 0 || grown > flatMax {
		t.Errorf("the change has written %d bytes", grown)
	}
}

// An edit shifts entries of one node on each level. So short nodes and few levels bound its work, in any order of edits.
func TestEditsKeepTheNodesOfALongArrayShort(t *testing.T) {
	tr := trial{T: t, r: seeded(t), arena: mem.NewArena()}
	defer tr.arena.Close()
	padding := strings.Repeat("x", runMax/3)
	tr.root, tr.doc = &model{text: "[]"}, tr.ed.New(tr.arena, []byte("[]"))
	for i := range 12_000 {
		at, item := []int{0, i, tr.r.IntN(i + 1)}[i%3], &model{text: fmt.Sprintf(`"%d%s"`, i, padding)}
		tr.root.items = slices.Insert(tr.root.items, at, item)
		tr.ed.Splice(&tr.doc, nil, at, at, []byte(item.text))
	}
	if height := tr.checkSections(tr.doc.Value().node); height != 3 {
		t.Errorf("%d levels", height)
	}
	for length := len(tr.root.items); length > 0; length = len(tr.root.items) {
		from := tr.r.IntN(length)
		to := from + 1 + tr.r.IntN(length-from)
		tr.root.items = slices.Delete(tr.root.items, from, to)
		tr.ed.Splice(&tr.doc, nil, from, to, nil)
		tr.check(tr.doc.Value(), tr.root)
	}
}

func TestMergePatch(t *testing.T) {
	arena := mem.NewArena()
	defer arena.Close()
	for _, tc := range [][3]string{
		{`{"a":1,"b":{"c":2,"d":3}}`, `{"b":{"c":null,"e":[null]},"f":null}`, `{"a":1,"b":{"d":3,"e":[null]}}`},
		{`[1]`, `{"a":{"b":null,"c":{"d":null}}}`, `{"a":{"c":{}}}`},
		{`{"a":{"b":1}}`, `{"a":7}`, `{"a":7}`},
		{`{"a":1}`, `null`, `null`},
	} {
		var ed Editor
		doc := ed.New(arena, []byte(tc[0]))
		if have, want := ed.MergeGrowth(doc.Value(), []byte(tc[1])), len(tc[2])-len(tc[0]); have > want || have < want-1 {
			t.Errorf("%s with %s grows by %d, not %d", tc[0], tc[1], want, have)
		}
		ed.Merge(&doc, nil, []byte(tc[1]))
		if have := doc.Value().Append(nil); string(have) != tc[2] {
			t.Errorf("%s with %s: have %s, want %s", tc[0], tc[1], have, tc[2])
		}
	}
}
