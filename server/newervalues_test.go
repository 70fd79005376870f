package server_test

import (
	"strings"
	"testing"

	"kvorum/server/servertest"
)

// aof-load-corrupt-tail-max-size allows the loss of so many bytes at the end of the AOF, an open transaction included, and of no more.
func TestCorruptTailOfTheAOF(t *testing.T) {
	sound, tail := command("SET", "a", "1"), command("MULTI")+command("SET", "a", "2")+"garbage\r\n" // 51 bytes
	for limit, loads := range map[string]bool{"0": false, "50": false, "51": true} {
		dir := shortDir(t)
		writeAOF(t, dir, "file appendonly.aof.1.incr.aof seq 1 type i\n", nil)
		writeFiles(t, dir, map[string]string{"appendonlydir/appendonly.aof.1.incr.aof": sound + tail})
		args, want := []string{"--appendonly", "yes", "--aof-load-corrupt-tail-max-size", limit}, sound+tail
		if loads {
			launch(t, dir, args...)
			dial(t, dir).Want(`"1"`, "GET", "a")
			want = sound
		} else if code := startProcess(t, dir, append(args, "--port", "0", "--unixsocket", "s")...).exit(t); code != 1 {
			t.Errorf("limit %s: exit status %d", limit, code)
		}
		if have := file(dir + "/appendonlydir/appendonly.aof.1.incr.aof")(); !strings.HasPrefix(have, want) || loads && strings.Contains(have, "MULTI") {
			t.Errorf("limit %s: the file is %q", limit, have)
		}
	}
}

// With an LRM policy a key's age counts from its last write.
func TestReadsDoNotRenewKeysUnderLRM(t *testing.T) {
	c := servertest.Start(t, "maxmemory-policy allkeys-lrm").Dial()
	c.Want(":1", "SADD", "k", "a")
	c.Want("+OK", "RESTORE", "k", "0", c.Str("DUMP", "k"), "REPLACE", "IDLETIME", "5000")
	isOld := func() bool { return len(c.Do("OBJECT", "IDLETIME", "k")) == len(":5000") }
	c.Want(":1", "SISMEMBER", "k", "a")
	c.Want(":1", "TOUCH", "k")
	c.Want(":1", "SUNIONSTORE", "other", "k")
	if !isOld() {
		t.Error("a read has renewed the key")
	}
	c.Want(":1", "SADD", "k", "b")
	if isOld() {
		t.Error("a write has not renewed the key")
	}
}

// The entry is that of Redis 8.8.
func TestLimitsOfSlowlogEntries(t *testing.T) {
	c := servertest.Start(t, "slowlog-log-slower-than 0").Dial()
	c.Want("+OK", "CONFIG", "SET", "slowlog-entry-max-argc", "4", "slowlog-entry-max-string-len", "5")
	c.Want(":3", "RPUSH", "123456", "12345", "b", "c")
	entry := strings.Join(strings.Fields(c.Do("SLOWLOG", "GET", "1")), " ")
	if want := `*4 "RPUSH" "12345... (1 more bytes)" "12345" "... (2 more arguments)"`; !strings.Contains(entry, want) {
		t.Errorf("the entry is %s, without %s", entry, want)
	}
}
