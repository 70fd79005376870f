package dashboard

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/admin/survey"
	"kvorum/certs/certstest"
	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
)

func (s *server) startReplica(args ...string) *server {
	s.t.Helper()
	replica := startServer(s.t, here, true, append([]string{"--replicaof", s.host, s.port}, args...)...)
	wait.For(s.t, "the replica follows", func() bool { return replica.follows(s) })
	return replica
}

func (p *page) wantRisks(want string, r act.Request) {
	p.t.Helper()
	var plan shownPlan
	p.must("plan", r, &plan)
	if keysOf(plan.Risks) != want {
		p.t.Errorf("%+v has the risks %q, want %q", r, keysOf(plan.Risks), want)
	}
}

func TestRemovedReplicaStaysForgotten(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true, "--min-replicas-to-write", "2")
	stays, leaves := master.startReplica(), master.startReplica()
	below := leaves.startReplica()
	p := startPage(t, "--connect", master.address()+",localhost:"+stays.port)
	p.awaitWell(group(master.address(), stays.address(), leaves.address(), below.address()))
	p.wantRisks("risk.replicas risk.seed", act.Request{Action: "remove", Node: stays.address()})
	p.wantRisks("", act.Request{Action: "remove", Node: below.address()})
	if plan := p.act(act.Request{Action: "remove", Node: leaves.address()}); keysOf(plan.Risks) != "risk.replicas risk.chain" {
		t.Errorf("the risks are %v", plan.Risks)
	}
	// An overview with this key comes from answers after the removal.
	master.want("OK", "CONFIG", "SET", "min-replicas-to-write", "0")
	master.want("OK", "SET", "later", "1")
	now := p.await("the master has the key", func(now *survey.Overview) bool {
		return len(now.Where(func(n *survey.Node) bool { return n.Keys == 1 })) == 2
	})
	if have := layout(now); have != group(master.address(), stays.address()) {
		t.Errorf("the deployment is\n%s", have)
	}
}

func TestRemovedReplicaOfSentinelsStaysForgotten(t *testing.T) {
	t.Parallel()
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "kkk", Masters: []string{"kk"}, NodeLines: []string{"replica-priority 0"}})
	address := func(s *sentineltest.Server) string { return s.Host + ":" + strconv.Itoa(s.Port) }
	master, leaves := r.Nodes[0][0], r.Nodes[0][1]
	below := startServer(t, here, true, "--replicaof", leaves.Host, strconv.Itoa(leaves.Port))
	p := startPage(t, "--connect", address(r.Sentinels[0]))
	lines := []string{group(address(master), address(leaves), below.address())}
	for _, s := range r.Sentinels {
		lines = append(lines, "sentinel "+address(s))
	}
	p.awaitWell(lines...)
	p.act(act.Request{Action: "remove", Node: address(leaves)})
	master.Ask("SET", "later", "1")
	p.await("only the master has data", func(now *survey.Overview) bool {
		nodes := now.Where((*survey.Node).HasData)
		return len(nodes) == 1 && nodes[0].Keys > 0
	})
}

func TestAddingAReplicaNamesWhatIsLost(t *testing.T) {
	t.Parallel()
	p, master, replica := startPair(t)
	add := func(address string) act.Request {
		return act.Request{Action: "add", Role: "replica", Group: master.address(), Address: address}
	}
	for _, member := range []*server{master, replica} {
		p.refuses(member.address()+" is already part", "plan", add("localhost:"+member.port))
	}
	other := startServer(t, here, true)
	copied := other.startReplica()
	p.wantRisks("risk.resync risk.replace.replicas", add(other.address()))
	p.wantRisks("risk.resync risk.leaves", add(copied.address()))
}

