package quorum

import "kvorum/base/logx"

// View is what the machine sees of the data. It shows what all earlier actions have changed.
type View struct {
	ReplID    string // replication ID of the stream that the data are a state of; "": that is not known
	End       int64  // end of the stream
	Before    string // replication ID that the data had before ReplID; "": none
	Empty     bool   // there are no keys; only needed in the first View, and while Status.NeedsEmpty is set
	Dropped   bool   // the data were dropped to free memory for a full resync, which has not ended
	Logged    bool   // the server has an append-only log
	GrantedAt int64  // when this server has last told a master that it has more of the stream, which grants a lease
	// Acknowledged is the offset that this replica has last told the master of the last Replicate, -1 if it has told it none.
	Acknowledged int64
	NoAckReason  string // why this replica acknowledges nothing; "" if no reason is known
	Resyncs      bool   // this replica awaits, receives or loads a snapshot, which repl-timeout limits
	DiskFailing  bool   // the data cannot be written, so the group file may fail, too
	Executing    bool   // this replica is executing a piece of the stream, or receiving a large one
	ApplyFailed  bool   // this replica has failed to apply or to load what it was sent, and waits before it tries again
	AOF          AOF
	Acks         Acks
	Place
}

// Config holds the settings that the machine needs.
type Config struct {
	K        int     // min-sync-replicas
	LeaseMs  int64   // min-sync-lease
	RemoveMs int64   // a master removes a member that has been away for so long, if enough others are there
	At       Address // where this server listens; Host is "" unless the server announces one
	// RestartWaitMs is min-sync-restart-wait (restartwait.go); 0: the wait has no end.
	RestartWaitMs int64
	// Alters names a setting by which the server changes its data as a replica, so that it may lack writes that it has acknowledged;
	// "": it has none.
	Alters  string
	Cluster bool // the server is a node of a cluster
	// Resigns says that a master that has restarted leaves the election to the others (resign.go).
	Resigns bool
	// Withdrawn says that K is 0 because the node is a standby, fenced, or being promoted.
	Withdrawn bool

	Witness   Address // min-sync-witness
	IsWitness bool    // the server is a witness; K is 0
}

// Call numbers a request, so that its answer can name it.
type Call uint64

// Event is something that has happened. All events are below.
type Event interface{ isEvent() }

// Events of the driver and of other servers.
type (
	// Started is the first event. Master is the address of the configured master; zero: the server is to be a master.
	Started struct{ Master Address }
	// Configured says that the settings have changed. Master is the present master of the server; zero: it is a master.
	Configured struct {
		Config Config
		Master Address
	}
	// Done says that Save, Replicate, AssignReplID, Promote or Serve has been carried out. It comes before any other event.
	Done struct{ Reason string } // why Save has failed; "": it has not
	// Asked is a request of another server. Answer follows. Message.At has a host.
	Asked struct {
		Call    Call
		Message Message
	}
	// Answered is the end of Ask.
	Answered struct {
		Call    Call
		Message Message
		Reason  string // why there is no answer; "": there is one
		Refused bool   // the other server works, and has replied with an error
		Loading string // with Reason: ID of the member that has replied that it still loads its files
	}
)

// Orders of operators, of Sentinels and of the cluster. Outcome follows for each one whose Call is not 0.
type (
	// Follow wants this server to follow a master. Foreign says that the master's data are to replace those of this server
	// even if the master belongs to another group. With Validate a master first asks the other server whether members may follow it.
	Follow struct {
		Call     Call
		Master   Address
		Foreign  bool
		Validate bool
	}
	// Lead wants this server to be the master. With Stays it tries again whenever the group has no master, until Follow.
	// Planned says that the master has paused its writes for this election.
	Lead struct {
		Call    Call
		Stays   bool
		Planned bool
	}
	// Salvage wants this server to be the master of those members that answer, although they are too few. Without Accepted
	// nothing happens, and Outcome says what may be lost. With it, the members that have answered then must answer again.
	Salvage struct {
		Call     Call
		Accepted bool
	}
	// HandOver wants a replica of this master to hold an election.
	HandOver struct{ To Address }
	// Forget wants the master to remove a member, named by its ID or address.
	Forget struct {
		Call Call
		Name string
	}
	// Dismiss says that the cluster has forgotten a node. If that is a member, the master removes it as soon as it is away.
	Dismiss struct{ Node string }
	// Leave wants this server to leave its group. With Alone it leaves its master, too. Flushes says that it drops its data next.
	Leave struct {
		Call    Call
		Alone   bool
		Flushes bool
	}
	// Stopping says that this server is shutting down, or without On that it continues after all. Outcome follows when its master, if
	// that has a witness, knows that writes need not wait for it.
	Stopping struct {
		Call Call
		On   bool
	}
	// Note wants the master to give the group a note. Outcome follows when all later masters will know it.
	Note struct {
		Call  Call
		Epoch uint64 // number of the epoch whose master wants it
		Text  string
	}
)

