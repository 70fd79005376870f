package repl

import (
	"fmt"

	"kvorum/base/logx"
	"kvorum/rules/machine"
)

// Output is one thing to do. Outputs need neither a link nor a state on disk: they are all carried out in one order.
type Output = machine.Output[Action]

// Action tells the driver to do something. All actions are below.
type Action interface{ isAction() }

// Actions for the replicas of this server.
type (
	// Reply writes text to a replica, at once and before all other data for this replica.
	Reply struct {
		Peer PeerID
		Text string
	}
	// Refuse writes an error to a connection that has asked for the stream. The connection does not
	// become a replica, and no PeerGone follows.
	Refuse struct {
		Peer PeerID
		Text string
	}
	// Stream sends the stream from an offset on to a replica, until the replica is gone.
	Stream struct {
		Peer PeerID
		From int64
	}
	// Drop closes the connection of a replica after the data that are already on their way. No
	// PeerGone follows.
	Drop struct{ Peer PeerID }
	// TakeSnapshot begins a snapshot for replicas. SnapshotBegun follows with the offset of its
	// cut, and then SnapshotEnded; after a failure perhaps only SnapshotEnded. The stream from this
	// offset on is kept as long as a replica may need it behind the snapshot.
	TakeSnapshot struct {
		Snapshot uint64
		Filter   string // what the snapshot contains, as in PeerInfo.Filter
	}
	// GiveSnapshot sends a snapshot to a replica, even while it is still being made. With EOF a
	// mark stands before and behind it, else its length stands before it. PayloadSent follows.
	GiveSnapshot struct {
		Peer     PeerID
		Snapshot uint64
		EOF      bool
	}
	// StopSnapshot stops a snapshot that no replica needs any more.
	StopSnapshot struct{ Snapshot uint64 }
	// FreeSnapshot says that no further replica will be given a snapshot that has ended.
	FreeSnapshot struct{ Snapshot uint64 }
	// Control adds a command to the stream that does not concern data, such as PING.
	Control struct{ Command []string }
	// AcksChanged says that a replica has acknowledged more of the stream, or is gone.
	AcksChanged struct{}
	// AskReplica asks a replica, on a connection of its own, how much of the stream it has. ReplicaAnswered follows.
	AskReplica struct {
		Name string
		Host string
		Port int
	}
	// KeepStream begins to record the stream and to keep its newest part for replicas.
	KeepStream struct{}
	// ResizeStream applies changed limits of the recorded stream.
	ResizeStream struct{}
	// ForgetStream ends what KeepStream began.
	ForgetStream struct{}
	// MarkReplID sets the replication ID of the stream from its present end on, "" if the data are not the
	// state of a known history. It comes before everything else that follows from the change.
	MarkReplID struct{ ID string }
)

// Actions for the link to this server's master.
type (
	// Dial connects to the master. LinkUp or LinkDown follows.
	Dial struct {
		Host string
		Port int
	}
	// Reverse is Dial over the connection of a replica, which is first sent ReverseLine.
	Reverse struct{ Peer PeerID }
	// ServeMaster lets the master use the connection as a replica of this server, until Hangup or LinkDown.
	ServeMaster struct{}
	// Send writes a request to the master. The single word SYNC is sent as a plain line.
	Send struct{ Args []string }
	// Hangup closes the connection to the master. No LinkDown follows. A payload that was received,
	// or loaded but not adopted, is dropped.
	Hangup struct{}
	// EndLink closes the connection to the master because the server is about to leave this master, and keeps a payload
	// that is completely loaded. LinkEnded follows before any other event.
	EndLink struct{}
	// Receive loads a payload: Size bytes, or the bytes up to Mark if Mark is not empty. Loaded
	// follows.
	Receive struct {
		Size int64
		Mark string
	}
	// Adopt replaces the data by the loaded ones, which are the state of the history ID at Offset. The
	// recorded stream begins there. ID is "" if other servers cannot continue the history. Adopted follows.
	Adopt struct {
		Offset int64
		ID     string
	}
	// Discard drops the loaded data.
	Discard struct{}
	// Apply executes the master's stream as it comes, until Hangup or LinkDown.
	Apply struct {
		// FromValkey says that a Valkey master continues the stream, which another product may have begun.
		FromValkey bool
	}
)

// Other actions.
type (
	// Log writes a line to the server's log.
	Log struct {
		Level logx.Level
		Text  string
	}
	// PauseWrites stops clients from changing data, and keys from expiring.
	PauseWrites struct{}
	// ResumeWrites ends PauseWrites.
	ResumeWrites struct{}
	// AskToLead asks a replica to hold an election in the group of this master.
	AskToLead struct {
		Host string
		Port int
	}
	// RoleChanged says which role the server has from now on. When it becomes a replica, blocked
	// clients must stop waiting.
	RoleChanged struct{ Replica bool }
)

func (Reply) isAction()        {}
func (Refuse) isAction()       {}
func (Stream) isAction()       {}
func (Drop) isAction()         {}
func (TakeSnapshot) isAction() {}
func (GiveSnapshot) isAction() {}
func (StopSnapshot) isAction() {}
func (FreeSnapshot) isAction() {}
func (Control) isAction()      {}
func (AcksChanged) isAction()  {}
func (AskReplica) isAction()   {}
func (KeepStream) isAction()   {}
func (ResizeStream) isAction() {}
func (ForgetStream) isAction() {}
func (MarkReplID) isAction()   {}
func (Dial) isAction()         {}
func (Reverse) isAction()      {}
func (ServeMaster) isAction()  {}
func (Send) isAction()         {}
func (Hangup) isAction()       {}
func (EndLink) isAction()      {}
func (Receive) isAction()      {}
func (Adopt) isAction()        {}
func (Discard) isAction()      {}
func (Apply) isAction()        {}
func (Log) isAction()          {}
func (PauseWrites) isAction()  {}
func (ResumeWrites) isAction() {}
func (AskToLead) isAction()    {}
func (RoleChanged) isAction()  {}

// do adds an action to the output.
func (m *Machine) do(a Action) { m.out = append(m.out, Output{Do: a}) }

func (m *Machine) notice(format string, args ...any) {
	m.do(Log{logx.LevelNotice, fmt.Sprintf(format, args...)})
}

func (m *Machine) warn(format string, args ...any) {
	m.do(Log{logx.LevelWarning, fmt.Sprintf(format, args...)})
}
