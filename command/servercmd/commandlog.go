package servercmd

import (
	"math"

	"kvorum/base/num"
	"kvorum/command"
)

var commandlogSpec = &command.Spec{
	Name: "commandlog", Since: "8.1.0", Group: "server", Complexity: "Depends on subcommand.",
	Summary: "Groups the commands about the logs of slow commands, large requests and large replies.",
	Arity:   -2,
	Subs: []*command.Spec{
		{
			Name: "get", Since: "8.1.0", Group: "server", Complexity: "O(N) where N is the number of entries returned",
			Summary: "Tells the last entries of a log, the newest first.",
			Arity:   4, Flags: command.Admin | command.Loading | command.Stale,
			Tips:    []string{"request_policy:all_nodes", "nondeterministic_output"},
			Args:    []command.Arg{{Name: "count", Type: "integer"}, logTypeArg},
			Handler: commandlogGet,
		},
		{
			Name: "help", Since: "8.1.0", Group: "server", Complexity: "O(1)",
			Summary: "Describes the subcommands of COMMANDLOG.",
			Arity:   2, Flags: command.Loading | command.Stale,
			Handler: command.HelpOfRows,
		},
		{
			Name: "len", Since: "8.1.0", Group: "server", Complexity: "O(1)",
			Summary: "Tells the number of entries of a log.",
			Arity:   3, Flags: command.Admin | command.Loading | command.Stale,
			Tips:    []string{"request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"},
			Args:    []command.Arg{logTypeArg},
			Handler: commandlogLen,
		},
		{
			Name: "reset", Since: "8.1.0", Group: "server", Complexity: "O(N) where N is the number of entries in the commandlog",
			Summary: "Forgets all entries of a log.",
			Arity:   3, Flags: command.Admin | command.Loading | command.Stale,
			Tips:    []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
			Args:    []command.Arg{logTypeArg},
			Handler: commandlogReset,
		},
	},
}

var logTypeArg = command.Arg{Name: "type", Type: "oneof", Args: []command.Arg{
	{Name: "slow", Type: "pure-token", Token: "SLOW"},
	{Name: "large-request", Type: "pure-token", Token: "LARGE-REQUEST"},
	{Name: "large-reply", Type: "pure-token", Token: "LARGE-REPLY"},
}}

// Errors of COMMANDLOG and SLOWLOG.
const (
	errLogType  = "-ERR type should be one of the following: slow, large-request, large-reply"
	errLogCount = "-ERR count should be greater than or equal to -1"
)

// namedLog returns the log that the last argument names, or nil after the error reply.
func namedLog(c *command.Ctx) command.SlowlogHost {
	switch last := len(c.Args) - 1; {
	case c.Is(last, "slow"):
		return c.Host.Slowlog
	case c.Is(last, "large-request"):
		return c.Host.LargeRequests
	case c.Is(last, "large-reply"):
		return c.Host.LargeReplies
	}
	c.Err(errLogType)
	return nil
}

// entryCount returns how many entries argument 2 asks for; ok is false after the error reply.
func entryCount(c *command.Ctx) (count int, ok bool) {
	n, ok := num.ParseInt64(c.Args[2])
	if !ok || n < -1 {
		c.Err(errLogCount)
		return 0, false
	}
	if n == -1 {
		return math.MaxInt, true
	}
	return int(n), true
}

func commandlogGet(c *command.Ctx) {
	count, ok := entryCount(c)
	if !ok {
		return
	}
	if log := namedLog(c); log != nil {
		writeEntries(c, log.Entries(count))
	}
}

func commandlogLen(c *command.Ctx) {
	if log := namedLog(c); log != nil {
		c.W.Int(int64(log.Len()))
	}
}

func commandlogReset(c *command.Ctx) {
	if log := namedLog(c); log != nil {
		log.Reset()
		c.W.OK()
	}
}
