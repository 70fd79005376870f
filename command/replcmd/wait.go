package replcmd

import (
	"math"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/resp"
)

var waitSpec = &command.Spec{
	Name: "wait", Since: "3.0.0", Group: "generic", Complexity: "O(1)",
	Summary: "Blocks until enough replicas have acknowledged the client's earlier writes.",
	Arity:   3, Categories: command.CatConnection, MayBlock: true,
	Tips: []string{"request_policy:all_shards", "response_policy:agg_min"},
	Args: []command.Arg{
		{Name: "numreplicas", Type: "integer"},
		{Name: "timeout", Type: "integer"},
	},
	Handler: wait,
}

var waitaofSpec = &command.Spec{
	Name: "waitaof", Since: "7.2.0", Group: "generic", Complexity: "O(1)",
	Summary: "Blocks until the client's earlier writes are fsynced to the AOF, locally or on replicas.",
	Arity:   4, Flags: command.NoScript, InScripts: true, Categories: command.CatConnection, MayBlock: true,
	Tips: []string{"request_policy:all_shards", "response_policy:agg_min"},
	Args: []command.Arg{
		{Name: "numlocal", Type: "integer"},
		{Name: "numreplicas", Type: "integer"},
		{Name: "timeout", Type: "integer"},
	},
	Handler: waitaof,
}

// Errors of WAIT and WAITAOF.
const (
	errReplicaWaits = " cannot be used with replica instances. Please also note that " +
		"since Redis 4.0 if a replica is configured to be writable (which is not the default) writes to replicas are just local and are not propagated."
	errReplicaWaitsAOF = " cannot be used with replica instances. Please also note that writes to replicas are just local and are not propagated."
	errLocalRange      = "-ERR value is out of range, value must between 0 and 1"
	errTimeoutInt      = "-ERR timeout is not an integer or out of range"
	errTimeoutNegative = "-ERR timeout is negative"
)

func wait(c *command.Ctx) {
	if c.Host.Repl.IsReplica() {
		c.Err("-ERR WAIT" + errReplicaWaits)
		return
	}
	n, ok := c.Int(1)
	if !ok {
		return
	}
	until, ok := timeout(c, 2)
	if !ok {
		return
	}
	await(c, &command.AckWait{Replicas: n}, until)
}

func waitaof(c *command.Ctx) {
	local, ok := c.Int(1)
	if !ok {
		return
	}
	if local < 0 || local > 1 {
		c.Err(errLocalRange)
		return
	}
	n, ok := c.IntFrom(2, 0, command.ErrNotPositive)
	if !ok {
		return
	}
	until, ok := timeout(c, 3)
	switch {
	case !ok:
		return
	case c.Host.Repl.IsReplica():
		c.Err("-ERR WAITAOF" + errReplicaWaitsAOF)
		return
	case local > 0 && !c.Host.Repl.AOFEnabled():
		c.Err(command.ErrWaitAOFDisabled)
		return
	}
	await(c, &command.AckWait{Local: local, Replicas: n, OnDisk: true}, until)
}

// timeout reads argument i, a number of milliseconds, and returns the Unix time at which they are
// over, 0 for never; ok is false after the error reply.
func timeout(c *command.Ctx, i int) (untilMs int64, ok bool) {
	ms, ok := num.ParseInt64(c.Args[i])
	switch {
	case !ok:
		c.Err(errTimeoutInt)
	case ms < 0:
		c.Err(errTimeoutNegative)
	case ms == 0:
		return 0, true
	case ms > math.MaxInt64-c.Now:
		c.Err("-ERR timeout is out of range")
	default:
		return c.Now + ms, true
	}
	return 0, false
}

// await replies how many acknowledgements there are, as soon as they are enough.
//
// COMPAT: wait-all: it waits for the whole stream, not only for what the client has written.
func await(c *command.Ctx, a *command.AckWait, untilMs int64) {
	a.Offset = c.Host.Repl.StreamEnd()
	local, replicas := c.Host.Repl.Acked(a.Offset, a.OnDisk)
	if local >= a.Local && replicas >= a.Replicas {
		a.Reply(c.W, local, replicas)
		return
	}
	if c.Block(0, 0, untilMs, func(w *resp.Writer) { a.Reply(w, local, replicas) }) {
		c.Sess.Acks = a
	}
}