func TestApplyStopsAtANewRisk(t *testing.T) {
	t.Parallel()
	p, master, _ := startPair(t)
	added := startServer(t, here, true)
	add := act.Request{Action: "add", Role: "replica", Group: master.address(), Address: added.address()}
	var plan shownPlan
	p.must("plan", add, &plan)
	added.want("OK", "SET", "a", "1")
	p.refuses("new risk", "run", fields{"id": plan.ID})
	added.want("1", "GET", "a")

	added.want("OK", "DEBUG", "POPULATE", "9")
	p.must("plan", add, &plan)
	added.want("OK", "SET", "b", "1") // only the number changes, by a tenth
	p.must("run", fields{"id": plan.ID}, nil)
	wait.For(t, "the server is a replica", func() bool { return added.follows(master) })
}

// A browser that goes away does not cancel the queries of the recheck, which would then find no risk.
func TestRecheckOutlivesItsRequest(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true)
	p := startPage(t, "--connect", s.address())
	p.awaitWell(group(s.address()))
	s.want("OK", "SET", "a", "1")
	var plan shownPlan
	p.must("plan", act.Request{Action: "purge", Prefix: "a"}, &plan)
	s.want("OK", "CLIENT", "PAUSE", "200")
	host, body := strings.TrimPrefix(p.origin, "http://"), `{"id":"`+plan.ID+`"}`
	conn, err := net.Dial("tcp", host)
	if err != nil {
		t.Fatal(err)
	}
	_, err = fmt.Fprintf(conn, "POST /api/run HTTP/1.1\r\nHost: %s\r\nOrigin: %s\r\nContent-Length: %d\r\n\r\n%s", host, p.origin, len(body), body)
	if err := errors.Join(err, conn.Close()); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the key is deleted", func() bool { return s.ask("DBSIZE") == "0" })
}

// A page that has been cut off must not take the result of a later action for that of its own.
func TestResultBelongsToItsAction(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true)
	p := startPage(t, "--connect", s.address())
	p.awaitWell(group(s.address()))
	purge := act.Request{Action: "purge", Prefix: "a"}
	var plan shownPlan
	var job struct {
		ID   string
		Runs bool
	}
	p.must("plan", purge, &plan)
	p.must("run", fields{"id": plan.ID}, &job)
	wait.For(t, "the action has ended", func() bool {
		p.must("job", fields{"id": job.ID}, &job)
		return !job.Runs
	})
	p.act(purge)
	p.refuses("no longer available", "job", fields{"id": job.ID})
}

func TestAddingABackendAsAReplicaNamesItsProxy(t *testing.T) {
	t.Parallel()
	a, b := startServer(t, here, true), startServer(t, here, true)
	proxy, _ := startProxy(t, a, b)
	p := startPage(t, "--connect", proxy)
	p.awaitWell(group(a.address()), group(b.address()), "proxy "+proxy)
	for _, address := range []string{b.address(), "localhost:" + b.port} {
		p.wantRisks("risk.resync risk.backend", act.Request{Action: "add", Role: "replica", Group: a.address(), Address: address})
	}
}

// The only replica that may be promoted is empty, as after a restart without persistence.
func TestFailoverNamesAReplicaWithMoreData(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true, "--repl-ping-replica-period", "3600") // a ping that is lost with the master would be a lag
	master.want("OK", "SET", "a", "1")
	full, empty := master.startReplica("--replica-priority", "0"), startServer(t, here, true)
	p := startPage(t, "--connect", master.address()+","+empty.address())
	p.awaitWell(group(master.address(), full.address()), group(empty.address()))
	master.kill()
	empty.want("OK", "REPLICAOF", master.host, master.port)
	p.await("the master is down, and has two replicas", func(now *survey.Overview) bool {
		down := now.Where(func(n *survey.Node) bool { return n.Address == master.address() && n.State == survey.Silent })
		working := now.Where((*survey.Node).Works)
		return len(down) == 1 && len(working) == 2 && layout(now) == group(master.address(), full.address(), empty.address())
	})
	failover := act.Request{Action: "failover", Group: master.address()}
	p.wantRisks("risk.writes risk.keys risk.heir.history risk.heir.behind risk.users.unknown risk.two risk.leftover risk.clients", failover)
	failover.To = full.address()
	p.wantRisks("risk.writes risk.keys risk.users.unknown risk.two risk.leftover risk.clients", failover)
}

