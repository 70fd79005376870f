package server_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// soundStream is what a replica can apply before a write fails.
var soundStream = command("SELECT", "0") + command("SET", "a", "1") + command("RPUSH", "list", "x")

// Two ways to fail: with no effect, and with some.
var (
	unknownWrite = command("TS.ADD", "doc", "$", "secret")
	partialWrite = command("MULTI") + command("SET", "b", "1") + command("INCR", "list") + command("EXEC")
)

// diverge sends a replica soundStream, a write that fails, and more. It returns when the replica has closed the link, and
// checks that it has not acknowledged the write.
func (m *scripted) diverge(failing string) {
	m.t.Helper()
	fmt.Fprint(m.conn, soundStream+failing+command("SET", "a", "2")+command("REPLCONF", "GETACK", "*"))
	sent, _ := io.ReadAll(m.in) // the replica may reset the connection
	words := strings.Split(string(sent), "\r\n")
	for i, word := range words {
		if word != "ACK" || i+2 >= len(words) {
			continue
		}
		if offset, _ := strconv.Atoi(words[i+2]); offset > len(soundStream) {
			m.t.Errorf("the replica has acknowledged offset %d, and the failed write begins at %d", offset, len(soundStream))
		}
	}
}

// payloadWith returns a payload with some items.
func payloadWith(items string) string {
	return "REDIS0011\xfe\x00" + items + "\xff" + strings.Repeat("\x00", 8)
}

// Items of a payload: the string a, and a key of a module.
const (
	repairedKey = "\x00\x01a\x08repaired"
	moduleKey   = "\x07\x03doc\x81\x12\x34\x56\x78\x90\xab\xc0\x01\x05\x05value\x00"
)

// resync expects the request for a full resync, and answers it with a payload of the same replication ID.
func (m *scripted) resync(payload string) {
	m.t.Helper()
	m.shakeHands()
	m.answer("PSYNC ? -1", fmt.Sprintf("+FULLRESYNC %s 1000\r\n$%d\r\n%s", masterReplID, len(payload), payload))
}

func wantInfo(t *testing.T, c *servertest.Conn, fields map[string]string) {
	t.Helper()
	for name, want := range fields {
		if have := c.Info(name); have != want {
			t.Errorf("%s is %q, not %q", name, have, want)
		}
	}
}

func TestDivergedReplicaIsRepairedByAFullResync(t *testing.T) {
	t.Parallel()
	for failing, reason := range map[string]string{
		unknownWrite:                             "TS.ADD failed: ERR unknown command 'TS.ADD'",
		partialWrite:                             "INCR failed: WRONGTYPE Operation against a key holding the wrong kind of value",
		command("FUNCTION", "DELETE", "missing"): "FUNCTION failed: ERR Library not found",
	} {
		m, port := newScripted(t), strconv.Itoa(freePort(t))
		c := servertest.Start(t, "replicaof 127.0.0.1 "+m.port(), "bind 127.0.0.1", "port "+port, "repl-diskless-sync-delay 0").Dial()
		m.giveAll(0)
		sub := servertest.Start(t, "replicaof 127.0.0.1 "+port).Dial()
		await(t, func() bool { return sub.Info("master_link_status") == "up" })

		m.diverge(failing)
		await(t, func() bool { return c.Info("master_link_status") == "down" && sub.Info("master_link_status") == "down" })
		wantInfo(t, c, map[string]string{"replica_diverged": "1", "replica_diverged_reason": reason, "slave_priority": "2147483647", "unexpected_error_replies": "1"})
		c.Want(`"1"`, "GET", "a")
		c.Want("-ERR PSYNC FAILOVER can't be sent to a replica that has diverged.", "PSYNC", masterReplID, "1", "FAILOVER")
		if offset, _ := strconv.Atoi(sub.Info("slave_repl_offset")); offset > len(soundStream) {
			t.Errorf("the sub-replica is at offset %d, and the failed write begins at %d", offset, len(soundStream))
		}

		m.resync(payloadWith(repairedKey))
		await(t, func() bool { return sub.Do("GET", "a") == `"repaired"` })
		wantInfo(t, c, map[string]string{"replica_diverged": "0", "slave_priority": "100", "master_sync_last_full_reason": "diverged"})
	}
}

