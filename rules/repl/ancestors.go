package repl

import (
	"slices"

	"kvorum/base/lineage"
)

// PSYNC knows two replication IDs, so a follower that was down during two failovers needs a full resync. For a backup this is a
// gap. So a server remembers the IDs before the second one, each with the offset at which its own stream has left that ID:
//
//	ID A ─────────┬─ ─ ─ ►                  ancestors: A up to 100
//	         ID B └──────────┬─ ─ ─ ►       id2:       B up to 250
//	             100    ID C └─────────►    id:        C
//	                        250
//
// An entry stays true as long as the stream only grows. A full resync replaces the list by the master's, and a restart takes it from the
// record of the data directory. Only observers may continue from an ancestor. A replica learns from the list that a full resync loses nothing.
//
// COMPAT: repl-observer: Redis knows only two replication IDs.

// ancestorsMax is how many replication IDs are remembered in addition to the present and the second one.
const ancestorsMax = 16

// continueAs gives the stream another replication ID from its present end on. The old one becomes the second ID.
func (m *Machine) continueAs(id string) {
	if m.id2 != NoID {
		m.remember(lineage.Span{ID: m.id2, To: m.id2To - 1})
	}
	m.id, m.id2, m.id2To = id, m.id, m.view.End+1
}

// beginAs gives the stream a replication ID that continues no other.
func (m *Machine) beginAs(id string) { m.id, m.id2, m.id2To, m.ancestors = id, NoID, -1, nil }

// remember adds an ancestor, and forgets the oldest one if there are too many.
func (m *Machine) remember(p lineage.Span) {
	if len(m.ancestors) == ancestorsMax {
		m.ancestors = slices.Delete(m.ancestors, 0, 1)
	}
	m.ancestors = append(m.ancestors, p)
}

// descendsFrom reports whether the stream of an ancestor, up to an offset, is the beginning of this server's stream.
func (m *Machine) descendsFrom(id string, offset int64) bool {
	return slices.ContainsFunc(m.ancestors, func(p lineage.Span) bool { return p.ID == id && offset <= p.To })
}

// inheritAncestors takes the replication IDs that came before id from a position that continues it.
func (m *Machine) inheritAncestors(p lineage.Position, id string) {
	if !p.Continues(id) {
		return
	}
	for _, s := range p.Former {
		if s.ID == id {
			return
		}
		m.remember(s)
	}
}

// Position returns the replication IDs of the stream, and its end at the last event.
func (m *Machine) Position() lineage.Position {
	p := lineage.Position{ID: m.id, Offset: m.view.End, Former: slices.Clone(m.ancestors)}
	if m.id2 != NoID {
		p.Former = append(p.Former, lineage.Span{ID: m.id2, To: m.id2To - 1})
	}
	return p
}
