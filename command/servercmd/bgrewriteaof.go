package servercmd

import (
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/resp"
)

var bgrewriteaofSpec = &command.Spec{
	Name: "bgrewriteaof", Since: "1.0.0", Group: "server", Complexity: "O(1)",
	Summary: "Starts a background rewrite of the AOF.",
	Arity:   1, Flags: command.Admin | command.NoScript | command.NoAsyncLoading,
	Handler: bgrewriteaof,
}

// bgrewriteaof has the server rewrite the AOF. In a transaction the rewrite only begins later, as
// in Redis.
func bgrewriteaof(c *command.Ctx) {
	if c.Sess.Flags&command.InExec != 0 {
		replyOf(c.W, c.Host.Saves.RewriteAOF(true))
		return
	}
	host := c.Host
	c.Sess.Task = func(w *resp.Writer) { replyOf(w, host.Saves.RewriteAOF(false)) }
}

// replyOf writes a reply whose text comes from the host: an error if it begins with "-".
func replyOf(w *resp.Writer, reply string) {
	if reply[0] == '-' {
		w.Err(reply)
		return
	}
	w.Simple(reply[1:])
}

// debugLoadAOF loads the AOF again, off the loop.
func debugLoadAOF(c *command.Ctx) {
	host := c.Host
	c.Sess.Task = func(w *resp.Writer) {
		if !host.Saves.LoadAOF() {
			w.Err("-ERR Error trying to load the AOF files, check server logs.")
			return
		}
		w.Simple("OK")
	}
}

func debugFlushSleep(c *command.Ctx) {
	us, _ := num.ParseInt64(c.Args[2]) // text that is no number counts as 0, as in Redis
	c.Host.Saves.SlowAOF(max(us, 0))
	c.W.Simple("OK")
}
