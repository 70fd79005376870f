package up_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// A directory in the place of the RDB file lets every snapshot fail, and so every shutdown.
func TestServerThatCannotSaveIsNotKilledSilently(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 1), t.TempDir()
	args := []string{"single", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off", "--", "--appendonly", "no", "--save", "100000 1"}
	p := start(t, args...)
	p.await("Ctrl-C stops")
	obstacle := filepath.Join(dir, strconv.Itoa(port), "dump.rdb")
	if err := os.MkdirAll(filepath.Join(obstacle, "x"), 0o700); err != nil {
		t.Fatal(err)
	}
	ask(t, port, "SET", "a", "1")
	ask(t, port, "BGSAVE")
	until(t, "for a status that is not healthy", p, func() bool {
		text, status := run(t, "status", "--dir", dir)
		return status == 1 && strings.Contains(text, "cannot write to its disk")
	})

	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	p.await("Stopping all nodes")
	const killed = "killed before they had saved"
	if text, status := run(t, "down", "--dir", dir); status != 1 || !strings.Contains(text, killed) { // the second signal
		t.Errorf("down exits with %d:\n%s", status, text)
	}
	<-p.done
	if p.cmd.ProcessState.ExitCode() != 1 || !strings.Contains(p.output(), killed) {
		t.Errorf("up exits with %d:\n%s", p.cmd.ProcessState.ExitCode(), p.output())
	}

	if err := os.RemoveAll(obstacle); err != nil {
		t.Fatal(err)
	}
	again := start(t, args...)
	again.await("at the last stop, these servers were " + killed)
	again.await("Ctrl-C stops")
}

func TestTwoMastersAreNotHealthy(t *testing.T) {
	t.Parallel()
	port, dir := reserve(t, 2), t.TempDir()
	p := start(t, "replication", "--replicas", "1", "--port", strconv.Itoa(port), "--dir", dir, "--dashboard", "off")
	p.await("Ctrl-C stops")
	ask(t, port+1, "REPLICAOF", "NO", "ONE")
	until(t, "for a status that is not healthy", p, func() bool {
		text, status := run(t, "status", "--dir", dir)
		return status == 1 && strings.Contains(text, fmt.Sprintf("(split brain): 127.0.0.1:%d, 127.0.0.1:%d", port, port+1))
	})
}
