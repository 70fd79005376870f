package replcmd

import (
	"math"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/quorum"
	"kvorum/rules/repl"
)

const groupOrder = operators | command.NoMulti

// COMPAT: min-sync-replicas: SYNCGROUP, and the options GROUP, HAVE, MEMBER and SAFE of REPLCONF, are kvorum's own.
var syncgroupSpec = &command.Spec{
	Name: "syncgroup", Since: "7.2.0", Group: "server", Complexity: "Depends on subcommand.",
	Summary: "A container for commands about the group of a server with min-sync-replicas.",
	Arity:   -2,
	Subs: []*command.Spec{
		{
			Name: "forget", Since: "7.2.0", Group: "server", Complexity: "O(1)",
			Summary: "Removes a permanently lost member from the group of this master.",
			Arity:   3, Flags: groupOrder, Categories: command.CatAdmin,
			Args: []command.Arg{{Name: "id-or-address", Type: "string"}},
			Handler: func(c *command.Ctx) {
				member := string(c.Args[2])
				orderGroup(c, "The member is not removed: ", func(g command.GroupHost) string { return g.Forget(member) })
			},
		},
		{
			Name: "leave", Since: "7.2.0", Group: "server", Complexity: "O(1)",
			Summary: "Makes the server forget its group, so that it can join another one.",
			Arity:   2, Flags: groupOrder, Categories: command.CatAdmin,
			Handler: func(c *command.Ctx) { orderGroup(c, "The server stays in its group: ", command.GroupHost.Leave) },
		},
		{
			Name: "salvage", Since: "7.2.0", Group: "server", Complexity: "O(1)",
			Summary: "Reports what is lost if the group continues with the remaining members, or makes it continue.",
			Arity:   -2, Flags: groupOrder, Categories: command.CatAdmin,
			Args:    []command.Arg{{Name: "accept-loss", Type: "pure-token", Token: "ACCEPT-LOSS", Optional: true}},
			Handler: salvage,
		},
		{
			Name: "help", Since: "7.2.0", Group: "server", Complexity: "O(1)",
			Summary: "Tells about the subcommands.",
			Arity:   2, Flags: command.Loading | command.Stale, Handler: command.HelpOfRows,
		},
	},
}

func salvage(c *command.Ctx) {
	accepted := len(c.Args) == 3 && c.Is(2, "accept-loss")
	if len(c.Args) > 2 && !accepted {
		c.Err(command.ErrSyntax)
		return
	}
	orderGroup(c, "Nothing is salvaged yet: ", func(g command.GroupHost) string { return g.Salvage(accepted) })
}

// orderGroup gives the group an order, and replies. failure stands before the reason why the order was not carried out.
func orderGroup(c *command.Ctx, failure string, order func(command.GroupHost) (reason string)) {
	g := c.Host.Group
	if !g.On() {
		c.Err("-ERR This server belongs to no group: min-sync-replicas is 0")
		return
	}
	c.Sess.Task = waiting(func(w *resp.Writer) {
		if reason := order(g); reason != "" {
			w.Err(errClean + failure + reason)
			return
		}
		w.OK()
	})
}

// waiting returns a task that only waits for other servers. Its time does not count, so it is not in the slow log.
func waiting(task command.Task) command.Task {
	return func(w *resp.Writer) {
		task(w)
		w.WaitedNs = math.MaxInt64
	}
}

// memberRequest handles the forms of REPLCONF by which the members of a group talk, and reports whether the request is one.
func memberRequest(c *command.Ctx) bool {
	if c.Sess.Peer == nil {
		return false
	}
	switch g, s := c.Host.Group, c.Sess; {
	case len(c.Args) == 5 && c.Is(1, "have") && s.Flags&command.Replica != 0: // there is no reply
		offset, ok := num.ParseInt64(c.Args[2])
		if epoch, isNumber := num.ParseInt64(c.Args[4]); ok && isNumber && !s.Replica.Observer {
			if !s.Replica.IsMember {
				s.Replica.IsMember = true
				c.Host.Repl.ReplicaIsMember(s, string(c.Args[3]))
			}
			g.Have(c.Args[3], uint64(epoch), offset)
		}
	case len(c.Args) == 5 && c.Is(1, "safe") && c.Is(3, "history"):
		offset, ok := c.Int(2)
		if replID := string(c.Args[4]); ok {
			s.Task = waiting(func(w *resp.Writer) {
				switch committed, busy := g.IsCommitted(replID, offset); {
				case committed:
					w.Int(1)
				case busy:
					w.Int(quorum.StillExecuting)
				default:
					w.Int(0)
				}
			})
		}
	case len(c.Args) == 3 && c.Is(1, "member"): // the request matters only to a server at maxclients, where the frontend answers it
		c.W.OK()
	case len(c.Args) == 3 && c.Is(1, "group"):
		request := append([]byte(nil), c.Args[2]...)
		from, _ := (&repl.Peer{Info: repl.PeerInfo{Addr: s.Peer.RemoteAddr()}}).Address()
		s.Task = waiting(func(w *resp.Writer) {
			if answer, refusal := g.Exchange(request, from); refusal != "" {
				w.Err(refusal)
			} else {
				w.BulkString(answer)
			}
		})
	default:
		return false
	}
	return true
}
