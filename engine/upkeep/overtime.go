package upkeep

import "kvorum/base/clock"

// A slice of expiry follows a round of requests, which may be a hundred times as long. So writers of keys with a TTL could outrun expiry
// without end. They pay for it instead: a slice goes into overtime if
//
//   - the pass to which it belongs has taken longer than the pause between two passes, and
//   - more memory is in use than at any slice's end since then.
//
// In overtime the maintainer removes two keys for each change that its worker has made since the last slice. So the backlog ends even under
// a load that never pauses. Readers cause no overtime, nor do keys that expire all at once while the memory in use falls.

const (
	// owedPerChange is the keys or fields that a maintainer removes in overtime for each change.
	owedPerChange = 2
	// Overtime lasts at most overtimeFactor times as long as the round before it, and overtimeNsMax. One quick command, such as FLUSHDB,
	// may count as millions of changes.
	overtimeFactor = 4
	overtimeNsMax  = 100 * clock.NsPerMs
)

// overtime says when a slice of expiry ends. All times are clock ticks.
type overtime struct {
	k *Maintainer

	behindFrom int64  // when the pass counts as behind
	leastBytes int64  // least memory in use at the end of a slice since then; 0 before the first
	lastEnd    int64  // when the last slice ended
	changes    uint64 // the worker's changes at that time

	// The running slice:

	end, limit int64 // its regular end, and that of its overtime
	owed       int64 // removals that are left until the changes are paid for
	extended   bool  // it is in overtime
}

// begin begins a slice with a regular end. continues says that the last slice has left work of the same pass.
func (o *overtime) begin(end int64, continues bool) {
	c := &o.k.s.clock
	now := c.Ticks()
	o.end, o.owed, o.extended = end, 0, false
	if !continues {
		o.behindFrom, o.leastBytes = now+c.NsToTicks(ExpireNs), 0
		return
	}
	o.owed = owedPerChange * int64(*o.k.dirty-o.changes)
	o.limit = now + min(overtimeFactor*(now-o.lastEnd), c.NsToTicks(overtimeNsMax))
}

// isOver counts removals, and reports whether the slice has to end.
func (o *overtime) isOver(removed int) bool {
	o.owed -= int64(removed)
	now := o.k.s.clock.Ticks()
	if now < o.end {
		return false
	}
	if o.owed <= 0 || now >= o.limit {
		return true
	}
	if !o.extended {
		o.extended = o.leastBytes > 0 && o.k.s.ks.UsedBytes() > o.leastBytes
	}
	return !o.extended
}

// pause ends a slice that leaves work.
func (o *overtime) pause() {
	o.lastEnd, o.changes = o.k.s.clock.Ticks(), *o.k.dirty
	if o.lastEnd < o.behindFrom {
		return
	}
	if used := o.k.s.ks.UsedBytes(); o.leastBytes == 0 || used < o.leastBytes {
		o.leastBytes = used
	}
}
