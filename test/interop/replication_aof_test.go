package interop

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// A server that restarts from its AOF continues the replication ID of its data,
// whether it has ended in order or was killed.

// aofOptions returns options for a server that keeps an AOF and no RDB file.
func aofOptions(more ...string) []string {
	return append([]string{"--appendonly", "yes", "--save", "", "--repl-backlog-size", "64mb"}, more...)
}

// kill ends a server as kill -9 does.
func (n *server) kill(t *testing.T) {
	t.Helper()
	n.admin.Close()
	if err := n.Kill(); err != nil {
		t.Fatal(err)
	}
}

// aofFile returns the path of the newest file of a server's AOF.
func (n *server) aofFile(t *testing.T) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(filepath.Dir(n.Sock()), "appendonlydir", "*.incr.aof"))
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	return files[0]
}

// replIDFile returns what is in the history file of a server's AOF.
func (n *server) replIDFile(t *testing.T) (text string, err error) {
	b, err := os.ReadFile(filepath.Join(filepath.Dir(n.Sock()), "appendonlydir", "appendonly.aof.history"))
	return string(b), err
}

// cutAOF removes size bytes from the end of a server's AOF.
func (n *server) cutAOF(t *testing.T, size int64) {
	t.Helper()
	info, err := os.Stat(n.aofFile(t))
	if err == nil {
		err = os.Truncate(n.aofFile(t), info.Size()-size)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// appendToAOF appends a command to a server's AOF, as another server could do.
func (n *server) appendToAOF(t *testing.T, command string) {
	t.Helper()
	b, err := os.ReadFile(n.aofFile(t))
	if err == nil {
		err = os.WriteFile(n.aofFile(t), append(b, command...), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// offset returns up to which offset a server has the stream.
func (n *server) offset(t *testing.T) int64 {
	t.Helper()
	offset, err := strconv.ParseInt(n.info(t, "master_repl_offset"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return offset
}

// publish sends messages until the server has ended. Messages are in the stream but not in the
// AOF.
func publish(t *testing.T, n *server) *sync.WaitGroup {
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	var work sync.WaitGroup
	work.Go(func() {
		defer c.Close()
		for {
			if _, err := c.Do("PUBLISH", "c", "message"); err != nil {
				return
			}
		}
	})
	return &work
}

// crash ends a server as kill -9 does and starts it again.
func (n *server) crash(t *testing.T) {
	t.Helper()
	n.kill(t)
	n.restart(t)
}

// A master that has ended in order continues with its replicas. This holds for every form of the
// AOF's base file, after a rewrite, after CONFIG SET has turned the AOF on, and after FLUSHALL,
// and also for a master that is itself a replica.
func TestMasterGoesOnFromItsLog(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name, preamble string
		late           bool
		before         [][]string
		after          bool // the AOF has commands after the change
	}{
		{"rdb base", "yes", false, nil, true},
		{"commands base", "no", false, nil, true},
		{"rewritten", "yes", false, [][]string{{"BGREWRITEAOF"}}, true},
		{"rewritten and ended", "yes", false, [][]string{{"BGREWRITEAOF"}}, false},
		{"rewritten to commands and ended", "no", false, [][]string{{"BGREWRITEAOF"}}, false},
		{"turned on late", "yes", true, [][]string{{"CONFIG", "SET", "appendonly", "yes"}}, true},
		{"turned on late and ended", "yes", true, [][]string{{"CONFIG", "SET", "appendonly", "yes"}}, false},
		{"flushed", "yes", false, [][]string{{"FLUSHALL"}}, true},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			seed := seed.Of(t)
			m := startNode(t, peer.StartKvorum, aofOptions("--aof-use-rdb-preamble", c.preamble)...)
			if c.late {
				m.do(t, "CONFIG", "SET", "appendonly", "no")
			}
			r, real := startNode(t, peer.StartKvorum), startNode(t, peer.StartOracle)
			below := startNode(t, peer.StartKvorum)
			r.follow(t, m.port)
			real.follow(t, m.port)
			below.follow(t, r.port)
			l := load(t, m, seed, 2)
			l.more(t, 200)
			for _, words := range c.before {
				m.do(t, words...)
				m.await(t, "aof_rewrite_in_progress", "0")
				m.await(t, "aof_enabled", "1")
			}
			if c.after {
				l.more(t, 200)
			}
			l.stop()
			if !c.after { // the file has nothing after the cut
				m.do(t, "BGREWRITEAOF")
				m.await(t, "aof_rewrite_in_progress", "0")
			}
			id := m.info(t, "master_replid")
			m.restart(t)
			if have := m.info(t, "master_replid2"); have != id {
				t.Errorf("the second history is %s, not %s\n%s", have, id, m.Log())
			}
			for _, n := range []*server{r, real, below} {
				n.await(t, "master_link_status", "up")
			}
			m.do(t, "SET", "after", "v")
			inStep(t, m, r, real, below)
			if full, partial := m.info(t, "sync_full"), m.info(t, "sync_partial_ok"); full != "0" || partial != "2" {
				t.Errorf("%s full and %s partial synchronizations\n%s", full, partial, m.Log())
			}
			if full := r.info(t, "sync_full"); full != "1" {
				t.Errorf("the replica gave %s full synchronizations", full)
			}
		})
	}
}

// After kill -9 the master gets what a replica has more than the AOF. So no replica needs a full synchronization.
func TestMasterIsKilledAmidWrites(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"no", "everysec", "always"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			seed := seed.Of(t)
			m := startNode(t, peer.StartKvorum, aofOptions("--appendfsync", policy)...)
			nodes := []*server{startNode(t, peer.StartKvorum), startNode(t, peer.StartOracle)}
			for _, r := range nodes {
				r.follow(t, m.port)
			}
			for round := range 3 {
				l := load(t, m, seed+uint64(round), 3)
				pub := publish(t, m)
				l.more(t, 400)
				if round == 1 {
					m.do(t, "BGREWRITEAOF")
					l.more(t, 100)
				}
				id := m.info(t, "master_replid")
				l.end.Store(true)
				m.kill(t)
				l.work.Wait()
				pub.Wait()
				ends := map[*server]int64{}
				for _, r := range nodes {
					r.await(t, "master_link_status", "down")
					ends[r] = r.offset(t)
				}
				m.restart(t)
				for _, r := range nodes {
					r.await(t, "master_link_status", "up")
				}
				if have := m.info(t, "master_replid2"); have != id {
					t.Fatalf("the second history is %s, not %s\n%s", have, id, m.Log())
				}
				loaded, _ := strconv.ParseInt(m.info(t, "second_repl_offset"), 10, 64)
				for n, end := range ends {
					if end >= loaded {
						t.Errorf("the master has the stream up to %d, and its replica %s had it up to %d\n%s", loaded-1, n, end, m.Log())
					}
				}
				m.do(t, "SET", "after", strconv.Itoa(round))
				inStep(t, append([]*server{m}, nodes...)...)
				t.Logf("loaded up to %d, replicas ended at %v", loaded-1, ends)
				if full, ok := m.info(t, "sync_full"), m.info(t, "sync_partial_ok"); full != "0" || ok != strconv.Itoa(len(nodes)) {
					t.Errorf("%s full and %s partial synchronizations\n%s", full, ok, m.Log())
				}
			}
		})
	}
}

// If nothing was written before the master was killed, its replicas continue with a partial
// resynchronization, although the AOF does not have the last PINGs.
func TestMasterKilledAtRest(t *testing.T) {
	m := startNode(t, peer.StartKvorum, aofOptions()...)
	a, b := startNode(t, peer.StartKvorum), startNode(t, peer.StartOracle)
	a.follow(t, m.port)
	b.follow(t, m.port)
	m.do(t, "SET", "k", "v")
	m.do(t, "WAIT", "2", "10000") // WAIT sends GETACK, which is not in the AOF
	m.do(t, "PUBLISH", "c", "message")
	m.do(t, "CONFIG", "SET", "repl-ping-replica-period", "3600")
	inStep(t, m, a, b)
	end := string(binary.LittleEndian.AppendUint64(nil, uint64(m.offset(t)))) // the offset in the form of the history file
	wait.For(t, "that the log knows of the gap", func() bool { now, _ := m.replIDFile(t); return strings.Contains(now, end) })
	m.crash(t)
	a.await(t, "master_link_status", "up")
	b.await(t, "master_link_status", "up")
	m.do(t, "SET", "k", "w")
	inStep(t, m, a, b)
	if full, partial := m.info(t, "sync_full"), m.info(t, "sync_partial_ok"); full != "0" || partial != "2" {
		t.Errorf("%s full and %s partial synchronizations\n%s", full, partial, m.Log())
	}
}

// The master loses the end of its AOF, as after a power failure. It gets this part from the replica that has it before
// clients write, and a replica that was behind gets it from the master.
func TestReplicaAheadOfTheLog(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]starter{"kvorum": peer.StartKvorum, "real": peer.StartOracle} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startNode(t, peer.StartKvorum, aofOptions("--repl-backlog-size", "1mb", "--repl-backlog-disk-size", "64mb")...)
			w := relayTo(t, m)
			ahead, behind := startNode(t, run), startNode(t, run)
			ahead.follow(t, m.port)
			behind.follow(t, w.Port())
			for i := range 100 {
				m.do(t, "RPUSH", "list", strings.Repeat("v", 1000)+strconv.Itoa(i))
			}
			inStep(t, m, ahead, behind)
			w.Refuse(true)
			w.Cut()
			m.await(t, "connected_slaves", "1")
			for i := range 3000 {
				m.do(t, "RPUSH", "list", strings.Repeat("v", 1000)+strconv.Itoa(i))
			}
			inStep(t, m, ahead)
			had := m.do(t, "LLEN", "list")
			m.kill(t)
			m.cutAOF(t, 5000)
			w.Refuse(false)
			m.restart(t)
			m.do(t, "PUBLISH", "c", "message") // does not wait for the lost end, and does not disturb the search for it
			m.hasAll(t, had)
			ahead.await(t, "master_link_status", "up")
			behind.await(t, "master_link_status", "up")
			inStep(t, m, ahead, behind)
			if full, partial := m.info(t, "sync_full"), m.info(t, "sync_partial_ok"); full != "0" || partial != "2" {
				t.Errorf("%s full and %s partial synchronizations\n%s", full, partial, m.Log())
			}
		})
	}
}

