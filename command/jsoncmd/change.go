package jsoncmd

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// A command changes a document in three steps. It finds the matches and checks all that can fail, while others may
// run. It calls beginChange and edits x.doc, addressing each value by its path. Then it calls commit.
//
// Others must not see a document between two edits. So a few edits are made in place and at once. Many are made in
// a draft, a copy that replaces the document at the end; others run meanwhile.

const (
	// editElements is the work of one edit, in elements of a long command.
	editElements = 8
	// draftShare keeps small changes from copying a large document: only a change that takes as long as
	// parsing 1/draftShare of the document gets a draft.
	draftShare = 16
	// inPlaceEditsMax edits get a draft in a document of any size: they take some tens of milliseconds.
	inPlaceEditsMax = 1 << 14
	// inPlaceEdits edits take no longer than replacing a document by its draft.
	inPlaceEdits = 2
	// matchBytes is about the heap that a write takes for each match, until the next garbage collections.
	matchBytes = 600
)

// beginChange prepares the open document for so many edits, which may add size bytes in all.
func (x *call) beginChange(edits, size int) (ok bool) {
	present := x.doc.Value().Size()
	if present+size > jsondoc.SizeMax {
		return x.fail(errSize)
	}
	work := editWork(edits, size)
	if !x.announce(work) {
		return false
	}
	x.Grown(size)
	x.draft = x.LeftLoop() && work >= x.LongFrom && x.maybeDraft(work)
	if !x.draft {
		x.touchKey()
	}
	return true
}

// editWork returns the work of so many edits, which add size bytes in all.
func editWork(edits, size int) (elements int) { return edits*editElements + size/textPerElement }

// maybeDraft replaces x.doc by a draft, if that pays for so much work. The command has left the loop.
func (x *call) maybeDraft(work int) (drafted bool) {
	size := x.doc.Value().Size()
	if work < min(size/(textPerElement*draftShare), editWork(inPlaceEditsMax, 0)) || !x.canAffordDrafts(x.copied+size, work) {
		return false
	}
	x.copied += size
	x.Draft(size)
	x.doc = x.doc.Copy(x.DB.ArenaOf(x.key), x.pause)
	return true
}

// discard frees a draft for the open key.
func (x *call) discard(draft jsondoc.Doc) { x.Free(object.NewJSON(x.DB.ArenaOf(x.key), nil, draft, 0)) }

// touchKey comes before the change of the open key. From then on no others run.
func (x *call) touchKey() {
	if x.LeftLoop() && x.entry.OK() {
		x.entry = x.FindAgain(x.key)
	}
	x.changed = true
}

// commit ends the edits. If none has changed the document, event is "".
func (x *call) commit(event string) {
	switch {
	case !x.draft:
		object.SetJSON(x.entry.Rec, x.doc)
	case event == "":
		x.discard(x.doc)
	default:
		x.store(x.doc)
	}
	x.draft = false
	if event != "" {
		x.notify(event)
	}
}

func (x *call) notify(event string) {
	x.DB.Modified(x.key)
	x.Notify(command.NotifyModule, event, x.key.Bytes)
	x.Dirty++
}

// store gives the open key a new document. The key keeps its TTL.
func (x *call) store(doc jsondoc.Doc) {
	x.touchKey()
	x.doc = doc
	arena, old := x.DB.ArenaOf(x.key), x.entry.Rec
	switch {
	case !x.entry.OK():
		x.entry = x.DB.Add(x.key, object.NewJSON(arena, x.key.Bytes, doc, x.Access))
		x.Notify(command.NotifyNew, "new", x.key.Bytes)
	case !object.JSONOf(old).Tree:
		root := object.Root(old)
		object.SetJSON(old, doc)
		mem.Free(root, mem.KindNode)
	default:
		// The keyspace frees a tree in slices, or leaves it to the snapshots that still read it.
		expiry, access := object.Expiry(old), object.Load(old).Access()
		x.DB.Delete(x.key, x.entry)
		x.entry = x.DB.Add(x.key, object.NewJSON(arena, x.key.Bytes, doc, access))
		if expiry >= 0 {
			x.entry = x.DB.SetExpire(x.key, x.entry, expiry)
		}
	}
}

// comparePaths orders paths as Redis does before it adds or removes values: no edit changes the path of a later one.
// A value comes before its container, and elements come from the last to the first.
func comparePaths(a, b []jsondoc.Step) int {
	for i := range min(len(a), len(b)) {
		if sign := compareSteps(a[i], b[i]); sign != 0 {
			return sign
		}
	}
	return cmp.Compare(len(b), len(a))
}

