package server_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// Directives that limit what clients may do on a replica, or on a master without replicas, apply
// from the reply to CONFIG SET on.
func TestReplicationSettingsAreInForce(t *testing.T) {
	c := servertest.Start(t).Dial()
	c.Want("+OK", "CONFIG", "SET", "min-replicas-to-write", "1")
	c.Want("-NOREPLICAS Not enough good replicas to write.", "SET", "a", "1")
	c.Want("+OK", "CONFIG", "SET", "min-replicas-max-lag", "0")
	c.Want("+OK", "SET", "a", "1")
	c.Want("+OK", "CONFIG", "SET", "min-replicas-max-lag", "10", "min-replicas-to-write", "0")
	c.Want("+OK", "SET", "a", "2")
	c.Want("+OK", "REPLICAOF", "127.0.0.1", "1")
	await(t, func() bool { return c.Info("role") == "slave" })
	c.Want("-READONLY You can't write against a read only replica.", "SET", "a", "3")
	c.Want("+OK", "CONFIG", "SET", "replica-read-only", "no")
	c.Want("+OK", "SET", "a", "3")
	c.Want("+OK", "CONFIG", "SET", "replica-serve-stale-data", "no")
	c.Want("-MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.", "GET", "a")
	c.Want("+OK", "CONFIG", "SET", "replica-serve-stale-data", "yes")
	c.Want(`"3"`, "GET", "a")
	c.Want("+OK", "REPLICAOF", "NO", "ONE")
}

// At EXEC a transaction is refused if the server's role at this moment does not allow one of its
// commands.
func TestRoleAtExec(t *testing.T) {
	s := servertest.Start(t, "replica-serve-stale-data no")
	c, other := s.Dial(), s.Dial()
	c.Want("+OK", "SET", "a", "1")
	for _, word := range []string{"GET a", "PING", "SET a 2"} {
		words := strings.Fields(word)
		c.Want("+OK", "MULTI")
		c.Want("+QUEUED", "INFO")
		c.Want("+QUEUED", words...)
		other.Want("+OK", "REPLICAOF", "127.0.0.1", "1")
		want := "-EXECABORT Transaction discarded because of: MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
		if words[0] == "SET" {
			want = "-EXECABORT Transaction discarded because of: READONLY You can't write against a read only replica."
		}
		c.Want(want, "EXEC")
		c.Want("-ERR EXEC without MULTI", "EXEC")
		c.Want("+OK", "MULTI")
		c.Want("+QUEUED", "INFO", "server")
		if reply := c.Do("EXEC"); strings.HasPrefix(reply, "-") {
			t.Errorf("INFO in a transaction: %s", reply)
		}
		c.Want("+OK", "MULTI")
		other.Want("+OK", "REPLICAOF", "NO", "ONE")
		c.Want("+QUEUED", words...)
		if reply := c.Do("EXEC"); strings.HasPrefix(reply, "-") {
			t.Errorf("%s by a master: %s", word, reply)
		}
	}
}

// While a replica has loaded its master's data and does not use them yet, its files have the old data. So they must not
// name the replication ID of the new ones: a server that starts from such a file would go on at the wrong place in the stream.
func TestFileNamesTheReplIDOfItsData(t *testing.T) {
	port := strconv.Itoa(freePort(t))
	master := servertest.Start(t, "repl-diskless-sync-delay 0", "bind 127.0.0.1", "port "+port).Dial()
	in := servertest.Start(t, "appendonly yes")
	c := in.Dial()
	names := func(id string) bool { // reports whether a new file names a replication ID
		t.Helper()
		c.Want("+OK", "SAVE")
		file, err := os.ReadFile(filepath.Join(filepath.Dir(in.File), "dump.rdb"))
		if err != nil {
			t.Fatal(err)
		}
		return bytes.Contains(file, []byte(id))
	}
	release := in.Server.HoldAOF() // the data cannot be replaced before the AOF has ended
	c.Want("+OK", "REPLICAOF", "127.0.0.1", port)
	await(t, func() bool { return strings.Contains(in.Log.String(), "Flushing old data") })
	id := master.Info("master_replid")
	if names(id) {
		t.Error("a file with the old data names the new history")
	}
	release()
	await(t, func() bool { return c.Info("master_link_status") == "up" })
	if !names(id) {
		t.Error("a file with the new data does not name their history")
	}
}
