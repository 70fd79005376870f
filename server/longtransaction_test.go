package server_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"kvorum/server/servertest"
)

// What could break: somebody holds locks, pins or the gate, and waits for what needs them. Then writers wait for
// ever, which the tests show as requests without a reply.

// fillBig makes a set that is read in slices, while nobody may change it.
func fillBig(c *servertest.Conn, key string) {
	args := []string{"SADD", key}
	for i := range 10_000 {
		args = append(args, fmt.Sprint(i))
	}
	c.Do(args...)
}

// A long read of a transaction pins its keys. Commands before it that wait until no key is pinned, or that end their
// own client, do not keep others from these keys.
func TestLongReadsBehindOtherCommandsOfATransaction(t *testing.T) {
	t.Parallel()
	s := startBusy(t, "enable-debug-command yes", "io-threads 2", "appendonly yes")
	other := s.Dial()
	for _, first := range [][]string{
		{"REPLICAOF", "NO", "ONE"}, {"REPLICAOF", "127.0.0.1", "1"}, {"DEBUG", "LOADAOF"}, {"BGREWRITEAOF"}, {"FLUSHALL"}, {"FLUSHALL", "SYNC"},
		{"CLIENT", "KILL", "SKIPME", "no", "ID"}, {"ACL", "DELUSER", "own"}, {"CONFIG", "REWRITE"}, {"ACL", "SAVE"}, {"KEYS", "*"}, {"INFO"},
	} {
		c := s.Dial()
		fillBig(c, "big")
		if first[0] == "CLIENT" {
			first = append(first, c.Do("CLIENT", "ID")[1:])
		}
		if first[0] == "ACL" {
			c.Want("+OK", "ACL", "SETUSER", "own", "on", "nopass", "allkeys", "+@all")
			c.Want("+OK", "AUTH", "own", "")
		}
		c.Send("MULTI")
		c.Send(first...)
		c.Send("SMEMBERS", "big")
		c.Send("EXEC")
		for range 4 {
			if _, err := c.TryRead(); err != nil {
				break
			}
		}
		other.Want("+OK", "REPLICAOF", "NO", "ONE")
		if v := other.Do("SADD", "big", "x"); v != ":1" && v != ":0" {
			t.Errorf("%q: SADD replies %s", first, v)
		}
		other.Want("+OK", "FLUSHALL")
	}
}

// A client is lost while a script of its transaction runs for long. What a long read behind the script has pinned is
// free afterwards.
func TestClientOfALongTransactionIsLost(t *testing.T) {
	s := startBusy(t, "io-threads 2")
	c, other := s.Dial(), s.Dial()
	fillBig(other, "big")
	c.Write([]byte(command("MULTI") + command("EVAL", endless, "0") + command("SMEMBERS", "big") + command("EXEC")))
	awaitBusy(t, other)
	c.Close()
	other.Want("+OK", "SCRIPT", "KILL")
	await(t, func() bool { return other.Do("SADD", "big", "x") == ":1" }) // BUSY until the script has seen that it must end
	other.Want("+OK", "FLUSHALL")
}

// FLUSHALL of a script saves the empty data before the script's client gets its reply, as FLUSHALL does.
func TestFlushallInAScriptSaves(t *testing.T) {
	dir := t.TempDir()
	c := servertest.Start(t, "dir "+dir, "save 3600 1").Dial()
	for _, lines := range [][]string{{"EVAL"}, {"MULTI", "EVAL", "EXEC"}} {
		c.Want("+OK", "SET", "the-key", "v")
		c.Want("+OK", "SAVE")
		for _, line := range lines {
			if line == "EVAL" {
				c.Do("EVAL", "return redis.call('flushall')", "0")
			} else {
				c.Do(line)
			}
		}
		if file, err := os.ReadFile(filepath.Join(dir, "dump.rdb")); err != nil || bytes.Contains(file, []byte("the-key")) {
			t.Errorf("%q: the file has the key still (%v)", lines, err)
		}
	}
}
