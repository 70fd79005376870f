//go:build portable

package lab

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/test/lab/network"
)

// Whatever a client of a proxy or a proxy port observes, one Redis server could have shown it; otherwise it gets an error or is
// disconnected. A planned failover or a resharding disconnects no subscriber. Each row runs all programs (observers_test.go) through one entrance
// while the first shard is disturbed, and one checker (observations_test.go) reads what they have seen.
//
//	programs ══ no limit ══► proxy ── 1 to 5 ms, narrow ──► masters ── 1 to 5 ms, narrow ──► replicas

// entrance is how the programs reach the deployment.
type entrance struct {
	name, args string
	portOf     func(master *Service, others []*Host) *Host // the host of the proxy port; nil for the applications' proxy
}

var entrances = []entrance{
	{"sentinel pool", "sentinel", nil},
	{"cluster pool", "cluster", nil},
	{"proxy port", "cluster", func(_ *Service, others []*Host) *Host { return others[0] }},
	{"port of the master", "cluster", func(master *Service, _ []*Host) *Host { return master.Host }},
}

// course is what happens to the first shard.
type course struct {
	name    string
	steps   []func(*viewing)
	entries string // a pattern for the entrances that have it
}

var courses = []course{
	{"planned failovers", steps((*viewing).failOver, (*viewing).failOver), ""},
	{"resharding", steps(reshard("")), "cluster|port"},
	{"resharding key by key", steps(reshard("--key-by-key --pipeline 1")), "cluster|port"},
	{"restart", steps(restartMaster), ""},
	{"crash", steps(crashMaster), ""},
	{"crash and restart", steps(crashMasterBriefly), ""},
	{"power loss", steps(powerMasterOff), "pool|proxy port"}, // nobody can disconnect the clients of a silent host
	{"output limit", steps(closeSubscriptions), ""},
	{"del-node", steps((*viewing).failOver, deleteEntrance), "port of the master"},
	{"crash between failovers", steps((*viewing).failOver, crashMaster, (*viewing).failOver), ""},
}

func steps(list ...func(*viewing)) []func(*viewing) { return list }

// oneServerSample has the rows that always run.
var oneServerSample = []string{"sentinel pool/sync/planned failovers", "proxy port/async/crash and restart"}

func TestProxyShowsOneServer(t *testing.T) {
	sampled := 0
	for _, e := range entrances {
		for _, mode := range []string{"async", "sync"} {
			for _, c := range filter(courses, func(c course) bool { return mismatch(e.name, c.entries) == nil }) {
				name := e.name + "/" + mode + "/" + c.name
				if slices.Contains(oneServerSample, name) {
					sampled++
				} else if !isChosen(name) {
					continue
				}
				t.Run(name, func(t *testing.T) { Run(t, func(l *Lab) { view(l, e, mode, c) }) })
			}
		}
	}
	if sampled != len(oneServerSample) {
		t.Error("the sample names a row that does not exist")
	}
}

// viewing is one run of a row.
type viewing struct {
	*experiment
	seen           *observations
	address        atomic.Value // of the entrance, a string
	keys, elements []string     // that never change
}

func (l *Lab) now() time.Duration { return time.Since(l.timeline.began) }

func view(l *Lab, in entrance, mode string, c course) {
	v := &viewing{seen: &observations{isSynchronous: mode == "sync", servedAt: map[string]time.Duration{}}}
	r := route{args: in.args, client: clientKind{proxy: func(*trial) string { return v.address.Load().(string) }}}
	e, stop := newExperiment(l, r, workload{directives: []string{"notify-keyspace-events KEg$x", "repl-diskless-sync-delay 0"}}, " --"+mode)
	defer stop()
	v.experiment = e
	v.store()
	v.open(in)

	v.startObservers()
	for _, step := range c.steps {
		time.Sleep(500*ms + time.Duration(v.seeds.Int64N(int64(500*ms))))
		l.Note("BEGIN: a step of %s", c.name)
		step(v)
		l.Note("END: a step of %s", c.name)
	}
	v.seen.calmAt = l.now()
	for time.Sleep(time.Second); len(v.seen.unserved()) > 0 && l.now() < v.seen.calmAt+noticeMax; {
		time.Sleep(100 * ms)
	}
	v.isOver.Store(true)
	deadline := time.AfterFunc(noticeMax, v.cancel)
	v.programs.Wait()
	deadline.Stop()
	time.Sleep(ttlMax + time.Second) // the last keys expire, and the last messages arrive
	stop()

	for _, j := range v.seen.journals {
		j.found, j.twinList = v.list(j.key), v.list(twinOf(j.key))
	}
	v.seen.check(func(kind breach, format string, args ...any) {
		v.suffer(string(kind), string(kind)+": "+format, args...)
	})
	if len(v.harms) > 0 {
		l.Errorf("no single server shows this: %v", v.harms)
	}
}

func (v *viewing) list(key string) []string {
	_, reply := served(v.Services(), "LRANGE", key, "0", "-1")
	return elements(reply)
}

func (v *viewing) currentMaster() *Service { return filter(v.members, (*Service).IsMaster)[0] }

// open chooses the entrance, and gives each link behind it another latency.
func (v *viewing) open(in entrance) {
	ends := slices.Clone(v.Hosts)
	if master := v.currentMaster(); in.portOf != nil {
		v.usePortOf(in.portOf(master, v.hostsBut(master.Host)))
	} else {
		v.address.Store(appProxyAddress)
		ends = append(ends, v.App)
	}
	for i, h := range ends {
		for _, other := range ends[:i] {
			h.SetLink(other.Machine, network.Link{Latency: ms + time.Duration(v.seeds.Int64N(int64(4*ms))), BytesPerSec: mB})
		}
	}
}

