package site

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/internal/wait"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

// disaster runs a test that ends with a promoted west. Then the east returns, rejoins and becomes active again, with the keys from before
// the disaster and those from after it.
func disaster(t *testing.T, test func(*world)) {
	onlyWithAll(t)
	inBothModes(t, func(w *world) {
		old := w.fill()
		test(w)
		old.wantAt(w.west)
		fresh := w.startLoad(w.west, lightRate).await(10)
		w.heal()
		w.startAgain(slices.DeleteFunc(slices.Clone(w.east), node.Alive)...)
		w.rejoin()
		fresh.finish()
		w.switchover(w.east)
		old.wantAt(w.east)
		fresh.wantAt(w.east)
		w.run(east, "cluster", "site", "status", w.west[0].address())
	})
}

func TestClientsFollowWhenTheSiteIsLost(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*world){
		"killed": func(w *world) { w.kill(w.east...) },
		"silent": func(w *world) { w.net.Isolate(east, true, true) },
	} {
		t.Run(name, func(t *testing.T) {
			disaster(t, func(w *world) {
				f := w.startFollowers()
				f.awaitAt(w.east)
				lose(w)
				w.promote()
				f.awaitAt(w.west)
			})
		})
	}
}

// What the east sends on established connections arrives during the promotion, or long after it.
func TestOneWayPartition(t *testing.T) {
	t.Parallel()
	for name, way := range map[string][2]int{"mute": {east, west}, "deaf": {west, east}} {
		t.Run(name, func(t *testing.T) {
			disaster(t, func(w *world) {
				old := w.startLoad(w.east, lightRate).await(10)
				w.awaitCaughtUp(w.west...)
				w.net.Way(way[0], way[1]).Blocked.Store(true)
				checkPromise := old.promised()
				w.failOverEast()
				old.await(10) // not later: an east that hears the west is fenced at once
				w.promote()
				old.stop()
				checkPromise()
			})
		})
	}
}

func TestOldSiteReplacesAMasterInIsolation(t *testing.T) {
	disaster(t, func(w *world) {
		w.partition(east, west)
		w.kill(w.master(w.east, tags[0]))
		w.promote()
		w.startLoad(w.east, lightRate).finish()
	})
}

func TestSiteLossDuringSwitchover(t *testing.T) {
	t.Parallel()
	for name, reached := range map[string]func(node) bool{
		"activated": func(n node) bool { return n.status().Site.Role == nodeinfo.SiteActive },
		"master":    func(n node) bool { return n.status().IsMaster() },
	} {
		t.Run(name, func(t *testing.T) {
			disaster(t, func(w *world) {
				tool := w.background(west, peer.Binary(w), siteArgs("switchover", w.west[0])...)
				wait.For(w, "the switchover has begun", func() bool { return slices.ContainsFunc(w.west, reached) })
				w.partition(east, west)
				w.must(tool.Kill())
				w.promote()
			})
		})
	}
}

func slotOf(key string) string { return fmt.Sprint(slot.Of([]byte(key))) }

// Half of a slot's keys have moved, and the standbys have both halves.
func TestSiteLossDuringKeyMigration(t *testing.T) {
	disaster(t, func(w *world) {
		source, target, moving := w.master(w.east, tags[0]), w.master(w.east, tags[1]), slotOf(tags[0])
		target.Must("CLUSTER", "SETSLOT", moving, "IMPORTING", source.id())
		source.Must("CLUSTER", "SETSLOT", moving, "MIGRATING", target.id())
		for _, key := range source.Must("CLUSTER", "GETKEYSINSLOT", moving, "5").Elems {
			source.Must("MIGRATE", target.Host, fmt.Sprint(target.Port), string(key.Str), "0", "60000")
		}
		w.awaitCaughtUp(w.west...)
		w.partition(east, west)
		w.promote("--accept-missing-slots")
	})
}

// migrate begins the atomic migration of the first shard's keys to the second.
func (w *world) migrate() (target node) {
	target = w.master(w.east, tags[1])
	w.master(w.east, tags[0]).Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slotOf(tags[0]), slotOf(tags[0]), "NODE", target.id())
	return target
}

// The standbys of the target have a part of the slot, and those of the source all of it.
func TestSiteLossDuringAtomicMigration(t *testing.T) {
	disaster(t, func(w *world) {
		w.master(w.east, tags[0]).Must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", "1")
		target := w.migrate()
		wait.For(w, "the keys have arrived", func() bool {
			return strings.Contains(talk.Flat(target.Must("CLUSTER", "GETSLOTMIGRATIONS")), "waiting-for-paused")
		})
		w.awaitCaughtUp(w.west...)
		w.kill(w.east...)
		w.promote("--accept-missing-slots")
	})
}

