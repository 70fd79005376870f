package dashboard

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
	"kvorum/test/cluster"
)

// awaitRisk plans an action until the plan has a risk with exactly these arguments, and returns that plan. A plan reads the overview, in
// which any node of a busy machine can be silent for a moment.
func (p *page) awaitRisk(r act.Request, key string, args ...string) (plan shownPlan) {
	p.t.Helper()
	var refusal text.Phrase
	wait.For(p.t, "the plan has "+key+" "+strings.Join(args, " "), func() bool {
		plan = shownPlan{}
		refusal = p.try("plan", r, &plan)
		return slices.ContainsFunc(plan.Risks, func(risk text.Phrase) bool { return risk.Key == key && slices.Equal(risk.Args, args) })
	}, func() { p.t.Log(refusal, "\n", sentences(plan.Risks)) })
	return plan
}

// awaitNoRisk plans an action until the plan lacks a risk.
func (p *page) awaitNoRisk(r act.Request, key string) {
	p.t.Helper()
	wait.For(p.t, "a plan without "+key, func() bool {
		var plan shownPlan
		return p.try("plan", r, &plan).Key == "" && !slices.Contains(strings.Fields(keysOf(plan.Risks)), key)
	})
}

// swapWith makes a master the replica of its replica.
func (s *server) swapWith(successor *server) {
	s.t.Helper()
	successor.awaitOnlineAt(s)
	s.want("OK", "FAILOVER", "TO", successor.host, successor.port)
	wait.For(s.t, "the roles are swapped", func() bool { return s.follows(successor) })
}

// breakLink disconnects a replica from its master for good.
func (s *server) breakLink() {
	s.t.Helper()
	s.want("OK", "CONFIG", "SET", "masterauth", "wrong")
	wait.For(s.t, "the link is down", func() bool {
		s.ask("CLIENT", "KILL", "TYPE", "master")
		return strings.Contains(s.ask("INFO", "replication"), "master_link_status:down")
	})
}

func TestSentinelFailoverNamesLostWritesAndKeys(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	master.want("OK", "SET", "a", "1")
	stale := master.startReplica()
	stale.awaitOnlineAt(master)
	p := startPage(t, "--connect", master.startSentinel(true).address())
	failover := act.Request{Action: "failover", Group: masterName}
	var plan shownPlan
	wait.For(t, "there is a plan", func() bool { return p.try("plan", failover, &plan).Key == "" })
	if risks := keysOf(plan.Risks); strings.Contains(risks, "writes") || strings.Contains(risks, "risk.keys") {
		t.Errorf("a kvorum Sentinel loses nothing, and the plan has the risks %s", risks)
	}
	stale.breakLink()
	master.want("OK", "SET", "b", "1")
	p.awaitRisk(failover, "risk.keys", master.address(), "2", stale.address(), "1")

	other := startServer(t, here, true)
	other.startReplica().awaitOnlineAt(other)
	startPage(t, "--connect", other.startSentinel(false).address()).awaitRisk(failover, "risk.sentinel.writes", other.address())
}

func TestSentinelUserOfTheManualMaySwapRoles(t *testing.T) {
	t.Parallel()
	manual, err := os.ReadFile("../../docs/ops/security.md")
	if err != nil {
		t.Fatal(err)
	}
	user := strings.Fields(regexp.MustCompile(`(?m)^user sentinel .*`).FindString(string(manual)))
	master := startServer(t, here, true)
	successor := master.startReplica()
	successor.awaitOnlineAt(master)
	for _, s := range []*server{master, successor} {
		s.want("OK", append([]string{"ACL", "SETUSER"}, user[1:]...)...)
	}
	sentinel := master.startSentinel(true, "sentinel auth-user "+masterName+" sentinel", "sentinel auth-pass "+masterName+" PASSWORD")
	wait.For(t, "the failover begins", func() bool { return sentinel.ask("SENTINEL", "FAILOVER", masterName) == "OK" })
	var calls string
	wait.For(t, "the master gets FAILOVER", func() bool {
		calls = regexp.MustCompile(`cmdstat_failover:.*`).FindString(master.ask("INFO", "commandstats"))
		return calls != ""
	})
	if !strings.Contains(calls, "rejected_calls=0") {
		t.Error(calls)
	}
}

