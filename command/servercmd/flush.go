package servercmd

import (
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/resp"
)

var (
	flushallSpec = flushRow("flushall", "O(N) where N is the total number of keys in all databases",
		"Removes the keys of all databases.", flushall)
	flushdbSpec = flushRow("flushdb", "O(N) where N is the number of keys in the selected database",
		"Removes the keys of the current database.", flushdb)
)

// flushRow makes the row of a command that empties databases.
func flushRow(name, complexity, summary string, handler command.Handler) *command.Spec {
	return &command.Spec{
		Name: name, Since: "1.0.0", Group: "server", Complexity: complexity,
		Summary: summary,
		Arity:   -1, Flags: command.Write, Categories: command.CatKeyspace | command.CatDangerous, AllDBs: name == "flushall",
		Tips: []string{"request_policy:all_shards", "response_policy:all_succeeded"},
		History: []command.Change{
			{Since: "4.0.0", Text: "Added the `ASYNC` flushing mode modifier."},
			{Since: "6.2.0", Text: "Added the `SYNC` flushing mode modifier."},
		},
		Args: []command.Arg{
			{Name: "flush-type", Type: "oneof", Optional: true, Args: []command.Arg{
				{Name: "async", Type: "pure-token", Token: "ASYNC", Since: "4.0.0"},
				{Name: "sync", Type: "pure-token", Token: "SYNC", Since: "6.2.0"},
			}},
		},
		Mode:    command.Exclusive,
		Handler: handler,
	}
}

// flushPollUs is how long, in microseconds, a FLUSHALL SYNC waits while another goroutine frees.
const flushPollUs = 500

// flushStep is the number of buckets that a FLUSHALL SYNC frees at a time.
const flushStep = 256

func flushall(c *command.Ctx) {
	sync, ok := flushType(c)
	if !ok {
		return
	}
	kept, removed := saveReserved(c), int64(0)
	for i := range c.KS.DBCount() {
		removed += c.KS.DB(i).Flush()
	}
	var save func()
	if c.Sess.Flags&command.Internal == 0 && c.Host != nil {
		save = c.Host.Saves.Emptied()
	}
	if save != nil && c.Sess.Flags&command.InScript != 0 {
		c.Sess.AfterScript, save = save, nil // a save stops all other commands, and the script has done so already
	}
	flushed(c, removed, sync, save)
	restoreReserved(c, kept)
}

func flushdb(c *command.Ctx) {
	sync, ok := flushType(c)
	if !ok {
		return
	}
	var kept []savedKey
	if c.DB.Index() == 0 {
		kept = saveReserved(c)
	}
	flushed(c, c.DB.Flush(), sync, nil)
	restoreReserved(c, kept)
}

// savedKey is a reserved key with its DUMP payload.
type savedKey struct {
	key     keyspace.Key
	payload []byte
}

// saveReserved returns the keys of database 0 that survive a flush. A flush that comes from a master or from the AOF keeps none: it is
// followed by their RESTORE, so that every replica, also one of Redis, ends up with what its master has.
func saveReserved(c *command.Ctx) (kept []savedKey) {
	if c.Sess.Flags&command.Internal != 0 {
		return nil
	}
	db := c.KS.DB(0)
	for _, k := range db.ReservedKeys() {
		if e := db.Find(k); db.Protects(e.Rec) {
			kept = append(kept, savedKey{k, c.Payloads().Dump(e)})
		}
	}
	return kept
}

// restoreReserved puts the result of saveReserved back. Its effects and the flush are one transaction in the feed.
func restoreReserved(c *command.Ctx, kept []savedKey) {
	selected := c.DB
	c.DB = c.KS.DB(0)
	for _, s := range kept {
		rec, err := c.Payloads().Build(s.key, s.payload, c.Access, false)
		if err != nil { // no record: a client has stored a value that is empty by now, such as a hash whose fields have expired
			continue
		}
		c.DB.Add(s.key, rec)
		c.Effect([]byte("RESTORE"), s.key.Bytes, []byte("0"), s.payload, []byte("REPLACE"))
	}
	c.DB = selected
}

// flushType reads the option; ok is false after the error reply.
//
// COMPAT: flush-lazy: without an option Redis frees all memory before it replies; here the data are
// removed at once and their memory is freed in the background. With SYNC the reply comes when the
// memory is free.
func flushType(c *command.Ctx) (sync, ok bool) {
	switch {
	case len(c.Args) == 1, len(c.Args) == 2 && c.Is(1, "async"):
		return false, true
	case len(c.Args) == 2 && c.Is(1, "sync"):
		return true, true
	}
	c.Err(command.ErrSyntax)
	return false, false
}

// flushed feeds the command, even if the databases were empty: a replica may have keys that have
// expired here. It replies when save, if not nil, has returned, and with sync set when the memory
// is free.
func flushed(c *command.Ctx, removed int64, sync bool, save func()) {
	c.Dirty += int(removed)
	c.Flushed()
	c.Effect(c.Args...)
	if !sync && save == nil {
		c.W.OK()
		return
	}
	ks, host := c.KS, c.Host
	c.Sess.Task = func(w *resp.Writer) {
		if save != nil {
			save()
		}
		for sync && ks.PendingObjects() > 0 && !ks.Held() {
			if !ks.Reclaim(flushStep) {
				host.Server.Sleep(flushPollUs)
			}
		}
		w.OK()
	}
}