func TestSlotMigrationNamesTheMaxmemoryOfItsTarget(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "")
	address := func(n *cluster.Node) string { return n.Host + ":" + strconv.Itoa(n.Port) }
	source, target := address(c.Masters[0]), address(c.Masters[1])
	c.Masters[1].Must("CONFIG", "SET", "maxmemory", "1kb")
	p := startPage(t, "--connect", source)
	p.await("both masters and the limit are known", func(now *survey.Overview) bool {
		masters := now.Where(func(n *survey.Node) bool { return n.Works() && n.SlotCount > 0 && n.Memory > 0 })
		return len(masters) == 2 && masters[0].MemoryMax+masters[1].MemoryMax > 0
	})
	p.wantRisks("risk.maxmemory.target", act.Request{Action: "move", Node: source, To: target, Slots: "10"})
	p.wantRisks("", act.Request{Action: "move", Node: target, To: source, Slots: "10"})
	c.Masters[0].Must("CONFIG", "SET", "maxmemory", "1kb")
	p.wantRisks("risk.maxmemory.target", act.Request{Action: "move", Node: target, To: source, Slots: "10"}) // without waiting for a poll
}

func TestSlotMigrationNamesTheWeakerReplicationOfItsTarget(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "k")
	for _, n := range []*cluster.Node{c.Masters[0], c.Replicas[0]} {
		n.Must("CONFIG", "SET", "min-sync-replicas", "1")
	}
	source, target := addressOfNode(c.Masters[0]), addressOfNode(c.Masters[1])
	p := startPage(t, "--connect", source)
	move := act.Request{Action: "move", Node: source, To: target, Slots: "10"}
	p.awaitRisk(move, "risk.target.alone", target)
	p.awaitRisk(move, "risk.target.async", target)
}

func TestNewReplicaNamesTheDatabasesThatItLacks(t *testing.T) {
	t.Parallel()
	master := addressOfNode(cluster.Start(t, "k", "", "--cluster-databases", "4").Masters[0])
	added := addressOfNode(cluster.StartNode(t, false))
	p := startPage(t, "--connect", master)
	p.awaitRisk(act.Request{Action: "add", Role: survey.Replica, Group: master, Address: added}, "risk.add.databases", added, master)
}

// The replica comes first, and its file cannot be rewritten. The master still gets the password, and saves it.
func TestPasswordReachesAllNodesThoughAFileIsLost(t *testing.T) {
	t.Parallel()
	write := func(name, content string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	start := func(file string, args ...string) *server {
		s := &server{t: t, host: here, port: strconv.Itoa(peer.ReservePort(t))}
		s.Server = peer.StartKvorum(t, append([]string{file, "--bind", here, "--port", s.port, "--repl-diskless-sync-delay", "0"}, args...)...)
		return s
	}
	kept, lost := write("master.conf", ""), write("replica.conf", "")
	master := start(kept)
	replica := start(lost, "--replicaof", here, master.port, "--aclfile", write("users.acl", "user default on nopass ~* &* +@all\n"))
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address(), replica.address()))
	if err := os.RemoveAll(filepath.Dir(lost)); err != nil {
		t.Fatal(err)
	}
	plan, failure := p.attempt(act.Request{Action: "setting", Name: "requirepass", Value: "sesame"})
	if keysOf(plan.Risks) != "risk.password risk.password.aclfile" {
		t.Errorf("the risks are %v", plan.Risks)
	}
	if !strings.Contains(failure, "is in effect") || !strings.Contains(failure, replica.address()) {
		t.Errorf("the action ends with %q", failure)
	}
	if !strings.Contains(sentences(plan.Risks), "redis_auth") {
		t.Errorf("the plan does not say what proxies need:\n%s", sentences(plan.Risks))
	}
	if file, _ := os.ReadFile(kept); !strings.Contains(string(file), `requirepass "sesame"`) {
		t.Errorf("the master's file is\n%s", file)
	}
}

