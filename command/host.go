package command

import (
	"kvorum/base/hist"
	"kvorum/config"
	"kvorum/resp"
	"kvorum/rules/cluster"
	"kvorum/rules/sentinel"
	"kvorum/rules/slotmove"
	"kvorum/script/library"
)

// RedisVersion is the version of Redis that kvorum is compatible with, and reports as its own.
const RedisVersion = "7.2.4"

// RedisVersionNumber is RedisVersion with a byte for each of its parts.
const RedisVersionNumber = 7<<16 | 2<<8 | 4

// Host is what rarely used commands need from the server around the engine. Each part is answered
// by the package that does the work.
//
// The methods are called in two places, and each says in which it may be. A
// handler runs in a batch, perhaps with shards locked: what it calls returns
// soon and never waits for the gate or another loop. A Task runs alone on a
// goroutine: what it calls may wait. Tests fill in the parts that they need.
type Host struct {
	Server    ServerHost
	Clients   ClientHost
	Config    ConfigHost
	Report    ReportHost
	Slowlog   SlowlogHost
	Repl      ReplicationHost
	Group     GroupHost
	Saves     SaveHost
	Targets   TargetHost
	Libraries LibraryHost
	Sentinel  SentinelHost // nil unless the program is a Sentinel
	Cluster   ClusterHost  // nil unless the server is a node of a cluster
	Hellos    HelloHost
	Debugger  DebuggerHost
	Users     UserHost
	Load      LoadHost
	Shared    SharedHost

	LargeRequests, LargeReplies SlowlogHost // the logs large-request and large-reply of COMMANDLOG
}

// UserHost is the part of Host that keeps users in the ACL file.
type UserHost interface {
	// LoadUsers replaces all users by those of the file. lost tells that sessions may have to end. The
	// error's text is the reply. In a Task only.
	LoadUsers() (lost bool, err error)
	// SaveUsers writes all users to the file. The error's text is the reply. In a Task only.
	SaveUsers() error
}

// DebuggerHost is the part of Host that lets clients debug scripts.
type DebuggerHost interface {
	// DebugScript returns the Task that runs a request, which is an EVAL, for the debugger of its
	// client. sync says that the script changes the server's data, and not a copy. Handlers only.
	DebugScript(s *Session, args [][]byte, sync bool) Task
}

// Dialogue is between a client and a request of this client that has not ended: a script that it debugs, or a PSYNC whose
// connection is reversed.
type Dialogue interface {
	// Hear takes input, which is borrowed, and returns its length. On the client's loop.
	Hear(input []byte) int
}

// HelloChannel is the channel on which Sentinels tell each other which server is the master.
const HelloChannel = "__sentinel__:hello"

// HelloHost is the part of Host that learns which Sentinels watch this server.
type HelloHost interface {
	// NoteHello takes a message that was published on HelloChannel. payload is borrowed. Anywhere.
	NoteHello(payload []byte)
}

// SentinelHost is the part of Host that watches masters.
type SentinelHost interface {
	// Read calls fn, which must neither change the machine nor wait. Anywhere.
	Read(fn func(m *sentinel.Machine, nowMs int64))
	// Apply calls fn, which may change the machine but must not wait, and carries out what follows
	// from the change. The disk has the new state later. Anywhere.
	Apply(fn func(m *sentinel.Machine, nowMs int64))
	// Change does what Apply does, and returns when the machine's state is on disk, or why it cannot
	// be saved. After an error nobody may be told of a vote that fn got from the machine. In a Task.
	Change(fn func(m *sentinel.Machine, nowMs int64)) error
	// PendingScripts returns the operators' scripts that run or wait. Anywhere.
	PendingScripts() []SentinelScript
}

