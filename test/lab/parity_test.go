//go:build portable

package lab

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/test/lab/network"
)

// While all members work, a program gets the same replies and events with min-sync-replicas as without it, with about the same memory.
// Each row runs the same programs (applications_test.go) on two deployments, and compares what they have suffered.
//
//	applications ══ no limit ══► (proxy) ══► master ── 2 ms round trip, narrow ──► replicas

// route is how the applications reach the master.
type route struct {
	name, args string
	client     clientKind
	// redirections are how a planned failover sends clients to the new master, also without the setting. How many clients it meets is a
	// matter of timing, so these are not counted.
	redirections []string
}

const disconnects = "disconnects"

var routes = []route{
	{"sentinel", "sentinel", clientKind{}, []string{"READONLY", "UNBLOCKED", disconnects}},
	{"proxy", "sentinel", clientKind{proxy: func(*trial) string { return appProxyAddress }}, nil},
	{"cluster", "cluster", clientKind{}, []string{"MOVED"}},
}

// heldBytesMax is room for what waits for its commit: a copy of the largest reply in each event loop, or the jobs of all workers.
const heldBytesMax = 8 * mB

// paritySample has the rows that always run.
var paritySample = []string{"sentinel/large value/steady", "proxy/scripts/failovers", "proxy/many messages/steady", "cluster/scripts/failovers"}

func TestSyncHarmsNoApplication(t *testing.T) {
	sampled := 0
	for _, r := range routes {
		for _, w := range workloads {
			for i, course := range []string{"steady", "failovers"} {
				name := r.name + "/" + w.name + "/" + course
				if slices.Contains(paritySample, name) {
					sampled++
				} else if !isChosen(name) {
					continue
				}
				t.Run(name, func(t *testing.T) { compareModes(t, r, w, 2*i) })
			}
		}
	}
	if sampled != len(paritySample) {
		t.Error("the sample names a row that does not exist")
	}
}

func compareModes(t *testing.T, r route, w workload, failovers int) {
	var without *experiment
	Run(t, func(l *Lab) {
		without = runExperiment(l, r, w, failovers, " --async")
		if len(without.harms) > 0 {
			l.Errorf("even without the setting: %v", without.harms)
		}
	})
	Run(t, func(l *Lab) {
		with := runExperiment(l, r, w, failovers, " --sync")
		if len(with.harms) > 0 {
			l.Errorf("with the setting: %v", with.harms)
		}
		t.Logf("evicted keys: %d without the setting, %d with it; peak memory: %d and %d kB",
			without.evicted, with.evicted, without.peakBytes/kB, with.peakBytes/kB)
		// A full cache also evicts for whatever buffers exist at the moment, which differ by a megabyte between any two runs.
		if with.evicted > without.evicted*6/5 {
			l.Errorf("%d keys were evicted with the setting, and %d without it", with.evicted, without.evicted)
		}
		if with.peakBytes > without.peakBytes*5/4+heldBytesMax {
			l.Errorf("the master used %d kB with the setting, and %d kB without it", with.peakBytes/kB, without.peakBytes/kB)
		}
	})
}

// experiment is one run of a workload.
type experiment struct {
	*trial
	route   route
	members []*Service // of the applications' shard

	programs   sync.WaitGroup // clients that end by themselves
	bystanders sync.WaitGroup // those that end when isOver
	listeners  sync.WaitGroup // those that end with ctx
	isOver     atomic.Bool
	ctx        context.Context
	cancel     context.CancelFunc
	phase      atomic.Int32 // grows when a planned failover begins, and when all clients have had time to follow it
	seeds      *rand.Rand   // of the clients, which are the same in both runs
	mailboxes  []*mailbox

	mu        sync.Mutex
	harms     map[string]int // by error code, or by another name
	evicted   int64
	peakBytes int64
}

// newExperiment prepares the deployment. stop ends all clients, and may be called again.
func newExperiment(l *Lab, r route, w workload, flags string) (e *experiment, stop func()) {
	e = &experiment{trial: &trial{Lab: l}, route: r, seeds: rand.New(rand.NewPCG(l.Rand.Uint64(), 0)), harms: map[string]int{}}
	e.deployment.args = r.args + " --no-tls" + flags
	e.prepare(w)

	e.ctx, e.cancel = context.WithCancel(l.T.Context())
	return e, func() {
		e.isOver.Store(true)
		e.cancel()
		each([]*sync.WaitGroup{&e.programs, &e.bystanders, &e.listeners}, (*sync.WaitGroup).Wait)
	}
}

