package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/machine"
	"kvorum/rules/placement"
)

// Failovers can leave so many masters in one host or zone that its loss would cost the majority. When nothing has changed for
// cluster-spread-delay, each replica asks package placement for the next step, and the one that it names starts a coordinated failover.
// There is no coordinator: two replicas that act on different views each make a safe failover, and the next plan corrects the result.

const (
	// AvoidSecMax is the longest time for which Avoid suspends balancing towards a node.
	AvoidSecMax = 3600

	backoffMax    = 10   // doublings of the delay after failovers that have failed
	offsetFreshMs = 2000 // age up to which the master's last packet shows whether a replica has caught up
)

// spreading is the state of automatic balancing.
type spreading struct {
	changedAt  int64 // time of the last change of roles, slots, reachability or a bus.Placement
	attempting bool  // this node has started a failover
	failures   int   // of such failovers in a row
	avoidUntil int64
}

// restartDelay postpones the next plan by the whole delay.
func (m *Machine) restartDelay() { m.spread.changedAt = m.now }

// Avoid suspends balancing towards this node for a time; 0 resumes it. Real failovers are not affected.
func (m *Machine) Avoid(ms int64) {
	m.spread.avoidUntil = m.now + ms
	m.tellPlacement()
}

// AvoidedMs returns what is left of the time of Avoid.
func (m *Machine) AvoidedMs(now int64) int64 { return max(m.spread.avoidUntil-now, 0) }

// ownPlacement returns what this node tells the others.
func (m *Machine) ownPlacement() bus.Placement {
	p := bus.Placement{State: bus.Placed, Host: m.settings.Host, Zone: m.settings.Zone, Site: m.settings.Site}
	if m.settings.SpreadDelay > 0 {
		p.State |= bus.Spreads
	}
	if m.AvoidedMs(m.now) > 0 {
		p.State |= bus.Avoided
	}
	importing, migrating := m.Opened()
	switch {
	case !m.self.IsReplica():
		if importing || migrating || m.sight.Migrating {
			p.State |= bus.Migrating
		}
	case !m.inSync():
		p.State |= bus.Unsynced
	}
	return p
}

// inSync reports whether this replica has its master's data, and follows its stream.
func (m *Machine) inSync() bool {
	s := &m.sight
	follows := s.Linked && !s.Stopped && !s.Ending
	complete := !m.data.foreign && !s.Diverged && m.data.lacks.slots == noSlots
	outsideGroup := s.Group.MayLackWrites || m.inTransit()
	return follows && complete && !outsideGroup
}

// tellPlacement broadcasts a change if balancing depends on it. Otherwise the next pings carry it.
func (m *Machine) tellPlacement() {
	was, now := m.self.placement, m.ownPlacement()
	m.learnPlacement(m.self, now)
	if was != now && (was.Is(bus.Spreads) || now.Is(bus.Spreads)) {
		m.pong(false, machine.Unsaved)
	}
}

func (m *Machine) learnPlacement(n *Node, p bus.Placement) {
	if n.placement != p {
		n.placement = p
		m.restartDelay()
	}
}

func (n *Node) unreachable() bool { return n.is(bus.Down | bus.MaybeDown | bus.NoAddress) }

// Layout returns this node's view for package placement. Only a master knows the members of a group, and only those of its own.
func (m *Machine) Layout() placement.Cluster {
	return m.appendLayout(make(placement.Cluster, 0, len(m.list)))
}

func (m *Machine) appendLayout(layout placement.Cluster) placement.Cluster {
	labelled := slices.ContainsFunc(m.list, func(n *Node) bool { return n.placement.Host != "" })
	for _, n := range m.list {
		if n.is(bus.Handshake) || (n.isStandby() && n.slotCount == 0) {
			continue
		}
		told := &n.placement
		p := placement.Node{
			ID: n.idText(), Host: cmp.Or(told.Host, n.IP), Zone: cmp.Or(told.Zone, n.Client.Zone), HasSlots: n.votes(),
			Down: n.unreachable(), Ineligible: n.is(bus.NoFailover) || told.Is(bus.Unsynced),
			Avoided: told.Is(bus.Avoided) || n.leader().placement.Is(bus.Migrating),
		}
		if n.master != nil {
			p.MasterID = n.master.idText()
			p.Ineligible = p.Ineligible || !told.Is(bus.Placed) && n.Offset == 0
		}
		if labelled && n != m.self && n.heardAt == 0 {
			p.Host = "" // its IP address would look like one more host
		}
		if n.leader() == m.self {
			p.Member = m.isMember(n) && !told.Is(bus.Unsynced)
		}
		if n == m.self && n.votes() {
			p.Group = m.sight.Group.Shape
		}
		layout = append(layout, p)
	}
	return layout
}

