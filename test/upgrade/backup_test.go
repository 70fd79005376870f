package upgrade

import (
	"os/exec"
	"testing"

	"kvorum/test/peer"
)

// The repository has a base with the key base, a stream that changes it and fills a list in database 3, a FLUSHALL, and the key after.
func TestReleasedBackupIsRestored(t *testing.T) {
	run := func(command string, options ...string) {
		t.Helper()
		args := append([]string{"backup", command, "testdata/backup-1"}, options...)
		if out, err := exec.Command(peer.Binary(t), args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	run("verify")
	s := peer.StartKvorum(t)
	c := dial(t, s)
	run("restore", "--to", s.Sock(), "--at", "2026-12-30T08:58:24Z")
	if keys := c.Must("KEYS", "*"); len(keys.Elems) != 1 || string(keys.Elems[0].Str) != "after" {
		t.Errorf("the last point has %s", keys.Text())
	}
	c.Must("FLUSHALL")
	run("restore", "--to", s.Sock(), "--before-flush")
	base := c.Must("GET", "base")
	c.Must("SELECT", "3")
	if list := c.Must("LRANGE", "list", "0", "-1"); string(base.Str) != "2" || len(list.Elems) != 2 {
		t.Errorf("before the flush: %s, %s", base.Text(), list.Text())
	}
}
