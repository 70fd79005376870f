package repl

import "kvorum/base/lineage"

// Resync describes a full resync that is about to replace the data.
type Resync struct {
	Host string // host of the master
	Port int
	// Old is the position of the present data, and New that of the payload.
	Old, New lineage.Position
	// Introduced says that New has the former replication IDs. Other masters tell them only in INFO.
	Introduced bool
	Own        bool // the data are from when this server was a master
	Elsewhere  bool // the server has left a working link to another master, which therefore has these data
	Recovery   bool // the payload is what this master had before its restart
	Writable   bool // it comes from a writable replica, whose own changes are in no stream
}

// Resync returns the full resync whose payload is being received or has been loaded.
func (m *Machine) Resync() Resync {
	l := &m.link
	r := Resync{Host: l.host, Port: l.port, New: l.payloadPosition(), Introduced: l.peer != nil, Own: l.ownData, Elsewhere: l.elsewhere, Recovery: m.Recovering()}
	if s := m.recovery.source(m.recovery.from); s != nil {
		r.Writable = s.writable
	}
	if m.kept && !m.dropped {
		r.Old = m.Position()
	}
	return r
}

// payloadPosition returns the position that +FULLRESYNC has named.
func (l *masterLink) payloadPosition() lineage.Position {
	p := lineage.Position{ID: l.id, Offset: l.offset}
	if l.peer != nil && l.peer.Position.ID == l.id {
		p.Former = l.peer.Position.Former
	}
	return p
}
