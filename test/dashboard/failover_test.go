package dashboard

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
)

func TestFailoverIsRefusedIfTheMasterCannotAuthenticate(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true, "--masterauth", "wrong")
	successor := master.startReplica()
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address(), successor.address()))
	failover := act.Request{Action: "failover", Group: master.address()}
	p.refuses("the failover cannot succeed", "plan", failover)

	master.want("OK", "CONFIG", "SET", "masterauth", "")
	successor.awaitOnlineAt(master)
	p.act(failover)
	wait.For(t, "the old master follows the new one", func() bool { return master.follows(successor) })
}

// The action could not see whether the replica has become the master.
func TestFailoverIsRefusedIfTheReplicaRefusesTheLogin(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	successor := master.startReplica()
	master.want("OK", "ACL", "SETUSER", "ops", "on", ">rules", "~*", "&*", "+@all")
	successor.awaitOnlineAt(master)
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address(), successor.address()))
	p.logIn("ops", "rules")
	p.refuses("WRONGPASS", "plan", act.Request{Action: "failover", Group: master.address()})
}

// awaitOnlineAt waits until FAILOVER accepts a replica, which reports its link a moment earlier.
func (s *server) awaitOnlineAt(master *server) { deploy.AwaitSettled(s.t, master, s) }

// The master authenticates at the replica, but may not send PSYNC there.
func TestFailoverEndsWhenTheMasterAbortsIt(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true, "--masteruser", "limited", "--masterauth", "sesame")
	successor := master.startReplica()
	successor.want("OK", "ACL", "SETUSER", "limited", "on", ">sesame", "+ping", "+replconf")
	successor.awaitOnlineAt(master)
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address(), successor.address()))
	_, failure := p.attempt(act.Request{Action: "failover", Group: master.address()})
	if !strings.Contains(failure, master.address()+" aborted the failover") {
		t.Errorf("the action ends with %q", failure)
	}
	master.want("OK", "SET", "a", "1")
}

func TestTakeoverNamesTheWritesOfALiveMaster(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "k")
	address := func(n *cluster.Node) string { return n.Host + ":" + strconv.Itoa(n.Port) }
	master := address(c.Masters[0])
	p := startPage(t, "--connect", master)
	groups := p.await("the replica is known", func(now *survey.Overview) bool {
		return strings.Contains(layout(now), group(master, address(c.Replicas[0])))
	}).Groups
	name := groups[slices.IndexFunc(groups, func(g *survey.Group) bool { return g.Master == master })].Name
	if err := c.Masters[1].Kill(); err != nil {
		t.Fatal(err)
	}
	var plan shownPlan
	wait.For(t, "the plan is a TAKEOVER beside a master that is up", func() bool {
		plan = shownPlan{}
		p.try("plan", act.Request{Action: "failover", Group: name}, &plan)
		return strings.HasPrefix(keysOf(plan.Risks), "risk.takeover")
	})
	if keysOf(plan.Risks) != "risk.takeover risk.takeover.writes risk.keys" {
		t.Errorf("the risks are %v", plan.Risks)
	}
}

// startSentinel starts the only Sentinel of a master: kvorum (ours) or Redis.
func (s *server) startSentinel(ours bool, lines ...string) *server {
	s.t.Helper()
	lines = append([]string{fmt.Sprintf("sentinel monitor %s %s %s 1", masterName, here, s.port)}, lines...)
	return asServer(deploy.Spec{Ours: ours}.Sentinel(s.t, lines...))
}

// One replica refuses to follow, so the failover lingers: the Sentinel sends clients to the new master, and still lists the old one.
func TestBackupReadsTheMasterThatTheSentinelsName(t *testing.T) {
	t.Parallel()
	old := startServer(t, here, true, "--replica-priority", "0")
	successor, stuck := old.startReplica(), old.startReplica("--replica-priority", "0")
	stuck.want("OK", "ACL", "SETUSER", "default", "-slaveof", "-replicaof")
	sentinel := old.startSentinel(false)
	backups := t.TempDir()
	p := startPage(t, "--connect", sentinel.address(), "--backup-dir", backups)
	p.await("the replicas are known", func(now *survey.Overview) bool {
		return strings.Contains(layout(now), group(old.address(), successor.address(), stuck.address())) && len(now.Where((*survey.Node).Works)) == 4
	})
	var stale shownPlan
	p.must("plan", act.Request{Action: "backup"}, &stale)
	wait.For(t, "the Sentinel names the new master", func() bool {
		sentinel.ask("SENTINEL", "FAILOVER", masterName) // the priorities allow only one
		return sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", masterName) == here+" "+successor.port
	})
	successor.want("OK", "SET", "later", "1")

	// The earlier plan fails at Apply if the overview has changed by now, else in its step.
	failure := p.try("run", fields{"id": stale.ID}, nil)
	if failure.Key == "" {
		wait.For(t, "the end of the action", func() bool {
			job := struct {
				Runs   bool
				Failed *text.Phrase
			}{Failed: &failure}
			p.must("job", fields{}, &job)
			return !job.Runs
		})
	}
	if failure.Key != "error.outdated" {
		t.Errorf("the plan from before the failover ends with %q", failure.Key)
	}

	p.act(act.Request{Action: "backup"})
	files, _ := filepath.Glob(backups + "/*/*.rdb")
	if len(files) != 1 {
		t.Fatalf("the backups have the files %q", files)
	}
	restored := startServer(t, here, true, "--dir", filepath.Dir(files[0]), "--dbfilename", filepath.Base(files[0]))
	wait.For(t, "the backup is loaded", func() bool { return strings.Contains(restored.ask("INFO", "persistence"), "\nloading:0") })
	restored.want("1", "GET", "later")
}

func TestFailoverNamesWhatTheNewMasterDoesNotKeep(t *testing.T) {
	t.Parallel()
	master := startServer(t, here, true)
	successor, other := master.startReplica(), master.startReplica()
	for _, s := range []*server{master, successor} {
		s.want("OK", "ACL", "SETUSER", "ops", "on", ">rules", "~*", "&*", "+@all")
	}
	p := startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address(), successor.address(), other.address()))
	failover := act.Request{Action: "failover", Group: master.address(), To: successor.address()}
	master.want("OK", "CONFIG", "SET", "save", "100000 1", "maxmemory", "1kb")
	successor.want("OK", "CONFIG", "SET", "save", "", "maxmemory", "1kb", "maxmemory-policy", "allkeys-lru")
	p.logIn("ops", "rules")
	var plan shownPlan
	p.must("plan", failover, &plan)
	for _, risk := range []string{"risk.persistence.weaker", "risk.maxmemory.replica", "risk.heir.unknown"} {
		if !strings.Contains(keysOf(plan.Risks), risk) {
			t.Errorf("the risks %q lack %s", keysOf(plan.Risks), risk)
		}
	}
}