// hasAll adds an element to the list, which had so many elements before.
func (n *server) hasAll(t *testing.T, had string) {
	t.Helper()
	before, _ := strconv.Atoi(had)
	if have := n.do(t, "RPUSH", "list", "after"); have != strconv.Itoa(before+1) {
		t.Errorf("the list has %s elements, and had %s before\n%s", have, had, n.Log())
	}
}

// The machine of the master fails without a word, and its AOF lacks writes that WAIT had confirmed. A real replica does
// not notice the failure for long. Its backlog may be smaller than what is missing, and its users may have no permissions but
// those of a replica. The master has all writes again before it takes new ones, and a real Sentinel goes on with this
// master.
func TestConfirmedWritesSurviveAPowerFailure(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name string
		lost int // kilobytes
		user []string
		full string // full synchronizations that the replica gives
	}{
		{"less than the backlog", 10, nil, "0"},
		{"more than the backlog", 60, nil, "1"},
		{"least rights", 10, []string{"--masteruser", "repl", "--user", "repl", "on", ">secret", "+psync", "+replconf", "+ping"}, "0"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			secured := append([]string{"--requirepass", "secret", "--masterauth", "secret"}, c.user...)
			m := startNode(t, peer.StartKvorum, aofOptions(secured...)...)
			r := startNode(t, peer.StartOracle, append([]string{"--repl-backlog-size", "16kb"}, secured...)...)
			w := relayTo(t, m)
			r.follow(t, w.Port())
			s := watch(t, m)
			const size = 1000
			for range 100 {
				m.do(t, "RPUSH", "list", strings.Repeat("v", size))
			}
			if have := m.do(t, "WAIT", "1", "0"); have != "1" {
				t.Fatal(have)
			}
			w.HideCloses()
			m.kill(t)
			m.cutAOF(t, int64(c.lost)*size)
			m.restart(t)
			if c.user != nil { // the master is a replica for a second now, and a write that comes meanwhile waits, too
				wait.For(t, "that the master follows its replica", func() bool { return strings.Contains(m.Log(), "Connecting to MASTER") })
			}
			m.hasAll(t, "100")
			if r.info(t, "master_link_status") != "up" || m.info(t, "role") != "master" {
				t.Errorf("the replica has noticed the failure, or the master is none\n%s", m.Log())
			}
			w.Cut()
			r.await(t, "master_link_status", "up")
			inStep(t, m, r)
			if got, gave := m.info(t, "sync_full"), r.info(t, "sync_full"); got != "0" || gave != c.full {
				t.Errorf("%s full synchronizations from the master, and %s from the replica\n%s", got, gave, m.Log())
			}
			wait.For(t, "that the Sentinel reaches its master again", func() bool {
				state, err := s.Master(t.Context(), "m").Result()
				return err == nil && state["flags"] == "master" && state["port"] == strconv.Itoa(m.port)
			})
		})
	}
}

