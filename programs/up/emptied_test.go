package up_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

// withKey starts an asynchronous deployment whose master and replica have a key. It also returns the words that start it again.
func withKey(t *testing.T, kind string) (p *program, port int, dir string, args []string) {
	t.Helper()
	port, dir = reserve(t, 3), t.TempDir()
	args = []string{kind, "--replicas", "1", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
	p = started(t, args...)
	wantReply(t, ask(t, port, "SET", "a", "kept"), "OK")
	until(t, "that the replica has the key", p, func() bool { return ask(t, port+1, "GET", "a") == "kept" })
	return p, port, dir, args
}

// empty removes the files of a node that match some patterns.
func empty(t *testing.T, dir string, port int, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(nodeFile(dir, port, pattern)) // the pattern is right
		for _, path := range paths {
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestEmptiedMasterIsNotStarted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind, choice, value string
		lost                []string
	}{
		"data files": {"replication", `keep the keys of \d+`, "kept", []string{"appendonlydir", "dump.rdb"}},
		"disk":       {"sentinel", `keep the keys of \d+`, "kept", []string{"appendonlydir", "dump.rdb", "*.json"}},
		"on purpose": {"replication", "discard all keys", "", []string{"appendonlydir", "dump.rdb"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, port, dir, args := withKey(t, c.kind)
			p.stop()
			empty(t, dir, port, c.lost...)
			choose(t, refusedStart(t, "discard all keys", args...), c.choice)

			p = started(t, args...)
			wantReply(t, ask(t, port, "SET", "b", "new"), "OK")
			until(t, "for the write", p, func() bool { return ask(t, port+1, "GET", "b") == "new" })
			wantReply(t, ask(t, port, "GET", "a"), c.value)
			wantReply(t, ask(t, port+1, "GET", "a"), c.value)
		})
	}
}

func TestEmptiedMasterIsRestartedOnlyAfterAPromotion(t *testing.T) {
	t.Parallel()
	p, port, dir, _ := withKey(t, "replication")
	crash(t, p, port, "")
	empty(t, dir, port, "appendonlydir", "dump.rdb")
	p.await("REPLICAOF NO ONE, and point all other servers to it")
	detach(t, p, port+1)
	p.await(fmt.Sprintf("%d restarted", port))
	wantReply(t, ask(t, port+1, "GET", "a"), "kept")
}

// A master that was flushed while its replica was down is rightly empty.
func TestFlushedMasterIsStarted(t *testing.T) {
	t.Parallel()
	p, port, _, args := withKey(t, "replication")
	shutDown(t, port+1)
	wantReply(t, ask(t, port, "CONFIG", "SET", "appendonly", "no")+ask(t, port, "CONFIG", "REWRITE")+ask(t, port, "FLUSHALL"), "OKOKOK")
	p.stop()
	p = start(t, args...)
	until(t, "that the master runs", p, func() bool { return ask(t, port, "PING") == "PONG" })
}
