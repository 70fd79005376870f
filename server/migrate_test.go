package server_test

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/relay"
	"kvorum/server/servertest"
)

// relayTo gives a TCP address to a server that has only a Unix socket. cut closes the open connections.
func relayTo(t *testing.T, to *servertest.Instance) (host, port string, cut func()) {
	t.Helper()
	r := relay.Start(t, to.Socket, relay.Options{})
	host, port, _ = net.SplitHostPort(r.Address())
	return host, port, r.Cut
}

func listenTCP(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// MIGRATE sends keys to another server and deletes only those that the server has accepted. The
// log has one DEL for them.
func TestMigrate(t *testing.T) {
	s, target := servertest.Start(t, "appendonly yes", "appendfsync always"), servertest.Start(t)
	host, port, cut := relayTo(t, target)
	c, other := s.Dial(), target.Dial()
	c.Want("+OK", "MSET", "a", "1", "b", "2", "c", "3", "d", "4", "e", "5")
	const expiry = 33177117420000
	c.Want(":1", "PEXPIREAT", "a", strconv.Itoa(expiry))
	c.Want("+OK", "MIGRATE", "127.1", port, "a", "3", "5000", "COPY") // getaddrinfo reads it as 127.0.0.1
	c.Want("+OK", "MIGRATE", host, port, "", "3", "5000", "REPLACE", "KEYS", "a", "none", "b")
	if n := c.Info("migrate_cached_sockets"); n != "1" {
		t.Errorf("%s connections are kept", n)
	}
	cut() // MIGRATE notices that the kept connection is closed, and makes a new one
	other.Want("+OK", "SELECT", "3")
	other.Want("+OK", "SET", "d", "busy")
	c.Want("-ERR Target instance replied with error: BUSYKEY Target key name already exists.", "MIGRATE", host, port, "", "3", "5000", "KEYS", "c", "d", "e")
	c.Want("*1\n  \"d\"", "KEYS", "*")
	other.Want("*5\n  \"1\"\n  \"2\"\n  \"3\"\n  \"busy\"\n  \"5\"", "MGET", "a", "b", "c", "d", "e")
	if at := atoi(t, other.Do("PEXPIRETIME", "a")[1:]); at < expiry || at > expiry+60_000 { // the servers tell each other how long a key has to live
		t.Errorf("a is due at %d, not %d", at, expiry)
	}
	other.Want(":-1", "TTL", "b")
	files, err := filepath.Glob(filepath.Join(filepath.Dir(s.Socket), "appendonlydir", "*.incr.aof"))
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	log, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	_, tail, _ := strings.Cut(string(log), "PEXPIREAT")
	_, tail, _ = strings.Cut(tail, "*")
	if want := "3\r\n$3\r\nDEL\r\n$1\r\na\r\n$1\r\nb\r\n*3\r\n$3\r\nDEL\r\n$1\r\nc\r\n$1\r\ne\r\n"; tail != want {
		t.Errorf("the log has %q, want %q", tail, want)
	}
}

// While the other server does not answer, clients are served; only writes to the migrated keys
// wait.
func TestMigrateKeepsNobodyWaiting(t *testing.T) {
	s := servertest.Start(t, "io-threads 1")
	l := listenTCP(t)
	host, port, _ := net.SplitHostPort(l.Addr().String())
	c, reader, writer := s.Dial(), s.Dial(), s.Dial()
	c.Want("+OK", "SET", "k", "old")
	c.Send("MIGRATE", host, port, "k", "0", "20000")
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	target := servertest.NewConn(t, conn)
	for _, want := range []string{"SELECT", "RESTORE"} {
		if v := target.Read(); len(v.Elems) == 0 || string(v.Elems[0].Str) != want {
			t.Fatalf("have %s, want %s", v.Text(), want)
		}
	}
	writer.Send("SET", "k", "new")
	reader.Want("\"old\"", "GET", "k")
	reader.Want("+OK", "SET", "free", "1")
	target.Write([]byte("+OK\r\n+OK\r\n"))
	for _, waiting := range []*servertest.Conn{c, writer} {
		if v := waiting.Read(); string(v.Str) != "OK" {
			t.Errorf("have %s", v.Text())
		}
	}
	reader.Want("\"new\"", "GET", "k")
}

// After an error of the connection or of the login the keys are still there, and no log shows the
// password.
func TestMigrateFails(t *testing.T) {
	t.Parallel()
	s, target := servertest.Start(t, "slowlog-log-slower-than 0"), servertest.Start(t, "requirepass open")
	host, port, _ := relayTo(t, target)
	c := s.Dial()
	c.Want("+OK", "SET", "k", "v")
	c.Want("-ERR Target instance replied with error: NOAUTH Authentication required.", "MIGRATE", host, port, "k", "0", "5000")
	c.Want("-ERR Target instance replied with error: WRONGPASS invalid username-password pair or user is disabled.",
		"MIGRATE", host, port, "k", "0", "5000", "AUTH", "geheim")
	c.Want("+OK", "MIGRATE", host, port, "k", "0", "5000", "COPY", "AUTH2", "default", "open")
	c.Want("-ERR Target instance replied with error: ERR DB index is out of range", "MIGRATE", host, port, "k", "99", "5000")
	_, silent, _ := net.SplitHostPort(listenTCP(t).Addr().String())
	c.Want("-IOERR error or timeout reading to target instance", "MIGRATE", host, silent, "k", "0", "100")
	c.Want("-IOERR error or timeout connecting to the client", "MIGRATE", "no..name", "1", "k", "0", "1000")
	c.Want("\"v\"", "GET", "k")
	c.Send("SLOWLOG", "GET", "-1")
	v := c.Read()
	if text := v.Text(); strings.Contains(text, "geheim") || strings.Contains(text, "open") || strings.Count(text, "(redacted)") != 3 {
		t.Errorf("SLOWLOG GET: %s", text)
	}
}

// acceptTarget returns the other server's end of the next connection that MIGRATE makes.
func acceptTarget(t *testing.T, l net.Listener) *servertest.Conn {
	t.Helper()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return servertest.NewConn(t, conn)
}

// expect reads requests, whose first two words must be these.
func expect(t *testing.T, target *servertest.Conn, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if v := target.Read(); len(v.Elems) < 2 || string(v.Elems[0].Str)+" "+string(v.Elems[1].Str) != want {
			t.Fatalf("have %s, want %s", v.Text(), want)
		}
	}
}

