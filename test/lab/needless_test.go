//go:build portable

package lab

import (
	"context"
	"flag"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"kvorum/internal/need"
	"kvorum/test/lab/network"
)

// Bad networks on which fast failover must leave a working master alone. The sweep has each fault once; here they keep coming.

var troubleTime = flag.Duration("trouble", 15*time.Second, "for how long each bad network lasts, in virtual time")

// trouble is a bad network. round lets some of it pass.
type trouble struct {
	name  string
	round func(t *trial)
}

var troubles = []trouble{
	{"packet loss", onLinks(network.Link{LossPercent: 5})},
	{"long round trips", onLinks(network.Link{Latency: 70 * ms, Jitter: 60 * ms})},
	{"interruptions", repeatedly(silence, 300*ms)},
	{"a cut link", repeatedly(cutAnyLink, 1200*ms, 5*time.Second)},
	{"a watcher cut off", repeatedly(cutOffWatcher, 700*ms, 1200*ms, 5*time.Second)},
	{"all links cut", repeatedly(cutAllLinks, 1200*ms)},
	{"links that return one by one", repeatedly(restoreVictimLast, 900*ms)},
}

func onLinks(link network.Link) func(*trial) {
	return func(t *trial) {
		link.Rand = rand.New(rand.NewPCG(t.Rand.Uint64(), 0))
		t.linkHosts(link)
		time.Sleep(t.timeLeft())
	}
}

// repeatedly causes a fault at any host, and at any phase of the heartbeats.
func repeatedly(cause func(*trial), durations ...time.Duration) func(*trial) {
	return func(t *trial) {
		once := trial{Lab: t.Lab, row: t.row, master: t.master}
		once.duration = durations[t.Rand.IntN(len(durations))]
		once.victim = t.Hosts[t.Rand.IntN(len(t.Hosts))].Services()[0]
		cause(&once)
		time.Sleep(2*once.duration + time.Second + time.Duration(t.Rand.Int64N(int64(time.Second)))) // TCP has backed off
	}
}

func (t *trial) otherHosts() []*Host {
	return filter(t.Hosts, func(h *Host) bool { return h != t.victim.Host })
}

func cutAnyLink(t *trial) {
	other := t.otherHosts()[t.Rand.IntN(len(t.Hosts)-1)]
	t.during(func(on bool) { t.victim.Host.SetCut(other.Machine, on) })
}

// cutOffWatcher silences a host without a master. A cluster has none.
func cutOffWatcher(t *trial) {
	if t.victim.Host != t.master.Host {
		silence(t)
	}
}

// restoreVictimLast cuts all links, and lets the other hosts hear each other 300 ms before they hear the victim.
func restoreVictimLast(t *trial) {
	t.victim.Host.SetSilent(true)
	cutAllLinks(t)
	time.Sleep(300 * ms)
	t.victim.Host.SetSilent(false)
}

func TestBadNetworksCauseNoFailover(t *testing.T) {
	always := []string{"sentinel-sync/interruptions", "cluster-sync/all links cut"}
	for _, d := range filter(deployments, func(d deployment) bool { return d.isSynchronous() && !d.isLoaded() }) {
		for _, bad := range troubles {
			name := d.name + "/" + bad.name
			if d.isCluster() && bad.name == "a watcher cut off" {
				continue
			}
			t.Run(name, func(t *testing.T) {
				if !slices.Contains(always, name) {
					need.Long(t)
				}
				Run(t, func(l *Lab) { (&trial{Lab: l, row: row{deployment: d, duration: *troubleTime}}).endure(bad) })
			})
		}
	}
}

func (t *trial) endure(bad trouble) {
	t.Deploy(t.deployment.args)
	t.Await(t.Settled)
	t.master = t.ownShard().master
	clusterDowns := func() (count int) {
		for _, s := range t.Services(Server) {
			count += s.logged("Cluster state changed: fail")
		}
		return count
	}
	downsBefore := clusterDowns()

	ctx, cancel := context.WithCancel(t.T.Context())
	var background sync.WaitGroup
	shards := t.shards()
	background.Go(func() { t.watchFailovers(ctx, shards) })
	background.Go(func() { t.writeSlowly(ctx) })
	for t.began = time.Now(); t.timeLeft() > 0; {
		bad.round(t)
	}
	cancel()
	background.Wait()

	downs := clusterDowns() - downsBefore
	if len(t.failovers) > 0 || downs > 0 {
		t.Errorf("%s: %d failovers, and %d times a node has found the cluster down", bad.name, len(t.failovers), downs)
	}
}

// writeSlowly keeps the group busy at little cost, since an hour of ordinary clients takes minutes.
func (t *trial) writeSlowly(ctx context.Context) {
	w := t.newWriter(clientKinds[0])
	defer w.disconnect()
	for value := 0; ctx.Err() == nil; value++ {
		if outcome, _ := w.write(ctx, value); outcome != acknowledged {
			w.disconnect()
		}
		time.Sleep(time.Second)
	}
}
