// Package dialect describes how a pool of the proxy differs from the proxy's own behaviour, so that it can replace another program
// without its clients noticing. A [Dialect] is a table of rules, error texts and hooks; [Twemproxy], [Codis] and [Memcached] fill it.
//
// The proxy reads the field that concerns it, and never asks which dialect a pool has. A new difference is a new field, whose zero value
// is the proxy's own behaviour.
//
// Which server has a key is not part of a dialect: a pool keeps its dialect when its keys migrate to a cluster.
//
// The package must not know sessions or connections.
package dialect

import (
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
)

// Dialect is what the clients of a pool see. The zero value is the proxy's own dialect.
type Dialect struct {
	Protocol *Protocol // what clients and servers speak; nil for RESP
	Commands Commands  // applies to all pools of a proxy, so a pool whose dialect sets it must be the only one

	// InlineError, unless it is "", makes inline requests and empty lines bad requests, and is the reason.
	InlineError string
	SilentQuit  bool // QUIT has no reply

	// WrapMerge, unless it is nil, changes how the replies to the parts of a multi-key request become one. Such a request then counts as
	// split even if one server has all its keys.
	WrapMerge func(order.Merge) order.Merge
	// RetryByKey says that a multi-key request is sent again key by key, because keys that share a server may part while it waits.
	RetryByKey bool

	QuietCrossShard bool // the log does not warn of a request that names keys of several servers and goes to the first one
	BuiltInHashTag  bool // hash tags always count, so no error recommends the directive hash_tag

	ServerErrorPrefix string // begins the error for a request that its server has not answered
	// PoolPasswordError, unless it is "", is the reply to requests whose server rejects the password of the pool.
	PoolPasswordError string
}

// ServerError returns the error reply for a request that a server has not answered.
func (d *Dialect) ServerError(text string) []byte { return wire.Error(d.ServerErrorPrefix + text) }

// TooManyClients returns the reply to a client for which there is no file descriptor.
func (d *Dialect) TooManyClients() string {
	if d.Protocol != nil {
		return d.Protocol.TooManyClients
	}
	return "-ERR max number of clients reached\r\n"
}

// Protocol is a protocol other than RESP. Its connections have no handshake, its requests are never sent again, and its pools have
// neither a slow log nor latency histograms. Package proxy parses the requests; memcached's protocol is the only one that it knows.
type Protocol struct {
	NewCutter      func() order.Cutter       // returns what finds the ends of the replies on one backend connection
	Error          func(reply []byte) []byte // translates a result of wire.Error
	TooManyClients string

	// Probe is the line that an ejected server is sent instead of PING. The server is back when its reply begins with ProbeReply.
	Probe, ProbeReply string
	ProbeCommand      uint16 // order.Request.Command of Probe
}

// Commands says how a dialect changes the proxy's rules for commands.
type Commands struct {
	// Known has the changes for commands of the command table, by their names in lower case. A change includes the subcommands.
	Known map[string]Command
	// Extra has the commands that the command table lacks.
	Extra map[string]Command
	// RefuseBlocking, unless it is nil, returns the error for a blocking command that Known does not have.
	RefuseBlocking func(name string) string

	MissingKeyIsEmpty bool // a request that is too short to have its key goes to the server of the empty key
	FirstArgIsKey     bool // argument 1 is the key of a command that only the servers know, if they name none
}

// Command is the change of one command's rule. Zero fields change nothing.
type Command struct {
	Refusal    string  // error that every request gets
	Handler    Handler // serves the command instead of its rule
	FirstKey   int     // argument that decides the server
	MasterOnly bool    // the command counts as a write: no replica answers it
	AnyArity   bool    // the number of arguments is not checked before Refusal or Handler applies
}

// Handler names a function of package proxy that serves a command. The functions are there because they need the client's session.
type Handler uint8

// The handlers.
const (
	NoHandler Handler = iota
	CodisAuth
	CodisSelect
	CodisInfo // PING, INFO and SLOTSINFO, which may name a server
	CodisSlotsScan
	CodisSlotsMapping
)
