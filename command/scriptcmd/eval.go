package scriptcmd

import (
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/script"
)

// evalRow returns the row of EVAL or one of its kin. sha says that the script is named by its SHA-1,
// readOnly that it may not write.
func evalRow(name string, sha, readOnly bool) *command.Spec {
	s := &command.Spec{
		Name: name, Since: "2.6.0", Group: "scripting", Complexity: "Depends on the script that is executed.",
		Summary: "Runs a Lua script on the server.",
		Arity:   -3, Flags: command.NoScript | command.SkipMonitor | command.MayReplicate | command.NoMandatoryKeys | command.Stale,
		Categories: command.CatScripting,
		Keys:       []command.KeySpec{{Flags: command.RW | command.Access | command.Update, Index: 2, KeyNum: true, FirstKey: 1, NumStep: 1}},
		Args: []command.Arg{
			{Name: "script", Type: "string"},
			{Name: "numkeys", Type: "integer"},
			{Name: "key", Type: "key", Key: 1, Optional: true, Multiple: true},
			{Name: "arg", Type: "string", Optional: true, Multiple: true},
		},
		Mode: command.Exclusive, RunsScripts: true, Script: command.ScriptByText,
		Handler: func(c *command.Ctx) { eval(c, sha, readOnly) },
	}
	use := "RW and UPDATE"
	if readOnly {
		use = "RO and ACCESS"
	}
	s.Keys[0].Notes = "We cannot tell how the keys will be used so we assume the worst, " + use
	if sha {
		s.Keys[0].Notes = ""
		s.Script = command.ScriptByName
		s.Args[0].Name, s.Summary = "sha1", "Runs a cached Lua script, given its SHA-1."
	}
	if readOnly {
		s.Since, s.Flags = "7.0.0", s.Flags&^command.MayReplicate|command.ReadOnly
		s.Keys[0].Flags = command.RO | command.Access
		s.Summary = "Runs a Lua script in read-only mode."
	}
	return s
}

const (
	errTooManyKeys  = "-ERR Number of keys can't be greater than number of args"
	errNegativeKeys = "-ERR Number of keys can't be negative"
	errNoScript     = "-NOSCRIPT No matching script. Please use EVAL."
)

func eval(c *command.Ctx, sha, readOnly bool) {
	if s := c.Sess; s.Debug != command.DebugOff && s.Flags&command.InExec == 0 {
		if sha {
			c.Err("-ERR Please use EVAL instead of EVALSHA for debugging")
			return
		}
		s.Task = c.Host.Debugger.DebugScript(s, c.Args, s.Debug == command.DebugSync)
		return
	}
	n, ok := num.ParseInt64(c.Args[2])
	rest := c.Args[3:]
	switch {
	case sha && len(c.Args[1]) != script.NameLen:
		c.Err(errNoScript)
		return
	case !ok:
		c.Err(command.ErrNotInt)
		return
	case n > int64(len(rest)):
		c.Err(errTooManyKeys)
		return
	case n < 0:
		c.Err(errNegativeKeys)
		return
	}
	s, err := c.FindScript(c.Spec, c.Args[1])
	switch {
	case err != nil:
		c.Err("-" + err.Error())
		return
	case s == nil:
		c.Err(errNoScript)
		return
	}
	c.RunScript(c, s, rest[:n], rest[n:], readOnly)
}

// allNodes are the tips of commands that a client of a cluster sends to all nodes.
var allNodes = []string{"request_policy:all_nodes", "response_policy:all_succeeded"}

