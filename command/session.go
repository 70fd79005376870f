package command

import (
	"strings"

	"kvorum/acl"
	"kvorum/base/capability"
	"kvorum/base/nodeinfo"
	"kvorum/data/keyspace"
	"kvorum/pubsub"
	"kvorum/resp"
	"kvorum/rules/cluster"
	"kvorum/script"
	"kvorum/tracking"
)

// SessionFlags are the states of a client that CLIENT LIST shows or that change
// how it is served.
type SessionFlags uint32

// The session flags.
const (
	CloseAfterReply SessionFlags = 1 << iota // the connection ends after the reply; no further request is served
	Authenticated
	NoEvict
	NoTouch
	Internal // no client: commands of the AOF, of a master's stream, of tests

	Postponed      // the next request waits for the end of CLIENT PAUSE, or for pinned keys: PinWait
	ReplyOff       // CLIENT REPLY OFF
	ReplySkip      // CLIENT REPLY SKIP: the running request is not answered
	ReplySkipNext  // the request after the running one is not answered
	Monitor        // gets all commands: MONITOR
	InExec         // EXEC runs its transaction, or a script runs: nothing may block
	InScript       // a script runs, and the running command is one that it calls
	Blocked        // the last request waits for keys
	Subscribed     // to channels or patterns
	Tracking       // the client caches keys: see Session.Track
	Caching        // CLIENT CACHING was sent for the next command
	Pushed         // Session.Pushes is not empty
	Replica        // the client is a replica, or has asked to become one
	MasterLink     // the commands come from the master's stream
	AckAsked       // the master has asked for an acknowledgement
	Suspended      // the last request runs a script that has not ended: engine.Worker.Resume
	AskedFor       // ASKING: the next command may use a slot that is being imported
	OverTLS        // the connection is encrypted
	ReadsReplica   // READONLY: the client reads from replicas
	RecheckMemory  // the running request has changed free memory or limits: Ctx.Grown, CONFIG SET, RESET
	TakesRedirect  // CLIENT CAPA redirect: a replica outside of a cluster sends the client to its master
	ImportSource   // CLIENT IMPORT-SOURCE: in import-mode, expired keys and fields exist for the client
	Throttled      // writes have to wait for lagging replicas; the frontend decides this before each batch
	Paced          // the next request is Postponed because of Throttled
	FsyncAsked     // with AckAsked: a client of the master waits for this replica's fsync
	RemovesCopies  // no client: the session deletes keys that another node of the cluster has
	TakesForMaster // the client probably takes this replica, a former master of a group or of Sentinels, for the master
)

// AfterRequest are the flags that a worker has to look at after a request.
const AfterRequest = CloseAfterReply | Postponed | Blocked | Suspended | ReplyOff | ReplySkip | ReplySkipNext | GetsPushes | Caching | AskedFor | RecheckMemory

// GetsPushes are the flags of sessions that get more than replies: messages that came during a
// request are sent behind its reply.
const GetsPushes = Subscribed | Tracking | Pushed

// Encrypted reports whether the client uses TLS.
func (s *Session) Encrypted() bool { return s.Flags&OverTLS != 0 }

// Viewer returns what decides about the addresses of nodes that the client is told.
func (s *Session) Viewer() cluster.Viewer {
	return cluster.Viewer{TLS: s.Encrypted(), IPv6: s.Peer != nil && strings.HasPrefix(s.Peer.RemoteAddr(), "[")}
}

// IsSentinel reports whether the client is a Sentinel. A Sentinel names its connections sentinel-ID-cmd.
func (s *Session) IsSentinel() bool {
	return strings.HasPrefix(s.Name, "sentinel-") && strings.HasSuffix(s.Name, "-cmd")
}

// MayShowWrites reports whether a message of the running command may tell of a write that is not committed. A client knows of such writes
// only if they are its own.
func (s *Session) MayShowWrites() bool { return s.Flags&InExec != 0 || s.Ran&Write != 0 || s.HasHeld }

// Muted reports whether the session gets no reply to the running request.
func (s *Session) Muted() bool { return s.Flags&(ReplyOff|ReplySkip) != 0 }

// Halted reports whether the next request of the session has to wait or will never run: the last one is not done
// (it is in a Task, runs a script, or waits for keys), or the connection is about to end.
func (s *Session) Halted() bool {
	return s.Task != nil || s.Flags&(CloseAfterReply|Blocked|Suspended) != 0
}

// Answered is called at the end of each request, answered or not. It ends the effect of CLIENT
// REPLY SKIP, or lets it begin for the next request.
func (s *Session) Answered() {
	s.Flags &^= ReplySkip
	if s.Flags&ReplySkipNext != 0 {
		s.Flags ^= ReplySkip | ReplySkipNext
	}
}

