// Package lineage decides how the data of two servers are related. Nothing else compares replication IDs or identities.
//
// A replication ID names a stream of writes, and an offset a point in it. A promotion or a restart continues the stream under a new ID,
// and the former ID stays valid up to that point. So the streams of a deployment form a tree, and Compare locates two servers in it:
//
//	ID A ────x────────┬──────y         x is Behind y and z
//	             ID B └─────────z      y and z have Forked
//
// Servers remember few former IDs, and Redis forgets them at a restart from an AOF. So Unrelated positions do not show that a server
// belongs to another deployment. Only its Identity does.
package lineage

import "slices"

// Span says that a server has the stream of a replication ID up to an offset.
type Span struct {
	ID string `json:"id"`
	To int64  `json:"to"`
}

// Position is the point in a replication stream whose state a server's data are. The zero value is unknown.
type Position struct {
	ID     string `json:"id,omitempty"`
	Offset int64  `json:"offset,omitempty"`
	Former []Span `json:"former,omitempty"` // the streams that ID continues, the oldest first
}

// Known reports whether the position has a replication ID.
func (p Position) Known() bool { return p.ID != "" }

// SameStream reports whether two positions have the same present replication ID, as a master and its linked replicas do. Unlike the
// result of Compare, this does not depend on when each was read.
func (p Position) SameStream(q Position) bool { return p.Known() && p.ID == q.ID }

// OtherStream is the opposite of SameStream, except that both are false for two unknown positions, as of Redis before 4.0.
func (p Position) OtherStream(q Position) bool { return p.ID != q.ID }

// Parent returns the position at which the present replication ID began. It is unknown if the server remembers no former ID.
func (p Position) Parent() Position {
	last := len(p.Former) - 1
	if last < 0 {
		return Position{}
	}
	return Position{ID: p.Former[last].ID, Offset: p.Former[last].To, Former: p.Former[:last]}
}

// Continues reports whether id is the present replication ID or a former one. It is for callers that know no offset.
func (p Position) Continues(id string) bool {
	_, ok := p.Reach(id)
	return ok
}

// Reach returns up to which offset the data have the stream of a replication ID.
func (p Position) Reach(id string) (offset int64, ok bool) {
	for _, s := range slices.Backward(p.spans()) {
		if s.ID == id {
			return s.To, true
		}
	}
	return 0, false
}

func (p Position) spans() []Span {
	if !p.Known() {
		return nil
	}
	return append(slices.Clip(p.Former), Span{p.ID, p.Offset})
}

// Relation is the result of Compare. Offsets also count the PINGs of a master, so more of the stream need not be more writes.
type Relation uint8

// How a relates to b in Compare(a, b).
const (
	Unknown   Relation = iota // a position is not known. This never means "the same"
	Equal                     // both have the same stream
	Ahead                     // a has all of b's stream, and more
	Behind                    // b has all of a's stream, and more
	Forked                    // after a common beginning, each has a part that the other lacks
	Unrelated                 // they remember no common replication ID
)

// String returns the name of the relation in lower case.
func (r Relation) String() string {
	return [...]string{"unknown", "equal", "ahead", "behind", "forked", "unrelated"}[r]
}

// Related reports whether the streams are known to have a common beginning.
func (r Relation) Related() bool { return r != Unknown && r != Unrelated }

// Linear reports whether one stream is known to be a prefix of the other, so that their offsets can be subtracted.
func (r Relation) Linear() bool { return r == Equal || r == Ahead || r == Behind }

// Compare returns how the data at a relate to those at b.
func Compare(a, b Position) Relation {
	common, related := Common(a, b)
	switch {
	case !a.Known() || !b.Known():
		return Unknown
	case !related:
		return Unrelated
	case a.Offset > common && b.Offset > common:
		return Forked
	case a.Offset > common:
		return Ahead
	case b.Offset > common:
		return Behind
	}
	return Equal
}

// Common returns the offset up to which two positions have the same stream.
func Common(a, b Position) (offset int64, related bool) {
	for _, s := range a.spans() {
		if to, ok := b.Reach(s.ID); ok {
			offset, related = max(offset, min(s.To, to)), true
		}
	}
	return offset, related
}
