package sentinel

import (
	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
	"kvorum/base/rng"
	"kvorum/base/serving"
)

// Machine is one Sentinel.
type Machine struct {
	id       string // 40 hexadecimal digits; "" until the configuration or the program has given one
	epoch    uint64 // current epoch: the largest that any Sentinel is known to have reached
	now      int64  // time of the call that is being served
	lastTick int64  // time of the last Tick; 0 before the first one
	expected int64  // time at which the next Tick is due; it comes later if this process stands still
	tiltedAt int64  // time at which TILT mode began or began again; 0 outside of TILT
	random   *rng.Rand

	settings Settings
	timing   Timing
	crash    crashPoint // where SENTINEL SIMULATE-FAILURE wants the process to end

	announced []Address // the addresses that this Sentinel has had in its hello messages

	watches  []*Watch                 // in the order in which they were added
	links    map[LinkID]*instanceLink // connections that are open or being made
	peers    map[string]*instanceLink // command links to other Sentinels by run ID
	lastLink LinkID
	names    map[string]hostName
	timers   timerHeap
	out      []Output // what nobody has taken yet
	version  uint64   // grows whenever the saved state changes

	executable func(path string) bool // reports whether a script can be run; nil: every path is accepted
	isLocal    func(ip string) bool   // see CheckHosts; nil: only the two ends of a connection tell
}

// Settings are the directives that concern all masters.
type Settings struct {
	AnnounceIP        string // address that this Sentinel tells others; "": the one of the connection
	AnnouncePort      int    // port that this Sentinel tells others; 0: Port
	Port              int    // port on which this Sentinel listens (tls-port if its links are encrypted)
	ResolveHostnames  bool   // host names may stand for addresses
	AnnounceHostnames bool   // show host names instead of addresses
	DenyScripts       bool   // SENTINEL SET cannot change scripts
	PeerUser          string // sentinel-user: how this Sentinel logs in at others
	PeerPass          string // sentinel-pass
	OwnPass           string // requirepass; used at others if PeerPass is ""
	StateFile         string // path of the file that has what this Sentinel has learned; "": the configuration file
}

// Timing holds periods and limits in milliseconds, which SENTINEL DEBUG can change.
type Timing struct {
	InfoPeriod, PingPeriod, AskPeriod, PublishPeriod int64
	DownAfter, FailoverTimeout                       int64 // settings of masters that are added from now on
	TiltTrigger, TiltPeriod                          int64
	ReconfTimeout, MinReconnect, ElectionTimeout     int64
	ScriptMaxRuntime, ScriptRetryDelay               int64 // used by the driver
}

// DefaultTiming returns the values that a Sentinel starts with.
func DefaultTiming() Timing {
	return Timing{
		InfoPeriod: 10000, PingPeriod: 1000, AskPeriod: 1000, PublishPeriod: 2000,
		DownAfter: 30000, FailoverTimeout: 180000, TiltTrigger: 2000, TiltPeriod: 30000,
		ReconfTimeout: 10000, MinReconnect: 15000, ElectionTimeout: 10000,
		ScriptMaxRuntime: 60000, ScriptRetryDelay: 30000,
	}
}

// Watch is one monitored master with everything that is known about it.
type Watch struct {
	machine         *Machine
	Name            string
	Quorum          int
	DownAfter       int64 // ms without a valid answer until an instance is subjectively down
	FailoverTimeout int64 // ms
	ParallelSyncs   int
	RebootDownAfter int64  // ms that a restarted master may take; 0: a restart alone is no failure
	FastFailover    bool   // fast-failover
	NotifyScript    string // notification-script
	ReconfigScript  string // client-reconfig-script
	AuthUser        string
	AuthPass        string
	Renamed         map[string]string // rename-command: upper-case name → name on the data servers
	included        []string          // options of this master for which an included file has a line

	ConfigEpoch uint64 // epoch of the failover that made master what it is
	VotedEpoch  uint64 // epoch of the last vote (leader-epoch in the file)
	VotedFor    string // run ID of the Sentinel that got the last vote; "" if unknown

	master      *Node
	replicas    []*Node
	peers       []*Peer
	copies      []copyOfSelf
	joinedAt    int64 // time at which the last replica was found; at first the time at which the watch began
	announcedAt int64 // time at which the peers got the last hello message
	failover    failover
	election    election
	timer       timer

	diskFailoverAt int64 // time at which a master with a failed disk was last replaced; 0: never

	own       deployment
	begunAt   int64 // time at which the watch began
	sawMaster bool  // the server at the master's address has reported that role since then
}

// Address is where a server can be reached.
type Address struct {
	Host string // as configured or announced: an IP address or a host name
	IP   string // IP address of Host; "" while a name is not resolved
	Port int
}

