package sentinel

import (
	"kvorum/base/logx"
	"kvorum/rules/machine"
)

// Output is one thing to do.
type Output = machine.Output[Action]

// Action is something that the machine can have done. All actions are below.
type Action interface{ action() }

// Dial makes a connection. LinkUp or LinkDown follows.
type Dial struct {
	Link      LinkID
	Host      string // IP address or host name
	Port      int
	TimeoutMs int64
}

// Probe makes a TCP connection, without TLS, and closes it. Probed may follow.
type Probe struct {
	IP   string
	Port int
}

// CheckDelivery asks TCP about the requests of an open connection. DeliveryChecked follows, unless the connection ends.
type CheckDelivery struct{ Link LinkID }

// HangUp closes a connection, or gives up a Dial. No LinkDown follows.
type HangUp struct{ Link LinkID }

// Send sends a request through an open connection.
type Send struct {
	Link  LinkID
	Words []string
}

// Lookup resolves a host name. A Resolved follows.
type Lookup struct{ Name string }

// Script is a call of an operator's script.
type Script struct {
	Path string
	Args []string
}

// Notice is an event for operators. It becomes a line of the log, and a message on the channel
// that has the name Type unless the level is LevelDebug.
type Notice struct {
	Level logx.Level
	Type  string // such as "+sdown"
	Text  string // such as "master mymaster 127.0.0.1 6379"
	// LogOnly marks lines that are not an event of Sentinel's: Type is "" and nothing is published.
	LogOnly bool
}

// Exit ends the process with status 99, without any cleaning up, when earlier notices have been told: SENTINEL
// SIMULATE-FAILURE wants it.
type Exit struct{}

func (Dial) action()          {}
func (HangUp) action()        {}
func (Send) action()          {}
func (Lookup) action()        {}
func (Script) action()        {}
func (Notice) action()        {}
func (Exit) action()          {}
func (Probe) action()         {}
func (CheckDelivery) action() {}
