package quorum

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// The commit tracker decides what clients may be shown. The Machine gives it a Rule at each change of the role; writes never pass the
// Machine.
//
//	Machine ───── SetRule ──────────────────────►┌───────────────┐─► Watermark   which held output may leave (release.go)
//	master ────── Mark, Acknowledged, Synced ───►│ CommitTracker │─► QuorumState whether commands with data run
//	master ────── Received (progress.go) ───────►│               │─► WriteLimit  whether writers wait for commits
//	replica ───── Confirmed, Skipped, Replaced ─►│               │─► Effects     probes, questions to the master, ends of waits
//	timer, waiting clients ── Tick, Assign ─────►└───────────────┘
//
// Position. A server numbers the changes of its data, and the numbers never go back, not even at a full resync. A reply waits until the
// position that the server had after the command is committed. A master learns that from the acknowledgements of the members (tally.go).
// A replica asks its master.
//
// Sequence number. A message, and the reply to a blocked client, are made while the command that causes them still runs and has no
// position. They get a sequence number instead, to which Assign gives a position once all running commands have ended.
//
// Lease. An acknowledgement grants a lease, which counts from the time at which the acknowledged bytes were sent. So a master under
// writes needs nothing else. One that only serves reads adds a probe to its stream when half of the lease is over.
//
// Generation. When a master steps down, or a replica's data are replaced, uncommitted changes may be lost while later positions still
// get committed. A new generation begins then, and output of earlier ones is aborted (S1).
//
// Times are monotonic nanoseconds.

// idleProbeEvery is the longest time in which an idle master sends its members nothing. Without probes it would not notice their loss.
const idleProbeEvery = int64(time.Second)

// CommitSettings are the settings that a CommitTracker needs.
type CommitSettings struct {
	Lease   time.Duration // min-sync-lease
	Timeout time.Duration // min-sync-timeout
	Cluster bool          // the server is a node of a cluster
}

// ServerState is the state of the server at a change of its Rule.
type ServerState struct {
	Position     uint64 // position of the newest change
	NextClientID uint64 // all clients that have connected so far have smaller IDs
	End          int64  // for a Master: offset before which all changes up to Position are in the stream
	OnDisk       int64  // for a Master: the argument of Synced
}

// Effects is what the caller of a CommitTracker has to do, beside publishing the Watermark and the QuorumState.
type Effects struct {
	Probe     bool // add to the stream a command that changes nothing, so that the members acknowledge it
	AskMaster bool // ask the master whether the stream so far is committed, and call Confirmed if it is
	// EndWaits closes the connections of clients that cache keys: nobody would tell them when another master changes these keys.
	// Unless Refusal is "", blocked clients get it as their error. The QuorumState must be in force first, so that no others follow.
	EndWaits bool
	Refusal  string
}

// QuorumState says whether commands with data may run. With the zero QuorumState they do.
type QuorumState struct {
	Waits      bool   // the commands are postponed, because a change of the master is under way
	Refusal    string // error for the commands, which counts before Waits; "": none is refused
	QuorumLost bool   // Sentinels get the error for PING, so that they replace this master
}

// assignment says that output with a sequence number up to sequence may be sent once position is committed.
type assignment struct{ sequence, position uint64 }

// CommitTracker tracks which changes of one server are committed. It belongs to one goroutine at a time. The zero CommitTracker is that
// of a server without min-sync-replicas.
type CommitTracker struct {
	settings  CommitSettings
	rule      Rule
	ruleSince int64
	refuses   bool // the members have made no progress in time, so commands with data are refused
	busy      busyState

	generation  uint32
	committed   uint64       // position up to which changes are committed
	sequence    uint64       // sequence number up to which output may be sent
	assignments []assignment // those whose position is not committed yet, the oldest first

	wasMaster   bool   // clients may take this server for the master, and Replica has not come yet
	formerBelow uint64 // see Watermark

	// The following fields concern a master.
	tally       *Tally // nil unless the server is the master, or drains
	markedAt    int64  // time at which the stream was last seen to have grown
	committedAt int64  // time of the last acknowledgement that has completed a quorum; 0: none
	rounds      rounds
	opened      uint64 // in a cluster: epoch in which the master may serve its slots
	closedFor   string // why the master may not serve its slots yet
}

