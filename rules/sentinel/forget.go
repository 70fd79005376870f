package sentinel

import (
	"slices"

	"kvorum/base/logx"
	"kvorum/base/nodeinfo"
)

// forgetAfterMs is the time for which a replica must be down before it can be forgotten.
const forgetAfterMs = 24 * 60 * 60 * 1000

// forgetOne forgets a replica that is down and will not come back to its address. listed are the replicas that the
// master has just named: they are kept.
//
// The run ID tells for certain that a server has moved. A server that has restarted at another address has a new run
// ID, so nothing connects it with its old address. The old address is forgotten after a day if a replica has joined
// since: a machine under repair, in whose place nobody has come, stays known. A former master stays known, too,
// because it may come back as a second master, which somebody must correct.
//
// COMPAT: sentinel-forget: Redis keeps every replica until SENTINEL RESET.
func (w *Watch) forgetOne(listed []Address) {
	m := w.machine
	if w.failover.state != failoverNone {
		return
	}
	for _, n := range w.replicas {
		down := n.health.downSince
		if down == 0 || slices.ContainsFunc(listed, func(a Address) bool { return m.isAt(n.Addr, a.Host, a.Port) }) {
			continue
		}
		why := ""
		if now := w.sameServer(n); now != nil {
			why = "#now at " + hostPort(m.shown(now.Addr), now.Addr.Port)
		} else if m.now-down >= forgetAfterMs && w.joinedAt > n.health.lastValid && nodeinfo.Parse(n.info).Role == nodeinfo.Replica {
			why = "#down for a day, and another one has joined"
		} else {
			continue
		}
		m.noticeOf(w, logx.LevelNotice, "-slave", m.describe(n), why)
		m.dropNode(n)
		m.version++
		return // the next INFO reply of the master may show another one
	}
}

// sameServer returns the node that has the run ID of n at an address that works, or nil.
func (w *Watch) sameServer(n *Node) *Node {
	for _, other := range w.nodes() {
		if other.isAliasOf(n) && other.health.downSince == 0 && other.commands.open {
			return other
		}
	}
	return nil
}
