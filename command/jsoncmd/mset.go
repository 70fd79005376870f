package jsoncmd

import (
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
)

// assignment is one triplet of JSON.MSET.
type assignment struct {
	key     int         // index in Ctx.Keys
	old     jsondoc.Doc // the key's document before the command, unless atRoot
	value   value
	atRoot  bool
	targets targets // unless atRoot

	doc     jsondoc.Doc // if it has a root, what the key gets at this point: the new document if atRoot, else a draft
	drafted bool        // the edits have been made, in the doc of this assignment or an earlier one
	done    bool        // and they have changed something
}

// mset evaluates all paths before it changes anything, as Redis does.
func mset(x *call) {
	if len(x.Args)%3 != 1 {
		x.Err(x.Spec.ErrArity())
		return
	}
	all, ok := x.planAssignments()
	if !ok {
		return
	}
	x.checkAssignments(all)
	for i := range all {
		if a := &all[i]; a.atRoot {
			a.doc = x.editor.New(x.DB.ArenaOf(x.Keys[i]), a.value.text)
			x.step()
		}
	}
	if x.LeftLoop() {
		for _, group := range x.groupByKey(all) {
			x.draftAssignments(group)
		}
	}

	x.changed = true
	for i, a := range all {
		x.lookup(i) // again, since a key may be named twice
		switch {
		case a.atRoot:
			x.replaceDocument(a.doc)
		case a.doc.Root != 0:
			x.store(a.doc)
		case !a.drafted && x.put(a.targets, a.value):
			x.commit("json.mset")
		}
		if a.atRoot || a.done {
			x.notify("json.mset")
		}
	}
	x.W.OK()
}

func (x *call) planAssignments() (all []assignment, ok bool) {
	all = make([]assignment, len(x.Keys))
	added := 0   // to any keys, since they may be the same
	largest := 0 // of the documents that are edited
	for i := range all {
		a, path := &all[i], x.Args[2+3*i]
		if !x.open(i) {
			return nil, false
		}
		a.key, a.atRoot = i, jsonpath.IsRoot(path)
		if !a.atRoot {
			if !x.entry.OK() {
				return nil, x.fail(errNotAtRoot)
			}
			a.targets, ok = x.targetsOf(path, setOptions{})
			if !ok {
				return nil, false
			}
			a.old, a.targets.matches = x.doc, x.outermost(a.targets.matches)
			largest = max(largest, x.doc.Value().Size())
		}
		a.value, ok = x.parse(x.Args[3+3*i], noCode)
		edits := max(len(a.targets.matches), 1)
		size := edits * a.targets.size(a.value)
		added += size
		switch {
		case !ok || !x.announce(editWork(edits, size)) || !x.step():
			return nil, false
		case !a.atRoot && x.doc.Value().Size()+added > jsondoc.SizeMax:
			return nil, x.fail(errSize)
		}
	}

	if x.exceedsMemory(largest + added) {
		for _, group := range x.groupByKey(all) {
			if !x.mayAssign(group) {
				return nil, false
			}
		}
	}
	x.Grown(added)
	return all, true
}

// groupByKey returns the assignments of each key, in their order.
func (x *call) groupByKey(all []assignment) (groups [][]*assignment) {
	indexes := map[string]int{}
	for i, k := range x.Keys {
		x.step()
		at, seen := indexes[string(k.Bytes)]
		if !seen {
			at = len(groups)
			indexes[string(k.Bytes)] = at
			groups = append(groups, nil)
		}
		groups[at] = append(groups[at], &all[i])
	}
	return groups
}

// draftAssignments makes the edits of one key while others run: in its new document, or in a draft if they are worth one.
func (x *call) draftAssignments(group []*assignment) {
	work := 0 // in the old document
	for _, a := range group {
		if a.atRoot {
			break
		}
		edits := len(a.targets.matches)
		work += editWork(edits, edits*a.targets.size(a.value))
	}

	var doc *jsondoc.Doc // where edits are made
	first := group[0]
	x.key, x.doc = x.Keys[first.key], first.old
	if work > editWork(inPlaceEdits, 0) && x.maybeDraft(work) {
		first.doc, doc = x.doc, &first.doc
	}
	changed := false
	for _, a := range group {
		switch {
		case a.atRoot:
			doc, changed = &a.doc, true
		case doc != nil:
			x.doc = *doc
			a.drafted, a.done = true, x.put(a.targets, a.value)
			*doc, changed = x.doc, changed || a.done
		}
	}
	if doc != nil && !changed {
		x.discard(first.doc)
		first.doc = jsondoc.Doc{}
	}
}
