package slotmove

import (
	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/machine"
)

// Output is one thing to do. All are begun without any state on disk: the cluster's machine saves who serves the slots.
type Output = machine.Output[Action]

// LinkID names a connection to the other node of a move.
type LinkID = machine.LinkID

// Inbound is set in the IDs of connections that another node has made.
const Inbound LinkID = 1 << 63

// Action is something that the machine can have done. All actions are below. Those with a Link end in the order in which
// the machine has made them, except for Bar, which holds at once.
type Action interface {
	on() LinkID
}

// LinkOf returns the connection that an action is about, 0 if it is about none.
func LinkOf(a Action) LinkID { return a.on() }

// Empty returns when the keys are deleted that earlier moves have left in slots, and this node knows who serves which slots
// (Knows of cluster.Machine) and is a master with data of its own, or when the move is over. Emptied follows.
type Empty struct {
	Link  LinkID
	Slots *Slots
}

// Hide hides slots from clients, and checks whether they have keys. Hidden follows.
type Hide struct {
	Link  LinkID
	Slots *Slots
}

// Show shows the keys of slots to clients. Shown follows.
type Show struct {
	Link  LinkID
	Slots *Slots
}

// Answer answers what the other node has asked last. Text begins with + or -, as replies do.
type Answer struct {
	Link LinkID
	Text string
}

// Bar says why the other node may not change keys here any more.
type Bar struct {
	Link   LinkID
	Reason string
}

// Settle returns when no earlier command of the other node runs any more. Settled follows.
type Settle struct{ Link LinkID }

// Secure returns when the AOF has everything so far on disk, and the replicas that follow have it, too. Without All it does
// only what clients wait for, too. Secured follows.
type Secure struct {
	Link LinkID
	All  bool
}

// HoldSlots lets requests for slots wait, and no others; nil: none wait.
type HoldSlots struct {
	Link  LinkID
	Slots *Slots
}

// Claim claims slots of the node Source, whose epoch is Epoch, for this node. After the time Until, which may have come while the
// process stood still, it does nothing. Claimed follows.
type Claim struct {
	Name   bus.ID // name of the move, for the Ledger
	Until  int64
	Link   LinkID
	Slots  *Slots
	Source bus.ID
	Epoch  uint64
}

// SaveClaim tries again to bring a claim to the disk. Claimed follows.
type SaveClaim struct{ Link LinkID }

// CheckOwner finds out who serves slots. OwnerChecked follows.
type CheckOwner struct {
	Link   LinkID
	Slots  *Slots
	Target bus.ID // node that may be down; zero: none
	Name   bus.ID // move whose source asks for the outcome; zero: none does
}

// Dial connects to a node and logs in. LinkUp or Broken follows, perhaps after LoggingIn.
type Dial struct {
	Link   LinkID
	Target bus.ID
}

// HangUp closes a connection at once, or gives up a Dial. Closed follows when all that was begun for the link has ended.
type HangUp struct{ Link LinkID }

// Establish asks the target whether it takes the slots. Established or Broken follows.
type Establish struct {
	Link  LinkID
	Slots *Slots
	Words []string
}

// Copy sends the keys of the next slots of a set, from the slot Next on, as they are at one moment, and before them all
// changes of the slots that were copied earlier. Copied or Broken follows.
type Copy struct {
	Link  LinkID
	Slots *Slots
	Next  int
}

// Follow sends the changes so far of the slots that were copied. If WithinMs is not 0 the target must accept each piece in
// this time. Followed or Broken follows.
type Follow struct {
	Link     LinkID
	WithinMs int64
}

// Ask sends a question to the target. Sent follows when it is on its way, then Answered or Broken.
type Ask struct {
	Link  LinkID
	Words []string
	// Grants is the move whose slots the question grants, else nil. The Ledger must have the grant first. If that fails, the
	// question is not sent, and Broken follows as if the target had refused.
	Grants *Job
}

// Inquire asks the target something on a connection of its own. Inquired follows.
type Inquire struct {
	Link   LinkID
	Target bus.ID
	Words  []string
}

// Cede gives slots to the node To, which serves them under an epoch. Known says that this node has learned from the bus
// that it does not serve them any more. Ceded follows when no command uses an older view.
type Cede struct {
	Link  LinkID
	Slots *Slots
	To    bus.ID
	Epoch uint64
	Known bool
}

// Reclaim claims the slots of this node under an epoch that is newer than the claim of a node that is down. Reclaimed
// follows.
type Reclaim struct{ Link LinkID }

// Forget says that nothing more will be done for a connection.
type Forget struct{ Link LinkID }

// Clean has the keys deleted that Pending does not protect, in slots that other nodes serve. Cleaned follows.
type Clean struct{}

// Notice is a line for the log.
type Notice struct {
	Level logx.Level
	Text  string
}

