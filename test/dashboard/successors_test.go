package dashboard

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/admin/survey"
	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
	"kvorum/programs/dashboard/keys"
	"kvorum/test/cluster"
)

func addressOfNode(n *cluster.Node) string { return n.Host + ":" + strconv.Itoa(n.Port) }

// awaitRiskOfKind plans an action until the plan has a risk, whatever its numbers are.
func (p *page) awaitRiskOfKind(r act.Request, key string) {
	p.t.Helper()
	wait.For(p.t, "a plan with "+key, func() bool {
		var plan shownPlan
		return p.try("plan", r, &plan).Key == "" && slices.Contains(strings.Fields(keysOf(plan.Risks)), key)
	})
}

func (p *page) awaitRefusal(r act.Request, key string) {
	p.t.Helper()
	wait.For(p.t, "the plan fails with "+key, func() bool { return p.try("plan", r, nil).Key == key })
}

func TestFailoverComparesTheDataOfMasterAndReplica(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true, "--appendonly", "yes")
	master.want("OK", "SET", "a", "1")
	successor := master.startReplica("--replica-read-only", "no")
	p := startPage(t, "--connect", master.address()+","+successor.address())
	failover := act.Request{Action: "failover", Group: master.address()}
	successor.want("OK", "FLUSHALL")
	p.awaitRisk(failover, "risk.keys", master.address(), "1", successor.address(), "0")

	successor.breakLink()
	p.awaitRefusal(failover, "error.heir.link")
	master.want("OK", "SET", "b", "1")
	p.await("the master's write", func(now *survey.Overview) bool {
		return len(now.Where(func(n *survey.Node) bool { return n.Keys == 2 })) == 1
	})
	master.kill()
	p.awaitRiskOfKind(failover, "risk.heir.lag")
	p.awaitRisk(failover, "risk.persistence.weaker", successor.address(), master.address())
}

func TestFailoverOfAnUnknownMasterNamesAReplicaThatHasNeverSynced(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	master.kill()
	successor := startServer(t, here, true, "--replicaof", master.host, master.port, "--save", "")
	p := startPage(t, "--connect", successor.address())
	failover := act.Request{Action: "failover", Group: master.address()}
	p.awaitRisk(failover, "risk.heir.unsynced", successor.address(), master.address())
	p.awaitRisk(failover, "risk.persistence.none", successor.address(), master.address())
}

// The Sentinel prefers the replica with the older data. It has a quorum that it cannot reach, so it promotes none by itself.
func TestSentinelFailoverFollowsThePriorities(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	preferred, newer := master.startReplica("--replica-priority", "1"), master.startReplica()
	sentinel := master.startSentinel(false)
	sentinel.want("OK", "SENTINEL", "SET", masterName, "quorum", "2")
	p := startPage(t, "--connect", sentinel.address())
	p.await("the Sentinel knows both replicas", func(*survey.Overview) bool {
		return strings.Contains(sentinel.ask("INFO", "sentinel"), "slaves=2")
	})
	preferred.breakLink()
	master.want("OK", "SET", "a", "1")
	wait.For(t, "the other replica has the write", func() bool { return newer.ask("GET", "a") == "1" })
	master.kill()
	p.awaitRisk(act.Request{Action: "failover", Group: masterName}, "risk.heir.behind", newer.address(), "1", preferred.address(), "0")
}

func TestSentinelFailoverNamesLinksThatAreDownForTooLong(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	successor := master.startReplica()
	sentinel := master.startSentinel(false)
	p := startPage(t, "--connect", sentinel.address())
	failover := act.Request{Action: "failover", Group: masterName}
	p.awaitNoRisk(failover, "risk.sentinel.refusal")
	wait.For(t, "the Sentinel knows the replica", func() bool { return strings.Contains(sentinel.ask("INFO", "sentinel"), "slaves=1") })
	successor.breakLink()
	sentinel.want("OK", "SENTINEL", "SET", masterName, "quorum", "2", "down-after-milliseconds", "200")
	p.awaitRisk(failover, "risk.sentinel.refusal", master.address())
}

func TestRemovalNamesSentinelsThatRefuseTheDashboard(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	replica := master.startReplica("--replica-priority", "0")
	master.startSentinel(true, "requirepass sesame")
	p := startPage(t, "--connect", master.address())
	p.awaitRisk(act.Request{Action: "remove", Node: replica.address()}, "risk.sentinel.unknown", replica.address())
}

