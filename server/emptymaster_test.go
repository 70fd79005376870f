package server_test

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// A Sentinel makes an empty server the master of one that has data. The data stay, until a person says
// REPLICAOF. A master whose data were deleted empties its replica all the same.
func TestEmptyMasterChosenBySentinel(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(freePort(t))
	in := servertest.Start(t)
	c, e := in.Dial(), servertest.Start(t, "repl-diskless-sync-delay 0", "bind 127.0.0.1", "port "+port).Dial()
	c.Want("+OK", "SET", "key", "value")
	order := []string{"REPLICAOF", "127.0.0.1", port}
	c.Want("+OK", "CLIENT", "SETNAME", "sentinel-0123abcd-cmd")
	for range 2 {
		c.Do(order...)
		await(t, func() bool { return c.Info("master_sync_last_error") == "the master is empty" })
		c.Want(`"value"`, "GET", "key")
	}
	if log := in.Log.String(); !strings.Contains(log, "To accept the empty dataset, run REPLICAOF 127.0.0.1 "+port+" here manually.") {
		t.Error(log)
	}
	c.Want("+OK", "CLIENT", "SETNAME", "")
	c.Want("+OK", order...)
	await(t, func() bool { return c.Info("master_link_status") == "up" && c.Do("DBSIZE") == ":0" })

	// The replica misses a FLUSHALL, and the whole stream since then: it needs all data.
	e.Want("+OK", "SET", "key", "value")
	await(t, func() bool { return c.Do("DBSIZE") == ":1" })
	c.Want("+OK", "REPLICAOF", "NO", "ONE")
	e.Want("+OK", "FLUSHALL")
	c.Want("+OK", "CLIENT", "SETNAME", "sentinel-0123abcd-cmd")
	c.Want("+OK", order...)
	await(t, func() bool { return c.Info("master_link_status") == "up" && c.Do("DBSIZE") == ":0" })
}

// The replica of a master that has lost its data is made a master while it still writes its own data to a file. It goes on
// with them.
func TestReplicaIsPromotedWhileItKeepsItsData(t *testing.T) {
	port := strconv.Itoa(freePort(t))
	servertest.Start(t, "repl-diskless-sync-delay 0", "bind 127.0.0.1", "port "+port).Dial().Want("+OK", "SET", "new", "1")
	in := servertest.Start(t, "save 3600 1", "rdb-key-save-delay 100000000")
	c := in.Dial()
	c.Want("+OK", "CLIENT", "SETNAME", "sentinel-0123abcd-cmd")
	for i := range 50 {
		c.Want("+OK", "SET", "key"+strconv.Itoa(i), "old")
	}
	c.Want("+OK", "REPLICAOF", "127.0.0.1", port)
	await(t, func() bool { return len(divergedFiles(t, in)) == 1 })
	c.Want("+OK", "REPLICAOF", "NO", "ONE")
	c.Want(":50", "DBSIZE")
	await(t, func() bool { return len(divergedFiles(t, in)) == 0 })
}

// A master has lost its data, and clients have written new ones before its replica asks. The replica keeps all its data
// in a file, which a server can load. There is no file if the master's data were deleted on purpose,
// or if the replica saves nothing.
func TestDataAreKeptFromAMasterWithFewKeys(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(freePort(t))
	order := []string{"REPLICAOF", "127.0.0.1", port}
	master := servertest.Start(t, "repl-diskless-sync-delay 0", "bind 127.0.0.1", "port "+port).Dial()
	master.Want("+OK", "SET", "new", "1")
	const count = 50
	for _, step := range []struct {
		name, by, save string
		kept           int
	}{
		{"a Sentinel", "sentinel-0123abcd-cmd", "save 3600 1", 1},
		{"a person", "", "save 3600 1", 1},
		{"nothing is saved", "sentinel-0123abcd-cmd", `save ""`, 0},
	} {
		in := servertest.Start(t, step.save)
		c := in.Dial()
		c.Want("+OK", "CLIENT", "SETNAME", step.by)
		for i := range count {
			c.Want("+OK", "SET", "key"+strconv.Itoa(i), "old")
		}
		c.Want("+OK", order...)
		await(t, func() bool { return c.Info("master_link_status") == "up" && c.Do("DBSIZE") == ":1" })
		files := divergedFiles(t, in)
		if len(files) != step.kept {
			t.Fatalf("%s: %d files: %v\n%s", step.name, len(files), files, in.Log)
		}
		if step.kept == 0 {
			continue
		}
		copied := servertest.Start(t, "dir "+filepath.Dir(files[0]), "dbfilename "+filepath.Base(files[0])).Dial()
		copied.Want(":"+strconv.Itoa(count), "DBSIZE")

		for i := range count {
			master.Want("+OK", "SET", "key"+strconv.Itoa(i), "old")
		}
		await(t, func() bool { return c.Do("DBSIZE") == ":"+strconv.Itoa(count+1) })
		c.Want("+OK", "REPLICAOF", "NO", "ONE")
		master.Want("+OK", "FLUSHALL")
		master.Want("+OK", "SET", "new", "1")
		c.Want("+OK", order...)
		await(t, func() bool { return c.Info("master_link_status") == "up" && c.Do("DBSIZE") == ":1" })
		if files := divergedFiles(t, in); len(files) != step.kept {
			t.Errorf("the data were deleted on purpose: %v", files)
		}
	}
}
