package cluster

import (
	"errors"
	"slices"

	"kvorum/base/clock"
	"kvorum/base/lineage"
	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/machine"
	"kvorum/rules/outage"
)

// The cluster's part in the recovery from standbys (package rules/outage). Every packet tells the bus.Freshness of its sender's data. A
// shard has an outage while none of its active nodes is known to have current data, and one of them has crashed:
//
//	what has happened                       master      active replicas   outage
//	the site has lost power                 Crashed     Crashed           yes
//	the same, and the master stays down     silent      Crashed           yes
//	only the master has crashed             Crashed     Current           no
//	an orderly restart, or a complete AOF   Current     any               no

const (
	standbyWaitMs = 60000 // time after its start for which a node waits for silent standbys
	quietWaitMs   = 1000  // a shorter wait is not reported: after an ordinary crash, the node has just not heard its siblings yet
)

// outageState is what a node knows from its start until it has the current data of its shard. Afterwards it is the zero value.
type outageState struct {
	restarted bool
	loaded    bool // the server has loaded its files, so ServerView.Crashed is valid
	crashed   bool // it is in nodes.conf, because an orderly restart during the outage does not make the files complete
	waitOver  bool
	warned    bool // the log has told of the wait
}

// standbyReport is the last position that a standby has told.
type standbyReport struct {
	received bool
	position lineage.Position // unknown if it has no data
}

// freshness returns what this node tells others about its data.
func (m *Machine) freshness() bus.Freshness {
	switch o := &m.site.outage; {
	case !m.self.hasSite():
		return bus.Current
	case o.crashed, o.restarted && !o.loaded: // replication starts before this machine, and must not miss an outage
		return bus.Crashed
	case m.site.blank, m.data.foreign, o.restarted && m.self.is(bus.Replica):
		return bus.Stale
	}
	return bus.Current
}

// learnFreshness takes over what the present packet says about the data of its sender.
func (m *Machine) learnFreshness(n *Node) {
	p := &m.packet
	n.freshness, n.freshnessKnown = p.Freshness, true

	// A node that has not heard this one yet sends its offset without a position.
	if p.Position.Known() || p.Offset == 0 {
		n.report = standbyReport{received: true, position: p.Position}
	}
}

// hasOutage reports whether the standbys may have acknowledged writes that all active nodes of this shard have lost.
func (m *Machine) hasOutage() bool {
	own := m.freshness()
	if !m.site.outage.restarted || own == bus.Current || !m.self.isActive() {
		return false
	}

	crashed := own == bus.Crashed
	for _, n := range m.list {
		if n.Shard != m.self.Shard || !n.isActive() || !n.freshnessKnown {
			continue
		}
		if n.freshness == bus.Current {
			return false
		}
		crashed = crashed || n.freshness == bus.Crashed
	}
	return crashed
}

// outageStandbys returns View.Standbys.
func (m *Machine) outageStandbys() (s outage.Standbys) {
	if !m.hasOutage() {
		return s
	}

	s.MayWait = !m.site.outage.waitOver
	for _, n := range m.list {
		if n.Shard != m.self.Shard || !n.isStandby() {
			continue
		}
		at := m.AddressOf(n)
		standby := outage.Standby{Host: at.IP, Port: at.Port, Position: n.report.position}
		switch {
		case !n.report.received:
			s.Silent = append(s.Silent, standby)
		case standby.Position.Known():
			s.Reported = append(s.Reported, standby)
		}
	}
	return s
}

// hasCurrentData reports whether this node is a master whose recovery or election is over, or replicates from such a master.
func (m *Machine) hasCurrentData() bool {
	master := m.self.master
	if master == nil {
		return m.server.ActsAsMaster
	}
	// A link alone is not enough: a recovering master feigns one, and a candidate has one to the source of its data.
	return m.server.Linked && master.freshnessKnown && master.freshness == bus.Current
}

// watchOutage follows a node from its start until it has current data.
func (m *Machine) watchOutage() {
	o := &m.site.outage
	switch {
	case !o.restarted || !o.loaded:
		// The node has had current data since its start, or has not loaded its files yet.
	case m.hasCurrentData():
		m.endOutage()
	case m.server.Crashed && !o.crashed && m.self.hasSite():
		o.crashed = true
		m.changed(0)
	default:
		m.timeStandbyWait()
	}

	if o.restarted && m.server.Recovering && m.health.ok {
		m.updateHealth() // a promoted replica has begun to recover, and must not serve reads of its old data
	}
	if now := m.outageStandbys(); !sameStandbys(now, m.site.standbys) {
		m.site.standbys = now
		m.dirty = true
	}
}

func (m *Machine) endOutage() {
	crashed := m.site.outage.crashed
	m.site.outage = outageState{}
	if crashed {
		m.changed(0)
		m.pong(true, machine.Unsaved) // else the replicas would take another crash of this master for an outage
	}
}

// timeStandbyWait logs the wait for silent standbys, and ends it at its limit.
func (m *Machine) timeStandbyWait() {
	o, standbys := &m.site.outage, m.outageStandbys()
	if o.waitOver || m.health.firstAt == 0 {
		return
	}

	waited := m.now - m.health.firstAt
	switch {
	case waited >= standbyWaitMs:
		o.waitOver = true
		if standbys.Awaited() && !m.site.blank {
			m.log(logx.LevelWarning, "%d standbys of this shard have not answered in time. The shard continues without the writes that only they have.",
				len(standbys.Silent))
		}
	case waited >= quietWaitMs && standbys.Awaited() && !o.warned:
		o.warned = true
		if !m.site.blank { // see watchBlank
			m.log(logx.LevelWarning, "After a crash, the active nodes of this shard may lack acknowledged writes. Waiting up to %d seconds for %d standbys. %s.",
				standbyWaitMs/clock.MsPerSec, len(standbys.Silent), outage.SkipAdvice)
		}
	}
}

// standbyWait returns the standbys that this node waits for, and for how long at most it will.
func (m *Machine) standbyWait() (awaited []outage.Standby, leftMs int64) {
	standbys := m.outageStandbys()
	if !standbys.Awaited() || !m.site.outage.warned {
		return nil, 0
	}
	return standbys.Silent, max(m.health.firstAt+standbyWaitMs-m.now, 0)
}

// SkipWait is CLUSTER SITE SKIPWAIT.
func (m *Machine) SkipWait() error {
	if !m.outageStandbys().MayWait {
		return errors.New("This node is not waiting for standbys after a crash")
	}
	m.log(logx.LevelWarning, "CLUSTER SITE SKIPWAIT: the shard continues without the writes that only unreachable standbys have.")
	m.site.outage.waitOver = true
	return nil
}

func sameStandbys(a, b outage.Standbys) bool {
	same := func(x, y outage.Standby) bool {
		samePosition := !x.Position.OtherStream(y.Position) && x.Position.Offset == y.Position.Offset
		return x.Host == y.Host && x.Port == y.Port && samePosition
	}
	return a.MayWait == b.MayWait && slices.EqualFunc(a.Reported, b.Reported, same) && slices.EqualFunc(a.Silent, b.Silent, same)
}
