package handover

import (
	"fmt"

	"kvorum/rules/machine"
)

// LinkID names a connection to another server.
type LinkID = machine.LinkID

// View is what the machine must see of the server.
type View struct {
	IsReplica   bool       // the server is the replica of another one by now
	FailingOver bool       // a coordinated failover is under way
	HasReplicas bool       // at least one replica is connected
	InStep      bool       // there are replicas, and all of them have the whole stream
	Sentinels   []Sentinel // Sentinels that watch this server and are alive
	Shard       Shard      // other nodes of the shard, if the server is a node of a cluster
}

// Shard is what a master of a cluster knows of its shard.
type Shard struct {
	Replicas []string // addresses of the replicas that could take over, the best one first
	Joining  bool     // a node that works has not said yet that it follows this master, as right after a failover
	HasSlots bool     // the cluster has not given the slots of this node to another one yet
}

// Action is something that the machine can have done. All actions are below.
type Action interface{ action() }

// Connect connects to a server and logs in. Connected or Broken follows.
type Connect struct {
	Link    LinkID
	Address string
}

// Ask sends a request. Replied or Broken follows.
type Ask struct {
	Link  LinkID
	Words []string
}

// HangUp closes a connection, if there is one.
type HangUp struct{ Link LinkID }

// Failover begins a coordinated failover to any replica. Replied or Broken follows.
type Failover struct{}

// Pause lets writes wait until Resume. Replied follows.
type Pause struct{}

// Resume lets writes go on.
type Resume struct{}

// Follow makes the server a replica of another one.
type Follow struct {
	Host string
	Port int
}

// Log writes a line into the log.
type Log struct{ Text string }

// Done says that the handover is over. Reason says why it has failed, "" if it has not.
type Done struct{ Reason string }

func (Connect) action()  {}
func (Ask) action()      {}
func (HangUp) action()   {}
func (Failover) action() {}
func (Pause) action()    {}
func (Resume) action()   {}
func (Follow) action()   {}
func (Log) action()      {}
func (Done) action()     {}

// Event is something that has happened: Connected, Replied, Broken or Stopped.
type Event interface{ event() }

// Connected is the end of Connect.
type Connected struct {
	Link   LinkID
	Ours   bool // the server at the other end is one of kvorum's
	Itself bool // the server at the other end is the one that hands over
}

// Replied is the reply to a request, or the end of Failover or Pause. Host, Port and Address are set if the reply names a
// server.
type Replied struct {
	Text    string
	IsError bool
	Host    string
	Port    int
	Address string // where the named server takes connections
}

// Broken says that a request could not be sent, or that there is no reply.
type Broken struct {
	Reason  string
	Refused bool // Connect has failed with ECONNREFUSED
}

// Stopped says that the time for the handover is over, or that nobody wants it any more.
type Stopped struct{}

func (Connected) event() {}
func (Replied) event()   {}
func (Broken) event()    {}
func (Stopped) event()   {}

// Sentinel is what a Sentinel has said last about the master that hands over.
type Sentinel struct {
	Address     string // where the Sentinel takes connections
	IP          string // IP address of the Sentinel, for messages
	Port        int
	Master      string // name of the master
	MasterHost  string // server that the Sentinel holds for the master
	MasterPort  int
	ConfigEpoch uint64 // number of the failover that made this server the master
}

// String returns how messages name the Sentinel.
func (s *Sentinel) String() string { return fmt.Sprintf("%s:%d", s.IP, s.Port) }