func wantOK(t *testing.T, conns ...*servertest.Conn) {
	t.Helper()
	for _, c := range conns {
		if v := c.Read(); string(v.Str) != "OK" {
			t.Errorf("have %s", v.Text())
		}
	}
}

// The event loop takes over the connection of the first MIGRATE, and serves others while the next ones wait for
// replies, which may come in parts. If the connection ends, the keys go through a new one.
func TestMigrateOnItsLoop(t *testing.T) {
	s := servertest.Start(t, "io-threads 1")
	l := listenTCP(t)
	host, port, _ := net.SplitHostPort(l.Addr().String())
	c, reader, writer := s.Dial(), s.Dial(), s.Dial()
	reader.Want("+OK", "MSET", "a", "1", "b", "2", "c", "3", "d", "4", "e", "5", "f", "6")
	c.Send("MIGRATE", host, port, "a", "0", "20000")
	target := acceptTarget(t, l)
	expect(t, target, "SELECT 0", "RESTORE a")
	target.Write([]byte("+OK\r\n+OK\r\n"))
	wantOK(t, c)

	c.Send("MIGRATE", host, port, "", "0", "20000", "KEYS", "b", "c")
	expect(t, target, "RESTORE b", "RESTORE c")
	writer.Send("SET", "b", "new")
	reader.Want("\"2\"", "GET", "b")
	reader.Want("+OK", "SET", "free", "1")
	target.Write([]byte("+OK\r\n-BUSYKEY th"))
	reader.Want("\"2\"", "GET", "b")
	target.Write([]byte("ere\r\n"))
	if v := c.Read(); string(v.Str) != "ERR Target instance replied with error: BUSYKEY there" {
		t.Errorf("have %s", v.Text())
	}
	wantOK(t, writer)
	reader.Want("*2\n  \"new\"\n  \"3\"", "MGET", "b", "c")

	c.Send("MIGRATE", host, port, "c", "0", "20000")
	expect(t, target, "SELECT 0", "RESTORE c")
	writer.Send("SET", "c", "new")
	target.Close()
	target = acceptTarget(t, l)
	expect(t, target, "SELECT 0", "RESTORE c")
	target.Write([]byte("+OK\r\n+OK\r\n"))
	wantOK(t, c, writer)
	reader.Want("\"new\"", "GET", "c")

	c.Send("MIGRATE", host, port, "d", "0", "50")
	expect(t, target, "RESTORE d")
	if v := c.Read(); string(v.Str) != "IOERR error or timeout reading to target instance" {
		t.Errorf("have %s", v.Text())
	}
	reader.Want("+OK", "SET", "d", "still here")

	c.Send("MIGRATE", host, port, "e", "0", "20000")
	target = acceptTarget(t, l)
	expect(t, target, "SELECT 0", "RESTORE e")
	target.Write([]byte("+OK\r\n+OK\r\n"))
	wantOK(t, c)
	c.Send("MIGRATE", host, port, "f", "0", "20000")
	expect(t, target, "RESTORE f")
	c.Close() // the command goes on without its client
	reader.Want("\"6\"", "GET", "f")
	writer.Send("SETNX", "f", "new")
	target.Write([]byte("+OK\r\n"))
	if v := writer.Read(); v.Int != 1 {
		t.Errorf("SETNX: %s", v.Text())
	}
}

