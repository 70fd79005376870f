package aclcmd

import (
	"errors"
	"slices"

	"kvorum/acl"
	"kvorum/command"
	"kvorum/pubsub"
	"kvorum/resp"
)

var setuserSpec = &command.Spec{
	Name: "setuser", Since: "6.0.0", Group: "server", Complexity: "O(N). Where N is the number of rules provided.",
	Summary: "Adds a user, or changes the rules of one.",
	Arity:   -3, Flags: admin,
	Tips: []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
	History: []command.Change{
		{Since: "6.2.0", Text: "Added Pub/Sub channel patterns."},
		{Since: "7.0.0", Text: "Added selectors and key based permissions."},
	},
	Args: []command.Arg{
		{Name: "username", Type: "string"},
		{Name: "rule", Type: "string", Optional: true, Multiple: true},
	},
	Handler: setuser,
}

var deluserSpec = &command.Spec{
	Name: "deluser", Since: "6.0.0", Group: "server", Complexity: "O(1) amortized time considering the typical user.",
	Summary: "Removes users and closes their connections.",
	Arity:   -3, Flags: admin,
	Tips:    []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
	Args:    []command.Arg{{Name: "username", Type: "string", Multiple: true}},
	Handler: deluser,
}

const (
	errUserName    = "-ERR Usernames can't contain spaces or null characters"
	errKeepDefault = "-ERR The 'default' user cannot be removed"
)

func setuser(c *command.Ctx) {
	name := string(c.Args[2])
	if !acl.ValidName(name) {
		c.Err(errUserName)
		return
	}
	set := c.Users.Set
	if c.CompatibleWith != 0 {
		set = c.Users.SetForRedis
	}
	_, narrowed, err := set(name, words(c.Args[3:]))
	switch {
	case errors.Is(err, acl.ErrDatabases):
		const came = 901
		c.Err(command.ErrNewer("A rule by database", "Valkey", came, c.CompatibleWith))
	case err != nil:
		c.Err("-ERR " + err.Error())
	case narrowed && c.Bus.Count(pubsub.Channel)+c.Bus.Count(pubsub.Pattern)+c.Bus.Count(pubsub.Shard) > 0:
		c.Sess.Task = endSessions(c, (*resp.Writer).OK)
	default:
		c.W.OK()
	}
}

func deluser(c *command.Ctx) {
	names := words(c.Args[2:])
	for _, name := range names {
		if name == acl.DefaultName {
			c.Err(errKeepDefault)
			return
		}
	}
	gone := c.Users.Delete(names)
	if !slices.ContainsFunc(gone, (*acl.User).HasSessions) { // no need to visit all clients on all event loops
		c.W.Int(int64(len(gone)))
		return
	}
	c.Sess.Task = endSessions(c, func(w *resp.Writer) { w.Int(int64(len(gone))) })
}
