package repl_test

import (
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"testing"

	"kvorum/internal/seed"
	"kvorum/resp"
	"kvorum/rules/repl"
)

const (
	flowStepMs = 5
	linkRate   = 250_000 // bytes per second
)

// flow simulates a master with writers, and replicas of limited speed.
type flow struct {
	*bench
	random   *rand.Rand
	replicas []*slowReplica
	getAcks  []int64 // offsets at which they begin
	written  []flowWrite

	writers, size int
	offered       int64   // bytes per second
	queue         []int64 // arrival times of the waiting writes
}

type flowWrite struct{ end, atMs int64 }

type slowReplica struct {
	rate, offset int64 // at rate 0 the replica is frozen
	answered     int   // GETACKs
}

// flowResult has the extremes of some time, and how much the writers have got of linkRate.
type flowResult struct{ lagMs, delayMs, percent int64 }

// newFlow returns a master without replicas, whose 50 writers offer four times linkRate.
func newFlow(t *testing.T, targetMs int64) *flow {
	cfg, seed := config(), seed.Of(t)
	cfg.LagTarget, cfg.Timeout = targetMs, 1<<50
	f := &flow{bench: newBench(t, cfg), random: rand.New(rand.NewPCG(seed, 0)), writers: 50, size: 1000, offered: 4 * linkRate}
	f.m.Step(f.now, f.view, repl.Psync{ID: "?", Offset: -1}) // the first replica makes the master keep its stream
	f.m.Step(f.now, f.view, repl.PeerGone{})
	return f
}

// attach adds a replica that has nothing of the stream.
func (f *flow) attach(rate int64, info repl.PeerInfo) *slowReplica {
	id, _, _ := f.m.ReplIDs()
	f.m.Step(f.now, f.view, repl.Psync{Peer: repl.PeerID(len(f.replicas)), Info: info, ID: id, Offset: 1})
	f.replicas = append(f.replicas, &slowReplica{rate: rate})
	return f.replicas[len(f.replicas)-1]
}

var ordinary = repl.PeerInfo{Port: 1}

// run lets time pass. It checks P1, and that the reported lag of the first replica is true.
func (f *flow) run(ms int64) (r flowResult) {
	f.t.Helper()
	from := f.view.End
	for range ms / flowStepMs {
		f.now += flowStepMs
		r.delayMs = max(r.delayMs, f.write())
		f.replicate()
		if len(f.m.Peers()) == 0 {
			continue
		}
		lag := int64(0)
		if i := sort.Search(len(f.written), func(i int) bool { return f.written[i].end > f.replicas[0].offset }); i < len(f.written) {
			lag = f.now - f.written[i].atMs
		}
		r.lagMs = max(r.lagMs, lag)
		reported, known := f.m.LagMs(f.m.Peers()[0], f.now)
		fresh := f.now%1000 == 0 // the replica has just acknowledged
		if !known || fresh && max(reported-lag, lag-reported) > 250+lag/100 {
			f.t.Fatalf("at %d the lag is %d ms, reported: %d, %v", f.now, lag, reported, known)
		}
	}
	if r.delayMs > 1000 {
		f.t.Fatalf("a write has waited for %d ms", r.delayMs)
	}
	r.percent = (f.view.End - from) * 100 * 1000 / ms / linkRate
	return r
}

// write lets writes arrive and run, and returns the longest wait.
func (f *flow) write() (delayMs int64) {
	mean := float64(f.offered) * flowStepMs / 1000 / float64(f.size)
	for range min(int(mean+f.random.Float64()), f.writers-len(f.queue)) {
		f.queue = append(f.queue, f.now)
	}
	if len(f.queue) > 0 {
		delayMs = f.now - f.queue[0]
	}
	for len(f.queue) > 0 && f.m.Pace().Admits(f.now, f.queue[0], f.view.End) {
		f.queue = f.queue[1:]
		f.view.End += int64(f.size)
		f.written = append(f.written, flowWrite{f.view.End, f.now})
		f.m.Step(f.now, f.view, repl.StreamMoved{})
	}
	return delayMs
}

