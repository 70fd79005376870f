package cluster

import (
	"slices"

	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
)

// With repl-fast-failover on all nodes, a synchronous master that seems to have crashed (package rules/crash) is flagged PFAIL at once:
//
//	connections refused ─► PFAIL ─► a majority of the masters: FAIL ─► the group's election and lease ─► forced votes
//
// Only the first step is new. If the master lives after all, the group's election stops it, and nothing is lost. No promise of this node
// (promise.go) is shortened, so a replica outside of the group still gets no vote before the master's lease has ended.

const (
	fastStartMax = 40 // startMax in a group: the replicas only have to exchange their offsets
	// fastRenewals replaces renewals, because the node timeout of such a cluster is short. A silent master is asked sooner, and a lease
	// outlasts a stall of three quarters of the timeout.
	fastRenewals = 8
	// survivorsMin is how many members must remain for the smallest group to commit writes again.
	survivorsMin = 2
)

// allFailOverFast reports whether this node, and all that it has heard, have repl-fast-failover.
func (m *Machine) allFailOverFast() bool {
	lacksIt := func(n *Node) bool { return n != m.self && n.heardAt != 0 && !n.fast }
	return m.settings.FastFailover && !slices.ContainsFunc(m.list, lacksIt)
}

// hasFastGroup reports whether the rules of this file apply to this node's shard.
func (m *Machine) hasFastGroup() bool { return m.server.Group.InGroup && m.allFailOverFast() }

// watchCrash suspects a synchronous master whose process seems to have ended.
func (m *Machine) watchCrash(e LinkDown) {
	l := m.links[e.Link]
	if l == nil || l.inbound() {
		return
	}
	n := l.node
	n.crash.Ended(m.now, l.open, e.Refused)

	gone := n.crash.Refuses() && n.in == nil // a crash also closes the connection that the node has made
	if !gone || n.is(bus.MaybeDown|bus.Down) || !m.isReplaceableByGroup(n) || !m.allFailOverFast() {
		return
	}
	m.log(logx.LevelNotice, "Master %s has closed its connections and refuses new ones.", n.describe())
	m.doubt(n)
}

// isReplaceableByGroup reports whether a node is a master whose group may go on without it. Otherwise the flag FAIL would only delay
// its return.
func (m *Machine) isReplaceableByGroup(n *Node) bool {
	survivors, candidates := 0, 0
	for _, r := range n.replicas {
		isMember := r.member || r == m.self && m.server.Group.InGroup
		if !isMember || r.is(bus.MaybeDown|bus.Down) || r.crash.Refuses() {
			continue
		}
		survivors++
		if !r.is(bus.NoFailover) {
			candidates++
		}
	}
	return n.votes() && n.member && survivors >= survivorsMin && candidates > 0
}

// isConfirmedAfterBoot reports whether a master that has started need not wait for bootDelay: a majority has renewed its lease, which
// none of them does for a master that is being replaced (L3).
func (m *Machine) isConfirmedAfterBoot(now int64) bool {
	renewed := now < m.lease.until && m.lease.until != forever
	return renewed && m.allFailOverFast()
}