func TestFailoverOfADeadMaster(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	master.want("OK", "MSET", "a", "1", "b", "1")
	successor, down := master.startReplica(), master.startReplica()
	p := startPage(t, "--connect", master.address())
	p.await("all nodes have the keys", func(now *survey.Overview) bool {
		return len(now.Where(func(n *survey.Node) bool { return n.Keys == 2 })) == 3
	})
	down.kill()
	master.kill()
	failover := act.Request{Action: "failover", Group: master.address(), To: successor.address()}
	p.awaitRisk(failover, "risk.stranded", down.address(), master.address(), successor.address())
	p.awaitRisk(failover, "risk.leftover", master.address())
	p.awaitRisk(failover, "risk.file.role", successor.address())
	p.awaitRisk(failover, "risk.users.unknown", master.address(), successor.address())

	// The replica loses its data between the plan and Apply. Its role and its connections stay, so that only the key count differs.
	plan := p.awaitRisk(failover, "risk.keys", master.address(), "2", successor.address(), "2")
	successor.want("OK", "CONFIG", "SET", "replica-read-only", "no")
	successor.want("OK", "FLUSHALL")
	var refusal text.Phrase
	wait.For(t, "Apply is refused for the key count, or accepted", func() bool {
		refusal = p.try("run", fields{"id": plan.ID}, nil)
		return refusal.Key == "error.recount" || refusal.Key == ""
	})
	if refusal.Key == "" {
		t.Fatal("an empty replica is promoted under the plan for a full one")
	}
	p.awaitRisk(failover, "risk.keys", master.address(), "2", successor.address(), "0")
}

func TestReplacedMasterCanBeRemovedFromItsProblem(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	successor := master.startReplica()
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address(), successor.address()))
	master.kill()
	successor.want("OK", "REPLICAOF", "NO", "ONE")
	p.await("the problem offers to remove the old master", func(now *survey.Overview) bool {
		return slices.ContainsFunc(now.Problems, func(problem survey.Problem) bool {
			return len(problem.Fixes) == 1 && problem.Fixes[0]["action"] == "remove" && problem.Fixes[0]["node"] == master.address()
		})
	})
}

func TestApplyStopsAtOtherSteps(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address()))
	setting := act.Request{Action: "setting", Name: "replica-priority", Value: "5"}
	plan := p.awaitRisk(setting, "risk.file", "1")
	master.startReplica()
	p.awaitRisk(setting, "risk.file", "2")
	p.refuses("out of date", "run", fields{"id": plan.ID})
}

func TestKeyOfARemovedMasterIsNotThatOfAnother(t *testing.T) {
	t.Parallel()
	master, stale := startServer(t, here, true), startServer(t, here, true)
	master.want("OK", "SET", "cart", "real")
	successor := master.startReplica()
	p := startPage(t, "--connect", master.address()+","+stale.address())
	p.awaitWell(group(master.address(), successor.address()), group(stale.address()))
	p.act(act.Request{Action: "remove", Node: stale.address()})
	p.awaitWell(group(master.address(), successor.address()))
	p.refuses("not part of the deployment", "change", fields{"do": "delete", "key": "cart", "group": stale.address()})
	master.want("real", "GET", "cart")

	master.swapWith(successor)
	p.awaitWell(group(successor.address(), master.address()))
	p.must("change", fields{"do": "delete", "key": "cart", "group": master.address()}, nil)
	successor.want("0", "EXISTS", "cart")
}

func TestLimitsCountOnlyReplicasThatCount(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	direct := master.startReplica()
	below := direct.startReplica()
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address(), direct.address(), below.address()))
	setting := func(name, value, node string) act.Request {
		return act.Request{Action: "setting", Name: name, Value: value, Node: node}
	}
	p.awaitRisk(setting("min-replicas-to-write", "2", ""), "risk.replicas", master.address(), "1")
	p.awaitRisk(setting("min-sync-replicas", "1", master.address()), "risk.members", master.address(), "0")
	p.awaitNoRisk(setting("min-sync-replicas", "1", ""), "risk.members")
	direct.breakLink()
	p.awaitRisk(setting("min-replicas-to-write", "1", ""), "risk.replicas", master.address(), "0")
}

func TestFailoverNamesMissingUsers(t *testing.T) {
	t.Parallel()
	p, master, replica := startPair(t)
	failover := act.Request{Action: "failover", Group: master.address()}
	master.want("OK", "ACL", "SETUSER", "app", "on", ">x", "~*", "+@all")
	p.awaitRisk(failover, "risk.users", master.address(), replica.address(), "app")
	replica.want("OK", "ACL", "SETUSER", "app", "on", ">other", "~*", "+@all")
	p.awaitRisk(failover, "risk.users", master.address(), replica.address(), "app")
	replica.want("OK", "ACL", "SETUSER", "app", "resetpass", ">x")
	p.awaitNoRisk(failover, "risk.users")
}

