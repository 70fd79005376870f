package server_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

var ownID, otherID = strings.Repeat("a", 40), strings.Repeat("b", 40)

// startNodeIn starts a cluster node in a directory, with its own line of nodes.conf from the flags on, and that of another master from
// the port on.
func startNodeIn(t *testing.T, dir, own, other string, lines ...string) *servertest.Instance {
	t.Helper()
	writeFiles(t, dir, map[string]string{"nodes.conf": ownID + " 127.0.0.1:1@2 " + own + "\n" + otherID + " 127.0.0.1:" + other + "\n"})
	return servertest.Start(t, append(lines, "dir "+dir, "cluster-enabled yes", "bind 127.0.0.1",
		fmt.Sprint("port ", freePort(t)), fmt.Sprint("cluster-port ", freePort(t)))...)
}

// Keys of another node's slot in the files of Redis 8.4 or Valkey 9 are left from an atomic migration. Those of a key-by-key import stay.
func TestStaleCopiesInFilesOfNewerServersAreDeleted(t *testing.T) {
	for aux, stale := range map[string]bool{"\x09redis-ver\x058.8.0": true, "\x0avalkey-ver\x059.1.0": true, "\x09redis-ver\x057.2.4": false} {
		dir, silent := t.TempDir(), newScripted(t).port()
		writeAOF(t, dir, "file base.rdb seq 1 type b\nfile incr.aof seq 1 type i\n", map[string]string{"incr.aof": "SET {b} copy\nSET {c} moved\nSET {06S} own"})
		writeFiles(t, dir, map[string]string{"appendonlydir/base.rdb": payloadWith("\xfa" + aux)})
		c := startNodeIn(t, dir, "myself,master - 0 0 1 connected 0 [7365-<-"+otherID+"]", silent+"@"+silent+" master - 0 0 2 connected 1-16383", "appendonly yes").Dial()
		if stale {
			await(t, func() bool { return c.Do("DBSIZE") == ":2" })
		} else {
			await(t, func() bool { return strings.Contains(c.Do("CLUSTER", "NODES"), "[3300-<-") })
		}
		if nodes := c.Do("CLUSTER", "NODES"); strings.Contains(nodes, "[3300-<-") == stale {
			t.Errorf("%q: %s", aux, nodes)
		}
		c.Want(":1", "CLUSTER", "COUNTKEYSINSLOT", "7365")
		c.Want(":1", "CLUSTER", "COUNTKEYSINSLOT", "0")
	}
}

// A Valkey replica hides the slots of its master's import until it is told of the end.
func TestPromotedReplicaEndsTheImportsOfItsValkeyMaster(t *testing.T) {
	t.Parallel()
	m, silent := newScripted(t), newScripted(t).port()
	s := startNodeIn(t, t.TempDir(), "myself,slave "+otherID+" 0 0 1 connected", m.port()+"@"+silent+" master - 0 0 1 connected 0-16383")
	c := s.Dial()
	m.giveAll(0)
	ended, open := strings.Repeat("c", 40), strings.Repeat("d", 40)
	var sent string
	for _, words := range []string{
		"ESTABLISH SOURCE " + otherID + " NAME " + ended + " SLOTSRANGE 0 0", "FINISH STATE SUCCESS NAME " + ended + " MESSAGE none",
		"ESTABLISH SOURCE " + otherID + " NAME " + open + " SLOTSRANGE 1 1",
	} {
		sent += command(strings.Fields("CLUSTER SYNCSLOTS " + words)...)
	}
	fmt.Fprint(m.conn, sent)
	await(t, func() bool { return c.Info("slave_repl_offset") == fmt.Sprint(len(sent)) })
	c.Want("+OK", "CLUSTER", "FAILOVER", "TAKEOVER")
	await(t, func() bool { return c.Do("SET", "k", "v") == "+OK" })

	r := dialReplica(t, s, "capa psync2")
	fmt.Fprint(r.conn, "REPLCONF version 9.1.0\r\n")
	r.expect("-ERR") // the server notes the version, and answers as Redis does
	fmt.Fprintf(r.conn, "PSYNC %s %d\r\n", masterReplID, len(sent)+1)
	r.expect("+CONTINUE")
	stream := servertest.NewConn(t, &buffered{r.conn, r.in})
	for {
		if words := stream.Read().Elems; len(words) > 6 && string(words[2].Str) == "FINISH" {
			if string(words[4].Str) != "FAILED" || string(words[6].Str) != open {
				t.Errorf("the migration %s ends with %s", words[6].Str, words[4].Str)
			}
			return
		}
	}
}