// The source's standbys delete keys that those of the target never get.
func TestReshardingWithoutTheTargetsStandbysIsReported(t *testing.T) {
	onlyWithAll(t)
	inBothModes(t, func(w *world) {
		old := w.fill()
		absent := replicas(w.west, tags[1])
		for _, n := range absent {
			n.Must("SAVE")
			w.kill(n)
		}
		w.wantRefusal("--ignore-standbys", east, "cluster", "reshard", w.east[0].address(), "--from", w.east[0].id(), "--to", w.east[1].id(), "--slots", "1", "--yes")
		sources := replicas(w.west, tags[0])
		w.master([]node{w.migrate()}, tags[0])
		for _, n := range sources {
			wait.For(w, "the keys are deleted", func() bool { return n.Ask("DBSIZE") == "0" })
		}
		w.kill(w.east...)
		w.startAgain(absent...)
		for _, text := range []string{"--accept-missing-slots", slotOf(tags[0])} {
			w.wantRefusal(text, west, siteArgs("promote", w.west[0], "--accept-loss")...)
		}
		w.promote("--accept-missing-slots")
		old.wantBefore(time.Now(), 1, w.west)
		old.wantBefore(time.Now(), 2, w.west)
		w.startLoad(w.west, lightRate).finish()
	})
}

func TestSiteLossDuringFullResync(t *testing.T) {
	disaster(t, func(w *world) {
		master, standbys := w.master(w.east, tags[0]), replicas(w.west, tags[0])
		master.Must("CONFIG", "SET", "repl-backlog-size", "16kb", "rdb-key-save-delay", "100000", "rdbcompression", "no")
		w.partition(east, west)
		for line := range strings.Lines(master.Ask("CLIENT", "LIST", "TYPE", "replica")) {
			if strings.Contains(line, " addr="+w.net.Host(west)) {
				master.Must("CLIENT", "KILL", "ID", strings.TrimPrefix(strings.Fields(line)[0], "id="))
			}
		}
		for i := range 300 {
			master.Must("SETRANGE", fmt.Sprint(tags[0], i), "0", strings.Repeat("x", 64<<10))
		}
		w.heal()
		for _, n := range standbys {
			n.Must("CLIENT", "KILL", "TYPE", "master")
		}
		wait.For(w, "a part of the snapshot has arrived", func() bool {
			return slices.ContainsFunc(standbys, func(n node) bool { return receivesSnapshot.MatchString(n.Ask("INFO", "replication")) })
		})
		w.partition(east, west)
		w.kill(w.east...)
		w.promote()
	})
}

var receivesSnapshot = regexp.MustCompile(`master_sync_read_bytes:[1-9]`)

func TestStandbyThatMissedThePromotionIsFencedAndRejoins(t *testing.T) {
	disaster(t, func(w *world) {
		absent := w.startNode(west, "west")
		w.run(west, siteArgs("add", w.east[0], absent.address())...)
		w.west = append(w.west, absent)
		w.settle()
		absent.Must("SAVE")
		w.kill(absent)
		w.partition(east, west)
		w.promote()
		w.startAgain(absent)
		w.awaitFenced(absent)
		w.run(west, siteArgs("rejoin", w.west[0], absent.address())...)
	})
}

// The east serves nothing, neither when it has given up on the standbys nor when they are back, and the backup keeps its newest point.
func TestActiveSiteRestartsEmptyWhileStandbysAreUnreachable(t *testing.T) {
	disaster(t, func(w *world) {
		f := w.startFollowers()
		mark := f.awaitBackup(w.east)
		w.partition(east, west)
		w.kill(w.east...)
		for _, n := range w.east {
			w.must(n.StartAgainWith("--cluster-node-timeout", "2000"))
		}
		refused := w.startLoad(w.east, lightRate)
		awaitUptime := func(seconds int64) {
			wait.For(w, "several node timeouts", func() bool { return w.east[0].status().UptimeSec >= seconds })
		}
		awaitUptime(15)
		w.heal()
		awaitUptime(30)
		refused.stop()
		for shard, writes := range refused.acknowledged() {
			if len(writes) > 0 {
				w.Fatalf("shard %d serves without its data", shard)
			}
		}
		w.must(f.restores(mark))
		w.promote()
		f.awaitAt(w.west)
	})
}