// watch starts a real Sentinel for a master that wants the password secret, and waits until it knows a replica. They never settle:
// the replica follows a relay.
func watch(t *testing.T, m *server) *redis.SentinelClient {
	t.Helper()
	n := deploy.Spec{}.Sentinel(t, deploy.Monitor("m", "127.0.0.1", m.port, 1, "auth-pass secret", "down-after-milliseconds 30000")...)
	s := redis.NewSentinelClient(&redis.Options{Addr: "127.0.0.1:" + strconv.Itoa(n.Port)})
	t.Cleanup(func() { _ = s.Close() })
	wait.For(t, "that the Sentinel knows the replica", func() bool {
		state, err := s.Master(t.Context(), "m").Result()
		return err == nil && state["num-slaves"] == "1"
	})
	return s
}

// A replica asks its master only for the part of the stream that its AOF does not have, also
// after kill -9 and after a rewrite, whichever database the stream uses.
func TestReplicaGoesOnFromItsLog(t *testing.T) {
	t.Parallel()
	for _, start := range []starter{peer.StartKvorum, peer.StartOracle} {
		seed := seed.Of(t)
		m := startNode(t, start, "--repl-backlog-size", "64mb", "--save", "")
		r := startNode(t, peer.StartKvorum, aofOptions("--replicaof", "127.0.0.1 "+strconv.Itoa(m.port))...)
		r.await(t, "master_link_status", "up")
		r.await(t, "aof_rewrite_in_progress", "0")
		syncs := m.info(t, "sync_full")
		m.do(t, "SELECT", "3")
		l := load(t, m, seed, 1)
		for round := range 4 {
			l.more(t, 200)
			if round >= 2 {
				r.do(t, "BGREWRITEAOF")
				for range 50 { // all in one database, without another SELECT
					m.do(t, "RPUSH", "three", "v")
				}
				r.await(t, "aof_rewrite_in_progress", "0")
			}
			if round%2 == 0 {
				r.restart(t)
			} else {
				r.crash(t)
			}
			r.await(t, "master_link_status", "up")
		}
		l.stop()
		m.do(t, "SELECT", "0")
		inStep(t, m, r)
		if full, partial := m.info(t, "sync_full"), m.info(t, "sync_partial_ok"); full != syncs || partial != "4" {
			t.Errorf("%s full and %s partial synchronizations\n%s", full, partial, m.Log())
		}
	}
}

