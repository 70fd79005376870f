package interop

import (
	"bufio"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/need"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// redis-cli can act as a replica: it sends SYNC and reads either a snapshot only, or an empty
// snapshot and the stream.

// redisCli returns the command that runs redis-cli for a server.
func redisCli(t *testing.T, n *server, args ...string) *exec.Cmd {
	t.Helper()
	bin := need.Program(t, "redis-cli")
	return exec.Command(bin, append([]string{"-p", strconv.Itoa(n.port)}, args...)...)
}

// redis-cli --rdb writes a file with which a real server has the same data. Afterwards the master
// keeps nothing for redis-cli as a replica.
func TestRedisCliTakesSnapshots(t *testing.T) {
	for _, diskless := range []string{"yes", "no"} {
		m, dir := startNode(t, peer.StartKvorum, "--repl-diskless-sync", diskless), t.TempDir()
		m.do(t, "DEBUG", "POPULATE", "20000", "key", "100")
		for _, mode := range []string{"--functions-rdb", "--rdb"} {
			out, err := redisCli(t, m, mode, filepath.Join(dir, "dump.rdb")).CombinedOutput()
			if err != nil || !strings.Contains(string(out), "Transfer finished with success") {
				t.Fatalf("%s: %v\n%s", mode, err, out)
			}
		}
		m.await(t, "connected_slaves", "0")
		loaded := startNode(t, peer.StartOracle, "--dir", dir)
		if have, want := loaded.do(t, "DEBUG", "DIGEST"), m.do(t, "DEBUG", "DIGEST"); have != want {
			t.Errorf("diskless %s: digest %s, not %s", diskless, have, want)
		}
	}
}

// redis-cli --replica shows the writes.
func TestRedisCliShowsTheStream(t *testing.T) {
	t.Parallel()
	for _, diskless := range []string{"yes", "no"} {
		m := startNode(t, peer.StartKvorum, "--repl-diskless-sync", diskless)
		m.do(t, "SET", "before", "v")
		cli := redisCli(t, m, "--replica")
		out, err := cli.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cli.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cli.Process.Kill() // fails if the process has ended
			_ = cli.Wait()
		})
		wait.For(t, "that the cli gets the stream", func() bool { return strings.Contains(m.info(t, "slave0"), "state=online") })
		m.do(t, "SET", "k", "v")
		late := time.AfterFunc(syncTimeout, func() { _ = cli.Process.Kill() })
		shown := ""
		for lines := bufio.NewScanner(out); !strings.Contains(shown, `"SET","k","v"`) && lines.Scan(); {
			shown += lines.Text() + "\n"
		}
		late.Stop()
		if !strings.Contains(shown, `"SET","k","v"`) || strings.Contains(shown, "before") {
			t.Errorf("diskless %s: it shows\n%s\n%s", diskless, shown, m.Log())
		}
	}
}
