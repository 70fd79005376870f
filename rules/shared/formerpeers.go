package shared

// A master or a replica that is no longer linked stays in the file: a master that returns after a failover has no other peers to ask,
// and the tool must know who may still need old credentials. The node keeps looking at it:
//
//	down, or a replica whose link is down ─► remembered, for formerKeptMs
//	elsewhere in this node's tree         ─► forgotten
//	anything else                         ─► Separate ─► still so after separateGraceMs, or Detach: forgotten, and a branch begins
//
// A replica whose link is up leaves that decision to its master.
// During the grace period it may yet be a failover, whose old master has not been reconfigured. The tool refuses changes meanwhile.

import (
	"errors"
	"slices"
)

const (
	probeMinMs      = 500 // between the probes of a former peer; doubles
	probeMaxMs      = 10_000
	probeSeparateMs = 2_000
	separateGraceMs = 30_000
	formerKeptMs    = 7 * 86_400_000
	formerMax       = 16
)

// retire makes the peers that are not linked Former. Of those that are no members it keeps only a master, which may be Redis.
func (m *Machine) retire(nowMs int64, gone map[string]*peer) {
	var oldest *peer
	former, follows := 0, m.follows()
	m.peers = slices.DeleteFunc(m.peers, func(p *peer) bool {
		if gone[p.Address] == nil {
			return false
		}
		if p.Relation != Former {
			p.followed = p.Relation == Master && p.synced
			p.Relation, p.Up, p.Err, p.agreed = Former, false, nil, ""
			p.formerMs, p.nextCallMs, p.retryMs = nowMs, nowMs+probeMinMs, probeMinMs
		}
		if !p.member && (!p.followed || follows) || nowMs-p.formerMs > formerKeptMs || p.Separate && follows {
			return true
		}
		if oldest == nil || p.formerMs < oldest.formerMs {
			oldest = p
		}
		former++
		return false
	})
	if former > formerMax {
		m.forget(oldest)
	}
}

// follows reports whether the node has a master with the same set, which decides about branches.
func (m *Machine) follows() bool {
	return slices.ContainsFunc(m.peers, func(p *peer) bool { return p.Relation == Master && p.agreed != "" })
}

func (m *Machine) forget(p *peer) {
	m.peers = slices.DeleteFunc(m.peers, func(other *peer) bool { return other == p })
}

// hasMaster reports whether the node is a replica whose link is up.
func (m *Machine) hasMaster() bool {
	return slices.ContainsFunc(m.peers, func(p *peer) bool { return p.Relation == Master && p.Up })
}

// probed takes note of what a former peer has answered. With an error, theirs may still have the role.
func (m *Machine) probed(nowMs int64, p *peer, theirs Summary, err error) {
	p.retryMs = min(max(2*p.retryMs, probeMinMs), probeMaxMs)
	switch {
	case errors.Is(err, ErrUnreachable), theirs.Role == IsConnecting:
		p.Separate = false
	case err == nil && theirs.ReplID == m.replID && (theirs.Role == IsReplica || theirs.Node == m.node), m.follows(): // by a virtual IP, it is this node
		m.forget(p)
	case err != nil && theirs.Role == IsReplica && (!p.followed || m.hasMaster()): // it does not tell of whom
		m.forget(p)
	case m.hasMaster():
		p.Separate = false
	case !p.Separate:
		p.Separate, p.separateMs = true, nowMs
	}
	p.nextCallMs, p.answeredMs = nowMs+p.retryMs, nowMs
	if p.Separate {
		p.nextCallMs = nowMs + probeSeparateMs
	}
}

// Left returns the addresses of the former peers that were still separate at the end of their grace period. Detach must follow.
func (m *Machine) Left() (addresses []string) {
	for _, p := range m.peers {
		if p.Separate && p.answeredMs-p.separateMs >= separateGraceMs && !m.hasMaster() {
			addresses = append(addresses, p.Address)
		}
	}
	return addresses
}

// Detach forgets former peers, and begins a branch with a new random ID.
func (m *Machine) Detach(addresses []string, branch string) {
	m.peers = slices.DeleteFunc(m.peers, func(p *peer) bool { return p.Relation == Former && slices.Contains(addresses, p.Address) })
	if next := m.set; !next.Empty() {
		next.Branches = append(slices.Clip(next.Branches), branch)
		m.use(next)
	}
}
