//go:build portable

package lab

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"kvorum/client/resolve"
	"kvorum/internal/need"
)

// Restarts of cluster nodes and changes of their addresses, mostly with a server's default persistence, which is snapshots only.

const (
	snapshots = "save 3600 1"

	// Hash tags of the first slot, and of other slots of the first and the second of three masters.
	movingTag = "{06S}"
	firstTag  = "{b}"
	secondTag = "{c}"
)

// setReplicated sets a key, and waits until a replica has it.
func (s *Service) setReplicated(key, value string) {
	s.Host.lab.T.Helper()
	served([]*Service{s}, "SET", key, value)
	s.Must("WAIT", "1", "0")
}

// wantKeys waits until the cluster has settled, and some nodes have a number of keys.
func (l *Lab) wantKeys(count int, nodes ...*Service) {
	l.T.Helper()
	l.Await(l.Settled)
	for _, s := range nodes {
		l.until(fmt.Sprint(s, " has ", count, " keys"), func() bool { return s.keyCount() == count })
	}
}

func (s *Service) killAndStart() {
	Kill(s)
	s.Start()
}

// replace has a replica and its master change places.
func (s *Service) replace(master *Service) {
	handOver(master, []*Service{s})
	s.Host.lab.until("the former master follows", func() bool { return !master.IsMaster() })
}

func TestCrashedMasterDoesNotRollItsShardBack(t *testing.T) {
	need.Long(t)
	tests := map[string]struct {
		saves, promoted, moves bool
		directive              string
	}{
		"after a snapshot":          {saves: true},
		"before the first snapshot": {},
		"without failovers":         {directive: "cluster-replica-no-failover yes"},
		"just promoted":             {saves: true, promoted: true},
		"at another address":        {saves: true, moves: true},
	}
	runEach(t, slices.Sorted(maps.Keys(tests)), func(l *Lab, name string) {
		test := tests[name]
		masters, replicas := l.form("AD B C", snapshots, test.directive)
		master, replica := masters[0], replicas[0]
		master.setReplicated(firstTag+"old", "1")
		if test.saves {
			master.Must("SAVE")
			replica.Must("SAVE")
		}
		if test.promoted {
			replica.replace(master)
			master, replica = replica, master
		}
		master.setReplicated(firstTag+"new", "2")

		Kill(master)
		if test.moves {
			master.Host.swapAddresses(l.lettered('E'))
		}
		master.Start()
		l.wantServed(firstTag+"new", "2")
		l.wantKeys(2, master, replica)
	})
}

// swapAddresses also empties the DNS caches of the test's own connections from both hosts.
func (h *Host) swapAddresses(other *Host) {
	h.lab.Note("%s and %s swap their addresses", h.Name, other.Name)
	h.SwapAddresses(other.Machine)
	h.shell, other.shell = resolve.On(h.shell.Host()), resolve.On(other.shell.Host())
}

// Source and target crash in turn, and load snapshots from before the slot has moved.
func TestSnapshotFromBeforeAReshardingLeavesNoTrace(t *testing.T) {
	need.Long(t)
	tests := map[string]struct {
		option  string
		written int // bytes after the resharding
	}{
		"atomic":      {},
		"key by key":  {option: "--key-by-key"},
		"full resync": {written: 4 << 20},
	}
	runEach(t, slices.Sorted(maps.Keys(tests)), func(l *Lab, name string) {
		masters, replicas := l.form("AD BE C", snapshots, "repl-backlog-size 64kb")
		source, target := masters[0], masters[1]
		source.Must("MSET", movingTag+"kept", "1", movingTag+"deleted", "1")
		target.setReplicated(secondTag, "")
		source.Must("SAVE")
		target.Must("SAVE")
		l.mustTool("cluster reshard %s --from %s --to %s --slots 1 --yes %s", source, source.id(), target.id(), tests[name].option)
		target.Must("DEL", movingTag+"deleted")
		l.wantKeys(0, source)

		for tag, master := range map[string]*Service{firstTag: source, secondTag: target} {
			master.setReplicated(tag, strings.Repeat("x", tests[name].written))
			master.setReplicated(tag, "last")
			master.killAndStart()
			l.wantServed(tag, "last")
			l.Await(l.Settled)
		}
		l.wantServed(movingTag+"kept", "1")
		l.wantKeys(1, source, replicas[0])
		l.wantKeys(2, target, replicas[1])
		source.manage("check", 0)
	})
}

