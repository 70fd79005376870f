package network

import (
	"math/rand/v2"
	"net/netip"
	"time"
)

// packetBytes is how much a connection sends over a link before the others have their turn.
const packetBytes = 1500

// Link describes the path between two machines. Both directions are alike, and independent of each other.
type Link struct {
	Latency     time.Duration // one way
	Jitter      time.Duration // up to so much is added to the latency of each packet
	LossPercent int           // of the packets
	Rand        *rand.Rand    // for these two; only the network may use it
	BytesPerSec int           // for all connections together; 0 is no limit
}

// wire is one direction of a Link. Each connection has at most one packet in its queue, so that they share it fairly, as under TCP's
// congestion control: a heartbeat does not wait behind the backlog of a bulk transfer.
type wire struct {
	Link
	freeAt time.Time // when the last packet of the queue has left
}

// SetLink gives the path between two machines a latency and a bandwidth. It also applies to open connections.
func (m *Machine) SetLink(other *Machine, link Link) {
	m.net.locked(func() { m.wires[other], other.wires[m] = &wire{Link: link}, &wire{Link: link} })
}

// enqueue takes a packet from the bytes that a connection wants to send. It returns its size, and how long it takes until it has left.
func (w *wire) enqueue(wanted int) (size int, wait time.Duration) {
	if w.BytesPerSec == 0 {
		return wanted, 0
	}
	size = min(wanted, packetBytes)
	wait = max(time.Until(w.freeAt), 0) + time.Duration(size)*time.Second/time.Duration(w.BytesPerSec)
	w.freeAt = time.Now().Add(wait)
	return size, wait
}

// loses reports whether the next packet is lost. w may be nil, here and below.
func (w *wire) loses() bool { return w != nil && w.LossPercent > 0 && w.Rand.IntN(100) < w.LossPercent }

// delay returns how long the next packet is on its way.
func (w *wire) delay() time.Duration {
	switch {
	case w == nil:
		return 0
	case w.Jitter == 0:
		return w.Latency
	}
	return w.Latency + time.Duration(w.Rand.Int64N(int64(w.Jitter)))
}

func (w *wire) roundTrip() time.Duration { return w.delay() + w.delay() }

func (m *Machine) roundTripLocked(other *Machine) time.Duration {
	return 2*latency + m.wires[other].roundTrip()
}

// roundTrip returns how long the handshake with an address takes.
func (m *Machine) roundTrip(to netip.Addr) time.Duration {
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	for other := range m.wires {
		if other.ip == to {
			return m.roundTripLocked(other)
		}
	}
	return 2 * latency
}