// While the other server does not answer, commands that run exclusively are served, too. Keys that these commands have changed
// stay, and others go when the answer comes. The first MIGRATE waits on a goroutine, the next ones on the event loop.
func TestCommandsThatRunAloneDoNotWaitForMigrate(t *testing.T) {
	s := servertest.Start(t, "io-threads 1")
	l := listenTCP(t)
	host, port, _ := net.SplitHostPort(l.Addr().String())
	c, other := s.Dial(), s.Dial()
	const changed = "-IOERR the keys were changed while the target instance took them: it has the old ones"
	answer := "+OK\r\n+OK\r\n"
	var target *servertest.Conn
	for _, step := range []struct {
		command     []string
		reply, left string // what MIGRATE replies, and the value of the key afterwards
	}{
		{[]string{"EVAL", "return redis.call('set', 'other' .. 'one', 1)", "0"}, "+OK", "$-1"},
		{[]string{"EVAL", "return redis.call('append', 'k' .. 'ey', 2)", "0"}, changed, `"12"`},
		{[]string{"FLUSHALL"}, changed, "$-1"},
		{[]string{"EVAL", "redis.call('flushdb') return redis.call('set', 'key', 'new')", "0"}, changed, `"new"`},
		{[]string{"SWAPDB", "0", "1"}, changed, "$-1"},
		{[]string{"DEBUG", "RELOAD"}, changed, `"1"`},
		{[]string{"FUNCTION", "FLUSH"}, "+OK", "$-1"},
		{[]string{"BGSAVE"}, "+OK", "$-1"},
		{[]string{"CLIENT", "TRACKING", "on"}, "+OK", "$-1"},
	} {
		other.Want("+OK", "SET", "key", "1")
		c.Send("MIGRATE", host, port, "key", "0", "600000")
		if target == nil {
			target = acceptTarget(t, l)
			expect(t, target, "SELECT 0")
		}
		expect(t, target, "RESTORE key")
		if v := other.Do(step.command...); v[0] == '-' {
			t.Errorf("%q: %s", step.command, v)
		}
		target.Write([]byte(answer))
		answer = "+OK\r\n"
		if v := c.Read(); v.Text() != step.reply {
			t.Errorf("%q: MIGRATE replies %s, want %s", step.command, v.Text(), step.reply)
		}
		if have := other.Do("GET", "key"); have != step.left {
			t.Errorf("%q: the key has %s, want %s", step.command, have, step.left)
		}
	}
}

func TestScriptReplacesAKeyThatHasExpiredDuringMigrate(t *testing.T) {
	s := servertest.Start(t)
	l := listenTCP(t)
	host, port, _ := net.SplitHostPort(l.Addr().String())
	c, other := s.Dial(), s.Dial()
	other.Want("+OK", "SET", "key", "old")
	c.Send("MIGRATE", host, port, "key", "0", "600000")
	target := acceptTarget(t, l)
	expect(t, target, "SELECT 0")
	expect(t, target, "RESTORE key")
	other.Want(":1", "EVAL", "return redis.call('pexpire', 'key', 1)", "0")
	await(t, func() bool { return other.Do("EXISTS", "key") == ":0" })
	other.Want(":1", "EVAL", "return redis.call('sadd', 'key', 'new')", "0")
	other.Want(":1", "DBSIZE")
	target.Write([]byte("+OK\r\n+OK\r\n"))
	c.Read()
	other.Want(":1", "SCARD", "key")
}

// FLUSHALL comes while MIGRATE waits for the other server to take the first of two large keys. The second key is gone then.
func TestFlushallAmidMigrate(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t)
	l := listenTCP(t)
	host, port, _ := net.SplitHostPort(l.Addr().String())
	c, other := s.Dial(), s.Dial()
	other.Want("+OK", "MSET", "a", strings.Repeat("a", 16<<20), "b", strings.Repeat("b", 16<<20))
	c.Send("MIGRATE", host, port, "", "0", "600000", "KEYS", "a", "b")
	target := acceptTarget(t, l)
	expect(t, target, "SELECT 0")
	other.Want("+OK", "FLUSHALL")
	for err := error(nil); err == nil; {
		_, err = target.TryRead() // the rest of the first key
	}
	if v := c.Read(); !strings.HasPrefix(v.Text(), "-IOERR the keys were changed") {
		t.Errorf("MIGRATE replies %s", v.Text())
	}
	other.Want("+OK", "SET", "b", "new")
}