// ClusterHost is the part of Host that makes the server a node of a cluster.
type ClusterHost interface {
	// View returns who serves which slot. Anywhere.
	View() *cluster.View
	// Self returns where clients find this node. It is never older than the last CONFIG SET, as a View may be.
	// Anywhere.
	Self() *cluster.Place
	// Promise calls line with the rows that say whether the promise of min-sync-replicas holds, if the node has the setting.
	// Anywhere.
	Promise(line func(name string, value any))
	// NotePeerImport is told that a slot migration to a Valkey master has begun or ended, according to its stream or its AOF. Anywhere.
	NotePeerImport(name string, running bool)
	// NotePeerCopies is told which slots a migration brings to this replica's Redis or Valkey master; nil at its end. Anywhere.
	NotePeerCopies(name string, slots *slotmove.Slots)
	// Read calls fn, which must neither change the machine nor wait, with what the machine's methods
	// need. Anywhere.
	Read(fn func(m *cluster.Machine, nowMs int64, s cluster.ServerView))
	// Change calls fn, which may change the machine, and returns the error of fn. Without one the caller
	// calls Settle in a Task, or SettleSoon. exclusive says that no other command runs: then commands use the
	// new state at once. Handlers only.
	Change(fn func(m *cluster.Machine) error, exclusive bool) error
	// Settle returns when commands use the present state, and nodes.conf has it. In a Task.
	Settle()
	// SettleNow is Settle in a Task that an event loop runs. It reports false if that would take long: then Settle
	// has to be called.
	SettleNow() bool
	// SettleSoon is Settle for a script. It does not wait.
	SettleSoon()
	// SaveState writes the state to disk and returns when it is there, or why it cannot be saved. In a
	// Task.
	SaveState() error
	// ChangeSite calls fn, which changes the site role, and returns when the change is on disk and in force. In a Task.
	ChangeSite(fn func(m *cluster.Machine) error) error
	// ResetFenced saves the data of a fenced node, and makes it an empty standby. path is "" if it had no keys. In a Task.
	ResetFenced() (path string, err error)
	// Publish gives a session's message to the other nodes, those of this shard only if it is sharded. If it has to wait for a commit,
	// so does the session's reply. If many messages wait, the publisher has to wait in a Task until backlog is closed; otherwise that is
	// nil. By the session's command.
	Publish(by *Session, m cluster.Message) (backlog <-chan struct{})
	// Buffered returns how many bytes wait for a connection to another node. Anywhere.
	Buffered(link cluster.LinkID) int64
	// Endpoint returns the host by which clients are told to reach a node, as
	// cluster-preferred-endpoint-type says; "" means that of the present connection. Anywhere.
	Endpoint(p *cluster.Place) string
	// Moves returns what moves slots to other nodes and takes them from there. Anywhere.
	Moves() MoveHost
}

// ErrFenced is the error of a fenced node.
const ErrFenced = "-CLUSTERDOWN " + cluster.FencedReason

// SentinelScript is one call of an operator's script by a Sentinel.
type SentinelScript struct {
	Args    []string // path and arguments
	Pid     int      // process that runs; 0 if the script waits to be tried (again)
	TimeMs  int64    // how long the process has run, or how long until the script is tried
	Retries int
}

// LibraryHost is the part of Host that keeps the libraries of functions.
type LibraryHost interface {
	// List returns the libraries. Anywhere.
	List() library.List
	// Replace puts other libraries in their place. Exclusive handlers only.
	Replace(list library.List)
}

// ServerHost is the part of Host about the running server itself.
type ServerHost interface {
	// Table returns the table of all commands. Anywhere.
	Table() *Table
	// NowUs returns the wall time in microseconds since the epoch. Anywhere.
	NowUs() int64
	// ShiftClock sets the wall time of this server ms ahead of the machine's. Anywhere.
	ShiftClock(ms int64)
	// Sleep blocks the caller for microseconds. In a Task, or in an exclusive
	// handler that means to stop the world.
	Sleep(us int64)
	// Log writes a line at the level warning. Anywhere.
	Log(text string)
	// SetActiveExpire turns the background removal of expired keys on or off.
	// Anywhere.
	SetActiveExpire(on bool)
	// Shutdown makes the server end soon; flags are bits config.Shutdown... . It
	// returns false when the server goes on, and has logged why. Outside of batches.
	Shutdown(flags int64) bool
	// AbortShutdown cancels a shutdown that waits for replicas, and reports whether there was one.
	// Anywhere.
	AbortShutdown() bool
	// RefusesPromotion reports whether the server is a replica that is shutting down. Anywhere.
	RefusesPromotion() bool
	// Segfault makes an invalid memory access. It does not return. Anywhere.
	Segfault()
}

