//go:build portable

package lab

import (
	"slices"
	"strings"
	"testing"

	"kvorum/base/nodeinfo"
	"kvorum/internal/need"
)

// Power losses at the active site, with one shard. test/sim has the time limit of the wait, and the restarts that must not wait.

type outage struct {
	*Lab
	east    []*Service // the master comes first
	standby *Service   // in the west
}

// withOneShard runs a test on a shard with one standby, with and without min-sync-replicas.
func withOneShard(t *testing.T, test func(*outage)) {
	need.Long(t)
	runEach(t, []string{"AB", "ABC"}, func(l *Lab, layout string) {
		const timeout = "cluster-node-timeout 15000"
		w := &outage{Lab: l, east: slices.Concat(l.form(layout, "cluster-site east", copiesOf(layout), timeout))}
		w.standby = l.lettered('D').startNode("cluster-site west", copiesOf(layout), timeout)
		l.mustTool("cluster site add %s %s --yes", w.east[0].address(), w.standby.address())
		l.Await(l.Settled)
		test(w)
	})
}

func (w *outage) setPartitioned(cut bool) {
	for _, n := range w.east {
		n.Host.SetCut(w.standby.Host.Machine, cut)
	}
}

// write sets a key, and waits until all nodes have it.
func (w *outage) write(key string) {
	w.T.Helper()
	served(w.east, "SET", key, "v")
	for _, n := range w.Services() {
		w.until(n.String()+" has "+key, func() bool { return !n.Running() || n.has(key) })
	}
}

// has also works on replicas, and while the cluster is down.
func (s *Service) has(key string) bool {
	reply, _ := s.Call("KEYS", key)
	return len(reply.Elems) == 1
}

// losePower ends the east and its link to the west. Its snapshots lack the key "unsaved".
func (w *outage) losePower() {
	w.write("saved")
	for _, n := range w.east {
		n.Must("SAVE")
	}
	w.write("unsaved")
	w.setPartitioned(true)
	Kill(w.east...)
}

// awaitWaiting returns when a master has waited for its standby for longer than for any other replica.
func (w *outage) awaitWaiting(master *Service) {
	w.T.Helper()
	w.until("the master waits", func() bool {
		site := master.Info().Site
		return len(site.Awaited) == 1 && site.WaitLeftMs < 55_000
	})
}

// wantRecovered checks that the shard serves again, and that no node lacks a write.
func (w *outage) wantRecovered() {
	w.T.Helper()
	w.write("later")
	for _, n := range w.Services() {
		if n.Running() && !n.has("unsaved") {
			w.Errorf("%s has lost an acknowledged write", n.address())
		}
	}
}

func TestCrashedSiteRecoversOverALateLink(t *testing.T) {
	withOneShard(t, func(w *outage) {
		w.losePower()
		startAll(w.east...)
		w.awaitWaiting(w.east[0])
		w.setPartitioned(false)
		w.wantRecovered()
	})
}

func TestStatusTellsHowToEndTheWaitForStandbys(t *testing.T) {
	withOneShard(t, func(w *outage) {
		master := w.east[0]
		if reply := master.ask("CLUSTER SITE SKIPWAIT"); !strings.Contains(reply, "not waiting") {
			w.Errorf("SKIPWAIT without a wait: %s", reply)
		}
		w.losePower()
		Kill(w.standby)
		w.setPartitioned(false)
		startAll(w.east...)
		w.until("the master waits", func() bool { return len(master.Info().Site.Awaited) == 1 })

		out, err := w.Tool("status %s", master.address())
		for _, want := range []string{"standbys: " + w.standby.String(), "CLUSTER SITE SKIPWAIT on " + master.String()} {
			if err == nil || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				w.Errorf("status does not fail with %q: %v\n%s", want, err, out)
			}
		}

		master.Must("CLUSTER", "SITE", "SKIPWAIT")
		w.write("later")
		if master.logged("have not answered in time") > 0 {
			w.T.Error("the master has waited until the time limit")
		}
	})
}

func TestCrashedSiteLearnsOfThePromotionBeforeItServes(t *testing.T) {
	withOneShard(t, func(w *outage) {
		w.losePower()
		w.mustTool("cluster site promote %s --accept-loss --async --yes", w.standby.address())
		startAll(w.east...)
		w.awaitWaiting(w.east[0])
		if w.east[0].ask("SET early v") == "OK" {
			w.T.Error("the old site has acknowledged a write")
		}
		w.setPartitioned(false)
		for _, n := range w.east {
			w.until("the old site is fenced", func() bool { return n.Info().Site.Role == nodeinfo.SiteFenced })
		}
		w.mustTool("cluster site rejoin %s %s --yes", w.standby.address(), w.east[0].address())
		w.Await(w.Settled)
		if !w.east[0].has("unsaved") {
			w.T.Error("an acknowledged write is lost")
		}
	})
}

// The standby has restarted too, so its backlog does not reach back to the snapshots of the east.
func TestCrashedSiteRecoversWithoutItsMaster(t *testing.T) {
	withOneShard(t, func(w *outage) {
		w.losePower()
		w.standby.Must("SAVE")
		Kill(w.standby)
		w.setPartitioned(false)
		startAll(w.Services()[1:]...)

		successor := w.east[1]
		w.until("the standby has answered", func() bool {
			status := successor.Info()
			return status.UptimeSec > 2 && len(status.Site.Awaited) == 0 // the first second of a wait is not reported
		})
		if successor.Info().Group.On {
			successor.ask("SYNCGROUP SALVAGE ACCEPT-LOSS")
		}
		successor.Must("CLUSTER", "FAILOVER", "TAKEOVER")
		w.wantRecovered()
	})
}
