package quorum

import (
	"math"
	"slices"
	"sort"
)

// min-sync-timeout measures lack of progress, not the age of a write: behind a burst or a large value, a commit may take much longer.
// A member makes progress when it acknowledges more of the stream, or reports that it has received more of the next mark:
//
//	marks      ──────────┬─────────────────────────────┬───────┬──►
//	member          acknowledged ▲      received ▲               what it receives beyond the next mark is no progress
//
// So a member that receives but never applies or fsyncs delays an error only until that mark has arrived. The master makes progress as
// long as enough members for a commit do, and its own disk. A report of received bytes commits nothing, and grants no lease.
//
// Nothing else would limit how far the stream runs ahead of the commits, so writers wait at the WriteLimit.

// uncommittedMax is how many uncommitted bytes make writers wait. It is twice the largest send buffer that Linux gives a connection by
// default, so the network limits the throughput to a distant replica before this does.
const uncommittedMax = 8 << 20

// restartsMax is how often in a row a member makes progress by receiving the same bytes again, without getting further than before. It
// has to after the loss of its link, which takes the incomplete command with it.
const restartsMax = 3

// NoWriteLimit is the WriteLimit of a server whose writers do not wait for commits.
const NoWriteLimit = 0

// ReceivedReport converts between the offset up to which a member has received the stream, and the offset of the acknowledgement that
// reports this. That is below StillExecuting, so a master of an earlier version ignores it.
func ReceivedReport(offset int64) int64 { return StillExecuting - 1 - offset }

// A round ends when all is committed that was marked at its start. Held output may need roundsMax of them: the rest of the one in which
// it was made, one until its probe is marked, and one for the commit; then these two again for later output that has joined it meanwhile.
const roundsMax = 5

// rounds are the last rounds of a master.
type rounds struct {
	beganAt [roundsMax + 1]int64 // the oldest first; the last one goes on
	end     int64                // offset at which the last one ends
}

// advance begins the next round if the present one has ended.
func (r *rounds) advance(now int64, t *Tally) {
	if t.CommittedEnd >= r.end {
		copy(r.beganAt[:], r.beganAt[1:])
		r.beganAt[roundsMax], r.end = now, t.Marked()
	}
}

// Received notes the report of a member that it has received the stream of an epoch up to an offset.
func (t *CommitTracker) Received(now int64, member []byte, epoch uint64, offset int64) {
	if t.tally == nil || t.tally.Epoch() != epoch {
		return
	}
	t.tally.noteReceived(now, member, offset)
	if t.tally.quorumAliveAt(now) > t.busy.stalledAt {
		t.busy.stalls = 0
	}
}

// AdvancedSince reports whether enough members of this master have made progress after a time.
func (t *CommitTracker) AdvancedSince(now, since int64) bool {
	if t.tally == nil {
		return false
	}
	if oldest, pending := t.tally.Oldest(); pending && t.tally.quorumAliveAt(now) > max(oldest, since) {
		return true
	}
	return t.committedAt > max(since, 0)
}

// lacksProgress reports whether a master has waited for min-sync-timeout without progress.
func (t *CommitTracker) lacksProgress(now int64) bool {
	before := now - int64(t.settings.Timeout)
	oldest, pending := t.tally.Oldest()
	return pending && oldest < before && t.tally.quorumAliveAt(now) < before
}

// ExpiredBefore returns the argument of CommitWait.TimedOut. While a master makes progress, only such output times out that waits for
// something else than its members, such as the AOF.
func (t *CommitTracker) ExpiredBefore(now int64) int64 {
	before := now - int64(t.settings.Timeout)
	switch {
	case t.Busy(now):
		return math.MinInt64
	case t.AdvancedSince(now, before) && !t.lacksMembers(now):
		return min(before, t.rounds.beganAt[0])
	}
	return before
}

// WriteLimit returns the end of the stream from which on writers wait before they execute. There is none while the QuorumState refuses or
// postpones them, so it must be put in force after that.
func (t *CommitTracker) WriteLimit() int64 {
	if t.rule.Mode != Master || t.refuses {
		return NoWriteLimit
	}
	return max(t.tally.CommittedEnd, t.rule.Term.Start) + uncommittedMax
}

// noteReceived notes that a member has received the stream up to an offset.
func (t *Tally) noteReceived(now int64, id []byte, offset int64) {
	m := t.members[string(id)]
	if m == nil {
		return
	}
	next := t.markAfter(m.acknowledged)
	if next == nil {
		return
	}
	offset = min(offset, next.end)
	switch {
	case offset > m.received:
		m.received, m.restarts = offset, 0
	case offset <= m.acknowledged || offset == m.reported:
		return
	case offset < m.reported:
		m.restarts++
	}
	m.reported = offset
	if m.restarts <= restartsMax {
		m.advancedAt = now
	}
}

// quorumAliveAt returns the last time at which the master's disk, and enough members of each list, were making progress, were executing,
// or had nothing to acknowledge.
func (t *Tally) quorumAliveAt(now int64) int64 {
	at := max(t.ownAdvancedAt, t.behindSince(now, t.own))
	for _, l := range t.rule.Lists {
		if l.K >= len(l.IDs) {
			return math.MinInt64
		}
		t.sorts = t.sorts[:0]
		for _, id := range l.IDs {
			aliveAt := t.idleSince(now, id)
			if m := t.members[id]; m != nil {
				aliveAt = max(aliveAt, m.executingAt)
			}
			t.sorts = append(t.sorts, aliveAt)
		}
		slices.Sort(t.sorts)
		at = min(at, t.sorts[len(t.sorts)-1-l.K])
	}
	return at
}

// idleSince returns since when a commit has waited for a member that makes no progress, or now if none waits for it.
func (t *Tally) idleSince(now int64, id string) int64 {
	if id == t.rule.Self {
		return now
	}
	if m := t.members[id]; m != nil {
		return max(m.advancedAt, t.behindSince(now, m.acknowledged))
	}
	return t.behindSince(now, -1)
}

// behindSince returns the time of the oldest uncommitted mark after an offset, or now if there is none.
func (t *Tally) behindSince(now, offset int64) int64 {
	if next := t.markAfter(offset); next != nil {
		return next.at
	}
	return now
}

// markAfter returns the oldest uncommitted mark after an offset, nil if there is none.
func (t *Tally) markAfter(offset int64) *mark {
	if i := sort.Search(len(t.marks), func(i int) bool { return t.marks[i].end > offset }); i < len(t.marks) {
		return &t.marks[i]
	}
	return nil
}