// ClientHost is the part of Host about clients.
type ClientHost interface {
	// Describe returns the line of CLIENT LIST for a client. By the handler of the session, or in
	// visit of EachClient.
	Describe(s *Session) string
	// EachClient calls visit for the session of every client, each on the loop
	// that owns it, one at a time and in no order. In a Task only. Clients that
	// come or go meanwhile may be missed.
	EachClient(visit func(*Session))
	// Unblock ends the wait of a client whose request waits for keys, with an error or as if its
	// time were over, and reports whether the client did wait. In visit of EachClient.
	Unblock(s *Session, asError bool) bool
	// CloseFlooded ends the connection of a session whose reply has become longer than its output
	// may be, and reports whether it did. size is the length of the reply so far, in bytes. By the
	// handler of the session.
	CloseFlooded(s *Session, size int) bool
	// CloseClient ends the connection of another client. In visit of EachClient.
	CloseClient(s *Session)
	// FenceClients keeps the clients that match away from the data, except the caller me. By a handler that runs exclusively. Its Task must
	// call each, which does what EachClient does for these clients, and close them in visit. matches is called on any goroutine.
	FenceClients(me *Session, matches func(*Session) bool) (each func(visit func(*Session)))
	// NoteSentinelKill says that a Sentinel disconnects clients, as it does when the master has changed. Anywhere.
	NoteSentinelKill()
	// BufferBytes returns the memory of a session's connection buffers. By the
	// handler of the session, or in visit of EachClient.
	BufferBytes(s *Session) int
	// PauseClients postpones the commands of clients that write, or all commands, for a time in ms, or longer if a pause
	// that lasts longer or that postpones more is in force. When it returns, no write that began before will change
	// anything. In a Task.
	PauseClients(all bool, ms int64)
	// UnpauseClients ends the pause. By handlers.
	UnpauseClients()
	// StartMonitor sends a client all commands that are executed from now on. Exclusive handlers
	// only.
	StartMonitor(s *Session)
	// StopMonitor ends StartMonitor and returns the commands that were not sent yet. By the handler
	// of the session.
	StopMonitor(s *Session) []byte
	// KeepReplyPeaks says for how many ms Session.ReplyPeak keeps a maximum, below 0 for ever;
	// without a call it is ReplyPeakMs. Anywhere.
	KeepReplyPeaks(ms int64)
	// FixReplyCapacities leaves Session.ReplyCapacity and ReplyPeak as they are, or lets them follow the
	// replies again. Anywhere.
	FixReplyCapacities(on bool)
}

// ConfigHost is the part of Host about the configuration. Its methods take a
// lock that no caller holds while it waits for the gate.
type ConfigHost interface {
	// ConfigGet returns the directives that match any pattern. Anywhere.
	ConfigGet(patterns []string) []config.Pair
	// ConfigSet changes directives, all or none, for a client. The error's text
	// is the reply. Anywhere.
	ConfigSet(pairs [][2]string, s *Session) error
	// ConfigRewrite writes the configuration file, with a line for every
	// directive if all is true. The error's text is the reply. In a Task only.
	ConfigRewrite(all bool) error
	// DebugAllowed reports whether a client may use DEBUG. Anywhere.
	DebugAllowed(s *Session) bool
	// ModulesAllowed reports whether a client may load and unload modules. Anywhere.
	ModulesAllowed(s *Session) bool
}

