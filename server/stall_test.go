package server_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/base/serving"
	"kvorum/resp"
	"kvorum/server/servertest"
)

func followServer(c *servertest.Conn, master *servertest.Conn) {
	c.Want("+OK", "REPLICAOF", "127.0.0.1", master.Info("tcp_port"))
}

// reachable adds to a configuration what a master needs.
func reachable(t *testing.T, lines ...string) []string {
	return append(lines, "bind 127.0.0.1", fmt.Sprint("port ", freePort(t)), "repl-diskless-sync-delay 0")
}

// dialAsSentinel makes the two connections of a Sentinel, and returns that for commands.
func dialAsSentinel(s *servertest.Instance) *servertest.Conn {
	s.Dial().Do("SUBSCRIBE", "__sentinel__:hello")
	c := s.Dial()
	c.Want("+OK", "CLIENT", "SETNAME", "sentinel-12345678-cmd")
	return c
}

func wantInteger(t *testing.T, c *servertest.Conn, want int64) {
	t.Helper()
	if v := c.Read(); v.Int != want {
		t.Fatalf("the reply is %s, want %d", v.Text(), want)
	}
}

func TestStalledMasterAnswersOnlyInheritedWrites(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	old := servertest.StartOn(t, d, reachable(t, "appendonly yes")...)
	defer d.goOn()
	sentinel, successor := dialAsSentinel(old), servertest.Start(t, reachable(t)...).Dial()
	early, late, lost := old.Dial(), old.Dial(), old.Dial()
	followServer(successor, sentinel)
	awaitInfo(t, successor, "master_link_status", "up")

	d.stop()
	early.Send("INCR", "n")
	await(t, func() bool { return sentinel.Do("PING") == "-"+serving.StalledError })
	late.Send("EVAL", "return redis.call('INCR', 'n')", "0")
	await(t, func() bool { return successor.Do("GET", "n") == `"2"` })
	successor.Want("+OK", "REPLICAOF", "127.0.0.1", "0")
	lost.Send("INCR", "n")
	await(t, func() bool { return sentinel.Do("GET", "n") == `"3"` })

	followServer(sentinel, successor)
	sentinel.Do("CLIENT", "KILL", "TYPE", "normal")
	d.goOn() // too late: the AOF of a demoted master promises nothing
	wantNothing(t, early)
	successor.Want("+OK", "REPLICAOF", "NO", "ONE")
	wantInteger(t, early, 1)
	wantInteger(t, late, 2)
	early.WantClosed()
	lost.WantClosed()
}

func TestStalledMasterOfGroupAnswersCommittedWrites(t *testing.T) {
	t.Parallel()
	member := func() []string { return reachable(t, "min-sync-replicas 1", "min-sync-timeout 60000") }
	d := newSlowDisk()
	old := servertest.StartOn(t, d, append(member(), "appendonly yes", "appendfsync always")...)
	defer d.goOn()
	sentinel, writer := dialAsSentinel(old), old.Dial()
	successor, third := servertest.Start(t, member()...).Dial(), servertest.Start(t, member()...).Dial()
	followServer(successor, sentinel)
	followServer(third, sentinel)
	awaitInfo(t, successor, "sync_members", "3")
	awaitInfo(t, sentinel, "sync_members_changing", "0")
	awaitInfo(t, sentinel, "sync_failover_possible", "1")
	await(t, func() bool { return writer.Do("SET", "n", "0") == "+OK" })

	d.stop()
	writer.Send("INCR", "n")
	await(t, func() bool { return sentinel.Do("PING") == "-"+serving.StalledError })
	successor.Want("+OK", "REPLICAOF", "NO", "ONE")
	wantInteger(t, writer, 1)
}

func TestSuccessorConfirmsOnlyWhatItsAOFHas(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	old := servertest.Start(t, reachable(t)...).Dial()
	successor := servertest.StartOn(t, d, "appendonly yes", "appendfsync always").Dial()
	defer d.goOn()
	followServer(successor, old)
	awaitInfo(t, successor, "master_link_status", "up")
	old.Want("+OK", "SET", "k", "old")
	old.Do("WAITAOF", "0", "1", "0")
	id := old.Info("master_replid")

	d.writes.Store(true)
	d.stop()
	old.Want("+OK", "SET", "k", "new")
	await(t, func() bool { return successor.Do("GET", "k") == `"new"` })
	successor.Want("+OK", "REPLICAOF", "NO", "ONE")
	successor.Want(":-1", "REPLCONF", "INHERITED", id)
	d.goOn()
	await(t, func() bool {
		successor.Send("REPLCONF", "INHERITED", id)
		return successor.Read().Int > 0
	})
	successor.Want(":0", "REPLCONF", "INHERITED", "unrelated")
}

func TestFormerMasterDismissesWritersThatCameLate(t *testing.T) {
	t.Parallel()
	old, unwatched := servertest.Start(t), servertest.Start(t).Dial()
	unwatched.Want("+OK", "REPLICAOF", "127.0.0.1", "0")
	dialAsSentinel(old).Want("+OK", "REPLICAOF", "127.0.0.1", "0")
	reader, writers := old.Dial(), map[*servertest.Conn][]string{
		old.Dial(): {"SET", "k", "v"},
		old.Dial(): {"EVAL", "return redis.call('SET', 'k', 'v')", "0"},
		old.Dial(): {"EVAL", "#!lua\nreturn 1", "0"},
	}
	for writer, request := range writers {
		await(t, func() bool {
			_, _ = writer.Conn.Write(resp.AppendCommandStrings(nil, request...)) // after an error the read fails, too
			v, err := writer.TryRead()
			if err == nil && !strings.Contains(v.Text(), "READONLY") {
				t.Fatalf("%q: %s", request, v.Text())
			}
			return err != nil
		})
	}
	for range 2 {
		reader.Want(":0", "EVAL", "return redis.call('EXISTS', 'k')", "0")
		unwatched.Want("-READONLY You can't write against a read only replica.", "SET", "k", "v")
	}
}
