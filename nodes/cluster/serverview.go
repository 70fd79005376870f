package cluster

import (
	"kvorum/base/lineage"
	rules "kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/repl"
)

// ViewOfData returns what the machine of a node must know of its data. m is the machine of replication, now its time, and end
// the end of the stream.
func ViewOfData(m *repl.Machine, now, unixMs, end int64) rules.ServerView {
	s := rules.ServerView{UnixMs: unixMs, Offset: end, SilentMs: -1, Recovering: m.Recovering()}
	s.ActsAsMaster = !m.IsReplica() && !s.Recovering
	s.Crashed = m.Crashed()
	s.RecoveryTarget, _ = m.RecoveryResync()
	if !m.IsReplica() || s.Recovering {
		s.Position = position(m, end)
		return s
	}
	link := m.Link()
	if !link.Known {
		s.Offset = 0 // a replica that has not reached its master yet has no data
	}
	s.Diverged = link.Diverged != ""
	if s.Diverged {
		s.Offset = 0 // all nodes, also those of Redis, rank it behind every replica with data
	}
	if link.Known && !s.Diverged {
		s.Position = position(m, end)
	}
	since := link.DownSince
	s.Linked = link.State == repl.LinkConnected
	if s.Linked {
		since = link.HeardMs
	}
	if since != 0 {
		s.SilentMs = now - since
	}
	if link.Synced {
		s.Source = rules.Address{IP: link.Host, Port: link.Port}
	}
	s.Dropped, s.Stopped = link.Dropped, link.Stopped
	s.MasterEmpty = link.Reason == repl.ReasonEmpty && link.State != repl.LinkConnected
	return s
}

// position is unknown while writes do not advance the stream.
func position(m *repl.Machine, end int64) (p lineage.Position) {
	if m.Kept() {
		p = m.Position()
		p.Offset = end
	}
	return p
}

// ReplicationSite returns what the machine of replication must know of a node's site role.
func ReplicationSite(state rules.SiteState) repl.Site {
	return repl.Site{Standby: state.Role == bus.SiteStandby, Suspended: state.Suspended}
}