func (v *viewing) usePortOf(h *Host) { v.address.Store(client.Address(h.Name, ProxyPort)) }

// hostsBut returns the other hosts in a random order.
func (v *viewing) hostsBut(h *Host) []*Host {
	others := filter(v.Hosts, func(other *Host) bool { return other != h })
	v.seeds.Shuffle(len(others), func(i, k int) { others[i], others[k] = others[k], others[i] })
	return others
}

// movedSlots is how many slots a resharding takes from the first shard. They are the lowest ones.
const movedSlots = 4

// observedTags are those of the programs' keys and channels: one in a slot that is disturbed, and one in the last shard.
var observedTags = []string{tagOfSlot(1), shardTags[2]}

func tagOfSlot(number int) string {
	for n := 0; ; n++ {
		if tag := "{" + strconv.Itoa(n) + "}"; int(slot.Of([]byte(tag))) == number {
			return tag
		}
	}
}

// collections are large enough to be hash tables.
var collections = []struct {
	scan, add string
	step      int
}{{"HSCAN", "HSET", 2}, {"SSCAN", "SADD", 1}, {"ZSCAN", "ZADD", 2}}

// store writes what the scans look for. Each element is a decimal fraction, so that it can be its own score.
func (v *viewing) store() {
	for n := range 600 {
		v.elements = append(v.elements, fmt.Sprint(n, ".5"))
	}
	for _, c := range collections {
		add := []string{c.add, c.scan + observedTags[0]}
		for _, element := range v.elements {
			add = append(add, slices.Repeat([]string{element}, c.step)...)
		}
		served(v.Services(), add...)
	}
	for _, tag := range append([]string{tagOfSlot(0), observedTags[0], tagOfSlot(movedSlots - 1)}, shardTags...) {
		mset := []string{"MSET"}
		for n := range 20 {
			v.keys = append(v.keys, fmt.Sprint("stored", tag, n))
			mset = append(mset, v.keys[len(v.keys)-1], "")
		}
		served(v.Services(), mset...)
	}
	v.Await(v.Settled)
}

// reshard moves slots to the second shard, and back.
func reshard(options string) func(*viewing) {
	return func(v *viewing) {
		from, to := v.currentMaster(), v.masterOf(shardTags[1])
		for range 2 {
			v.mustTool("cluster reshard %s --from %s --to %s --slots %d --yes %s", from, from.id(), to.id(), movedSlots, options)
			time.Sleep(time.Second)
			from, to = to, from
		}
	}
}

// during records an incident, which lasts until all servers are back. cause returns when the master has crashed, or 0.
func (v *viewing) during(cause func(master *Service) (crashedAt time.Duration)) {
	u := incident{began: v.now()}
	u.crashedAt = cause(v.currentMaster())
	v.until("the shard has one master, and all follow it", func() bool {
		masters := filter(v.members, (*Service).IsMaster)
		return len(masters) == 1 && int(masters[0].Info().ReplicaCount) == len(v.members)-1
	})
	time.Sleep(2 * time.Second) // the proxy connects again
	u.ended = v.now()
	v.seen.incidents = append(v.seen.incidents, u)
}

func (v *viewing) replicasOf(master *Service) []*Service {
	return filter(v.members, func(s *Service) bool { return s != master })
}

func restartMaster(v *viewing) {
	v.during(func(master *Service) time.Duration {
		master.Stop()
		startAll(master)
		return 0
	})
}

func crashMaster(v *viewing) {
	v.during(func(master *Service) time.Duration {
		Kill(master)
		crashedAt := v.now()
		awaitPromotion(v.replicasOf(master))
		startAll(master)
		return crashedAt
	})
}

func crashMasterBriefly(v *viewing) {
	v.during(func(master *Service) time.Duration {
		Kill(master)
		crashedAt := v.now()
		time.Sleep(restartDelay)
		startAll(master)
		return crashedAt
	})
}

// powerMasterOff closes no connection. A large write has left the replicas behind, so asynchronous replication loses the last writes.
func powerMasterOff(v *viewing) {
	v.during(func(master *Service) time.Duration {
		v.listeners.Go(func() { _, _ = master.Call("SET", tag+"large", strings.Repeat("l", mB)) }) // it may never be committed
		time.Sleep(600 * ms)
		PowerOff(master.Host)
		crashedAt := v.now()
		awaitPromotion(v.replicasOf(master))
		master.Host.Boot()
		startAll(master)
		return crashedAt
	})
}

// closeSubscriptions does to the proxy what a burst above client-output-buffer-limit does, at all masters.
func closeSubscriptions(v *viewing) {
	v.during(func(*Service) time.Duration {
		each(filter(v.Services(), (*Service).IsMaster), func(s *Service) { s.Must("CLIENT", "KILL", "TYPE", "pubsub") })
		return 0
	})
}

// deleteEntrance removes the node whose proxy port the programs use. New connections go to another one, as behind a load balancer.
func deleteEntrance(v *viewing) {
	v.during(func(master *Service) time.Duration {
		gone := filter(v.members, func(s *Service) bool { return client.Address(s.Host.Name, ProxyPort) == v.address.Load() })[0]
		v.usePortOf(master.Host)
		v.mustTool("cluster del-node %s %s", master, gone.id())
		v.members = v.replicasOf(gone)
		return 0
	})
}
