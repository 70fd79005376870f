package shared

import (
	"errors"
	"fmt"
	"slices"
	"time"

	admin "kvorum/admin/shared"
	"kvorum/base/usage"
	"kvorum/programs/cmdline/link"
)

const defaultTimeout = 5 * time.Second

// commandLine has the options and the arguments as they are given.
type commandLine struct {
	link             link.Options
	timeout          time.Duration
	force, fromStdin bool

	command string
	args    []string
}

var linkRows = link.Rows[commandLine](func(c *commandLine) *link.Options { return &c.link })

func optionGroups() []usage.Group[commandLine] {
	return []usage.Group[commandLine]{
		{Title: "The deployment", Rows: slices.Concat(linkRows.Login(), linkRows.Master(), linkRows.Sentinels(), []usage.Setting[commandLine]{
			{Option: usage.Option{Names: []string{"-t", "--timeout"}, Value: "SECONDS", Help: "how long to wait for each node (5)"}, Set: setTimeout},
		})},
		{Title: "Changes", Rows: []usage.Setting[commandLine]{
			{Option: usage.Option{Names: []string{"-x"}, Help: "read the last argument of set from standard input, which keeps a password out of the process list", Common: true},
				Set: usage.Flag(func(c *commandLine) { c.fromStdin = true })},
			{Option: usage.Option{Names: []string{"--force"}, Help: "make a change that was refused because it may lock somebody out or evict most keys, or a server has just left", Common: true},
				Set: usage.Flag(func(c *commandLine) { c.force = true })},
		}},
		{Title: "TLS", Rows: linkRows.TLS()},
		{Title: "About the program", Rows: usage.About[commandLine]()},
	}
}

func setTimeout(c *commandLine, text string) (err error) {
	c.timeout, err = usage.Seconds(text)
	if err == nil && c.timeout <= 0 {
		return &usage.BadValue{Problem: "must be more than 0"}
	}
	return err
}

// Page returns the description of the program.
func Page() *usage.Page {
	return usage.Describe(usage.Page{
		Name: "kvorum shared", Summary: "set users, settings and functions once for a whole deployment",
		Usage: []string{"COMMAND [OPTION]... ADDRESS [ARGUMENT]..."},
		About: []string{
			"Shared entries reach every node, also those that are down now or join later, and survive restarts and failovers. ADDRESS is HOST:PORT, a URI or the Unix socket of any node, or of a Sentinel. A connection file can supply it.",
			"The rules of a user are those of ACL SETUSER: they change the user's present rules, unless the first one is reset.",
			"The exit status is 1 after an error, if a node has not saved or applied a change, and if status finds a problem. Nodes that are down do not make a change fail.",
		},
		Commands: []usage.Command{
			{Name: "set", Args: "ADDRESS ENTRY", Help: "create or change: user NAME [RULE]..., config NAME VALUE [NAME VALUE]..., or library FILE",
				Example: "10.0.0.1:6379 config maxmemory-policy allkeys-lru", Sections: []string{"The deployment", "Changes"}},
			{Name: "delete", Args: "ADDRESS KIND NAME", Help: "delete a user or a library everywhere, or stop sharing a config setting",
				Example: "10.0.0.1:6379 user shop", Sections: []string{"The deployment", "Changes"}},
			{Name: "list", Args: "ADDRESS", Help: "print the shared entries",
				Example: "10.0.0.1:6379", Sections: []string{"The deployment"}},
			{Name: "status", Args: "ADDRESS", Help: "check that every node has all entries in force, and report drift",
				Example: "10.0.0.1:6379", Sections: []string{"The deployment"}},
		},
		Examples: []usage.Example{
			{Line: "kvorum shared set 10.0.0.1:6379 user shop on '>secret' '~shop:*' +@all", Does: "Create a user on all nodes"},
			{Line: "kvorum shared set 10.0.0.1:6379 config maxmemory-policy allkeys-lru", Does: "Change a setting on all nodes"},
			{Line: "kvorum shared set 10.0.0.1:6379 library cart.lua", Does: "Load a function library on all masters"},
		},
		SeeAlso: []string{"kvorum-cluster", "kvorum-dashboard"},
	}, optionGroups())
}

// parse reads a command line. Options come before the address, because rules begin with a minus sign too.
func parse(args []string) (*commandLine, error) {
	c := &commandLine{timeout: defaultTimeout}
	rest, err := usage.Take(c, optionGroups(), args)
	if err != nil {
		return nil, err
	}
	if len(rest) == 0 {
		return nil, errors.New("expected a command: set, delete, list or status. See kvorum shared --help")
	}
	c.command = rest[0]
	if commands[c.command] == nil {
		return nil, fmt.Errorf("unknown command %q: expected set, delete, list or status", c.command)
	}
	rest, err = usage.Take(c, optionGroups(), rest[1:])
	if err != nil {
		return nil, err
	}
	c.args = rest
	if len(rest) > 0 && link.IsAddress(rest[0]) {
		c.args = rest[1:]
		if err := c.link.Add(rest[0]); err != nil {
			return nil, err
		}
	}
	if err := c.link.Resolve(); err != nil {
		return nil, err
	}
	if c.link.Addresses == nil {
		return nil, fmt.Errorf("%s needs the address of a node or a Sentinel first: HOST:PORT, a URI, or the absolute path of a Unix socket", c.command)
	}
	return c, c.check()
}

func (c *commandLine) check() error {
	changes := c.command == "set" || c.command == "delete"
	for _, group := range optionGroups() {
		for _, row := range group.Rows {
			for _, name := range row.Names {
				if slices.Contains(c.args, name) {
					return fmt.Errorf("the option %s must come before the address", name)
				}
			}
		}
	}
	switch {
	case !changes && len(c.args) > 0:
		return fmt.Errorf("%s takes only an address", c.command)
	case c.force && !changes:
		return errors.New("--force is for set and delete")
	case c.fromStdin && c.command != "set":
		return errors.New("-x is for set")
	}
	return c.link.CheckTLS()
}

func (c *commandLine) access() (a admin.Access, err error) {
	a.Server, a.Sentinel, err = c.link.Dialers()
	a.Server.Timeout, a.MasterName = c.timeout, c.link.MasterName
	return a, err
}
