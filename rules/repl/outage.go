package repl

import (
	"strconv"

	"kvorum/rules/outage"
)

// Replication's part in the recovery from standbys (package rules/outage).

// Crashed reports whether the last run of the server has ended in a crash that may have cost its files acknowledged writes.
func (m *Machine) Crashed() bool {
	run := &m.lastRun
	return run.Position.Known() && !run.Stopped && !run.Complete
}

func (m *Machine) standbys() outage.Standbys {
	if m.cfg.Standbys == nil {
		return outage.Standbys{}
	}
	return m.cfg.Standbys()
}

// recoveryStandbys returns the standbys that count for this master's recovery. A master without data has none: the cluster has it
// replaced, or keeps it from serving without a time limit.
func (m *Machine) recoveryStandbys() outage.Standbys {
	if m.lastRun.Empty && m.recovery.end < 0 {
		return outage.Standbys{}
	}
	return m.standbys()
}

// needsStandbys reports whether a recovery must begin even without recorded replicas. The record lacks the standbys if the link between
// the sites has failed before the servers.
func (m *Machine) needsStandbys() bool {
	s := m.recoveryStandbys()
	return s.Awaited() || len(s.Reported) > 0
}

// addStandbySources makes sources of the standbys that have reported more of the stream, and reports whether others are still awaited.
func (m *Machine) addStandbySources() (awaited bool) {
	r, standbys := &m.recovery, m.recoveryStandbys()
	for _, standby := range standbys.Reported {
		end := r.offsetOn(standby.Position.ID, standby.Position.Offset)
		if end <= r.end {
			continue
		}

		name := standby.Host + ":" + strconv.Itoa(standby.Port)
		if r.source(name) == nil {
			r.sources = append(r.sources, source{name: name, end: -1})
		}
		// The time for questions may be over. A source that is known to have more is awaited nevertheless.
		if s := r.source(name); !s.reported && !s.final && !s.taken {
			s.reported = true
			s.end = max(s.end, end)
		}
	}
	return standbys.Awaited()
}

// recoverAfterPromotion lets a replica that replaces its master during an outage recover as that master would have. Otherwise a site
// that comes back without one of its hosts would roll the standbys back to the snapshot of a replica.
func (m *Machine) recoverAfterPromotion() {
	if s := m.standbys(); s.Awaited() || len(s.Reported) > 0 {
		m.Recover(m.view, LastRun{Position: m.lastRun.Position, Empty: m.lastRun.Empty})
	}
}

// lendsAsStandby reports whether this standby gives its data to a candidate of its shard's group, although it has no master link. The
// candidate checks their position.
func (m *Machine) lendsAsStandby(p *PeerInfo) bool {
	hasData := m.link.cached && !m.hasDiverged()
	mayCampaign := p.Bound && !p.Observer
	return m.site.Standby && hasData && mayCampaign
}

// withholdsFrom reports whether this member refuses a standby because it does not lead its group. A candidate has a link while it copies
// newer data, and would answer a standby that is ahead with a full resync.
func (m *Machine) withholdsFrom(p *PeerInfo) bool { return p.Standby && m.bound.on && m.IsReplica() }
