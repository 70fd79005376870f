package quorum

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/test/netns"
	"kvorum/test/peer"
)

var (
	faults   = flag.Int("faults", 3, "faults in each history")
	only     = flag.Int("fault", -1, "the only kind of fault; -1: all")
	flagSeed = flag.Uint64("seed", 0, "chooses the faults; 0: KVORUM_SEED")
)

const (
	hosts   = 3
	clients = 4
	pace    = 4 * time.Millisecond // pause between two operations of a client
	// objectOperations is how many operations an object gets beside those during a fault. The work of the checker grows fast
	// with each one whose outcome is unknown.
	objectOperations = 30
)

// deployment is one group or several, with one server of each group on each host.
type deployment struct {
	*workload
	net       *netns.Network
	random    *rand.Rand
	groups    []group
	sentinels []*peer.Server // nil in a cluster
	promises  bool           // the servers have min-sync-replicas

	jumps atomic.Int64 // jumps of wall clocks
	boots int          // starts with other monotonic clocks
}

func newDeployment(t *testing.T, promises bool) *deployment {
	seed := seed.Or(t, *flagSeed)
	return &deployment{
		workload: newWorkload(t), net: netns.New(t, seed, hosts), random: rand.New(rand.NewPCG(seed, 1)), promises: promises,
	}
}

// start starts a server on a host.
func (d *deployment) start(host int, args ...string) *member {
	if d.promises {
		args = append(args, "--min-sync-replicas", "1", "--min-sync-timeout", "1000")
	}
	m := startMember(d.t, d.net.Enter(host), d.net.Host(host), true, append(args, "--shutdown-on-sigterm", "failover")...)
	d.t.Cleanup(func() { m.ask("CONFIG SET shutdown-on-sigterm now") })
	return m
}

// withSentinels starts a group with a Sentinel on each host.
func (d *deployment) withSentinels() *deployment {
	g := group{d.start(0)}
	g = append(g, d.start(1, g[0].asMaster()...), d.start(2, g[0].asMaster()...))
	d.groups = []group{g}
	for host := range hosts {
		d.sentinels = append(d.sentinels, startSentinel(d.t, d.net.Enter(host), d.net.Host(host), true, g[0], 2, 1000))
	}
	d.awaitWhole()
	return d
}

func (d *deployment) servers() group { return slices.Concat(d.groups...) }

func (d *deployment) explain() {
	d.servers().explain()
	for _, s := range d.sentinels {
		d.t.Logf("%s\n%s", ask(s, "SENTINEL", "EXPLAIN", "main"), s.Log())
	}
	if d.sentinels == nil {
		d.t.Log(d.groups[0][0].ask("CLUSTER NODES"))
	}
}

// master returns the only master of a group, nil if it has none or several.
func (d *deployment) master(g group) *member {
	if d.promises {
		return g.whole()
	}
	masters := slices.DeleteFunc(slices.Clone(g), func(m *member) bool { return m.info()["master_link_status"] == "up" })
	if len(masters) != 1 || masters[0].info()["role"] != "master" {
		return nil
	}
	return masters[0]
}

// awaitWhole waits until all servers count, and all Sentinels or nodes know the masters. It does not wait until they have settled:
// the history would grow for the ten seconds between two polls of a replica by a Sentinel.
func (d *deployment) awaitWhole() {
	d.t.Helper()
	wait.For(d.t, "the deployment is whole", func() bool {
		return !slices.ContainsFunc(d.groups, func(g group) bool {
			m := d.master(g)
			return m == nil || d.sentinels == nil && !d.clusterKnows(m) || slices.ContainsFunc(d.sentinels, func(s *peer.Server) bool {
				about := ask(s, "SENTINEL", "MASTER", "main")
				return !strings.Contains(about, fmt.Sprint(" port ", m.port, " ")) || !strings.Contains(about, "num-slaves 2 num-other-sentinels 2")
			})
		})
	}, d.explain)
}

// endpoints returns the endpoints of all servers. Clients reach them also while they are partitioned.
func (d *deployment) endpoints() (all []endpoint) {
	for _, m := range d.servers() {
		all = append(all, m.endpoint(d.sentinels != nil))
	}
	return all
}

// startClients starts clients, and returns a function that ends them.
func (d *deployment) startClients() (end func()) {
	return d.runClients(pace, 1, slices.Repeat([]func() []endpoint{d.endpoints}, clients)...)
}

// awaitWrites waits until more writes are confirmed.
func (d *deployment) awaitWrites(count int64) {
	d.t.Helper()
	before := d.writes.Load()
	wait.For(d.t, "writes are confirmed", func() bool { return d.writes.Load() >= before+count }, d.explain)
}

// awaitTries waits until the clients have tried more operations, with or without success.
func (d *deployment) awaitTries(count int64) {
	before := d.tries.Load()
	wait.For(d.t, "the clients go on", func() bool { return d.tries.Load() >= before+count })
}

// mastersAt returns how many masters a host has.
func (d *deployment) mastersAt(host int) (n int) {
	for _, g := range d.groups {
		if g[host].info()["role"] == "master" {
			n++
		}
	}
	return n
}

// awaitSuccessor waits until one of the other servers of a group confirms a write.
func (d *deployment) awaitSuccessor(g group, old *member) {
	d.t.Helper()
	wait.For(d.t, "another server confirms a write", func() bool {
		return slices.ContainsFunc(g.without(old), func(m *member) bool {
			r := &reader{w: d.workload, number: clients, endpoints: d.endpoints, at: m.address()}
			defer r.hangUp()
			return m.info()["role"] == "master" && r.do(operation{kind: incr, instance: d.current()})
		})
	}, d.explain)
}

