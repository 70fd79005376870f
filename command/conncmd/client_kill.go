package conncmd

import (
	"kvorum/command"
	"kvorum/resp"
)

var clientKillSpec = &command.Spec{
	Name: "kill", Since: "2.4.0", Group: "connection", Complexity: "O(N) where N is the number of client connections",
	Summary: "Closes the connection of an address, or all connections that pass filters.",
	Arity:   -3, Flags: command.Admin | command.NoScript | command.Loading | command.Stale, Categories: command.CatConnection,
	History: []command.Change{
		{Since: "2.8.12", Text: "Added new filter format."},
		{Since: "2.8.12", Text: "`ID` option."},
		{Since: "3.2.0", Text: "Added `master` type in for `TYPE` option."},
		{Since: "5.0.0", Text: "Replaced `slave` `TYPE` with `replica`. `slave` still supported for backward compatibility."},
		{Since: "6.2.0", Text: "`LADDR` option."},
		{Since: "8.0.0", Text: "`MAXAGE` option."},
		primaryHistory,
		{Since: "8.1.0", Text: "`ID` option accepts multiple IDs."},
		newerFilterHistory,
	},
	Args: []command.Arg{
		{Name: "filter", Type: "oneof", Args: []command.Arg{
			{Name: "old-format", Type: "string", Display: "ip:port", DeprecatedSince: "2.8.12"},
			{Name: "new-format", Type: "oneof", Multiple: true, Args: append([]command.Arg{
				{Name: "client-id", Type: "integer", Token: "ID", Since: "2.8.12", Optional: true, Multiple: true},
				{Name: "client-type", Type: "oneof", Token: "TYPE", Since: "2.8.12", Optional: true, Args: []command.Arg{
					{Name: "normal", Type: "pure-token", Token: "NORMAL"},
					{Name: "master", Type: "pure-token", Token: "MASTER", Since: "3.2.0"},
					{Name: "primary", Type: "pure-token", Token: "PRIMARY", Since: "8.0.0"},
					{Name: "slave", Type: "pure-token", Token: "SLAVE"},
					{Name: "replica", Type: "pure-token", Token: "REPLICA", Since: "5.0.0"},
					{Name: "pubsub", Type: "pure-token", Token: "PUBSUB"},
				}},
				{Name: "username", Type: "string", Token: "USER", Optional: true},
				{Name: "addr", Type: "string", Display: "ip:port", Token: "ADDR", Optional: true},
				{Name: "laddr", Type: "string", Display: "ip:port", Token: "LADDR", Since: "6.2.0", Optional: true},
				{Name: "skipme", Type: "oneof", Token: "SKIPME", Optional: true, Args: words("yes", "no")},
				{Name: "maxage", Type: "integer", Token: "MAXAGE", Since: "8.0.0", Optional: true},
			}, newerFilters("normal", "master", "primary", "slave", "replica", "pubsub")...)},
		}},
	},
	Handler: clientKill, ExclusiveInTxn: true,
}

func clientKill(c *command.Ctx) {
	f, old := clientFilter{skipMe: true}, len(c.Args) == 3
	if old {
		addr := string(c.Args[2])
		f = clientFilter{tests: []clientTest{{match: func(s *command.Session) bool { return s.Peer != nil && s.Peer.RemoteAddr() == addr }}}}
	} else if !f.parseAll(c) {
		return
	}
	host, me := c.Host, c.Sess
	eachVictim := victimsOf(c, &f)
	if me.IsSentinel() {
		host.Clients.NoteSentinelKill()
	}
	c.Sess.Task = func(w *resp.Writer) {
		killed := 0
		eachVictim(func(s *command.Session) {
			killed++
			if s == me {
				s.Flags |= command.CloseAfterReply // a client that kills itself still gets its reply
				return
			}
			host.Clients.CloseClient(s)
		})
		switch {
		case !old:
			w.Int(int64(killed))
		case killed == 0:
			w.Err("-ERR No such client")
		default:
			w.OK()
		}
	}
}

// victimsOf returns the function by which the Task visits the clients that pass a filter. In a transaction they use no data from now on,
// because the Task runs only when all its commands have. That of a replica or an AOF never runs.
func victimsOf(c *command.Ctx, f *clientFilter) (each func(visit func(*command.Session))) {
	clients, me := c.Host.Clients, c.Sess
	matches := func(s *command.Session) bool { return f.passes(s, me) }
	if me.Flags&(command.InExec|command.Replica|command.Internal) == command.InExec {
		return clients.FenceClients(me, matches)
	}
	return func(visit func(*command.Session)) {
		clients.EachClient(func(s *command.Session) {
			if matches(s) {
				visit(s)
			}
		})
	}
}
