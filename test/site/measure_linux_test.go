package site

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/test/deploy"
)

const fullRate = 5000 // writes per second

// seconds returns the number of writes that a shard gets in a time.
func seconds(count int) int { return count * fullRate / len(tags) }

func TestFigures(t *testing.T) {
	if !*measuring {
		t.Skip("needs -figures")
	}
	for _, m := range []mode{asynchronous, synchronous} {
		t.Run(m.name+"/local", func(t *testing.T) {
			w := newWorld(t, m)
			w.addLocalReplicas()
			w.measureLatency("as many local asynchronous replicas")
		})
		t.Run(m.name+"/distant", func(t *testing.T) {
			w := newWorld(t, m)
			w.addStandbys(west)
			w.measureLatency("standbys")
			w.measureLag()
			w.measureSwitchover(w.west)
			w.measureSwitchover(w.east)
			w.measurePromotion()
		})
	}
}

func (w *world) addLocalReplicas() {
	if w.mode == synchronous { // any other replica would join the group
		w.addStandbys(east)
		return
	}
	for _, tag := range tags {
		n := w.startNode(east, "east")
		n.Join(w.master(w.east, tag).Node)
		n.Must("CLUSTER", "REPLICATE", w.master(w.east, tag).id())
		w.east = append(w.east, n)
	}
	deploy.AwaitSettled(w, w.east...)
}

func (w *world) report(format string, args ...any) {
	text, err := os.ReadFile("/proc/loadavg")
	w.must(err)
	w.Logf("%s (load average %s)", fmt.Sprintf(format, args...), strings.Fields(string(text))[0])
}

func (w *world) wantWithin(limit time.Duration, what string, have time.Duration) {
	w.report("%s: %v", what, have.Round(time.Millisecond))
	if have > limit {
		w.Errorf("%s exceeds %v", what, limit)
	}
}

func percentile(samples []time.Duration, percent int) time.Duration {
	slices.Sort(samples)
	return samples[len(samples)*percent/100].Round(time.Microsecond)
}

func (w *world) measureLatency(with string) {
	began := time.Now()
	l := w.startLoad(w.east, fullRate).await(seconds(5)).finish()
	var took []time.Duration
	for _, write := range slices.Concat(l.writes[:]...) {
		took = append(took, write.Answered.Sub(write.Sent))
	}
	w.report("latency with %s: p50 %v, p99 %v at %.0f writes/s", with, percentile(took, 50), percentile(took, 99), float64(len(took))/time.Since(began).Seconds())
	if l.failed != nil {
		w.Errorf("%d writes have failed: %v", len(l.failed), l.failed[0])
	}
}

// measureLag measures how long standbys take to reach an offset of their master, and what they report themselves.
func (w *world) measureLag() {
	defer w.startLoad(w.east, fullRate).await(10).stop()
	var measured, reported []time.Duration
	for _, tag := range tags {
		master, standbys := w.master(w.east, tag), replicas(w.west, tag)
		for i := range 70 {
			standby, began := standbys[i%len(standbys)], time.Now()
			offset := master.status().Position.Offset
			wait.For(w, "the standby reaches an offset", func() bool { return standby.status().Link.Offset >= offset })
			measured = append(measured, time.Since(began))
			reported = append(reported, time.Duration(standby.status().Site.LagMs)*time.Millisecond)
		}
	}
	w.wantWithin(time.Second, "lag, p99", percentile(measured, 99))
	w.wantWithin(time.Second, "site_lag_ms, p99", percentile(reported, 99))
}

func (w *world) measureSwitchover(to []node) {
	l := w.startLoad(w.nodes(), fullRate).await(seconds(1))
	w.run(to[0].host, siteArgs("switchover", to[0])...)
	l.await(seconds(1)).finish().wantAt(to)
	for shard, writes := range l.writes {
		var pause time.Duration
		for i, next := range writes[1:] {
			pause = max(pause, next.Answered.Sub(writes[i].Answered))
		}
		w.wantWithin(2*time.Second, fmt.Sprint("switchover, longest pause of shard ", shard), pause)
	}
	w.report("switchover, failed writes: %d %v", len(l.failed), l.failed[:min(len(l.failed), 1)])
	w.settle()
}

func (w *world) measurePromotion() {
	old := w.startLoad(w.east, fullRate).await(seconds(1))
	w.awaitCaughtUp(w.west...)
	w.partition(east, west)
	checkPromise := old.finish().promised()
	w.measureLatency("partitioned standbys")
	w.failOverEast()

	probe, began := w.startLoad(w.west, lightRate), time.Now()
	w.promote()
	var slowest time.Duration
	for _, writes := range probe.finish().writes {
		slowest = max(slowest, writes[0].Answered.Sub(began))
	}
	w.wantWithin(10*time.Second, "from promote to the first write on every shard", slowest)
	checkPromise()

	fresh := w.startLoad(w.west, fullRate).await(seconds(*outage))
	w.heal()
	began = time.Now()
	w.awaitFenced(w.east...)
	w.wantWithin(5*time.Second, "from the end of the partition until all old nodes are fenced", time.Since(began))
	old.wantInFiles(w.rejoin())
	fresh.finish().wantAt(w.west)
}
