package repl

import (
	"math"

	"kvorum/base/clock"
)

// Pacing is the flow control of repl-lag-target. While the best promotable replica lags, the bytes that it has not acknowledged are
// limited to a window: what it applies in two thirds of the target. The last third absorbs changes of its rate.
//
//	stream   ─────────┬───────────────┬────────────────────────┬──►
//	             acknowledged    probably applied            limit: writes wait once the stream ends here
//	                  └─ rate × time ─┘└───────── window ──────┘
//
// The limit moves on between acknowledgements, so writers see many short delays instead of a few long ones. If the stream is beyond
// the window already, after a burst or a full resync, writers get half of the replica's rate, and the other half reduces the lag.
//
//	P1  Pacing refuses nothing, and delays a request by at most a second. If that is not enough, the target is missed.
//	    Only a shutdown, which would pause the writers anyway, lifts this bound and P2 (Drain).
//	P2  A replica without progress for stallMs paces nobody. Until then its last rate counts, so its death does not stall steady writers.
//	P3  Without a target nothing waits, and nothing is added to the stream.
//
// With min-sync-replicas the commits pace the writers (rules/quorum/progress.go), and the target does not apply. The exception is a master with a witness that
// commits alone: while its replica catches up (AwaitRejoin), that replica paces the writers with a window of its own.

const (
	// PaceFromMs is the lag up to which a replica counts as keeping up.
	PaceFromMs = 500
	// paceWaitMaxMs is when a waiting write runs anyway. It leaves the event loop some time within the second of P1.
	paceWaitMaxMs = 950

	// rejoinWindowMs is the window for a member that has to rejoin. It is well below the lag at which its group takes it back.
	rejoinWindowMs = 100

	// The replica's rate is divided by these for the writers while the stream is beyond the window, and before a shutdown.
	catchUpDivisor = 2
	drainDivisor   = 10

	// paceLogMs is the least time between two log lines about pacing.
	paceLogMs = 60_000
)

// Pace is a limit for the end of the stream that grows with time. The zero value limits nothing.
type Pace struct {
	Offset, AtMs int64 // the limit at a monotonic time
	BytesPerSec  int64
	UntilMs      int64 // there is no limit from then on (P2)
	Strict       bool  // writes wait for longer than P1 allows
}

func (p Pace) limit(nowMs int64) int64 { return p.Offset + p.BytesPerSec*(nowMs-p.AtMs)/clock.MsPerSec }

// Admits reports whether a write that has arrived at sinceMs may run. end is where the stream will end after the writes that
// have arrived before it.
func (p Pace) Admits(nowMs, sinceMs, end int64) bool {
	waitedOut := !p.Strict && nowMs-sinceMs >= paceWaitMaxMs
	return nowMs >= p.UntilMs || waitedOut || end < p.limit(nowMs)
}

// pacing is the master's state of flow control.
type pacing struct {
	pace       Pace
	draining   bool   // see Drain
	awaited    string // see AwaitRejoin
	askedEnd   int64  // a GETACK follows the writes up to this offset
	quietUntil int64  // pacing is not logged before this time
}

// Pace returns the present limit for writes.
func (m *Machine) Pace() Pace { return m.master.pacing.pace }

// Drain closes the window, so that the lag shrinks to nothing before a shutdown, or opens it again.
func (m *Machine) Drain(on bool) { m.master.pacing.draining = on }

// AwaitRejoin has the member of the group with an ID pace the writers, or with "" ends that.
func (m *Machine) AwaitRejoin(member string) {
	m.master.pacing.awaited = member
	m.master.updatePace()
}

// noteMember handles IsMember.
func (side *masterSide) noteMember(e IsMember) {
	if p := side.find(e.Peer); p != nil {
		p.member = e.Member
	}
}

// SetPromotable records what a replica has said about itself. One that has said nothing counts as promotable.
func (m *Machine) SetPromotable(id PeerID, promotable bool) {
	if p := m.master.find(id); p != nil {
		p.neverPromoted = !promotable
	}
}

// LagTargetMs returns repl-lag-target if it applies to this server now, else 0.
func (m *Machine) LagTargetMs() int64 {
	if !m.master.hasTarget() {
		return 0
	}
	return m.cfg.LagTarget
}

