package server_test

import (
	"os"
	"syscall"
	"testing"

	"kvorum/server/servertest"
)

// With compatible-with nobody can make data that the older server does not understand, and no newer format is written.
// What an AOF has from before still loads.
func TestCompatibleWith(t *testing.T) {
	dir := shortDir(t)
	p := launch(t, dir, "--appendonly", "yes", "--rdb-version", "80")
	c := dial(t, dir)
	c.Want(":2", "HSET", "timed", "a", "1", "b", "2")
	c.Want("*1\n  :1", "HEXPIRE", "timed", "1000", "FIELDS", "1", "a")
	expiry := c.Do("HEXPIRETIME", "timed", "FIELDS", "2", "a", "b")
	payload := c.Str("DUMP", "timed")
	c.Want("+OK", "CONFIG", "SET", "compatible-with", "7.0")
	const refusal = "-ERR HEXPIRE came with Redis 7.4, and compatible-with is 7.0"
	c.Want(refusal, "HEXPIRE", "timed", "1", "FIELDS", "1", "b")
	c.Want("-ERR MSETEX came with Redis 8.4, and compatible-with is 7.0", "MSETEX", "1", "a", "b")
	c.Want("-ERR DELIFEQ came with Valkey 9.0, and compatible-with is 7.0", "DELIFEQ", "a", "b")
	c.Want("+OK", "MULTI")
	c.Want(refusal, "HEXPIRE", "timed", "1", "FIELDS", "1", "b")
	c.Want("-EXECABORT Transaction discarded because of previous errors.", "EXEC")
	c.Want("-"+refusal[1:], "EVAL", "return redis.pcall('HEXPIRE', KEYS[1], 1, 'FIELDS', 1, 'b')", "1", "timed")
	c.Want("-ERR the hash has fields with TTLs, which the version of compatible-with does not know", "RESTORE", "other", "0", payload)
	c.Want("+OK", "SET", "plain", "x")
	if plain := c.Str("DUMP", "plain"); plain[len(plain)-10:len(plain)-8] != "\n\x00" {
		t.Errorf("the payload %q has not version 10", plain)
	}
	p.signal(t, syscall.SIGTERM)
	p.exit(t)

	launch(t, dir, "--appendonly", "yes", "--compatible-with", "7.0")
	c = dial(t, dir)
	c.Want(expiry, "HEXPIRETIME", "timed", "FIELDS", "2", "a", "b")
	c.Want("+OK", "CONFIG", "SET", "compatible-with", "newest")
	c.Want("*1\n  :1", "HEXPIRE", "timed", "1000", "FIELDS", "1", "b")
}

// When HPERSIST has taken the last TTL of a field away, files are readable for servers that know no such TTLs.
func TestFilesAreReadableForOlderServersAgain(t *testing.T) {
	dir := shortDir(t)
	launch(t, dir, "--appendonly", "no")
	c := dial(t, dir)
	version := func() string {
		c.Want("+OK", "SAVE")
		text, err := os.ReadFile(dir + "/dump.rdb")
		if err != nil {
			t.Fatal(err)
		}
		return string(text[:9])
	}
	before := version()
	c.Want(":2", "HSET", "h", "a", "1", "b", "2")
	c.Want("*2\n  :1\n  :1", "HEXPIRE", "h", "1000", "FIELDS", "2", "a", "b")
	c.Want("*1\n  :1", "HPERSIST", "h", "FIELDS", "1", "a")
	if now := version(); now == before {
		t.Errorf("%s has no TTLs of fields", now)
	}
	c.Want(`*1
  "2"`, "HGETEX", "h", "PERSIST", "FIELDS", "1", "b")
	if now := version(); now != before {
		t.Errorf("the file is %s, before it was %s", now, before)
	}
}

// The stream of a newer master passes through a replica unchanged, whatever compatible-with says.
func TestReplicaWarnsThatCompatibleWithDoesNotBindItsMaster(t *testing.T) {
	t.Parallel()
	m := newScripted(t)
	s := servertest.Start(t, "compatible-with 7.0", "replicaof 127.0.0.1 "+m.port())
	m.resync(payloadWith("\xfa\x09redis-ver\x058.8.0"))
	awaitLog(t, s.Log.String, "compatible-with does not apply to the writes of the master, which runs version 8.8")
}
