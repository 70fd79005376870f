package repl

import (
	"context"

	"kvorum/base/nodeinfo"
	"kvorum/command"
	rules "kvorum/rules/repl"
)

// promotableAskMs is the least time between two questions to a replica whether it can be promoted.
const promotableAskMs = 5000

// refreshPace gives the frontend the limit for writes. The driver's goroutine calls it.
func (r *Node) refreshPace() {
	lagging := false
	r.driver.Ask(func(m *rules.Machine) {
		r.front.Pacer.Set(m.Pace())
		lagging = m.Lagging()
	})
	if !lagging {
		return
	}

	// The replication protocol does not tell replica-priority. It matters only while a replica lags, so the master asks only then.
	now := r.NowMs()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rc := range r.peers {
		if rc.port != 0 && !rc.observer && now >= rc.askPromotableAt {
			rc.askPromotableAt = now + promotableAskMs
			go r.guard(func() { r.askPromotable(rc) })
		}
	}
}

// askPromotable tells the machine whether a failover may choose a replica. Without an answer of that replica nothing changes.
func (r *Node) askPromotable(rc *replicaConn) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*askTimeout)
	defer cancel()
	s, err := r.askStatus(ctx, rc.host, rc.port, "replication")
	if err != nil || s.Role != nodeinfo.Replica || s.Position.ID != r.ReplID() {
		return
	}
	promotable := s.Link.Priority != 0
	if r.eng.View() != nil { // a cluster ignores the priority
		promotable = !s.Link.NoFailover
	}
	r.driver.Change(func(m *rules.Machine) { m.SetPromotable(rc.id, promotable) })
}

// Drain has repl-lag-target slow writers down until a replica has caught up, or ends this. Any goroutine.
func (r *Node) Drain(on bool) { r.driver.Change(func(m *rules.Machine) { m.Drain(on) }) }

// AwaitRejoin is rules.Machine.AwaitRejoin. Any goroutine.
func (r *Node) AwaitRejoin(member string) {
	r.driver.Change(func(m *rules.Machine) { m.AwaitRejoin(member) })
}

// ReplicaIsMember implements command.ReplicationHost.
func (r *Node) ReplicaIsMember(sess *command.Session, member string) {
	r.driver.Post(rules.IsMember{Peer: rules.PeerID(sess.ID), Member: member})
}

// AtRisk is rules.Machine.AtRisk, now. Any goroutine.
func (r *Node) AtRisk() (risk rules.Risk) {
	r.driver.Ask(func(m *rules.Machine) { risk = m.AtRisk(r.NowMs()) })
	return risk
}