// health is what is known about the answers of an instance: a Node or a Peer.
type health struct {
	silentSince int64 // time since which an answer is missing; 0 if none is. A lost connection counts from its end
	pingSent    int64 // time of the oldest PING without a valid reply; 0 if none waits
	lastPing    int64 // time of the last PING
	lastValid   int64 // time of the last reply that says that the instance works
	lastReply   int64 // time of the last reply of any kind
	answeredAt  int64 // time of the last valid reply; 0 if none has come since this Sentinel started
	downSince   int64 // subjectively down since; 0 if not
}

// Node is a data server: the master of a Watch, or one of its replicas.
type Node struct {
	watch    *Watch
	Addr     Address
	RunID    string
	commands *instanceLink
	messages *instanceLink // subscribed to the channel of hello messages
	health   health
	timer    timer
	admission
	presence
	writes  masterWrites
	startup startup

	location     location
	usesLoopback bool // has replicated from the master by a loopback address

	votedDownSince int64 // objectively down since; 0 if not; masters only
	infoAt         int64 // time of the last INFO reply; 0 if none came
	infoSent       int64 // time of the last INFO request
	infoWaits      bool  // the last INFO request has no reply yet
	roleSent       int64 // time of the last ROLE request; masters only
	info           string
	publishedAt    int64 // time of the last hello message that was sent through this node

	report              // what the last INFO reply says
	saysSince     int64 // time since which INFO reports this role, or since which it was expected
	masterChanged int64 // time at which INFO first named this master
	noRole        bool  // does not answer ROLE
	stray         bool  // says it is master, but no Sentinel can have promoted it: the last master, or a server that has restarted as master
	rebooting     bool  // has restarted and has not answered a PING with PONG since; masters only
	rebootedAt    int64
	foundAt       int64  // time at which INFO first showed the present run ID
	replicated    bool   // has had the current data since its start; see restart.go
	lostData      bool   // has restarted with less data than its replicas have; masters only
	lostReplID    string // replication ID of the data before the restart; "" if the last restart has been checked for lost data
	recoveringAt  int64  // time at which INFO first showed the present recovery; 0 if there is none
	pausedUntil   int64  // end of the pause that this Sentinel has ordered; former masters only
	dismissUntil  int64  // see dismissIfLoading; former masters only
	scriptKilled  bool   // SCRIPT KILL was sent for this failure
	promoted      bool   // chosen by the failover under way
	reconf        reconfState
	reconfAt      int64             // time at which reconf was reached
	correctedAt   int64             // time at which the server was last told to follow the master again
	orderRefused  bool              // a command of the present transaction was refused that the change of role can do without
	refused       map[string]string // errors of either link that say that a password or a right is missing, by command

	diskFailedAt int64 // time of the last INFO that reported a failed disk; 0: none has
}

// report is the part of a nodeinfo.Status that a Sentinel keeps. The whole is several times as large.
type report struct {
	group           string // name of its group; "": the server does not tell
	syncEnabled     bool   // the server has min-sync-replicas
	promiseTrouble  string // why the server confirms nothing, or does not count; "" if all is well
	syncWarning     string // sync_warning
	members, needed int    // sync_members, sync_replicas_needed
	hasWitness      bool   // a witness has joined its group
	rejoining       bool   // sync_rejoining:1
	failsOverFast   bool   // sync_fast_failover:1
	noElection      bool   // sync_failover_possible:0: no election could succeed without the master

	serving    serving.State
	aclChanges int64 // acl_permission_changes

	memory nodeinfo.Memory

	saysReplica   bool   // role:slave, except during a recovery
	recovering    bool   // a restarted master fetches writes from its replicas
	swapping      bool   // a FAILOVER is in progress
	hasIdentity   bool   // a kvorum that reports its dataset ID
	masterHost    string // master_host
	masterPort    int
	masterUp      bool  // master_link_status:up
	masterDownFor int64 // ms, master_link_down_since_seconds; negative: the link was never up
	loading       bool  // loading:1
	diverged      bool  // replica_diverged_reason is there
	hasKeys       bool  // a database has keys
	priority      int   // slave_priority
	unannounced   bool  // replica_announced:0
	offset        int64 // slave_repl_offset, or master_repl_offset of a master
	position      lineage.Position
}

// Peer is another Sentinel as one Watch knows it.
type Peer struct {
	watch     *Watch
	RunID     string
	Addr      Address
	link      *instanceLink // shared with other Watches; nil if the address is invalid (port 0)
	helloAt   int64         // time of the last hello message
	names     *Node         // the replica that this message names as the master; nil if it names none
	lateUntil int64         // time until which hello messages may be old ones that the network has held back
	downSince int64         // subjectively down since; 0 if not
	saysDown  bool          // last answer: the master is down
	saidAt    int64         // time of this answer
	askedAt   int64         // time of the last question
	askedFor  uint64        // epoch of the vote that the last question asked for; 0 if it asked for none
	asking    bool          // the last question has no answer yet
	leader    string        // run ID for which the peer voted; "" if none
	epoch     uint64        // epoch of that vote
}

