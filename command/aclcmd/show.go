package aclcmd

import (
	"kvorum/acl"
	"kvorum/command"
	"kvorum/resp"
)

const perUser = "O(N). Where N is the number of configured users."

var getuserSpec = &command.Spec{
	Name: "getuser", Since: "6.0.0", Group: "server", Complexity: "O(N). Where N is the number of password, command and pattern rules that the user has.",
	Summary: "Shows the rules of a user.",
	Arity:   3, Flags: admin,
	History: []command.Change{
		{Since: "6.2.0", Text: "Added Pub/Sub channel patterns."},
		{Since: "7.0.0", Text: "Added selectors and changed the format of key and channel patterns from a list to their rule representation."},
	},
	Args:    []command.Arg{{Name: "username", Type: "string"}},
	Handler: getuser,
}

var listSpec = &command.Spec{
	Name: "list", Since: "6.0.0", Group: "server", Complexity: perUser,
	Summary: "Shows all users with their rules, as an ACL file has them.",
	Arity:   2, Flags: admin,
	Handler: func(c *command.Ctx) { listUsers(c, (*acl.User).Line) },
}

var usersSpec = &command.Spec{
	Name: "users", Since: "6.0.0", Group: "server", Complexity: perUser,
	Summary: "Shows the names of all users.",
	Arity:   2, Flags: admin,
	Handler: func(c *command.Ctx) { listUsers(c, (*acl.User).Name) },
}

var whoamiSpec = &command.Spec{
	Name: "whoami", Since: "6.0.0", Group: "server", Complexity: "O(1)",
	Summary: "Tells which user the connection belongs to.",
	Arity:   2, Flags: common,
	Handler: func(c *command.Ctx) { c.W.BulkString(c.Sess.User.Name()) },
}

var catSpec = &command.Spec{
	Name: "cat", Since: "6.0.0", Group: "server", Complexity: "O(1) since the categories and commands are a fixed set.",
	Summary: "Lists the categories of commands, or the commands of one.",
	Arity:   -2, Flags: common,
	Args:    []command.Arg{{Name: "category", Type: "string", Optional: true}},
	Handler: cat,
}

func getuser(c *command.Ctx) {
	u := c.Users.Find(string(c.Args[2]))
	if u == nil {
		c.W.Null()
		return
	}
	w, rules := c.W, u.Rules()
	selectors := rules.Selectors()
	extra := 0
	if rules.RestrictsDatabases() { // COMPAT: acl-databases: Valkey always has the field, Redis never
		extra = 1
	}
	w.Map(6 + extra)
	w.BulkString("flags")
	flags := rules.Flags()
	w.Set(len(flags))
	bulks(w, flags)
	w.BulkString("passwords")
	passwords := rules.Passwords()
	w.Array(len(passwords))
	bulks(w, passwords)
	showSelector(w, selectors[0], extra > 0)
	w.BulkString("selectors")
	w.Array(len(selectors) - 1)
	for _, s := range selectors[1:] {
		w.Map(3 + extra)
		showSelector(w, s, extra > 0)
	}
}

func showSelector(w *resp.Writer, s acl.SelectorText, withDatabases bool) {
	bulks(w, []string{"commands", s.Commands, "keys", s.Keys, "channels", s.Channels})
	if withDatabases {
		bulks(w, []string{"databases", s.Databases})
	}
}

func listUsers(c *command.Ctx, show func(*acl.User) string) {
	list := c.Users.All()
	c.W.Array(len(list))
	for _, u := range list {
		c.W.BulkString(show(u))
	}
}

func cat(c *command.Ctx) {
	names, ok := c.Users.Commands.Categories(), true
	switch len(c.Args) {
	case 2:
	case 3:
		if names, ok = c.Users.Commands.In(string(c.Args[2])); !ok {
			const shown = 128
			c.Err("-ERR Unknown category '" + command.Text(c.Args[2][:min(len(c.Args[2]), shown)]) + "'")
			return
		}
	default:
		command.UnknownForm(c)
		return
	}
	c.W.Array(len(names))
	bulks(c.W, names)
}

func bulks(w *resp.Writer, list []string) {
	for _, s := range list {
		w.BulkString(s)
	}
}
