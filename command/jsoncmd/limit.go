package jsoncmd

import (
	"math"
	"slices"

	"kvorum/command"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/jsonpath"
)

// A document that is larger than maxmemory would evict all other keys, and then itself. So a client's write is refused if a lower
// bound of the resulting text exceeds maxmemory. That bound is computed only if a cheap upper bound exceeds it, too.
//
// COMPAT: json-limits: Redis accepts such a write.

// exceedsMemory reports whether so many bytes are more than maxmemory. What a master has accepted has no limit.
func (x *call) exceedsMemory(bytes int) bool {
	const checkedMin = 64 << 10 // small writes save the lookup
	if bytes < checkedMin || x.Sess.Flags&command.Internal != 0 {
		return false
	}
	limit := x.Config.Memory("maxmemory")
	return limit != 0 && uint64(bytes) > limit
}

// mayGrow fails if a document of a size would grow beyond maxmemory.
func (x *call) mayGrow(size, growth int) (ok bool) {
	return growth <= 0 || !x.exceedsMemory(size+growth) || x.fail(errDocumentMemory)
}

// tooManyMatches reports whether the matches of a write, as far as they are found, need more memory than maxmemory.
func (x *call) tooManyMatches() bool {
	count := x.finder.Count()
	return count > keptWorkMax && x.Spec.Flags&command.Write != 0 && x.exceedsMemory(min(count, math.MaxInt/matchBytes)*matchBytes)
}

// canAffordDrafts reports whether the command may have drafts of so many bytes. Rather than stall others with much work, it may exceed the
// bound of working memory: within the headroom that the manual advises, or by what its matches take anyway.
func (x *call) canAffordDrafts(bytes, work int) bool {
	const headroomShare = 4
	if x.World.CanAffordCopy(bytes) {
		return true
	}
	edits := work / editElements
	return edits >= inPlaceEditsMax && (bytes/matchBytes <= edits || uint64(bytes) <= x.Config.Memory("maxmemory")/headroomShare)
}

// growth returns by how many bytes put makes a document longer, at least.
func (x *call) growth(t targets, v value) (bytes int) {
	outer := t.matches
	if t.merge { // only there can matches lie in each other
		outer = x.outermost(slices.Clone(t.matches))
	}
	for _, m := range outer {
		bytes += x.growthAt(m, t, v)
	}
	if len(outer) < len(t.matches) {
		for _, m := range t.matches {
			bytes += min(x.growthAt(m, t, v), 0)
		}
	}
	return bytes
}

func (x *call) growthAt(m jsonpath.Match, t targets, v value) (bytes int) {
	x.step()
	switch {
	case !v.fitsAt(len(m.Path)):
	case t.name == nil && t.merge:
		return x.editor.MergeGrowth(m.Value, v.text)
	case t.name == nil:
		return len(v.text) - m.Value.Size()
	case m.Value.Kind() == jsondoc.Object && v.fitsAt(len(m.Path)+1):
		return len(t.name) + len(":") + len(v.text)
	}
	return 0
}

// mayAssign is mayGrow for the assignments of JSON.MSET to one key.
func (x *call) mayAssign(group []*assignment) (ok bool) {
	if last := group[len(group)-1]; last.atRoot {
		return x.mayGrow(0, len(last.value.text))
	}
	var places []jsonpath.Match
	growth, largest := 0, 0
	for _, a := range group {
		if a.atRoot { // the places of the later ones may not exist in the new document
			return true
		}
		growth += x.growth(a.targets, a.value)
		largest = max(largest, a.targets.size(a.value))
		for _, m := range a.targets.matches {
			x.step()
			if a.targets.name != nil {
				m.Path = append(slices.Clip(m.Path), jsondoc.Step{Name: a.targets.name})
			}
			places = append(places, m)
		}
	}

	// A value whose place repeats another one, or lies in it, may itself be lost, or overwrite that one's value.
	overlaps := len(places) - len(x.outermost(places))
	return x.mayGrow(group[0].old.Value().Size(), growth-overlaps*largest)
}
