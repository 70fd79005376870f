package cluster

import (
	"slices"

	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/machine"
)

// A master that starts without its data, as after a lost disk, must not serve: its replicas would copy
// the empty data, and theirs would be gone, too.
//
//	nodes.conf is there   The master calls itself down. The others believe it at once, and a replica with
//	                      data takes over. Until then the master serves nobody, and no replica can copy it.
//	nodes.conf is gone    The node has another ID. Others still hold its address for that of the old node,
//	                      and get no answer; so they notice that the old node is gone.
//	the master is not     A replica that has been offered empty data by its master calls it down.
//	of this program
//
// A master whose replicas are all silent for the node timeout, or have no data either, serves without. For a silent standby it waits.
//
// A master with older data fetches the rest from its replicas (package rules/repl), and serves nobody meanwhile. One without any
// does so only if no replica may be promoted, because a promotion is quicker than a full resync.
//
// COMPAT: cluster-lost-data: Redis' replicas copy the empty data.

const (
	lossRepeat = 1000 // ms after which a master that waits for a successor calls itself down again
	lossWait   = 1000 // ms that it waits for connections to the other masters, who must know before they are asked to vote
)

// loss is what a node knows about the data that it should have.
type loss struct {
	suspected    bool  // the node serves slots, and has started without data
	unconfirmed  bool  // the node serves slots, has started, and does not know yet whether a replica has replaced it
	unmet        bool  // the node is new, and has never heard of any other one
	fetches      bool  // fetchesAll at the last Tick
	calledDownAt int64 // time at which this node last called itself down
}

// Found says that the text which Load has read describes a cluster that has never run. The node has lost no data and cannot have been
// replaced, so it serves as soon as a majority of the masters has answered. It must be called before the first event.
func (m *Machine) Found() {
	m.loss.suspected, m.loss.unconfirmed, m.lease.since, m.health.founder = false, false, 0, true
	m.site.blank = false
	m.site.outage = outageState{}
}

// awaitSuccessor has a replica with data replace this master, which has none.
func (m *Machine) awaitSuccessor() {
	l := &m.loss
	if !l.suspected || m.health.firstAt == 0 {
		return
	}
	if fetches := m.fetchesAll(); fetches != l.fetches {
		l.fetches, m.dirty = fetches, true // see shares
	}
	saved := false
	for _, r := range m.self.replicas {
		saved = saved || r.Offset > 0 && !r.is(bus.Down|bus.MaybeDown)
	}
	waited := m.now - m.health.firstAt
	switch {
	case m.server.Group.InGroup: // the group gives the data back
		l.suspected = false
		m.changed(doState)
	case l.fetches, !saved && m.awaitsStandby():
		// The data may still come from a replica or a standby, so the master goes on waiting.
	case len(m.self.replicas) == 0 || !saved && waited > m.settings.Timeout:
		l.suspected = false
		m.log(logx.LevelWarning, "This master has started without data, and no replica has any.")
		m.changed(doState)
	case m.server.Recovering && !m.self.hasSuccessor() && waited <= lossWait: // fetchesAll needs a packet of each replica
	case saved && (waited > lossWait || m.connected()) && (l.calledDownAt == 0 || m.now-l.calledDownAt >= lossRepeat):
		if l.calledDownAt == 0 {
			m.log(logx.LevelWarning, "This master has started without data. It serves nothing until a replica that has the data is promoted.")
		}
		l.calledDownAt = m.now
		m.callDown(m.self)
	}
}

// fetchesAll reports whether this master, which has no data, gets them back from a replica instead of being replaced. If that fails,
// it offers empty data to its replicas, which only those of kvorum refuse.
func (m *Machine) fetchesAll() bool {
	objects := func(r *Node) bool { return !r.is(bus.NoFailover) || !r.pardons }
	return m.server.Recovering && m.loss.calledDownAt == 0 && !slices.ContainsFunc(m.self.replicas, objects)
}

// Recovered is Adopt for a master whose recovery from its replicas has ended.
func (m *Machine) Recovered(hasKeys bool, has func(s int) bool) {
	if m.self.is(bus.Master) {
		m.Adopt(hasKeys && m.loss.calledDownAt == 0, has) // once it has called itself down, voters rely on it to take no writes
	}
}

// connected reports whether this node has a connection to all masters with slots that may work.
func (m *Machine) connected() bool {
	for _, n := range m.list {
		if n != m.self && n.votes() && !n.is(bus.Down|bus.MaybeDown) && (n.out == nil || !n.out.open) {
			return false
		}
	}
	return true
}

// callDown has all others hold a node for down.
func (m *Machine) callDown(n *Node) {
	m.broadcast(bus.Finish(bus.AppendFail(m.header(bus.Fail, 0), n.ID)), machine.Unsaved)
}

// accuseEmpty calls the master of this replica down if it has lost its data.
func (m *Machine) accuseEmpty() {
	if master := m.self.master; m.server.MasterEmpty && master != nil && !master.is(bus.Down) {
		m.log(logx.LevelWarning, "Master %s has lost its data, which this replica has.", master.describe())
		m.markDown(master)
		m.callDown(master)
	}
}

// shares reports whether replicas may copy the data of this node. Nobody has chosen a master without slots and
// replicas, so a replica that asks it holds it for another node.
func (m *Machine) shares() bool {
	self := m.self
	lost := m.loss.suspected && !m.loss.fetches // a recovery holds the requests of replicas
	inShard := self.is(bus.Replica) || self.slotCount > 0 || len(self.replicas) > 0
	return !lost && !m.loss.unconfirmed && inShard
}
