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
	run("restore", "--to", s.Sock())
	c.Want("KEYS *", "[after]")
	c.Must("FLUSHALL")
	run("restore", "--to", s.Sock(), "--before-flush")
	c.Want("GET base", "2")
	c.Must("SELECT", "3")
	c.Want("LRANGE list 0 -1", "[a b]")
}