// Configure changes the settings.
func (t *CommitTracker) Configure(s CommitSettings) { t.settings = s }

// Mode returns the mode of the Rule in force.
func (t *CommitTracker) Mode() Mode { return t.rule.Mode }

// Tally returns, for reading, what the members have acknowledged. It is nil unless the server is the master, or drains.
func (t *CommitTracker) Tally() *Tally { return t.tally }

// Watermark returns how far output may be released.
func (t *CommitTracker) Watermark() Watermark {
	m := Watermark{
		Mode: t.rule.Mode, Generation: t.generation, Position: t.committed, Sequence: t.sequence,
		LeaseUntil: math.MinInt64, RenewAt: t.RenewAt(), FormerBelow: t.formerBelow,
	}
	if t.tally != nil {
		m.LeaseUntil = t.tally.LeaseFrom + int64(t.settings.Lease)
	}
	if t.rule.Alone {
		m.LeaseUntil = math.MaxInt64
	}
	return m
}

// RenewAt returns the RenewAt of the Watermark, which is all that Mark changes while bytes are sent.
func (t *CommitTracker) RenewAt() int64 { return t.markedAt + int64(t.settings.Lease)/2 }

// commit advances the committed position, and with it the sequence number.
func (t *CommitTracker) commit(position uint64) {
	t.committed = max(t.committed, position)
	n := 0
	for n < len(t.assignments) && t.assignments[n].position <= t.committed {
		t.sequence = t.assignments[n].sequence
		n++
	}
	t.assignments = slices.Delete(t.assignments, 0, n)
}

// Drain is called before SetRule. It reports whether r ends the term of a master that still has its members. Such a master postpones
// new commands from now on but goes on counting, and the caller gives the last replies some time to be committed. A planned failover
// then fails no request.
func (t *CommitTracker) Drain(now int64, r Rule) bool {
	if t.tally == nil || r.Mode != Closed || t.refuses {
		return false
	}
	t.rule.Mode, t.ruleSince = Closed, now
	return true
}

// A drain ends when the members have made no progress for DrainIdleMax. DrainMax is less than prepareMs, for which a candidate waits.
const (
	DrainIdleMax = 200 * time.Millisecond
	DrainMax     = 2 * time.Second
)

// DrainGoesOn reports whether a master that drains waits any longer for its last commits.
func (t *CommitTracker) DrainGoesOn(now int64) bool {
	return now-t.ruleSince < int64(DrainMax) && t.AdvancedSince(now, now-int64(DrainIdleMax))
}

// HandOverWaits reports whether a master that has paused its writes at a time still waits for their commit, before it lets its successor
// hold an election.
func (t *CommitTracker) HandOverWaits(since, now int64) bool {
	return t.rule.Mode == Master && !t.refuses && now-since < int64(DrainMax)
}

// NeedsPosition reports whether the caller must count one more change before SetRule(r), so that the present data have a position that is
// not committed. This holds for the data of a server that had no group, and for those that a new master inherits (Q4).
func (t *CommitTracker) NeedsPosition(r Rule) bool {
	return t.rule.Mode == Plain || r.Mode == Master && t.tally == nil
}

