package server_test

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/server/servertest"
)

// awaitInfo waits until a field of INFO has the value want.
func awaitInfo(t *testing.T, c *servertest.Conn, field, want string) {
	t.Helper()
	wait.For(t, field+" "+want, func() bool { return c.Info(field) == want })
}

// Requests of paused clients wait in their order, on every loop. None is executed before the end
// of the pause, and all are executed afterwards.
func TestPauseKeepsOrderOnAllLoops(t *testing.T) {
	s := servertest.Start(t, "io-threads 3")
	admin := s.Dial()
	var clients []*servertest.Conn
	for range 9 {
		clients = append(clients, s.Dial())
	}
	admin.Want("+OK", "CLIENT", "PAUSE", "100000", "WRITE")
	for i, c := range clients {
		key := fmt.Sprint("k", i)
		c.Want("$-1", "GET", key)
		c.Send("SET", key, "1")
		c.Send("INCR", key)
		c.Send("GET", key)
		c.Send("PING", key)
	}
	awaitInfo(t, admin, "blocked_clients", "9")
	admin.Want(":0", "DBSIZE")
	if list := admin.Str("CLIENT", "LIST"); strings.Count(list, " flags=bU ") != 9 || strings.Count(list, " cmd=set ") != 9 {
		t.Errorf("CLIENT LIST shows\n%s", list)
	}
	admin.Want("+OK", "CLIENT", "UNPAUSE")
	for i, c := range clients {
		for _, want := range []string{"+OK", ":2", `"2"`, fmt.Sprintf("%q", fmt.Sprint("k", i))} {
			if v := c.Read(); v.Text() != want {
				t.Errorf("client %d: %s, want %s", i, v.Text(), want)
			}
		}
	}
	admin.Want(`"0"`, "ECHO", admin.Info("blocked_clients"))
}

// A master that was started from its AOF looks for the lost end at its replicas. Messages do not wait meanwhile: they are
// not in the stream yet. Once a replica gets the stream, a failover delays them, since it waits for the replica to have all
// of the stream.
func TestMessagesDoNotWaitForTheEndOfTheAOF(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(freePort(t))
	lines := []string{"dir " + t.TempDir(), "appendonly yes", "bind 127.0.0.1", "port " + port, "repl-diskless-sync-delay 0"}
	replica := servertest.Start(t).Dial()
	t.Run("first start", func(t *testing.T) {
		c := servertest.Start(t, lines...).Dial()
		replica.Want("+OK", "REPLICAOF", "127.0.0.1", port)
		awaitInfo(t, replica, "master_link_status", "up")
		c.Want("+OK", "SET", "k", "v")
	})
	replica.Want("+OK", "REPLICAOF", "NO", "ONE")
	s := servertest.Start(t, lines...)
	c, writer, heard := s.Dial(), s.Dial(), s.Dial()
	heard.Do("SUBSCRIBE", "news")
	before := c.Info("master_repl_offset")
	thaw := s.Server.Freeze()
	writer.Send("SET", "k", "w")
	c.Want(":1", "PUBLISH", "news", "hello")
	c.Want(":0", "SPUBLISH", "shard", "hello")
	c.Want("+OK", "MULTI")
	c.Want("+QUEUED", "PUBLISH", "news", "again")
	c.Want("*1\n  :1", "EXEC")
	for _, text := range []string{"hello", "again"} {
		if v := heard.Read(); len(v.Elems) != 3 || string(v.Elems[2].Str) != text {
			t.Errorf("heard %s", v.Text())
		}
	}
	if after := c.Info("master_repl_offset"); after != before {
		t.Errorf("the stream has gone from %s to %s", before, after)
	}
	c.Want(`"v"`, "GET", "k")
	thaw()
	if v := writer.Read(); v.Text() != "+OK" {
		t.Error(v.Text())
	}

	replica.Want("+OK", "REPLICAOF", "127.0.0.1", port)
	c.Want("+OK", "SET", "k", "x")
	c.Want(":1", "WAIT", "1", "0") // the replica takes its link for up a moment before it gets the stream
	thaw = s.Server.Freeze()
	writer.Send("PUBLISH", "news", "late")
	awaitInfo(t, c, "blocked_clients", "1")
	thaw()
	if v := writer.Read(); v.Text() != ":1" {
		t.Error(v.Text())
	}
}

