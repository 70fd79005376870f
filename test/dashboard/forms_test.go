package dashboard

import (
	"slices"
	"strings"
	"testing"

	"kvorum/admin/survey"
	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
)

// The forms of a cluster keep to the nodes that the person has meant.
func TestBrowserFormsKeepTheirTargets(t *testing.T) {
	needBrowser(t)
	for name, ours := range map[string]bool{"kvorum": true, "redis": false} {
		t.Run(name, func(t *testing.T) {
			s := startSite(t, true, ours)
			_, b := s.open("--backup-dir", t.TempDir())
			b.click("Back up…")
			b.click("Apply")
			b.sees("kvorum backup restore /")
			b.review("backup-result")
			b.click("Close")
			b.until("the overview has the backup", "scope.innerText.includes('Newest manual backup') && !scope.innerText.includes('No backup')")

			source := s.writer()
			successor := s.replicaOf(source)
			target := s.servers[slices.IndexFunc(s.servers, func(n *server) bool { return n != source && strings.HasPrefix(n.ask("ROLE"), "master") })]
			b.click("Migrate slots…")
			b.fill("From", source.address())
			b.fill("To", target.address())
			successor.want("OK", "CLUSTER", "FAILOVER")
			b.holds("From", successor.address())
			b.holds("To", target.address())
			deploy.AwaitSettled(t, s.servers...)
			b.fill("Number of slots", "1")
			b.click("Show plan")
			b.sees("1 slot, with the keys, from " + successor.address() + " to " + target.address())
			b.click("Cancel")

			for _, n := range s.servers {
				n.want("OK", "CONFIG", "SET", "maxmemory", "200mb")
			}
			target.want("OK", "CONFIG", "SET", "maxmemory", "500kb")
			b.click("Change maxmemory…", target.address()+" is out of memory")
			b.sees("same value as " + target.address())
			b.carryOut()
			for _, n := range s.servers {
				if have := n.ask("CONFIG", "GET", "maxmemory"); (have == "maxmemory 209715200") == (n == target) || have == "maxmemory 512000" {
					t.Errorf("%s has %s, and the full node was %s", n.address(), have, target.address())
				}
			}
		})
	}
}

// A selected node that leaves the deployment is not replaced by another choice.
func TestBrowserConsoleKeepsItsNode(t *testing.T) {
	needBrowser(t)
	p, master, replica := startPair(t)
	b := openBrowser(t, p)
	b.click("Console")
	b.fill("Node", replica.address())
	p.act(act.Request{Action: "remove", Node: replica.address()})
	b.until("the node is marked", "control('Node').selectedOptions[0].textContent.includes('no longer available')")
	b.fill("Command", "SET a 1")
	b.click("Send")
	b.sees("is not part of the deployment")
	master.want("0", "DBSIZE")
}

func TestBrowserForcesARefusedMigration(t *testing.T) {
	needBrowser(t)
	c := cluster.Start(t, "kk", "")
	source, target := c.Masters[0], c.Masters[1]
	source.Must("CONFIG", "SET", "save", "100000 1")
	target.Must("CONFIG", "SET", "save", "")
	b := openBrowser(t, startPage(t, "--connect", addressOfNode(source)))
	b.click("Migrate slots…")
	b.fill("From", addressOfNode(source))
	b.fill("To", addressOfNode(target))
	b.fill("Number of slots", "1")
	b.click("Show plan")
	const box = "Accept these risks"
	refused := func() {
		t.Helper()
		b.sees("Give the target and its replicas")
		b.until("Apply stays disabled", "new Promise((later) => setTimeout(() => later(!named('Apply') && !control(args[0]).checked), 1000))", box)
	}
	accepted := func() {
		t.Helper()
		b.until("Apply is enabled", "!!named('Apply') && control(args[0]).checked && all('.risk').length > 0", box)
	}
	refused()
	b.review("plan-refused")
	b.tick(box)
	accepted()
	b.tick(box)
	refused()
	b.tick(box)
	accepted()
	b.review("plan-forced")
	b.carryOut()
	if !target.Table().Myself().Slots.Has(0) {
		t.Error("the slot has not moved")
	}
}

func TestBrowserSaysThatASessionHasEnded(t *testing.T) {
	needBrowser(t)
	s := guarded(t, true)
	p := startPage(t, "--connect", s.address(), "--user", "watcher", "--pass", "watches")
	b := openBrowser(t, p)
	b.click("Log in")
	b.fill("User", "reader")
	b.fill("Password", "reads")
	b.press("Enter")
	b.sees("Log out reader")
	p.token = b.eval("JSON.parse(sessionStorage.getItem('session /')).token")
	p.must("logout", fields{}, nil)
	b.sees("Your session has ended")
}

func TestNewSynchronousMasterGetsNoSlotsWithoutReplicas(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "")
	source := addressOfNode(c.Masters[0])
	p := startPage(t, "--connect", source)
	p.awaitWell(group(source), group(addressOfNode(c.Masters[1])))
	added := startServer(t, here, true, append(deploy.InCluster(t, 60000), "--min-sync-replicas", "1")...).address()
	if plan := p.act(act.Request{Action: "add", Role: survey.Master, Address: added}); keysOf(plan.Steps) != "step.add.master.sync" {
		t.Errorf("the steps are %v", plan.Steps)
	}
	for _, r := range []act.Request{{Action: "move", Node: source, To: added, Slots: "1", Force: "yes"}, {Action: "balance"}} {
		var refusal error
		wait.For(t, "the plan names the missing replicas", func() bool {
			refusal = p.try("plan", r, nil)
			return strings.HasPrefix(refusal.Error(), added+" cannot receive slots")
		}, func() { t.Log(refusal) })
	}
}
