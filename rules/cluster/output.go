package cluster

import (
	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/crash"
	"kvorum/rules/machine"
)

// Output is one thing to do.
type Output = machine.Output[Action]

// Action is something that the machine can have done. All actions are below.
type Action interface{ action() }

// Dial makes a connection. LinkUp or LinkDown follows.
type Dial struct {
	Link LinkID
	IP   string // or a host name
	Port int
}

// HangUp closes a connection, or gives up a Dial. No LinkDown follows.
type HangUp struct{ Link LinkID }

// Send sends a packet, which nobody changes unless it is passed to Recycle.
type Send struct {
	Link   LinkID
	Packet []byte
}

// CheckDelivery asks TCP about the packets of a connection to a node, which may be closed or 0. DeliveryChecked follows.
type CheckDelivery struct {
	Node bus.ID
	Link LinkID
}

// Probe makes a TCP connection to a node, without TLS, and closes it. Probed may follow.
type Probe struct {
	Node bus.ID
	IP   string
	Port int
}

// Show has commands use the present View.
type Show struct{}

// Lease says until when clients may use the slots that the View gives to this node. This must hold also if the process
// stands still meanwhile, and so cannot be told to stop. A View without own slots needs no lease.
type Lease struct{ Until int64 }

// DataAction changes the data of this server, or who may change them.
type DataAction struct {
	Kind ActionKind
	IP   string // FollowMaster: address of the master
	Port int
	Same bool      // FollowMaster: this node already has the data of the master's shard
	Node bus.ID    // FollowMaster: the master. DismissNode: the node that the cluster has forgotten
	Ms   int64     // PauseWrites: for how long at most
	Site SiteState // ChangeSite
	// Flushes is for LeaveGroup: Flush follows.
	Flushes bool
	// Planned is for LeadGroup: the master has paused its writes for this failover.
	Planned bool
	// Slots are those of DeleteLost: other nodes have claimed them. Nobody changes the set.
	Slots *slot.Set
}

func (Dial) action()          {}
func (HangUp) action()        {}
func (Send) action()          {}
func (CheckDelivery) action() {}
func (Probe) action()         {}
func (Show) action()          {}
func (Lease) action()         {}
func (DataAction) action()    {}
func (Message) action()       {}
func (Notice) action()        {}

// pending is what the machine wants to have done and nobody has taken yet.
type pending struct {
	save     bool // Lines has changed
	seal     bool // no packet may leave before the present Lines are on disk
	links    []Output
	data     []DataAction
	messages []Message
	notices  []Notice
}

// Take returns what is to be done since the last call of Take. The slice is valid until the next call of a method.
// Commands learn of a new master only when it takes writes, and the data of lost slots go only when no command uses
// them.
func (m *Machine) Take() []Output {
	p, outs := &m.out, m.taken[:0]
	if p.save {
		m.version++
		m.savedAt = m.now
	}
	if until := m.leaseForCommands(); until != m.lease.reported || p.seal {
		m.lease.reported = until
		outs = append(outs, Output{Do: Lease{until}, Seals: p.seal})
	}
	outs = append(outs, p.links...)
	first := 0
	for first < len(p.data) && p.data[first].precedesView() {
		outs = append(outs, Output{Do: p.data[first]})
		first++
	}
	if m.dirty {
		m.dirty = false
		outs = append(outs, Output{Do: Show{}})
	}
	for _, a := range p.data[first:] {
		outs = append(outs, Output{Do: a})
	}
	for _, msg := range p.messages {
		outs = append(outs, Output{Do: msg})
	}
	for _, n := range p.notices {
		outs = append(outs, Output{Do: n})
	}
	clear(p.links)
	m.out = pending{links: p.links[:0], data: p.data[:0], messages: p.messages[:0], notices: p.notices[:0]}
	m.taken = outs
	return outs
}

// precedesView reports whether commands may use the new View only after the action. A master must have its group before it takes writes.
func (a *DataAction) precedesView() bool {
	return a.Kind == BecomeMaster || (a.Kind == ChangeSite && a.Site.Role == bus.SiteActive)
}

// ActionKind is the kind of a DataAction.
type ActionKind uint8

// The kinds of actions.
const (
	FollowMaster ActionKind = iota // become a replica, or follow another master
	BecomeMaster
	PauseWrites // until ResumeWrites: clients cannot change data
	ResumeWrites
	DeleteLost  // delete the keys of lost slots that their new owners have
	Flush       // delete all data
	LeadGroup   // hold an election in the group of min-sync-replicas
	LeaveGroup  // leave this group, and be the master of a new one
	DismissNode // remove a node from this group, if it is a member
	ChangeSite  // put another SiteState in force
)

// Message is a message for the subscribers of a channel.
type Message struct {
	Sharded       bool
	Channel, Text []byte
}

// Notice is a line for the log.
type Notice struct {
	Level logx.Level
	Text  string
}

// Event is something that has happened: LinkUp, LinkDown, Accepted, DeliveryChecked, Probed or *Received.
type Event interface{ event() }

// LinkUp says that a Dial has succeeded. Local and Remote are IP addresses.
type LinkUp struct {
	Link          LinkID
	Local, Remote string
}

// LinkDown says that a connection has ended, or that a Dial has failed.
type LinkDown struct {
	Link    LinkID
	Reason  string
	Refused bool // the Dial has failed with ECONNREFUSED
}

// Accepted says that another node has made a connection.
type Accepted struct {
	Link          LinkID
	Local, Remote string
}

// DeliveryChecked is the answer to a CheckDelivery.
type DeliveryChecked struct {
	Node bus.ID
	crash.Delivery
}

// Probed is the result of a Probe.
type Probed struct {
	Node   bus.ID
	Result crash.ProbeResult
}

// Received is a packet that a connection has delivered.
type Received struct {
	Link   LinkID
	Packet []byte
}

// EndedLink implements machine.Ending.
func (e LinkDown) EndedLink() machine.LinkID { return e.Link }

func (LinkUp) event()          {}
func (LinkDown) event()        {}
func (Accepted) event()        {}
func (*Received) event()       {}
func (DeliveryChecked) event() {}
func (Probed) event()          {}
