package repl

import "slices"

// PSYNC knows two replication IDs, so a follower that was down during two failovers needs a full resync. For a backup this is a
// gap. So a server remembers the IDs before the second one, each with the offset at which its own stream has left that ID:
//
//	ID A ─────────┬─ ─ ─ ►                  ancestors: A up to 100
//	         ID B └──────────┬─ ─ ─ ►       id2:       B up to 250
//	             100    ID C └─────────►    id:        C
//	                        250
//
// An entry stays true as long as the stream only grows. Whatever replaces the data or ends their history clears the list, and no
// file has it. Only observers may continue from an ancestor: replicas also compare their data with the master's by its two IDs.
//
// COMPAT: repl-observer: Redis knows only two replication IDs.

// ancestorsMax is how many replication IDs are remembered in addition to the present and the second one.
const ancestorsMax = 16

// continueAs gives the stream another replication ID from its present end on. The old one becomes the second ID.
func (m *Machine) continueAs(id string) {
	if m.id2 != NoID {
		m.remember(Past{m.id2, m.id2To - 1})
	}
	m.id, m.id2, m.id2To = id, m.id, m.view.End+1
}

// beginAs gives the stream a replication ID that continues no other.
func (m *Machine) beginAs(id string) { m.id, m.id2, m.id2To, m.ancestors = id, NoID, -1, nil }

// remember adds an ancestor, and forgets the oldest one if there are too many.
func (m *Machine) remember(p Past) {
	if len(m.ancestors) == ancestorsMax {
		m.ancestors = slices.Delete(m.ancestors, 0, 1)
	}
	m.ancestors = append(m.ancestors, p)
}

// descendsFrom reports whether the stream of an ancestor, up to an offset, is the beginning of this server's stream.
func (m *Machine) descendsFrom(id string, offset int64) bool {
	return slices.ContainsFunc(m.ancestors, func(p Past) bool { return p.ID == id && offset <= p.To })
}
