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
//
// cluster-spread-first-delay shortens the wait, but a host that keeps crashing must not get masters back each time. Its own nodes forget
// with each restart, so the others remember:
//
//	a replica is Attempting ─► its shard notes the time ─► it fails within cluster-spread-delay ─► its successor is Delaying
//
// Nor must a host get masters back that an operator has moved away to work on it:
//
//	CLUSTER FAILOVER promotes a replica ─► it is Delaying ─► until any node fails or restarts
//
// A master that shuts down sends the same command. It exits right afterwards, which ends the long delay.
//
// While any node is Delaying, all shards use the long delay: otherwise the plan would give that host the master of another shard.

const (
	// AvoidSecMax is the longest time for which Avoid suspends balancing towards a node.
	AvoidSecMax = 3600

	backoffMax    = 10   // doublings of the delay after failovers that have failed
	offsetFreshMs = 2000 // age up to which the master's last packet shows whether a replica has caught up

	successorLagBytesMax = 1 << 20 // writes pause until a successor has caught up, so with more lag its placement does not count
)

// spreading is the state of automatic balancing.
type spreading struct {
	changedAt   int64 // time of the last change of roles, slots, reachability or a bus.Placement
	plannedAt   int64 // time of the last plan that had no step for this node
	attemptedAt int64 // last time at which a node of this shard was Attempting; 0: never
	relapsed    bool  // until nothing has changed for cluster-spread-delay
	ordered     bool  // CLUSTER FAILOVER has promoted this node, and no node has failed or restarted since
	attempting  bool  // this node has started a failover
	failures    int   // of such failovers in a row
	avoidUntil  int64
}

// restartDelay postpones the next plan by the whole delay.
func (m *Machine) restartDelay() { m.spread.changedAt = m.now }

// Avoid suspends balancing towards this node for a time; 0 resumes it. Real failovers are not affected.
func (m *Machine) Avoid(ms int64) {
	m.spread.avoidUntil = m.now + ms
	m.announcePlacement()
}

// AvoidedMs returns what is left of the time of Avoid.
func (m *Machine) AvoidedMs(now int64) int64 { return max(m.spread.avoidUntil-now, 0) }

// ownPlacement returns what this node tells the others.
func (m *Machine) ownPlacement() bus.Placement {
	p := bus.Placement{State: bus.Placed, Host: m.settings.Host, Zone: m.settings.Zone, Site: m.settings.Site, MaxMemory: m.settings.MaxMemory}
	if m.isTooSmall() {
		p.State |= bus.TooSmall
	}
	if m.settings.SpreadDelay > 0 {
		p.State |= bus.Spreads
	}
	if m.AvoidedMs(m.now) > 0 {
		p.State |= bus.Avoided
	}
	if m.spread.attempting {
		p.State |= bus.Attempting
	}
	if m.spread.relapsed || m.spread.ordered {
		p.State |= bus.Delaying
	}
	importing, migrating := m.Opened()
	switch {
	case !m.self.IsReplica():
		if importing || migrating || m.server.Migrating {
			p.State |= bus.Migrating
		}
	case !m.inSync():
		p.State |= bus.Unsynced
	}
	return p
}

// inSync reports whether this replica has its master's data, follows its stream, and can store it.
func (m *Machine) inSync() bool {
	s := &m.server
	follows := s.Linked && !s.Stopped && !s.Ending && !s.Serving.Reason.IsDisk()
	complete := !m.data.foreign && !s.Diverged && m.data.lacks.slots == noSlots
	outsideGroup := s.Group.MayLackWrites || m.inTransit()
	return follows && complete && !outsideGroup
}

// announcePlacement broadcasts a change if balancing depends on it. Otherwise the next pings carry it.
func (m *Machine) announcePlacement() {
	was, now := m.self.placement, m.ownPlacement()
	m.learnPlacement(m.self, now)
	if was != now && (was.Is(bus.Spreads) || now.Is(bus.Spreads)) {
		m.pong(false, machine.Unsaved)
	}
}