func TestSlotMigrationNamesMissingUsersAndFunctions(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "")
	address := func(n *cluster.Node) string { return n.Host + ":" + strconv.Itoa(n.Port) }
	source, target := address(c.Masters[0]), address(c.Masters[1])
	c.Masters[0].Must("ACL", "SETUSER", "app", "on", ">x", "~*", "+@all")
	c.Masters[0].Must("FUNCTION", "LOAD", "#!lua name=cart\nredis.register_function('one', function() return 1 end)")
	p := startPage(t, "--connect", source)
	move := act.Request{Action: "move", Node: source, To: target, Slots: "10"}
	p.awaitRisk(move, "risk.users", source, target, "app")
	p.awaitRisk(move, "risk.functions", source, target, "cart")
	p.awaitNoRisk(act.Request{Action: "move", Node: target, To: source, Slots: "10"}, "risk.functions")
}

func TestPlansNameAReplicaOutsideTheSyncGroup(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true, "--min-sync-replicas", "1")
	master.startReplica("--min-sync-replicas", "1")
	outsider := startServer(t, here, true)
	p := startPage(t, "--connect", master.address())
	p.awaitRisk(act.Request{Action: "add", Role: "replica", Group: master.address(), Address: outsider.address()}, "risk.add.outsider", outsider.address())
	outsider.want("OK", "REPLICAOF", master.host, master.port)
	p.awaitRisk(act.Request{Action: "failover", Group: master.address(), To: outsider.address()}, "risk.heir.outsider", outsider.address(), master.address())
}

// The snapshot takes longer than the test may: Redis pauses after each key, and ends the snapshot when nobody waits for it.
func TestStopEndsTheTransferOfABackup(t *testing.T) {
	t.Parallel()
	master, backups := startServer(t, here, false, "--save", "", "--rdb-key-save-delay", "1000000"), t.TempDir()
	master.want("", "EVAL", "for i = 1, 3600 do redis.call('SET', i, i) end", "0")
	p := startPage(t, "--connect", master.address(), "--backup-dir", backups)
	p.awaitWell(group(master.address()))
	wait.For(t, "the backup begins", func() bool {
		var plan shownPlan
		return p.try("plan", act.Request{Action: "backup"}, &plan).Key == "" && p.try("run", fields{"id": plan.ID}, nil).Key == ""
	})
	wait.For(t, "the master has been asked for its data", func() bool { return strings.Contains(master.ask("INFO", "replication"), "connected_slaves:1") })
	var job struct {
		Runs   bool
		Failed text.Phrase
	}
	wait.For(t, "the end of the action", func() bool {
		p.must("job", fields{"stop": true}, &job)
		return !job.Runs
	})
	if files, _ := filepath.Glob(backups + "/*/*"); job.Failed.Key != "error.stopped" || len(files) != 1 || filepath.Base(files[0]) != "INCOMPLETE" {
		t.Errorf("the action ends with %q, and leaves %q", job.Failed.Key, files)
	}
}

// min-sync-replicas on a replica alone protects no write, and leaves it without a member when it is the master.
func TestFailoverToAReplicaWhoseMasterHasNoSyncGroup(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	successor := master.startReplica()
	successor.want("OK", "CONFIG", "SET", "min-sync-replicas", "1")
	wait.For(t, "the replica reports the setting", func() bool { return strings.Contains(successor.ask("INFO", "replication"), "sync_promise:") })
	p := startPage(t, "--connect", master.address()+","+successor.address())
	failover := act.Request{Action: "failover", Group: master.address()}
	p.awaitRisk(failover, "risk.replicas", successor.address(), "0")
	master.kill()
	p.awaitRisk(failover, "risk.writes", master.address())
	p.awaitRisk(failover, "risk.two", master.address())
}

func TestFailoverReliesOnASyncGroupWhileTheMasterLeadsIt(t *testing.T) {
	t.Parallel()
	for _, turnedOff := range []bool{false, true} {
		master := startServer(t, here, true, "--min-sync-replicas", "1", "--min-sync-timeout", "600000")
		successor := master.startReplica("--min-sync-replicas", "1")
		wait.For(t, "the replica is a member", func() bool { return strings.Contains(master.ask("INFO", "replication"), "sync_member1:") })
		if turnedOff {
			master.want("OK", "CONFIG", "SET", "min-sync-replicas", "0")
			wait.For(t, "the master has left", func() bool { return !strings.Contains(master.ask("INFO", "replication"), "sync_promise:") })
		}
		p := startPage(t, "--connect", master.address()+","+successor.address())
		p.await("the master has answered", func(now *survey.Overview) bool {
			return slices.ContainsFunc(now.Nodes, func(n *survey.Node) bool { return n.Address == master.address() && n.State == survey.Answers })
		})
		master.kill()
		plan := p.awaitRisk(act.Request{Action: "failover", Group: master.address()}, "risk.leftover", master.address())
		if strings.Contains(keysOf(plan.Risks), "risk.writes") != turnedOff || strings.Contains(keysOf(plan.Steps), "step.elect") == turnedOff {
			t.Errorf("turned off: %v; steps: %s; risks: %s", turnedOff, keysOf(plan.Steps), keysOf(plan.Risks))
		}
	}
}
