package scriptcmd

import (
	"encoding/binary"

	"kvorum/base/checksum"
	"kvorum/base/glob"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/rdb"
	"kvorum/script/library"
)

// fcallRow returns the row of FCALL, or of FCALL_RO, whose function may not write.
func fcallRow(name string, readOnly bool) *command.Spec {
	s := evalRow(name, true, readOnly)
	s.Since, s.Summary, s.Complexity = "7.0.0", "Runs a function.", "Depends on the function that is executed."
	s.Args[0].Name, s.Script = "function", command.NoScriptArg
	s.Keys[0].Notes = "We cannot tell how the keys will be used so we assume the worst, RW and UPDATE"
	if readOnly {
		s.Keys[0].Notes = "We cannot tell how the keys will be used so we assume the worst, RO and ACCESS"
	}
	s.Handler = func(c *command.Ctx) { fcall(c, readOnly) }
	return s
}

func fcall(c *command.Ctx, readOnly bool) {
	// Libraries that came from a file or a master are compiled when they are needed.
	_ = c.Functions.Use(c.Host.Libraries.List(), c.ScriptHost, false) // no error unless strict
	f := c.Functions.Find(c.Args[1])
	if f == nil {
		c.Err("-ERR Function not found")
		return
	}
	n, ok := num.ParseInt64(c.Args[2])
	rest := c.Args[3:]
	switch {
	case !ok:
		c.Err("-ERR Bad number of keys provided")
	case n > int64(len(rest)):
		c.Err(errTooManyKeys)
	case n < 0:
		c.Err(errNegativeKeys)
	default:
		c.RunFunction(c, f, rest[:n], rest[n:], readOnly)
	}
}

var functionSpec = &command.Spec{
	Name: "function", Since: "7.0.0", Group: "scripting", Complexity: "Depends on subcommand.", Arity: -2,
	Summary: "A container for commands about functions.",
	Subs: []*command.Spec{
		functionSub("load", -3, command.Write|command.DenyOOM, "Adds a library of functions.", "O(1) (considering compilation time is redundant)", load,
			command.Arg{Name: "replace", Type: "pure-token", Token: "REPLACE", Optional: true}, command.Arg{Name: "function-code", Type: "string"}),
		functionSub("delete", 3, command.Write, "Removes a library.", "O(1)", deleteOne, command.Arg{Name: "library-name", Type: "string"}),
		functionSub("flush", -2, command.Write, "Removes all libraries.", "O(N) where N is the number of functions deleted", flush,
			command.Arg{Name: "flush-type", Type: "oneof", Optional: true, Args: []command.Arg{
				{Name: "async", Type: "pure-token", Token: "ASYNC"}, {Name: "sync", Type: "pure-token", Token: "SYNC"},
			}}),
		functionSub("restore", -3, command.Write|command.DenyOOM, "Adds the libraries of a payload.", "O(N) where N is the number of functions on the payload", restore,
			command.Arg{Name: "serialized-value", Type: "string"}, command.Arg{Name: "policy", Type: "oneof", Optional: true, Args: []command.Arg{
				{Name: "flush", Type: "pure-token", Token: "FLUSH"}, {Name: "append", Type: "pure-token", Token: "APPEND"}, {Name: "replace", Type: "pure-token", Token: "REPLACE"},
			}}),
		functionSub("dump", 2, command.Shows, "Returns all libraries as one payload.", "O(N) where N is the number of functions", dump),
		functionSub("list", -2, command.Shows, "Tells about the libraries.", "O(N) where N is the number of functions", listAll,
			command.Arg{Name: "library-name-pattern", Type: "string", Token: "LIBRARYNAME", Optional: true}, command.Arg{Name: "withcode", Type: "pure-token", Token: "WITHCODE", Optional: true}),
		functionSub("stats", 2, command.AllowBusy, "Tells about the function that runs.", "O(1)", stats),
		{
			Name: "kill", Since: "7.0.0", Group: "scripting", Complexity: "O(1)", Arity: 2,
			Summary: "Kills the running function, unless it has changed data.", Flags: command.NoScript | command.AllowBusy, Categories: command.CatScripting,
			Tips: oneShard, Handler: func(c *command.Ctx) { kill(c, true) },
		},
		{
			Name: "help", Since: "7.0.0", Group: "scripting", Complexity: "O(1)", Arity: 2,
			Summary: "Tells about the subcommands.", Flags: command.Loading | command.Stale, Categories: command.CatScripting, Handler: command.HelpOfRows,
		},
	},
}