// SetRule puts a rule in force. Tick must be called soon afterwards, with wanted.
func (t *CommitTracker) SetRule(now int64, r Rule, s ServerState) (e Effects) {
	if t.tally != nil && r.Mode == Master { // the term goes on with other members
		t.rule.Lists, t.rule.Watched, t.rule.Alone = r.Lists, r.Watched, r.Alone
		t.tally.SetOwn(now, s.OnDisk)
		t.tally.SetLists(r.Lists)
		t.commit(t.tally.Committed)
		return e
	}
	if t.tally != nil && r.Mode != Plain {
		t.generation++ // the next master may lack what is not committed
	}
	t.wasMaster = t.wasMaster || t.tally != nil || t.rule.Awaited
	t.rule, t.ruleSince, t.refuses = r, now, r.Bootstrapping
	t.tally, t.opened, t.closedFor = nil, 0, ""
	t.busy, t.committedAt, t.rounds = busyState{}, 0, rounds{}

	switch r.Mode {
	case Plain:
		t.wasMaster = false
	case Closed:
		// The next rule says whether the server has stopped being the master.
	case Replica:
		if t.wasMaster {
			t.demote(s.NextClientID)
			e.EndWaits = true
		}
	case Master:
		t.wasMaster, t.formerBelow = false, 0
		t.tally, t.markedAt = NewTally(r, now, s.Position, s.End), now
		t.Synced(now, s.OnDisk)
	}
	return e
}

// demote keeps the clients that take this replica for the master from reading stale data. A cluster redirects its clients itself.
func (t *CommitTracker) demote(nextClientID uint64) {
	t.wasMaster = false
	t.generation++
	if !t.settings.Cluster {
		t.formerBelow = nextClientID
	}
}

// Open lets the master of a cluster serve its slots in an epoch, or with epoch 0 says why it may not yet.
func (t *CommitTracker) Open(epoch uint64, reason string) { t.opened, t.closedFor = epoch, reason }

// awaitsSlots reports whether this master of a cluster may not serve its slots yet.
func (t *CommitTracker) awaitsSlots() bool {
	return t.settings.Cluster && t.opened != t.rule.Term.Epoch.Number
}

// Assigned reports whether the newest sequence number has a position already.
func (t *CommitTracker) Assigned(sequence uint64) bool {
	n := len(t.assignments)
	return t.sequence == sequence || n > 0 && t.assignments[n-1].sequence == sequence
}

// Assign says that output with a sequence number up to the given one shows no change after a position.
func (t *CommitTracker) Assign(sequence, position uint64) {
	if n := len(t.assignments); n > 0 && t.assignments[n-1].position == position {
		t.assignments = t.assignments[:n-1]
	}
	t.assignments = append(t.assignments, assignment{sequence, position})
	t.commit(t.committed)
}

// NeedsMark reports whether Mark must be called before the stream up to an offset is sent to anybody.
func (t *CommitTracker) NeedsMark(end int64) bool { return t.tally != nil && end > t.tally.Marked() }

// Mark tells a master that all changes up to a position are in the stream before an offset.
func (t *CommitTracker) Mark(now int64, position uint64, end int64) {
	if t.tally == nil {
		return
	}
	if end > t.tally.Marked() {
		t.markedAt = now
	}
	t.tally.Mark(t.markedAt, position, end)
	t.commit(t.tally.Committed) // changes that add nothing to the stream need no acknowledgement
}

// Acknowledged notes that a member has the stream of an epoch up to an offset. changed says that the Watermark has changed, and wanted
// that Tick must be called soon, because a master that refuses commands may be able to serve again.
func (t *CommitTracker) Acknowledged(now int64, member []byte, epoch uint64, offset int64) (changed, wanted bool) {
	if t.tally == nil || t.tally.Epoch() != epoch {
		return false, false
	}
	committed, leaseFrom := t.tally.Committed, t.tally.LeaseFrom
	t.tally.Have(now, member, offset)
	if t.tally.Committed == committed && t.tally.LeaseFrom == leaseFrom {
		return false, false
	}
	t.commit(t.tally.Committed)
	t.busy.stalls, t.committedAt = 0, now
	return true, t.refuses
}

// Synced tells a master up to which offset its own AOF is fsynced; math.MaxInt64: commits do not wait for its AOF.
func (t *CommitTracker) Synced(now, offset int64) {
	if t.tally != nil {
		t.tally.SetOwn(now, offset)
		t.commit(t.tally.Committed)
	}
}

