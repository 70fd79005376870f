// Package sentinelcmd holds the command SENTINEL, and what PUBLISH and ROLE do in a Sentinel. These
// commands exist only there: see all.Sentinel.
//
// Handlers read the machine of package sentinel at once. Those that change it and have to wait for
// the disk go on in a Task. They touch no data.
package sentinelcmd

import (
	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/sentinel"
)

// Specs returns the rows of the family.
func Specs() []*command.Spec { return []*command.Spec{sentinelSpec} }

var sentinelSpec = &command.Spec{
	Name: "sentinel", Since: "2.8.4", Group: "sentinel", Complexity: "Depends on subcommand.",
	Summary: "Inspects and configures the monitoring of masters by this Sentinel.",
	Arity:   -2, Flags: command.Admin, Subs: subcommands,
}

const (
	errNoMaster = "-ERR No such master with that name"
	errNotSaved = "-ERR Failed to save config file. Check server logs."
)

// read calls fn with the machine. fn replies.
func read(c *command.Ctx, fn func(m *sentinel.Machine, nowMs int64)) { c.Host.Sentinel.Read(fn) }

// A reply waits for at most three seconds while the address of a master is in doubt.
const (
	doubtPollUs   = 10_000
	doubtPollsMax = 300
)

// readSettled is read for replies by which clients find a master, or all masters if name is "": see Machine.InDoubt.
func readSettled(c *command.Ctx, name string, reply func(w *resp.Writer, m *sentinel.Machine, nowMs int64)) {
	host := c.Host
	try := func(w *resp.Writer, last bool) (replied bool) {
		host.Sentinel.Read(func(m *sentinel.Machine, nowMs int64) {
			replied = last || !m.InDoubt(nowMs, name)
			if replied {
				reply(w, m, nowMs)
			}
		})
		return replied
	}
	if try(c.W, false) {
		return
	}
	c.Sess.Task = func(w *resp.Writer) {
		for polls := 0; !try(w, polls == doubtPollsMax); polls++ {
			host.Server.Sleep(doubtPollUs)
		}
	}
}

// change calls fn beside the event loop and calls reply when the new state of the machine is on
// disk. If one of the two fails, the client gets the error.
func change(c *command.Ctx, fn func(m *sentinel.Machine, nowMs int64) error, reply func(w *resp.Writer)) {
	host := c.Host.Sentinel
	c.Sess.Task = func(w *resp.Writer) {
		var err error
		notSaved := host.Change(func(m *sentinel.Machine, nowMs int64) { err = fn(m, nowMs) })
		switch {
		case err != nil:
			w.Err("-" + err.Error())
		case notSaved != nil:
			w.Err(errNotSaved)
		default:
			reply(w)
		}
	}
}

// texts copies arguments, which are gone when the handler returns.
func texts(args [][]byte) []string {
	list := make([]string, len(args))
	for i, arg := range args {
		list[i] = string(arg)
	}
	return list
}

// fieldMap replies names and values. All values are strings.
func fieldMap(w *resp.Writer, fields []sentinel.Field) {
	w.Map(len(fields))
	for _, f := range fields {
		w.BulkString(f.Name)
		w.BulkString(f.Value)
	}
}

func fieldMaps(w *resp.Writer, list [][]sentinel.Field) {
	w.Array(len(list))
	for _, fields := range list {
		fieldMap(w, fields)
	}
}

// helloChannel is where Sentinels tell each other about themselves and their masters.
const helloChannel = "__sentinel__:hello"

// Publish is the handler of PUBLISH in a Sentinel: other Sentinels send their hello messages with
// it.
func Publish(c *command.Ctx) {
	if string(c.Args[1]) != helloChannel {
		c.Err("-ERR Only HELLO messages are accepted by Sentinel instances.")
		return
	}
	c.Host.Sentinel.Apply(func(m *sentinel.Machine, nowMs int64) { m.Hello(nowMs, string(c.Args[2])) })
	c.W.Int(1)
}

// Role is the handler of ROLE in a Sentinel.
func Role(c *command.Ctx) {
	read(c, func(m *sentinel.Machine, _ int64) {
		names := m.Names()
		c.W.Array(2)
		c.W.BulkString("sentinel")
		c.W.Array(len(names))
		for _, name := range names {
			c.W.BulkString(name)
		}
	})
}