// When a replica rewrites its AOF, the new file says which database the stream uses next.
func TestLogRewrittenByReplica(t *testing.T) {
	m := startNode(t, peer.StartKvorum)
	r := startNode(t, peer.StartKvorum, aofOptions()...)
	r.follow(t, m.port)
	m.do(t, "SELECT", "3")
	m.do(t, "SET", "before", "v")
	r.await(t, "aof_rewrite_in_progress", "0")
	inStep(t, m, r)
	m.do(t, "SELECT", "3")
	r.do(t, "BGREWRITEAOF")
	r.await(t, "aof_rewrite_in_progress", "0")
	m.do(t, "SET", "after", "v")
	m.do(t, "SELECT", "0")
	inStep(t, m, r)
	r.do(t, "REPLICAOF", "NO", "ONE")
	r.restart(t)
	r.do(t, "SELECT", "3")
	if have := r.do(t, "GET", "after"); have != "v" {
		t.Errorf("database 3 has %q", have)
	}
}

// An AOF to which another server has appended commands claims no replication ID.
func TestForeignLog(t *testing.T) {
	m := startNode(t, peer.StartKvorum, aofOptions()...)
	r := startNode(t, peer.StartKvorum)
	r.follow(t, m.port)
	m.do(t, "SET", "k", "v")
	inStep(t, m, r)
	m.kill(t)
	m.appendToAOF(t, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nw\r\n")
	m.restart(t)
	r.await(t, "master_link_status", "up")
	inStep(t, m, r)
	if full := m.info(t, "sync_full"); full != "1" {
		t.Errorf("%s full synchronizations\n%s", full, m.Log())
	}
}