// everywhere are the tips of commands that a client of a cluster sends to all masters.
var everywhere = []string{"request_policy:all_shards", "response_policy:all_succeeded"}

var functionTips = map[string][]string{
	"load": everywhere, "delete": everywhere, "flush": everywhere, "restore": everywhere,
	"list":  {"nondeterministic_output_order"},
	"stats": {"nondeterministic_output", "request_policy:all_shards", "response_policy:special"},
}

// functionSub returns the row of a subcommand of FUNCTION. The subcommands are exclusive, so that a
// snapshot has the libraries of its instant.
func functionSub(name string, arity int, flags command.Flags, summary, complexity string, handler command.Handler, args ...command.Arg) *command.Spec {
	return &command.Spec{
		Name: name, Since: "7.0.0", Group: "scripting", Arity: arity, Summary: summary, Complexity: complexity,
		Flags: flags | command.NoScript, Categories: command.CatScripting, Args: args, Tips: functionTips[name],
		Mode: command.Exclusive, Handler: handler,
	}
}

// put replaces the list of libraries, or replies the error err. What a client sends must compile;
// what a master or an AOF has was accepted once, and is kept as it is.
func put(c *command.Ctx, list library.List, err error) (ok bool) {
	strict := c.Sess.Flags&command.Internal == 0
	if err == nil && strict {
		err = c.Functions.Use(list, c.ScriptHost, true)
	}
	if err != nil {
		c.Err("-ERR " + err.Error())
		return false
	}
	c.Host.Libraries.Replace(list)
	c.Dirty++
	return true
}

// load is FUNCTION LOAD [REPLACE] code.
func load(c *command.Ctx) {
	last := len(c.Args) - 1
	for i := 2; i < last; i++ {
		if !c.Is(i, "replace") {
			c.Err("-ERR Unknown option given: " + string(c.Args[i]))
			return
		}
	}
	lib, err := library.Parse(c.Args[last])
	list := c.Host.Libraries.List()
	if err == nil && c.Sess.Flags&command.Internal == 0 {
		err = lib.CheckEngine()
	}
	if err == nil {
		list, err = list.Add(lib, last > 2)
	}
	if put(c, list, err) {
		c.W.BulkString(lib.Name)
	}
}

// deleteOne is FUNCTION DELETE name.
func deleteOne(c *command.Ctx) {
	list, err := c.Host.Libraries.List().Delete(string(c.Args[2]))
	if put(c, list, err) {
		c.W.OK()
	}
}

