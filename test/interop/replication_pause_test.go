package interop

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
)

// While the clients of a replica are paused, its data do not change. It reads the stream of the
// master and acknowledges it, but executes it only when the pause is over or when it is promoted.
// The link stays connected even if the pause is longer than its timeout.
func TestPausedReplicaStandsStill(t *testing.T) {
	t.Parallel()
	for _, p := range pairs[:2] {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			m := startNode(t, p.master)
			r := startNode(t, p.replica, "--repl-timeout", "2")
			r.follow(t, m.port)
			m.do(t, "SET", "k", "v")
			inStep(t, m, r)
			large := strings.Repeat("x", 3<<20) // more than the replica reads at once
			for _, mode := range []string{"WRITE", "ALL"} {
				observer, err := r.Dial()
				if err != nil {
					t.Fatal(err)
				}
				r.do(t, "CLIENT", "PAUSE", map[string]string{"WRITE": "600000", "ALL": "3500"}[mode], mode)
				m.do(t, "SET", "k", mode)
				m.do(t, "SET", "large", large+mode)
				if mode == "WRITE" {
					wait.For(t, "that the replica has read it", func() bool {
						return r.info(t, "slave_read_repl_offset") == m.info(t, "master_repl_offset")
					})
					awaitStill(t, m, r)
					if have := r.do(t, "GET", "k"); have != "v" {
						t.Errorf("the paused replica has %q", have)
					}
					if mine, master := number(t, r, "slave_repl_offset"), number(t, m, "master_repl_offset"); mine > master-int64(len(large)) {
						t.Errorf("the paused replica is at %d of %d", mine, master)
					}
					r.do(t, "CLIENT", "UNPAUSE")
				}
				inStep(t, m, r) // CLIENT PAUSE ALL ends by itself
				observer.Close()
			}
			if full := m.info(t, "sync_full") + m.info(t, "sync_partial_ok"); full != "10" {
				t.Errorf("full and partial synchronizations: %s\n%s", full, r.Log())
			}
			// A replica that is promoted drops the part of the stream that it has not executed.
			r.do(t, "CLIENT", "PAUSE", "600000", "WRITE")
			m.do(t, "SET", "k", "lost")
			wait.For(t, "that the replica has read it", func() bool {
				return r.info(t, "slave_read_repl_offset") == m.info(t, "master_repl_offset")
			})
			r.do(t, "REPLICAOF", "NO", "ONE")
			r.do(t, "CLIENT", "UNPAUSE")
			if have := r.do(t, "GET", "k"); have != "ALL" {
				t.Errorf("the replica that was promoted has %q", have)
			}
			r.follow(t, m.port)
			inStep(t, m, r)
		})
	}
}

// awaitStill waits for longer than the timeout of the link, while the master sends PINGs.
func awaitStill(t *testing.T, m, r *server) {
	t.Helper()
	from := number(t, m, "master_repl_offset")
	wait.For(t, "that the master sends signs of life", func() bool { return number(t, m, "master_repl_offset") >= from+4*14 })
	if have := r.info(t, "master_link_status"); have != "up" {
		t.Errorf("the link is %s", have)
	}
}

// number returns a numeric field of INFO.
func number(t *testing.T, n *server, field string) int64 {
	t.Helper()
	v, err := strconv.ParseInt(n.info(t, field), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return v
}
