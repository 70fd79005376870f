package cluster

import (
	"kvorum/base/lineage"
	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/machine"
)

// A replica that is told to take over (CLUSTER FAILOVER) needs all writes of its master, so the master pauses writes:
//
//	master    ─ pauses writes ── tells its offset ────────────────── the time is over: asks the other masters ── takes writes
//	replica       has all data up to the offset ── asks for votes ───┤ gives up
//	voters                                          vote at once
//
// The voters do not wait for the lease of the master, which they know to take no writes. So when the replica has not taken over
// in time, as far as the master knows, the answers that the master got before do not count any more: the replica may have
// won, and the news may be lost. The master goes on when most masters have answered it once more.

const (
	pauseFactor = 2    // a master pauses writes for twice the time of a manual failover at most
	unaskedMs   = 5000 // time for a failover that begins by itself and goes the way of a forced one
	marginShare = 50   // a master waits a 50th of this time longer than its replica, as clocks run at slightly different rates
)

// manual is a failover that somebody has asked for. A master and its replica both have one.
type manual struct {
	until    int64 // time at which the attempt is given up; 0: there is none
	by       *Node // on a master: the replica that takes over
	pausedTo int64 // on a master: time at which clients can write again, whatever happens
	overAt   int64 // on a master: time at which the replica turned out not to have taken over in time; 0: it still may
	offset   int64 // on a replica: where the paused master's stream ends; -1: not known yet
	paused   bool  // on a master: writes are paused, so the offset is the end of the stream
	unvoted  bool  // the replica takes over without votes once it leads its group
	unasked  bool  // it has begun by itself, because the replica had won its group's election
	ready    bool  // on a replica: all data are here, or are not waited for

	pauses    bool             // this replica has asked its master to pause writes
	requested bool             // Failover has begun it
	position  lineage.Position // offset with its replication IDs; unknown if the master does not tell them, as Redis and Valkey
}

// isOver reports whether the replica has not taken over in time.
func (f *manual) isOver(now int64) bool { return f.until != 0 && f.until < now }

// isReady reports whether this replica can ask for votes.
func (f *manual) isReady() bool { return f.until != 0 && f.ready }

// askForPause has the master of this replica pause writes, and tell where its stream ends.
func (m *Machine) askForPause() {
	m.manual.pauses = true
	m.send(m.self.master.out, m.header(bus.PauseRequest, 0), machine.Unsaved)
}

// PausesMaster reports whether this replica is in a planned failover. The bus has no packet that withdraws one: if the replica exited
// now, its master would pause writes until the time is over.
func (m *Machine) PausesMaster() bool { return m.manual.pauses }

// beginPause pauses writes on this master because a replica wants to take over. Writes that are paused for an earlier
// request stay so without a gap: the replica may still win with the votes that it got for that one.
func (m *Machine) beginPause(by *Node) {
	limit := m.settings.ManualTimeout
	m.manual = manual{
		until: m.now + limit + limit/marginShare, by: by, pausedTo: m.now + pauseFactor*limit, offset: -1, paused: m.manual.paused,
	}
	m.lease.until = m.leaseEnd()
	m.act(DataAction{Kind: PauseWrites, Ms: pauseFactor * limit})
	m.log(logx.LevelNotice, "Manual failover requested by replica %s.", by.describe())
}

// checkOffset begins the election of a manual failover when the replica has all data of its master.
func (m *Machine) checkOffset() {
	f := &m.manual
	if f.until == 0 || f.ready || f.offset < 0 || !m.hasPausedStream() {
		return
	}
	f.ready, m.election = true, election{} // voters make those wait who ask because the master is down
	m.log(logx.LevelNotice, "All master replication stream processed, manual failover can start.")
}

// hasPausedStream reports whether this replica has its master's stream up to where the master has paused writes. Offsets alone do not
// show that: until its resync, a former master counts writes that its successor never had.
func (m *Machine) hasPausedStream() bool {
	f, s := &m.manual, &m.server
	if s.Offset < f.offset {
		return false
	}
	switch lineage.Compare(s.Position, f.position) {
	case lineage.Equal:
		return true
	case lineage.Ahead, lineage.Unknown:
		return s.Linked // the master has accepted this replica's replication ID, or replaced it
	}
	return false
}

// checkManual gives up a manual failover that takes too long.
func (m *Machine) checkManual() {
	f := &m.manual
	if !f.isOver(m.now) {
		return
	}
	if f.overAt == 0 {
		f.overAt = m.now
		m.log(logx.LevelWarning, "Manual failover timed out.")
		m.spreadTimedOut()
	}
	if f.by != nil {
		m.takeBack()
		return
	}
	m.endManual()
	m.election = election{} // the votes were for a master that has paused writes
}

// takeBack lets clients write to this master again, whose replica has not taken over in time, when the other masters confirm it.
// After another while without their answers the master has no lease.
func (m *Machine) takeBack() {
	over := m.manual.overAt
	m.lease.since = over
	if !m.isConfirmed() && m.now-over <= m.settings.ManualTimeout {
		m.askAgain()
		return
	}
	for _, n := range m.list {
		if n.confirmed < over {
			n.confirmed = 0
		}
	}
	m.endManual()
	m.lease.until = m.leaseEnd()
	m.todo |= doState
}

// isConfirmed reports whether most masters have answered since the time for a manual failover was over. A master without others
// needs the answer of its replica, as its own vote may have made the replica the master.
func (m *Machine) isConfirmed() bool {
	f, missing := &m.manual, m.majority()-1
	if missing == 0 {
		return f.by.confirmed >= f.overAt
	}
	for _, n := range m.list {
		if n != m.self && n.votes() && n.confirmed >= f.overAt {
			missing--
		}
	}
	return missing <= 0
}

// askAgain pings the masters, and the replica that was to take over, which have not answered since the time was over.
func (m *Machine) askAgain() {
	f := &m.manual
	for _, n := range m.list {
		if n != m.self && (n.votes() || n == f.by) && n.confirmed < f.overAt && n.out != nil && n.out.asks == 0 {
			m.ping(n.out, bus.Ping)
		}
	}
}

// endManual ends a manual failover, whether it succeeded or not.
func (m *Machine) endManual() {
	if m.manual.by != nil {
		m.act(DataAction{Kind: ResumeWrites})
	}
	m.manual = manual{offset: -1}
}

// Paused says that writes are paused after PauseWrites. s tells the end of the stream, which the
// replica that takes over learns at once.
func (m *Machine) Paused(now int64, s ServerView) {
	m.observe(now, s)
	if n := m.manual.by; n != nil {
		m.manual.paused = true
		m.ping(n.out, bus.Ping)
	}
}