// instanceLink is a connection to one instance, and the requests that wait for a reply on it. It is made
// again when it ends, with another ID.
type instanceLink struct {
	machine   *Machine
	id        LinkID  // 0 while there is no connection and none is being made
	node      *Node   // nil for a link to a Sentinel
	peers     []*Peer // Sentinels that share the link; nil for a link to a Node
	addr      Address // address of the Sentinel at the other end
	health    health  // health of the Sentinel at the other end
	timer     timer   // next work on a link to a Sentinel
	open      bool    // LinkUp has come
	openedAt  int64
	triedAt   int64 // time of the last attempt to connect
	lostAt    int64 // time at which the last open connection ended, or at which the first attempt began
	heardAt   int64 // time of the last message, for links that are subscribed
	localIP   string
	waiting   []request
	lastError string            // reason of the last failure
	runID     string            // run ID that the Sentinel at the other end has named on this connection; "" if it has not
	refused   map[string]string // errors by which a Sentinel says that a password or a right is missing, by command
}

// request is a request without a reply: what to do with the reply, and for whom.
type request struct {
	kind  requestKind
	word  string // name of the command
	peer  *Peer
	epoch uint64 // election for which a vote was asked for, or failover that a fence belongs to
}

// reconfState says how far a replica is in following the new master.
type reconfState uint8

const (
	reconfNone       reconfState = iota // not told yet
	reconfSent                          // told to follow the new master
	reconfInProgress                    // reports the new master as its own
	reconfDone                          // the link to the new master is up
)

// requestKind says what to do with a reply.
type requestKind uint8

const (
	askOther requestKind = iota // only errors matter
	askPing
	askInfo
	askPublish
	askRole
	askDown      // SENTINEL IS-MASTER-DOWN-BY-ADDR
	askHandover  // FAILOVER
	askFence     // CLIENT PAUSE or REPLICAOF
	askOptional  // not even a refusal matters
	askQueued    // one of afterRoleChange, inside the transaction
	askExec      // the end of that transaction
	askIdentity  // SENTINEL MYID
	askSubscribe // only an error is a reply: a success comes as a message
)

// crashPoint is a set of points at which the process is to end.
type crashPoint uint8

const (
	crashAfterElection crashPoint = 1 << iota
	crashAfterPromotion
)

// failoverState is a step of a failover.
type failoverState uint8

const (
	failoverNone           failoverState = iota // no failover is under way
	failoverWaitStart                           // waiting for the votes of other Sentinels
	failoverSelectReplica                       // choosing the replica to promote
	failoverSendPromotion                       // fencing the master, and telling the replica to become master
	failoverWaitPromotion                       // waiting until the replica reports that it is master
	failoverReconfReplicas                      // telling the other replicas to follow the new master
	failoverUpdateConfig                        // about to take the new master over into the Watch
)

// String returns the name that SENTINEL MASTER shows as failover-state.
func (s failoverState) String() string {
	return [...]string{
		"none", "wait_start", "select_slave", "send_slaveof_noone", "wait_promotion", "reconf_slaves", "update_config",
	}[s]
}

// failover is the replacement of a master that is under way.
type failover struct {
	state       failoverState
	forced      bool // SENTINEL FAILOVER: needs no votes
	coordinated bool // SENTINEL FAILOVER COORDINATED: needs votes, and only the master may promote
	handover    bool // the master itself was asked to hand over to promoted
	agreed      bool // the master has answered that it hands over
	swapFailed  bool // the master was asked to hand over, and has not
	lostData    bool // the master had lost data when the attempt began
	fence       fence
	epoch       uint64 // epoch of this attempt
	startedAt   int64  // time at which the attempt began
	since       int64  // time at which the present state began
	orderedAt   int64  // time at which promoted was last told to become master
	promoted    *Node
	successor   *Node // replica to which the master has handed over by itself, if this is the reason for the attempt
}

// election is what a Watch remembers of attempts to replace its master.
type election struct {
	notBefore int64 // no attempt begins by itself before this time
	excused   int64 // beginning of the last silence of the master that noteRejoin has excused
	votedAt   int64 // time of the last vote; 0 if there was none in this run
	rounds    int   // votes since the master failed, for this Sentinel or for others
	failed    int   // attempts since the master failed that did not lead to a new one
	asks      bool  // the other Sentinels are asked how they voted
	noReplica bool  // the last attempt found no replica to promote
}