func TestFailoverNamesSettingsThatWillDoHarm(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	successor := master.startReplica()
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address(), successor.address()))
	failover := act.Request{Action: "failover", Group: master.address()}
	p.wantRisks("risk.clients", failover)
	successor.want("OK", "CONFIG", "SET", "maxmemory", "1kb", "min-replicas-to-write", "2")
	p.wantRisks("risk.maxmemory.replica risk.replicas risk.clients", failover) // without waiting for a poll
	master.want("OK", "CONFIG", "SET", "maxmemory", "1kb")
	p.wantRisks("risk.replicas risk.clients", failover)
}

// masterauth is set on the replica only.
func TestFailoverNamesAMissingMasterauth(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "k", "k")
	master, successor := c.Masters[0], c.Replicas[0]
	address := func(n *cluster.Node) string { return n.Host + ":" + strconv.Itoa(n.Port) }
	for _, n := range []*cluster.Node{master, successor} {
		n.Must("ACL", "SETUSER", "admin", "on", ">rules", "~*", "&*", "+@all")
	}
	p := startPage(t, "--connect", address(master), "--user", "admin", "--pass", "rules")
	failover := act.Request{Action: "failover", Group: p.awaitWell(group(address(master), address(successor))).Groups[0].Name}
	p.logIn("admin", "rules")
	p.wantRisks("", failover)
	successor.Must("CONFIG", "SET", "requirepass", "sesame")
	p.wantRisks("risk.heir.auth risk.users", failover)
	master.Must("CONFIG", "SET", "masterauth", "wrong")
	p.wantRisks("risk.heir.auth risk.users", failover)
	master.Must("CONFIG", "SET", "masterauth", "sesame")
	p.wantRisks("risk.users", failover) // the default user still has a password on the replica only
}

func TestConsoleAsksBeforeItChangesTheDeployment(t *testing.T) {
	t.Parallel()
	p, master, _ := startPair(t)
	for _, line := range []string{
		"CONFIG SET requirepass x", "config set loglevel notice MaxMemory 1", "ACL DELUSER x", "SCRIPT FLUSH", "FUNCTION RESTORE x FLUSH",
		"CLUSTER SETSLOT 1 NODE x", "SYNCGROUP FORGET x", "SENTINEL REMOVE x", "SENTINEL CONFIG SET sentinel-pass x", "FLUSHALL", "DEBUG HELP",
	} {
		p.refuses("can lose data", "console", fields{"text": line})
	}
	for _, line := range []string{"CONFIG SET slowlog-max-len 5", "CONFIG GET maxmemory", "CONFIG", "ACL LIST", "SENTINEL CONFIG GET x", "GET flushall"} {
		p.must("console", fields{"text": line}, nil)
	}
	master.want("slowlog-max-len 5", "CONFIG", "GET", "slowlog-max-len")
}

// The master has lost its data, one replica has the last copy, and another is in sync with the empty master.
func TestFailoverOfAnEmptyMasterNamesTheLastCopy(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	master.want("OK", "SET", "a", "1")
	full := master.startReplica()
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address(), full.address()))
	master.kill()
	master.Server = peer.StartUnder(t, nil, true, "--bind", here, "--port", master.port, "--repl-diskless-sync-delay", "0")
	empty := master.startReplica()
	failover := act.Request{Action: "failover", Group: master.address(), To: empty.address()}
	p.awaitRisk(failover, "risk.heir.behind", full.address(), "1", empty.address(), "0")
	failover.To = full.address()
	p.awaitRisk(failover, "risk.revived", master.address())
	p.act(failover)
	for _, s := range []*server{master, empty} {
		wait.For(t, "the last copy on "+s.address(), func() bool { return s.ask("GET", "a") == "1" })
	}
}

func TestApplyAcceptsASmallerLoss(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	master.want("OK", "SET", "old:a", "1")
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address()))
	plan := p.awaitRisk(act.Request{Action: "purge", Prefix: "old:"}, "risk.purge", "1")
	master.want("1", "DEL", "old:a")
	p.must("run", fields{"id": plan.ID}, nil)
}

