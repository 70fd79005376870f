package kvorumtest_test

import (
	"strings"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/kvorumtest"
)

// A large value is usually written to the socket while GET runs. One that is not committed must wait, and stay whole meanwhile.
func TestLargeValueWaitsForItsCommit(t *testing.T) {
	t.Parallel()
	d := kvorumtest.Sentinel(t, 1, "min-sync-replicas 1", "appendonly yes")
	master, value := d.MasterOf("k"), strings.Repeat("1", 100_000)
	admin, reader, replica := dial(t, master), dial(t, master), dial(t, d.ReplicasOf("k")[0])
	awaitCalls := func(command, calls string) {
		wait.For(t, command+" has run", func() bool { return strings.HasPrefix(admin.Info("cmdstat_"+command), "calls="+calls+",") })
	}
	admin.Want("+OK", "SET", "k", "0")
	replica.Want("+OK", "CLIENT", "PAUSE", "60000", "WRITE")
	dial(t, master).Send("SET", "k", value)
	awaitCalls("set", "2")
	reader.Send("GET", "k")
	awaitCalls("get", "1")
	dial(t, master).Send("SET", "k", strings.Repeat("2", len(value)))
	awaitCalls("set", "3")
	if err := reader.SetReadDeadline(time.Now().Add(30 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if n, _ := reader.Conn.Read(make([]byte, 1)); n > 0 {
		t.Fatal("a value is sent before it is committed")
	}
	replica.Want("+OK", "CLIENT", "UNPAUSE")
	if have := reader.Read().Str; string(have) != value {
		t.Errorf("GET returns %d bytes: %.60q", len(have), have)
	}
}
