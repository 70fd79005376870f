//go:build portable

package lab

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"kvorum/internal/need"
)

// A deployment serves while two of its three hosts are up, and what it does after several failures. The sweep has the single ones.

const restartWait = 30 * time.Second // min-sync-restart-wait

var synchronous = []string{"sentinel --sync", syncWitness}

// deployUnderWrites returns a ledger whose first writes are fsynced everywhere. The first host has a master.
func (l *Lab) deployUnderWrites(args string) (writes *ledger, a, b, c *Host) {
	l.Deploy(args)
	l.Await(l.Settled)
	writes = l.startLedger()
	time.Sleep(5 * time.Second) // all members become intact
	return writes, l.Hosts[0], l.Hosts[1], l.Hosts[2]
}

// wantWritesWithin expects that all shards acknowledge new writes in time. The ledger itself may be waiting for a silent host.
func (l *Lab) wantWritesWithin(limit time.Duration) {
	l.T.Helper()
	began := time.Now()
	for _, tag := range shardTags {
		served(l.Services(), "INCR", tag+"probe")
	}
	if took := time.Since(began); took > limit {
		l.Errorf("writes have resumed after %v; the limit is %v", took, limit)
	}
}

// wantNoElection expects no acknowledged write for much longer than any timeout.
func (g *ledger) wantNoElection() {
	g.lab.T.Helper()
	time.Sleep(time.Second)
	before := g.accounts[0].count.Load()
	time.Sleep(3 * restartWait)
	if g.accounts[0].count.Load() != before {
		g.lab.T.Fatal("writes were acknowledged")
	}
}

// loseDisk empties the data directories of a host that is off.
func (h *Host) loseDisk() {
	for _, s := range h.Services(Server, Witness, Sentinel) {
		s.awaitExit()
		_, name, _ := strings.Cut(strings.TrimSuffix(s.unit, ".service"), "@")
		dir := h.Path("var/lib/kvorum/" + name)
		h.lab.Must(errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)))
	}
}

func (h *Host) server() *Service { return h.Services(Server)[0] }

func TestMajoritySurvivesEachHostInTurn(t *testing.T) {
	need.Long(t)
	runEach(t, []string{"cluster --sync", syncWitness}, func(l *Lab, args string) {
		writes, a, b, c := l.deployUnderWrites(args)
		for _, h := range []*Host{c, a, b} {
			PowerOff(h)
			l.wantWritesWithin(3500 * ms)
			h.Boot()
			l.Await(l.Settled)
			time.Sleep(12 * time.Second)
		}
		writes.close()
	})
}

func TestMajorityGivesACrashingHostItsMastersBackOnce(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		writes, a, _, _ := l.deployUnderWrites("cluster --sync")
		for _, want := range []int{1, 0} {
			PowerOff(a)
			l.wantWritesWithin(3500 * ms)
			a.Boot()
			l.Await(l.Settled)
			time.Sleep(20 * time.Second)
			if have := len(a.Masters()); have != want {
				l.T.Fatalf("the host has %d masters instead of %d", have, want)
			}
		}
		writes.close()
	})
}

func TestMajorityReturnsAfterAPowerLoss(t *testing.T) {
	need.Long(t)
	for _, dead := range []string{"a.test", "b.test", "c.test"} {
		t.Run("without "+dead, func(t *testing.T) {
			runEach(t, synchronous, func(l *Lab, args string) {
				writes, _, _, _ := l.deployUnderWrites(args)
				writes.stop()
				writes.writers.Wait()
				time.Sleep(2 * time.Second) // for the fsync
				PowerOff(l.Hosts...)
				each(filter(l.Hosts, func(h *Host) bool { return h.Name != dead }), (*Host).Boot)
				l.wantWritesWithin(restartWait + 5*time.Second)
				l.Host(dead).Boot()
				l.Await(l.Settled)
				writes.check()
			})
		})
	}
}

