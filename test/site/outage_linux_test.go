package site

import (
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/deploy"
)

// Power losses at the active site, with one shard. test/sim has the time limit of the wait, and the restarts that must not wait.

// withOneShard runs a test on a shard with one standby, with and without min-sync-replicas.
func withOneShard(t *testing.T, test func(*world)) {
	t.Parallel()
	for _, m := range []mode{asynchronous, synchronous} {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			w := newNetwork(t, m)
			var shard []deploy.Node
			for i := range m.east {
				w.east = append(w.east, w.startNode(east, "east"))
				shard = append(shard, w.east[i].Node)
			}
			deploy.Form([][]deploy.Node{shard})
			w.west = []node{w.startNode(west, "west")}
			w.run(east, siteArgs("add", w.east[0], w.west[0].address())...)
			w.settle()
			test(w)
		})
	}
}

// write sets a key, and waits until all nodes have it.
func (w *world) write(key string) {
	w.Helper()
	master := w.master(w.east, key)
	wait.For(w, "the write of "+key, func() bool { return master.Ask("SET", key, "v") == "OK" })
	for _, n := range w.nodes() {
		wait.For(w, n.address()+" has "+key, func() bool { return !n.Alive() || n.has(key) })
	}
}

// has also works on replicas, and while the cluster is down.
func (n node) has(key string) bool {
	reply, _ := n.Do("KEYS", key)
	return len(reply.Elems) == 1
}

// losePower ends the east and its link to the west. Its snapshots lack the key "unsaved".
func (w *world) losePower() {
	w.write("saved")
	for _, n := range w.east {
		n.Must("SAVE")
	}
	w.write("unsaved")
	w.partition(east, west)
	w.kill(w.east...)
}

// awaitWaiting returns when a master has waited for its standby for longer than for any other replica.
func (w *world) awaitWaiting(master node) {
	w.Helper()
	wait.For(w, "the master waits", func() bool {
		site := master.status().Site
		return len(site.Awaited) == 1 && site.WaitLeftMs < 55_000
	})
}

// wantRecovered checks that the shard serves again, and that no node lacks a write.
func (w *world) wantRecovered() {
	w.Helper()
	w.write("later")
	for _, n := range w.nodes() {
		if n.Alive() && !n.has("unsaved") {
			w.Errorf("%s has lost an acknowledged write", n.address())
		}
	}
}

func TestCrashedSiteRecoversOverALateLink(t *testing.T) {
	withOneShard(t, func(w *world) {
		w.losePower()
		w.startAgain(w.east...)
		w.awaitWaiting(w.east[0])
		w.heal()
		w.wantRecovered()
	})
}

func TestStatusTellsHowToEndTheWaitForStandbys(t *testing.T) {
	withOneShard(t, func(w *world) {
		master := w.east[0]
		if reply := master.Ask("CLUSTER", "SITE", "SKIPWAIT"); !strings.Contains(reply, "not waiting") {
			w.Errorf("SKIPWAIT without a wait: %s", reply)
		}
		w.losePower()
		w.kill(w.west...)
		w.heal()
		w.startAgain(w.east...)
		wait.For(w, "the master waits", func() bool { return len(master.status().Site.Awaited) == 1 })

		out, err := w.try(east, "status", master.address())
		for _, want := range []string{"standbys: " + w.west[0].address(), "CLUSTER SITE SKIPWAIT on " + master.address()} {
			if err == nil || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				w.Errorf("status does not fail with %q: %v\n%s", want, err, out)
			}
		}

		master.Must("CLUSTER", "SITE", "SKIPWAIT")
		w.write("later")
		if strings.Contains(master.Log(), "have not answered in time") {
			w.Error("the master has waited until the time limit")
		}
	})
}

func TestCrashedSiteLearnsOfThePromotionBeforeItServes(t *testing.T) {
	onlyWithAll(t)
	withOneShard(t, func(w *world) {
		w.losePower()
		w.promote("--async")
		w.startAgain(w.east...)
		w.awaitWaiting(w.east[0])
		if w.east[0].Ask("SET", "early", "v") == "OK" {
			w.Error("the old site has acknowledged a write")
		}
		w.heal()
		w.rejoin()
		w.awaitCaughtUp(w.east...)
		if !w.east[0].has("unsaved") {
			w.Error("an acknowledged write is lost")
		}
	})
}

// The standby has restarted too, so its backlog does not reach back to the snapshots of the east.
func TestCrashedSiteRecoversWithoutItsMaster(t *testing.T) {
	withOneShard(t, func(w *world) {
		w.losePower()
		w.west[0].Must("SAVE")
		w.kill(w.west...)
		w.heal()
		w.startAgain(w.nodes()[1:]...)

		heir := w.east[1]
		wait.For(w, "the standby has answered", func() bool {
			status := heir.status()
			return status.UptimeSec > 2 && len(status.Site.Awaited) == 0 // the first second of a wait is not reported
		})
		if w.mode == synchronous {
			heir.Ask("SYNCGROUP", "SALVAGE", "ACCEPT-LOSS")
		}
		heir.Must("CLUSTER", "FAILOVER", "TAKEOVER")
		w.wantRecovered()
	})
}