// Misdirection says which requests of a client were refused that a working master would have served; 0: none.
type Misdirection uint8

// The values of Misdirection. The larger one counts.
const (
	RefusedRead  Misdirection = 1 + iota // a read has got LOADING or MASTERDOWN
	RefusedWrite                         // a replica or a loading server has refused a write
)

// Session is what the server knows of one client. Only the goroutine that executes the client's
// commands may use it, and one that runs exclusively.
type Session struct {
	ID          uint64
	DB          *keyspace.DB
	Parser      resp.Parser
	Proto       uint8        // 2 or 3
	Misdirected Misdirection // the frontend clears it
	HotSpot     HotSpot
	Tool        bool // HELLO has had the name of a tool, even if it was refused: see package refusal

	HasHeld       bool // output was held when the frontend began to serve the client's newest input
	ShowsMessages bool // the next replies come with a message, confirm one that waits for a commit, or end a wait for a key

	Flags    SessionFlags
	Ran      Flags    // flags of all commands that have run since the frontend began to serve the client's newest input
	ReadKeys []uint64 // hashes of the keys of those reads among them that wait only for these keys, and add no ReadOnly to Ran
	Name     string
	LibName  string
	LibVer   string
	User     *acl.User // user whose permissions the client has; nil for sessions of the server itself
	LastCmd  *Spec
	counted  *acl.User // user among whose sessions SetUser has counted this one; may be nil
	Created  int64     // Unix ms
	LastSeen int64     // Unix ms of the last request
	NetIn    uint64
	NetOut   uint64
	TurnEnd  uint64 // the input up to this value of NetIn has been Paced, and is not Throttled again
	// ReplyPeak and ReplyCapacity are sizes in bytes for CLIENT LIST: the most that was sent as replies
	// at once, and the buffer that such replies would need.
	ReplyPeak, ReplyCapacity int32

	Commands uint64
	Watcher  *keyspace.Watcher  // nil until the first WATCH
	Peer     Peer               // nil for internal sessions
	Txn      *Txn               // between MULTI and EXEC
	Wait     *Waiter            // the request that waits, while Blocked
	Acks     *AckWait           // what WAIT or WAITAOF waits for
	Replica  ReplicaInfo        // what REPLCONF has told
	Inbox    *pubsub.Inbox      // inbox of the loop that serves the client; nil: the session gets nothing except replies
	Sub      *pubsub.Subscriber // nil until the first subscription
	Track    *tracking.Client   // keys that the client caches; nil for internal sessions
	// Pushes are messages that came during a request and are sent behind its reply.
	Pushes []byte
	Task   Task // set when a command goes on off the loop
	// AfterScript is called when the running script is over, before its client gets the reply: for what has to wait
	// until other commands run. Commands of a script set it.
	AfterScript func()
	// PinWait is set while the next request waits for keys that are pinned.
	PinWait *keyspace.PinWait
	// Abandon tells the long command of the session that nobody waits for its reply any more.
	Abandon func()
	// Import says what the session may do by which another node of a cluster brings keys; nil for all
	// others.
	Import Import
	// Debug says how EVAL runs scripts: SCRIPT DEBUG. Dialogue takes the client's input while it debugs
	// one, else it is nil. Debugger follows the scripts of an internal session.
	Debug    DebugMode
	Dialogue Dialogue
	Debugger *script.Debugger
	// Unfinished is the command that runs as Task, for the engine's counts.
	Unfinished *Unfinished
}

// DebugMode says how the scripts of a client run.
type DebugMode uint8

// The values of DebugMode.
const (
	DebugOff  DebugMode = iota
	DebugCopy           // step by step, with a copy of the data
	DebugSync           // step by step, with the data of the server
)

// ReplicaInfo is what a replica says of itself before it asks for the stream.
type ReplicaInfo struct {
	Port       int    // port that it listens on, 0 if it did not say
	IP         string // address where it can be reached, "" if it did not say
	EOF        bool   // the replica can take a snapshot of unknown size
	PSYNC2     bool   // the replica can follow a stream whose replication ID changes
	Kvorum     bool   // the replica is kvorum
	Ungrouped  bool   // the replica says that it belongs to no min-sync-replicas group
	Observer   bool   // the follower counts for nothing, as a backup process
	Urgent     bool   // writes wait for the snapshot that the replica asks for
	Standby    bool   // the replica is at a standby site
	Identifies bool   // the replica has asked who this server is
	IsMember   bool   // the replica has acknowledged the stream as a member of a group
	Valkey     int    // major version of Valkey that the replica is, or that kvorum stands for; 0: the replica did not say
	RDBOnly    bool   // the replica wants a snapshot and no stream
	Filtered   bool   // the replica wants only a part of the snapshot
	Functions  bool   // the functions belong to the wanted part

	Offer *string // what follows repl.CapaOffer, else nil; a pointer takes less room in every session
}