// When CLIENT PAUSE WRITE has replied, no write ends any more, not even one that another loop had
// begun: a failover then reads the replication offset.
func TestNoWriteEndsAfterPause(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "io-threads 3")
	admin := s.Dial()
	var writers []*servertest.Conn
	for range 6 {
		writers = append(writers, s.Dial())
	}
	const each = 2000
	done := make(chan struct{})
	for _, c := range writers {
		go func() {
			defer func() { done <- struct{}{} }()
			for range each / 10 {
				c.Write([]byte(strings.Repeat("INCR n\r\n", 10)))
				for range 10 {
					if _, err := c.TryRead(); err != nil {
						t.Error(err)
						return
					}
				}
			}
		}()
	}
	for range 20 {
		admin.Want("+OK", "CLIENT", "PAUSE", "100000", "WRITE")
		n := admin.Str("GET", "n")
		for range 20 {
			if now := admin.Str("GET", "n"); now != n {
				t.Fatalf("the counter went on from %s to %s", n, now)
			}
		}
		admin.Want("+OK", "CLIENT", "UNPAUSE")
	}
	for range writers {
		<-done
	}
	admin.Want(fmt.Sprintf("%q", fmt.Sprint(6*each)), "GET", "n")
}

// When CLIENT PAUSE WRITE has replied, master_repl_offset counts every write: who promotes a replica that has reached
// the offset loses none.
func TestOffsetAfterPauseCountsEveryWrite(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "io-threads 4", "repl-diskless-sync-delay 0", "repl-ping-replica-period 3600")
	r := askFull(t, s, true)
	r.begin()
	r.payload()
	r.online()
	go func() { _, _ = io.Copy(io.Discard, r.in) }() // ends with the connection
	admin := s.Dial()
	stop, done := make(chan struct{}), make(chan struct{})
	const writers = 8
	for i := range writers {
		c := s.Dial()
		go func() {
			defer func() { done <- struct{}{} }()
			for {
				select {
				case <-stop:
					return
				default:
				}
				c.Send("INCR", fmt.Sprint("n", i))
				if _, err := c.TryRead(); err != nil {
					t.Error(err)
					return
				}
			}
		}()
	}
	for range 300 {
		admin.Want("+OK", "CLIENT", "PAUSE", "100000", "WRITE")
		first := admin.Info("master_repl_offset")
		if later := admin.Info("master_repl_offset"); later != first {
			t.Errorf("the offset went on from %s to %s without a write", first, later)
			break
		}
		admin.Want("+OK", "CLIENT", "UNPAUSE")
	}
	admin.Want("+OK", "CLIENT", "UNPAUSE")
	close(stop)
	for range writers {
		<-done
	}
}

// A client that disconnects or is killed while it is paused leaves no state behind, and its
// request is not executed.
func TestPausedClientsEnd(t *testing.T) {
	s := servertest.Start(t, "io-threads 2")
	admin, killed, gone := s.Dial(), s.Dial(), s.Dial()
	id := killed.Do("CLIENT", "ID")[1:]
	admin.Want("+OK", "CLIENT", "PAUSE", "100000", "WRITE")
	killed.Send("SET", "a", "1")
	gone.Send("SET", "b", "1")
	awaitInfo(t, admin, "blocked_clients", "2")
	admin.Want(":0", "CLIENT", "UNBLOCK", id)
	admin.Want(":1", "CLIENT", "KILL", "ID", id)
	killed.WantClosed()
	gone.Close()
	awaitInfo(t, admin, "blocked_clients", "0")
	awaitInfo(t, admin, "connected_clients", "1")
	admin.Want("+OK", "CLIENT", "UNPAUSE")
	admin.Want(":0", "DBSIZE")
}

// While writes are paused, neither the background nor a read removes expired keys; afterwards
// both do.
func TestPauseKeepsExpiredKeys(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t)
	c := s.Dial()
	c.Want("+OK", "DEBUG", "SET-ACTIVE-EXPIRE", "0") // on a busy machine the first keys expire before the last one is there
	for i := range 10 {
		c.Want("+OK", "SET", fmt.Sprint("k", i), "v", "PX", "30")
	}
	c.Want("+OK", "CLIENT", "PAUSE", "100000", "WRITE")
	c.Want("+OK", "DEBUG", "SET-ACTIVE-EXPIRE", "1")
	wait.For(t, "all keys expire", func() bool { return c.Do("EXISTS", "k0", "k9") == ":0" })
	// Some rounds of background expiry pass. A round that removes nothing leaves no trace, so the test
	// can only let time pass.
	time.Sleep(150 * time.Millisecond)
	c.Want("$-1", "GET", "k1")
	c.Want(":10", "DBSIZE")
	c.Want(`"0"`, "ECHO", c.Info("expired_keys"))
	c.Want("+OK", "CLIENT", "UNPAUSE")
	awaitInfo(t, c, "expired_keys", "10")
	c.Want(":0", "DBSIZE")
}

