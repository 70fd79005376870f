package slotmove

import (
	"strconv"
	"strings"

	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// Slots is a set of slots.
type Slots = slot.Set

// Job is what operators see of a move on one of the two nodes.
type Job struct {
	Name               bus.ID // name of the move, by which both nodes know it
	Import             bool   // the slots come to this node
	Slots              []slot.Range
	Source, Target     bus.ID
	CreatedSec         int64 // Unix time
	UpdatedSec         int64 // when State changed
	HeardSec           int64 // when the other node last said something
	CreatedMs, EndedMs int64 // Unix time; EndedMs is 0 while the move is under way
	PausedMs           int64 // how long requests for the slots have waited on the source
	LagBytes           int64 // changes of all slots that the source has yet to look through; set by the driver, in its copies
	State              State
	Message            string
	Waiting            string // what a move that makes no progress waits for; else ""

	set      *Slots     // Slots
	imported *importJob // nil unless Import is true
	exported *exportJob // nil if Import is true
}

// Link returns the connection of a move from this node that is under way.
func (j *Job) Link() (id LinkID, ok bool) {
	if j.exported == nil || j.State.Ended() {
		return 0, false
	}
	return j.exported.link, true
}

// State is how far a job is.
type State uint8

// The states, with the names that Valkey 9 gives them.
const (
	Connecting State = iota // states of the source
	SendingAuth
	ReadingAuth
	SendingEstablish
	ReadingEstablish
	WaitingToSnapshot
	Snapshotting
	Replicating
	WaitingToPause
	Paused
	Granted
	WaitingForAck // states of the target
	Receiving
	WaitingForPaused
	Requested
	CleaningUp
	Success // ends
	Failed
	Cancelled
)

var stateNames = [...]string{
	"connecting", "sending-auth-command", "reading-auth-response", "sending-establish-command", "reading-establish-response",
	"waiting-to-snapshot", "snapshotting", "replicating", "waiting-to-pause", "failover-paused", "failover-granted",
	"waiting-for-ack", "receiving-snapshot", "waiting-for-paused", "failover-requested", "cleaning-up",
	"success", "failed", "cancelled",
}

// String returns the name that CLUSTER GETSLOTMIGRATIONS shows.
func (s State) String() string { return stateNames[s] }

// Ended reports whether nothing more will happen.
func (s State) Ended() bool { return s >= Success }

// Set returns the slots of a list of ranges.
func Set(ranges []slot.Range) *slot.Set {
	set := new(slot.Set)
	for _, r := range ranges {
		for s := r.First; s <= r.Last; s++ {
			set.Add(s)
		}
	}
	return set
}

// Text returns ranges as GETSLOTMIGRATIONS shows them.
func Text(ranges []slot.Range) string {
	parts := make([]string, len(ranges))
	for i, r := range ranges {
		parts[i] = strconv.Itoa(r.First) + "-" + strconv.Itoa(r.Last)
	}
	return strings.Join(parts, " ")
}

// Words returns ranges as arguments of a command.
func Words(ranges []slot.Range) []string {
	out := make([]string, 0, 2*len(ranges))
	for _, r := range ranges {
		out = append(out, strconv.Itoa(r.First), strconv.Itoa(r.Last))
	}
	return out
}
