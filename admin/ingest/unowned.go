package ingest

import (
	"slices"

	"kvorum/data/rdb"
)

// unowned are the keys that masters had in slots of other masters when their cluster was saved. A key-by-key migration leaves such keys
// on its target. If the slot's owner has the key, too, clients saw that one, and the other may be older. So these keys are loaded
// last, and only if no other file has brought them. In a slot that was not migrating they were invisible, and may have been deleted at the
// owner: those are loaded only on request.
type unowned map[name]*unownedKey

type unownedKey struct {
	files  []string // those of the masters that did not own its slot
	wanted bool     // its slot was migrating, or the operator takes strays
	loaded bool
}

// add notes a key of a file.
func (u unowned) add(path string, it *rdb.Item, wanted bool) {
	n := name{it.DB, string(it.Key)}
	if u[n] == nil {
		u[n] = &unownedKey{wanted: wanted}
	}
	u[n].files = append(u[n].files, path)
}

// ownKeys returns a filter for the keys of a file that were in its master's own slots.
func (u unowned) ownKeys(path string) func(*rdb.Item) bool {
	if len(u) == 0 {
		return nil
	}
	return func(it *rdb.Item) bool {
		k := u[name{it.DB, string(it.Key)}]
		return k == nil || !slices.Contains(k.files, path) && k.take()
	}
}

// files returns the files with keys that are still missing after ownKeys.
func (u unowned) files() (paths []string) {
	for _, k := range u {
		if k.wanted && !k.loaded && !slices.Contains(paths, k.files[0]) {
			paths = append(paths, k.files[0])
		}
	}
	slices.Sort(paths)
	return paths
}

// isMissing is a filter for those keys.
func (u unowned) isMissing(it *rdb.Item) bool {
	k := u[name{it.DB, string(it.Key)}]
	return k != nil && k.wanted && k.take()
}

// take reports whether the key has not been loaded yet. It counts as loaded afterwards.
func (k *unownedKey) take() bool {
	first := !k.loaded
	k.loaded = true
	return first
}
