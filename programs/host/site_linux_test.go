package host

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"kvorum/admin"
	"kvorum/client/topology"
)

func (h *fakeHost) address() string { return h.own()[0].address() }

func (h *fakeHost) manage(op admin.Operation) {
	h.t.Helper()
	var s session
	must(h.t, s.authenticate(directory{path: h.source}))
	s.dialer.Timeout = 0
	_, err := admin.Run(h.t.Context(), op, admin.Options{Console: admin.Console{Out: h.t.Output(), Err: h.t.Output()}, Dialer: s.dialer, Yes: true})
	must(h.t, err)
}

func powerOff(hosts []*fakeHost) {
	for _, h := range hosts {
		h.endAll(h.own(), syscall.SIGKILL)
	}
}

func installAtOnce(hosts []*fakeHost) error {
	return errors.Join(topology.AskAll(hosts, (*fakeHost).install)...)
}

const secondSite = " --sites east,west --standby-hosts NET.4,NET.5,NET.6"

func TestHostsFollowASwitchover(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a whole deployment")
	}
	hosts := newFleet(t).init("cluster --sync --no-tls" + secondSite)
	east, west := hosts[:3], hosts[3:]
	must(t, installAtOnce(hosts))
	east[0].expect(proxyOffset, "SET k v", "OK")
	west[0].awaitStatus(0, "Site west: standby, 9 of 9 nodes reachable")

	west[0].manage(admin.SiteSwitchover{Node: west[0].address()})
	for _, h := range []*fakeHost{east[0], west[1]} {
		h.wipe()
		must(t, h.install())
	}
	must(t, east[1].run("restart"))
	east[0].awaitStatus(0, "Site east: standby, 9 of 9 nodes reachable")

	powerOff(east)
	must(t, west[2].run("restart"))
	must(t, west[2].install())
	west[2].expect(proxyOffset, "GET k", "v<nil>")
	west[0].awaitStatus(1, "any host: yes\n\n[WARNING] The standby site east is unreachable")
}

func TestHostsAddASiteAndFollowItsPromotion(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a whole deployment")
	}
	f := newFleet(t)
	must(t, installAtOnce(f.init("cluster")))
	hosts := f.init("cluster" + secondSite)
	east, west := hosts[:3], hosts[3:]
	east[0].expect(proxyOffset, "MSET a 1 b 2 c 3", "OK")
	for _, i := range []int{3, 0, 1, 2, 4, 5} {
		must(t, hosts[i].install())
	}
	east[0].awaitStatus(0, "promotable now")

	powerOff(east)
	east[0].wipe()
	east[0].refuses("kvorum cluster site promote", "install", east[0].source)
	west[0].awaitStatus(1, "The active site east is unreachable")
	west[0].manage(admin.SitePromote{Node: west[0].address(), AcceptLoss: true})

	must(t, errors.Join(east[1].run("restart"), east[2].install(), east[0].install(), east[1].run("restart")))
	east[1].awaitStatus(1, "which a promotion has left out: 4")
	west[0].manage(admin.SiteRejoin{Node: west[0].address(), Old: []string{east[1].address()}})
	east[0].awaitStatus(0, "Site east: standby, 6 of 6 nodes reachable")
	west[0].expect(proxyOffset, "GET b", "2<nil>")

	// Empty hosts cannot know that the site which does not answer has the cluster.
	powerOff(west)
	for _, h := range east {
		h.wipe()
	}
	must(t, installAtOnce(east))
	east[0].expect(0, "CLUSTER INFO", "cluster_slots_assigned:0")
	must(t, east[0].run("install", east[0].source, "--force"))
	east[0].expect(0, "CLUSTER INFO", "cluster_state:ok")
}

func TestLostShardIsNotEmptiedWhileAStandbyHasIt(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a whole deployment")
	}
	hosts := newFleet(t).init("cluster --no-tls" + secondSite)
	for _, h := range hosts {
		must(t, h.install())
	}
	hosts[0].expect(proxyOffset, "MSET a 1 b 2 c 3", "OK")
	hosts[0].awaitStatus(0, "promotable now")
	hosts[0].wipe()
	hosts[1].wipe()
	if err := installAtOnce(hosts[:2]); err == nil || !strings.Contains(err.Error(), "only the standby site") {
		t.Fatalf("a shard is lost at the active site, and the result is %v", err)
	}
	hosts[2].awaitStatus(1, "only the standby site is known to have their keys")
	powerOff(hosts[:3]) // the other shards may still serve, and then the promotion is refused
	hosts[3].manage(admin.SitePromote{Node: hosts[3].address(), AcceptLoss: true})
	hosts[3].expect(proxyOffset, "GET a", "1<nil>")
	hosts[3].expect(proxyOffset, "GET b", "2<nil>")
	hosts[3].expect(proxyOffset, "GET c", "3<nil>")
}
