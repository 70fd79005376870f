package server_test

import (
	"os"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/server/servertest"
)

func savedVersion(t *testing.T, c *servertest.Conn, dir string) string {
	t.Helper()
	c.Want("+OK", "SAVE")
	text, err := os.ReadFile(dir + "/dump.rdb")
	if err != nil {
		t.Fatal(err)
	}
	return string(text[:9])
}

func doAll(t *testing.T, c *servertest.Conn, requests string) {
	t.Helper()
	for request := range strings.SplitSeq(requests, "|") {
		if reply := c.Do(strings.Fields(request)...); reply[0] == '-' {
			t.Fatalf("%s: %s", request, reply)
		}
	}
}

const pendingEntry = "XADD s 1 f v|XGROUP CREATE s g 0|XREADGROUP GROUP g c STREAMS s >"

// Files have the version of Redis 8.8 only as long as a stream needs it.
func TestStreamsNeedNewerFilesOnlyWhileTheyUseThem(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	launch(t, dir, "--appendonly", "no")
	c := dial(t, dir)
	const release = "XNACK s g FAIL IDS 1 1"
	for _, test := range [][2]string{
		{release, "XACK s g 1"}, {release, "XCLAIM s g c 0 1"}, {release, "XAUTOCLAIM s g c 0 0"}, {release, "XGROUP DESTROY s g"},
		{release, "XREADGROUP GROUP g c CLAIM 0 STREAMS s >"}, {release, "XDELEX s DELREF IDS 1 1"}, {release, "XACKDEL s g IDS 1 1"},
		{release, "XTRIM s MAXLEN 0 DELREF"}, {release, "SET s x"}, {release, "FLUSHALL"}, {release + "|COPY s t|DEL s|RENAME t u", "DEL u"},
		{"XCFGSET s IDMP-MAXSIZE 5", "XCFGSET s IDMP-MAXSIZE 100"},
		{"XADD s IDMP p i * f v|DEBUG RELOAD", "XCFGSET s IDMP-MAXSIZE 5|XCFGSET s IDMP-MAXSIZE 100"},
	} {
		doAll(t, c, "FLUSHALL|"+pendingEntry+"|"+test[0])
		if have := savedVersion(t, c, dir); have != "REDIS0014" {
			t.Errorf("%s after %s", have, test[0])
		}
		doAll(t, c, test[1])
		if have := savedVersion(t, c, dir); have != "REDIS0010" {
			t.Errorf("%s after %s", have, test[1])
		}
	}
	doAll(t, c, "XIDMPRECORD s p i 1") // the request of so old an entry expires with the next pass
	wait.For(t, "that the request is forgotten", func() bool { return savedVersion(t, c, dir) == "REDIS0010" })
}

// For older servers, and for Valkey, released entries get a consumer.
func TestStreamsInOlderFiles(t *testing.T) {
	dir := shortDir(t)
	launch(t, dir, "--appendonly", "no")
	c := dial(t, dir)
	for _, test := range [][3]string{{"rdb-version", "80", "VALKEY080"}, {"compatible-with", "7.0", "REDIS0010"}} {
		doAll(t, c, "FLUSHALL|"+pendingEntry+"|XNACK s g FAIL IDS 1 1|XADD s IDMP p i * f v|CONFIG SET "+test[0]+" "+test[1])
		if have := savedVersion(t, c, dir); have != test[2] {
			t.Errorf("%s with %s", have, test[0])
		}
		c.Want("+OK", "RESTORE", "t", "0", c.Str("DUMP", "s"))
		doAll(t, c, "DEBUG RELOAD")
		c.Want(":1", "XGROUP", "DELCONSUMER", "s", "g", "XNACK")
		c.Want(":1", "XGROUP", "DELCONSUMER", "t", "g", "XNACK")
	}
	c.Want("-ERR XNACK came with Redis 8.8, and compatible-with is 7.0", "XNACK", "s", "g", "FAIL", "IDS", "1", "1")
	c.Want("-ERR XCFGSET came with Redis 8.6, and compatible-with is 7.0", "XCFGSET", "s", "IDMP-MAXSIZE", "1")
	c.Want("-ERR IDMPAUTO came with Redis 8.6, and compatible-with is 7.0", "XADD", "s", "IDMPAUTO", "p", "*", "f", "v")
	c.Want("-ERR ACKED came with Redis 8.2, and compatible-with is 7.0", "XTRIM", "s", "MAXLEN", "0", "ACKED")
}

// A client that blocks with CLAIM gets entries that become idle or are released, but not while writes are paused.
func TestBlockedClientsClaim(t *testing.T) {
	t.Parallel()
	dir := shortDir(t)
	launch(t, dir, "--appendonly", "no")
	c, reader := dial(t, dir), dial(t, dir)
	block := func(minIdle string) {
		reader.Send("XREADGROUP", "GROUP", "g", "d", "BLOCK", "0", "CLAIM", minIdle, "STREAMS", "s", ">")
	}
	gets := func() {
		t.Helper()
		if reply := reader.Read(); !strings.Contains(reply.Text(), "1-0") {
			t.Fatal(reply.Text())
		}
	}
	blocked := func() bool { return c.Info("blocked_clients") == "1" }
	doAll(t, c, pendingEntry)
	block("50")
	gets()

	block("9223372036854775807")
	wait.For(t, "that the client blocks", blocked)
	doAll(t, c, "XNACK s g FAIL IDS 1 1")
	gets()

	doAll(t, c, "XACK s g 1")
	block("1")
	wait.For(t, "that the client blocks", blocked)
	doAll(t, c, "MULTI|XCLAIM s g c 0 1 FORCE|CLIENT PAUSE 3600000 WRITE|EXEC")
	c.Do("XREAD", "BLOCK", "250", "STREAMS", "s", "$") // longer than the time between two tries
	if pending := c.Do("XPENDING", "s", "g"); !strings.Contains(pending, `"c"`) {
		t.Errorf("claimed during the pause: %s", pending)
	}
	doAll(t, c, "CLIENT UNPAUSE")
	gets()
}