// startReplicaOf starts a replica of a scripted master that serves all slots but 3300, whose owner never answers.
func startReplicaOf(t *testing.T, m *scripted, lines ...string) *servertest.Instance {
	silent := newScripted(t).port()
	source := strings.Repeat("e", 40) + " 127.0.0.1:" + silent + "@" + silent + " master - 0 0 2 connected 3300"
	return startNodeIn(t, t.TempDir(), "myself,slave "+otherID+" 0 0 1 connected",
		m.port()+"@"+silent+" master - 0 0 1 connected 0-3299 3301-16383\n"+source, lines...)
}

// A promoted replica deletes what an unfinished import has brought to its master without asking the source, where keys may be deleted.
func TestPromotedReplicaDeletesTheCopiesOfAnImport(t *testing.T) {
	t.Parallel()
	for _, begin := range [][]string{
		strings.Fields("CLUSTER SYNCSLOTS ESTABLISH SOURCE x NAME n SLOTSRANGE 0 0 3300 3300"),
		{"CLUSTER", "SYNCSLOTS", "CONF", "ASM-TASK", "n:x:y:import:connecting:0-0 3300-3300"},
	} {
		m := newScripted(t)
		c := startReplicaOf(t, m).Dial()
		m.giveAll(0)
		sent := command(begin...) + command("SET", "{b}", "copy") + command("SET", "{06S}", "own")
		fmt.Fprint(m.conn, sent)
		await(t, func() bool { return c.Info("slave_repl_offset") == fmt.Sprint(len(sent)) })
		c.Want("+OK", "CLUSTER", "FAILOVER", "TAKEOVER")
		await(t, func() bool { return c.Do("DBSIZE") == ":1" })
		c.Want(":1", "CLUSTER", "COUNTKEYSINSLOT", "0")
	}
}

// A Valkey master that shuts down names its successor in the stream, by the ID that the replica has told it.
func TestMasterOrdersAFailoverInTheStream(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	s := startReplicaOf(t, m)
	c := s.Dial()
	m.giveAll(0)
	if m.nodeID != ownID {
		t.Errorf("the replica has told the ID %q", m.nodeID)
	}
	const accepted = "Forced failover user request accepted"
	sent := command("CLUSTER", "FAILOVER", "FORCE", "REPLICAID", otherID)
	fmt.Fprint(m.conn, sent)
	await(t, func() bool { return c.Info("slave_repl_offset") == fmt.Sprint(len(sent)) })
	if log := s.Log.String(); strings.Contains(log, accepted) || c.Info("unexpected_error_replies") != "0" {
		t.Error(log)
	}
	fmt.Fprint(m.conn, command("CLUSTER", "FAILOVER", "FORCE", "REPLICAID", ownID))
	await(t, func() bool { return strings.Contains(s.Log.String(), "orders a failover") })
	m.conn.Close() // a master that has said nothing on the bus is believed when it has gone
	await(t, func() bool { return strings.Contains(s.Log.String(), accepted) })
}

// Valkey propagates a takeover that has deleted the keys of an import.
func TestTakeoverInAStreamOrAnAOFIsIgnored(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	s := startReplicaOf(t, m)
	c := s.Dial()
	m.giveAll(0)
	sent := command("MULTI") + command("SET", "k", "v") + command("CLUSTER", "FAILOVER", "TAKEOVER") + command("EXEC") + command("CLUSTER", "RESET")
	fmt.Fprint(m.conn, sent)
	await(t, func() bool {
		return c.Info("slave_repl_offset") == fmt.Sprint(len(sent)) || strings.Contains(c.Do("CLUSTER", "NODES"), "myself,master")
	})
	if nodes := c.Do("CLUSTER", "NODES"); !strings.Contains(nodes, "myself,slave") || c.Info("unexpected_error_replies") != "0" {
		t.Fatalf("after the stream:\n%s", nodes)
	}

	dir, silent := t.TempDir(), newScripted(t).port()
	writeAOF(t, dir, "file incr.aof seq 1 type i\n", map[string]string{"incr.aof": "SET k v\nCLUSTER FAILOVER TAKEOVER"})
	c = startNodeIn(t, dir, "myself,slave "+otherID+" 0 0 1 connected", silent+"@"+silent+" master - 0 0 1 connected 0-16383", "appendonly yes").Dial()
	if nodes := c.Do("CLUSTER", "NODES"); !strings.Contains(nodes, "myself,slave") || c.Info("aof_load_skipped_writes") != "0" {
		t.Errorf("after the AOF:\n%s", nodes)
	}
}
