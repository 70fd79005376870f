package dashboard

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/admin/survey"
	"kvorum/certs/certstest"
	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
	"kvorum/programs/dashboard/inspect"
	"kvorum/programs/dashboard/keys"
	"kvorum/test/cluster"
	"kvorum/test/sentineltest"
)

// From one replica, named otherwise than the servers name it, the page finds the rest, and replaces a master that has died.
func TestMasterWithReplicas(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	first := startServer(t, here, false, "--replicaof", master.host, master.port)
	second := startServer(t, here, true)
	backups := t.TempDir()
	p := startPage(t, "--connect", "localhost:"+first.port, "--backup-dir", backups)
	p.awaitWell(group(master.address(), first.address()))

	master.want("OK", "SET", "a", "kept")
	second.want("OK", "SET", "own", "lost")
	if plan := p.act(act.Request{Action: "add", Role: "replica", Group: master.address(), Address: second.address()}); keysOf(plan.Risks) != "risk.resync risk.replace" {
		t.Errorf("the plan does not say that a key is lost: %v", plan.Risks)
	}
	p.awaitWell(group(master.address(), first.address(), second.address()))

	second.want("OK", "CONFIG", "SET", "maxmemory-samples", "7")
	var tables []inspect.Table
	p.must("details", fields{"node": master.address(), "part": "config"}, &tables)
	if !slices.ContainsFunc(tables[0].Rows, func(r []string) bool {
		return slices.Equal(r, []string{"maxmemory-samples", "5", "7 (" + second.address() + ")"})
	}) {
		t.Errorf("the difference is not shown: %q", tables[0].Rows)
	}
	p.refuses("has no setting", "plan", act.Request{Action: "setting", Name: "maxmemory*", Value: "1"})
	p.refuses("too large", "plan", act.Request{Action: "setting", Name: "masterauth", Value: strings.Repeat("x", 100_000)})
	p.act(act.Request{Action: "setting", Name: "maxmemory-samples", Value: "9"})
	for _, s := range []*server{master, first, second} {
		s.want("maxmemory-samples 9", "CONFIG", "GET", "maxmemory-samples")
	}

	p.act(act.Request{Action: "backup"})
	files, _ := filepath.Glob(backups + "/*/*.rdb")
	if len(files) != 1 {
		t.Fatalf("the backup has the files %q", files)
	}
	startServer(t, here, true, "--dir", filepath.Dir(files[0]), "--dbfilename", filepath.Base(files[0])).want("kept", "GET", "a")

	var stale shownPlan
	p.must("plan", act.Request{Action: "remove", Node: second.address()}, &stale)
	master.kill()
	p.awaitProblem("Master " + master.address() + " is unreachable")
	p.refuses("out of date", "run", fields{"id": stale.ID})
	p.act(act.Request{Action: "failover", Group: master.address(), To: second.address()})
	wait.For(t, "the other replica follows the new master", func() bool { return first.follows(second) })
	second.want("kept", "GET", "a")
	p.awaitProblem(second.address() + " has replaced it")
	p.await("the dashboard sees the other replica follow", func(now *survey.Overview) bool {
		return slices.ContainsFunc(now.Groups, func(g *survey.Group) bool { return g.Master == second.address() && len(g.Replicas) == 1 })
	})
	p.act(act.Request{Action: "remove", Node: master.address()})
	now := p.awaitWell(group(second.address(), first.address()))
	if want := second.address() + " was promoted to master"; !slices.ContainsFunc(now.Events, func(e survey.Event) bool { return strings.HasPrefix(e.Says.Error(), want) }) {
		t.Errorf("no event says that %s: %v", want, now.Events)
	}
	var chart survey.Chart
	p.must("history", fields{"seconds": 900}, &chart)
	if !slices.ContainsFunc(chart.Points, func(v *survey.Point) bool { return v != nil && v[survey.SeriesMemory] > 0 }) {
		t.Error("the history has no memory")
	}
}

