package guide

import (
	"slices"
	"strings"

	"kvorum/command"
	"kvorum/command/all"
	"kvorum/resp"
)

// Command is a command or subcommand.
type Command struct {
	Name    string   // in capitals: CONFIG SET
	Words   []string // the parts of Name
	Summary string
	Since   string
	Group   string
	Args    []command.Arg
}

// Guide is a table of commands, sorted by name.
type Guide struct{ commands []Command }

// Own returns the commands of this program's own server. It serves where a server does not describe
// its commands.
func Own() *Guide {
	g := &Guide{}
	for _, family := range all.Families() {
		for _, s := range family {
			g.addSpec("", s)
		}
	}
	return g.sorted()
}

func (g *Guide) addSpec(parent string, s *command.Spec) {
	c := named(parent, s.Name)
	c.Summary, c.Since, c.Group, c.Args = s.Summary, s.Since, s.Group, s.Args
	g.commands = append(g.commands, c)
	for _, sub := range s.Subs {
		g.addSpec(c.Name, sub)
	}
}

func named(parent, name string) Command {
	full := strings.ToUpper(strings.TrimSpace(parent + " " + name))
	return Command{Name: full, Words: strings.Fields(full)}
}

func (g *Guide) sorted() *Guide {
	slices.SortFunc(g.commands, func(a, b Command) int { return strings.Compare(a.Name, b.Name) })
	return g
}

// Read returns the commands in a reply of COMMAND DOCS, RESP2 or RESP3. ok is false if it is none.
func Read(v *resp.Value) (g *Guide, ok bool) {
	g = &Guide{}
	for name, docs := range pairs(v) {
		g.addDocs("", name, docs)
	}
	return g.sorted(), len(g.commands) > 0
}

// pairs goes over the names and values of a map, which RESP2 writes as an array.
func pairs(v *resp.Value) func(func(string, *resp.Value) bool) {
	return func(yield func(string, *resp.Value) bool) {
		for i := 0; i+1 < len(v.Elems); i += 2 {
			if !yield(string(v.Elems[i].Str), &v.Elems[i+1]) {
				return
			}
		}
	}
}

func (g *Guide) addDocs(parent, name string, docs *resp.Value) {
	if _, sub, ok := strings.Cut(name, "|"); ok {
		name = sub
	}
	c := named(parent, name)
	var subs *resp.Value
	for field, v := range pairs(docs) {
		switch field {
		case "summary":
			c.Summary = string(v.Str)
		case "since":
			c.Since = string(v.Str)
		case "group":
			c.Group = string(v.Str)
		case "arguments":
			c.Args = readArgs(v)
		case "subcommands":
			subs = v
		}
	}
	g.commands = append(g.commands, c)
	if subs != nil {
		for sub, v := range pairs(subs) {
			g.addDocs(c.Name, sub, v)
		}
	}
}

func readArgs(list *resp.Value) []command.Arg {
	args := make([]command.Arg, len(list.Elems))
	for i := range list.Elems {
		a := &args[i]
		for field, v := range pairs(&list.Elems[i]) {
			switch field {
			case "name":
				a.Name = string(v.Str)
			case "type":
				a.Type = string(v.Str)
			case "display_text", "display":
				a.Display = string(v.Str)
			case "token":
				a.Token = string(v.Str)
			case "arguments":
				a.Args = readArgs(v)
			case "flags":
				for _, f := range v.Elems {
					a.Optional = a.Optional || string(f.Str) == "optional"
					a.Multiple = a.Multiple || string(f.Str) == "multiple"
					a.MultiTok = a.MultiTok || string(f.Str) == "multiple_token"
				}
			}
		}
	}
	return args
}

// Find returns the command that words begin with, the longest name first, or nil.
func (g *Guide) Find(words []string) *Command {
	if len(words) == 0 {
		return nil
	}
	for n := min(2, len(words)); n > 0; n-- {
		name := strings.ToUpper(strings.Join(words[:n], " "))
		i, found := slices.BinarySearchFunc(g.commands, name, func(c Command, s string) int { return strings.Compare(c.Name, s) })
		if found && len(g.commands[i].Words) == n {
			return &g.commands[i]
		}
	}
	return nil
}

// Names returns the names of commands that begin with prefix, whose case does not count.
func (g *Guide) Names(prefix string) []string {
	var names []string
	for i := range g.commands {
		if name := g.commands[i].Name; hasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	return names
}

// Groups returns the names of groups, with an @ before them, that begin with prefix.
func (g *Guide) Groups(prefix string) []string {
	var names []string
	for i := range g.commands {
		if name := "@" + g.commands[i].Group; hasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func hasPrefix(name, prefix string) bool {
	return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix)
}
