package repl

import "math"

// Before a shutdown, a master with repl-lag-target goes on serving while its best promotable replica catches up. CatchUp decides for how
// long. Only after that does the master pause its writers and hand over, for which Sentinels and clusters allow a few seconds.

// largeWriteMs is how long a replica may acknowledge the same offset again and again. A large value may be on its way.
const largeWriteMs = 60_000

// Risk says what a failover to the best promotable replica would lose. It is the zero value without such a replica, or without a target.
type Risk struct {
	Connected bool
	Offset    int64 // what the replica has
	Bytes     int64 // the writes that it lacks
	LagMs     int64
	HeardMs   int64 // monotonic time of its last acknowledgement
}

// AtRisk returns the present Risk.
func (m *Machine) AtRisk(nowMs int64) Risk {
	p, written := m.master.bestReplica(math.MaxInt64), &m.master.written
	if p == nil {
		return Risk{}
	}
	offset := p.progress.offset
	return Risk{Connected: true, Offset: offset, Bytes: max(written.lastEnd-offset, 0), LagMs: written.ageMs(nowMs, offset), HeardMs: p.AckMs}
}

// CatchUp is one such wait.
type CatchUp struct {
	timeoutMs  int64 // for a replica that is silent or disconnected
	heardMs    int64
	offset     int64 // the most that a replica has had
	advancedMs int64 // when that has last grown
}

// NewCatchUp begins a wait. A replica that freezes or loses its link has timeoutMs to come back.
func NewCatchUp(nowMs, timeoutMs int64, r Risk) *CatchUp {
	return &CatchUp{timeoutMs: timeoutMs, heardMs: nowMs, offset: r.Offset, advancedMs: nowMs}
}

// Over reports whether the replica has caught up, or will not. It is called several times a second.
func (c *CatchUp) Over(nowMs int64, r Risk) bool {
	c.heardMs = max(c.heardMs, r.HeardMs)
	if r.Offset > c.offset {
		c.offset, c.advancedMs = r.Offset, nowMs
	}
	caughtUp := r.Connected && r.LagMs <= PaceFromMs
	return caughtUp || nowMs-c.heardMs > c.timeoutMs || nowMs-c.advancedMs > largeWriteMs
}
