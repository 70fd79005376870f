package sharedcmd

import (
	"errors"

	"kvorum/base/ascii"
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/shared"
	"kvorum/script"
	"kvorum/script/library"
)

// prepareSpec is exclusive because a library is compiled, which only an exclusive command may do.
var prepareSpec = &command.Spec{
	Name: "prepare", Since: "7.2.0", Group: "server", Complexity: perEntry,
	Summary: "Validates a change of shared entries and returns it as a payload for SHARED MERGE, without applying it.",
	Arity:   -4, Flags: admin, Mode: command.Exclusive,
	Args: []command.Arg{{Name: "change", Type: "oneof", Args: []command.Arg{
		{Name: "user", Type: "block", Token: "USER", Args: []command.Arg{
			{Name: "username", Type: "string"}, {Name: "rule", Type: "string", Optional: true, Multiple: true},
		}},
		{Name: "config", Type: "block", Token: "CONFIG", Multiple: true, Args: []command.Arg{
			{Name: "parameter", Type: "string"}, {Name: "value", Type: "string"},
		}},
		{Name: "function-code", Type: "string", Token: "LIBRARY"},
		{Name: "delete", Type: "block", Token: "DELETE", Args: []command.Arg{{Name: "kind", Type: "string"}, {Name: "name", Type: "string"}}},
	}}},
	Handler: withHost(prepare),
}

func prepare(c *command.Ctx, host command.SharedHost) {
	var words, rules []string
	for _, arg := range c.Args[3:] {
		words = append(words, string(arg))
	}
	var entries []shared.Entry
	switch {
	case c.Is(2, "user"):
		entries, rules = []shared.Entry{{Key: shared.Key{Kind: shared.User, Name: words[0]}}}, words[1:]
	case c.Is(2, "config") && len(words)%2 == 0:
		for i := 0; i < len(words); i += 2 {
			entries = append(entries, shared.Entry{Key: shared.Key{Kind: shared.Setting, Name: words[i]}, Value: words[i+1]})
		}
	case c.Is(2, "library") && len(words) == 1:
		name, err := compile(c, c.Args[3])
		if err != nil {
			c.Err("-ERR " + err.Error())
			return
		}
		entries = []shared.Entry{{Key: shared.Key{Kind: shared.Library, Name: name}, Value: words[0]}}
	case c.Is(2, "delete") && len(words) == 2:
		entries = []shared.Entry{{Key: shared.Key{Kind: shared.Kind(ascii.Lower(words[0])), Name: words[1]}, Deleted: true}}
	default:
		c.Err(command.ErrSyntax)
		return
	}
	user := ""
	if c.Sess.User != nil {
		user = c.Sess.User.Name()
	}
	c.Sess.Task = func(w *resp.Writer) {
		change, err := host.Prepare(entries, rules, user)
		if err != nil {
			w.Err("-ERR " + err.Error())
			return
		}
		w.BulkString(change.Text())
	}
}

// compile returns the name of a library, or why FUNCTION LOAD REPLACE would refuse it. The server's functions stay as they are.
func compile(c *command.Ctx, code []byte) (name string, err error) {
	lib, err := library.Parse(code)
	if err != nil {
		return "", err
	}
	trial := script.NewFunctions(command.RedisVersion, command.RedisVersionNumber)
	if err := trial.Use(library.List{lib}, c.ScriptHost, true); err != nil {
		return "", err
	}
	_ = c.Functions.Use(c.Host.Libraries.List(), c.ScriptHost, false) // no error unless strict
	for _, other := range c.Functions.Libraries {
		for _, f := range other.Functions {
			if other.Name != lib.Name && trial.Find([]byte(f.Name)) != nil {
				return "", errors.New("Function " + f.Name + " already exists in library " + other.Name)
			}
		}
	}
	return lib.Name, nil
}
