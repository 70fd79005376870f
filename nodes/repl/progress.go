package repl

import rules "kvorum/rules/repl"

// What the group (min-sync-replicas) knows of replication. The server and test/sim share it.

// Progress is how a member stands with the master that its group has named last.
type Progress struct {
	Acknowledged int64  // offset of the last acknowledgement, -1 if there was none
	NoAckReason  string // why the server acknowledges nothing; "" if no reason is known
	Resyncs      bool   // the server awaits, receives or loads a snapshot
	ApplyFailed  bool   // the server has failed to apply or to load what the master has sent
	Dropped      bool   // the data were dropped to free memory for those of the master, which have not come yet
	Before       string // replication ID before the present one, "" if there was none
}

// ProgressOf returns the Progress of a member, as far as the machine knows it.
func ProgressOf(m *rules.Machine, acknowledged int64) Progress {
	link := m.Link()
	p := Progress{
		Acknowledged: acknowledged,
		NoAckReason:  noAckReason(&link),
		Resyncs:      link.State >= rules.LinkPsync && link.State < rules.LinkConnected,
		ApplyFailed:  link.BacksOff,
		Dropped:      link.Dropped,
	}
	if _, before, _ := m.ReplIDs(); before != rules.NoID {
		p.Before = before
	}
	return p
}

// noAckReason says why a replica acknowledges nothing; "" if no reason is known.
func noAckReason(link *rules.MasterLink) string {
	switch {
	case link.Diverged != "":
		return "it has diverged from its master: " + link.Diverged
	case link.State == rules.LinkConnected:
		return ""
	case link.State == rules.LinkPayload || link.State == rules.LinkTransfer:
		return "its full resync has not completed"
	case link.Reason == rules.ReasonEmpty:
		return link.Reason + ". If the master has lost its data, run REPLICAOF NO ONE on one replica, and REPLICAOF with its address on all other servers"
	case link.Reason != "":
		return "its replication link is down: " + link.Reason
	}
	return "its replication link is down"
}