// Confirmed tells a replica that its master has committed the data that the replica had at a position of a generation.
func (t *CommitTracker) Confirmed(position uint64, generation uint32) {
	if t.rule.Mode == Replica && generation == t.generation {
		t.busy.stalls = 0
		t.commit(position)
	}
}

// Skipped tells a replica that the part of the stream between two positions has changed no data, as a PING or a probe does. Data that
// were committed stay so, and can be read while the master is down.
func (t *CommitTracker) Skipped(from, to uint64) {
	if from <= t.committed {
		t.Confirmed(to, t.generation)
	}
}

// Replaced says that a full resync replaces the data. The caller has counted that as a change.
func (t *CommitTracker) Replaced() { t.generation++ }

// HasCommitted reports whether a replica may be told at once that the stream is committed up to an offset. If not, it may be told so
// when the present position of this server is committed.
func (t *CommitTracker) HasCommitted(offset int64) bool {
	return t.rule.Mode == Plain || t.tally != nil && t.tally.CommittedEnd >= offset
}

// Tick decides what depends on the time. It is called several times a second, and soon after something has wanted it. position is that of
// the newest change. A master calls Mark and Synced first.
func (t *CommitTracker) Tick(now int64, wanted bool, position uint64, status *Status) (e Effects) {
	if t.tally == nil {
		// A replica also asks while no client waits, so that its data can be read when the master is down.
		e.AskMaster = t.rule.Mode == Replica && position > t.committed
		return e
	}

	t.rounds.advance(now, t.tally)
	refused := t.refuses
	t.refuses = t.lacksMembers(now)
	if t.refuses && !refused {
		e.EndWaits, e.Refusal = true, t.QuorumState(now, status).Refusal
	}
	e.Probe = !t.refuses && t.needsProbe(now, wanted)
	return e
}

// lacksMembers reports whether a master has to refuse commands (Q5).
func (t *CommitTracker) lacksMembers(now int64) bool {
	if t.rule.Bootstrapping && t.tally.CommittedEnd < 0 {
		return true // a master that has started without a group stays empty until it has one
	}
	return t.lacksProgress(now) && !t.Busy(now)
}

// needsProbe reports whether a master has to give its members something to acknowledge.
func (t *CommitTracker) needsProbe(now int64, wanted bool) bool {
	if wanted && now >= t.RenewAt() {
		return true
	}
	if _, pending := t.tally.Oldest(); pending {
		return false // the acknowledgement that is due will grant a lease
	}
	if wanted && t.tally.LeaseFrom == NoLease {
		return true // a change of the members has ended the lease
	}
	return now-t.markedAt > idleProbeEvery
}

// QuorumState returns whether commands with data may run.
func (t *CommitTracker) QuorumState(now int64, status *Status) (s QuorumState) {
	switch t.rule.Mode {
	case Plain:
		// Without a group no command waits.
	case Closed:
		s.Waits = true
	case Replica:
		// Clients take an awaited replica for the master. In a cluster the engine heeds this only until the node knows that it is a replica.
		s.Waits = t.rule.Awaited || t.settings.Cluster
	case Master:
		s.Waits = t.awaitsSlots()
		s.QuorumLost = t.refuses && status.QuorumLost
	}
	waitedTooLong := s.Waits && now-t.ruleSince > int64(t.settings.Timeout)
	if t.refuses || waitedTooLong {
		s.Refusal = "-NOREPLICAS Not enough good replicas: " + t.Trouble(status) + "."
	}
	return s
}

// Commits reports whether the server is a master that commits writes at present.
func (t *CommitTracker) Commits() bool {
	return t.tally != nil && t.tally.CommittedEnd >= 0 && !t.refuses && !t.awaitsSlots()
}

// Trouble says why a server that clients take for the master does not serve them.
func (t *CommitTracker) Trouble(status *Status) string {
	if t.rule.Mode == Master {
		return cmp.Or(status.Trouble, t.closedFor, "the members, or the disk with appendfsync always, acknowledge no writes")
	}
	return cmp.Or(status.Trouble, "this server is not the master of its group")
}
