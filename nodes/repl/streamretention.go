package repl

import (
	"slices"

	"kvorum/feed"
)

// The stream for absent replicas. A connection may end after the replica was sent its whole
// snapshot, but before it has loaded the snapshot and caught up. The replica continues to load, and
// comes back for the stream behind the snapshot. This stream is kept for as long as a replica may
// be silent (repl-timeout), unless it becomes so long that a new snapshot is cheaper.
//
// COMPAT: repl-away: Redis does not keep this stream. If the backlog does not reach back far
// enough, the next synchronization is a full one again.

// awayMax is for how many absent replicas the stream is kept.
const awayMax = 32

// keepWhileAway keeps the stream until a monotonic time, although the replica is gone. It may get
// lost earlier if the disk fails.
func (h *streamHold) keepWhileAway(untilMs int64) {
	d := h.d
	d.mu.Lock()
	defer d.mu.Unlock()
	if h.lost {
		return
	}
	h.awayUntilMs = untilMs
	var first *streamHold
	n := 0
	for _, other := range d.holds {
		if other.awayUntilMs == 0 {
			continue
		}
		n++
		if first == nil || other.awayUntilMs < first.awayUntilMs {
			first = other
		}
	}
	if n > awayMax {
		d.releaseLocked(first)
	}
}

// resumeHold returns a hold of the stream from offset from on for a replica that has come back. It
// replaces the hold that keepWhileAway has kept for the replica. Error: feed.ErrGone.
func (d *streamFile) resumeHold(name string, from int64) (*streamHold, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.writer == nil || from < d.reachLocked() {
		return nil, feed.ErrGone
	}
	h := &streamHold{d: d, from: from, name: name}
	var nearest *streamHold
	for _, away := range d.holds {
		if away.awayUntilMs > 0 && away.name == name && away.from <= from && (nearest == nil || away.from > nearest.from) {
			nearest = away
		}
	}
	d.holds = append(d.holds, h)
	if nearest != nil {
		d.releaseLocked(nearest)
	}
	return h, nil
}

// expire releases the holds of replicas that have been absent for too long, or that would have more
// than bytesMax bytes to catch up with.
func (d *streamFile) expire(nowMs, bytesMax int64) {
	if !d.anyAway() {
		return
	}
	end := d.r.eng.Feed.Offset()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range slices.Clone(d.holds) {
		if h.awayUntilMs > 0 && (nowMs >= h.awayUntilMs || end-h.from > bytesMax) {
			d.releaseLocked(h)
		}
	}
}

// anyAway reports whether the stream is kept for an absent replica.
func (d *streamFile) anyAway() bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return slices.ContainsFunc(d.holds, func(h *streamHold) bool { return h.awayUntilMs > 0 })
}

// held returns the offset at which the kept stream begins; ok is false if no replica or snapshot
// has a hold. While there is a hold, any replica may use the kept stream.
func (d *streamFile) held() (offset int64, ok bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if len(d.holds) == 0 {
		return 0, false
	}
	return d.reachLocked(), true
}
