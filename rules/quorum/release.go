package quorum

// When held output may leave. Replies and messages are held on the event loops, which must not take the lock of the CommitTracker. So
// the tracker publishes a Watermark, each piece of output gets a CommitWait, and the loops compare the two:
//
//	command ─► CommitWait.Begin ─► Releasable? ─► ok:      the output is sent
//	                 ▲                  ▲     ├─► aborted: the client gets the Refusal, and its connection is closed
//	                 └──── Watermark ───┘     └─► neither: it waits for the next Watermark, until it is Overdue
//
// Times are monotonic nanoseconds, and never 0.

// Watermark says how far output may be released.
//
// A Watermark may be passed between goroutines field by field. Then Generation must be stored first and loaded last, so that what is
// committed in a later generation never counts for an earlier one (S1). FormerBelow must be stored before Mode and loaded after it, so
// that a client of a former master never passes for the client of a replica.
type Watermark struct {
	Mode        Mode
	Generation  uint32 // how often uncommitted changes may have been lost
	Position    uint64 // changes up to this position are committed
	Sequence    uint64 // output with a sequence number up to this one shows only committed changes
	LeaseUntil  int64  // time up to which no other master can have begun
	RenewAt     int64  // commands after this time ask for a new lease
	FormerBelow uint64 // clients with smaller IDs connected while this replica was the master
}

// CommitWait is what held output waits for. The zero CommitWait waits for nothing.
type CommitWait struct {
	Since      int64  // time at which the output began to wait; 0: it waits for nothing
	LeaseAt    int64  // time that the lease must cover; 0: none
	Position   uint64 // position that must be committed
	Sequence   uint64 // sequence number of output that was made before its position was known; 0: none
	Generation uint32 // generation in which the command began
	Wrote      bool   // a command has changed data, or published a message
	Former     bool   // the client takes this replica for the master
}

// Begin completes the CommitWait of a command that has just run for a client, and whose Since and Position are set. wanted says that the
// wait ends only if the CommitTracker acts, so its Tick must be called soon.
func (w *CommitWait) Begin(m *Watermark, clientID uint64) (wanted bool) {
	w.Former = clientID < m.FormerBelow
	if m.Mode == Replica {
		// Reads at a replica may be stale, so they need no lease. Only the master knows what is committed, and it has to be asked.
		return w.Position > m.Position
	}
	w.LeaseAt = w.Since
	return w.LeaseAt > m.RenewAt
}

// Join lets w also wait for all that other waits for.
func (w *CommitWait) Join(other *CommitWait) {
	if other.Since == 0 {
		return
	}
	if w.Since == 0 {
		*w = *other
		return
	}
	w.LeaseAt = max(w.LeaseAt, other.LeaseAt)
	w.Position = max(w.Position, other.Position)
	w.Sequence = max(w.Sequence, other.Sequence)
	// Later output can be of an earlier generation: the reply to a long command comes after the messages that arrived while it ran.
	w.Generation = min(w.Generation, other.Generation)
	w.Wrote = w.Wrote || other.Wrote
	w.Former = w.Former || other.Former
}

// Releasable reports whether the output may be sent now (ok), or never will be (aborted).
func (w *CommitWait) Releasable(m *Watermark) (ok, aborted bool) {
	switch {
	case w.Since == 0:
		return true, false
	case w.Former || w.Generation != m.Generation: // S1
		return false, true
	case m.Mode == Plain: // the setting was turned off meanwhile
		return true, false
	}
	committed := w.Position <= m.Position && w.Sequence <= m.Sequence // Q2
	leased := w.LeaseAt == 0 || w.LeaseAt <= m.LeaseUntil             // Q7
	return committed && leased, false
}

// TimedOut reports whether the output has waited for a commit since before a time. Such output is aborted unless it is releasable (Q5).
func (w *CommitWait) TimedOut(before int64) bool { return w.Since != 0 && w.Since < before }

// Errors in place of aborted replies.
const (
	errUnconfirmed     = "-UNCONFIRMED The request was executed, but too few replicas have confirmed it (min-sync-replicas). It may or may not last.\r\n"
	errUncommittedRead = "-NOREPLICAS Too few replicas have confirmed the data that the request has read (min-sync-replicas).\r\n"
	errFormer          = "-READONLY This server has ceased to be the master since the client has connected. The request has had no effect.\r\n"
)

// Refusal returns the error, in RESP, that replaces each reply of aborted output. The connection must be closed after the errors,
// because the client cannot know what commands such as SELECT or MULTI among the requests have done.
func (w *CommitWait) Refusal() string {
	switch {
	case w.Wrote: // the other two errors say that nothing was changed or published
		return errUnconfirmed
	case w.Former:
		return errFormer
	}
	return errUncommittedRead
}