func (a Empty) on() LinkID      { return a.Link }
func (a Hide) on() LinkID       { return a.Link }
func (a Show) on() LinkID       { return a.Link }
func (a Answer) on() LinkID     { return a.Link }
func (a Bar) on() LinkID        { return a.Link }
func (a Settle) on() LinkID     { return a.Link }
func (a Secure) on() LinkID     { return a.Link }
func (a HoldSlots) on() LinkID  { return a.Link }
func (a Claim) on() LinkID      { return a.Link }
func (a SaveClaim) on() LinkID  { return a.Link }
func (a CheckOwner) on() LinkID { return a.Link }
func (a Dial) on() LinkID       { return a.Link }
func (a HangUp) on() LinkID     { return a.Link }
func (a Establish) on() LinkID  { return a.Link }
func (a Copy) on() LinkID       { return a.Link }
func (a Follow) on() LinkID     { return a.Link }
func (a Ask) on() LinkID        { return a.Link }
func (a Inquire) on() LinkID    { return a.Link }
func (a Cede) on() LinkID       { return a.Link }
func (a Reclaim) on() LinkID    { return a.Link }
func (a Forget) on() LinkID     { return a.Link }
func (Clean) on() LinkID        { return 0 }
func (Notice) on() LinkID       { return 0 }

// Event is something that has happened. All events are below.
type Event interface {
	about() LinkID // connection of the move that the event is about; 0: none
}

// Asked is a message of the other node, which waits for the Answer.
type Asked struct {
	Link LinkID
	Message
}

// LinkDown says that a connection has ended.
type LinkDown struct{ Link LinkID }

// Interrupted says that the server is about to change its role, or to keep its data as they are: no other node may change
// them.
type Interrupted struct{ Reason string }

// Emptied, Settled, Secured and Shown are the ends of actions.
type (
	Emptied struct{ Link LinkID }
	Settled struct{ Link LinkID }
	Secured struct{ Link LinkID }
	Shown   struct{ Link LinkID }
)

// LoggingIn, LinkUp, Established, Sent, Reclaimed and Closed tell how far actions are for a move from this node.
type (
	LoggingIn   struct{ Link LinkID }
	LinkUp      struct{ Link LinkID }
	Established struct{ Link LinkID }
	Sent        struct{ Link LinkID }
	Reclaimed   struct{ Link LinkID }
	Closed      struct{ Link LinkID }
)

// Broken says that the connection to a target is lost, that the target has refused something, or that this node cannot
// send what it should.
type Broken struct {
	Link    LinkID
	Reason  string
	Refused bool
}

// Copied is the end of Copy. Next is the first slot that may not have been copied.
type Copied struct {
	Link LinkID
	Next int
}

// Followed is the end of Follow. Stalled says that the target has not accepted everything in time.
type Followed struct {
	Link    LinkID
	Stalled bool
}

// Answered is the answer to an Ask.
type Answered struct {
	Link LinkID
	Text string
}

// Inquired is the answer to Inquire, "" if there is none.
type Inquired struct {
	Link LinkID
	Text string
}

// Ceded is the end of Cede. Reason says why the node could not give the slots away; "": it has.
type Ceded struct {
	Link   LinkID
	Reason string
}

// Hidden is the end of Hide. Used is the first slot that has keys, -1 if none has.
type Hidden struct {
	Link LinkID
	Used int
}

// Claimed is the end of Claim or SaveClaim.
type Claimed struct {
	Link   LinkID
	Epoch  uint64 // epoch of the claim
	Counts bool   // the slots belong to this node, although the disk may not have the claim
	Doubt  bool   // the node has ceased to be the master of its group, which may have taken the slots
	Own    *Slots // slots of the claim that belong to this node
	Reason string // why the slots are not claimed, or the claim is not on disk; "": it is
}

// OwnerChecked is the end of CheckOwner.
type OwnerChecked struct {
	Link       LinkID
	Owned      bool   // this node is a master and serves all the slots
	Known      bool   // this node has learned since its start who serves which slots
	Lost       bool   // this node serves none of the slots
	TargetDown bool   // the masters agree that the target is down, or this node does not know the target
	Epoch      uint64 // epoch of this node
	Doubt      bool   // this node cannot tell whether its group has taken the slots
}

// Cleaned says that the keys of failed moves are deleted, as Pending has named them.
type Cleaned struct{ Links []LinkID }

// EndedLink implements machine.Ending.
func (e LinkDown) EndedLink() machine.LinkID { return e.Link }

func (e Asked) about() LinkID        { return e.Link }
func (e LinkDown) about() LinkID     { return e.Link }
func (Interrupted) about() LinkID    { return 0 }
func (Cleaned) about() LinkID        { return 0 }
func (e Emptied) about() LinkID      { return e.Link }
func (e Settled) about() LinkID      { return e.Link }
func (e Secured) about() LinkID      { return e.Link }
func (e Shown) about() LinkID        { return e.Link }
func (e Hidden) about() LinkID       { return e.Link }
func (e Claimed) about() LinkID      { return e.Link }
func (e OwnerChecked) about() LinkID { return e.Link }
func (e LoggingIn) about() LinkID    { return e.Link }
func (e LinkUp) about() LinkID       { return e.Link }
func (e Established) about() LinkID  { return e.Link }
func (e Sent) about() LinkID         { return e.Link }
func (e Reclaimed) about() LinkID    { return e.Link }
func (e Closed) about() LinkID       { return e.Link }
func (e Broken) about() LinkID       { return e.Link }
func (e Copied) about() LinkID       { return e.Link }
func (e Followed) about() LinkID     { return e.Link }
func (e Answered) about() LinkID     { return e.Link }
func (e Inquired) about() LinkID     { return e.Link }
func (e Ceded) about() LinkID        { return e.Link }