// A lone master has fsynced all its writes, and so waits for nobody.
func TestMajorityOutlastsARestartOfTheMaster(t *testing.T) {
	need.Long(t)
	limits := map[string]time.Duration{"sentinel --sync": restartWait + 5*time.Second, syncWitness: 3500 * ms}
	runEach(t, synchronous, func(l *Lab, args string) {
		writes, a, b, _ := l.deployUnderWrites(args)
		PowerOff(b)
		time.Sleep(5 * time.Second)
		a.server().killAndStart()
		l.wantWritesWithin(limits[args])
		writes.close()
	})
}

func TestMajorityDoesNotCountAnEmptyDisk(t *testing.T) {
	need.Long(t)
	for _, empty := range []string{"b.test", "c.test"} {
		t.Run(empty, func(t *testing.T) {
			runEach(t, synchronous, func(l *Lab, args string) {
				writes, a, b, c := l.deployUnderWrites(args)
				PowerOff(a, b, c)
				l.Host(empty).loseDisk()
				b.Boot()
				c.Boot()
				writes.wantNoElection()
				a.Boot()
				writes.close()
				l.Await(l.Settled)
			})
		})
	}
}

func TestWitnessLetsOneMasterServeAcrossACutLink(t *testing.T) {
	need.Long(t)
	runEach(t, witnessed, func(l *Lab, args string) {
		writes, a, b, _ := l.deployUnderWrites(args)
		a.SetCut(b.Machine, true)
		for range 20 {
			l.wantWritesWithin(3500 * ms)
			if b.server().IsMaster() {
				l.T.Fatal("the replica was promoted")
			}
			time.Sleep(time.Second)
		}
		a.awaitStatus(1, "Master a.test:6379 is alone")
		a.SetCut(b.Machine, false)
		l.Await(l.Settled)
		writes.close()
	})
}

func TestWitnessElectsNoReplicaThatIsBehind(t *testing.T) {
	need.Long(t)
	runEach(t, []string{"the master returns", "the master is gone", "the master has lost its disk"}, func(l *Lab, fate string) {
		writes, a, b, _ := l.deployUnderWrites(syncWitness)
		a.server().Must("SET", "k", "before the mark")
		b.Shutdown()
		a.server().Must("SET", "k", "alone")
		PowerOff(a)
		b.Boot()
		if fate == "the master has lost its disk" {
			a.loseDisk()
			a.Boot()
		}
		writes.wantNoElection()
		b.awaitStatus(1, "-h b.test -p 6379 SYNCGROUP SALVAGE ACCEPT-LOSS")

		if fate == "the master returns" {
			a.Boot()
			l.wantServed("k", "alone")
			writes.close()
			return
		}
		b.server().Must("SYNCGROUP", "SALVAGE", "ACCEPT-LOSS")
		b.expect(ProxyPort, "SET k salvaged GET", "before the mark")
		if fate == "the master is gone" {
			a.Wipe()
			l.Must(a.Install())
		}
		b.awaitStatus(0, "any host: yes")
		writes.stop()
		writes.writers.Wait()
	})
}

func TestWitnessRejoinsWithAnEmptyDisk(t *testing.T) {
	need.Long(t)
	Run(t, func(l *Lab) {
		writes, a, _, c := l.deployUnderWrites(syncWitness)
		PowerOff(c)
		c.loseDisk()
		c.Boot()
		l.Await(func() error {
			l.wantWritesWithin(100 * ms)
			return l.Settled()
		})
		PowerOff(a)
		l.wantWritesWithin(3500 * ms)
		writes.close()
	})
}

func TestWitnessAndLoneMasterShowInTheStatus(t *testing.T) {
	runEach(t, witnessed, func(l *Lab, args string) {
		l.Deploy(args + " --zones x,y,z")
		a, b, c := l.Hosts[0], l.Hosts[1], l.Hosts[2]
		a.awaitStatus(0, "any host: yes\nSurvives the loss of any zone: yes")

		PowerOff(c)
		l.wantTool(1, "any host: no.*Sentinel c.test:26379 is unreachable", "status")
		if args == syncWitness {
			a.awaitStatus(1, "Witness c.test:6380 is unreachable")
		}
		c.Boot()
		l.Await(l.Settled)

		PowerOff(b)
		a.awaitStatus(1, "Master a.test:6379 is alone")
		l.wantTool(1, "any host: no.*If it fails now, writes stop", "status")
	})
}
