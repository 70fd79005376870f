// Package sharedcmd has the command SHARED, by which kvorum shared and the nodes of a deployment read and exchange shared users,
// settings and libraries. Package rules/shared says what an entry is; handlers reach the node's entries through command.Host.
//
// Handlers run as package command says. The arguments of PREPARE and MERGE, and the replies of PREPARE and DUMP, have secrets.
package sharedcmd

import (
	"errors"
	"math"

	"kvorum/acl"
	"kvorum/base/ascii"
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/shared"
)

// Specs returns the rows; each call returns the same ones.
func Specs() []*command.Spec { return []*command.Spec{sharedSpec} }

const (
	admin       = command.Admin | command.NoScript | command.NoMulti | command.Loading | command.Stale
	perEntry    = "O(N) where N is the size of all shared entries"
	errNoShared = "-ERR This server keeps no shared entries"
	// errRenamed begins as the reply of a server without the command, so that peers and tools leave this one alone.
	errRenamed    = "-ERR unknown command 'SHARED': it is disabled because rename-command hides ACL or CONFIG"
	errNotTrusted = "-NOPERM SHARED can create users, so it needs the permission for ACL SETUSER, or the rule +shared"
)

// COMPAT: shared-entries: SHARED is kvorum's own.
var sharedSpec = &command.Spec{
	Name: "shared", Since: "7.2.0", Group: "server", Complexity: "Depends on subcommand.",
	Summary: "A container for commands about the users, settings and libraries that a deployment shares.",
	Arity:   -2,
	Subs: []*command.Spec{
		{
			Name: "detach", Since: "7.2.0", Group: "server", Complexity: perEntry,
			Summary: "Forgets former masters and replicas, which then never get later changes of shared entries from this node.",
			Arity:   -2, Flags: admin, Handler: withHost(detach),
			Args: []command.Arg{{Name: "address", Type: "string", Optional: true, Multiple: true}},
		},
		{
			Name: "digest", Since: "7.2.0", Group: "server", Complexity: "O(1)",
			Summary: "Returns the ID and the digest of the shared entries, and the identity of this node.",
			Arity:   -2, Flags: admin, Heartbeat: true, Handler: withHost(digest),
			Args: []command.Arg{{Name: "node", Type: "string", Optional: true}},
		},
		{
			Name: "dump", Since: "7.2.0", Group: "server", Complexity: perEntry,
			Summary: "Returns all shared entries as one payload.",
			Arity:   2, Flags: admin, Handler: withHost(dump),
		},
		{
			Name: "help", Since: "7.2.0", Group: "server", Complexity: "O(1)",
			Summary: "Describes the subcommands of SHARED.",
			Arity:   2, Flags: command.Loading | command.Stale, Handler: command.HelpOfRows,
		},
		MergeSpec,
		prepareSpec,
		{
			Name: "reset", Since: "7.2.0", Group: "server", Complexity: perEntry,
			Summary: "Makes this node forget its shared entries, so that it can join another deployment.",
			Arity:   2, Flags: admin, Handler: withHost(reset),
		},
		{
			Name: "status", Since: "7.2.0", Group: "server", Complexity: perEntry,
			Summary: "Reports which shared entries are not in force on this node, and the state of its peers.",
			Arity:   -2, Flags: admin, Handler: withHost(status),
			Args: []command.Arg{{Name: "probe", Type: "pure-token", Token: "PROBE", Optional: true}},
		},
	},
}

// MergeSpec is the row of SHARED MERGE. Whoever may run it can create any user.
var MergeSpec = &command.Spec{
	Name: "merge", Since: "7.2.0", Group: "server", Complexity: perEntry,
	Summary: "Stores and applies those shared entries of a payload that are newer than this node's.",
	Arity:   -3, Flags: admin,
	Args: []command.Arg{
		{Name: "payload", Type: "string"},
		{Name: "source", Type: "oneof", Optional: true, Args: []command.Arg{
			{Name: "node-id", Type: "string", Token: "FROM"}, {Name: "follow", Type: "pure-token", Token: "FOLLOW"},
		}},
	},
	Handler: withHost(merge),
}

// withHost returns a handler that replies an error in an engine without a server around it.
func withHost(handler func(*command.Ctx, command.SharedHost)) command.Handler {
	return func(c *command.Ctx) {
		if c.Host == nil || c.Host.Shared == nil {
			c.Err(errNoShared)
			return
		}
		switch table := c.Host.Server.Table(); {
		case isHidden(table, "acl") || isHidden(table, "config"):
			c.Err(errRenamed)
		case !Trusts(table, c.Sess.User.Limits(), ascii.Lower(string(c.Args[1]))):
			c.Err(errNotTrusted)
		default:
			handler(c, c.Host.Shared)
		}
	}
}

