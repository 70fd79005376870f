package sentinel

import (
	"kvorum/rules/machine"
	"testing"

	"kvorum/base/rng"
)

// Timers that are set, changed and removed in any order must come in the order of their times.
func TestTimersComeInOrder(t *testing.T) {
	for seed := range uint64(20) {
		random := rng.New(seed)
		timers := make([]timer, 50)
		var heap timerHeap
		for range 400 {
			at := int64(random.Intn(100))
			if random.Intn(4) == 0 {
				at = never
			}
			heap.set(&timers[random.Intn(len(timers))], at)
		}
		last := int64(0)
		for len(heap) > 0 {
			first := heap[0]
			if first.at < last || first.at == never {
				t.Fatalf("seed %d: %d comes after %d", seed, first.at, last)
			}
			last = first.at
			heap.set(first, never)
		}
	}
}

// Clients may connect before Begin: what they change then is no reason to start the work.
func TestCommandsMayComeBeforeBegin(t *testing.T) {
	m := load(t, "sentinel monitor m 127.0.0.1 1 1")
	if err := m.Debug(50, []string{"info-period", "200"}); err != nil {
		t.Fatal(err)
	}
	if out := take(m); len(out.Dials) > 0 {
		t.Error("the machine connects before Begin")
	}
	m.Begin(60)
	m.Tick(60, machine.Nothing{})
	if out := take(m); len(out.Dials) != 2 {
		t.Errorf("%d connections to the master, want 2", len(out.Dials))
	}
}

// A master that stops answering and keeps its connections open counts as down when its silence has lasted for
// down-after-milliseconds, and not much later. A short silence is no failure.
func TestSilenceIsNoticedInTime(t *testing.T) {
	for _, silence := range []int64{800, 5000} {
		for phase := int64(0); phase < 1000; phase += 100 {
			master := &puppetServer{runID: "a", replicas: []string{"10.0.0.2"}}
			s := watchServers(t, map[string]*puppetServer{"10.0.0.1": master, "10.0.0.2": {runID: "b"}}, "sentinel down-after-milliseconds m1 1000")
			s.run(10_000 + phase)
			began := s.now
			master.mute = true
			s.run(silence)
			down := s.m.watches[0].master.health.downSince
			if silence < 1000 && down != 0 {
				t.Errorf("after %d ms of silence the master counts as down", silence)
			}
			if took := down - began; silence > 1000 && (took < 1000 || took > 1200+tickMs) {
				t.Errorf("the master counts as down %d ms after its last answer", took)
			}
		}
	}
}

// An idle Sentinel sleeps nearly all the time: what it has to ask a master, its replicas and another Sentinel leaves
// together, once a second.
func TestIdleSentinelWakesOnceASecond(t *testing.T) {
	s := watchServers(t, map[string]*puppetServer{
		"10.0.0.1": {runID: "a", replicas: []string{"10.0.0.2", "10.0.0.3"}}, "10.0.0.2": {runID: "b"}, "10.0.0.3": {runID: "c"}, "10.0.0.8": {runID: firstPeer},
	}, "sentinel down-after-milliseconds m1 30000", "sentinel known-sentinel m1 10.0.0.8 26379 "+firstPeer)
	s.run(40_000)
	const seconds = 60
	wakes := 0
	for end := s.now + seconds*1000; s.now < end; wakes++ {
		s.now = max(s.m.Deadline(), s.now+1)
		s.m.Tick(s.now, machine.Nothing{})
		for s.carryOut() {
		}
	}
	if wakes > seconds*3/2 {
		t.Errorf("%d times in %d s", wakes, seconds)
	}
}
