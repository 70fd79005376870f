package tools

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// startCluster starts three masters that serve all slots, and returns the port of the first one and
// connections to all.
func startCluster(t *testing.T) (port string, nodes []*peer.Conn) {
	t.Helper()
	c := cluster.Start(t, "kkk", "")
	for _, n := range c.Masters {
		conn, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(conn.Close)
		nodes = append(nodes, conn)
	}
	return strconv.Itoa(c.Masters[0].Port), nodes
}

// sum adds up a number that each node replies.
func sum(t *testing.T, nodes []*peer.Conn, read func(c *peer.Conn) int) int {
	t.Helper()
	n := 0
	for _, c := range nodes {
		n += read(c)
	}
	return n
}

// Tools that are given one node and -c, or --cluster, use all masters.
func TestToolsWorkOnAWholeCluster(t *testing.T) {
	t.Parallel()
	port, nodes := startCluster(t)
	run := func(name, stdin string, args ...string) string {
		t.Helper()
		c := call{name: name, ours: true, stdin: stdin, args: append([]string{"-h", "127.0.0.1", "-p", port}, args...)}
		r := c.run(t)
		if r.status != 0 || r.err != "" {
			t.Fatalf("%s %q: %+v", name, args, r)
		}
		return r.out
	}
	var requests strings.Builder
	const count = 25000 // more than one round
	for i := range count {
		fmt.Fprintf(&requests, "SET key:%d %d\r\n", i%(count/2), i)
	}
	if out := run("redis-cli", requests.String(), "-c", "--pipe"); !strings.Contains(out, fmt.Sprintf("errors: 0, replies: %d\n", count)) {
		t.Error(out)
	}
	if out := run("redis-cli", "", "-c", "GET", "key:7"); out != fmt.Sprintf("%d\n", 7+count/2) {
		t.Errorf("the first of two writes won: %s", out)
	}
	if n := strings.Count(run("redis-cli", "", "-c", "--scan"), "\n"); n != count/2 {
		t.Errorf("--scan: %d keys", n)
	}
	if out := run("redis-cli", "", "-c", "--bigkeys"); !strings.Contains(out, fmt.Sprintf("Sampled %d keys", count/2)) {
		t.Error(out)
	}
	for _, c := range nodes {
		if _, err := c.DoChecked("CONFIG", "RESETSTAT"); err != nil {
			t.Fatal(err)
		}
	}
	run("redis-benchmark", "", "--cluster", "-q", "-t", "set", "-n", "5000", "-r", "1000", "-P", "4")
	calls := sum(t, nodes, func(c *peer.Conn) int {
		v, err := c.DoChecked("INFO", "commandstats")
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(v.Str), "cmdstat_set:calls=")
		n, _ := strconv.Atoi(number.FindString(rest)) // 0 if there is no such line
		if n == 0 {
			t.Error("a master got no requests")
		}
		return n
	})
	if calls != 5000 {
		t.Errorf("%d calls of SET", calls)
	}
}

// redis-cli --cluster is the manager of clusters, also behind other options.
func TestClientManagesClusters(t *testing.T) {
	t.Parallel()
	port, _ := startCluster(t)
	for _, first := range []string{"--no-auth-warning", "--cluster-yes", "-4"} {
		c := call{name: "redis-cli", ours: true, args: []string{first, "--cluster", "check", "127.0.0.1:" + port}}
		if r := c.run(t); r.status != 0 || !strings.Contains(r.out, "[OK] All 16384 slots covered.") {
			t.Errorf("%s: %+v", first, r)
		}
	}
}

func TestSnapshotsObeyTheUmask(t *testing.T) {
	t.Parallel()
	port, _ := startCluster(t)
	for umask, want := range map[string]os.FileMode{"077": 0o600, "027": 0o640} {
		dir := t.TempDir()
		const script = `umask $1 && "$0" cluster backup 127.0.0.1:$2 "$3" && "$0" cli -p $2 --rdb "$3/cli.rdb"`
		if out, err := exec.CommandContext(t.Context(), "sh", "-c", script, peer.Binary(t), umask, port, dir).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		files, _ := filepath.Glob(filepath.Join(dir, "*.rdb")) // the pattern is valid
		if len(files) != 4 {
			t.Fatalf("the snapshots are %q", files)
		}
		for _, file := range files {
			if info, err := os.Stat(file); err != nil || info.Mode().Perm() != want {
				t.Errorf("umask %s: %s is %v, error %v", umask, file, info.Mode(), err)
			}
		}
	}
}
