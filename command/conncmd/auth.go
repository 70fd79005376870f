package conncmd

import (
	"kvorum/acl"
	"kvorum/command"
)

var authSpec = &command.Spec{
	Name: "auth", Since: "1.0.0", Group: "connection", Complexity: "O(N) where N is the number of passwords defined for the user",
	Summary: "Authenticates with a password, or as an ACL user.",
	Arity:   -2, Flags: command.NoScript | command.Loading | command.Stale | command.Fast | command.NoAuth | command.AllowBusy, Categories: command.CatConnection,
	History: []command.Change{
		{Since: "6.0.0", Text: "Added ACL style (username and password)."},
	},
	Args: []command.Arg{
		{Name: "username", Type: "string", Since: "6.0.0", Optional: true},
		{Name: "password", Type: "string"},
	},
	Handler: auth,
}

const (
	errNoPassword = "-ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
	errWrongPass  = "-WRONGPASS invalid username-password pair or user is disabled."
)

func auth(c *command.Ctx) {
	user, password := []byte(acl.DefaultName), c.Args[1]
	switch {
	case len(c.Args) > 3:
		c.Err(command.ErrSyntax)
		return
	case len(c.Args) == 3:
		user, password = c.Args[1], c.Args[2]
	case c.Users.NeedsNoPassword():
		c.Err(errNoPassword)
		return
	}
	if login(c, user, password) {
		c.W.OK()
	}
}

// COMPAT: acl-exec: the error of a login within EXEC is one of its replies.

// login authenticates the session, or replies the error.
func login(c *command.Ctx, user, password []byte) bool {
	u := c.Users.Login(user, password)
	if u == nil {
		context := "toplevel"
		if c.Sess.Flags&command.InExec != 0 {
			context = "multi"
		}
		c.Users.Log.Add(acl.Entry{
			Reason: acl.DeniedLogin, Context: context, Object: string(c.Args[0]), User: string(user), Client: c.Host.Clients.Describe(c.Sess),
		}, c.Now)
		c.Err(errWrongPass)
		return false
	}
	c.Sess.Flags |= command.Authenticated
	c.Sess.SetUser(u)
	c.Refusals.Forgive(c.Sess.ID)
	return true
}
