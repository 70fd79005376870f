package network

import (
	"net/netip"
	"time"
)

// packetBytes is how much a connection sends over a link before the others have their turn.
const packetBytes = 1500

// Link describes the path between two machines. Both directions are alike, and independent of each other.
type Link struct {
	Latency     time.Duration // one way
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

// roundTrip returns how long the handshake with an address takes.
func (m *Machine) roundTrip(to netip.Addr) time.Duration {
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	for other, w := range m.wires {
		if other.ip == to {
			return 2 * (latency + w.Latency)
		}
	}
	return 2 * latency
}
