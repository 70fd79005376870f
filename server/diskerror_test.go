package server_test

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// A replica whose disk fails goes on following its master, and says in its log that it cannot save the changes.
func TestChangesThatCannotBeSaved(t *testing.T) {
	t.Parallel()
	dir, m := shortDir(t), newScripted(t)
	s := servertest.Start(t, "dir "+dir, "save 1000 1", "replicaof 127.0.0.1 "+m.port())
	c := s.Dial()
	m.giveAll(0)
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	if err := os.Mkdir(dir+"/dump.rdb", 0o755); err != nil {
		t.Fatal(err)
	}
	c.Want("+Background saving started", "BGSAVE")
	awaitSaveEnd(t, c, "err")
	set := "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n"
	fmt.Fprint(m.conn, set)
	awaitInfo(t, c, "slave_repl_offset", strconv.Itoa(len(set)))
	c.Want(`"1"`, "GET", "a")
	if log := s.Log.String(); !strings.Contains(log, "Replica is applying a command even though it is unable to write to disk.") {
		t.Error(log)
	}
}

// aofRewritten reports whether a server has rewritten its AOF. A replica does so after a full synchronization, and may begin
// a moment after its link is up.
func aofRewritten(c *servertest.Conn) bool {
	return c.Info("aof_rewrites") != "0" && c.Info("aof_rewrite_in_progress") == "0"
}

// While its disk is full, a replica with an AOF goes on following its master without keeping all changes in memory.
// Afterwards it writes the AOF anew.
func TestReplicaWithAFullDisk(t *testing.T) {
	t.Parallel()
	d, m := newSlowDisk(), newScripted(t)
	s := servertest.StartLimited(t, d, 300_000, "replicaof 127.0.0.1 "+m.port(), "appendonly yes", "repl-backlog-size 16kb")
	c := s.Dial()
	m.giveAll(0)
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	await(t, func() bool { return aofRewritten(c) })
	// The test's disk fails only for the files of changes, so a new base file has to be held up in another way while the disk is full.
	c.Want("+OK", "CONFIG", "SET", "rdb-key-save-delay", "100000000")
	d.fails.Store(true)
	sent := 0
	for i := range 100 {
		set := string(resp.AppendCommandStrings(nil, "SET", "k"+strconv.Itoa(i), strings.Repeat("v", 20_000)))
		fmt.Fprint(m.conn, set)
		sent += len(set)
		if i == 0 {
			awaitInfo(t, c, "aof_last_write_status", "err")
		}
	}
	awaitInfo(t, c, "slave_repl_offset", strconv.Itoa(sent))
	await(t, func() bool { return strings.Contains(s.Log.String(), "AOF is incomplete after a write error") })
	awaitInfo(t, c, "aof_last_write_status", "err")
	d.fails.Store(false)
	c.Want("+OK", "CONFIG", "SET", "rdb-key-save-delay", "0")
	awaitInfo(t, c, "aof_last_write_status", "ok")
	digest := c.Do("DEBUG", "DIGEST")
	c.Want("+OK", "DEBUG", "LOADAOF")
	c.Want(digest, "DEBUG", "DIGEST")
}

// Writes are accepted again when the disk has recovered, also if appendfsync was changed or the AOF rewritten since fsync failed.
func TestFailedSyncIsRepeatedUnderEveryPolicy(t *testing.T) {
	for _, policy := range []string{"always", "no", "everysec"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			var broken atomic.Bool
			disk := errfs.New(vfs.OS{})
			c := servertest.StartOn(t, disk, "appendonly yes").Dial()
			disk.Fail(func(op errfs.Op) error {
				if op.Name == "sync" && broken.Load() {
					return syscall.EIO
				}
				return nil
			})
			broken.Store(true)
			c.Want("+OK", "SET", "k", "v")
			awaitInfo(t, c, "aof_last_write_status", "err")
			c.Want("+OK", "CONFIG", "SET", "appendfsync", policy)
			broken.Store(false)
			if policy == "everysec" {
				c.Want("+Background append only file rewriting started", "BGREWRITEAOF")
			}
			awaitInfo(t, c, "aof_last_write_status", "ok")
			c.Want("+OK", "SET", "k", "w")
		})
	}
}