func TestRemovalIsRefusedIfASentinelWouldNotForget(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	replica := master.startReplica("--replica-priority", "0")
	sentinel := master.startSentinel(true)
	sentinel.want("OK", "ACL", "SETUSER", "default", "-sentinel|reset")
	p := startPage(t, "--connect", sentinel.address())
	p.awaitRefusal(act.Request{Action: "remove", Node: replica.address()}, "error.sentinel.refuses")
}

func TestMasterWithTwoNamesGetsACommandOnce(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	master.want("OK", "SET", "a", "1")
	sentinel := master.startSentinel(true, "sentinel monitor other "+here+" "+master.port+" 1")
	p := startPage(t, "--connect", sentinel.address())
	p.await("both names, and the key once", func(now *survey.Overview) bool { return len(now.Groups) == 2 && now.Total.Keys == 1 })
	p.awaitRisk(act.Request{Action: "purge", Prefix: "a"}, "risk.purge", "1")
	p.must("console", fields{"text": "SWAPDB 0 1", "confirmed": true}, nil)
	var answers []keys.Answer
	p.must("console", fields{"text": "EXISTS a"}, &answers)
	if len(answers) != 1 || answers[0].Text != "(integer) 0" {
		t.Errorf("EXISTS gives %v", answers)
	}
}

// A replica of Redis 7 does not learn of the migration.
func TestPlansNameAnOpenSlot(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "rr", "r", "--repl-diskless-sync-delay", "0")
	source, target, successor := c.Masters[0], c.Masters[1], c.Replicas[0]
	const number = "3300" // of the tag b
	target.Must("CLUSTER", "SETSLOT", number, "IMPORTING", source.ID)
	source.Must("CLUSTER", "SETSLOT", number, "MIGRATING", target.ID)
	p := startPage(t, "--connect", addressOfNode(target))
	failover := act.Request{Action: "failover", Group: addressOfNode(source)}
	if !strings.Contains(successor.Ask("INFO", "server"), "valkey_version") { // Valkey does replicate it
		p.awaitRisk(failover, "risk.slots.open", addressOfNode(source), number)
	}
	p.awaitRiskOfKind(act.Request{Action: "purge", Prefix: "{b}"}, "risk.purge.open")
	p.awaitRefusal(act.Request{Action: "drain", Node: addressOfNode(source)}, "error.manager")
	if err := source.Kill(); err != nil {
		t.Fatal(err)
	}
	p.awaitRisk(act.Request{Action: "remove", Node: addressOfNode(successor)}, "risk.reset.last", addressOfNode(successor), addressOfNode(source))
}

func TestAddingAClusterReplicaNamesItsLimits(t *testing.T) {
	t.Parallel()
	master, added := cluster.Start(t, "k", "").Masters[0], cluster.StartNode(t, true)
	master.Must("CONFIG", "SET", "save", "100000 1")
	added.Must("CONFIG", "SET", "maxmemory", "1kb", "save", "")
	p := startPage(t, "--connect", addressOfNode(master))
	add := act.Request{Action: "add", Role: "replica", Group: addressOfNode(master), Address: addressOfNode(added)}
	p.awaitRiskOfKind(add, "risk.maxmemory.replica")
	p.awaitRisk(add, "risk.persistence.weaker", addressOfNode(added), addressOfNode(master))
}

func TestMigrationCountsASourceThatRefusesTheDashboard(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "")
	source, target := c.Masters[0], c.Masters[1]
	target.Must("ACL", "SETUSER", "watcher", "on", ">watches", "+@all")
	source.Must("ACL", "SETUSER", "watcher", "on", ">watches", "+ping")
	target.Must("CONFIG", "SET", "maxmemory", "1kb")
	p := startPage(t, "--connect", addressOfNode(target), "--user", "watcher", "--pass", "watches")
	p.await("the source refuses", func(now *survey.Overview) bool {
		return len(now.Where(func(n *survey.Node) bool { return n.State == survey.Refuses })) == 1
	})
	p.awaitRiskOfKind(act.Request{Action: "move", Node: addressOfNode(source), To: addressOfNode(target), Slots: "10"}, "risk.maxmemory.target")
}
