package cluster

import (
	"kvorum/base/lineage"
	"kvorum/base/rng"
	"kvorum/base/serving"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/crash"
	"kvorum/rules/machine"
)

// Machine is one node of a cluster.
type Machine struct {
	settings Settings
	now      int64 // time of the call that is being served
	server   ServerView
	random   *rng.Rand

	self  *Node
	nodes map[bus.ID]*Node
	list  []*Node // all nodes, the machine's own among them, in no order
	epoch uint64  // current epoch: the largest that any node is known to have reached
	slots ownership
	bans  bans

	health    health
	detection detection
	lease     lease
	promises  promises
	voting    voting
	election  election
	manual    manual
	loss      loss
	yield     yielding
	group     grouping
	spread    spreading
	verdicts  verdicts
	site      siteStatus
	isolation isolation
	loadedAt  Address // see LoadedAddress
	data      ownData
	following bool  // the data follow self.master
	mutualAt  int64 // time since which the master of this replica says that it follows this replica; 0: it does not

	masterMovedAt int64 // time since which it says that it follows a master of another shard (awaitsSuccessor); 0: it does not

	links     map[LinkID]*busLink
	lastLink  LinkID
	gaps      bool       // a node may need a connection, or be in a handshake
	packet    bus.Packet // the packet that is being handled
	packetVia *busLink   // connection of packet
	filter    filter     // packets that are not read
	roster    roster
	spare     [][]byte // buffers from Recycle
	newcomers []*Node  // nodes of which the others have not been told yet
	pings     uint64   // number of packets with gossip that were sent
	pingedAt  int64    // time of the last Ping to a node chosen at random
	announced string   // Settings.AnnounceIP as this node has last looked at it
	located   bool     // a known node has connected since the start, so self.IP is right
	counts    Counts
	infoText  []byte // buffer of Info

	todo    todo
	wakeAt  int64 // time at which Tick wants to be called next
	out     pending
	taken   []Output // what Take has returned
	version uint64
	savedAt int64  // time at which Lines was last to be saved
	textLen int    // length of its last text
	dirty   bool   // the View has changed
	views   uint64 // number of the newest View
	parts   *parts // slots in the newest View; nil: there was no View
}

// Settings are the directives that a node needs, and what it tells others about itself.
type Settings struct {
	Timeout        int64 // cluster-node-timeout, ms
	PingInterval   int64 // cluster-ping-interval, ms; 0: half of Timeout
	ValidityFactor int64 // cluster-replica-validity-factor; 0: data of any age will do
	ReplicaPing    int64 // repl-ping-replica-period, ms
	ManualTimeout  int64 // cluster-manual-failover-timeout, ms
	BanMs          int64 // cluster-blacklist-ttl: how long a node that CLUSTER FORGET removed cannot come back
	SpreadDelay    int64 // cluster-spread-delay, ms
	SpreadFirst    int64 // cluster-spread-first-delay, ms; 0: SpreadDelay
	MaxMemory      int64 // maxmemory, bytes
	Barrier        int   // cluster-migration-barrier
	NoFailover     bool  // cluster-replica-no-failover
	FastFailover   bool  // repl-fast-failover
	MovesReplicas  bool  // cluster-allow-replica-migration
	NeedsAllSlots  bool  // cluster-require-full-coverage
	TLS            bool  // tls-cluster: the bus and the links to masters are encrypted
	AnnounceIP     string
	Hostname, Name string
	Host, Zone     string            // cluster-physical-host, availability-zone
	Site           string            // cluster-site
	Client         bus.ClientAddress // has passed Checked
	Port, TLSPort  int               // ports for clients that others are told; 0: none
	BusPort        int
	SendBufferMax  int64 // cluster-link-sendbuf-limit, bytes; 0: no limit
	ReplicationTLS bool  // links to masters use TLSPort
}

// ServerView is what a Machine must know of its surroundings whenever it is called.
type ServerView struct {
	UnixMs int64 // wall clock, which is shown and sent, and tells the age of loaded data
	// Offset is the end of the replication stream of a master, and what a replica has applied.
	Offset int64
	// Position is Offset with its replication IDs. It is unknown while the data are no state of a stream.
	Position lineage.Position
	// SilentMs is how long a replica has not heard its master; -1: it has never heard it since the server has started.
	SilentMs int64
	// Linked says that a replica has a link on which it gets the stream of its master.
	Linked bool
	// MemoryBytes is what counts towards the maxmemory of a Linked replica.
	MemoryBytes int64
	// MasterEmpty says that the master of a replica has lost the data that the replica still has.
	MasterEmpty bool
	// Stopped says that the master of a replica has data in databases that the replica does not have, so that the replica
	// lacks everything from there on.
	Stopped bool
	// Diverged says that a replica could not apply a write of its master, and waits for a full resync. Its Offset is 0.
	Diverged bool
	// Dropped says that a replica has deleted its data to free memory for those of its master, which have not come yet.
	Dropped bool
	// Recovering says that a restarted master may still fetch writes from its replicas, so its data are not final.
	Recovering bool
	// Serving says whether the server can serve. While it is Recovering, its source has the stream up to RecoveryTarget.
	Serving        serving.State
	RecoveryTarget int64
	// ActsAsMaster says that replication runs as a master: a recovery, or the election of the node's group, is over.
	ActsAsMaster bool
	// Crashed says that the server has started from files that may have lost acknowledged writes in a crash.
	Crashed bool
	// Ending says that the server is shutting down: a replica gets no more writes of its master.
	Ending bool
	// Migrating says that an atomic slot migration to or from this node is running.
	Migrating bool
	// Source is the address of the master that has sent this replica its data, or the stream behind them. Port is
	// 0 if the present master has sent nothing yet.
	Source Address
	Group  GroupView
}

