package repl

import "fmt"

// What operators are told about full synchronizations that were avoidable, and about those that
// failed.

// Reasons why a server that wanted the rest of a stream needs all data instead.
const (
	WhyNew      = "no_history"    // the server has no known history to continue
	WhyReplID   = "other_history" // the master's data have another replication ID
	WhyAhead    = "ahead"         // the server has more of the stream than the master has, or had at its promotion
	WhyBacklog  = "backlog"       // the master no longer has the part of the stream that the server needs
	WhyDiverged = "diverged"      // the server could not apply a write of its master
)

// Refusal describes the last replica that asked for the rest of the stream and could not get it.
type Refusal struct {
	Why     string // one of WhyNew ...; "" if there was no such replica
	Missing int64  // bytes of the stream that the replica needed, if Why is WhyBacklog
}

// Trouble describes problems in the synchronization of this server's replicas.
type Trouble struct {
	Refused Refusal
	Failed  int64  // full synchronizations that ended before the replica had loaded its data
	Failure string // reason of the last such failure, "" if there was none
}

// Trouble returns the problems with replicas since the last ResetSyncs.
func (m *Machine) Trouble() Trouble { return m.master.trouble }

const megabyte = 1 << 20

// size returns a number of bytes as text.
func size(bytes int64) string {
	if bytes < megabyte {
		return fmt.Sprintf("%d bytes", bytes)
	}
	return fmt.Sprintf("%.1f MB", float64(bytes)/megabyte)
}

// refused records why a replica needs all data.
func (side *masterSide) refused(why string) { side.trouble.Refused = Refusal{Why: why} }

// tooFar records and logs how much of the stream a replica needs, and how much is recorded.
func (side *masterSide) tooFar(p *Peer, from int64) {
	missing, kept := side.m.view.End-from, int64(0)
	if side.m.kept {
		kept = side.m.view.End - side.m.view.Start
	}
	side.trouble.Refused = Refusal{WhyBacklog, missing}
	side.m.warn("Replica %s needs %s of the replication stream, but the backlog has %s: a full resync is needed. A repl-backlog-size or "+
		"repl-backlog-disk-size of that size would have allowed a partial resync.", p.Name(), size(missing), size(kept))
}

// stage says for the log what a replica was doing when its full synchronization ended.
func (p *Peer) stage() string {
	switch p.State {
	case PeerResting, PeerWaiting:
		return "waiting for a snapshot"
	case PeerTaking:
		return "receiving its snapshot"
	}
	return "loading its snapshot"
}

// syncFailed records that a replica has gone before it had loaded its data.
func (side *masterSide) syncFailed(p *Peer, why string) {
	side.trouble.Failed++
	side.trouble.Failure = why
	side.m.warn("Full resync of replica %s failed while it was %s: %s", p.Name(), p.stage(), why)
}

// explainFull records and logs why the master sends all data although this server asked for the
// rest of the stream.
func (side *masterSide) explainFull() {
	l := &side.m.link
	lacks := l.offset - side.m.view.End
	switch {
	case side.m.hasDiverged() && (!l.cached || l.id == side.m.id && lacks >= 0):
		l.why = WhyDiverged
	case !l.cached:
		l.why = WhyNew
	case l.id != side.m.id:
		l.why = WhyReplID
		side.m.warn("Partial resync not possible: this replica has replication ID %s up to offset %d, and master %s:%d has a different ID or "+
			"a lower offset for it.", side.m.id, side.m.view.End, l.host, l.port)
	case lacks < 0:
		l.why = WhyAhead
		side.m.warn("Partial resync not possible: this replica is %s ahead of master %s:%d.", size(-lacks), l.host, l.port)
	default:
		l.why = WhyBacklog
		side.m.warn("Partial resync not possible: this replica needs %s of the replication stream, more than the backlog of master %s:%d "+
			"has. A repl-backlog-size of that size there would have allowed it.", size(lacks), l.host, l.port)
	}
}