// flush is FUNCTION FLUSH [ASYNC|SYNC].
func flush(c *command.Ctx) {
	if len(c.Args) > 3 {
		command.UnknownForm(c)
		return
	}
	if len(c.Args) == 3 && !c.Is(2, "sync") && !c.Is(2, "async") {
		c.Err("-ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
		return
	}
	if put(c, nil, nil) {
		c.W.OK()
	}
}

// restore is FUNCTION RESTORE payload [APPEND|REPLACE|FLUSH].
func restore(c *command.Ctx) {
	empty, replace := false, false
	switch {
	case len(c.Args) > 4:
		command.UnknownForm(c)
		return
	case len(c.Args) == 3, len(c.Args) == 4 && c.Is(3, "append"):
	case len(c.Args) == 4 && c.Is(3, "replace"):
		replace = true
	case len(c.Args) == 4 && c.Is(3, "flush"):
		empty = true
	default:
		c.Err("-ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
		return
	}
	if !rdb.CheckPayload(c.Args[2], c.DumpForm.TrustSum, c.Pause()) {
		c.Err("-ERR DUMP payload version or checksum are wrong")
		return
	}
	var restored library.List
	err := rdb.EachFunction(c.Args[2], func(code []byte) error {
		lib, err := library.Parse(code)
		if err == nil {
			restored, err = restored.Add(lib, false)
		}
		return err
	})
	if err == nil && !empty {
		restored, err = c.Host.Libraries.List().Join(restored, replace)
	}
	if !put(c, restored, err) {
		return
	}
	// Libraries have the same form in all versions, and a server rejects a version that it does not know.
	if older := rdb.Restamp(c.Args[2], c.DumpForm.FedVersion(), func() {}); older != nil {
		c.Effect(append([][]byte{c.Args[0], c.Args[1], older}, c.Args[3:]...)...)
	}
	c.W.OK()
}

// dump is FUNCTION DUMP.
func dump(c *command.Ctx) {
	var fin rdb.Finisher
	var b []byte
	form := c.DumpForm
	for _, lib := range c.Host.Libraries.List() {
		b = fin.AppendFunction(b, lib.Code, rdb.Options{Compress: form.Compress})
	}
	b = binary.LittleEndian.AppendUint16(b, uint16(form.Version))
	c.W.Bulk(binary.LittleEndian.AppendUint64(b, checksum.CRC64(0, b)))
}

// listAll is FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE].
func listAll(c *command.Ctx) {
	withCode, pattern, filtered := false, []byte(nil), false
	for i := 2; i < len(c.Args); i++ {
		switch {
		case !withCode && c.Is(i, "withcode"):
			withCode = true
		case !filtered && c.Is(i, "libraryname"):
			i++
			if i >= len(c.Args) {
				c.Err("-ERR library name argument was not given")
				return
			}
			pattern, filtered = c.Args[i], true
		default:
			c.Err("-ERR Unknown argument " + string(c.Args[i]))
			return
		}
	}
	_ = c.Functions.Use(c.Host.Libraries.List(), c.ScriptHost, false) // no error unless strict
	head, n := c.W.DeferLen(), 0
	for _, lib := range c.Functions.Libraries {
		if filtered && !glob.MatchFold(pattern, []byte(lib.Name)) {
			continue
		}
		n++
		fields := 3
		if withCode {
			fields = 4
		}
		c.W.Map(fields)
		c.W.BulkString("library_name")
		c.W.BulkString(lib.Name)
		c.W.BulkString("engine")
		c.W.BulkString("LUA")
		c.W.BulkString("functions")
		c.W.Array(len(lib.Functions))
		for _, f := range lib.Functions {
			c.W.Map(3)
			c.W.BulkString("name")
			c.W.BulkString(f.Name)
			c.W.BulkString("description")
			if f.Described {
				c.W.BulkString(f.Description)
			} else {
				c.W.Null()
			}
			c.W.BulkString("flags")
			names := f.Flags.FlagNames()
			c.W.Set(len(names))
			for _, name := range names {
				c.W.Simple(name)
			}
		}
		if withCode {
			c.W.BulkString("library_code")
			c.W.Bulk(lib.Code)
		}
	}
	c.W.SetDeferredArray(head, n)
}

// stats is FUNCTION STATS. While a function runs for long, it is the only command that looks at the
// functions.
func stats(c *command.Ctx) {
	running := c.World.SlowFunction()
	if busy := c.World.SlowScript(); busy != "" && running == nil {
		c.Err(busy)
		return
	}
	_ = c.Functions.Use(c.Host.Libraries.List(), c.ScriptHost, false) // no error unless strict
	functions := 0
	for _, lib := range c.Functions.Libraries {
		functions += len(lib.Functions)
	}
	c.W.Map(2)
	c.W.BulkString("running_script")
	if running == nil {
		c.W.Null()
	} else {
		c.W.Map(3)
		c.W.BulkString("name")
		c.W.BulkString(running.Name)
		c.W.BulkString("command")
		c.W.Array(len(running.Args))
		for _, arg := range running.Args {
			c.W.Bulk(arg)
		}
		c.W.BulkString("duration_ms")
		c.W.Int(running.Ms)
	}
	c.W.BulkString("engines")
	c.W.Map(1)
	c.W.BulkString("LUA")
	c.W.Map(2)
	c.W.BulkString("libraries_count")
	c.W.Int(int64(len(c.Functions.Libraries)))
	c.W.BulkString("functions_count")
	c.W.Int(int64(functions))
}
