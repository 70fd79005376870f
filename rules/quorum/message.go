package quorum

import (
	"cmp"
	"encoding/json"
)

// Kind says what a request is for.
type Kind string

// The kinds of requests.
const (
	Poll     Kind = "poll"     // a server asks its master for the term and the group
	PreVote  Kind = "survey"   // a server asks how another one stands, which changes nothing there
	Prepare  Kind = "fence"    // a candidate asks for a promise
	TakeOver Kind = "takeover" // a master asks a replica to hold an election
	Store    Kind = "store"    // a master gives a witness the present version of its group
)

// Standing says what a server does.
type Standing string

// The standings.
const (
	Off     Standing = "off"     // the server has no min-sync-replicas
	Idle    Standing = "idle"    // the server hears no master
	Follows Standing = "follows" // the server hears the master of its Term
	Elects  Standing = "elects"  // the server is a candidate, and has asked for promises
	Leads   Standing = "leads"   // the server is the master of its Term

	Witnesses Standing = "witness" // in an answer: the server is a witness
)

// Message is a request or an answer. Each one tells all about its sender.
type Message struct {
	Kind     Kind     `json:"kind,omitempty"` // "" in answers
	ID       string   `json:"id,omitempty"`
	Run      string   `json:"run,omitempty"` // random name of this start of the sender
	At       Address  `json:"at"`            // address of the sender
	You      Address  `json:"you"`           // in requests: address at which the sender has reached the receiver
	Standing Standing `json:"standing"`
	Master   Address  `json:"master"` // whom the sender follows
	Promise  Epoch    `json:"promise"`
	Term     Term     `json:"term"`
	Group    Group    `json:"group"`
	// Data describes the data of the sender: the newest epoch that they have reached, their replication ID, and in Start their end.
	Data        Term  `json:"data"`
	Complete    bool  `json:"complete,omitempty"` // the sender has all that it has ever confirmed
	Intact      bool  `json:"intact,omitempty"`   // the sender lacks at most what it had not fsynced: see intact.go
	Unsynced    int64 `json:"unsynced,omitempty"` // see unsyncedBytes; 0 from versions that do not send it
	LeaseLeftMs int64 `json:"leaseLeft,omitempty"`
	Empty       bool  `json:"empty,omitempty"` // the data have reached no epoch, and have no keys

	Restores          bool              `json:"restores,omitempty"`  // the data of the sender are a backup, which is to replace those of all members
	Node              string            `json:"node,omitempty"`      // ID of the sender in its cluster
	Left              Departure         `json:"left,omitzero"`       // last group that the sender has left
	NoAckReason       string            `json:"hindrance,omitempty"` // of a replica: why it acknowledges nothing
	ApplyFailed       bool              `json:"unable,omitempty"`    // see View
	K                 int               `json:"k,omitempty"`         // min-sync-replicas of the sender; 0 from versions that do not tell it
	Unsaved           string            `json:"unsaved,omitempty"`   // why the sender cannot save its state, and so promises nothing
	Alters            string            `json:"alters,omitempty"`    // see Config
	Unreached         map[string]string `json:"unreached,omitempty"` // why members do not answer the sender, by their IDs
	FailoverReadiness FailoverReadiness `json:"outlook,omitzero"`    // of a master, and as a replica has last heard it

	ReplIDs []string `json:"histories,omitempty"` // in a probe that finds another server at a member's address: earlier replication IDs of the group

	NamesWitness bool `json:"namesWitness,omitempty"` // the sender has min-sync-witness
	Stopping     bool `json:"stopping,omitempty"`     // the sender is shutting down, and its group has a witness

	Waits bool `json:"waits,omitempty"` // in a Poll: the answer may wait for a change
	Again bool `json:"again,omitempty"` // in a Poll: the sender has found the master of its Term at this address
	Twin  bool `json:"twin,omitempty"`  // in an answer: another server has the ID of the one that has asked
}

// Text returns the message as it is sent.
func (msg *Message) Text() string {
	text, _ := json.Marshal(msg) // strings and numbers always have a text
	return string(text)
}

// ParseMessage reads what Text has returned.
func ParseMessage(text []byte) (msg Message, err error) {
	if err := json.Unmarshal(text, &msg); err != nil {
		return msg, err
	}
	return msg, msg.Group.check()
}

// mayVote reports whether the sender would count as a complete answer in an election.
func (msg *Message) mayVote() bool { return msg.Complete && msg.Unsaved == "" }

// compareData orders two values of Message.Data as cmp.Compare does: the newer data are greater.
func compareData(a, b *Term) int {
	whole := 0
	if a.Whole != b.Whole {
		whole = 1
		if b.Whole {
			whole = -1
		}
	}
	return cmp.Or(a.Epoch.compare(b.Epoch), whole, cmp.Compare(a.Start, b.Start))
}

// message returns what this server says about itself.
func (m *Machine) message(kind Kind) Message {
	msg := Message{Kind: kind, Run: m.run, Standing: m.standing(), Data: Term{ReplID: m.view.ReplID, Start: m.view.End}, Left: m.state.Left, Node: m.view.Node}
	if !m.on() {
		return msg
	}
	s := &m.state
	msg.ID, msg.At, msg.Master = s.ID, m.cfg.At, m.following.master
	msg.Promise, msg.Term, msg.Group = s.Promise, s.Term, s.Group
	msg.Data.Epoch, msg.Data.Whole = m.data.reached.Epoch, m.data.reached.Whole
	msg.Complete, msg.LeaseLeftMs, msg.Restores = m.data.complete, m.leaseLeft(), m.restored
	msg.NamesWitness, msg.Stopping = m.cfg.Witness != Address{}, m.stopping.On && s.Group.HasWitness()
	msg.Intact, msg.Unsynced = m.data.intact.holds, m.unsyncedBytes()
	msg.Empty = m.view.Empty && msg.Data.Epoch == Epoch{}
	msg.Unsaved, msg.Alters, msg.ApplyFailed, msg.K = m.failed, m.cfg.Alters, m.view.ApplyFailed, m.cfg.K
	msg.NoAckReason, msg.Unreached, msg.FailoverReadiness = m.noAckReason(), m.unreached(), m.readiness()
	return msg
}

// standing returns what this server does.
func (m *Machine) standing() Standing {
	switch {
	case !m.on():
		return Off
	case m.leading != nil:
		return Leads
	case m.campaign != nil && m.campaign.stage != preVoting:
		return Elects
	case m.following.joined && m.hearsMaster():
		return Follows
	}
	return Idle
}
