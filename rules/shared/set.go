// Package shared has the rules by which the nodes of a deployment agree on shared entries: users, settings and function libraries.
//
//	Set ─ Merge ─► Set          per entry the highest Version wins; a deletion is an entry too, a tombstone
//	Set ◄─► text                for the file, for other nodes and for backups (text.go)
//	Machine                     one node: its Set, its peers, and whom it calls when (machine.go)
//
// A Set is a state-based CRDT, a map of last-writer-wins registers. Nobody leads, and any reachable node takes a change.
//
// S1: Merge is commutative, associative and idempotent, so nodes that exchange their sets converge.
// S2: a change wins over every version that its node had, whatever the clocks say.
// S3: a tombstone wins over every version made without knowledge of a deletion, and is never removed. So a deleted user returns
// only by a change that was made after a deletion.
// S4: sets with different IDs never mix: they belong to different deployments.
// S5: a set takes no entry that was made on a branch which it does not have (branch.go). So what is changed on a detached server
// never reaches the deployment that it has left. S1 to S3 hold among the nodes of one branch.
//
// A Set is a value that never changes, so any goroutine may read it. The package does not know what an entry means, and uses no
// clock, file or socket. docs/design/shared-entries.md has the reasons.
package shared

import (
	"cmp"
	"errors"
	"slices"
)

// Kind says what an entry describes. Entries of kinds that only a later release knows are stored and passed on.
type Kind string

// The kinds, and the values of their entries.
const (
	User    Kind = "user"    // all rules of an ACL user, as in ACL LIST
	Setting Kind = "config"  // the value of a directive, as in CONFIG SET
	Library Kind = "library" // the code of a function library
)

// Key identifies an entry.
type Key struct {
	Kind Kind
	Name string
}

// String returns the kind and the name, as people type them.
func (k Key) String() string { return string(k.Kind) + " " + k.Name }

// Compare orders keys by kind, then by name.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.Kind, other.Kind), cmp.Compare(k.Name, other.Name))
}

// Version orders the changes of one entry: by Deletions, then by TimeMs, then by Node.
type Version struct {
	Deletions int64  // how often the entry was deleted, as far as the node of the change knew
	TimeMs    int64  // hybrid clock: the Unix time of the change, or one more than that of the version that it replaced
	Node      string // ID of the node that made the change
	Branch    string // on which it was made; "" before the first
}

// Entry is a user, a setting or a library, or the tombstone of one.
type Entry struct {
	Key
	Version
	Deleted bool
	Value   string   // "" in a tombstone
	Former  []string // only for masteruser: its earlier values, which absent nodes may still use
}

// compare orders two versions of an entry. Nodes whose files were copied have the same ID, so the content breaks ties.
func (e Entry) compare(other Entry) int {
	tombstone := func(e Entry) int {
		if e.Deleted {
			return 1
		}
		return 0
	}
	return cmp.Or(
		cmp.Compare(e.Deletions, other.Deletions), cmp.Compare(e.TimeMs, other.TimeMs), cmp.Compare(e.Node, other.Node), cmp.Compare(e.Branch, other.Branch),
		cmp.Compare(tombstone(e), tombstone(other)), cmp.Compare(e.Value, other.Value), slices.Compare(e.Former, other.Former),
	)
}

// Set is the shared entries of a deployment, or some of them. The zero value is the set of a node that has none.
type Set struct {
	ID       string   // random, chosen with the first entry; "" if and only if there are no entries
	Branches []string // random IDs, the oldest first; changes are made on the last one
	Entries  []Entry  // sorted by Key, tombstones included
}

// ErrOtherDeployment says that two sets have different IDs (S4).
var ErrOtherDeployment = errors.New("the shared entries belong to different deployments")

// Empty reports whether the set has neither entries nor tombstones.
func (s Set) Empty() bool { return len(s.Entries) == 0 }

// Find returns the entry or the tombstone of a key.
func (s Set) Find(key Key) (Entry, bool) {
	at, found := slices.BinarySearchFunc(s.Entries, key, func(e Entry, key Key) int { return e.Key.Compare(key) })
	if !found {
		return Entry{}, false
	}
	return s.Entries[at], true
}

// Live returns the number of entries that are no tombstones.
func (s Set) Live() (count int) {
	for _, e := range s.Entries {
		if !e.Deleted {
			count++
		}
	}
	return count
}

// Merge returns s with those entries of other that are newer, and were made on a branch of s (S5). An empty set becomes the other
// one. Error: ErrOtherDeployment.
func (s Set) Merge(other Set) (Set, error) {
	if s.Empty() {
		return other, nil
	}
	if !other.Empty() && s.ID != other.ID {
		return s, ErrOtherDeployment
	}
	merged, ours := Set{ID: s.ID, Branches: s.Branches}, s.Entries
	for _, theirs := range other.Entries {
		if !s.hasBranch(theirs.Branch) {
			continue
		}
		for len(ours) > 0 && ours[0].Key.Compare(theirs.Key) < 0 {
			merged.Entries = append(merged.Entries, ours[0])
			ours = ours[1:]
		}
		if len(ours) > 0 && ours[0].Key == theirs.Key {
			if ours[0].compare(theirs) >= 0 {
				continue
			}
			ours = ours[1:]
		}
		merged.Entries = append(merged.Entries, theirs)
	}
	merged.Entries = append(merged.Entries, ours...)
	return merged, nil
}

// Since returns the entries that an earlier set lacks or has in another version, and the keys that only the earlier set has.
func (s Set) Since(earlier Set) (changed []Entry, dropped []Key) {
	for _, e := range s.Entries {
		if old, found := earlier.Find(e.Key); !found || old.compare(e) != 0 {
			changed = append(changed, e)
		}
	}
	for _, old := range earlier.Entries {
		if _, found := s.Find(old.Key); !found {
			dropped = append(dropped, old.Key)
		}
	}
	return changed, dropped
}

// Stamp gives entries the versions with which they replace those of s (S2), and returns them as a set that can be merged into s.
// Their keys must differ. newID becomes the ID of the set if s is empty. nowMs is the Unix time of the node.
func (s Set) Stamp(entries []Entry, newID, node string, nowMs int64) Set {
	change := Set{ID: cmp.Or(s.ID, newID), Branches: s.Branches, Entries: slices.Clone(entries)}
	for i := range change.Entries {
		e := &change.Entries[i]
		old, _ := s.Find(e.Key)
		e.Version = Version{Deletions: old.Deletions, TimeMs: max(nowMs, old.TimeMs+1), Node: node, Branch: s.Branch()}
		if e.Deleted {
			e.Deletions++
		}
	}
	slices.SortFunc(change.Entries, func(a, b Entry) int { return a.Key.Compare(b.Key) })
	return change
}