// verdicts caches the rows of CLUSTER INFO about a layout. Comparing two layouts is much cheaper than judging one.
type verdicts struct {
	layout  placement.Cluster
	rows    []byte
	scratch placement.Cluster
	checked bool // there has been no event, tick or change since the last comparison
}

// appendVerdicts adds the rows of CLUSTER INFO for the levels that have several domains.
func (m *Machine) appendVerdicts(b []byte) []byte {
	v := &m.verdicts
	if v.checked {
		return append(b, v.rows...)
	}
	v.checked = true
	v.scratch = m.appendLayout(v.scratch[:0])
	if !slices.Equal(v.scratch, v.layout) {
		v.layout, v.scratch = v.scratch, v.layout
		v.rows = verdictRows(v.layout)
	}
	return append(b, v.rows...)
}

func verdictRows(layout placement.Cluster) (b []byte) {
	for _, level := range []placement.Level{placement.Host, placement.Zone} {
		switch verdict := layout.Verdict(level); {
		case verdict.Survives():
			b = fmt.Appendf(b, "cluster_survives_%s_loss:1\r\n", level)
		case verdict.Applies:
			b = fmt.Appendf(b, "cluster_survives_%s_loss:0\r\n", level)
		}
	}
	return b
}

// spreadMasters starts a failover if the next step of the plan names this replica.
func (m *Machine) spreadMasters() {
	s := &m.spread
	if m.manual.until != 0 {
		return
	}
	if s.attempting {
		m.endSpreadAttempt()
	}
	due := m.settings.SpreadDelay > 0 && m.now-s.changedAt >= m.spreadDelay()
	if !due || m.self.master == nil || !m.maySpread() {
		return
	}
	layout := m.Layout()
	level := layout.Level()
	step, ok := layout.NextCure(level)
	if !ok || step.Replica != m.self.ID.String() {
		s.failures = 0
		m.restartDelay() // so that a stable cluster plans only once per delay
		return
	}
	master := m.self.master
	if m.now-master.heardAt > offsetFreshMs {
		if master.pingSent == 0 {
			m.ping(master.out, bus.Ping)
		}
		return
	}
	if m.sight.Offset < master.Offset {
		return
	}
	m.log(logx.LevelNotice, "Losing one %s would cost the majority of the masters. Starting a planned failover from %s to %s (cluster-spread-delay).",
		level, layout.ByID(step.Master).Domain(level), layout.ByID(step.Replica).Domain(level))
	err := m.Failover(false, false)
	if err != nil {
		m.backOff(err.Error())
	}
	s.attempting = err == nil
}

// maySpread reports whether the cluster works, and all reachable nodes have balancing enabled.
func (m *Machine) maySpread() bool {
	return m.health.ok && !m.isSwitchingOver() && !slices.ContainsFunc(m.list, func(n *Node) bool {
		if n.unreachable() {
			return n.votes() // a real failover comes first
		}
		return !n.is(bus.Handshake) && !n.isStandby() && !n.placement.Is(bus.Spreads)
	})
}

func (m *Machine) spreadDelay() int64 { return m.settings.SpreadDelay << m.spread.failures }

func (m *Machine) endSpreadAttempt() {
	m.spread.attempting = false
	if m.self.IsReplica() {
		m.backOff("the master has changed or restarted")
	} else {
		m.spread.failures = 0
	}
}

// spreadTimedOut backs off if the manual failover that has timed out was a step of the plan.
func (m *Machine) spreadTimedOut() {
	switch {
	case !m.spread.attempting:
	case m.manual.ready:
		m.backOff("the election was not won in time")
	case m.manual.offset < 0:
		m.backOff("the master did not pause writes in time")
	default:
		m.backOff("this replica did not catch up in time")
	}
}

// backOff doubles the delay, because each failed attempt may have paused clients for seconds.
func (m *Machine) backOff(reason string) {
	m.spread.attempting = false
	m.spread.failures = min(m.spread.failures+1, backoffMax)
	m.restartDelay()
	m.log(logx.LevelWarning, "The failover to spread the masters has failed: %s. Next attempt in %d seconds.", reason, m.spreadDelay()/1000)
}
