package repl

// View is what the machine sees of the stream. It shows what all earlier outputs have changed.
type View struct {
	// Start and End are the limits of the recorded stream: it has the bytes Start+1 to End.
	Start, End int64
	// Synced is the offset up to which the stream is on this server's disk, or -1 if there is no
	// AOF.
	Synced int64
	// Watch asks for a Tick ten times a second, because a stream is kept for a replica that is away.
	Watch bool
	// Failed is the last write of a master that this server could not apply.
	Failed FailedWrite
	// Changes counts the changes that commands have made.
	Changes uint64
	// Sentinels says that a Sentinel monitors the server.
	Sentinels bool
	// Subscribed says that a client listens to the hello channel. While writes are paused, that is the only sign of a Sentinel.
	Subscribed bool
}

// PeerID identifies a connection on which a replica has asked for the stream.
type PeerID uint64

// PeerInfo is what a replica told about itself with REPLCONF before it asked for the stream.
type PeerInfo struct {
	Addr       string // address of the replica's end of the connection: "ip:port"
	Client     string // the connection as CLIENT LIST describes it, for log lines
	IP         string // address that the replica announced, "" if it announced none
	Port       int    // port that the replica announced, 0 if it announced none
	EOF        bool   // the replica accepts a payload whose length is not known in advance
	PSYNC2     bool   // the replica understands a new replication ID in +CONTINUE
	Bound      bool   // the replica belongs to a group, so it accepts only the replication ID that the group has agreed on
	RDBOnly    bool   // the replica wants a snapshot without the stream behind it
	Observer   bool   // the follower counts for nothing (observer.go)
	Fresh      bool   // the replica must not get a snapshot that was ordered before it came
	Urgent     bool   // the replica has sent CapaUrgent
	Standby    bool   // the replica has sent CapaStandby
	Identifies bool   // the replica has sent CapaIdentity
	Default    bool   // the replica has authenticated as the default user
	Offer      Offer  // reverse.go
	Filter     string // which parts of a snapshot the replica wants; replicas share a snapshot only if their filters are equal
}

// Event is something that has happened. All events are below.
type Event interface{ isEvent() }

// Events about the replicas of this server.
type (
	// Psync: a connection asks for the stream.
	Psync struct {
		Peer     PeerID
		Info     PeerInfo
		ID       string // replication ID of the replica, "?" if it has none
		Offset   int64  // next byte that the replica needs, -1 if it has no replication ID
		Failover bool   // the server that asks was the master, and this server shall take over from it
		Old      bool   // the request was SYNC, not PSYNC
	}
	// Ack: a replica reports which offset it has applied, and which one it has on disk (-1: not
	// told).
	Ack struct {
		Peer           PeerID
		Offset, Synced int64
	}
	// IsMember: a replica has told which ID it has in the group of min-sync-replicas.
	IsMember struct {
		Peer   PeerID
		Member string
	}
	// Alive: a replica sent an empty line to show that it is there.
	Alive struct{ Peer PeerID }
	// PeerGone: the connection of a replica has ended.
	PeerGone struct{ Peer PeerID }
	// SnapshotBegun: the cut of a snapshot was made, at an offset of the stream.
	SnapshotBegun struct {
		Snapshot uint64
		Offset   int64
	}
	// SnapshotEnded: a snapshot is complete, or has failed.
	SnapshotEnded struct {
		Snapshot uint64
		OK       bool
	}
	// PayloadSent: a replica has received its whole snapshot.
	PayloadSent struct{ Peer PeerID }
	// PayloadStuck: a replica has received nothing of its snapshot since the monotonic time
	// SinceMs, although there is more to send.
	PayloadStuck struct {
		Peer    PeerID
		SinceMs int64
	}
	// StreamMoved: replicas are sent new parts of the stream. The event is not needed if Tick is due within 100 ms.
	StreamMoved struct{}
	// StreamLost: a part of the stream that a replica needs could not be kept.
	StreamLost struct{ Peer PeerID }
	// ReplicaAnswered is the answer to AskReplica.
	ReplicaAnswered struct {
		Name        string // name of the replica
		Reason      string // why it is not known how much the replica has; "" if it is known, and the fields below are valid
		Refused     bool   // the replica works, and does not allow this server to ask
		Closed      bool   // the replica accepts no connection from this server
		Self        bool   // this server itself has answered
		OtherMaster string // the address of another running master to which the replica is linked; else ""
		ID          string // replication ID that the replica has
		End         int64  // offset up to which the replica has the stream of this ID
		Linked      bool   // the replica takes the link to its master for up
		Loading     bool   // the replica is loading its files
		Writable    bool   // it has replica-read-only no
	}
	// AskAcks: a client waits for acknowledgements. At most one such event per turn of an event
	// loop. Fsync: it waits for the replicas' disks.
	AskAcks struct{ Fsync bool }
)