// Requests between servers may be unknown to a replica, or renamed there, without any harm to its data.
func TestErrorsWithoutDataAreNoDivergence(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	c := servertest.Start(t, "replicaof 127.0.0.1 "+m.port(), `rename-command PUBLISH ""`).Dial()
	m.giveAll(0)
	fmt.Fprint(m.conn, command("REPLCONF", "NEWOPTION", "1")+command("PUBLISH", "channel", "text")+command("SCRIPT", "LOAD", "(")+
		command("CLUSTER", "SETSLOT", "7", "STABLE")+command("CLUSTER", "SYNCSLOTS", "CONF", "ASM-TASK", "x")+soundStream)
	await(t, func() bool { return c.Do("GET", "a") == `"1"` && c.Info("unexpected_error_replies") == "4" })
	wantInfo(t, c, map[string]string{"replica_diverged": "0", "master_link_status": "up"})
}

// The old data stay even where they would have to make room for the new ones.
func TestFailedResyncKeepsTheDataOfADivergedReplica(t *testing.T) {
	t.Parallel()
	for _, load := range []string{"swapdb", "flush-before-load"} {
		m := newScripted(t)
		s := servertest.Start(t, "replicaof 127.0.0.1 "+m.port(), "repl-diskless-load "+load)
		m.giveAll(0)
		m.diverge(unknownWrite)
		m.resync(payloadWith(repairedKey + moduleKey))
		await(t, func() bool { return strings.Contains(s.Log.String(), "again in 10 seconds") })
		c := s.Dial()
		c.Want(`"1"`, "GET", "a")
		wantInfo(t, c, map[string]string{"replica_diverged": "1"})
	}
}

func TestDivergedReplicaLoadsAStagedPayload(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	c := servertest.Start(t, "replicaof 127.0.0.1 "+m.port(), "repl-diskless-load flush-before-load").Dial()
	m.giveAll(0)
	m.diverge(unknownWrite)
	const keys = 100_000 // more than the scanner reads at once
	var items strings.Builder
	for i := range keys {
		fmt.Fprintf(&items, "\x00\x06%06d\x10%016d", i, i)
	}
	m.resync(payloadWith(items.String() + repairedKey))
	await(t, func() bool { return c.Do("GET", "a") == `"repaired"` })
	c.Want(":"+strconv.Itoa(keys+1), "DBSIZE")
}

// After a restart a replica continues in front of the failed write, or has no replication ID if a part of the write was applied.
func TestFilesOfADivergedReplicaDoNotClaimTheFailedWrite(t *testing.T) {
	t.Parallel()
	for _, persistence := range []string{"appendonly yes", "save 3600 1"} {
		for _, c := range []struct{ failing, psync, b string }{
			{unknownWrite, fmt.Sprintf("PSYNC %s %d", masterReplID, len(soundStream)+1), ":0"},
			{partialWrite, "PSYNC ? -1", ":1"},
		} {
			dir, m := t.TempDir(), newScripted(t)
			s := servertest.Start(t, "dir "+dir, persistence, "replicaof 127.0.0.1 "+m.port())
			before := s.Dial()
			m.giveAll(0)
			await(t, func() bool {
				return before.Info("master_link_status") == "up" && (before.Info("aof_enabled") == "0" || aofRewritten(before))
			})
			m.diverge(c.failing)
			before.Send("SHUTDOWN")
			s.AwaitEnd()

			again, m := t.TempDir(), newScripted(t)
			if err := os.CopyFS(again, os.DirFS(dir)); err != nil {
				t.Fatal(err)
			}
			after := servertest.Start(t, "dir "+again, persistence, "replicaof 127.0.0.1 "+m.port()).Dial()
			m.shakeHands()
			if have := m.read(); have != c.psync {
				t.Errorf("%s: the replica says %q, not %q", persistence, have, c.psync)
			}
			after.Want(c.b, "EXISTS", "b")
		}
	}
}

func TestWritesThatTheAOFSkipsAreCounted(t *testing.T) {
	dir := t.TempDir()
	aof := soundStream + command("INCR", "list") + command("SET", "k", "v", "NEWOPTION") + partialWrite + command("SET", "last", "1")
	if err := os.WriteFile(filepath.Join(dir, "appendonly.aof"), []byte(aof), 0o644); err != nil {
		t.Fatal(err)
	}
	s := servertest.Start(t, "dir "+dir, "appendonly yes")
	c := s.Dial()
	await(t, func() bool { return c.Do("EXISTS", "a", "b", "last") == ":3" })
	wantInfo(t, c, map[string]string{"aof_load_skipped_writes": "3"})
	for text, want := range map[string]int{"after processing the command 'INCR'": 2, "syntax error' after processing the command 'SET'": 1} {
		if have := strings.Count(s.Log.String(), text); have != want {
			t.Errorf("the log has %q %d times, not %d:\n%s", text, have, want, s.Log)
		}
	}
}
