package sentinel

import (
	"kvorum/resp"
	"kvorum/rules/crash"
	"kvorum/rules/machine"
)

// LinkID names a connection. A number is never used again.
type LinkID = machine.LinkID

// Event is something that has happened on a connection or to a name. All events are below.
type Event interface{ event() }

// LinkUp says that the connection that a Dial asked for is open.
type LinkUp struct {
	Link   LinkID
	Local  string // IP address of this side
	Remote string // IP address of the other side, to which a host name was resolved
}

// LinkDown says that a connection has ended, or could not be made. It does not follow a Hangup.
type LinkDown struct {
	Link    LinkID
	Reason  string
	Refused bool // the Dial has failed with ECONNREFUSED
}

// Probed is the result of a Probe.
type Probed struct {
	Probe
	Result crash.ProbeResult
}

// DeliveryChecked is the answer to a CheckDelivery.
type DeliveryChecked struct {
	Link LinkID
	crash.Delivery
}

// Received is a reply or a message that came through a connection. Replies come in the order of the
// requests. The event is a pointer, because thousands may come per second; it and the bytes of Value
// are borrowed until Step returns.
type Received struct {
	Link  LinkID
	Value resp.Value
}

// Resolved is the answer to a Lookup. IP is "" if the name has no address now.
type Resolved struct {
	Name string
	IP   string
}

// EndedLink implements machine.Ending.
func (e LinkDown) EndedLink() machine.LinkID { return e.Link }

func (LinkUp) event()          {}
func (LinkDown) event()        {}
func (*Received) event()       {}
func (Resolved) event()        {}
func (Probed) event()          {}
func (DeliveryChecked) event() {}
