package servercmd

import (
	"kvorum/command"
	"kvorum/resp"
)

var saveSpec = &command.Spec{
	Name: "save", Since: "1.0.0", Group: "server", Complexity: "O(N) where N is the total number of keys in all databases",
	Summary: "Writes an RDB snapshot, and blocks until it is on disk.",
	Arity:   1, Flags: command.Admin | command.NoScript | command.NoAsyncLoading | command.NoMulti,
	Handler: save,
}

var bgsaveSpec = &command.Spec{
	Name: "bgsave", Since: "1.0.0", Group: "server", Complexity: "O(1)",
	Summary: "Writes an RDB snapshot in the background.",
	Arity:   -1, Flags: command.Admin | command.NoScript | command.NoAsyncLoading,
	History: []command.Change{{Since: "3.2.2", Text: "Added the `SCHEDULE` option."}},
	Args:    []command.Arg{{Name: "schedule", Type: "pure-token", Token: "SCHEDULE", Since: "3.2.2", Optional: true}},
	Mode:    command.Exclusive,
	Handler: bgsave,
}

func save(c *command.Ctx) {
	host := c.Host
	c.Sess.Task = func(w *resp.Writer) {
		if err := host.Saves.Save(); err != nil {
			w.Err("-" + err.Error())
			return
		}
		w.OK()
	}
}

// bgsave also has the option CANCEL, which later servers have.
func bgsave(c *command.Ctx) {
	schedule := false
	if len(c.Args) > 1 {
		switch {
		case len(c.Args) == 2 && c.Is(1, "schedule"):
			schedule = true
		case len(c.Args) == 2 && c.Is(1, "cancel"):
			cancelSave(c)
			return
		default:
			c.Err(command.ErrSyntax)
			return
		}
	}
	// In a transaction the save is put off: it would contain only the first half of the
	// transaction.
	scheduled, err := c.Host.Saves.BackgroundSave(schedule, c.Sess.Flags&command.InExec != 0)
	switch {
	case err != nil:
		c.Err("-" + err.Error())
	case scheduled:
		c.W.Simple("Background saving scheduled")
	default:
		c.W.Simple("Background saving started")
	}
}

// cancelSave is BGSAVE CANCEL.
//
// COMPAT: bgsave-cancel: Redis 7.2 has no such option.
func cancelSave(c *command.Ctx) {
	scheduled, err := c.Host.Saves.CancelSave()
	switch {
	case err != nil:
		c.Err("-" + err.Error())
	case scheduled:
		c.W.Simple("Scheduled background saving cancelled")
	default:
		c.W.Simple("Background saving cancelled")
	}
}
