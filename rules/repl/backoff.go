package repl

import (
	"slices"

	"kvorum/base/clock"
)

// Sometimes the stream cannot be kept until a replica has caught up. The replica then needs all
// data again, and the same may well happen again: the replica may always be slower than the stream,
// or there is not enough space for the stream or for the snapshot. So the replica gets all data
// again at once, and after that only with a rest before each attempt, twice as long each time,
// until it has caught up. During a rest it is connected, waits, and serves its old data.
//
// COMPAT: repl-rest: Redis tries again without a pause.

const (
	restFirstMs = 60_000           // first rest, in milliseconds
	restMaxMs   = 15 * restFirstMs // longest rest
	// lostStreamsMax is how many replicas with a lost stream are remembered.
	lostStreamsMax = 64
)

// lostStream describes a replica whose stream or snapshot could not be kept.
type lostStream struct {
	name  string // name of the replica
	rest  int64  // last rest in milliseconds, 0 after the first loss
	until int64  // monotonic time at which the rest ends
}

// lostIndex returns the index in lost of the replica called name, -1 if it is not there.
func (s *masterSide) lostIndex(name string) int {
	return slices.IndexFunc(s.lost, func(l lostStream) bool { return l.name == name })
}

// streamLost drops a replica that cannot be sent the rest of its stream.
func (side *masterSide) streamLost(id PeerID) {
	if p := side.find(id); p != nil {
		side.noteLost(p)
		side.drop(p, "the replication stream that it needs could not be kept")
	}
}

// noteLost records the loss of a replica's stream, which makes its next rest longer.
func (side *masterSide) noteLost(p *Peer) {
	l := lostStream{name: p.Name()}
	if i := side.lostIndex(l.name); i >= 0 {
		l.rest = min(max(2*side.lost[i].rest, restFirstMs), restMaxMs)
		side.lost = slices.Delete(side.lost, i, i+1)
	} else if len(side.lost) == lostStreamsMax {
		side.lost = slices.Delete(side.lost, 0, 1)
	}
	l.until = side.m.now + l.rest
	side.lost = append(side.lost, l)
}

// mustRest reports whether a replica must still rest before it gets all data again.
func (side *masterSide) mustRest(p *Peer) bool {
	i := side.lostIndex(p.Name())
	return i >= 0 && side.m.now < side.lost[i].until
}

// beginRest lets a replica rest.
func (side *masterSide) beginRest(p *Peer) {
	p.State = PeerResting
	left := side.lost[side.lostIndex(p.Name())].until - side.m.now
	side.m.warn("Delaying the full resync of replica %s by %d seconds: in the last attempts its snapshot, or the replication stream until it "+
		"had caught up, could not be kept. The replica is too slow for the write rate, or the disk is too full.", p.Name(), (left+clock.MsPerSec-1)/clock.MsPerSec)
}

// tickRests ends the rests whose time is over.
func (side *masterSide) tickRests() {
	for _, p := range side.peers {
		if p.State == PeerResting && !side.mustRest(p) {
			p.State, p.since = PeerWaiting, side.m.now
			side.attach(p)
		}
	}
}

// caughtUp is called at each acknowledgement of an online replica. If the replica has everything
// that was in the stream at its previous acknowledgement, it has caught up, and its losses are
// forgotten.
func (side *masterSide) caughtUp(p *Peer) {
	if p.end > 0 && p.Ack >= p.end {
		if i := side.lostIndex(p.Name()); i >= 0 {
			side.lost = slices.Delete(side.lost, i, i+1)
		}
	}
	p.end = side.m.view.End
}
