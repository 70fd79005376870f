package conncmd

import (
	"kvorum/command"
	"kvorum/pubsub"
)

var clientNoEvictSpec = &command.Spec{
	Name: "no-evict", Since: "7.0.0", Group: "connection", Complexity: "O(1)",
	Summary: "Exempts the connection from client eviction.",
	Arity:   3, Flags: command.Admin | command.NoScript | command.Loading | command.Stale, Categories: command.CatConnection,
	Args: []command.Arg{
		{Name: "enabled", Type: "oneof", Args: []command.Arg{
			{Name: "on", Type: "pure-token", Token: "ON"},
			{Name: "off", Type: "pure-token", Token: "OFF"},
		}},
	},
	Handler: clientNoEvict,
}

var clientNoTouchSpec = &command.Spec{
	Name: "no-touch", Since: "7.2.0", Group: "connection", Complexity: "O(1)",
	Summary: "Lets the connection's commands leave the access times of keys as they are.",
	Arity:   3, Flags: command.NoScript | command.Loading | command.Stale, Categories: command.CatConnection,
	Args: []command.Arg{
		{Name: "enabled", Type: "oneof", Args: []command.Arg{
			{Name: "on", Type: "pure-token", Token: "ON"},
			{Name: "off", Type: "pure-token", Token: "OFF"},
		}},
	},
	Handler: clientNoTouch,
}

var clientCapaSpec = &command.Spec{
	Name: "capa", Since: "8.0.0", OfValkey: true, Group: "connection", Complexity: "O(1)",
	Summary: "Declares what the client can handle, such as redirections from a replica to its master.",
	Arity:   -3, Flags: command.NoScript | command.Loading | command.Stale | command.AllowBusy, Categories: command.CatConnection,
	Args:    []command.Arg{{Name: "capability", Type: "string", Multiple: true}},
	Handler: clientCapa,
}

var clientImportSourceSpec = &command.Spec{
	Name: "import-source", Since: "8.1.0", OfValkey: true, Group: "connection", Complexity: "O(1)",
	Summary: "Marks the connection as the source of an import, for which expired keys exist.",
	Arity:   3, Flags: command.NoScript | command.Loading | command.Stale, Categories: command.CatConnection,
	Args: []command.Arg{
		{Name: "enabled", Type: "oneof", Args: []command.Arg{
			{Name: "on", Type: "pure-token", Token: "ON"},
			{Name: "off", Type: "pure-token", Token: "OFF"},
		}},
	},
	Handler: clientImportSource,
}

func clientImportSource(c *command.Ctx) {
	if !c.ImportMode && !c.Is(2, "off") {
		c.Err("-ERR Server is not in import mode")
		return
	}
	switchFlag(c, command.ImportSource)
}

// clientCapa skips capabilities that it does not know: clients send the same ones to servers of all versions.
//
// COMPAT: capa-origin: the reply to the capability of kvorum's proxy is its first notice.
func clientCapa(c *command.Ctx) {
	origin := false
	for i := 2; i < len(c.Args); i++ {
		if c.Is(i, "redirect") {
			c.Sess.Flags |= command.TakesRedirect
		}
		origin = origin || c.Is(i, pubsub.OriginCapability)
	}
	switch {
	case !origin:
		c.W.OK()
	case c.Sess.Proto != 2 || c.Sess.Flags&command.Subscribed != 0 || c.Sess.Subscriber() == nil:
		c.Err("-ERR the capability origin needs a RESP2 connection without subscriptions")
	default:
		c.W.Raw(c.Bus.MakeOrigin(c.Sess.Sub))
	}
}

func clientNoEvict(c *command.Ctx) { switchFlag(c, command.NoEvict) }

func clientNoTouch(c *command.Ctx) { switchFlag(c, command.NoTouch) }

// switchFlag turns a flag of the session on or off, as argument 2 says.
func switchFlag(c *command.Ctx, flag command.SessionFlags) {
	switch {
	case c.Is(2, "on"):
		c.Sess.Flags |= flag
	case c.Is(2, "off"):
		c.Sess.Flags &^= flag
	default:
		c.Err(command.ErrSyntax)
		return
	}
	c.W.OK()
}
