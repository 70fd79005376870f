package sim

import (
	"fmt"
	"slices"
	"testing"

	"kvorum/internal/need"
	"kvorum/rules/cluster/bus"
	"kvorum/rules/crash"
)

// Fast failover with the settings of kvorum init --sync, on three hosts in a LAN: how long writes pause, and what causes no failover.

var flagPauses = need.CountFlag("pauses", 2, 4, "how many deployments of each kind suffer each fault with fast failover")

const (
	lanLatencyMs = 3
	clientGapMs  = 25
)

func (r *ring) enableFastNodes() {
	r.fast = true
	for _, n := range r.members {
		n.changeMachine(func() { n.m.Configure(n.settings()) }, nil)
	}
	r.run(2 * clusterTimeout)
}

func (w *world) enableFastSentinels(downAfter int) {
	w.fast = true
	w.setOnSentinels("fast-failover", "yes", "down-after-milliseconds", fmt.Sprint(downAfter))
}

func (w *world) setOnSentinels(words ...string) {
	for _, g := range w.guards {
		g.core.Change(w.now, func() {
			if err := g.m.Set(w.now, "m0", words); err != nil {
				w.fail("%v", err)
			}
		}, nil)
		g.rest()
	}
	w.run(2000)
}

// fastTrial is a healthy deployment, and what can happen to the master of its first shard.
type fastTrial struct {
	*world
	master  *node
	onHost  [3][]int // the master is on the first host
	crash   func()
	restart func()
	stall   func(on bool)
	reject  func(id int, from ...int)
	enable  func()
	visible func() bool // reports whether clients are sent to another master
}

func newFastCluster(t *testing.T, seed uint64) *fastTrial {
	r := newSparseCluster(t, seed, 3, 1, 2)
	master := r.members[0]
	return &fastTrial{
		world: r.world, master: master.data, onHost: [3][]int{{0}, {1, 3}, {2, 4}},
		crash: master.crash, restart: master.restart, stall: master.freeze, reject: r.rejectAtNode, enable: r.enableFastNodes,
		visible: func() bool { return r.members[1].view.Owner(0).ID != master.m.Self().ID },
	}
}

func newFastSentinels(t *testing.T, seed uint64) *fastTrial {
	w := newSyncRing(t, seed, 1)
	master := w.nodes[1]
	return &fastTrial{
		world: w, master: master, onHost: [3][]int{{1, guardPort}, {2, guardPort + 1}, {3, guardPort + 2}},
		crash: func() { w.kill(master) }, stall: func(on bool) { master.frozen = on }, reject: w.rejectAtServer,
		restart: func() { w.revive(master.id, false) }, enable: func() { w.enableFastSentinels(2000) },
		visible: func() bool {
			_, port, _ := w.guards[1].m.MasterAddress("m0")
			return port != "1"
		},
	}
}

func forEachFastTrial(t *testing.T, trial func(f *fastTrial)) {
	t.Parallel()
	for kind, start := range map[string]func(*testing.T, uint64) *fastTrial{"cluster": newFastCluster, "sentinel": newFastSentinels} {
		for seed := 1; seed <= flagPauses(); seed++ {
			t.Run(fmt.Sprint(kind, seed), func(t *testing.T) {
				f := start(t, uint64(seed))
				f.latencyMax = lanLatencyMs
				f.enable()
				f.writeFor(int64(100 + f.rnd.Intn(2000)))
				trial(f)
			})
		}
	}
}

func (f *fastTrial) writeFor(ms int64) {
	for end := f.now + ms; f.now < end; f.run(clientGapMs) {
		for _, n := range f.nodes {
			if !n.dead {
				f.write(n)
			}
		}
	}
}

func (f *fastTrial) cutHosts(a, b int) {
	for _, x := range f.onHost[a] {
		for _, y := range f.onHost[b] {
			f.cut[[2]int{min(x, y), max(x, y)}] = true
		}
	}
}

// expectFailover checks when clients find another master that acknowledges their writes.
func (f *fastTrial) expectFailover(minMs, maxMs int64) {
	shard := f.sync.shards[0]
	old, began := shard.by, f.now
	for (shard.by == old || !f.visible()) && f.now-began <= maxMs {
		f.writeFor(clientGapMs)
	}
	if took := f.now - began; took < minMs || took > maxMs {
		f.fail("%d ms have passed, and the failover should take from %d to %d ms", took, minMs, maxMs)
	}
}

// expectNoFailover lets a fault last for some time, and ends it.
func (f *fastTrial) expectNoFailover(fault string, ms int64) {
	shard := f.sync.shards[0]
	old := shard.by
	f.writeFor(ms)
	f.stall(false)
	clear(f.cut)
	f.network, f.master.frozen = network{latencyMax: lanLatencyMs}, false
	f.writeFor(5000)
	if shard.by != old || f.visible() || f.now-shard.at > syncLeaseMs {
		f.fail("%s has caused a failover, or has stopped the writes", fault)
	}
}

func TestFastFailoverAfterACrash(t *testing.T) {
	forEachFastTrial(t, func(f *fastTrial) {
		f.crash()
		f.expectFailover(syncLeaseMs, 1000)
	})
}