// The page turns min-sync-replicas on, replaces a dead master, removes it, and gives the reason when the promise is broken.
func TestWritesThatSurvive(t *testing.T) {
	t.Parallel()
	old := startServer(t, here, true, "--min-sync-timeout", "600000")
	successor, third := startServer(t, here, true, "--replicaof", old.host, old.port), startServer(t, here, true, "--replicaof", old.host, old.port)
	p := startPage(t, "--connect", old.address())
	p.awaitWell(group(old.address(), successor.address(), third.address()))
	p.act(act.Request{Action: "setting", Name: "min-sync-replicas", Value: "1"})
	wait.For(t, "the group has three members, and confirms a write", func() bool {
		info := old.ask("INFO", "replication")
		settled := strings.Contains(info, "sync_member2:") && strings.Contains(info, "sync_members_changing:0")
		return settled && strings.Contains(info, "sync_promise:holds") && old.ask("SET", "a", "kept") == "OK"
	})
	wait.For(t, "the page refuses to detach a member", func() bool {
		return p.try("plan", act.Request{Action: "remove", Node: third.address()}, nil).Key == "error.promises"
	})
	stranger := startServer(t, here, true)
	add := act.Request{Action: "add", Role: "replica", Group: stranger.address(), Address: old.address()}
	startPage(t, "--connect", stranger.address()).awaitRisk(add, "risk.add.group", old.address())

	old.kill()
	p.awaitProblem("Master " + old.address() + " is unreachable")
	wait.For(t, "an election ends", func() bool {
		_, failure := p.attempt(act.Request{Action: "failover", Group: old.address(), To: successor.address()})
		return failure == ""
	})
	wait.For(t, "the new master has the write", func() bool { return third.follows(successor) && successor.ask("GET", "a") == "kept" })
	p.await("the page knows the new master", func(now *survey.Overview) bool {
		return strings.Contains(layout(now), group(successor.address(), third.address()))
	})
	wait.For(t, "the old master is removed", func() bool {
		_, failure := p.attempt(act.Request{Action: "remove", Node: old.address()})
		return failure == ""
	})
	if info := successor.ask("INFO", "replication"); strings.Contains(info, "port="+old.port+",") {
		t.Errorf("the old master is still a member:\n%s", info)
	}

	third.kill()
	if problem := p.awaitProblem("cannot satisfy min-sync-replicas"); problem.Reason == "" {
		t.Error("the page gives no reason")
	}
}

// The address is that of the master, which does not know its Sentinels.
func TestSentinelsAreFoundFromTheirMaster(t *testing.T) {
	t.Parallel()
	// With the priority 0 the master stays the master, also if a busy machine holds it up.
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "krk", Masters: []string{"kr"}, Password: "all", NodeLines: []string{"replica-priority 0"}})
	address := func(s *sentineltest.Server) string { return s.Host + ":" + strconv.Itoa(s.Port) }
	nodes := r.Nodes[0]
	for _, n := range nodes {
		n.Ask(append([]string{"ACL", "SETUSER", "watcher", "on", ">watches"}, watcherPermissions(t)...)...)
	}
	for _, s := range r.Sentinels {
		s.Ask("ACL", "SETUSER", "looker", "on", ">looks", "+info", "+sentinel|masters", "+sentinel|replicas", "+sentinel|sentinels")
	}
	p := startPage(t, "--connect", address(nodes[0]), "--user", "watcher", "--pass", "watches", "--sentinel-user", "looker", "--sentinel-pass", "looks")
	lines := []string{group(address(nodes[0]), address(nodes[1]))}
	for _, s := range r.Sentinels {
		lines = append(lines, "sentinel "+address(s))
	}
	if g := p.awaitWell(lines...).Groups[0]; g.Name != sentineltest.Name(0) || g.Quorum != 2 || len(g.Sentinels) != 3 {
		t.Errorf("the group is %+v", g)
	}
	p.await("the deployment has the name of its master", func(now *survey.Overview) bool { return now.Name == sentineltest.Name(0) })
	p.logIn("default", "all")
	var plan shownPlan
	p.must("plan", act.Request{Action: "setting", Name: "requirepass", Value: "new"}, &plan)
	if !strings.Contains(sentences(plan.Risks), "auth-pass") {
		t.Errorf("a new password has the risks %v", plan.Risks)
	}
	for i, want := range []string{"3 Sentinels know this master", "usable Sentinels"} {
		var tables []inspect.Table
		p.must("details", fields{"node": address(r.Sentinels[i]), "part": "explain"}, &tables)
		if !strings.Contains(fmt.Sprint(tables), want) {
			t.Errorf("Sentinel %d says %q", i, tables)
		}
	}
	for _, s := range r.Sentinels[1:] {
		if err := s.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	p.awaitProblem("have no majority: 1 can vote, and 2 are needed")
}