// The kinds of faults.
const (
	isolate = iota
	mute    // the host hears the others, and they do not hear it
	kill
	killWithDisk
	pause
	cutOne // the host loses one of the two others
	cutAll // no host reaches another
	desert // the replicas of the master stand still
	handOver
	jumpClocks // nothing else happens; clocks also jump during a third of the other faults
	restart    // as in a rolling upgrade: a master hands over before it ends
	moveSlot
	moveKeys
)

// disturb causes a fault while clients use a new object, waits until writes are confirmed where they can be, and repairs it.
func (d *deployment) disturb(fault int) {
	d.object.Add(1)
	d.awaitWrites(objectOperations / 2)
	d.awaitWhole()
	g := d.groupOf(int(d.object.Load()))
	var master *member
	wait.For(d.t, "the group has a master", func() bool { master = d.master(g); return master != nil }, d.explain)
	victim := master
	if d.promises && d.random.IntN(4) == 0 {
		victim = g.without(master)[d.random.IntN(2)]
	}
	host := slices.Index(g, victim)
	d.t.Logf("object %d: fault %d at %s; the master is %s", d.object.Load(), fault, victim.address(), master.address())
	goOn := func() { d.awaitSuccessor(g, victim); d.awaitWrites(objectOperations / 2) }
	if d.promises && (fault == jumpClocks || d.random.IntN(3) == 0) {
		defer d.startJumps()()
	}
	switch fault {
	case isolate, mute:
		outvoted := d.mastersAt(host) > 1 // the other hosts lack a majority of the cluster's masters
		d.net.Isolate(host, true, fault == isolate)
		if outvoted {
			wait.For(d.t, "the server says that the promise is broken", func() bool { return victim.info()["sync_promise"] == "broken" }, d.explain)
		} else {
			goOn()
		}
	case kill, killWithDisk:
		victim.must(victim.Kill())
		if fault == killWithDisk {
			victim.loseDisk()
		}
		if d.random.IntN(2) == 0 { // else it is back before anybody misses it
			goOn()
		}
		d.startAgain(victim)
	case pause:
		victim.must(victim.Pause())
		goOn()
		victim.must(victim.Resume())
	case cutOne:
		d.net.Way(host, (host+1+d.random.IntN(2))%hosts).Blocked.Store(true)
		d.awaitTries(60 * objectOperations)
	case cutAll, desert:
		d.starve(g, master, fault == cutAll)
	case handOver:
		d.handOver(g.without(master)[d.random.IntN(2)])
	case jumpClocks:
		d.awaitWrites(5 * objectOperations)
	case restart:
		victim.must(victim.Terminate())
		victim.must(victim.AwaitEnd(time.Minute))
		d.startAgain(victim)
	case moveSlot:
		d.moveSlot(g, master)
	case moveKeys:
		d.moveKeys(g, master)
	}
	d.net.Each(func(w *netns.Way) { w.Blocked.Store(false) })
	d.awaitWhole()
	d.awaitWrites(objectOperations / 2)
}

// starve takes a master's replicas away until it refuses.
func (d *deployment) starve(g group, master *member, cuts bool) {
	d.net.Each(func(w *netns.Way) { w.Blocked.Store(cuts) })
	for _, m := range g.without(master) {
		if !cuts {
			m.must(m.Pause())
			defer func() { m.must(m.Resume()) }()
		}
	}
	wait.For(d.t, "the master says that the promise is broken", func() bool { return master.info()["sync_promise"] == "broken" }, d.explain)
}

// handOver begins a planned failover.
func (d *deployment) handOver(to *member) {
	if d.sentinels != nil {
		ask(d.sentinels[d.random.IntN(hosts)], "SENTINEL", "FAILOVER", "main")
	} else {
		to.ask("CLUSTER FAILOVER")
	}
	d.awaitWrites(5 * objectOperations)
}

// violations reads all objects once more, and returns those whose history is not linearizable.
func (d *deployment) violations() (objects []instance) {
	r := &reader{w: d.workload, number: clients, endpoints: d.endpoints}
	defer r.hangUp()
	for _, id := range d.instances() {
		wait.For(d.t, "the last read is answered", func() bool { return r.do(operation{kind: readAll, instance: id}) }, d.explain)
		if !porcupine.CheckOperations(model, d.historyOf(id)) {
			objects = append(objects, id)
		}
	}
	d.t.Log(d.summary())
	return objects
}

// check causes faults of the kinds up to last, and checks what the clients have seen.
func (d *deployment) check(last int) {
	end := d.startClients()
	for range *faults {
		if *only >= 0 {
			d.disturb(*only)
		} else {
			d.disturb(d.random.IntN(last + 1))
		}
	}
	end()
	d.t.Logf("%d faults, %d jumps of wall clocks, %d starts with other monotonic clocks", *faults, d.jumps.Load(), d.boots)
	for _, object := range d.violations() {
		d.t.Errorf("the history of object %v is not linearizable:\n%s", object, d.describe(object))
	}
	if d.t.Failed() {
		d.explain()
	}
}

func TestHistoriesWithSentinels(t *testing.T) {
	t.Parallel()
	newDeployment(t, true).withSentinels().check(restart)
}

// Without the setting a master that is cut off confirms writes that get lost. So the checker can notice that.
func TestHistoriesWithoutTheSetting(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, false).withSentinels()
	wait.For(t, "a history is not linearizable", func() bool {
		end := d.startClients()
		d.disturb(isolate)
		end()
		return len(d.violations()) > 0
	})
}