// The replica cannot store the master's data, so it repeats its resync like a Redis that is too old for the RDB format.
func TestAddFailsIfTheReplicaNeverGetsInSync(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	master, added := startServer(t, here, true), startServer(t, here, false, "--dir", dir, "--save", "")
	if err := os.Mkdir(filepath.Join(dir, "dump.rdb"), 0o755); err != nil {
		t.Fatal(err)
	}
	master.want("OK", "CONFIG", "SET", "repl-diskless-sync-delay", "1") // long enough to be seen as a replica that is syncing
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address()))
	_, failure := p.attempt(act.Request{Action: "add", Role: "replica", Group: master.address(), Address: added.address()})
	if !strings.Contains(failure, "repeats its full resync") {
		t.Errorf("the action ends with %q", failure)
	}
}

// One master is down. Another one works, but refuses the user with which the person has logged in.
func TestRepairAbandonsOnlyTheMastersThatItNames(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kkk", "")
	address := func(n *cluster.Node) string { return n.Host + ":" + strconv.Itoa(n.Port) }
	for _, n := range c.Masters {
		n.Must("ACL", "SETUSER", "ops", "on", ">rules", "~*", "&*", "+@all")
	}
	p := startPage(t, "--connect", address(c.Masters[0]))
	p.awaitWell(group(address(c.Masters[0])), group(address(c.Masters[1])), group(address(c.Masters[2])))
	p.logIn("ops", "rules")
	others := slices.DeleteFunc(slices.Clone(c.Masters), func(n *cluster.Node) bool { return n == c.Masters[1] })
	refusing := slices.MaxFunc(others, func(a, b *cluster.Node) int { return strings.Compare(address(a), address(b)) }) // not the plan's entry node
	refusing.Must("ACL", "SETUSER", "ops", "off")
	if err := c.Masters[1].Kill(); err != nil {
		t.Fatal(err)
	}
	p.await("that the master is down", func(overview *survey.Overview) bool {
		return len(overview.Where(func(n *survey.Node) bool { return n.Address == address(c.Masters[1]) && !n.Works() })) > 0
	})
	repair := act.Request{Action: "repair", Abandon: "yes"}
	p.refuses(address(refusing)+" cannot be reached, or refuses the login", "plan", repair)
	refusing.Must("ACL", "SETUSER", "ops", "on")
	p.wantRisks("risk.abandon", repair)
}

// The old master would ask for the promotion without TLS, and wait for ever.
func TestFailoverNeedsTLSReplicationOnTheOldMaster(t *testing.T) {
	t.Parallel()
	authority := certstest.New(t)
	pair := authority.Both("server")
	start := func(args ...string) (address string) {
		port := strconv.Itoa(peer.ReservePort(t))
		startServer(t, here, true, append(args, "--tls-port", port, "--tls-cert-file", pair.Cert, "--tls-key-file", pair.Key, "--tls-ca-cert-file", authority.File)...)
		return here + ":" + port
	}
	master := start()
	replica := start("--tls-replication", "yes", "--replicaof", here, strings.TrimPrefix(master, here+":"))
	p := startPage(t, "--connect", master, "--tls", "--cacert", authority.File, "--cert", pair.Cert, "--key", pair.Key)
	p.awaitWell(group(master, replica))
	p.refuses("lacks tls-replication", "plan", act.Request{Action: "failover", Group: master})
}

