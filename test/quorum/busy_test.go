package quorum

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
)

func TestBusyMembersCauseNoErrors(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--min-sync-replicas", "2", "--enable-debug-command", "yes", "--busy-reply-threshold", "10")
	m, replica, idle := g[0], g[1], g[2]
	target := startMember(t, nil, "127.0.0.1", false)
	m.want("SET moved 1", "OK")
	idle.want("CONFIG SET min-sync-timeout 1500", "OK")
	popper := m.send("BLPOP list 0")
	m.awaitBlocked("1")
	m.want("CONFIG SET min-sync-timeout 1500", "OK")
	m.want("DEBUG SLEEP 3", "OK")

	script := replica.send("EVAL_RO repeat(type)(1)until(false) 0")
	replica.await("PING", "-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.")
	writer := m.send("RPUSH list a")
	idle.awaitCalls("rpush", "1")
	reader, mover := idle.send("LLEN list"), m.send(migrateTo(target, "moved"))
	m.awaitUncommittedFor(4000)
	if got := m.info()["sync_promise"]; got != "holds" {
		t.Errorf("sync_promise is %q: %s", got, m.info()["sync_promise_reason"])
	}
	replica.want("SCRIPT KILL", "OK")
	script.want("-ERR")
	writer.want("1")
	popper.want("list a")
	reader.want("0")
	mover.want("OK")
}

// A long write that waits for its turn through a planned failover has not been executed, and its error must say so.
func TestFailoverRefusesWaitingLongWrites(t *testing.T) {
	t.Parallel()
	m := startGroup(t, 2)[0]
	m.send("JSON.SET numbers $ [" + strings.Repeat("0,", 20_000) + "0]").want("OK")
	var writers []conn
	for range 30 {
		writers = append(writers, m.send("JSON.NUMINCRBY numbers $[*] 1"))
	}
	m.want("FAILOVER", "OK")

	executed := 0
	for _, w := range writers {
		reply, err := w.Reply()
		m.must(err)
		if reply[0] == '$' {
			executed++
		} else if !strings.HasPrefix(string(reply), "-READONLY") {
			t.Fatalf("a writer got %q", reply)
		}
	}
	m.await("JSON.GET numbers $[0]", "["+strconv.Itoa(executed)+"]")
}

// awaitUncommittedFor waits until the oldest uncommitted write has an age.
func (m *member) awaitUncommittedFor(ms int) {
	m.t.Helper()
	wait.For(m.t, "a write has waited", func() bool {
		age, _ := strconv.Atoi(m.info()["sync_waiting_ms"])
		return age > ms
	}, m.explain)
}

func TestReplicaServesUntouchedKeys(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--min-sync-replicas", "2")
	m, replica := g[0], g[1]
	m.want("MSET kept 1 from 2", "OK")
	replica.want("GET kept", "1")
	replica.want("CONFIG SET min-sync-timeout 100", "OK")
	m.must(g[2].Pause())
	m.send("MULTI", "RENAME from to", "INCR n", "EXEC")
	replica.awaitCalls("exec", "1")
	m.must(m.Pause())
	replica.send("GET kept", "EXISTS absent").want("1", "0")
	for _, read := range []string{"GET from", "GET to", "MGET kept n", "DBSIZE", "EVAL_RO return(redis.call('get','n')) 1 kept"} {
		replica.send(read).want("-NOREPLICAS ")
	}

	m.must(m.Resume())
	m.send("FLUSHALL")
	replica.awaitCalls("flushall", "1")
	replica.send("GET kept").want("-NOREPLICAS ")
	m.must(g[2].Resume())
}
