package streamcmd

import (
	"math"

	"kvorum/command"
	"kvorum/data/object/stream"
)

// The option CLAIM of XREADGROUP: before new entries the consumer gets pending ones that have been
// idle for some time.

// readMinIdle reads the argument i of CLAIM; ok is false after the error reply.
func (r *reading) readMinIdle(c *command.Ctx, i int) (ok bool) {
	if !r.grouped {
		c.Err(errClaimOption)
		return false
	}
	r.minIdle, ok = number(c, i, errClaimNumber)
	if !ok {
		return false
	}
	if r.minIdle < 0 {
		c.Err(errClaimNegative)
		return false
	}
	r.claims = true
	return true
}

// findIdle adds the entries that the request may claim in a group to idle, and notes when the next
// one may be claimed. Entries that are no longer in the stream stay pending.
func (r *reading) findIdle(c *command.Ctx, s *stream.Stream, g stream.Group, idle *idSeq) {
	var e stream.Cursor
	g.Oldest(func(p stream.Pending) bool {
		if !p.IdleFor(r.minIdle, c.Now) {
			if at := later(p.Time(), r.minIdle); r.idleAt == 0 || at < r.idleAt {
				r.idleAt = at
			}
			return false
		}
		if !e.NextIs(p.ID()) {
			e = s.Seek(p.ID())
		}
		if e.Valid() && e.ID() == p.ID() {
			idle.add(p.ID())
		}
		return r.count == 0 || int64(idle.n) < r.count
	})
}

// claimPauseMs is the least time between two checks of groups that have no pending entries.
const claimPauseMs = 100

// nextClaim returns when a request that waits has to look for idle entries again. Entries that are
// delivered to others meanwhile cannot be claimed before then.
func (r *reading) nextClaim(nowMs int64) int64 {
	at := later(nowMs, max(r.minIdle, claimPauseMs))
	if r.idleAt != 0 {
		at = min(at, r.idleAt)
	}
	return at
}

// later adds two times that are not negative, without overflow.
func later(ms, by int64) int64 { return ms + min(by, math.MaxInt64-ms) }

// replyClaimed replies the entry at the cursor with its idle time and its number of earlier deliveries.
func replyClaimed(c *command.Ctx, at *stream.Cursor, idleMs, deliveries int64) {
	c.W.Array(4)
	replyContent(c, at)
	c.W.Int(idleMs)
	c.W.Int(deliveries)
}
