package admin

import "kvorum/client"

// The operations. A field Node is the HOST:PORT of any healthy node of the cluster.

// Create makes a cluster of empty nodes.
type Create struct {
	Nodes    []string // HOST:PORT
	Replicas int      // for each master
}

// Check looks for problems, and fails if it finds one.
type Check struct {
	Node string
	// Without makes the check fail unless a host or zone may stop now. A host may also be named by the ID, the address or the announced
	// host name of one of its nodes.
	Without string
}

// Info shows the keys, slots and replicas of each master.
type Info struct{ Node string }

// Fix repairs what Check finds. Its dry run fails if there is something to repair.
type Fix struct {
	Node      string
	Misplaced string // one of MisplacedChoices; "" refuses to move misplaced keys, unless Options.Force is set
}

// Reshard migrates slots to one master. It asks for the fields that are empty.
type Reshard struct {
	Node  string
	From  []string // IDs of masters, or "all"
	To    string   // ID of a master
	Slots int      // how many
}

// DefaultThreshold is the Rebalance.Threshold of redis-cli.
const DefaultThreshold = 2

// Rebalance distributes the slots over the masters.
type Rebalance struct {
	Node      string
	Weights   []string // ID=WEIGHT; the other masters have the weight 1
	UseEmpty  bool     // masters without slots get some, too
	Threshold float64  // imbalance that is tolerated, in percent
	By        string   // what becomes equal: one of Measures; "" is slots
}

// Drain migrates all slots away from some masters.
type Drain struct {
	Node string
	IDs  []string
}

// AddNode adds an empty node.
type AddNode struct {
	Node     string
	New      string // HOST:PORT
	Replica  bool
	MasterID string // of a replica; "" chooses a master with the fewest replicas, if possible on another host or in another zone
}

// DelNode removes a node without slots.
type DelNode struct{ Node, ID string }

// Meet reunites the nodes of a cluster whose addresses have changed.
type Meet struct{ Nodes []string }

// Call sends a command to all nodes, and shows their replies.
type Call struct {
	Node                      string
	Command                   []string
	OnlyMasters, OnlyReplicas bool
}

// SetTimeout changes cluster-node-timeout of all nodes.
type SetTimeout struct {
	Node      string
	TimeoutMs int
}

// Backup saves an RDB file of each master, and nodes.json, in a directory that exists.
type Backup struct{ Node, Dir string }

// Import moves or copies keys into the cluster, or into the master of a Sentinel deployment. One of From, File, Master and Pool names the source.
type Import struct {
	Node string
	To   SentinelTarget

	From                           string // HOST:PORT of a server, or of any node of a cluster
	File                           string // RDB file, AOF or directory of a Backup
	Master                         string // name by which Sentinels know the server
	Sentinels                      string // their addresses, with commas
	SentinelUser, SentinelPassword string
	Pool                           PoolImport

	Dialer      client.Dialer // for the source
	AskPassword bool          // ask for its password

	Databases      []int  // nil for all
	DatabasesGiven bool   // Databases is the user's choice and not a default, which a pool refuses
	Pattern        string // only keys that match
	Copy           bool   // the source keeps its keys

	DropSearchIndexes bool // a source with search indexes is accepted
	AllowDifferences  bool // so is an AOF whose commands fail, or whose result is uncertain
}