// A master without slots has got a key of a migrating slot, and refuses the user with which the person has logged in.
func TestTargetThatRefusesTheLoginKeepsItsKeys(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "")
	address := func(n *cluster.Node) string { return n.Host + ":" + strconv.Itoa(n.Port) }
	nodes := slices.SortedFunc(slices.Values(c.Masters), func(a, b *cluster.Node) int { return strings.Compare(address(a), address(b)) })
	source, target := nodes[0], nodes[1] // the source is the plan's entry node
	for _, n := range nodes {
		n.Must("ACL", "SETUSER", "ops", "on", ">rules", "~*", "&*", "+@all")
		n.Must("CONFIG", "SET", "cluster-allow-replica-migration", "no")
	}
	p := startPage(t, "--connect", address(source), "--backup-dir", t.TempDir())
	p.awaitWell(group(address(source)), group(address(target)))
	p.logIn("ops", "rules")
	p.act(act.Request{Action: "drain", Node: address(target)})
	p.await("that the target has no slots", func(overview *survey.Overview) bool {
		return len(overview.Where(func(n *survey.Node) bool { return n.SlotCount > 0 })) == 1
	})
	target.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", source.ID)
	source.Must("CLUSTER", "SETSLOT", "0", "MIGRATING", target.ID)
	target.Must("ACL", "SETUSER", "ops", "off")
	p.refuses("may have the only copy", "plan", act.Request{Action: "remove", Node: address(target)})
	p.refuses("refuses the login", "plan", act.Request{Action: "repair", Abandon: "yes"})
	if _, failure := p.attempt(act.Request{Action: "backup"}); !strings.Contains(failure, address(target)) {
		t.Errorf("a backup without the target's keys ends with %q", failure)
	}
}

func TestSlotsThatMoveToWeakerPersistenceAreNamed(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "")
	address := func(n *cluster.Node) string { return n.Host + ":" + strconv.Itoa(n.Port) }
	c.Masters[0].Must("CONFIG", "SET", "save", "100000 1")
	c.Masters[1].Must("CONFIG", "SET", "save", "")
	p := startPage(t, "--connect", address(c.Masters[0]))
	p.await("both masters", func(overview *survey.Overview) bool {
		return len(overview.Where(func(n *survey.Node) bool { return n.SlotCount > 0 && n.Works() })) == 2
	})
	for i, want := range []bool{true, false} {
		var plan shownPlan
		p.must("plan", act.Request{Action: "drain", Node: address(c.Masters[i])}, &plan)
		if risks := keysOf(plan.Risks); strings.Contains(risks, "risk.persistence.weaker") != want {
			t.Errorf("a drain of master %d has the risks %q", i, risks)
		}
	}
}

// awaitRefusedRun plans an action between two calls, until the plan is refused for its risks and not for being out of date.
func (p *page) awaitRefusedRun(r act.Request, before, after func()) (plan shownPlan) {
	p.t.Helper()
	wait.For(p.t, "the refusal of the plan", func() bool {
		before()
		plan = shownPlan{}
		p.must("plan", r, &plan)
		after()
		refusal := p.try("run", fields{"id": plan.ID}, nil)
		if refusal.Key == "" {
			p.t.Fatalf("the plan runs: %+v", plan)
		}
		return refusal.Key == "error.refused"
	})
	return plan
}

func TestSlotsMoveToWeakerPersistenceOnlyByForce(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "")
	source, target := c.Masters[0], c.Masters[1]
	p := startPage(t, "--connect", addressOfNode(source))
	p.await("both masters", func(now *survey.Overview) bool {
		return len(now.Where(func(n *survey.Node) bool { return n.SlotCount > 0 && n.Works() })) == 2
	})
	move := act.Request{Action: "move", Node: addressOfNode(source), To: addressOfNode(target), Slots: "1"}
	target.Must("CONFIG", "SET", "save", "")
	accepted := p.awaitRefusedRun(move, func() { source.Must("CONFIG", "SET", "save", "") }, func() { source.Must("CONFIG", "SET", "save", "100000 1") })
	refused := p.awaitRefusedRun(move, func() {}, func() {})
	if accepted.Refused || !refused.Refused || keysOf(refused.Remedies) != "remedy.persistence" {
		t.Errorf("the plans are %+v and %+v", accepted, refused)
	}

	move.Force = "yes"
	if plan := p.act(move); keysOf(plan.Risks) != "risk.persistence.weaker" || !target.Table().Myself().Slots.Has(0) {
		t.Errorf("the slot has not moved, or the risks are %v", plan.Risks)
	}
}

