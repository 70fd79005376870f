package clustercmd

import (
	"cmp"
	"fmt"

	"kvorum/command"
	"kvorum/resp"
	"kvorum/rules/cluster"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/slotmove"
)

// The commands of Redis 8.4 for the moves of moves.go.
//
// COMPAT: cluster-migration: Redis replies to IMPORT at once, and tries until it succeeds.

var migrationSpec = &command.Spec{
	Name: "migration", Since: "8.4.0", Group: "cluster",
	Complexity: "O(N) where N is the total number of the slots between the start slot and end slot arguments.",
	Summary:    "Imports slots of another node online, or shows or cancels slot migrations.",
	Arity:      -4, Flags: command.NoAsyncLoading | command.Admin | command.Stale, AllDBs: true,
	Args: []command.Arg{{Name: "subcommand", Type: "oneof", Args: []command.Arg{
		{Name: "import", Type: "block", Token: "IMPORT", Multiple: true, Args: []command.Arg{
			{Name: "start-slot", Type: "integer"},
			{Name: "end-slot", Type: "integer"},
		}},
		{Name: "cancel", Type: "oneof", Token: "CANCEL", Args: []command.Arg{
			{Name: "task-id", Type: "string", Token: "ID"},
			{Name: "all", Type: "pure-token", Token: "ALL"},
		}},
		{Name: "status", Type: "oneof", Token: "STATUS", Args: []command.Arg{
			{Name: "task-id", Type: "string", Token: "ID", Optional: true},
			{Name: "all", Type: "pure-token", Token: "ALL", Optional: true},
		}},
	}}},
	Handler: inCluster(migration),
}

const (
	errUnknownArgument = "-ERR unknown argument"
	errMovesInScript   = "-ERR CLUSTER MIGRATION IMPORT is not allowed in scripts"
)

func migration(c *command.Ctx) {
	moves := c.Host.Cluster.Moves()
	all := c.Is(3, "all")
	switch {
	case c.Is(2, "import"):
		importSlots(c)
	case !c.Is(2, "cancel") && !c.Is(2, "status"), !all && !c.Is(3, "id"):
		c.Err(errUnknownArgument)
	case all && len(c.Args) != 4, !all && len(c.Args) != 5:
		c.Err(c.Spec.ErrArity())
	case c.Is(2, "status"):
		var shown []slotmove.Job
		for _, j := range moves.Jobs() {
			if all || j.Name.String() == string(c.Args[4]) {
				shown = append(shown, j)
			}
		}
		c.W.Array(len(shown))
		for i := range shown {
			showTask(c.W, &shown[i])
		}
	case all:
		c.W.Int(int64(moves.CancelAll()))
	default:
		c.W.Int(int64(moves.CancelNamed(string(c.Args[4]))))
	}
}

func importSlots(c *command.Ctx) {
	if len(c.Args)%2 == 0 {
		c.Err(c.Spec.ErrArity())
		return
	}
	var r slotmove.Request
	var err error
	read(c, func(m *cluster.Machine, _ int64, _ cluster.ServerView) { r, err = slotmove.ParseRequest(m, c.Args[3:]) })
	switch {
	case err != nil:
		c.Err("-ERR " + err.Error())
	case c.Sess.Flags&command.InScript != 0: // the source's request would wait for the script
		c.Err(errMovesInScript)
	case !refusesSlots(c):
		moves := c.Host.Cluster.Moves()
		c.Sess.Task = func(w *resp.Writer) {
			name, err := moves.Import(r)
			if err != nil {
				w.Err("-ERR " + err.Error())
				return
			}
			w.BulkString(name.String())
		}
	}
}

// exportSlots serves CLUSTER SYNCSLOTS EXPORT, by which the target passes IMPORT on.
func exportSlots(c *command.Ctx) {
	moves := c.Host.Cluster.Moves()
	var name bus.ID
	var order slotmove.Order
	var err error
	read(c, func(m *cluster.Machine, _ int64, _ cluster.ServerView) {
		name, order, err = slotmove.ParseExport(m, c.Args[3:], moves.Exports)
	})
	if err != nil {
		c.Err("-" + slotmove.Refused + err.Error())
		return
	}
	await := moves.Export(name, order)
	c.Sess.Task = func(w *resp.Writer) {
		if err := await(); err != nil {
			w.Err("-" + slotmove.Refused + err.Error())
			return
		}
		w.Simple(slotmove.Started)
	}
}

// appendMigrationInfo appends the fields of CLUSTER INFO by which scripts wait for the end of migrations.
func appendMigrationInfo(b []byte, c *command.Ctx) []byte {
	active, trimming := 0, 0
	for _, j := range c.Host.Cluster.Moves().Jobs() {
		if !j.State.Ended() {
			active++
		}
	}
	// Without a migration, a master hides slots only until their keys are deleted.
	if hidden := c.KS.Hidden(); active == 0 && hidden != nil && hidden.Len() > 0 {
		trimming = 1
	}
	return fmt.Appendf(b, "cluster_slot_migration_active_tasks:%d\r\ncluster_slot_migration_active_trim_running:%d\r\n", active, trimming)
}

// showTask replies a move in the form of CLUSTER MIGRATION STATUS.
func showTask(w *resp.Writer, j *slotmove.Job) {
	operation, state, problem := "migrate", j.State.String(), j.Message
	if j.Import {
		operation = "import"
	}
	switch j.State {
	case slotmove.Success:
		state, problem = "completed", ""
	case slotmove.Cancelled:
		state, problem = "canceled", "Cancelled due to user request"
	}
	w.Map(12)
	for _, text := range [...]string{
		"id", j.Name.String(), "slots", slotmove.Text(j.Slots), "source", j.Source.String(), "dest", j.Target.String(),
		"operation", operation, "state", state, "last_error", problem,
	} {
		w.BulkString(text)
	}
	for _, f := range [...]struct {
		name  string
		value int64
	}{
		{"retries", 0}, {"create_time", j.CreatedMs}, {"start_time", j.CreatedMs}, {"end_time", cmp.Or(j.EndedMs, -1)}, {"write_pause_ms", j.PausedMs},
	} {
		w.BulkString(f.name)
		w.Int(f.value)
	}
}
