package quorum

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// crashAndLoad restarts a server, which then loads for minutes.
func (m *member) crashAndLoad(args ...string) {
	fill := []string{"MSET"}
	for i := range 100_000 {
		fill = append(fill, fmt.Sprint("{b}", i), "v")
	}
	m.node().Must(fill...)
	m.want("SAVE", "OK")
	m.must(m.Kill())
	m.must(m.LaunchAgainWith(append(args, "--key-load-delay", "2000")...))
	m.t.Cleanup(func() { m.must(m.Kill()) })
	m.await("DBSIZE", "-LOADING")
}

func TestSentinelReplacesALoadingMaster(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	s := startSentinel(t, nil, "127.0.0.1", true, g[0], 1, 600000)
	wait.For(t, "the Sentinel knows the replicas", func() bool {
		return strings.Count(ask(s, "SENTINEL", "REPLICAS", "main"), "master-link-status ok") == 2
	})
	ask(s, "SENTINEL", "DEBUG", "INFO-PERIOD", "600000") // after two periods any master that reports to be a replica is down

	// The configuration is from before a failover. Without it the master would seem to follow itself, as it has a loopback address.
	g[0].crashAndLoad(g[1].asMaster()...)
	wait.For(t, "the Sentinel has seen the restart", func() bool { return strings.Contains(s.Log(), "+reboot master") })
	ask(s, "SENTINEL", "SET", "main", "down-after-milliseconds", "1000")
	const update = "SET {b}1 new XX" // repeatable, because the Sentinel's CLIENT KILL may cut the first reply off
	wait.For(t, "a replica takes writes", func() bool { return g[1].ask(update) == "OK" || g[2].ask(update) == "OK" },
		g.explain, func() { t.Log(s.Log()) })
}

func TestProxyPortOfALoadingNodeRefuses(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(peer.ReservePort(t))
	m := startMember(t, nil, "127.0.0.1", true, append(asNode(t, 600000), "--cluster-plain-port", port)...)
	formCluster(group{m})
	m.crashAndLoad()
	c, err := net.Dial("tcp", "127.0.0.1:"+port)
	m.must(err)
	defer c.Close()
	_, _ = io.WriteString(c, "QUIT\r\n") // the node may have closed the connection
	if reply, err := io.ReadAll(c); !strings.HasPrefix(string(reply), "-LOADING ") {
		t.Errorf("%q, %v", reply, err)
	}
}

// The candidate lacks a write, and the master replies MISCONF to its PING.
func TestCandidateFetchesFromAMasterThatCannotSave(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 2, "--save", "3600 1", "--dbfilename", "dump.rdb")
	g[0].want("SET x confirmed", "OK")
	g[1].must(g[1].Kill())
	g[0].must(os.MkdirAll(filepath.Join(g[0].dir, "dump.rdb", "obstacle"), 0o755))
	t.Cleanup(func() { g[0].must(g[0].Kill()) })
	g[0].await("BGSAVE", "Background")
	g[0].await("PING", "-MISCONF")
	g[1].must(g[1].StartAgain())
	g[1].lead()
	g[1].want("GET x", "confirmed")
}