func TestRepairFinishesAnOpenSlotButRevivesKeysOnlyByForce(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "")
	owner, other := c.Masters[0], c.Masters[1]
	const number = "3300" // of the tag b
	owner.Must("SET", "{b}1", "1")
	other.Must("CLUSTER", "SETSLOT", number, "IMPORTING", owner.ID)
	owner.Must("MIGRATE", other.Host, strconv.Itoa(other.Port), "{b}1", "0", "60000")
	p := startPage(t, "--connect", addressOfNode(owner))
	p.await("both masters", func(now *survey.Overview) bool {
		return len(now.Where(func(n *survey.Node) bool { return n.SlotCount > 0 && n.Works() })) == 2
	})
	repair := act.Request{Action: "repair"}
	p.awaitRefusedRun(repair, func() {}, func() {})

	other.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", owner.ID)
	owner.Must("CLUSTER", "SETSLOT", "0", "MIGRATING", other.ID)
	_, failure := p.attempt(repair)
	if !strings.Contains(failure, "were not moved") || !other.Table().Myself().Slots.Has(0) || owner.Ask("DBSIZE") != "0" {
		t.Fatalf("the slot is still open, or the key has moved: %s", failure)
	}
	deploy.AwaitSettled(t, c.Nodes()...)
	repair.Force = "yes"
	if plan := p.act(repair); keysOf(plan.Risks) != "risk.collect" || owner.Ask("DBSIZE") != "1" {
		t.Errorf("the key has not moved, or the risks are %v", plan.Risks)
	}
}

// The dashboard's own login has stopped working, so the overview has no memory usage.
func TestMaxmemoryIsComparedWithTheServersOwnFigure(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true)
	s.want("OK", "ACL", "SETUSER", "ops", "on", ">rules", "~*", "&*", "+@all")
	s.want("OK", "ACL", "SETUSER", "watcher", "on", ">blind", "+ping")
	p := startPage(t, "--connect", s.address(), "--user", "watcher", "--pass", "blind")
	p.await("the refusal", func(overview *survey.Overview) bool {
		return len(overview.Where(func(n *survey.Node) bool { return n.State == survey.Refuses })) == 1
	})
	p.logIn("ops", "rules")
	p.wantRisks("risk.maxmemory", act.Request{Action: "setting", Name: "maxmemory", Value: "1kb", Node: s.address()})
}

// Whichever side of an open slot the repair collects the keys on, that one is at its limit.
func TestRepairNamesTheMaxmemoryOfTheNodeThatGetsTheKeys(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "")
	source, target := c.Masters[0], c.Masters[1]
	const number = "3300" // of the tag b
	source.Must("MSET", "{b}1", "1", "{b}2", "2")
	target.Must("CLUSTER", "SETSLOT", number, "IMPORTING", source.ID)
	source.Must("CLUSTER", "SETSLOT", number, "MIGRATING", target.ID)
	source.Must("MIGRATE", target.Host, strconv.Itoa(target.Port), "{b}1", "0", "60000")
	for _, n := range c.Masters {
		n.Must("CONFIG", "SET", "maxmemory", "1kb")
	}
	p := startPage(t, "--connect", source.Host+":"+strconv.Itoa(source.Port))
	p.await("both masters", func(now *survey.Overview) bool {
		return len(now.Where(func(n *survey.Node) bool { return n.SlotCount > 0 && n.Works() })) == 2
	})
	p.wantRisks("risk.maxmemory.target", act.Request{Action: "repair"})
	source.Must("CLUSTER", "SETSLOT", number, "STABLE")
	p.wantRisks("risk.collect risk.maxmemory.target", act.Request{Action: "repair"})
}