func runExperiment(l *Lab, r route, w workload, failovers int, flags string) *experiment {
	e, stop := newExperiment(l, r, w, flags)
	defer stop()
	shards := e.shards()
	e.listeners.Go(func() { e.watchFailovers(e.ctx, shards) })
	e.listeners.Go(e.watchMemory)
	deadline := time.AfterFunc(waitTimeout, func() {
		e.suffer("hangs", "the programs do not end")
		e.cancel()
		e.isOver.Store(true)
	})
	defer deadline.Stop()

	e.startBystanders()
	l.Note("BEGIN: %s", w.name)
	w.start(e)
	time.Sleep(500*ms + time.Duration(e.seeds.Int64N(int64(time.Second))))
	for range failovers {
		e.failOver()
	}
	e.programs.Wait()
	e.isOver.Store(true)
	e.bystanders.Wait()
	l.Note("END: %s", w.name)
	l.Await(l.Settled)
	time.Sleep(time.Second) // the last messages arrive
	stop()

	for _, m := range e.mailboxes {
		e.checkDelivery(m)
	}
	if len(e.failovers) != failovers {
		e.suffer("unplanned failovers", "%d failovers instead of %d", len(e.failovers), failovers)
	}
	for _, s := range e.members {
		e.evicted += e.infoField(s, "stats", "evicted_keys")
	}
	return e
}

func (e *experiment) prepare(w workload) {
	e.Deploy(e.deployment.args, append([]string{"cluster-spread-delay 0", "cluster-spread-first-delay 0"}, w.directives...)...)
	if e.route.client.proxy != nil {
		e.StartAppProxy()
	}
	e.Await(e.Settled)
	own := e.ownShard()
	e.members = own.members
	for i := range w.cached / 100 {
		own.master.Must(entries(fmt.Sprint("old", i))...)
	}
	e.Await(e.Settled)
	e.linkHosts(network.Link{Latency: ms, BytesPerSec: w.bytesPerSec})
}

func (e *experiment) newApplication() *application {
	return &application{writer: e.newWriter(e.route.client), e: e, rand: rand.New(rand.NewPCG(e.seeds.Uint64(), 0))}
}

// start runs a program with a connection of its own.
func (e *experiment) start(group *sync.WaitGroup, program func(*application)) {
	a := e.newApplication()
	group.Go(func() {
		defer a.disconnect()
		program(a)
	})
}

// suffer counts a harm, and puts the first ones of its kind into the timeline. Any goroutine.
func (e *experiment) suffer(kind, format string, args ...any) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.harms[kind]++
	if e.harms[kind] <= 5 {
		e.timeline.note("HARM", format, args...)
	}
}

// isCalmSince reports whether no planned failover has been under way since the experiment was in a phase.
func (e *experiment) isCalmSince(phase int32) bool { return phase%2 == 0 && e.phase.Load() == phase }

// failOver makes a planned failover. Like an operator, it asks again if that is given up because the replicas are far behind.
func (e *experiment) failOver() {
	e.phase.Add(1)
	defer e.phase.Add(1)
	master := filter(e.members, (*Service).IsMaster)[0]
	replicas := filter(e.members, func(s *Service) bool { return s != master })
	asked, request := replicas[0], []string{"CLUSTER", "FAILOVER"}
	if !e.deployment.isCluster() {
		asked, request = master.Host.Services(Sentinel)[0], []string{"SENTINEL", "FAILOVER", Name}
	}
	var askedAt time.Time
	e.until("a replica is promoted", func() bool {
		isPromoted := slices.ContainsFunc(replicas, (*Service).IsMaster)
		if !isPromoted && time.Since(askedAt) > 10*time.Second {
			_, err := asked.Call(request...)
			e.Note("%v: %v", request, err)
			askedAt = time.Now()
		}
		return isPromoted
	})
	e.until("all follow the new master", func() bool {
		return !slices.ContainsFunc(e.members, func(s *Service) bool { return s.leader() == master || !s.leader().IsMaster() })
	})
	time.Sleep(3 * time.Second) // the Sentinels agree, and the clients follow
}

// watchMemory notes the most memory that a master of the applications' shard uses.
func (e *experiment) watchMemory() {
	for ; e.ctx.Err() == nil; time.Sleep(40 * ms) {
		for _, s := range filter(e.members, (*Service).IsMaster) {
			e.peakBytes = max(e.peakBytes, e.infoField(s, "memory", "used_memory"))
		}
	}
}

func (e *experiment) infoField(s *Service, section, field string) int64 {
	info, err := s.Call("INFO", section)
	number, errParse := strconv.ParseInt(client.ParseInfo(string(info.Str))[field], 10, 64)
	if errParse != nil {
		e.suffer("failures of INFO", "%s has no %s: %v", s, field, err)
	}
	return number
}