func (Started) isEvent()    {}
func (Configured) isEvent() {}
func (Done) isEvent()       {}
func (Asked) isEvent()      {}
func (Answered) isEvent()   {}
func (Follow) isEvent()     {}
func (Lead) isEvent()       {}
func (Salvage) isEvent()    {}
func (HandOver) isEvent()   {}
func (Forget) isEvent()     {}
func (Dismiss) isEvent()    {}
func (Leave) isEvent()      {}
func (Stopping) isEvent()   {}
func (Note) isEvent()       {}

// order is an event that Outcome follows.
type order interface{ call() Call }

func (e Follow) call() Call   { return e.Call }
func (e Lead) call() Call     { return e.Call }
func (e Salvage) call() Call  { return e.Call }
func (e Forget) call() Call   { return e.Call }
func (e Leave) call() Call    { return e.Call }
func (e Stopping) call() Call { return e.Call }
func (e Note) call() Call     { return e.Call }

// Action is something that the machine can have done. All actions are below.
type Action interface{ isAction() }

// Actions that end with the event Done.
type (
	// Save brings a state to the disk. A state without ID removes the file.
	Save struct{ State State }
	// Replicate makes the server a replica of From, and ends a link to another server. The server takes data only of the given
	// ReplID, and none if ReplID is "". If Epoch is not 0 it tells From, as the member ID, how much of the stream it has.
	// It takes no snapshot from before the offset Least, nor from before its own end in this stream: a master that has started
	// again may have only a beginning of its stream. With Any it takes every replication ID, as servers without a group do.
	Replicate struct {
		From   Address
		ReplID string
		Least  int64
		Any    bool
		Epoch  uint64
		ID     string
	}
	// AssignReplID gives data whose replication ID is not known a new one, so that another server can copy them.
	AssignReplID struct{}
	// Promote makes the server a master, whose stream gets the replication ID ReplID unless that is "". If it is a master already,
	// it keeps its replication ID. Alone says that there is no group any more.
	Promote struct {
		ReplID string
		Alone  bool
	}
	// Serve says what clients may be shown from now on.
	Serve struct{ Rule Rule }
)

// Other actions.
type (
	// Ask sends a request to another server. Answered follows, within a few seconds. Fresh wants a new connection for it.
	Ask struct {
		Call    Call
		To      Address
		Message Message
		Fresh   bool
	}
	// Answer answers the event Asked.
	Answer struct {
		Call    Call
		Message Message
	}
	// Outcome tells how an order has ended. Reason says why it was not carried out; "": it was.
	Outcome struct {
		Call   Call
		Reason string
	}
	// Log writes a line to the server's log.
	Log struct {
		Level logx.Level
		Text  string
	}
)

func (Save) isAction()         {}
func (Replicate) isAction()    {}
func (AssignReplID) isAction() {}
func (Promote) isAction()      {}
func (Serve) isAction()        {}
func (Ask) isAction()          {}
func (Answer) isAction()       {}
func (Outcome) isAction()      {}
func (Log) isAction()          {}

// Mode says how a server finds out what is committed.
type Mode uint8

// The modes.
const (
	Plain   Mode = iota // the server belongs to no group, and shows everything at once
	Closed              // nothing is shown: the server is about to become a master, or to cease being one
	Replica             // the server asks its master
	Master              // the server counts what the members have
)

// Rule says what clients may be shown.
type Rule struct {
	Mode Mode
	// Awaited says that clients take this Replica for the master, so that it must not answer them.
	Awaited bool
	// Bootstrapping says that this Master has just started without a group. It refuses writes at once: it may belong to a group that it has forgotten.
	Bootstrapping bool
	Self          string // ID of the Master
	Term          Term   // term of the Master
	Lists         []List // members whose data the Master counts

	// The following fields concern a Master with a witness (mark.go).
	Watched []string // the members of View.Acks
	Fsync   bool     // nothing is committed before the Master's AOF has fsynced it, whatever appendfsync says
	Alone   bool     // Lists need no other server, and reads no lease
}
