// Package nodeinfo parses the INFO reply of kvorum, Redis or Valkey into a typed Status. Decisions about a server read its Status, and
// compare servers with package lineage. Only code that displays or forwards fields reads them by name.
package nodeinfo

import (
	"strconv"
	"strings"

	"kvorum/base/lineage"
	"kvorum/base/serving"
)

// Status is what a server says in INFO. Fields that the reply lacks are zero.
type Status struct {
	RunID          string
	NodeID         string // only kvorum tells it in INFO
	Product        Product
	Version        Version // of the product
	RedisVersion   Version // the Redis version that the server announces
	Mode           Mode
	Clustered      bool
	PID            int
	ConfigFile     string
	Zone           string
	PhysicalHost   string // cluster-physical-host; "" if it is not set
	SpreadDelaySec int64  // cluster-spread-delay
	Avoided        bool   // cluster spread --avoid has suspended balancing towards the node
	UptimeSec      int64
	TimeUs         int64
	Modules        []string
	Proxy          bool   // a kvorum proxy has answered
	PoolKind       string // of that proxy's pool
	Tilt           bool   // of a Sentinel
	CopyOf         string // address of the cluster node of which this one is an isolated clone
	Installation   Installation
	Certificates   Certificates
	SlowDNS        SlowDNS
	ACLChanges     int64     // acl_permission_changes; only kvorum tells it
	Findings       []Finding // of a Sentinel

	Serving       serving.State
	Role          Role
	Position      lineage.Position
	Identity      lineage.Identity
	Recovering    bool // a restarted master fetches writes from its replicas; its Role may be Replica meanwhile
	FailoverState string
	Link          Link // only a replica has it
	Replicas      []Peer
	ReplicaCount  int64 // also counts those that the server does not list
	Observable    bool  // the server can send its stream to a tool without counting it as a replica
	Observers     int
	Backup        BackupLink
	BackupPoint   BackupPoint
	Unsynced      []string // addresses of replicas that have lately hung up without taking the data
	GoodReplicas  *int     // nil without min-replicas-to-write
	LagTargetSec  int64    // repl-lag-target, if it is in effect
	Backlog       Backlog
	Group         Group
	Site          Site
	DivergedFiles DivergedFiles

	Memory      Memory
	Persistence Persistence
	Shared      Shared
	Databases   map[int]int64 // the number of keys in each database that has some
	Libraries   int64

	Clients    int64
	MaxClients int64
	BusLinks   int64 // connections of the cluster bus
	Channels   int64
	OpsPerSec  int64
	Calls      map[string]int64 // by command, from the section commandstats
}

// Link is a replica's link to its master.
type Link struct {
	Host        string
	Port        int
	Up          bool
	DownSec     int64 // -1: it has not been up since the start
	Syncing     bool  // a full resync is in progress
	SyncBytes   int64 // what that has received
	Offset      int64 // unlike that of Position, at most 1 if the replica cannot continue its stream
	Priority    int
	ReadOnly    bool
	Unannounced bool
	NoFailover  bool   // cluster-replica-no-failover; only kvorum tells it
	Diverged    string // the write that the replica could not apply
	LastError   string
	FullReason  string
}

// BackupPoint is the newest recovery point of which kvorum backup run has told a server.
type BackupPoint struct {
	Reported bool // the server is new enough to tell
	Exists   bool
	AgeMs    int64
	Late     bool // a connected backup stores no new ones
}

// BackupLink says whether kvorum backup run follows a server; "" if the server does not tell.
type BackupLink string

// The states of a BackupLink.
const (
	BackupNone      BackupLink = "none"
	BackupConnected BackupLink = "connected"
	BackupGone      BackupLink = "gone" // it has been connected since the last CONFIG RESETSTAT
)

// DivergedFiles are the recent files with data that a resync has discarded.
type DivergedFiles struct {
	Dir   string
	Names []string // the newest first
}

// Backlog is the replication backlog, and how well it has served.
type Backlog struct {
	Active           bool
	Size             int64
	FirstByte        int64
	FullSyncs        int64
	PartialErrors    int64
	LastPartialError string
	LastFullError    string
	TooOld           string // replicas that cannot apply all commands
}

// Group is the server's group of min-sync-replicas. CLUSTER INFO has some of its fields, too.
type Group struct {
	On        bool
	Holds     bool   // the durability guarantee holds
	Reason    string // why it does not
	Warning   string
	Rejoining bool // the member has started and loads its own files, which are no restored backup

	FastFailover bool // the server has repl-fast-failover

	WaitSuffices bool  // the member hears no master, and those that are there can elect one after WaitLeftMs
	WaitLeftMs   int64 // what is left of min-sync-restart-wait

	NoFailover bool   // no election could succeed without the master
	Name       string // "" until the server has joined one
	MemberID   string
	Epoch      int64
	Needed     int
	Changing   bool
	Size       int // without a witness, as Members
	Members    []Peer

	Witness Peer   // zero if there is none; without an ID while it is configured and has not joined
	Behind  string // ID of the data member that may lack acknowledged writes
	Alone   bool   // the master acknowledges writes that only its own disk has
}