// compareSteps orders the items of one container. Names that are numbers come after other names, and in the order of
// elements. That shows in which order members are left after a deletion.
func compareSteps(a, b jsondoc.Step) int {
	if a.Name == nil {
		return cmp.Compare(b.Index, a.Index)
	}
	x, y := a.Name[1:len(a.Name)-1], b.Name[1:len(b.Name)-1]
	m, n := numberOf(x), numberOf(y)
	if m >= 0 && n >= 0 {
		m, n = n, m
	}
	return cmp.Or(cmp.Compare(m, n), bytes.Compare(x, y))
}

// numberOf returns the number that a name spells, or -1.
func numberOf(name []byte) int {
	if len(name) == 0 || name[0] < '0' || name[0] > '9' {
		return -1
	}
	n, err := strconv.Atoi(string(name))
	if err != nil {
		return -1
	}
	return n
}

// outermost sorts matches by comparePaths, and drops those that repeat another one or lie inside it.
func (x *call) outermost(matches []jsonpath.Match) []jsonpath.Match {
	if len(matches) < 2 {
		return matches
	}
	slices.SortFunc(matches, func(a, b jsonpath.Match) int {
		x.step()
		return comparePaths(a.Path, b.Path)
	})
	kept := len(matches) - 1
	for i := kept - 1; i >= 0 && x.step(); i-- {
		path, outer := matches[i].Path, matches[kept].Path
		if len(path) < len(outer) || comparePaths(path[:len(outer)], outer) != 0 {
			kept--
			matches[kept] = matches[i]
		}
	}
	return matches[kept:]
}

// An update is a command that changes each match of some types, and replies a result for each.
type update struct {
	event   string
	accepts func(jsondoc.Kind) bool
	none    string // the error for a legacy path without such a match
	shifts  bool   // the change moves elements, so the matches are changed in the order of comparePaths
}

// result is what an update did to one match. The zero value stands for a match that it did not change.
type result struct {
	done   bool
	number jsondoc.Number
	text   []byte // the new number, or the element that was removed
	old    []byte // the number before the change
}

func intResult(n int) result { return result{done: true, number: jsondoc.IntNumber(int64(n))} }

// selectFor opens the key of an update and finds the matches of a path. It sets x.order to the positions of those that
// the update accepts, in the order in which they are to be changed, and clears x.results.
func (x *call) selectFor(u *update, path []byte, legacy bool) (matches []jsonpath.Match, ok bool) {
	if !x.openExisting() {
		return nil, false
	}
	matches, ok = x.find(path)
	if !ok {
		return nil, false
	}
	x.order, x.results = slices.Grow(x.order[:0], len(matches)), slices.Grow(x.results[:0], len(matches))
	for i, m := range matches {
		x.step()
		x.results = append(x.results, result{})
		if u.accepts(m.Value.Kind()) {
			x.order = append(x.order, i)
		}
	}
	if legacy && len(x.order) == 0 {
		return nil, x.fail(u.none)
	}
	if u.shifts {
		slices.SortFunc(x.order, func(i, j int) int {
			x.step()
			return cmp.Or(comparePaths(matches[i].Path, matches[j].Path), i-j)
		})
	}
	return matches, true
}

// apply makes an update: it calls edit for the matches in x.order, with the values that they have by then. Each edit
// adds size bytes at most, and at least that without two quotes.
func (x *call) apply(u *update, matches []jsonpath.Match, size int, edit func([]jsondoc.Step, jsondoc.Value) result) (ok bool) {
	if len(x.order) == 0 {
		return true
	}
	if !x.mayGrow(x.doc.Value().Size(), len(x.order)*(size-len(`""`))) || !x.beginChange(len(x.order), len(x.order)*size) {
		return false
	}
	event := ""
	for n, i := range x.order {
		x.results[i] = edit(matches[i].Path, x.current(matches[i], n))
		if x.results[i].done {
			event = u.event
		}
	}
	x.commit(event)
	return true
}

// current returns the value at the path of a match after so many edits, none of which has removed it.
func (x *call) current(m jsonpath.Match, edits int) jsondoc.Value {
	if edits == 0 {
		return m.Value
	}
	x.step()
	v, _ := x.doc.Value().At(m.Path)
	return v
}

// lastResult returns the result that a legacy path replies.
func (x *call) lastResult() result { return x.results[x.order[len(x.order)-1]] }

// replyIntegers replies the results of an update.
func (x *call) replyIntegers(legacy bool) {
	if legacy {
		x.W.Int(x.lastResult().number.Int)
		return
	}
	x.replyNumbers()
}

func (x *call) replyNumbers() {
	x.W.Array(len(x.results))
	for _, r := range x.results {
		if r.done {
			x.replyNumber(r.number)
		} else {
			x.W.Null()
		}
	}
}