// SaveHost is the part of Host about the data on disk.
type SaveHost interface {
	// Save writes all data to the RDB file. The error's text is the reply. In a Task
	// only.
	Save() error
	// BackgroundSave begins a save that goes on while commands run. With schedule a save that
	// cannot begin now is put off, with later it is put off in any case. The error's text is the
	// reply. Exclusive: no command runs.
	BackgroundSave(schedule, later bool) (scheduled bool, err error)
	// CancelSave ends a save in the background, or forgets one that was put off. Anywhere.
	CancelSave() (scheduled bool, err error)
	// Emptied is called when FLUSHALL has removed all data: it ends a save in the background. If
	// there are save points it returns a function that saves the empty data to disk, to be called
	// in a Task before the reply; else nil. Exclusive handlers only.
	Emptied() (save func())
	// LastSave returns the Unix time of the last save that worked. Anywhere.
	LastSave() int64
	// Reload saves all data if save is set, empties the databases if flush is set, and loads the
	// RDB file. With merge keys of the file replace keys that exist. The error's text is the reply.
	// Exclusive handlers only.
	Reload(save, flush, merge bool) error
	// SkipChecksums says whether checksums of files and payloads are ignored. Anywhere.
	SkipChecksums(on bool)
	// RewriteAOF begins to rewrite the AOF. If later is true, or if something is in the
	// way, the rewrite is put off. It returns the reply. In a Task only; with later set, anywhere.
	RewriteAOF(later bool) (reply string)
	// LoadAOF replaces all data by those of the AOF, and reports whether
	// that worked. In a Task only.
	LoadAOF() bool
	// SlowAOF makes the AOF wait for microseconds before each write. Anywhere.
	SlowAOF(us int64)
}

// ReportHost is the part of Host about what has happened.
type ReportHost interface {
	// Info returns the text of INFO, with the sections for which want returns true. In a Task only,
	// which may be a brief one (Spec.BriefTask). exclusive tells that the Task is a script's, and that no
	// other command runs. If a script of another client runs for long, refusal is the error for the
	// client.
	Info(want InfoFilter, exclusive bool) (text, refusal string)
	// Memory returns what the memory of the process is used for. In a Task only.
	Memory() Memory
	// CompressionSaving estimates from a sample how many bytes value-compression would save; 0 if it is on. In a Task only.
	CompressionSaving() int64
	// PurgeMemory returns free memory to the system. In a Task only.
	PurgeMemory()
	// ResetStats sets the counters of CONFIG RESETSTAT to zero. Exclusive handlers only.
	ResetStats()
	// Latencies returns, by Spec.ID, the histogram of the durations in
	// nanoseconds of each command, nil for one that was not called. The caller
	// owns them. In a Task only.
	Latencies() []*hist.Histogram
	// LatencyEvents returns the history of the latency monitor by name of the
	// event. Anywhere.
	LatencyEvents() []LatencyEvent
	// LatencyReset forgets the named events, all without names, and returns how
	// many it knew. Anywhere.
	LatencyReset(events ...string) int
	// StartSec returns the Unix time at which the server started. Anywhere.
	StartSec() int64
	// PauseCron stops the periodic work of the server, or lets it continue. Anywhere.
	PauseCron(on bool)
}

// SlowlogHost is the part of Host that keeps a log of commands: slow ones, or those with large requests or replies.
type SlowlogHost interface {
	// Entries returns up to count entries, the newest first. Anywhere.
	Entries(count int) []SlowEntry
	// Len returns the number of entries. Anywhere.
	Len() int
	// Reset removes all entries. Anywhere.
	Reset()
}

// ReplyPeakMs is for how many milliseconds Session.ReplyPeak keeps a maximum.
const ReplyPeakMs = 5000

