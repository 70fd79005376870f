package interop

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/child"
	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// proxy is a running kvorum proxy.
type proxy struct {
	sock    string
	masters []*peer.Server
}

// startProxy runs a proxy until the end of the test. It has two pools with the given lines: one on a port, one on a Unix socket.
func startProxy(t *testing.T, masters []*peer.Server, lines ...string) *site {
	t.Helper()
	s := &site{srv: masters[0], port: peer.ReservePort(t), proxy: &proxy{masters[0].Sock() + "-proxy", masters}}
	pool := "  redis: true\n  timeout: 60000\n  " + strings.Join(lines, "\n  ")
	text := fmt.Sprintf("port:\n  listen: %s\n%s\nsocket:\n  listen: %s\n%s\n", s.addr(), pool, s.sock(), pool)
	file := filepath.Join(t.TempDir(), "nutcracker.yml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	log := &child.Log{}
	process, err := child.Start(exec.Command(peer.Binary(t), "proxy", file), log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if forced := process.End(waitTimeout, false); forced || process.ExitCode() != 0 {
			t.Errorf("the proxy has not ended in order: forced %v, status %d", forced, process.ExitCode())
		}
		if t.Failed() {
			t.Logf("log of the proxy:\n%s", log.Tail())
		}
	})
	err = process.Await(t.Context(), waitTimeout, func() error {
		c, err := peer.Connect(s.sock())
		if err == nil {
			defer c.Close()
			_, err = c.DoChecked("DBSIZE")
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// proxyOfOneServer starts a real server with a proxy before it.
func proxyOfOneServer(t *testing.T) *site {
	srv := peer.StartOracle(t)
	return startProxy(t, []*peer.Server{srv}, "servers:", " - "+srv.Sock()+":1")
}

// steadyCluster starts a cluster of three masters whose nodes never take each other for failed. replicas is as for cluster.Start.
func steadyCluster(t *testing.T, replicas string) *cluster.Cluster {
	return cluster.Start(t, "kkk", replicas, "--cluster-node-timeout", "600000", "--cluster-databases", "16")
}

// proxyOfCluster starts a proxy before a cluster.
func proxyOfCluster(t *testing.T, c *cluster.Cluster) *site {
	var masters []*peer.Server
	for _, n := range c.Masters {
		masters = append(masters, n.Server)
	}
	return startProxy(t, masters, "cluster: true", "servers:", fmt.Sprintf(" - %s:%d", c.Masters[0].Host, c.Masters[0].Port))
}

// administering are the scenarios that no proxy can serve, with the commands by which they administer one server.
var administering = map[string]string{
	"types":           "DEBUG PROTOCOL",
	"timeout":         "DEBUG SLEEP",
	"out of memory":   "CONFIG SET maxmemory",
	"auth":            "CONFIG SET requirepass",
	"maxclients":      "CONFIG SET maxclients",
	"slow log":        "CONFIG SET slowlog-log-slower-than",
	"config":          "CONFIG SET",
	"config and info": "CONFIG SET",
	"monitor":         "MONITOR",
	"memory stats":    "MEMORY STATS",
}

// forOneServer are the scenarios that need a pool of one server, with the reason.
var forOneServer = map[string]string{
	"strings":            "LCS of keys in different slots",
	"keys":               "RENAME and COPY to another slot",
	"bitmaps":            "BITOP of keys in different slots",
	"hyperloglog":        "PFMERGE of keys in different slots",
	"job queue":          "BLMOVE to another slot",
	"sessions":           "SMOVE to another slot",
	"leaderboard":        "ZUNIONSTORE of keys in different slots",
	"transfers":          "a transaction with keys in different slots",
	"newer commands":     "MSETEX NX of keys in different slots",
	"databases":          "SWAPDB, which no cluster allows",
	"chat":               "the order of messages of channels on different masters",
	"restart":            "the restart of the only server",
	"restart under load": "the restart of the only server",
}

// refusals matches the lines in which a single call is refused, but its scenario goes on as at a real server.
var refusals = regexp.MustCompile(`(CONFIG SET|DEBUG|CLIENT (UN)?PAUSE|LATENCY \w+) is not supported by the proxy: it administers one server|` +
	`^bitop not c a a => error CROSSSLOT |^swapdb 0 99 => error ERR SWAPDB is not allowed in cluster mode`)

// The program of each library sees no difference between a real server and a proxy, before one real server and before
// a cluster.
func TestLibrariesThroughProxy(t *testing.T) {
	t.Parallel()
	for _, p := range programs {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			direct := &recorder{TB: t, site: start(t, peer.StartOracle)}
			lacks := slices.AppendSeq(lacking(t, []*site{direct.site}), maps.Keys(administering))
			p.run(direct, lacks)
			through := func(s *site, lacks []string) {
				r := &recorder{TB: t, site: s}
				p.run(r, lacks)
				want := slices.DeleteFunc(slices.Clone(direct.lines), func(l line) bool { return slices.Contains(lacks, l.scenario) })
				t.Logf("%d lines", len(want))
				inWordsOf72(want)
				inWordsOf72(r.lines)
				inWordsOfProxy(want, r.lines)
				compare(t, direct.srv, s.srv, want, r.lines)
			}
			through(proxyOfOneServer(t), lacks)
			through(proxyOfCluster(t, steadyCluster(t, "")), slices.AppendSeq(lacks, maps.Keys(forOneServer)))
		})
	}
}

// inWordsOfProxy changes a real server's transcript where the transcript through a proxy differs on purpose: in
// refusals, and in an error whose text is that of twemproxy.
func inWordsOfProxy(want, got []line) {
	for i := range want {
		want[i].text = strings.Replace(want[i].text,
			"AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
			"Client sent AUTH, but no password is set", 1)
		if i < len(got) && refusals.MatchString(got[i].text) {
			call, _, _ := strings.Cut(want[i].text, " => ")
			_, refusal, _ := strings.Cut(got[i].text, " => ")
			want[i].text = call + " => " + refusal
		}
	}
}
