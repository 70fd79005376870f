// Package slotmove decides how servers move slots to each other: CLUSTER MIGRATESLOTS.
//
//	source                                        target
//	ESTABLISH ───────────────────────────────────► hides the slots, says OK
//	for groups of slots: snapshot, then changes ─► executes them
//	requests for the slots wait
//	last changes, TAKE ──────────────────────────► claims the slots under a new epoch, on disk
//	◄────────────────────────────────────── TAKEN  serves them
//	sends clients there, deletes its keys
//
// The keys that have come are hidden until the target serves the slots; those that the source still has
// are hidden afterwards. So clients see each key on one side.
//
// M1: before TAKE the source may give up at any time, and so may the target: the target then deletes what
// has come. M2: from TAKE on only the target decides. Until the source knows the decision, from the target
// or from the claims of the other nodes, nobody changes keys of these slots. M3: a target that has
// answered that it does not take the slots will not take them later. M4: a node claims no slots while others may take some
// of its own: the claim has a new epoch, which would count for the slots that are being taken, too.
//
// The Machine of a node decides about all moves to and from the node: import.go about slots that come, export.go about
// slots that go. Nothing of its state outlives the process. After a restart nodes.conf says who serves the slots, the AOF
// which of them are hidden, and the other node of the move learns that the connection is lost.
//
// With min-sync-replicas the groups of both nodes also keep a Ledger (ledger.go, reconciler.go).
//
// The package must not read sockets, clocks or data. Package nodes/slotmove does what is decided here.
package slotmove