// KeepsMoves reports whether the replica takes over which slots are moving: CLUSTER SETSLOT in the stream.
func (r *ReplicaInfo) KeepsMoves() bool { return r.Valkey >= 8 }

// Peer returns the replica's software as far as the handshake tells it: Redis and Valkey 7 do not name themselves. Tools name a version
// of Valkey, too, for the sake of Valkey masters, but they are observers or do not follow the stream after the file.
func (r *ReplicaInfo) Peer() capability.Peer {
	switch {
	case r.Kvorum:
		return capability.Peer{Product: nodeinfo.Kvorum}
	case r.Valkey > 0 && r.PSYNC2 && !r.Observer:
		return capability.Peer{Product: nodeinfo.Valkey, Release: 100 * r.Valkey}
	}
	return capability.Peer{}
}

// Unfinished describes a command whose handler has left the rest to a Task.
type Unfinished struct {
	Spec  *Spec
	Args  [][]byte // copies
	Ticks int64    // duration of the handler, in ticks of the engine's clock
	Ahead int      // bytes of the reply that were sent before its end was written

	Refused     bool // the command was never executed: Waiter.Refused
	ShowsNoData bool // and its error does not depend on the data, so it waits for no commit
	Unleased    bool // a long write has ended after the cluster lease, so its client must not get the reply

	Cancel func() // keeps a long command that has not begun from ever doing so; nil for other commands. Any goroutine.

	BriefTask bool // Spec.BriefTask; for EXEC, whether this is true of all commands that have left the rest to a Task

	Near   Near // carries the Task; nil: a goroutine does
	Brief  bool // the client's event loop runs the Task, which must not wait
	Repeat bool // the Task has written no reply, because it has to wait, or Near has failed: a goroutine has to call it again

	Hits, Misses uint64 // look-ups by the Task
}

// CountLookup counts a look-up. Only the Task itself calls it.
func (u *Unfinished) CountLookup(found bool) {
	if found {
		u.Hits++
	} else {
		u.Misses++
	}
}

// TakePushes returns and forgets the messages that came during a request. They are borrowed until
// the next request.
func (s *Session) TakePushes() []byte {
	b := s.Pushes
	s.Flags &^= Pushed
	s.Pushes = b[:0]
	if cap(b) > pushesKept {
		s.Pushes = nil
	}
	return b
}

// pushesKept is the size in bytes up to which a session keeps the buffer of Pushes.
const pushesKept = 4 << 10

// Peer is what commands can learn about the connection of a session.
type Peer interface {
	RemoteAddr() string // on any goroutine; all others on the client's loop
	LocalAddr() string  // on any goroutine after the first call
	FD() int
	InputBuffered() int
	InputFree() int // free bytes behind the buffered input
	PendingOut() int
	PendingChunks() int // number of chunks of the pending output
	Unix() bool
	Owner() any // the server's own record of the client
}

// SetUser gives the session another user, and counts it among the sessions of this user. ACL DELUSER relies on the count.
func (s *Session) SetUser(u *acl.User) {
	s.LeaveUser()
	u.CountSession(1)
	s.User, s.counted = u, u
}

// LeaveUser takes a session that ends out of the count of SetUser.
func (s *Session) LeaveUser() {
	if s.counted != nil {
		s.counted.CountSession(-1)
		s.counted = nil
	}
}

// Bytes returns about the memory of what the session keeps: its transaction and
// what it watches.
func (s *Session) Bytes() (n int) {
	if s.Txn != nil {
		n += s.Txn.Bytes
	}
	if s.Watcher != nil {
		n += s.Watcher.Bytes()
	}
	if s.Sub != nil {
		n += s.Sub.Bytes()
	}
	if s.Flags&Tracking != 0 {
		n += s.Track.Mode().Bytes()
	}
	return n
}

// Replays reports whether the session's commands were accepted before, as those of an AOF or a master were. Those of a slot migration
// are new to this node.
func (s *Session) Replays() bool { return s.Flags&Internal != 0 && s.Import == nil }

// Propagated reports whether the session's commands have succeeded before: on a master, on the source of a slot migration, or
// on the server that wrote an AOF. That may be another product or version, so a check that is meant for clients must let them pass.
func (s *Session) Propagated() bool { return s.Flags&Internal != 0 }

// HotSpot is the engine's number for the lock that all of a client's last pipeline has needed; 0: there is none.
type HotSpot uint16