// ReplicationHost is the part of Host about masters and replicas.
type ReplicationHost interface {
	// AskStream makes a client a replica. Its request is answered later, outside of the order of
	// replies. By the handler of the session.
	AskStream(s *Session, r StreamRequest)
	// ReplicaAck notes how far a replica has applied the stream (offset), and up to where the
	// stream is on the replica's disk (synced; -1 if the replica did not say). By the handler of
	// the session.
	ReplicaAck(s *Session, offset, synced int64)
	// ReplicaIsMember notes which ID a replica has in the group of min-sync-replicas. By the handler of the session.
	ReplicaIsMember(s *Session, member string)
	// BackupAck notes the age of a continuous backup's newest recovery point (-1 if it has none), and whether the next one is late.
	BackupAck(s *Session, ageMs int64, late bool)
	// ExpectBackup makes the server miss a continuous backup, as if one had followed it.
	ExpectBackup()
	// ReplicaOf makes the server a replica, or a master when host is empty, and returns the reply:
	// an error begins with "-", a status has no first byte. In a Task only.
	ReplicaOf(host string, port int, by *Session) string
	// Failover begins or aborts a coordinated failover. It returns the reason why it cannot, "" if
	// it can. In a Task only.
	Failover(r FailoverRequest) string
	// Introduction returns the status reply that tells a replica who this server is. Anywhere.
	Introduction() string
	// Inherited returns up to which offset this master has the stream of a former replication ID, as durably as a write that it
	// acknowledges; -1 if it cannot say so yet. In a Task only.
	Inherited(id string) (offset int64)
	// Role returns what ROLE replies. Anywhere.
	Role() Role
	// IsReplica reports whether the server is a replica. Anywhere.
	IsReplica() bool
	// ChangeReplID gives the data a new replication ID. Anywhere.
	ChangeReplID()
	// AOFEnabled reports whether effects go to an append only file. Anywhere.
	AOFEnabled() bool
	// StreamEnd returns an offset at or behind the end of all effects so far, except those of the
	// running transaction. By a handler.
	StreamEnd() int64
	// Acked returns how many copies of the stream up to an offset there are: on this server's disk
	// (0 or 1), and on replicas; with onDisk only replicas that have it on disk count. Anywhere.
	Acked(offset int64, onDisk bool) (local, replicas int64)
}

// GroupHost is the server as a member of a group with min-sync-replicas. A reason that a method returns says why the order was not
// carried out, and is "" after success.
type GroupHost interface {
	// On reports whether min-sync-replicas is set. Anywhere.
	On() bool
	// LacksReplicas reports whether the server is a master that has too few replicas to acknowledge writes. Anywhere.
	LacksReplicas() bool
	// Have notes that a member has the stream of an epoch up to an offset, or with a negative offset that it is still executing
	// or receiving. Anywhere.
	Have(member []byte, epoch uint64, offset int64)
	// IsCommitted reports whether the stream of a replication ID is committed up to an offset, or becomes so soon,
	// and else whether a slow command or a slow transfer is the cause. In a Task only.
	IsCommitted(replID string, offset int64) (committed, busy bool)
	// AwaitShown reports whether, before a timeout, all changes so far are committed and this server is known to be the master.
	// Then what a command has read may leave the server. Not on an event loop.
	AwaitShown() bool
	// Exchange answers the request of a member that has connected from a host, or returns an error reply. In a Task only.
	Exchange(request []byte, from string) (answer, refusal string)
	// Forget removes a member, named by its ID or address. In a Task only.
	Forget(member string) (reason string)
	// Leave makes the server forget its group. In a Task only.
	Leave() (reason string)
	// Salvage makes the server the master of the members that answer. Unless accepted is true, Salvage only says what may be lost. In a Task only.
	Salvage(accepted bool) (reason string)
}

// InGroup reports whether the server has min-sync-replicas. Anywhere.
func (h *Host) InGroup() bool { return h != nil && h.Group != nil && h.Group.On() }

