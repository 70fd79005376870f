// Package clustercmd holds the commands of Cluster. On a server that is no node of a cluster all of
// them reply that, so that client libraries that ask get an answer that they know.
//
// Handlers read the machine of package cluster at once (show.go, keys.go). Those that change it go on
// in a Task, which ends when the change is in force (change.go).
package clustercmd

import "kvorum/command"

// Specs returns the rows of the family.
func Specs() []*command.Spec {
	return []*command.Spec{clusterSpec, askingSpec, readonlySpec, readwriteSpec, slotsSpec, trimslotsSpec}
}

// inCluster returns a handler that replies an error unless the server is a node of a cluster.
func inCluster(handler command.Handler) command.Handler { return inClusterOr(0, handler) }

// inClusterOr is inCluster for a command that sessions with a flag may use on any server.
func inClusterOr(flag command.SessionFlags, handler command.Handler) command.Handler {
	return func(c *command.Ctx) {
		switch stray := isStray(c); {
		case stray && c.Sess.Flags&command.MasterLink == 0 && (c.Spec.Name == "reset" || c.Spec.Name == "replicate"):
			c.Err(errStrayFlush) // the loader logs it
			return
		case stray:
			c.W.OK()
			return
		}
		if !c.InCluster() && c.Sess.Flags&flag == 0 {
			c.Err(command.ErrNoCluster)
			return
		}
		handler(c)
	}
}

const errStrayFlush = "-ERR The server that wrote this AOF deleted all keys here, and they are loaded again"

// isStray reports whether a master's stream or an AOF has a subcommand of CLUSTER that was an order to another node, or to this one at
// another time. Valkey propagates any that has deleted keys, such as a FAILOVER TAKEOVER that ends an atomic import. Executed here, it
// would take the slots from the master with old data.
//
// COMPAT: cluster-stray: Valkey executes it.
func isStray(c *command.Ctx) bool {
	if !replayed(c) || c.Sess.Import != nil || c.Spec.Parent == nil {
		return false
	}
	switch c.Spec.Name {
	case "setslot", "syncslots", "flushslot":
		return false
	case "failover":
		return len(c.Args) != 5 || !c.Is(3, "replicaid")
	}
	return true
}

func asking(c *command.Ctx) {
	c.Sess.Flags |= command.AskedFor
	c.W.OK()
}

func readonly(c *command.Ctx) {
	c.Sess.Flags |= command.ReadsReplica
	c.W.OK()
}

func readwrite(c *command.Ctx) {
	c.Sess.Flags &^= command.ReadsReplica
	c.W.OK()
}

var clusterSpec = &command.Spec{
	Name: "cluster", Since: "3.0.0", Group: "cluster", Complexity: "Depends on subcommand.",
	Summary: "Looks at a cluster, and changes it.",
	Arity:   -2, Subs: subcommands,
}

var askingSpec = &command.Spec{
	Name: "asking", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
	Summary: "Says that the next command follows an ASK redirection.",
	Arity:   1, Flags: command.Fast, Categories: command.CatConnection,
	Handler: inCluster(asking),
}

var readonlySpec = &command.Spec{
	Name: "readonly", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
	Summary: "Lets the client read from a replica of a cluster.",
	Arity:   1, Flags: command.Fast | command.Loading | command.Stale, Categories: command.CatConnection,
	Handler: inClusterOr(command.TakesRedirect, readonly),
}

var readwriteSpec = &command.Spec{
	Name: "readwrite", Since: "3.0.0", Group: "cluster", Complexity: "O(1)",
	Summary: "Ends what READONLY began.",
	Arity:   1, Flags: command.Fast | command.Loading | command.Stale, Categories: command.CatConnection,
	Handler: inClusterOr(command.TakesRedirect, readwrite),
}