func TestRestartsAfterAManualFailoverLoseNothing(t *testing.T) {
	need.Long(t)
	restarts := map[string]func(former, promoted *Service){
		"the former master crashes": func(former, _ *Service) { former.killAndStart() },
		"the new master crashes":    func(_, promoted *Service) { promoted.killAndStart() },
		"both shut down": func(former, promoted *Service) {
			each([]*Service{former, promoted}, (*Service).Stop)
			startAll(former, promoted)
		},
	}
	runEach(t, slices.Sorted(maps.Keys(restarts)), func(l *Lab, name string) {
		masters, replicas := l.form("AD B C", snapshots)
		former, promoted := masters[0], replicas[0]
		former.setReplicated(firstTag+"old", "1")
		former.Must("SAVE")
		promoted.Must("SAVE")
		former.Must("SET", firstTag+"new", "2")
		promoted.replace(former)
		restarts[name](former, promoted)
		l.wantServed(firstTag+"new", "2")
		l.wantKeys(2, former, promoted)
	})
}

func TestNodesSwapTheirAddresses(t *testing.T) {
	need.Long(t)
	partners := map[string]rune{"two masters": 'B', "a master and its replica": 'D', "a master and the replica of another": 'E'}
	runEach(t, slices.Sorted(maps.Keys(partners)), func(l *Lab, name string) {
		masters, replicas := l.form("AD BE C", snapshots)
		a, b := masters[0], l.lettered(partners[name]).Services()[0]
		for _, value := range []string{"saved", "last"} {
			a.Must("SAVE")
			b.Must("SAVE")
			masters[0].setReplicated(firstTag, value)
			masters[1].setReplicated(secondTag, value)
		}

		Kill(a)
		b.Stop()
		a.Host.swapAddresses(b.Host)
		startAll(b, a)
		l.wantServed(firstTag, "last")
		l.wantServed(secondTag, "last")
		l.wantKeys(1, masters[0], masters[1], replicas[0], replicas[1])
	})
}

// The stranger answers on both ports all the time, so the failover would never come if it passed for the master.
func TestFailoverDespiteAnotherNodeAtTheMastersAddress(t *testing.T) {
	need.Long(t)
	runEach(t, []string{"of another shard", "of another cluster"}, func(l *Lab, name string) {
		masters, replicas := l.form("AD BE C", snapshots)
		dead, replica, stranger := masters[0], replicas[0], replicas[1]
		dead.setReplicated(firstTag, "ours")
		masters[1].setReplicated(secondTag, "foreign")
		if name == "of another cluster" {
			stranger = l.lettered('F').startNode(snapshots)
			stranger.Must("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
			served([]*Service{stranger}, "SET", firstTag, "foreign")
			stranger.enabled = false // clients do not ask it
		}

		stranger.Stop()
		Kill(dead)
		stranger.Host.swapAddresses(dead.Host)
		stranger.Start()
		l.until("the replica is promoted", replica.IsMaster)
		l.wantServed(firstTag, "ours")
	})
}

// A replica stops before its master, and is back long before it. It must not replace the master, which has newer data, until
// the master has had its time (TestAgeOfLoadedData in test/sim), or an operator says so.
func TestRestartOfAllNodesWaitsForTheMaster(t *testing.T) {
	need.Long(t)
	runEach(t, []string{"the master comes back", "the master is gone"}, func(l *Lab, name string) {
		masters, replicas := l.form("AD B C", "appendonly yes")
		master, replica := masters[0], replicas[0]
		master.setReplicated(firstTag, "old")
		replica.Stop()
		master.Must("SET", firstTag, "new")
		each(masters, (*Service).Stop)
		startAll(replica, masters[1], masters[2])
		l.until("the replica says why it holds no election", func() bool {
			if replica.IsMaster() {
				l.T.Fatal("the replica was promoted without the last acknowledged write")
			}
			return replica.logged("has not caught up since its start") > 0
		})
		if name == "the master is gone" {
			replica.Must("CLUSTER", "FAILOVER", "FORCE")
			l.until("an operator has ended the wait", replica.IsMaster)
			return
		}
		master.Start()
		l.wantServed(firstTag, "new")
	})
}