func TestReplicaIsRemovedAlthoughADeadSentinelKnowsAnotherName(t *testing.T) {
	t.Parallel()
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "kkk", Masters: []string{"kk"}, NodeLines: []string{"replica-priority 0"}})
	address := func(s *sentineltest.Server) string { return s.Host + ":" + strconv.Itoa(s.Port) }
	master, leaves, dies := r.Nodes[0][0], r.Nodes[0][1], r.Sentinels[2]
	dies.Ask("SENTINEL", "MONITOR", "old", master.Host, strconv.Itoa(master.Port), "2")
	p := startPage(t, "--connect", address(r.Sentinels[0]))
	p.await("both names with the replica", func(now *survey.Overview) bool {
		lacks := func(g *survey.Group) bool { return !slices.Contains(g.Replicas, address(leaves)) }
		return len(now.Groups) == 2 && !slices.ContainsFunc(now.Groups, lacks) && len(now.Where((*survey.Node).Works)) == 5
	})
	if err := dies.Kill(); err != nil {
		t.Fatal(err)
	}
	p.await("that the Sentinel is down", func(now *survey.Overview) bool {
		return len(now.Where(func(n *survey.Node) bool { return n.State == survey.Silent })) == 1
	})
	var plan shownPlan
	p.must("plan", act.Request{Action: "remove", Node: address(leaves)}, &plan)
	if risks := keysOf(plan.Risks); !strings.Contains(risks, "risk.sentinel.remembers") {
		t.Errorf("the plan has the risks %q", risks)
	}
}

func TestSettingThatNeedsEveryReplicaIsARisk(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	replica := startServer(t, here, true, "--replicaof", master.host, master.port)
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address(), replica.address()))
	for _, name := range []string{"min-replicas-to-write", "min-sync-replicas"} {
		p.awaitRisk(act.Request{Action: "setting", Name: name, Value: "1"}, "risk.no.spare", master.address(), "1")
	}
}

func TestFailoverToAReplicaThatIsTooOldIsARisk(t *testing.T) {
	t.Parallel()
	p, master, replica := startPair(t)
	if !strings.Contains(replica.ask("HPERSIST"), "unknown command") {
		t.Skip("needs a Redis before 7.4")
	}
	master.ask("HSETEX", "h", "EX", "9000", "FIELDS", "1", "a", "b")
	p.awaitRisk(act.Request{Action: "failover", Group: master.address(), To: replica.address()}, "risk.heir.old", replica.address(), master.address())
}

func TestPlansCountReplicasAndMastersThatAClusterNeeds(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kkk", "")
	address := func(i int) string { return c.Masters[i].Host + ":" + strconv.Itoa(c.Masters[i].Port) }
	p := startPage(t, "--connect", address(0))
	p.await("all masters", func(now *survey.Overview) bool {
		return len(now.Where(func(n *survey.Node) bool { return n.SlotCount > 0 && n.Works() })) == 3
	})
	p.awaitRisk(act.Request{Action: "drain", Node: address(0)}, "risk.few.masters", "2")
	p.awaitRiskOfKind(act.Request{Action: "setting", Name: "maxclients", Value: "5"}, "risk.maxclients") // four links of the bus
	c.Masters[1].Must("CONFIG", "SET", "min-replicas-to-write", "1")
	p.awaitRisk(act.Request{Action: "move", Node: address(0), To: address(1), Slots: "1"}, "risk.replicas", address(1), "0")
}

func TestFailoverToAReplicaThatCannotSaveIsRefused(t *testing.T) {
	t.Parallel()
	for _, ours := range []bool{true, false} {
		dir := t.TempDir()
		master := startServer(t, here, true)
		replica := startServer(t, here, ours, "--replicaof", master.host, master.port, "--dir", dir, "--save", "9000 1")
		p := startPage(t, "--connect", master.address())
		p.awaitWell(group(master.address(), replica.address()))
		dump := filepath.Join(dir, "dump.rdb")
		if err := errors.Join(os.RemoveAll(dump), os.Mkdir(dump, 0o755)); err != nil {
			t.Fatal(err)
		}
		replica.ask("BGSAVE")
		p.awaitRefusal(act.Request{Action: "failover", Group: master.address(), To: replica.address()}, "error.disk")
		replica.want("OK", "CONFIG", "SET", "save", "") // else it refuses to shut down
	}
}