// Address is where a server takes requests of other servers: for its data, or with slots that move to it.
type Address struct {
	IP   string
	Port int
}

// Node is a node of the cluster as this one sees it.
type Node struct {
	// Each Tick and each packet reads the first fields of many nodes: they share a line of the processor's cache.
	Flags     bus.Flags
	slotCount int
	out       *busLink // connection to the node
	pingSent  int64    // time of the oldest Ping without an answer; 0: none waits
	pongAt    int64    // time of the last Pong, from the node or as others say
	heardAt   int64    // time of the last packet
	excusedAt int64    // its silence before this time does not count (rejoin.go)
	gossiped  uint64   // number of the last packet that had gossip about the node
	reports   []report

	ID          bus.ID
	Shard       bus.ID
	ConfigEpoch uint64
	IP          string
	Port        int // port for clients without TLS; 0: none
	TLSPort     int // port for clients with TLS; 0: none
	BusPort     int
	Hostname    string
	Name        string
	Client      bus.ClientAddress
	Offset      int64  // replication offset that the node has told
	heardUnixMs int64  // Unix time at which some node has heard this one, from others or from before the start; 0: unknown
	rosterSum   uint64 // hash of the IDs of all nodes that the node knows; 0: it does not say, as in small clusters

	cachedID string    // see idText
	shown    *Place    // the node in the newest View
	backups  []*Place  // the node's replicas in the newest View that work and have data
	slots    *slot.Set // never nil; see assign
	master   *Node
	replicas []*Node

	confirmed  int64 // when this node sent the newest Ping that the node has answered; 0: none. See lease.go
	lets       int64 // for how many ms after confirmed the other node lets this one take writes
	ahead      int64 // by how many ms the wall clock of the node is ahead of the one of this node
	clocked    bool  // ahead is known
	answeredAt int64 // time at which this node has last answered the other one

	timeout   int64 // node timeout that the node tells, ms; 0: the node does not say
	promised  int64 // time until which this node has let the other one take writes
	successor *Node // replica of the node for which this node last voted; nil: none
	votedAt   int64 // time of this vote
	twinAt    int64 // time since which the node is another master with the shard ID of this one; 0: it is none
	resigned  bool  // the node itself has said that it is down, and takes no writes

	pardons  bool  // the node understands bus.Pardoned
	member   bool  // the node says that it belongs to a group of min-sync-replicas
	notRedis bool  // the node is kvorum or Valkey, and may get a bus.ClientAddress
	wanted   bool  // an operator wants the node, whose handshake is under way, in this cluster
	dials    int   // connections to the node that were tried since it last answered
	dialedAt int64 // time of the last of them
	namedAt  int64 // time of the last connection to its host name
	lastPort int   // port of the bus to which this node last tried to connect

	placement bus.Placement // what the node has last told; not in nodes.conf, which Redis must still load

	siteName string
	siteRole bus.SiteRole

	// What the node has said about its data since this one has started (outage.go).
	freshness      bus.Freshness
	freshnessKnown bool
	report         standbyReport
	serving        bool             // by its last packet, the node is a master that takes writes
	position       lineage.Position // of the data of a node in this shard

	fast         bool // the node says that it has repl-fast-failover
	crash        crash.Detector
	awaited      bool // the node is in detection.awaited
	provisional  bool // the node is flagged MaybeDown only because its host seems lost (silence.go)
	startup      startup
	condition    serving.Reason // whether a node of this shard can serve, by its last packet
	diskFailedAt int64          // time of its last packet that reported a failed disk; 0: none has
	lagging      bool           // by its last packet, this replica of this node is too far behind for a quick planned failover

	taken Address // former bus address of the node, at which another one has answered

	in         *busLink // connection from the node
	addedAt    int64
	promotedAt int64 // time at which the node last turned from a replica into a master; 0: never
	failedAt   int64 // time at which the node was flagged Down
	orphanedAt int64 // time since which this master has no working replica; 0: it has one
}

// report says that a master cannot reach a node.
type report struct {
	by *Node
	at int64
}

// LinkID names a connection. Those that others have made have the bit Inbound.
type LinkID = machine.LinkID

// Inbound is set in the IDs of connections that another node has made.
const Inbound LinkID = 1 << 63

// busLink is a connection to another node, or one that is being made.
type busLink struct {
	id     LinkID
	node   *Node // nil: not known yet who has made the connection
	open   bool
	local  string // own IP address
	remote string // IP address of the other node
	named  bool   // the connection was made to the host name of the node, which has not proved its ID yet
	since  int64
	madeAt int64 // Unix time in ms at which the connection was made

	outdated Address // where clients find the fenced node at the other end; zero: it is none

	asks     int   // Pings and Meets without an answer
	askedAt  int64 // when the oldest of them was sent, or an earlier one
	askedFor int64 // node timeout that this one told, ms
}

func (l *busLink) inbound() bool { return l.id&Inbound != 0 }

// todo is a set of things to do at the end of a call.
type todo uint8

const (
	doState    todo = 1 << iota // check whether the cluster works
	doElection                  // go on with an election or a manual failover
	doAlarm                     // tell the masters who may be down
)

// health is whether the cluster works, as this node sees it.
type health struct {
	ok         bool
	size       int   // masters with slots
	heard      int   // masters with slots that this node has heard since its start, with itself
	firstAt    int64 // time of the first check
	minorityAt int64 // last time at which this node saw only a minority of the masters
	founder    bool  // the node starts together with a new cluster, so nobody can have replaced it
	mixed      bool  // some of the other masters with slots do not tell their node timeout, as those of Redis
}

// Counts are the numbers of packets by type.
type Counts struct {
	Sent, Received [bus.TypeCount]int64
	Overflows      int64 // connections that were closed because of SendBufferMax
}
