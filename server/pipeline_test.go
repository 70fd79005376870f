package server_test

import (
	"slices"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// Requests that arrive together are parsed together, and the server checks settings, role and
// free memory only once for all of them. A command must still see what the command before it has
// changed. The expected replies are the beginnings of those of redis-server 7.0.15; an empty one
// means that the connection is closed.
func TestChangesHoldWithinAPipeline(t *testing.T) {
	t.Parallel()
	const oom, few = "-OOM", "-NOREPLICAS"
	for _, c := range []struct {
		name            string
		requests, wants []string
	}{
		{"limit of arguments", []string{"CONFIG SET proto-max-bulk-len 1048576", "*2\r\n$3\r\nGET\r\n$1048577\r\n"},
			[]string{"+OK", "-ERR Protocol error: invalid bulk length", ""}},
		{"limit of clients without password", []string{"CONFIG SET requirepass secret", "RESET", "DEL a b c d e f g h i j k", "PING"},
			[]string{"+OK", "+RESET", "-ERR Protocol error: unauthenticated multibulk length", ""}},
		{"encodings in a transaction", []string{"MULTI", "CONFIG SET hash-max-listpack-entries 1", "HSET h a 1 b 2", "OBJECT ENCODING h", "EXEC"},
			[]string{"+OK", "+QUEUED", "+QUEUED", "+QUEUED", `*3 +OK :2 "hashtable"`}},
		{"slow log in a transaction", []string{"MULTI", "CONFIG SET slowlog-log-slower-than 0", "SET a 1", "CONFIG SET slowlog-log-slower-than -1", "EXEC", "SLOWLOG LEN"},
			[]string{"+OK", "+QUEUED", "+QUEUED", "+QUEUED", "*3 +OK +OK +OK", ":2"}},
		{"replicas wanted behind a transaction", []string{"MULTI", "CONFIG SET min-replicas-to-write 1", "SET a 1", "EXEC", "SET a 2"},
			[]string{"+OK", "+QUEUED", "+QUEUED", "*2 +OK +OK", few}},
		{"lag of replicas", []string{"CONFIG SET min-replicas-to-write 1", "SET a 1", "CONFIG SET min-replicas-max-lag 0", "SET a 2", "CONFIG SET min-replicas-max-lag 10", "SET a 3"},
			[]string{"+OK", few, "+OK", "+OK", "+OK", few}},
		{"pause", []string{"CLIENT PAUSE 100000 WRITE", "CLIENT UNPAUSE", "SET a 1"}, []string{"+OK", "+OK", "+OK"}},
		{"role", []string{"REPLICAOF 127.0.0.1 1", "SET a 1", "CONFIG SET replica-read-only no", "SET a 1", "CONFIG SET replica-serve-stale-data no", "GET a"},
			[]string{"+OK", "-READONLY", "+OK", "+OK", "+OK", "-MASTERDOWN"}},
		{"memory taken by few bytes", []string{"CONFIG SET maxmemory 20000000", "SETRANGE big 30000000 x", "SET a 1", "DEL big", "SET a 2", "SETBIT big 240000000 1", "SET a 3"},
			[]string{"+OK", ":30000001", oom, ":1", "+OK", ":0", oom}},
		{"memory taken by a copy", []string{"CONFIG SET maxmemory 50000000", "SETRANGE big 30000000 x", "SET a 1", "COPY big other", "SET a 2", "UNLINK big", "SET a 3"},
			[]string{"+OK", ":30000001", "+OK", ":1", oom, ":1", "+OK"}},
		{"memory taken by a transaction", []string{"CONFIG SET maxmemory 20000000", "MULTI", "SETRANGE big 30000000 x", "EXEC", "SET a 1", "FLUSHALL", "SET a 2"},
			[]string{"+OK", "+OK", "+QUEUED", "*1 :30000001", oom, "+OK", "+OK"}},
		{"limit of memory", []string{"SETRANGE big 30000000 x", "CONFIG SET maxmemory 20000000", "SET a 1", "CONFIG SET maxmemory 0", "SET a 2"},
			[]string{":30000001", "+OK", oom, "+OK", "+OK"}},
		{"policy of eviction", []string{"CONFIG SET maxmemory 20000000", "SETRANGE big 30000000 x", "SET a 1", "CONFIG SET maxmemory-policy allkeys-random", "SET a 2", "EXISTS big"},
			[]string{"+OK", ":30000001", oom, "+OK", "+OK", ":0"}},
		{"a key that may be evicted now", []string{"CONFIG SET maxmemory 20000000 maxmemory-policy volatile-ttl", "SETRANGE big 30000000 x", "SET a 1", "EXPIRE big 1000", "SET a 2", "EXISTS big"},
			[]string{"+OK", ":30000001", oom, ":1", "+OK", ":0"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			conn := servertest.Start(t, "slowlog-log-slower-than -1").Dial()
			var all []string
			for _, line := range c.requests {
				if line[0] != '*' { // other lines are the beginning of a request in the form of the protocol
					line = command(strings.Fields(line)...)
				}
				all = append(all, line)
			}
			conn.Write([]byte(strings.Join(all, "")))
			for i, want := range c.wants {
				v, err := conn.TryRead()
				have := ""
				if err == nil {
					have = strings.Join(strings.Fields(v.Text()), " ")
				}
				if (err != nil) != (want == "") || !strings.HasPrefix(have, want) {
					t.Fatalf("reply %d: %q (%v), want %q", i, have, err, want)
				}
			}
		})
	}
}

// Another loop frees a large value in slices. The memory must be available to a write that is
// sent after the reply to the DEL.
func TestFreedMemoryCountsOnAllLoops(t *testing.T) {
	t.Parallel()
	in := servertest.Start(t, "io-threads 3", "maxmemory 24mb")
	conns := []*servertest.Conn{in.Dial(), in.Dial(), in.Dial(), in.Dial()}
	row := slices.Repeat([]string{strings.Repeat("v", 1000)}, 200)
	for round := range 4 {
		c := conns[round%len(conns)]
		for !strings.HasPrefix(c.Do(append([]string{"RPUSH", "list"}, row...)...), "-OOM") {
		}
		c.Want(":1", "DEL", "list")
		for _, other := range conns {
			other.Want("+OK", "SET", "a", "b")
		}
	}
}