// hasTarget reports whether repl-lag-target applies.
func (side *masterSide) hasTarget() bool {
	return side.m.cfg.LagTarget > 0 && !side.m.IsReplica() && !side.m.bound.on
}

// mayPace reports whether a failover could choose a replica, as far as its handshake tells. One without a port is a tool.
func (p *Peer) mayPace() bool { return p.measurable() && p.counts() && p.Info.Port != 0 }

// bestReplica returns the most advanced of the promotable replicas that have not been without progress for timeoutMs. It returns
// nil if there is none, or no target.
func (side *masterSide) bestReplica(timeoutMs int64) (best *Peer) {
	if !side.hasTarget() {
		return nil
	}
	for _, p := range side.replicas {
		if !p.mayPace() || p.neverPromoted || side.awaitedMs(p) >= timeoutMs {
			continue
		}
		if best == nil || p.progress.offset > best.progress.offset {
			best = p
		}
	}
	return best
}

// rejoiningReplica returns the replica that AwaitRejoin names if it follows the stream and is not stalled, else nil.
func (side *masterSide) rejoiningReplica() *Peer {
	if side.pacing.awaited == "" {
		return nil
	}
	for _, p := range side.replicas {
		if p.member == side.pacing.awaited && p.measurable() && side.awaitedMs(p) < stallMs {
			return p
		}
	}
	return nil
}

// tickLag is the part of a tick that concerns the lag.
func (side *masterSide) tickLag() {
	// By itself a replica acknowledges once a second, which is too seldom for its rate. The master cannot wait for lag before it asks
	// for more, because the request queues behind the stream.
	needsRate := side.hasTarget() || side.pacing.awaited != ""
	if needsRate && side.pacing.askedEnd != side.written.lastEnd {
		side.pacing.askedEnd = side.written.lastEnd
		side.askAcks(AskAcks{})
	}
	side.logLag()
	side.updatePace()
}

// updatePace computes the limit anew.
func (side *masterSide) updatePace() {
	state := &side.pacing
	if p := side.rejoiningReplica(); p != nil && p.progress.bytesPerSec() > 0 {
		side.paceBy(p, rejoinWindowMs, false, "until the replica is in sync again")
		return
	}

	p := side.bestReplica(stallMs)
	keepsUp := p != nil && side.lagMs(p) <= PaceFromMs
	switch {
	case p != nil && !keepsUp && p.progress.bytesPerSec() > 0:
		side.paceBy(p, side.m.cfg.LagTarget*2/3, state.draining, "because of repl-lag-target")
	case state.draining && side.hasTarget() && !keepsUp: // a write that is acknowledged now may never reach a replica
		state.pace = Pace{Offset: side.m.view.End, AtMs: side.m.now, UntilMs: never, Strict: true}
	default:
		state.pace = Pace{}
	}
}

// paceBy limits the stream to a window beyond what a replica has, whose rate is known. why is for the log.
func (side *masterSide) paceBy(p *Peer, windowMs int64, draining bool, why string) {
	state, now, end := &side.pacing, side.m.now, side.m.view.End
	rate, awaitedMs := p.progress.bytesPerSec(), side.awaitedMs(p)
	windowMs = min(windowMs, math.MaxInt64/2/rate) // the product must not overflow
	next := Pace{
		Offset: p.progress.offset + rate*(awaitedMs+windowMs)/clock.MsPerSec, AtMs: now,
		BytesPerSec: rate, UntilMs: now - awaitedMs + stallMs,
	}

	// Beyond the window the old limit moves on, as a token bucket: writers keep their debt, and at most a tick's worth of credit.
	reduced := rate / catchUpDivisor
	if draining {
		reduced = rate / drainDivisor
	}
	carried := end + reduced*tickMs/clock.MsPerSec
	if now < state.pace.UntilMs {
		carried = min(carried, state.pace.limit(now))
	}
	if draining || carried > next.Offset {
		next.Offset, next.BytesPerSec = carried, reduced
	}
	if draining {
		next.UntilMs, next.Strict = never, true
	}
	state.pace = next

	if end >= next.Offset && now >= state.quietUntil {
		state.quietUntil = now + paceLogMs
		side.m.notice("Pacing writes %s: replica %s lags by %d ms, and applies %d bytes per second.", why, p.Name(), side.lagMs(p), rate)
	}
}