// replicate moves the replicas and the machine on. As with Redis, the answer to GETACK does not include it.
func (f *flow) replicate() {
	for i, r := range f.replicas {
		if r.rate == 0 {
			continue
		}
		r.offset = min(r.offset+f.random.Int64N(2*r.rate*flowStepMs/1000+1), f.view.End)
		for ; r.answered < len(f.getAcks) && f.getAcks[r.answered] < r.offset; r.answered++ {
			f.m.Step(f.now, f.view, repl.Ack{Peer: repl.PeerID(i), Offset: f.getAcks[r.answered]})
		}
		if f.now%1000 == 0 {
			f.m.Step(f.now, f.view, repl.Ack{Peer: repl.PeerID(i), Offset: r.offset})
		}
	}
	if f.now >= f.m.Deadline() {
		f.m.Tick(f.now, f.view)
	}
	for _, out := range f.m.Take() {
		switch a := out.Do.(type) {
		case repl.Log:
			f.log.WriteString(a.Text + "\n")
		case repl.Control:
			if slices.Contains(a.Command, "GETACK") {
				f.getAcks = append(f.getAcks, f.view.End)
			}
			f.view.End += int64(len(resp.AppendCommandStrings(nil, a.Command...)))
		}
	}
}

func TestOverloadStaysWithinTheTarget(t *testing.T) {
	for _, target := range []int64{3000, 10_000, 60_000} {
		f := newFlow(t, target)
		f.attach(linkRate, ordinary)
		first, steady := f.run(60_000), f.run(120_000)
		if max(first.lagMs, steady.lagMs) > target || steady.percent < 90 {
			t.Errorf("target %d: %+v, then %+v", target, first, steady)
		}
	}
}

func TestWithoutATargetLagIsOnlyReported(t *testing.T) {
	f := newFlow(t, 0)
	f.attach(linkRate, ordinary)
	if r := f.run(200_000); r.delayMs > 0 || r.lagMs < 140_000 || len(f.getAcks) > 0 || strings.Count(f.log.String(), "replication lag of") != 1 {
		t.Errorf("%+v, %d GETACKs, log:\n%s", r, len(f.getAcks), &f.log)
	}
}

func TestIdleMasterHasNoLagAndAsksNothing(t *testing.T) {
	f := newFlow(t, 10_000)
	r := f.attach(10*linkRate, ordinary)
	f.run(1000)
	f.offered = 0
	f.run(1000)
	asked := len(f.getAcks)
	r.rate = 0
	f.run(60_000)
	if len(f.getAcks) != asked {
		t.Errorf("%d GETACKs without a write", len(f.getAcks)-asked)
	}
	f.queue = append(f.queue, f.now)
	f.run(5000) // the lag counts from this write, and not from a PING
}

func TestFrozenReplicaDelaysNoSteadyWriter(t *testing.T) {
	for _, percent := range []int64{1, 50, 90} {
		f := newFlow(t, 3000)
		f.offered = linkRate * percent / 100
		r := f.attach(linkRate, ordinary)
		f.run(10_000)
		r.rate = 0
		if result := f.run(10_000); result.delayMs > 0 {
			t.Errorf("at %d %% load: %+v", percent, result)
		}
	}
}

func TestStalledReplicaPacesNobodyUntilItReturns(t *testing.T) {
	f := newFlow(t, 10_000)
	r := f.attach(linkRate, ordinary)
	f.run(20_000)
	r.rate = 0
	if last := f.run(2010); last.percent < 45 {
		t.Errorf("its last rate does not count: %+v", last)
	}
	if stalled := f.run(10_000); stalled.delayMs > 0 {
		t.Errorf("while it is stalled: %+v", stalled)
	}
	r.rate = linkRate
	f.run(5000)
	if beyond := f.run(30_000); beyond.percent < 40 || beyond.percent > 60 {
		t.Errorf("beyond the target, writers should get half its rate: %+v", beyond)
	}
	f.run(90_000)
	if later := f.run(10_000); later.lagMs > 10_000 {
		t.Errorf("it has not caught up: %+v", later)
	}
}