// isHidden reports whether rename-command has taken a command's name away.
func isHidden(t *command.Table, name string) bool {
	spec := t.Lookup([]byte(name))
	return spec == nil || spec.Name != name
}

// Trusts reports whether a user whose rules allow a subcommand of SHARED was meant to have it. Rules such as +@all -acl -config are older than the
// command, and must not make their user an administrator. nil stands for rules that allow everything.
func Trusts(t *command.Table, r *acl.Rules, subcommand string) bool {
	return r == nil || r.Names("shared", subcommand) || r.Passes(t.Unrenamed().Lookup([]byte("acl")).Sub([]byte("setuser")).ID, nil)
}

func digest(c *command.Ctx, host command.SharedHost) {
	if len(c.Args) > 3 {
		c.Err(command.ErrSyntax)
		return
	}
	asker, known := "", "0" // how many of the node's peers have the ID of the asker
	if len(c.Args) == 3 {
		asker = string(c.Args[2])
	}
	s := host.Summary(asker)
	if s.Twin {
		known = "2"
	} else if s.Remembers {
		known = "1"
	}
	c.W.Map(7)
	writeSummary(c.W, s)
	writeStrings(c.W, "role", string(s.Role), "replid", s.ReplID, "known", known)
}

func writeSummary(w *resp.Writer, s shared.Summary) {
	writeStrings(w, "set", s.Set, "branch", s.Branch, "digest", s.Digest, "node", s.Node)
}

func writeStrings(w *resp.Writer, list ...string) {
	for _, s := range list {
		w.BulkString(s)
	}
}

func dump(c *command.Ctx, host command.SharedHost) {
	c.Sess.Task = func(w *resp.Writer) { w.BulkString(host.Set().Text()) }
}

func merge(c *command.Ctx, host command.SharedHost) {
	payload, from, follow := string(c.Args[2]), "", len(c.Args) == 4 && c.Is(3, "follow")
	if len(c.Args) == 5 && c.Is(3, "from") {
		from = string(c.Args[4])
	} else if len(c.Args) != 3 && !follow {
		c.Err(command.ErrSyntax)
		return
	}
	c.Sess.Task = func(w *resp.Writer) {
		set, err := shared.Parse(payload)
		if err != nil {
			w.Err("-ERR Invalid payload of shared entries: " + err.Error())
			return
		}
		replyOK(w, host.Merge(set, from, follow))
		w.WaitedNs = math.MaxInt64 // the wait for the disk delays no other client, and does not belong in the slow log
	}
}

func detach(c *command.Ctx, host command.SharedHost) {
	var addresses []string
	for _, arg := range c.Args[2:] {
		addresses = append(addresses, string(arg))
	}
	c.Sess.Task = func(w *resp.Writer) { replyOK(w, host.Detach(addresses)) }
}

func reset(c *command.Ctx, host command.SharedHost) {
	c.Sess.Task = func(w *resp.Writer) { replyOK(w, host.Reset()) }
}

func replyOK(w *resp.Writer, err error) {
	if err != nil {
		w.Err("-ERR " + err.Error())
		return
	}
	w.OK()
}

var relations = [...]string{shared.Former: "former", shared.Master: "master", shared.Replica: "replica", shared.Cluster: "cluster"}

func status(c *command.Ctx, host command.SharedHost) {
	probe := len(c.Args) == 3 && c.Is(2, "probe")
	if len(c.Args) > 2 && !probe {
		c.Err(command.ErrSyntax)
		return
	}
	c.Sess.Task = func(w *resp.Writer) {
		s := host.Status(probe)
		w.WaitedNs = math.MaxInt64 // the wait for peers does not belong in the slow log
		w.Map(12)
		writeSummary(w, s.Summary)
		w.BulkString("entries")
		w.Int(int64(s.Entries))
		writeStrings(w, "file", s.File, "unsaved", s.Unsaved)
		writeStrings(w, "masteruser", s.Login.User, "masterauth-sha256", s.Login.AuthHash, "requirepass-sha256", s.Login.OwnHash, "drift")
		w.Array(len(s.Drift))
		for _, d := range s.Drift {
			w.Map(3)
			writeStrings(w, "kind", string(d.Kind), "name", d.Name, "reason", d.Reason)
		}
		w.BulkString("peers")
		w.Array(len(s.Peers))
		for _, p := range s.Peers {
			state, reason := peerState(p)
			w.Map(5)
			writeStrings(w, "address", p.Address, "node", p.Node, "relation", relations[p.Relation], "state", state, "reason", reason)
		}
	}
}

func peerState(p shared.Peer) (state, reason string) {
	err := p.Err
	switch {
	case p.Separate:
		return "separate", ""
	case err == nil:
		return "ok", ""
	case errors.Is(err, shared.ErrUnsupported):
		return "unsupported", err.Error()
	case errors.Is(err, shared.ErrUnreachable):
		return "unreachable", err.Error()
	}
	return "failed", err.Error()
}