// Events about the link to this server's master.
type (
	// LinkUp: the connection to the master was made.
	LinkUp struct{}
	// LinkLine: the master sent a line; Line is without the line end.
	LinkLine struct{ Line string }
	// LinkActive: the master sent bytes of the payload or of the stream.
	LinkActive struct{}
	// AckAsked: the stream has a REPLCONF GETACK, which has been executed, or the fsync that it asked for has ended.
	AckAsked struct{}
	// LinkDown: the connection has ended, or could not be made. Corrupt: the master sent something
	// invalid, so the offset cannot be trusted. Unable: the stream has a command that this server
	// cannot execute, and probably more of them. Here: the settings of this server do not allow it to execute
	// the next command, until somebody changes them. Failed: a write of the stream has failed. With each of
	// these three, View.Failed describes the command.
	LinkDown struct {
		Reason  string
		Corrupt bool
		Unable  bool
		Here    bool
		Failed  bool
	}
	// LinkEnded: EndLink has been carried out, so the stream of this server ends where the View says. Payload
	// describes the last payload. If Payload.OK is set it is completely loaded and not in use yet.
	LinkEnded struct{ Payload Loaded }
	// DataDropped: the present data were dropped to free memory for the payload that is being loaded.
	DataDropped struct{}
	// Loaded: the payload was loaded, or loading it failed.
	Loaded struct {
		OK     bool
		Reason string // why loading failed
		Keys   int64  // loaded keys
		Kept   int64  // keys in the present data, which are still in use
		// Dropped: the present data were deleted to free memory. The event DataDropped also says so, perhaps later.
		Dropped bool
		// Later: the payload is a later state of the present data, since the master has had all of this server's stream.
		Later bool
		Here  bool // loading failed because of this server's settings
		// Unable: loading failed because of what the payload contains, and not because of the connection.
		Unable bool
	}
	// Adopted: the loaded data have replaced the old ones, as Adopt wanted.
	Adopted struct{}
)

// Events from operators.
type (
	// ReplicaOf: a client sent REPLICAOF, or the cluster names a master.
	ReplicaOf struct {
		Host string
		Port int
		By   string // describes the client; "" for the cluster
		// KeepOverEmpty: a program has chosen the master, perhaps without checking its data, so an empty
		// master does not replace the data of this server. A person gets the data of the chosen master.
		KeepOverEmpty bool
	}
	// NoOne: REPLICAOF NO ONE.
	NoOne struct{ By string }
	// Failover: a client sent FAILOVER, and CheckFailover has accepted it. With Port 0 the first
	// replica that has the whole stream takes over.
	Failover struct {
		Host      string
		Port      int
		Force     bool
		TimeoutMs int64 // 0: none
		// Successors are, on a member of a group, the addresses of the replicas that can win its election.
		Successors []Address
	}
	// AbortFailover: FAILOVER ABORT.
	AbortFailover struct{}
	// Ending: the server is about to stop (On), or continues after all. While it is about to stop,
	// nothing is added to its stream, and it takes nothing from a master. Waits: the replicas get
	// time to receive everything.
	Ending struct{ On, Waits bool }
	// Pausing: the cluster has this master pause writes so that a replica can take over (On), or lets them go on.
	// Meanwhile nothing is added to the stream: a replica of Redis waits for exactly the offset that it was told.
	Pausing struct{ On bool }
	// Configured: the configuration has changed.
	Configured struct{ Config Config }
)

// Events from the group of a server with min-sync-replicas.
type (
	// Bind makes the server a replica that takes only one replication ID, and none if ReplID is "". It takes no snapshot from before
	// the offset Least. With Any it takes every ID, as a server without a group does.
	Bind struct {
		Host   string
		Port   int
		ReplID string
		Least  int64
		Any    bool
	}
	// Promote makes the server a master that records its stream. Alone says that it belongs to no group any more.
	// A replica that rises gets the replication ID ReplID, unless that is "".
	Promote struct {
		ReplID string
		Alone  bool
	}
	// NameData gives the data of a replica without a link a new replication ID.
	NameData struct{}
)

func (Bind) isEvent()            {}
func (Promote) isEvent()         {}
func (NameData) isEvent()        {}
func (Psync) isEvent()           {}
func (Ack) isEvent()             {}
func (IsMember) isEvent()        {}
func (Alive) isEvent()           {}
func (PeerGone) isEvent()        {}
func (SnapshotBegun) isEvent()   {}
func (SnapshotEnded) isEvent()   {}
func (PayloadSent) isEvent()     {}
func (PayloadStuck) isEvent()    {}
func (StreamMoved) isEvent()     {}
func (StreamLost) isEvent()      {}
func (ReplicaAnswered) isEvent() {}
func (AskAcks) isEvent()         {}
func (LinkUp) isEvent()          {}
func (LinkLine) isEvent()        {}
func (LinkActive) isEvent()      {}
func (AckAsked) isEvent()        {}
func (LinkDown) isEvent()        {}
func (LinkEnded) isEvent()       {}
func (DataDropped) isEvent()     {}
func (Loaded) isEvent()          {}
func (Adopted) isEvent()         {}
func (ReplicaOf) isEvent()       {}
func (NoOne) isEvent()           {}
func (Failover) isEvent()        {}
func (AbortFailover) isEvent()   {}
func (Configured) isEvent()      {}
func (Ending) isEvent()          {}
func (Pausing) isEvent()         {}
