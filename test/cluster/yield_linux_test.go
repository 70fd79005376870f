package cluster

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// None of these conditions ends by itself while the test waits.
func TestMasterThatCannotServeYields(t *testing.T) {
	t.Parallel()
	const longUs = "1000000000"
	write := func(master *Node) error { // it gets no reply
		conn, err := master.Dial()
		if err != nil {
			return err
		}
		t.Cleanup(conn.Close)
		return conn.Send([]byte("SET " + firstTag + "other v\r\n"))
	}
	for reason, impair := range map[string]func(c *Cluster, master, replica *Node) error{
		"disk-stalled": func(_ *Cluster, master, _ *Node) error {
			master.Must("DEBUG", "AOF-FLUSH-SLEEP", longUs)
			return write(master)
		},
		"disk-failing": func(c *Cluster, master, _ *Node) error {
			const limit = 200_000 // the log file stays below it
			c.setReplicated(master, firstTag+"large", strings.Repeat("x", limit))
			if err := unix.Prlimit(master.Pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: limit, Max: unix.RLIM_INFINITY}, nil); err != nil {
				return err
			}
			return write(master)
		},
		"final-save": func(_ *Cluster, master, _ *Node) error {
			master.Must("CONFIG", "SET", "rdb-key-save-delay", longUs)
			return master.Terminate()
		},
		"recovering": func(c *Cluster, master, replica *Node) error {
			master.Must("SAVE")
			for range 3 { // more than the backlog
				c.setReplicated(master, firstTag+"large", strings.Repeat("x", 1<<20))
			}
			replica.Must("CONFIG", "SET", "rdb-key-save-delay", longUs)
			if err := master.Kill(); err != nil {
				return err
			}
			return master.LaunchAgainWith()
		},
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			args := []string{"--repl-fast-failover", "yes", "--enable-debug-command", "yes"}
			if strings.HasPrefix(reason, "disk") {
				args = append(args, "--appendonly", "yes")
			}
			c := startSaving(t, "k", args...)
			master, replica := c.Masters[0], c.Replicas[0]
			defer master.Kill()  // it could not stop in order
			defer replica.Kill() // likewise
			c.setReplicated(master, firstTag+"key", "kept")
			if err := impair(c, master, replica); err != nil {
				t.Fatal(err)
			}
			c.Until("that the replica takes writes", func() bool { return replica.Ask("SET", firstTag+"later", "v") == "OK" })
			if got := replica.Ask("GET", firstTag+"key"); got != "kept" {
				t.Errorf("the key is %q", got)
			}
		})
	}
}
