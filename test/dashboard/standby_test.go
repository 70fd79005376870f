package dashboard

import (
	"fmt"
	"os/exec"
	"testing"

	"kvorum/admin/survey"
	"kvorum/programs/dashboard/act"
	"kvorum/programs/dashboard/keys"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// startTwoSites returns three masters and their standbys, and a page that knows one master and has the minimal permissions.
func startTwoSites(t *testing.T) (east, west []*server, p *page) {
	start := func(site string) deploy.Node {
		n := deploy.Spec{Ours: true}.Server(t, append(deploy.InCluster(t, 5000), "--cluster-site", site)...)
		n.Must(append([]string{"ACL", "SETUSER", "watcher", "on", ">watches"}, watcherPermissions(t)...)...)
		return n
	}
	var shards [][]deploy.Node
	for range 3 {
		master, standby := start("east"), start("west")
		standby.Must("CLUSTER", "SITE", "STANDBY")
		shards, east, west = append(shards, []deploy.Node{master, standby}), append(east, asServer(master)), append(west, asServer(standby))
	}
	deploy.Form(shards)
	return east, west, startPage(t, "--connect", east[0].address(), "--user", "watcher", "--pass", "watches")
}

func changeSites(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(peer.Binary(t), append([]string{"cluster", "site"}, append(args, "--yes")...)...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

// awaitSites waits for exactly some sites and problems.
func (p *page) awaitSites(want string) {
	p.await(want, func(now *survey.Overview) bool {
		var have []string
		for _, s := range now.Sites {
			have = append(have, s.Name+":"+string(s.Role))
			if s.Promotable && s.LagMs != nil {
				have = append(have, "promotable")
			}
		}
		for _, problem := range now.Problems {
			have = append(have, problem.Says.Key)
		}
		return fmt.Sprint(have) == "["+want+"]"
	})
}

func TestDashboardFollowsAChangeOfSites(t *testing.T) {
	t.Parallel()
	east, west, p := startTwoSites(t)
	east[0].want("OK", "SET", "b", "kept")
	p.awaitSites("east:active west:standby promotable")
	p.refuses("replica", "plan", act.Request{Action: "failover", Group: east[0].address(), To: west[0].address()})
	awaitStatus(t, west[0].address(), 0, "standby of", "promotable now", "has no replica")

	west[0].want("OK", "CLUSTER", "SITE", "PROMOTE", "1")
	p.awaitSites("east:fenced west:promoting problem.site.promoting")
	changeSites(t, "promote", west[0].address(), "--accept-loss")
	p.awaitSites("west:active east:fenced problem.site.fenced")
	awaitStatus(t, east[0].address(), 1, "Site west: active", "kvorum cluster site rejoin")
	var answers []keys.Answer
	p.must("console", fields{"text": "GET b"}, &answers)
	if len(answers) != 1 || answers[0].Text != `"kept"` {
		t.Errorf("GET gives %v", answers)
	}

	changeSites(t, "rejoin", west[0].address(), east[0].address())
	p.awaitSites("west:active east:standby promotable")
	changeSites(t, "switchover", east[0].address())
	p.awaitSites("east:active west:standby promotable")

	east[0].kill()
	p.awaitSites("east:active west:standby promotable problem.site.shard")
	p.refuses("has the keys", "plan", act.Request{Action: "repair", Abandon: "yes"})
	east[1].kill()
	east[2].kill()
	p.awaitSites("east:active west:standby promotable problem.site.lost")
	awaitStatus(t, "redis://watcher:watches@"+west[0].address(), 1, "promotable now", "kvorum cluster site promote")
}

func TestStatusNamesAShardWithoutAStandby(t *testing.T) {
	t.Parallel()
	east, west, p := startTwoSites(t)
	p.awaitSites("east:active west:standby promotable")
	west[0].kill()
	p.awaitSites("east:active west:standby problem.standby.down problem.site.incomplete")
	p.act(act.Request{Action: "remove", Node: west[0].address()})
	awaitStatus(t, east[1].address(), 1, "Master "+east[0].address()+" has no standby", "not promotable")
}

func TestStatusExplainsAnEmptyMasterThatWaitsForItsStandby(t *testing.T) {
	t.Parallel()
	east, west, p := startTwoSites(t)
	p.awaitSites("east:active west:standby promotable")
	west[0].kill()
	east[0].kill()
	if err := east[0].StartAgain(); err != nil {
		t.Fatal(err)
	}
	awaitStatus(t, east[1].address(), 1, "only the standby site", "site promote "+west[0].address())
}

func TestBrowserShowsSites(t *testing.T) {
	needBrowser(t)
	_, west, p := startTwoSites(t)
	b := openBrowser(t, p)
	b.sees("promotable now")
	b.review("sites")
	west[0].want("OK", "CLUSTER", "SITE", "PROMOTE", "1")
	changeSites(t, "promote", west[0].address(), "--accept-loss")
	b.firstLine("Fenced nodes")
	b.review("fenced")
}
