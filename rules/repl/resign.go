package repl

import "kvorum/base/lineage"

// After a FAILOVER from A to B, both remember their roles, and A knows B only by its IP address. If B comes back at another address, as a
// recreated container does, A would wait for it for ever. But B can find A, through its configured replicaof. So they swap back:
//
//	B ── asks A (start.go) ─────────────► A      A still follows B's old address, so B resigns: it starts as A's replica
//	B ── PSYNC, with Offer.Resigned ────► A      A's own master says that it is none, so A takes its configured role
//	B ── the writes that A lacks ───────► A      a recovery (recovery.go), before A accepts writes
//
// B resigns before A is promoted, so there are never two masters.

// resignedStream returns the stream that this server hands back: the recorded one, or its own if that continues it. Clients can write
// between the decision of a running master and the change of its role.
func (m *Machine) resignedStream(recorded lineage.Position) lineage.Position {
	if own := m.Position(); own.Continues(recorded.ID) && !m.isUnusedID() {
		return own
	}
	return recorded
}

// acceptsResignation reports whether a request comes from the master that this replica remembers, which has resigned.
func (m *Machine) acceptsResignation(e *Psync) bool {
	stream := e.Info.Offer.Resigned
	if !stream.Known() || !m.self().Revertible {
		return false
	}
	orphaned := m.IsReplica() && m.link.state < LinkPayload
	busy := m.bound.on || m.atRest || m.Recovering()
	followedIt := !m.link.cached || stream.Continues(m.id) // else it has had another master since
	return orphaned && !busy && followedIt
}

// succeed makes this replica the master of the server that has resigned. The link has ended.
func (m *Machine) succeed(e Psync) {
	m.warn("The master that this server has followed since a failover has restarted as its replica, at %s. This server is a master "+
		"again, as configured.", (&Peer{Info: e.Info}).Name())

	var own lineage.Position
	if m.link.cached {
		own = m.Position()
	}
	r := &m.recovery
	*r = recovery{state: recoverySeeking, successor: true, last: e.Info.Offer.Resigned, changes: m.view.Changes}
	r.last.Offset = unknownEnd
	r.end = r.offsetOn(own.ID, own.Offset)
	for _, name := range e.Info.Offer.Replicas {
		r.sources = append(r.sources, source{name: name, end: -1, askedAt: -inquireMs})
	}

	m.do(PauseWrites{})
	m.becomeMaster()
	m.hold(e)
}