func TestDelayIsBoundedEvenIfTheTargetIsMissed(t *testing.T) {
	f := newFlow(t, 3000)
	f.writers = 500
	f.attach(linkRate, ordinary)
	if r := f.run(60_000); r.lagMs < 10_000 || r.delayMs < 900 {
		t.Errorf("%+v", r)
	}
}

func TestOnlyTheBestPromotableReplicaPaces(t *testing.T) {
	for name, info := range map[string]repl.PeerInfo{
		"replica": ordinary, "priority 0": ordinary, "tool": {}, "observer": {Port: 1, Observer: true}, "standby": {Port: 1, Standby: true},
	} {
		alone, beside := newFlow(t, 3000), newFlow(t, 3000)
		alone.attach(linkRate, info)
		alone.m.SetPromotable(0, name != "priority 0")
		beside.attach(linkRate, ordinary)
		beside.attach(10*linkRate, info)
		beside.m.SetPromotable(1, name != "priority 0")
		paces, relieves := alone.run(10_000).delayMs > 0, beside.run(10_000).delayMs == 0
		if want := name == "replica"; paces != want || relieves != want {
			t.Errorf("a slow %s paces: %v; a fast one ends the pacing by another: %v", name, paces, relieves)
		}
	}
}

func TestDrainWorksTheLagOff(t *testing.T) {
	f := newFlow(t, 10_000)
	f.writers = 10
	f.attach(linkRate, ordinary)
	f.run(20_000)
	f.m.Drain(true)
	f.run(100)
	if pace := f.m.Pace(); pace.Admits(f.now+5000, f.now, pace.Offset+linkRate) {
		t.Error("writers can outrun the replica by waiting")
	}
	for range 120 {
		f.run(100)
		if f.m.AtRisk(f.now).LagMs <= repl.PaceFromMs {
			return
		}
	}
	t.Error("the replica still lags after 12 s")
}

// newLoneFlow returns a master of a group whose replica has fallen three seconds behind.
func newLoneFlow(t *testing.T, targetMs int64) (*flow, *slowReplica) {
	f := newFlow(t, targetMs)
	f.m.Step(f.now, f.view, repl.Promote{})
	r := f.attach(linkRate, ordinary)
	f.m.Step(f.now, f.view, repl.IsMember{Member: "member"})
	if before := f.run(4000); before.delayMs > 0 {
		t.Fatalf("before the group asks for it: %+v", before)
	}
	return f, r
}

func TestRejoiningMemberPacesWhateverTheTarget(t *testing.T) {
	for _, target := range []int64{0, 60_000} {
		f, _ := newLoneFlow(t, target)
		f.m.AwaitRejoin("member")
		if during := f.run(20_000); during.percent < 40 || during.percent > 60 {
			t.Errorf("target %d: writers should get half the replica's rate: %+v", target, during)
		}
		f.run(10_000)
		if later := f.run(5000); later.lagMs > 400 || later.percent < 80 {
			t.Errorf("target %d: the member has not come close enough to rejoin: %+v", target, later)
		}
		if risk := f.m.AtRisk(f.now); risk.Connected || f.m.LagTargetMs() != 0 {
			t.Errorf("target %d: a shutdown would wait: %+v", target, risk)
		}
		f.m.AwaitRejoin("")
		f.run(10)
		if after := f.run(1000); after.delayMs > 0 {
			t.Errorf("target %d: after it has rejoined: %+v", target, after)
		}
	}
}

func TestRejoiningMemberPacesOnlyWhileItAdvances(t *testing.T) {
	for name, fail := range map[string]func(*flow, *slowReplica){
		"stalled":        func(f *flow, r *slowReplica) { r.rate = 0; f.run(2000) },
		"disconnected":   func(f *flow, r *slowReplica) { f.m.Step(f.now, f.view, repl.PeerGone{}) },
		"another server": func(f *flow, r *slowReplica) { f.m.AwaitRejoin("other") },
	} {
		f, r := newLoneFlow(t, 0)
		f.m.AwaitRejoin("member")
		f.run(3000)
		fail(f, r)
		f.run(10)
		if result := f.run(3000); result.delayMs > 0 {
			t.Errorf("%s: %+v", name, result)
		}
	}
}
