package quorum

// A member that executes a slow command acknowledges nothing, but has not failed. So min-sync-timeout counts from the last time at
// which execution was known to be the cause of the wait. This only postpones errors: it commits nothing, and grants no lease.
// A master with a witness need not wait, and marks a busy replica like an absent one.

// StillExecuting is the offset of an acknowledgement by which a member reports that it is executing the stream. It is also the answer
// to REPLCONF SAFE while a commit waits for such a member, or for members that make progress.
const StillExecuting = -1

// stallsMax is how many stalls of a master can delay one acknowledgement: before the bytes are queued, before they are sent, and before
// the answer is read. Further ones do not count, so that a series of slow scripts cannot hide the loss of the members.
const stallsMax = 3

// busyState is what a CommitTracker knows about slow commands.
type busyState struct {
	at         int64 // last time at which execution was the cause of the wait; 0: never
	stalls     int   // stalls since the members were last heard
	stallBegan int64 // beginning of the last stall
	stalledAt  int64 // last time at which a stall was the cause of the wait
}

// MemberExecuting notes the report of a member that it is executing the stream of an epoch.
func (t *CommitTracker) MemberExecuting(now int64, member string, epoch uint64) {
	if t.tally == nil || t.tally.Epoch() != epoch || t.tally.members[member] == nil {
		return
	}
	t.tally.members[member].executingAt = now
	if at := t.tally.quorumAliveAt(now); at > t.busy.at {
		t.busy = busyState{at: at, stalledAt: t.busy.stalledAt}
	}
}

// Executing tells a replica that it is still executing a piece of the stream, or that its master waits for members that
// are executing or making progress.
func (t *CommitTracker) Executing(now int64) { t.busy.at = now }

// Stalled says that the server's own commands have kept it from talking to the members from began until now.
func (t *CommitTracker) Stalled(now, began int64) {
	if t.refuses || now-began <= int64(t.settings.Timeout)/(stallsMax+1) {
		return
	}
	if began != t.busy.stallBegan {
		t.busy.stallBegan = began
		t.busy.stalls++
	}
	if t.busy.stalls <= stallsMax {
		t.busy.at, t.busy.stalledAt = now, now
	}
}

// Busy reports whether a slow command suspends min-sync-timeout.
func (t *CommitTracker) Busy(now int64) bool {
	return t.busy.at != 0 && now-t.busy.at <= int64(t.settings.Timeout)
}
