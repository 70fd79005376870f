// Package replcmd holds the commands of replication: those for operators, and those that servers
// send each other. Package repl decides what they do; handlers reach it through command.Host.
//
// Handlers run as the package command says.
package replcmd

import (
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/rules/repl"
)

// Specs returns the rows of the family.
func Specs() []*command.Spec {
	return []*command.Spec{failoverSpec, psyncSpec, replconfSpec, replicaofSpec, slaveofSpec, syncSpec, syncgroupSpec, waitSpec, waitaofSpec}
}

const (
	internal = command.Admin | command.NoScript | command.NoAsyncLoading | command.NoMulti
	errClean = "-ERR "
)

var syncSpec = &command.Spec{
	Name: "sync", Since: "1.0.0", Group: "server",
	Summary: "Requests a full resync and the replication stream, for legacy replicas.",
	Arity:   1, Flags: internal, Categories: command.CatAdmin,
	Handler: func(c *command.Ctx) { ask(c, command.StreamRequest{Old: true, ID: "?", Offset: -1}) },
}

var psyncSpec = &command.Spec{
	Name: "psync", Since: "2.8.0", Group: "server",
	Summary: "Requests a partial resync from a replication offset, or a full resync.",
	Arity:   -3, Flags: internal, Categories: command.CatAdmin,
	Args: []command.Arg{
		{Name: "replicationid", Type: "string"},
		{Name: "offset", Type: "integer"},
	},
	Handler: psync,
}

func psync(c *command.Ctx) {
	offset, ok := num.ParseInt64(c.Args[2])
	if !ok {
		if s := c.Sess; s.Peer != nil {
			p := repl.Peer{Info: repl.PeerInfo{Addr: s.Peer.RemoteAddr(), IP: s.Replica.IP, Port: s.Replica.Port}}
			c.Host.Server.Log("Replica " + p.Name() + " asks for synchronization but with a wrong offset")
		}
		c.Err(command.ErrNotInt)
		return
	}
	ask(c, command.StreamRequest{
		ID: string(c.Args[1]), Offset: offset,
		Failover: len(c.Args) > 3 && c.Is(3, "failover"),
	})
}

const errPending = "-ERR SYNC and PSYNC are invalid with pending output"

// pendingMax is how many bytes of output from earlier requests may still wait for the socket. The
// portable event loop may learn that the socket took bytes only after the peer has them.
const pendingMax = 4 << 10

// ask makes the client a replica. The answer to its request comes later.
func ask(c *command.Ctx, r command.StreamRequest) {
	s := c.Sess
	switch {
	case s.Flags&(command.Replica|command.Monitor) != 0, s.Peer == nil:
		return // the client is a replica already, or its connection shows MONITOR's lines
	case len(c.W.B) > 0 || s.Peer.PendingOut() > pendingMax:
		c.Err(errPending)
		return
	case s.Replica.Filtered && !s.Replica.EOF:
		c.Err("-ERR Filtered replica requires EOF capability")
		return
	case c.Host.Cluster != nil && !c.Host.Cluster.View().Shares && !c.Host.Group.On() && (!s.Replica.Observer || c.Host.Cluster.View().HasSlots()):
		// COMPAT: cluster-lost-data: a master that has lost its data must not empty its replicas. A backup needs a new
		// master from the first key that migrates to it.
		c.Err("-NOMASTERLINK Can't SYNC without a valid dataset")
		return
	}
	c.Host.Repl.AskStream(s, r)
}
