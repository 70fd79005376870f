package upgrade

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

var writeTo = flag.String("write", "", "directory for what the binary KVORUM_SERVER stores")

// waitForEnd is how long a process may take to end.
const waitForEnd = time.Minute

// TestWrite writes the directory of a released version; see the package doc. `make arm64-test` uses it for each architecture.
func TestWrite(t *testing.T) {
	if *writeTo == "" {
		t.Skip("writes a folder of testdata when -write names it")
	}
	if os.Getenv("KVORUM_SERVER") == "" {
		t.Fatal("KVORUM_SERVER must name the binary that writes the files")
	}
	var expected bytes.Buffer
	addSection := func(heading string, lines []string) {
		fmt.Fprintf(&expected, "== %s\n", heading)
		for _, line := range lines {
			fmt.Fprintln(&expected, line)
		}
	}
	for version := 9; version <= 12; version++ {
		name := fmt.Sprintf("dump-%d.rdb", version)
		addSection(name, writeDump(t, version, filepath.Join(*writeTo, name)))
	}
	lines, replIDs := writeAOF(t, "yes", filepath.Join(*writeTo, "appendonlydir"))
	addSection("appendonlydir", lines)
	addSection("history", replIDs)
	lines, _ = writeAOF(t, "no", filepath.Join(*writeTo, "commands", "appendonlydir"))
	addSection("commands/appendonlydir", lines)
	must(t, os.WriteFile(filepath.Join(*writeTo, "data.txt"), expected.Bytes(), 0o644))
}

// writeDump lets the server save an RDB file in a version of the format.
func writeDump(t *testing.T, version int, to string) []string {
	t.Helper()
	dir := t.TempDir()
	c := dial(t, peer.StartKvorum(t, "--dir", dir, "--rdb-version", strconv.Itoa(min(version, 11))))
	c.fill(version == 12)
	c.Must("SAVE")
	copyOut(t, filepath.Join(dir, "dump.rdb"), to)
	return c.describe()
}

// writeAOF lets the server write an AOF while it has a replica: a base with half of the data, and
// commands after it. It returns the data and their replication ID.
func writeAOF(t *testing.T, preamble, to string) (lines, replIDs []string) {
	t.Helper()
	dir := t.TempDir()
	s := peer.StartKvorum(t, "--dir", dir, "--appendonly", "yes", "--aof-use-rdb-preamble", preamble, "--aof-timestamp-enabled", "yes")
	c, replica := dial(t, s), dial(t, s)
	if err := replica.Conn.Send([]byte("PSYNC ? -1\r\n")); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the replica", func() bool { return c.info("connected_slaves") == "1" })
	c.fill(true)
	c.Must("BGREWRITEAOF")
	wait.For(t, "the end of the rewrite", func() bool { return c.info("aof_rewrite_in_progress") == "0" && c.info("aof_rewrites") != "0" })
	c.Must("DEL", "string:1", "hash:3")
	c.Must("APPEND", "string:2", " and more")
	c.Must("SPOP", "set:600", "5")
	c.Must("EXPIRE", "list:3", "100000000000")
	c.changeModules(1000)
	c.Must("MULTI")
	c.Must("SET", "in a transaction", "1")
	c.Must("INCRBYFLOAT", "in a transaction", "0.5")
	c.Must("EXEC")
	lines = c.describe()
	id := c.info("master_replid")
	replica.Conn.Close()
	wait.For(t, "the end of the replica", func() bool { return c.info("connected_slaves") == "0" })
	offset, err := strconv.ParseInt(c.info("master_repl_offset"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Conn.Send([]byte("SHUTDOWN\r\n")); err != nil {
		t.Fatal(err)
	}
	if err := s.AwaitEnd(waitForEnd); err != nil {
		t.Fatal(err)
	}
	copyOut(t, filepath.Join(dir, "appendonlydir"), to)
	return lines, []string{id, strconv.FormatInt(offset+1, 10)}
}
