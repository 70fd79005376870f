package cluster

import (
	"fmt"

	"kvorum/base/logx"
	"kvorum/base/serving"
	"kvorum/rules/cluster/bus"
)

// A master that answers on the bus but cannot serve yields to a replica that can, and that has its writes. It does so in one of two ways:
//
//	its disk has failed           It names a successor, which starts a manual failover. The disk may come back at any moment, and the pause
//	                              of that failover keeps later writes from being lost.
//	it takes no writes anyway     It resigns: it gives up its lease and calls itself down. This is for a recovery, the final save, and the
//	                              restart of a group's master.
//
// Neither way waits for nodes.conf, or for the commands of the master.
//
// COMPAT: serving-state: a master of Redis with a full disk keeps its slots.

// yielding is what a node remembers about that.
type yielding struct {
	reason     serving.Reason // of this master, at the last check
	offset     int64          // end of its stream when that reason began
	successor  bus.ID         // the replica that it asks to take over
	obstacle   string         // why it stays, as last logged
	resignedAt int64          // when it last called itself down; 0: it has not resigned
	askedAt    int64          // when this node, as a replica, last started a failover for its master's disk
}

// standsAside reports whether this master serves nobody, and waits to be replaced.
func (m *Machine) standsAside() bool {
	return m.loss.suspected || (m.yield.resignedAt != 0 && m.self.votes())
}

// yieldAfterGrace has this master replaced if it has been unable to serve for long enough.
func (m *Machine) yieldAfterGrace() {
	y, reason := &m.yield, m.server.Serving.Reason
	if !m.self.votes() {
		*y = yielding{askedAt: y.askedAt}
		return
	}
	if reason != y.reason {
		y.reason, y.offset = reason, m.server.Offset
	}

	named, successor := y.successor, m.yieldsTo()
	y.successor = bus.ID{}
	switch {
	case successor != nil && reason.IsDisk():
		y.successor = successor.ID
		if named != successor.ID {
			m.log(logx.LevelWarning, "This master cannot serve (%s for %d ms). It asks replica %s to take over.", reason, m.server.Serving.ForMs, successor.describe())
		}
	case successor != nil:
		m.resignBecause("cannot serve (" + reason.String() + ")")
	case m.server.Group.Resigned && !m.health.mixed && m.self.hasSuccessor():
		m.resignBecause("has restarted, and its group can elect another")
	default:
		m.withdrawResignation()
	}

	if reason.Impaired() || m.server.Group.Resigned {
		m.wakeAt = min(m.wakeAt, m.now+tickMs)
		for _, r := range m.self.replicas {
			m.askCandidate(r) // the Ping names the successor, and the answer has the replica's offset and state
		}
	}
}

func (m *Machine) yieldPolicy() serving.Policy {
	return serving.Policy{TimeoutMs: m.settings.Timeout, Fast: m.settings.FastFailover}
}

// yieldsTo returns the replica to which this master should yield now. If it stays although its time is up, the log says why.
func (m *Machine) yieldsTo() *Node {
	state := m.server.Serving
	after, yields := m.yieldPolicy().YieldsAfter(state.Reason)
	replacesData := state.Reason == serving.Loading // no offset says what a replica must have
	if !yields || state.ForMs < after || replacesData {
		m.yield.obstacle = ""
		return nil
	}

	successor, obstacle := m.findSuccessor(state.Reason)
	if obstacle != "" && obstacle != m.yield.obstacle {
		m.log(logx.LevelWarning, "This master cannot serve (%s), but keeps its slots: %s.", state.Reason, obstacle)
	}
	m.yield.obstacle = obstacle
	return successor
}

// findSuccessor returns a replica that can serve and has this master's writes, or why no failover would help.
func (m *Machine) findSuccessor(reason serving.Reason) (successor *Node, obstacle string) {
	y, g := &m.yield, &m.server.Group
	needed, able := y.offset, 0
	if reason == serving.Recovering {
		needed = m.server.RecoveryTarget
	}
	for _, r := range m.self.replicas {
		healthy := r.condition == serving.OK && !m.yieldPolicy().SharesDiskFault(reason, r.diskFailedAt, m.now)
		if !healthy || r.unreachable() || !r.isActive() {
			continue
		}
		able++
		hasWrites := r.Offset != 0 && r.Offset >= needed
		if hasWrites && !r.is(bus.NoFailover) && (successor == nil || r.ID == y.successor) { // a successor stays one, so that two never compete
			successor = r
		}
	}

	justPromoted := y.askedAt != 0 && m.now-y.askedAt < serving.DiskFailoverGapMs
	switch {
	case m.health.mixed:
		return nil, "some masters are Redis or Valkey"
	case able == 0:
		return nil, "no replica is known to be able to serve"
	case able <= g.Shape.Needed, g.InGroup && g.NoFailover:
		return nil, "its min-sync-replicas group cannot continue without it"
	case successor == nil:
		return nil, fmt.Sprintf("no promotable replica has reached offset %d", needed)
	case reason.IsDisk() && justPromoted:
		return nil, "the disk of the previous master failed less than a minute ago"
	case reason.IsDisk() && m.otherVoters() < m.majority():
		return nil, "it cannot save a vote, and the other masters that it reaches are no majority"
	}
	return successor, ""
}

// otherVoters counts the other masters with slots that this node reaches.
func (m *Machine) otherVoters() (count int) {
	for _, n := range m.list {
		if n != m.self && n.votes() && !n.unreachable() {
			count++
		}
	}
	return count
}

// resignBecause gives up the lease, and tells the others. Voters do not wait for the lease of a master that has called itself down.
func (m *Machine) resignBecause(why string) {
	y := &m.yield
	first := y.resignedAt == 0
	if first {
		m.log(logx.LevelWarning, "This master %s. It reports itself as failed to trigger a failover.", why)
	}

	// Only answers from after the voters have heard the last of this can give it a lease again.
	for _, n := range m.list {
		n.confirmed = 0
	}
	m.lease.until, m.lease.since = 0, m.now+propagationDelay
	if first || m.now-y.resignedAt >= lossRepeat {
		y.resignedAt = m.now
		m.updateHealth()
		m.callDown(m.self)
	}
}

// withdrawResignation lets a master that nobody has replaced ask for a lease again, as after a final save that has failed. If it has
// voted for its replica itself, it first waits for the end of that election.
func (m *Machine) withdrawResignation() {
	successor := m.self.successor
	electing := successor != nil && m.now-m.self.votedAt < m.electionOf(successor)
	if m.yield.resignedAt != 0 && !electing {
		m.yield.resignedAt = 0
		m.todo |= doState
	}
}

// learnServing notes whether the sender of a packet can serve, and takes over if it is this replica's master and asks for that.
func (m *Machine) learnServing(n *Node) {
	reported, s := &m.packet.Serving, &m.server
	n.condition = reported.Reason
	if reported.Reason.IsDisk() {
		n.diskFailedAt = m.now
	}
	if n != m.self.master || reported.Successor != m.self.ID || m.manual.until != 0 {
		return
	}
	healthy := s.Serving.Reason == serving.OK && !s.Ending
	following := s.Linked && !s.Diverged && !m.data.foreign
	promotable := !m.self.is(bus.NoFailover) && !m.inTransit() && !m.mayLackWrites()
	if !healthy || !following || !promotable {
		return
	}

	m.log(logx.LevelWarning, "Master %s cannot serve (%s), and asks this replica to take over.", n.describe(), reported.Reason)
	m.yield.askedAt, m.election = m.now, election{}
	m.manual = manual{until: m.now + m.settings.ManualTimeout, offset: -1}
	m.askForPause()
}