var scriptSpec = &command.Spec{
	Name: "script", Since: "2.6.0", Group: "scripting", Complexity: "Depends on subcommand.", Arity: -2,
	Summary: "A container for commands about scripts.",
	Subs: []*command.Spec{
		{
			Name: "load", Since: "2.6.0", Group: "scripting", Complexity: "O(N) with N being the length in bytes of the script body.", Arity: 3,
			Summary: "Adds a script to the script cache, for EVALSHA.", Flags: command.NoScript | command.Stale, Categories: command.CatScripting,
			Args: []command.Arg{{Name: "script", Type: "string"}}, Tips: allNodes, Handler: scriptLoad,
		},
		{
			Name: "exists", Since: "2.6.0", Group: "scripting", Complexity: "O(N) with N being the number of scripts to check (so checking a single script is an O(1) operation).", Arity: -3,
			Summary: "Reports which scripts are in the script cache.", Flags: command.NoScript, Categories: command.CatScripting,
			Args: []command.Arg{{Name: "sha1", Type: "string", Multiple: true}}, Handler: scriptExists,
			Tips: []string{"request_policy:all_shards", "response_policy:agg_logical_and"},
		},
		{
			Name: "flush", Since: "2.6.0", Group: "scripting", Complexity: "O(N) with N being the number of scripts in cache", Arity: -2,
			Summary: "Empties the script cache.", Flags: command.NoScript, Categories: command.CatScripting,
			Args: []command.Arg{{Name: "flush-type", Type: "oneof", Since: "6.2.0", Optional: true, Args: []command.Arg{
				{Name: "async", Type: "pure-token", Token: "ASYNC"}, {Name: "sync", Type: "pure-token", Token: "SYNC"},
			}}},
			History: []command.Change{{Since: "6.2.0", Text: "Added the `ASYNC` and `SYNC` flushing mode modifiers."}},
			Tips:    allNodes, Handler: scriptFlush,
		},
		{
			Name: "show", Since: "8.0.0", OfValkey: true, Group: "scripting", Complexity: "O(1).", Arity: 3,
			Summary: "Returns the source of a script in the script cache.", Flags: command.NoScript | command.Stale, Categories: command.CatScripting,
			Args: []command.Arg{{Name: "sha1", Type: "string"}}, Handler: scriptShow,
		},
		{
			Name: "kill", Since: "2.6.0", Group: "scripting", Complexity: "O(1)", Arity: 2,
			Summary: "Kills the running script, unless it has changed data.", Flags: command.NoScript | command.AllowBusy, Categories: command.CatScripting,
			Tips: oneShard, Handler: func(c *command.Ctx) { kill(c, false) },
		},
		{
			Name: "debug", Since: "3.2.0", Group: "scripting", Complexity: "O(1)", Arity: 3, More: 1,
			Summary: "Turns the Lua debugger on or off for this connection.", Flags: command.NoScript, Categories: command.CatScripting,
			Args: []command.Arg{{Name: "mode", Type: "oneof", Args: []command.Arg{
				{Name: "yes", Type: "pure-token", Token: "YES"}, {Name: "sync", Type: "pure-token", Token: "SYNC"}, {Name: "no", Type: "pure-token", Token: "NO"},
			}}},
			Handler: scriptDebug,
		},
		{
			Name: "help", Since: "5.0.0", Group: "scripting", Complexity: "O(1)", Arity: 2,
			Summary: "Tells about the subcommands.", Flags: command.Loading | command.Stale, Categories: command.CatScripting, Handler: command.HelpOfRows,
		},
	},
}

func scriptLoad(c *command.Ctx) {
	s, err := c.Scripts.Add(c.Args[2], true)
	if err != nil {
		c.Err("-" + err.Error())
		return
	}
	c.W.BulkString(s.SHA)
}

func scriptShow(c *command.Ctx) {
	s := c.Scripts.Find(c.Args[2])
	if s == nil {
		c.Err("-NOSCRIPT No matching script.")
		return
	}
	c.W.BulkString(s.Text)
}

// scriptDebug takes the name of an engine behind the mode, as valkey-cli 9 sends it.
func scriptDebug(c *command.Ctx) {
	switch {
	case len(c.Args) > 3 && !c.Is(3, "lua"):
		c.Err("-ERR No scripting engine found with name '" + string(c.Args[3]) + "' to enable debug")
		return
	case c.Is(2, "no"):
		c.Sess.Debug = command.DebugOff
	case c.Is(2, "yes"):
		c.Sess.Debug = command.DebugCopy
	case c.Is(2, "sync"):
		c.Sess.Debug = command.DebugSync
	default:
		c.Err("-ERR Use SCRIPT DEBUG YES/SYNC/NO")
		return
	}
	c.W.OK()
}

func scriptExists(c *command.Ctx) {
	c.W.Array(len(c.Args) - 2)
	for _, name := range c.Args[2:] {
		known := int64(0)
		if c.Scripts.Find(name) != nil {
			known = 1
		}
		c.W.Int(known)
	}
}

func scriptFlush(c *command.Ctx) {
	if len(c.Args) > 3 || len(c.Args) == 3 && !c.Is(2, "sync") && !c.Is(2, "async") {
		c.Err("-ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		return
	}
	c.Scripts.Flush()
	c.W.OK()
}

// oneShard are the tips of commands that end what runs on one of the masters of a cluster.
var oneShard = []string{"request_policy:all_shards", "response_policy:one_succeeded"}

// kill ends the script or the function that runs for long.
func kill(c *command.Ctx, function bool) {
	if refusal := c.World.KillScript(function); refusal != "" {
		c.Err(refusal)
		return
	}
	c.W.OK()
}
