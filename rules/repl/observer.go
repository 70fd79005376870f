package repl

import "slices"

// An observer is a follower that counts for nothing, such as a backup process. It is sent what a replica is sent, and is
// disconnected when a replica would be. But it cannot take over, and gives no data back, so no decision may rest on it (R5):
//
//	masterSide.peers      replicas and observers   snapshots, the stream, PINGs, timeouts, the backlog's lifetime
//	masterSide.replicas   replicas only            acknowledgements, failovers, shutdown, INFO, ROLE
//
// COMPAT: repl-observer: Redis ignores the capability, and counts such a follower as a replica.

// CapaObserver is the capability by which a follower says that it is an observer.
const CapaObserver = "observer"

// Observers returns the number of connected observers, in any state.
func (m *Machine) Observers() int { return len(m.master.peers) - len(m.master.replicas) }

// dropObservers disconnects all observers, so that they come back and learn the present replication ID.
func (side *masterSide) dropObservers() {
	for _, p := range slices.Clone(side.peers) {
		if p.Info.Observer {
			side.drop(p, idChanged)
		}
	}
}
