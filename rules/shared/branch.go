package shared

// A replica that is detached for good, say for staging, has the set of its deployment, and may be attached again one day. Its changes
// must then stay behind, as its writes do. Changes made during a failover or a partition must not. The two differ in that the other
// side answers: a node that finds a former peer working outside of its own replication tree begins a branch.
//
//	          ┌─ branch a ── maxmemory 8gb ──────────────► master: has the mainline and a
//	mainline ─┤
//	          └─ branch b ── maxmemory 3mb ── REPLICAOF ─► replica: passes up what it has of the mainline, drops b, and takes a
//
// A branch without changes costs nothing, so a needless one does no harm. Like tombstones, branches are never removed.

import "slices"

// Branch returns the branch on which changes are made; "" for the mainline.
func (s Set) Branch() string {
	if len(s.Branches) == 0 {
		return ""
	}
	return s.Branches[len(s.Branches)-1]
}

func (s Set) hasBranch(id string) bool { return id == "" || slices.Contains(s.Branches, id) }

// Extends reports whether s has all branches of another set, which therefore loses nothing if it is merged into s.
func (s Set) Extends(other Set) bool { return s.hasBranch(other.Branch()) }

// Parts reports whether one of two sets has changes on a branch that the other lacks.
func (s Set) Parts(other Set) bool {
	return slices.ContainsFunc(s.Entries, func(e Entry) bool { return !other.hasBranch(e.Branch) }) ||
		slices.ContainsFunc(other.Entries, func(e Entry) bool { return !s.hasBranch(e.Branch) })
}

// LostIn returns the entries that a later set of the same node has dropped, and not replaced by newer ones. A tombstone can lose
// against an earlier change whose node knew more deletions.
func (s Set) LostIn(later Set) (lost []Entry) {
	for _, e := range s.Entries {
		now, found := later.Find(e.Key)
		switch {
		case found && now.Value == e.Value && now.Deleted == e.Deleted, !found && e.Deleted && e.Kind == Setting: // nothing differs
		case !found, !later.hasBranch(e.Branch), now.compare(e) < 0, e.Deleted && now.TimeMs < e.TimeMs:
			lost = append(lost, e)
		}
	}
	return lost
}

// Way says what a node does with another set.
type Way uint8

// The ways. Each keeps less of the node's own set than the one before.
const (
	Keep    Way = iota // it stays on its branch
	Extend             // it moves to the other branch, if that loses nothing
	Follow             // it moves to the other branch, and drops the changes of its own
	Replace            // it drops all that it has
)

// Take returns the set that a node has after it has taken another one. Error: ErrOtherDeployment.
func (s Set) Take(other Set, way Way) (Set, error) {
	switch {
	case other.Empty():
		return s, nil
	case !s.Empty() && s.ID != other.ID:
		return s, ErrOtherDeployment
	case way == Replace:
		return other, nil
	case way == Follow, way == Extend && other.Extends(s):
		return other.Merge(s)
	}
	return s.Merge(other)
}
