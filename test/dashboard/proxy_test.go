package dashboard

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/admin/survey"
	"kvorum/client"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
	"kvorum/programs/dashboard/keys"
	"kvorum/resp"
	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// startProxy starts a proxy with the pool shop in front of two servers. lines are further settings of the pool.
func startProxy(t *testing.T, a, b *server, lines ...string) (address string, proxy *child.Process) {
	t.Helper()
	return startProxyAt(t, peer.ReservePort(t), a, b, lines...)
}

func startProxyAt(t *testing.T, port int, a, b *server, lines ...string) (address string, proxy *child.Process) {
	t.Helper()
	address, file := here+":"+strconv.Itoa(port), filepath.Join(t.TempDir(), "pool.yml")
	pool := fmt.Sprintf("shop:\n  listen: %s\n  redis: true\n  slowlog_log_slower_than: 0\n  servers:\n   - %s:1\n   - %s:1\n", address, a.address(), b.address())
	for _, line := range lines {
		pool += "  " + line + "\n"
	}
	if err := os.WriteFile(file, []byte(pool), 0o600); err != nil {
		t.Fatal(err)
	}
	proxy, err := child.Start(exec.Command(peer.Binary(t), "proxy", "-c", file, "-a", here, "-s", strconv.Itoa(peer.ReservePort(t))), &child.Log{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { proxy.End(time.Minute, false) })
	return address, proxy
}

func dialProxy(t *testing.T, address string) *client.Conn {
	t.Helper()
	socket, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	c := client.New(socket, time.Minute)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// connectProxy returns a function that sends a command to a proxy, and returns the text of the reply.
func connectProxy(t *testing.T, address string) func(words ...string) string {
	t.Helper()
	c := dialProxy(t, address)
	return func(words ...string) string {
		v, _ := c.Do(words...)
		return string(v.Str)
	}
}

// checkRenameBehindProxy renames a key with the value v to a name of another backend. The proxy must find it there.
func checkRenameBehindProxy(t *testing.T, p *page, proxy string, place keys.Place) {
	t.Helper()
	ask := connectProxy(t, proxy)
	name := "renamed"
	for ask("PROXY", "WHERE", name) == place.Group {
		name = "x" + name
	}
	p.must("change", keys.Change{Place: place, Do: "rename", Name: keys.Datum{Text: name}}, &place)
	if have := ask("GET", name) + "," + ask("GET", "k"); have != "v," {
		t.Errorf("the new and the old name have %q", have)
	}
	p.must("read", place, nil)
}

// checkMetricsOfProxy sends requests for one key through the proxy of the pool shop, and looks for them on the page.
func checkMetricsOfProxy(t *testing.T, p *page, proxy string) {
	t.Helper()
	slow, err := dialProxy(t, proxy).Do("SLOWLOG", "GET", "-1")
	isPoll := func(entry resp.Value) bool { return string(entry.Elems[5].Str) == client.DashboardName }
	if err != nil || len(slow.Elems) == 0 || slices.ContainsFunc(slow.Elems, isPoll) {
		t.Errorf("the proxy's slow log is empty or has the dashboard's polls: %v, %v", slow.Elems, err)
	}
	ask := connectProxy(t, proxy)
	backend := ask("PROXY", "WHERE", "hot")
	repeat(t, func() { ask("GET", "hot") })
	p.await("the proxy has its metrics", func(now *survey.Overview) bool {
		n := now.Where(func(n *survey.Node) bool { return n.Address == proxy })[0]
		return now.Name == "shop" && n.Clients >= 2 && n.Requests > 0 && n.LatencyUsec > 0 && (n.Memory > 0 || runtime.GOOS != "linux")
	})
	if info := client.ParseInfo(connectProxy(t, proxy)("INFO", "proxy")); info["proxy_used_cpu_user"] == "" || info["proxy_used_cpu_sys"] == "" {
		t.Errorf("the proxy reports no CPU time: %v", info)
	}
	for part, fits := range map[string]func(row []string) bool{
		"backends": func(row []string) bool {
			return row[0] == backend && row[2] == "up" && row[4] != "0" && row[5] != "" && row[7] == "0"
		},
		"latency": func(row []string) bool { return row[0] == "get" && row[1] == backend },
		"hot":     func(row []string) bool { return row[0] == "hot" && row[1] == backend },
	} {
		wait.For(t, "the requests show in the part "+part, func() bool { return slices.ContainsFunc(p.rows(proxy, part), fits) })
	}
}

// A key is renamed to where its readers look for it, or the person is asked.
func TestRenameInAPoolWithItsOwnDatabase(t *testing.T) {
	t.Parallel()
	a, b := startServer(t, here, true), startServer(t, here, true)
	listen, proxy := startProxy(t, a, b, "redis_db: 3")
	p := startPage(t, "--connect", listen)
	p.awaitWell("proxy "+listen, group(a.address()), group(b.address()))
	ask := connectProxy(t, listen)
	nameAt := func(s *server, name string) string {
		for i := 0; ask("PROXY", "WHERE", name) != s.address(); i++ {
			name = strconv.Itoa(i) + name
		}
		return name
	}
	first, second, third := nameAt(a, "first"), nameAt(b, "second"), nameAt(a, "third")
	rename := func(at *server, database int, from, to string) fields {
		return fields{"do": "rename", "group": at.address(), "database": database, "key": from, "name": fields{"text": to}}
	}
	ask("SET", first, "pooled")
	a.want("OK", "SET", first, "foreign")
	p.must("change", rename(a, 0, first, second), nil)
	a.want("foreign", "GET", second)
	var place keys.Place
	p.must("change", rename(a, 3, first, second), &place)
	if have := ask("GET", first) + "," + ask("GET", second); have != ",pooled" || place.Group != b.address() {
		t.Errorf("the old and the new name have %q, at %v", have, place)
	}

	if err := proxy.Kill(); err != nil {
		t.Fatal(err)
	}
	change := rename(b, 3, second, third)
	p.refuses("may not find it", "change", change)
	p.awaitProblem("Proxy " + listen + " is unreachable")
	p.refuses("may not find it", "change", change)
	change["confirmed"] = "ask.unplaced"
	p.must("change", change, nil)
	p.must("read", fields{"key": third, "group": b.address(), "database": 3}, nil)
}

// The key's pool is not the first one that the dashboard lists.
func TestRenameAsksThePoolOfTheKey(t *testing.T) {
	t.Parallel()
	a, b, c, d := startServer(t, here, true), startServer(t, here, true), startServer(t, here, true), startServer(t, here, true)
	one, two := peer.ReservePort(t), peer.ReservePort(t)
	other, _ := startProxyAt(t, min(one, two), a, b)
	own, _ := startProxyAt(t, max(one, two), c, d)
	p := startPage(t, "--connect", other+","+own)
	p.awaitWell("proxy "+other, "proxy "+own, group(a.address()), group(b.address()), group(c.address()), group(d.address()))
	ask := connectProxy(t, own)
	ask("SET", "k", "v")
	checkRenameBehindProxy(t, p, own, keys.Place{Key: "k", Group: ask("PROXY", "WHERE", "k")})
}

// As after the rollback of a migration, the dashboard knows a cluster that the proxy does not use.
func TestClusterThatTheProxyDoesNotUseIsNeitherSavedNorEdited(t *testing.T) {
	t.Parallel()
	proxy, _ := startProxy(t, startServer(t, here, true), startServer(t, here, true))
	p := startPage(t, "--backup-dir", t.TempDir(), "--connect", proxy+","+addressOfNode(cluster.Start(t, "k", "").Masters[0]))
	p.awaitRefusal(act.Request{Action: "purge", Prefix: "k"}, "error.astray")
	p.awaitRefusal(act.Request{Action: "backup"}, "error.astray")
	p.refuses("does not use the cluster", "console", fields{"text": "SET k v"})
}

func TestBackendThatHasNeverAnsweredCounts(t *testing.T) {
	t.Parallel()
	up, down := startServer(t, here, true), startServer(t, here, true)
	proxy, _ := startProxy(t, up, down)
	wait.For(t, "the proxy listens", func() bool {
		socket, err := net.Dial("tcp", proxy)
		if err == nil {
			_ = socket.Close()
		}
		return err == nil
	})
	ask, key := connectProxy(t, proxy), "k"
	for ask("PROXY", "WHERE", key) != down.address() {
		key = strconv.Itoa(len(key)) + key
	}
	if err := down.Kill(); err != nil {
		t.Fatal(err)
	}
	p := startPage(t, "--backup-dir", t.TempDir(), "--connect", proxy)
	p.awaitRefusal(act.Request{Action: "backup"}, "error.silent")
	p.must("console", fields{"text": "SET " + key + " v"}, nil)
	up.want("0", "DBSIZE")
}

// As behind twemproxy, nobody tells the dashboard that the silent address is a master.
func TestListedAddressThatHasNeverAnsweredMayBeAMaster(t *testing.T) {
	t.Parallel()
	up, silent := startServer(t, here, true), here+":"+strconv.Itoa(peer.ReservePort(t))
	p := startPage(t, "--backup-dir", t.TempDir(), "--connect", up.address()+","+silent)
	p.awaitProblem(silent + " is unreachable")
	p.wantRisks("risk.unknown.node", act.Request{Action: "backup"})
	p.refuses("may be another master", "console", fields{"text": "SET k v"})
	p.wantRisks("risk.unknown.remove", act.Request{Action: "remove", Node: silent})
}

// The two masters that answer are as many as the pool has, but one of them is not the pool's.
func TestUnrelatedMasterDoesNotHideASilentBackend(t *testing.T) {
	t.Parallel()
	up, down, other := startServer(t, here, true), startServer(t, here, true), startServer(t, here, true)
	if err := down.Kill(); err != nil {
		t.Fatal(err)
	}
	proxy, _ := startProxy(t, up, down)
	p := startPage(t, "--backup-dir", t.TempDir(), "--connect", proxy+","+other.address())
	p.await("all nodes have been asked", func(now *survey.Overview) bool {
		return len(now.Nodes) == 4 && len(now.Where(func(n *survey.Node) bool { return n.State == survey.Answers })) == 3
	})
	p.wantRisks("risk.unknown.node", act.Request{Action: "backup"})
	p.refuses("may be another master", "console", fields{"text": "FLUSHALL", "confirmed": true})
}

func TestBackupNamesAMasterThatNoProxyUses(t *testing.T) {
	t.Parallel()
	a, b, retired := startServer(t, here, true), startServer(t, here, true), startServer(t, here, true)
	proxy, _ := startProxy(t, a, b)
	p := startPage(t, "--backup-dir", t.TempDir(), "--connect", proxy+","+retired.address())
	p.awaitWell("proxy "+proxy, group(a.address()), group(b.address()), group(retired.address()))
	p.wantRisks("risk.unrouted", act.Request{Action: "backup"})
}

func TestServerThatIsTakenOutOfAPoolIsNoLongerShown(t *testing.T) {
	t.Parallel()
	stays, retired, added, port := startServer(t, here, true), startServer(t, here, true), startServer(t, here, true), peer.ReservePort(t)
	proxy, process := startProxyAt(t, port, stays, retired)
	p := startPage(t, "--connect", proxy)
	p.awaitWell("proxy "+proxy, group(stays.address()), group(retired.address()))
	process.End(time.Minute, false)
	startProxyAt(t, port, stays, added)
	p.awaitWell("proxy "+proxy, group(stays.address()), group(added.address()))
}

func TestFailoverAndRemovalNameAFixedPool(t *testing.T) {
	t.Parallel()
	old, other := startServer(t, here, true), startServer(t, here, true)
	successor := old.startReplica()
	proxy, _ := startProxy(t, old, other)
	p := startPage(t, "--connect", proxy)
	p.awaitWell("proxy "+proxy, group(old.address(), successor.address()), group(other.address()))
	p.awaitNoRisk(act.Request{Action: "remove", Node: successor.address()}, "risk.proxy.remove")
	p.awaitRisk(act.Request{Action: "failover", Group: old.address()}, "risk.proxy.failover", proxy, old.address())
	old.swapWith(successor)
	p.await("the proxy routes to a replica of the new master", func(now *survey.Overview) bool {
		return strings.Contains(layout(now), group(successor.address(), old.address())) && len(now.Problems) == 1 && now.Problems[0].Says.Key == "problem.proxy.replica"
	})
	p.awaitRisk(act.Request{Action: "remove", Node: old.address()}, "risk.proxy.remove", proxy, old.address())
}

func TestConsoleFlushesTheDatabaseThatItReads(t *testing.T) {
	t.Parallel()
	a, b := startServer(t, here, true), startServer(t, here, true)
	listen, _ := startProxy(t, a, b, "redis_db: 3")
	p := startPage(t, "--connect", listen)
	p.awaitWell("proxy "+listen, group(a.address()), group(b.address()))
	a.want("OK", "SET", "foreign", "v")
	for _, step := range [][2]string{
		{"SET k v", "OK"}, {"KEYS *", `1) "k"`}, {"DBSIZE", "(integer) 1"}, {"FLUSHDB", "OK"}, {"GET k", "(nil)"},
	} {
		var answers []keys.Answer
		p.must("console", fields{"text": step[0], "confirmed": true}, &answers)
		if len(answers) != 1 || answers[0].Text != step[1] {
			t.Errorf("%s: %v", step[0], answers)
		}
	}
	a.want("v", "GET", "foreign")
}
