package repl

import (
	"cmp"
	"slices"
	"sort"

	"kvorum/base/clock"
	"kvorum/resp"
)

// Replication lag is the age of the oldest write that a replica has not acknowledged. The master measures it with its own clock:
// it marks when its stream has reached which offset, and looks the replica's offset up among the marks.
//
//	stream   ──────────┬──────────┬────▲─────┬──────────┐
//	marks        0 ms      100 ms    200 ms     5000 ms      the replica is at ▲: at 6000 ms its lag is 5800 ms
//
// The master's own PING and GETACK are no writes, so the replica of an idle master has no lag.

const (
	// markMs is the time that a new mark covers.
	markMs = 100
	// Neighbouring marks are merged if together they cover at most 1/markPrecision of their age. The number of marks then grows with
	// the logarithm of the lag: a year takes fewer than 4,000.
	markPrecision = 100
	// thinEvery is how many marks are added between two such passes.
	thinEvery = 128

	// stallMs is how long a replica may lack writes without progress before it counts as stalled.
	stallMs = 2000
	// rateMemoryMs is the time constant of the moving average of a replica's rate.
	rateMemoryMs = 1000
	// rateKnownMs is how long a replica must have been busy lately for its rate to mean something.
	rateKnownMs = 200

	// lagWarnMs is the lag that is logged if there is no target.
	lagWarnMs = 10_000
)

// mark says that the writes between the previous mark and the offset end were first seen from firstMs to lastMs.
type mark struct{ end, firstMs, lastMs int64 }

// writeTimes tells when the parts of the stream were written.
type writeTimes struct {
	marks   []mark // in the order of the stream
	added   int    // marks since the last thinning
	seenEnd int64  // end of the stream, including the control commands that the machine has ordered
	lastEnd int64  // end of the stream when it last had new writes
}

// note records that the stream ends at an offset now.
func (t *writeTimes) note(nowMs, end int64) {
	if end < t.lastEnd { // a full resync has replaced the stream
		*t = writeTimes{}
	}
	written := end > t.seenEnd
	t.seenEnd = end
	if !written {
		return
	}
	t.lastEnd = end
	if n := len(t.marks); n > 0 && nowMs-t.marks[n-1].firstMs < markMs {
		t.marks[n-1].end, t.marks[n-1].lastMs = end, nowMs
		return
	}
	t.marks = append(t.marks, mark{end, nowMs, nowMs})
	t.added++
	if t.added == thinEvery {
		t.thin(nowMs)
	}
}

// thin merges old marks. It drops none, because a replica that is away may return with any offset.
func (t *writeTimes) thin(nowMs int64) {
	kept := t.marks[:1]
	for _, next := range t.marks[1:] {
		last := &kept[len(kept)-1]
		if (next.lastMs-last.firstMs)*markPrecision <= nowMs-next.lastMs {
			last.end, last.lastMs = next.end, next.lastMs
		} else {
			kept = append(kept, next)
		}
	}
	t.marks, t.added = kept, 0
}

// ageMs returns the age of the first write after an offset, 0 if there is none.
func (t *writeTimes) ageMs(nowMs, offset int64) int64 {
	i := sort.Search(len(t.marks), func(i int) bool { return t.marks[i].end > offset })
	if i == len(t.marks) {
		return 0
	}
	return max(nowMs-t.marks[i].firstMs, 0)
}

// control adds a command that is no write to the stream.
func (side *masterSide) control(command ...string) {
	side.written.seenEnd += int64(len(resp.AppendCommandStrings(nil, command...)))
	side.m.do(Control{command})
}

// progress is how a replica advances in the stream.
type progress struct {
	offset int64 // what the replica has; unlike Peer.Ack it is valid before the first acknowledgement
	atMs   int64 // when offset has last grown

	// Decaying sums of the acknowledged bytes, and of the time that they took. Time in which the replica had nothing to do is left
	// out, so the quotient is what the replica can do, and not what it was offered.
	bytes, busyMs float64

	warned bool // the log says that the replica lags
}

// bytesPerSec returns the recent rate of the replica, 0 if it is unknown.
func (g *progress) bytesPerSec() int64 {
	if g.busyMs < rateKnownMs {
		return 0
	}
	return int64(g.bytes / g.busyMs * clock.MsPerSec)
}

// awaitedMs returns for how long a replica has lacked writes without acknowledging any.
func (side *masterSide) awaitedMs(p *Peer) int64 {
	return min(side.m.now-p.progress.atMs, side.lagMs(p))
}

func (side *masterSide) lagMs(p *Peer) int64 {
	return side.written.ageMs(side.m.now, p.progress.offset)
}

// noteProgress is called for each acknowledgement of a replica that is sent the stream.
func (side *masterSide) noteProgress(p *Peer) {
	g, offset := &p.progress, min(p.Ack, side.m.view.End)
	if offset <= g.offset {
		return
	}
	bytes, busyMs := float64(offset-g.offset), float64(side.awaitedMs(p))
	if busyMs > stallMs { // a stall says little about the rate after it, so the next acknowledgements outweigh it
		bytes, busyMs = bytes*rateKnownMs/busyMs, rateKnownMs
	}
	decay := rateMemoryMs / float64(rateMemoryMs+side.m.now-g.atMs)
	g.bytes, g.busyMs = g.bytes*decay+bytes, g.busyMs*decay+busyMs
	g.offset, g.atMs = offset, side.m.now
}

// measurable reports whether a follower has loaded its data, and acknowledges the stream.
func (p *Peer) measurable() bool { return p.State == PeerOnline && !p.syncing && !p.Old }

// LagMs returns the replication lag of a replica. It is unknown during a full resync.
func (m *Machine) LagMs(p *Peer, nowMs int64) (ms int64, known bool) {
	if !p.measurable() {
		return 0, false
	}
	return m.master.written.ageMs(nowMs, p.progress.offset), true
}

// Lagging reports whether a replica lags so much that it would pace writes if it were the best promotable one.
func (m *Machine) Lagging() bool {
	side := &m.master
	return side.hasTarget() && slices.ContainsFunc(side.replicas, func(p *Peer) bool { return p.mayPace() && side.lagMs(p) > PaceFromMs })
}

// logLag logs followers whose lag has passed the target, and those that are back within half of it.
func (side *masterSide) logLag() {
	limit := cmp.Or(side.m.cfg.LagTarget, lagWarnMs)
	for _, p := range side.peers {
		lag, known := side.m.LagMs(p, side.m.now)
		switch g := &p.progress; {
		case !known:
			// Without a measurement, the last line in the log stands.
		case !g.warned && lag > limit+ackMs:
			g.warned = true
			side.m.warn("Replica %s has a replication lag of %d seconds (%d bytes).", p.Name(), lag/clock.MsPerSec, side.m.view.End-g.offset)
		case g.warned && lag < limit/2:
			g.warned = false
			side.m.notice("The replication lag of replica %s is down to %d ms.", p.Name(), lag)
		}
	}
}
