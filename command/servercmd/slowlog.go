package servercmd

import "kvorum/command"

var slowlogSpec = &command.Spec{
	Name: "slowlog", Since: "2.2.12", Group: "server", Complexity: "Depends on subcommand.",
	Summary: "Groups the commands about the slow log.",
	Arity:   -2,
	Subs: []*command.Spec{
		slowlogGetSpec,
		slowlogHelpSpec,
		slowlogLenSpec,
		slowlogResetSpec,
		slowlogWaitSpec,
	},
}

var slowlogGetSpec = &command.Spec{
	Name: "get", Since: "2.2.12", Group: "server", Complexity: "O(N) where N is the number of entries returned",
	Summary: "Lists the latest slow log entries, the newest first.",
	Arity:   -2, Flags: command.Admin | command.Loading | command.Stale,
	Tips: []string{"request_policy:all_nodes", "nondeterministic_output"},
	History: []command.Change{
		{Since: "4.0.0", Text: "Added client IP address, port and name to the reply."},
	},
	Args: []command.Arg{
		{Name: "count", Type: "integer", Optional: true},
	},
	Handler: slowlogGet,
}

var slowlogHelpSpec = &command.Spec{
	Name: "help", Since: "6.2.0", Group: "server", Complexity: "O(1)",
	Summary: "Describes the subcommands of SLOWLOG.",
	Arity:   2, Flags: command.Loading | command.Stale,
	Handler: command.HelpOfRows,
}

var slowlogLenSpec = &command.Spec{
	Name: "len", Since: "2.2.12", Group: "server", Complexity: "O(1)",
	Summary: "Counts the slow log entries.",
	Arity:   2, Flags: command.Admin | command.Loading | command.Stale,
	Tips:    []string{"request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"},
	Handler: slowlogLen,
}

var slowlogResetSpec = &command.Spec{
	Name: "reset", Since: "2.2.12", Group: "server", Complexity: "O(N) where N is the number of entries in the slowlog",
	Summary: "Empties the slow log.",
	Arity:   2, Flags: command.Admin | command.Loading | command.Stale,
	Tips:    []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
	Handler: slowlogReset,
}

// COMPAT: slowlog-wait: Redis has no SLOWLOG WAIT.
var slowlogWaitSpec = &command.Spec{
	Name: "wait", Since: "7.2.4", Group: "server", Complexity: "O(N) where N is the number of entries returned",
	Summary: "Lists the latest slow log entries, each with its queueing time in microseconds.",
	Arity:   -2, Flags: command.Admin | command.Loading | command.Stale,
	Tips: []string{"request_policy:all_nodes", "nondeterministic_output"},
	Args: []command.Arg{
		{Name: "count", Type: "integer", Optional: true},
	},
	Handler: slowlogWait,
}

// slowlogDefault is the number of entries that SLOWLOG GET replies without an argument.
const slowlogDefault = 10

func slowlogGet(c *command.Ctx) {
	if list, ok := slowEntries(c); ok {
		writeEntries(c, list)
	}
}

// writeEntries replies entries of any of the logs.
func writeEntries(c *command.Ctx, list []command.SlowEntry) {
	c.W.Array(len(list))
	for i := range list {
		c.W.Array(slowElements)
		writeSlow(c, &list[i])
	}
}

// slowlogWait is SLOWLOG GET with a seventh element in each entry. GET itself has six, since some
// clients take an entry apart by position.
func slowlogWait(c *command.Ctx) {
	list, ok := slowEntries(c)
	if !ok {
		return
	}
	c.W.Array(len(list))
	for i := range list {
		c.W.Array(slowElements + 1)
		writeSlow(c, &list[i])
		c.W.Int(list[i].WaitUsec)
	}
}

// slowEntries returns the entries that the arguments ask for; ok is false after
// the error reply.
func slowEntries(c *command.Ctx) (list []command.SlowEntry, ok bool) {
	count := slowlogDefault
	switch len(c.Args) {
	case 2:
	case 3:
		if count, ok = entryCount(c); !ok {
			return nil, false
		}
	default:
		command.UnknownForm(c)
		return nil, false
	}
	return c.Host.Slowlog.Entries(count), true
}

// slowElements is the number of elements that an entry of SLOWLOG GET has.
const slowElements = 6

func writeSlow(c *command.Ctx, e *command.SlowEntry) {
	w := c.W
	w.Int(e.ID)
	w.Int(e.UnixSec)
	w.Int(e.Usec + e.Bytes) // one of Usec and Bytes is 0
	w.Array(len(e.Args))
	for _, arg := range e.Args {
		w.BulkString(arg)
	}
	w.BulkString(e.Addr)
	w.BulkString(e.ConnName)
}

func slowlogLen(c *command.Ctx) { c.W.Int(int64(c.Host.Slowlog.Len())) }

func slowlogReset(c *command.Ctx) {
	c.Host.Slowlog.Reset()
	c.W.OK()
}
