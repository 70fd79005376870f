// Package machine is the contract between what decides and what carries out. Replication, Sentinel, Cluster, the
// moving of slots and handovers each have a machine, which decides; package nodes/driver has the same core for all of them.
//
//	event, time, view of the data ─► Machine ─► outputs, in order ─► driver.Core ─► sockets, files, data
//	        ▲                                                                              │
//	        └─────────────────────────────── results, as events ───────────────────────────┘
//
// A machine never waits, opens nothing and reads no clock. So a simulation can run many of them from a seed, with the
// core that servers use.
//
// Invariants: M1: outputs are begun in the order in which the machine made them, and those of one link also end in this
// order. M2: an output is not begun before the state that the machine had when it made the output is as safe as After
// says. So nobody can see a vote that is forgotten after a crash.
package machine

// LinkID names a connection of a machine; 0 is none.
type LinkID uint64

// Level says what the state of a machine survives.
type Level uint8

// The levels, each safer than the one before.
const (
	Unsaved Level = iota
	Written       // the state survives the end of the process
	Synced        // the state survives the end of the host
)

// Output is one thing to do.
type Output[A any] struct {
	Do   A
	Link LinkID // connection that Do is about, or 0: outputs for one link keep their order
	// After holds the output back until the present state is so safe. Later outputs for the same link wait behind it.
	After Level
	// Ends says that the link ends with this output: what still waits for the link is forgotten.
	Ends bool
	// Seals says that the present state must be on disk before any later output for any link is begun.
	Seals bool
}

// Machine decides. One goroutine at a time calls it. S is what it must see of the data, E are its events, and A the
// things that it can have done.
type Machine[S, E, A any] interface {
	// Step handles an event. Times are monotonic, in milliseconds.
	Step(nowMs int64, view S, event E)
	// Tick does what is due.
	Tick(nowMs int64, view S)
	// Deadline returns the time at which Tick must be called. Each call of another method may make it earlier.
	Deadline() int64
	// Take returns what is to be done since the last call of Take. The slice is valid until the next call of a method.
	Take() []Output[A]
	// Version returns a number that grows whenever the state changes that must outlive the process.
	Version() uint64
}

// Ending is an event that says that a link has ended: what still waits for the link is forgotten.
type Ending interface{ EndedLink() LinkID }

// Nothing is the view of a machine that looks at no data.
type Nothing struct{}
