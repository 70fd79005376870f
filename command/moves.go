package command

import (
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/slotmove"
)

// MoveHost is the part of Host that moves slots to other nodes of a cluster, and takes slots that come
// from them.
type MoveHost interface {
	// Begin begins to move slots. It returns the reason why it cannot, the text of the reply. Anywhere.
	Begin(orders []slotmove.Order) error
	// Cancel ends all moves from this node, and returns why there is nothing to end. Anywhere.
	Cancel() error
	// CancelNamed ends the move of a name, and CancelAll every move to or from this node, unless the slots are about to change their
	// owner. Both return how many have ended. Anywhere.
	CancelNamed(name string) int
	CancelAll() int
	// Import asks another node to move slots to this one, and returns the name of the move when it has begun. In a Task only.
	Import(r slotmove.Request) (name bus.ID, err error)
	// Export begins a move that its target has asked for. await, in a Task only, returns when the target has accepted it, or why
	// the move has ended before.
	Export(name bus.ID, o slotmove.Order) (await func() error)
	// AwaitReplicas reports whether the replicas that follow this master get all changes so far within a time; 0: any. In a Task only.
	AwaitReplicas(timeoutMs int64) bool
	// Exports reports whether a slot is being moved to another node. Anywhere.
	Exports(s int) bool
	// Jobs returns the moves that are under way or have ended lately, the newest first. Anywhere.
	Jobs() []slotmove.Job
	// Conflict returns why slots cannot be moved key by key now, nil if they can. Anywhere.
	Conflict() error
	// NoteFirst makes a change of the node when all later masters of its group (min-sync-replicas) will know of it: a slot begins to
	// leave for the node with the ID to, or with nil, belongs to this node. It returns why the group may not know, or the error of
	// change. In a Task only.
	NoteFirst(s int, to []byte, change func(*cluster.Machine) error) (reason string, err error)
	// NoteSlots returns when all later masters of the node's group will know its present slots, or why they may not. In a Task only.
	NoteSlots() (reason string)
	// Doubt says that a key of a leaving slot may be on the target as well as here. Anywhere.
	Doubt(s int)
	// Doubts reports whether keys of a leaving slot may be on the target as well as here. Anywhere.
	Doubts(s int) bool
	// Prevent has moves stop at a certain point, or go on late, for tests, and reports whether what names one. Anywhere.
	Prevent(what string, on bool) bool
	// Offer prepares to take slots that another node wants to give, and returns the Task that replies.
	// The session brings their keys afterwards. By the handler of the session.
	Offer(s *Session, o slotmove.Offer) (Task, error)
	// Message returns the Task that answers a message of the other node about a move. By the handler of
	// the session.
	Message(s *Session, m slotmove.Message) Task
}

// SlotsMarker is the name of the command that tells an AOF and replicas which slots are hidden.
const SlotsMarker = "KVORUM.SLOTS"

// Import is what a session may do by which another node brings keys of slots. Anywhere, unless a method says
// otherwise.
type Import interface {
	// Has reports whether a slot is among them.
	Has(s int) bool
	// Over returns why the session may not change anything any more, "" if it may.
	Over() string
	// Ended is called when the connection has ended. On the client's loop.
	Ended()
}