// The master is back before, while or after it is suspected. It may win the election itself.
func TestFastFailoverAfterARestart(t *testing.T) {
	forEachFastTrial(t, func(f *fastTrial) {
		shard := f.sync.shards[0]
		old := shard.by
		f.crash()
		f.after(int64(100+f.rnd.Intn(500)), f.restart)
		f.writeFor(1000)
		found := f.visible() || !f.nodes[f.master.id].m.IsReplica()
		if shard.by == old || !found {
			f.fail("writes have not resumed within a second")
		}
	})
}

func TestFastFailoverOfASilentHost(t *testing.T) {
	forEachFastTrial(t, func(f *fastTrial) {
		f.cutHosts(0, 1)
		f.cutHosts(0, 2)
		f.expectFailover(crash.SilenceMs, 1600) // disks are slow here, and the asynchronous masters ping only twice a second
	})
}

func TestFastFailoverOfAHungProcess(t *testing.T) {
	forEachFastTrial(t, func(f *fastTrial) {
		f.stall(true)
		f.expectFailover(2000, 6500)
	})
}

// The master goes on committing writes until the election, and answering reads until its lease ends. G1 is checked after each event.
func TestFastFailoverAfterFalseRefusals(t *testing.T) {
	forEachFastTrial(t, func(f *fastTrial) {
		f.reject(f.master.id, slices.Concat(f.onHost[1], f.onHost[2])...)
		f.expectFailover(syncLeaseMs, 1900)
	})
}

func TestFastFailoverNeedsAllServers(t *testing.T) {
	forEachFastTrial(t, func(f *fastTrial) {
		f.sync.hosts[f.onHost[2][0]].older = true
		f.enable()
		f.crash()
		f.expectFailover(1300, 6000) // a Sentinel counts its timeout from the last reply
	})
}

func TestFastFailoverSparesAWorkingMaster(t *testing.T) {
	forEachFastTrial(t, func(f *fastTrial) {
		f.stall(true)
		f.expectNoFailover("a stall", 1500)
		f.master.frozen = true // the cluster bus goes on
		f.expectNoFailover("a script", 4000)
		f.lossPercent = 5
		f.expectNoFailover("packet loss", 20_000)
		f.cutHosts(0, 1)
		f.expectNoFailover("a cut link", 8000)
		f.reject(f.master.id, f.onHost[2]...)
		f.expectNoFailover("a rejected observer", 8000)

		f.setOnSentinels("quorum", "1")
		f.reject(f.master.id, f.onHost[1]...)
		f.expectNoFailover("a rejected observer, for less than the timeout,", 1200)
	})
}

// An asynchronous master is not replaced early, and serves as soon as its lease is renewed.
func TestFastFailoverLetsAnAsynchronousMasterRestart(t *testing.T) {
	t.Parallel()
	for _, downMs := range []int64{100, 700} {
		r := newCluster(t, max(*flagSeed, 1), 3, 2)
		r.latencyMax = lanLatencyMs
		r.enableFastNodes()
		n := r.members[0]
		n.crash()
		r.run(downMs)
		n.restart()
		r.await("the master takes writes", 1500, n.takesWrites)
	}
}

// The suspicions of two watchers count together only while both last.
func TestFastFailoverForgetsASuspicion(t *testing.T) {
	forEachFastTrial(t, func(f *fastTrial) {
		f.cutHosts(0, 1)
		f.writeFor(1100)
		clear(f.cut)
		f.writeFor(250)
		f.cutHosts(0, 2)
		f.expectNoFailover("one cut link after the other", 1100)
	})
}

func TestFastFailoverSparesTheMasterInAShortOutage(t *testing.T) {
	forEachFastTrial(t, func(f *fastTrial) {
		f.cutHosts(0, 1)
		f.cutHosts(0, 2)
		f.expectNoFailover("an interruption", 300)

		f.cutHosts(0, 1)
		f.cutHosts(0, 2)
		f.cutHosts(1, 2)
		f.expectNoFailover("an outage of all links", 1200)
	})
}

// The third master is flagged FAIL, and is back. So the watcher hears a majority, but has only itself besides the suspect.
func TestSuspicionOfASilentHostCostsNoMajority(t *testing.T) {
	t.Parallel()
	r := newSparseCluster(t, max(*flagSeed, 1), 3, 1, 2)
	r.latencyMax = lanLatencyMs
	r.enableFastNodes()
	watcher, suspect, third := r.members[1], r.members[0], r.members[2]
	for _, n := range r.members {
		settings := n.settings()
		settings.NeedsAllSlots = false
		n.changeMachine(func() { n.m.Configure(settings) }, nil)
	}
	flags := func(n *member) bus.Flags { return watcher.m.Find([]byte(n.nodeID())).Flags }

	third.freeze(true)
	r.await("the third master is down", 2*clusterTimeout, func() bool { return flags(third)&bus.Down != 0 })
	third.freeze(false)
	r.cut[[2]int{suspect.id, watcher.id}] = true
	r.await("the host is suspected", clusterTimeout*3/4, func() bool { return flags(suspect)&bus.MaybeDown != 0 })
	r.run(100)
	if flags(third)&bus.Down == 0 || !watcher.view.OK {
		r.fail("the third master has the flags %v, and the cluster works for the watcher: %t", flags(third), watcher.view.OK)
	}
}
