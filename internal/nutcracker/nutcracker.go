// Package nutcracker runs the real twemproxy, so that tests can compare ours with it.
//
//	NUTCRACKER   the program, instead of nutcracker of PATH or /usr/sbin
//
// Only tests may import this package. A file that they give it must not name any host but this one:
// nutcracker looks up the hosts of listen while it reads the file.
package nutcracker

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"kvorum/internal/child"
	"kvorum/internal/need"
	"kvorum/internal/wait"
)

// Path returns the path of the program. If it is not installed, the test is skipped.
func Path(t testing.TB) string {
	t.Helper()
	return need.Program(t, cmp.Or(os.Getenv("NUTCRACKER"), "nutcracker"))
}

// Accepts reports whether nutcracker accepts a configuration file.
func Accepts(t testing.TB, file []byte) bool {
	t.Helper()
	out, err := exec.Command(Path(t), "--test-conf", "--conf-file", write(t, file)).CombinedOutput()
	switch {
	case err == nil && bytes.HasSuffix(out, []byte("syntax is ok\n")):
		return true
	case err != nil && bytes.HasSuffix(out, []byte("syntax is invalid\n")):
		return false
	}
	t.Fatalf("nutcracker cannot check the file: %v\n%s\n%s", err, out, file)
	return false
}

func write(t testing.TB, file []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "nutcracker.yml")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Start runs nutcracker with a configuration file until the end of the test, and returns when it
// serves. The result is what the statistics port says: a JSON document of counters by pool and server.
func Start(t testing.TB, file []byte) (statistics func() []byte) {
	t.Helper()
	reserved, err := child.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = reserved.Release() }) // an error of closing says nothing about the test
	port := strconv.Itoa(reserved.Number)
	address := net.JoinHostPort("127.0.0.1", port)

	log := filepath.Join(t.TempDir(), "log")
	cmd := exec.Command(Path(t), "--conf-file", write(t, file), "--output", log,
		"--stats-addr", "127.0.0.1", "--stats-port", port, "--stats-interval", "100")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the end of the program shows in the connections of the test
		close(ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGINT) // fails if the process has ended
		<-ended
		if t.Failed() {
			text, _ := os.ReadFile(log)
			t.Logf("nutcracker: %s\n%s", cmd.ProcessState, text[max(0, len(text)-3000):])
		}
	})
	ask := func() []byte {
		c, err := net.Dial("tcp", address)
		if err != nil {
			return nil
		}
		defer c.Close()
		answer, _ := io.ReadAll(c) // an incomplete answer is asked for again
		return answer
	}
	wait.For(t, "nutcracker serves", func() bool {
		select {
		case <-ended:
			text, _ := os.ReadFile(log)
			t.Fatalf("nutcracker has ended: %s\n%s", cmd.ProcessState, text)
		default:
		}
		return len(ask()) > 0
	})
	return ask
}