// ErrWaitAOFDisabled is the error of WAITAOF that is to wait for the AOF while the AOF is off.
const ErrWaitAOFDisabled = "-ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled."

// AckWait holds the acknowledgements that a WAIT or WAITAOF waits for.
type AckWait struct {
	Offset          int64 // up to here the stream must be acknowledged
	Local, Replicas int64 // how many acknowledgements are wanted
	OnDisk          bool  // only copies on disk count: WAITAOF
}

// Reply writes the reply of WAIT or WAITAOF.
func (a *AckWait) Reply(w *resp.Writer, local, replicas int64) {
	if a.OnDisk {
		w.Array(2)
		w.Int(local)
	}
	w.Int(replicas)
}

// StreamRequest holds the arguments of SYNC or PSYNC.
type StreamRequest struct {
	ID       string // replication ID of the client's data
	Offset   int64  // next byte of the stream that the client wants
	Failover bool   // the client asks this server to become the master
	Old      bool   // the command was SYNC
}

// FailoverRequest holds the arguments of FAILOVER.
type FailoverRequest struct {
	Host      string // replica that is to take over; "": any
	Port      int
	Force     bool
	Abort     bool
	NoWait    bool  // with Abort: the reply does not wait for the outcome
	TimeoutMs int64 // 0: none
}

// Role is a server's part in replication.
type Role struct {
	Replica  bool
	Offset   int64         // offset in the replication stream; -1 for a replica that has received nothing yet
	Replicas []ReplicaRole // online replicas, if the server is a master
	Host     string        // host of the master, if the server is a replica
	Port     int
	State    string // state of the link to the master, if the server is a replica
}

// ReplicaRole is a replica as its master knows it.
type ReplicaRole struct {
	IP     string
	Port   int
	Offset int64 // offset that the replica has acknowledged
}

// InfoFilter says whether INFO is to show a section. section is its name in lower case. byDefault
// tells that INFO without arguments shows the section; named tells that "all" does not show it,
// only its name.
type InfoFilter func(section string, byDefault, named bool) bool

// Memory are statistics of the memory of the process, in bytes.
type Memory struct {
	Used        int64 // used_memory
	Peak        int64 // largest value of Used so far
	Startup     int64 // value of Used after the start
	Clients     int64 // sessions and buffers of all clients except replicas
	Replicas    int64 // sessions and buffers of replicas, and the part of the stream that waits for them
	Backlog     int64 // replication backlog
	ClientCount int64
	Allocated   int64 // live blocks
	Active      int64 // pages that live blocks lie in
	Resident    int64 // Active, and free pages not yet returned to the system
	AOFBuffer   int64 // bytes of the AOF that wait for the disk
	Process     int64 // resident size of the process, 0 where it is not known
}

// SlowEntry is a line of a SlowlogHost. It is never changed.
type SlowEntry struct {
	ID       int64
	UnixSec  int64
	Usec     int64 // duration of the command; 0 in the logs of large requests and replies
	Bytes    int64 // size of the request or the reply; 0 in the slow log
	Args     []string
	Addr     string // address of the client
	ConnName string
	// WaitUsec is the time from when the event loop learned that the client has sent something to
	// the start of the command. Meanwhile the loop was busy with other clients, or with earlier
	// requests of this one.
	WaitUsec int64
}

// LatencyEvent is the history of one event of the latency monitor.
type LatencyEvent struct {
	Name    string
	MaxMs   int64           // since the event was first seen or reset
	Samples []LatencySample // the oldest first, at most one for a second
	By      LatencyCause    // the command that took MaxMs; the zero value for background work
}

// LatencyCause is a command that took long.
type LatencyCause struct {
	Command    string // name, such as "get" or "config|set"
	Bytes      int    // size of its arguments and its reply
	Client     string // address of its client
	ClientName string // name that the client has given itself, or ""
}

// LatencySample is the largest latency of a second.
type LatencySample struct{ UnixSec, Ms int64 }
