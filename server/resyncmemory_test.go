package server_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// A replica loads its master's data beside its own, unless memory does not do for both, or the configuration
// says so: then its own data go first, and clients get LOADING. If the connection ends before all data have
// come, the replica has none, and knows that it has to ask for everything.
func TestOldDataMakeRoom(t *testing.T) {
	t.Parallel() // the test takes seconds and hardly any work
	donor := servertest.Start(t, "repl-diskless-sync-delay 0")
	donor.Dial().Want("+OK", "MSET", "a", "1", "b", "2")
	taker := askFull(t, donor, false)
	taker.begin()
	data := taker.payload()
	const checksumAndEnd = 9
	const loading = "-LOADING Redis is loading the dataset in memory"
	follow := func(conn *servertest.Conn, m *scripted) { // the replica gets nearly all data
		conn.Want("+OK", "REPLICAOF", "127.0.0.1", m.port())
		m.shakeHands()
		m.answer("PSYNC ", fmt.Sprintf("+FULLRESYNC %s 1000\r\n$%d\r\n%s", masterReplID, len(data), data[:len(data)-checksumAndEnd]))
	}

	for _, c := range []struct {
		load, maxmemory string
		drops           bool
	}{
		{"disabled", "0", false},
		{"disabled", "1", true},
		{"swapdb", "1", false},
		{"flush-before-load", "0", true},
	} {
		t.Run(c.load+" "+c.maxmemory, func(t *testing.T) {
			in := servertest.Start(t, "repl-diskless-load "+c.load)
			conn, m := in.Dial(), newScripted(t)
			conn.Want("+OK", "SET", "old", "1")
			conn.Want("+OK", "CONFIG", "SET", "maxmemory", c.maxmemory)
			follow(conn, m)
			old := `"1"`
			if c.drops {
				await(t, func() bool { return conn.Do("GET", "old") == loading })
				if have := conn.Info("loading"); have != "1" {
					t.Errorf("INFO says loading:%s", have)
				}
				old = "$-1"
			}
			m.conn.Close()
			await(t, func() bool { return conn.Do("GET", "old") == old })
			m.shakeHands()
			m.answer("PSYNC ? -1", fmt.Sprintf("+FULLRESYNC %s 1000\r\n$%d\r\n%s", masterReplID, len(data), data))
			await(t, func() bool { return conn.Info("master_link_status") == "up" })
			conn.Want(":2", "EXISTS", "a", "b", "old")
			conn.Want("+OK", "DEBUG", "MEMCHECK")
		})
	}

	// A replica that becomes the master without data does not continue the history that it had: replicas of this history
	// would keep data that their master does not have. Nor does it continue its AOF, which has the old data.
	conn, m := servertest.Start(t, "repl-diskless-load flush-before-load", "appendonly yes").Dial(), newScripted(t)
	conn.Want("+OK", "SET", "old", "1")
	follow(conn, m)
	await(t, func() bool { return conn.Do("GET", "old") == loading })
	m.conn.Close()
	await(t, func() bool { return conn.Do("GET", "old") == "$-1" })
	conn.Want("+OK", "REPLICAOF", "NO", "ONE")
	if id := conn.Info("master_replid2"); id != strings.Repeat("0", 40) {
		t.Errorf("a master without data continues the history %s", id)
	}
	conn.Want("+OK", "SET", "new", "1")
	await(t, func() bool {
		return conn.Info("aof_rewrite_in_progress") == "0" && conn.Info("aof_rewrite_scheduled") == "0"
	})
	conn.Want("+OK", "DEBUG", "LOADAOF")
	conn.Want(":0", "EXISTS", "old")
	conn.Want(":1", "EXISTS", "new")
}