// CLIENT PAUSE ALL delays every command, even CLIENT UNPAUSE, and ends by itself. A shorter pause
// that comes later does not shorten it.
func TestPauseAllEndsByItself(t *testing.T) {
	s := servertest.Start(t, "io-threads 2")
	a, b := s.Dial(), s.Dial()
	a.Want("+PONG", "PING")
	b.Want("+PONG", "PING")
	start := time.Now()
	a.Send("CLIENT", "PAUSE", "60", "ALL")
	a.Send("CLIENT", "UNPAUSE")
	if v := a.Read(); v.Text() != "+OK" {
		t.Fatal(v.Text())
	}
	b.Want("+PONG", "PING")
	if took := time.Since(start); took < 55*time.Millisecond {
		t.Errorf("served after %v", took)
	}
	if v := a.Read(); v.Text() != "+OK" {
		t.Fatal(v.Text())
	}
	a.Want("+OK", "CLIENT", "PAUSE", "60000", "WRITE")
	a.Want("+OK", "CLIENT", "PAUSE", "1", "WRITE")
	b.Send("SET", "k", "v")
	awaitInfo(t, a, "blocked_clients", "1")
	// The second pause would end after 1 ms. Nothing must happen then, so the test can only let time pass.
	time.Sleep(20 * time.Millisecond)
	a.Want("$-1", "GET", "k")
	a.Want("+OK", "CLIENT", "UNPAUSE")
	if v := b.Read(); v.Text() != "+OK" {
		t.Fatal(v.Text())
	}
}

// A client that is closed while its long command runs leaves no state behind.
func TestKillDuringLongCommand(t *testing.T) {
	s := servertest.Start(t, "io-threads 2")
	admin := s.Dial()
	admin.Want("+OK", "DEBUG", "POPULATE", "5000")
	for range 10 {
		c := s.Dial()
		id := c.Do("CLIENT", "ID")[1:]
		c.Send("KEYS", "*")
		c.Send("SET", "late", "1")
		admin.Do("CLIENT", "KILL", "ID", id)
		for {
			if _, err := c.TryRead(); err != nil {
				break
			}
		}
	}
	awaitInfo(t, admin, "connected_clients", "1")
	admin.Want("+PONG", "PING")
}

// While both kinds of pauses come and go, monitors connect and disconnect, and clients are
// killed, every request of the other clients is executed exactly once.
func TestPauseAndMonitorUnderLoad(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, "io-threads 3")
	admin := s.Dial()
	const writers, each = 4, 400
	done := make(chan struct{})
	for w := range writers {
		c := s.Dial()
		go func() {
			defer func() { done <- struct{}{} }()
			key := fmt.Sprint("n", w)
			for i := 0; i < each; i += 4 {
				for range 4 {
					c.Send("INCR", key)
				}
				for n := i + 1; n <= i+4; n++ {
					if v, err := c.TryRead(); err != nil || v.Text() != fmt.Sprint(":", n) {
						t.Errorf("reply %d of %s is %s, %v", n, key, v.Text(), err)
						return
					}
				}
			}
		}()
	}
	for running, round := writers, 0; running > 0; round++ {
		m := s.Dial()
		m.Send("MONITOR")
		admin.Want("+OK", "CLIENT", "PAUSE", "1000", "WRITE")
		victim := s.Dial()
		victim.Send("CLIENT", "ID")
		id := victim.Read()
		victim.Send("SET", "late", "1")
		admin.Do("CLIENT", "KILL", "ID", id.Text()[1:])
		admin.Want("+OK", "CLIENT", "UNPAUSE")
		if round%8 == 0 {
			admin.Want("+OK", "CLIENT", "PAUSE", "2", "ALL")
		}
		switch round % 3 {
		case 0:
			m.Send("RESET")
		case 1:
			m.Send("QUIT")
		}
		m.Close()
		select {
		case <-done:
			running--
		default:
		}
	}
	awaitInfo(t, admin, "connected_clients", fmt.Sprint(1+writers))
	awaitInfo(t, admin, "blocked_clients", "0")
}