func (m *Machine) learnPlacement(n *Node, p bus.Placement) {
	if p.Is(bus.Attempting) && n.Shard == m.self.Shard {
		m.spread.attemptedAt = m.now
	}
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
		reported := &n.placement
		p := placement.Node{
			ID: n.idText(), Host: cmp.Or(reported.Host, n.IP), Zone: cmp.Or(reported.Zone, n.Client.Zone), HasSlots: n.votes(),
			Down: n.unreachable(), Ineligible: n.is(bus.NoFailover) || reported.Is(bus.Unsynced),
			Avoided: reported.Is(bus.Avoided) || n.leader().placement.Is(bus.Migrating), TooSmall: reported.Is(bus.TooSmall),
		}
		if n.master != nil {
			p.MasterID = n.master.idText()
			p.Ineligible = p.Ineligible || !reported.Is(bus.Placed) && n.Offset == 0
		}
		if labelled && n != m.self && n.heardAt == 0 {
			p.Host = "" // its IP address would look like one more host
		}
		if n.leader() == m.self {
			p.Member = m.isMember(n) && !reported.Is(bus.Unsynced)
		}
		if n == m.self && n.votes() {
			p.Group = m.server.Group.Shape
		}
		layout = append(layout, p)
	}
	return layout
}

// bestPlacedReplica returns the replica whose promotion spreads the masters best, or nil if none on another host is in sync.
func (m *Machine) bestPlacedReplica() *Node {
	layout := m.Layout()
	level := layout.Level()
	for _, r := range m.self.replicas {
		if p := layout.ByID(r.idText()); p != nil && r.lagging {
			p.Ineligible = true
		}
	}
	return m.Find([]byte(layout.Successor(level, m.self.idText())))
}

// verdicts caches the rows of CLUSTER INFO about a layout. Comparing two layouts is much cheaper than evaluating one.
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
	if m.now-s.changedAt >= m.settings.SpreadDelay {
		s.relapsed = false
	}
	if m.settings.SpreadDelay == 0 || m.self.master == nil {
		return
	}
	ready := m.now-max(s.changedAt, s.plannedAt) >= m.spreadDelay()
	if !ready || !m.maySpread() {
		return
	}
	layout := m.Layout()
	level := layout.Level()
	step, ok := layout.NextCure(level)
	if !ok || step.Replica != m.self.ID.String() {
		s.failures = 0
		s.plannedAt = m.now // so that a stable cluster plans only once per delay
		return
	}
	master := m.self.master
	if m.now-master.heardAt > offsetFreshMs {
		if master.pingSent == 0 {
			m.ping(master.out, bus.Ping)
		}
		return
	}
	if m.server.Offset < master.Offset {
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

// spreadDelay returns for how many ms nothing must have changed before the next step.
func (m *Machine) spreadDelay() int64 {
	first, failures := m.settings.SpreadFirst, m.spread.failures
	delaying := func(n *Node) bool { return n.placement.Is(bus.Delaying) && !n.unreachable() }
	if first == 0 || failures > 0 || slices.ContainsFunc(m.list, delaying) {
		return m.settings.SpreadDelay << failures
	}
	return min(first, m.settings.SpreadDelay)
}

// noteOrder is called when this replica is promoted. A step of the plan is no operator's order.
func (m *Machine) noteOrder() {
	m.spread.ordered = m.spread.ordered || (m.manual.requested && !m.spread.attempting)
}

// noteOutage is called when a node is flagged as failed, or is reached on a new connection, as after its restart.
func (m *Machine) noteOutage() { m.spread.ordered = false }

// noteRelapse is called when this replica is promoted. A planned failover, as in a rolling restart, is no failure.
func (m *Machine) noteRelapse(old *Node) {
	s := &m.spread
	planned := m.manual.offset >= 0 && !old.condition.IsDisk()
	spreadLately := s.attemptedAt != 0 && m.now-s.attemptedAt < m.settings.SpreadDelay
	if planned || !spreadLately || m.settings.SpreadFirst == 0 {
		return
	}
	s.relapsed = true
	m.log(logx.LevelNotice, "This shard has failed soon after the masters were spread. They are spread again after %d stable seconds (cluster-spread-delay).",
		m.settings.SpreadDelay/1000)
}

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
		// The failover was no step of the plan.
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