func TestCluster(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kkr", "")
	address := func(n *cluster.Node) string { return n.Host + ":" + strconv.Itoa(n.Port) }
	var lines []string
	for _, n := range c.Masters {
		n.Must(append([]string{"ACL", "SETUSER", "watcher", "on", ">watches"}, watcherPermissions(t)...)...)
		lines = append(lines, group(address(n)))
	}
	p := startPage(t, "--connect", address(c.Masters[2]), "--user", "watcher", "--pass", "watches")
	p.awaitWell(lines...)
	slotsOf := func(now *survey.Overview, n *cluster.Node) int {
		return now.Where(func(shown *survey.Node) bool { return shown.Address == address(n) })[0].SlotCount
	}

	var answers []keys.Answer
	p.must("console", fields{"text": "SET a 1"}, &answers)
	if len(answers) != 1 || answers[0].Node != address(c.Masters[2]) || answers[0].Text != "OK" {
		t.Errorf("SET gives %v", answers)
	}
	p.must("console", fields{"text": "GET a", "node": address(c.Masters[0])}, &answers)
	if !strings.Contains(answers[0].Text, "MOVED 15495") {
		t.Errorf("GET at another node gives %v", answers)
	}
	p.refuses("can lose data", "console", fields{"text": "flushall"})
	p.refuses("needs a persistent connection", "console", fields{"text": "MULTI"})
	p.must("console", fields{"text": "DBSIZE"}, &answers)
	if len(answers) != 3 || answers[2].Text != "(integer) 1" {
		t.Errorf("DBSIZE gives %v", answers)
	}

	before := slotsOf(p.awaitWell(lines...), c.Masters[1])
	move := act.Request{Action: "move", Node: address(c.Masters[0]), To: address(c.Masters[1]), Slots: "10"}
	var plan shownPlan
	p.must("plan", move, &plan)
	if !strings.Contains(plan.DryRun, "and 9 more slots") {
		t.Errorf("the dry run is\n%s", plan.DryRun)
	}
	if want := move.Node + " → " + move.To + ": slots 0–9 (10 in total)"; sentences(plan.Changes) != want {
		t.Errorf("the plan has the changes %q, want %q", sentences(plan.Changes), want)
	}
	p.must("plan", act.Request{Action: "drain", Node: move.Node}, &plan)
	if len(plan.Changes) != 2 || keysOf(plan.Risks) != "risk.emptied risk.few.masters" {
		t.Errorf("draining has the changes %v and the risks %v", plan.Changes, plan.Risks)
	}
	p.act(move)
	p.await("the slots have moved once", func(now *survey.Overview) bool { return slotsOf(now, c.Masters[1]) == before+10 })
	p.refuses("can give 1 to", "plan", act.Request{Action: "move", Node: move.Node, To: move.To, Slots: "16384"})
	p.refuses("Drain it", "plan", act.Request{Action: "remove", Node: move.Node})
	p.refuses("not of the form HOST:PORT", "plan", act.Request{Action: "add", Role: "master", Address: "--yes:1"})

	c.Masters[2].Must("CLUSTER", "DELSLOTS", "16383")
	p.awaitProblem("not assigned to any master: 1")
}

// The page's own account, a person and the manager all reach servers that speak only TLS.
func TestEncryptedServers(t *testing.T) {
	t.Parallel()
	authority := certstest.New(t)
	n, pair := cluster.StartSecure(t, authority, "k", "").Masters[0], authority.Client("dashboard")
	address := n.Host + ":" + strconv.Itoa(n.Port)
	p := startPage(t, "--connect", address, "--tls", "--cacert", authority.File, "--cert", pair.Cert, "--key", pair.Key)
	p.awaitWell(group(address))
	p.must("search", fields{"mode": "list"}, nil)
	if plan := p.act(act.Request{Action: "repair"}); !strings.Contains(plan.DryRun, "All 16384 slots covered") {
		t.Errorf("the dry run is\n%s", plan.DryRun)
	}
}

// A proxy names its servers. Their keys are searched where they are, and a new key goes where the proxy puts it.
func TestProxy(t *testing.T) {
	t.Parallel()
	a, b := startServer(t, here, true), startServer(t, here, false)
	listen, proxy := startProxy(t, a, b)
	p := startPage(t, "--connect", listen)
	p.awaitWell("proxy "+listen, group(a.address()), group(b.address()))
	p.must("change", fields{"do": "create", "key": "k", "type": "string", "value": fields{"text": "v"}}, nil)
	found, _ := p.search(keys.Query{Mode: "list"})
	if len(found) != 1 {
		t.Fatalf("found %v", found)
	}
	map[string]*server{a.address(): a, b.address(): b}[found[0].Group].want("v", "GET", "k")
	p.must("read", fields{"key": "k", "group": found[0].Group}, nil)
	checkRenameBehindProxy(t, p, listen, keys.Place{Key: "k", Group: found[0].Group})
	checkMetricsOfProxy(t, p, listen)
	if err := proxy.Kill(); err != nil {
		t.Fatal(err)
	}
	p.awaitProblem("Proxy " + listen + " is unreachable")
}

// The dashboard may start before the deployment, and says what makes a server refuse writes.
func TestTroubleOfOneServer(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true)
	s.kill()
	p := startPage(t, "--connect", s.address())
	p.awaitProblem("No node is reachable")
	if err := s.StartAgain(); err != nil {
		t.Fatal(err)
	}
	s.want("4000001", "SETRANGE", "big", "4000000", "x")
	s.want("OK", "CONFIG", "SET", "maxmemory", "2mb")
	fix := p.awaitProblem("is out of memory").Fixes[0]
	p.act(act.Request{Action: fix["action"], Name: fix["name"], Value: fix["value"]})
	p.awaitWell(group(s.address()))
	s.want("OK", "SET", "a", "1")

	s.want("OK", "CONFIG", "SET", "busy-reply-threshold", "10")
	ended := make(chan string)
	go func() { ended <- s.ask("EVAL", "while true do end", "0") }()
	p.awaitProblem("long-running script")
	p.must("console", fields{"text": "SCRIPT KILL"}, nil)
	<-ended
	p.awaitWell(group(s.address()))
}