// HasWitness reports whether a witness has joined the group.
func (g Group) HasWitness() bool { return g.Witness.ID != "" }

// CopiesNeeded returns how many data members must stay up and in sync for the group to elect a master and to acknowledge writes.
func (g Group) CopiesNeeded() int {
	switch {
	case g.Needed == 0:
		return 0
	case g.Witness.Online():
		return 1
	}
	return max(g.Needed+1, g.Size-g.Needed)
}

// Broken reports whether the server has min-sync-replicas, and its guarantee does not hold.
func (g Group) Broken() bool { return g.On && !g.Holds }

// Memory is the memory usage in bytes, and its limit.
type Memory struct {
	Used           int64
	Dataset        int64
	Startup        int64
	Uncompressed   int64
	NotCounted     int64
	System         int64
	Resident       int64
	ProcessLimit   int64 // what the host and the control groups allow the process
	Max            int64
	Policy         string
	EvictedKeys    int64
	ExpiredKeys    int64
	Compresses     bool
	CompressedKeys int64
}

// Persistence is the state of the RDB file and the AOF.
type Persistence struct {
	Loading          bool
	LoadedBytes      int64
	TotalBytes       int64
	Unsaved          int64
	Saving           bool
	SaveFailed       bool
	SavePoints       bool // only kvorum tells it
	AOF              bool
	Rewriting        bool
	RewriteScheduled bool
	RewriteFailed    bool
	WriteFailed      bool
	AOFBytes         int64
	AOFBaseBytes     int64  // its size after the last rewrite
	DiskAvailable    *int64 // bytes; nil without persistence, or if the server does not tell
	SkippedWrites    int64  // commands of the AOF that have failed
	UncertainWrites  int64  // replayed commands that may have had another result at first
}

// Shared is the state of the shared users, settings and functions.
type Shared struct {
	Digest  string // "" if the server has no such feature
	Unsaved int64
	Drift   int64
}

// Peer is a replica that a server lists, or a member of its group.
type Peer struct {
	ID     string // only a member has one
	Host   string
	Port   int // 0 for a tool that reads the stream
	State  string
	Offset int64
	LagSec int64
	// BehindMs is the age of the oldest write that a replica has not acknowledged; 0 if the server does not tell it.
	BehindMs int64
}

// Online reports whether the peer is being sent the replication stream.
func (p Peer) Online() bool { return p.State == "online" }

// Address returns HOST:PORT, with brackets around an IPv6 address.
func (p Peer) Address() string {
	if strings.Contains(p.Host, ":") {
		return "[" + p.Host + "]:" + strconv.Itoa(p.Port)
	}
	return p.Host + ":" + strconv.Itoa(p.Port)
}

// Role is the replication role; "" if the reply has none.
type Role string

// The roles.
const (
	Master  Role = "master"
	Replica Role = "slave"
	Witness Role = "witness"
)

// Mode is the kind of server; "" if the reply has none.
type Mode string

// The modes.
const (
	Standalone Mode = "standalone"
	Cluster    Mode = "cluster"
	Sentinel   Mode = "sentinel"
)

// HasRole reports whether a data server has answered. It is false for the zero value.
func (s Status) HasRole() bool { return s.Role != "" }

// IsMaster reports whether the server is a master, also one that is Recovering.
func (s Status) IsMaster() bool { return s.Role == Master || s.Recovering }

// IsReplica reports whether the server is a replica, and not a master that is Recovering.
func (s Status) IsReplica() bool { return s.Role == Replica && !s.Recovering }

// MayBeFailingOver reports whether a FAILOVER command may be in progress, which is also true of a server that has not answered.
func (s Status) MayBeFailingOver() bool { return s.FailoverState != "no-failover" }

// OnlineReplicas returns the addresses of the replicas that are online, without tools that read the stream.
func (s Status) OnlineReplicas() (addresses []string) {
	for _, r := range s.Replicas {
		if r.Port > 0 && r.Online() {
			addresses = append(addresses, r.Address())
		}
	}
	return addresses
}

// CannotBeLinked reports whether two servers cannot be the two ends of a working replication link, which share their identity and a
// replication ID. It is false where neither is known.
func CannotBeLinked(a, b Status) bool {
	return a.Identity.ForeignTo(b.Identity.Dataset, b.Identity.Former) || lineage.Compare(a.Position, b.Position) == lineage.Unrelated
}

// Keys returns the number of keys in all databases.
func (s Status) Keys() (sum int64) {
	for _, keys := range s.Databases {
		sum += keys
	}
	return sum
}

// Plain returns what Used would be without value compression.
func (m Memory) Plain() int64 { return max(m.Used, m.Uncompressed) }

// At returns about how much memory the data would take at another server, which may not compress values.
func (m Memory) At(other Memory) int64 {
	if other.Compresses {
		return m.Used
	}
	return m.Plain()
}
