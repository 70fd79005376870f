package all_test

import (
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"kvorum/command"
	"kvorum/command/all"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/engine/enginetest"
	"kvorum/internal/invariants"
)

// The tests of aging repeat something on constant live data, and then repeat it ten times as often. That must leave no more memory,
// timers, goroutines or queued work. They count bytes and objects, and never look at the time.
//
//	aging_commands_test.go  each command of the table, with the requests that aging_requests_test.go derives from its grammar
//	aging_loads_test.go     several commands together, while the elements change and time passes
//	aging_clients_test.go   clients that come and go, on a whole server
//
// Much grows for a while and is still bounded: a buffer reaches its size, a cache fills, garbage collects until a sweep is worthwhile.
// So a gauge that has grown gets ten times as many repetitions again. Only a leak grows in all stages.

// agingStages is how often the repetitions are multiplied by ten before growth counts as a leak.
const agingStages = 3

// The least that a leak leaves behind in one repetition, with a margin.
const (
	leakedBytes   = 4
	leakedObjects = 0.25
)

// gauge is a quantity that must not grow with the number of repetitions.
type gauge struct {
	name  string
	leak  float64 // the growth in one repetition from which on it is a leak
	slack int64   // by how much two readings can differ without a leak

	value    int64   // the last reading
	readings []int64 // of the stages so far
}

// fewerIfChecked returns a number of repetitions, or a lower one for builds with checked memory, which are much slower.
func fewerIfChecked(times, fewer int) int {
	if invariants.Enabled {
		return fewer
	}
	return times
}

// checkAging fails the test if a gauge grows with the repetitions. run repeats something so many times, and then reads the gauges.
func checkAging(t *testing.T, times int, gauges []*gauge, run func(times int)) {
	t.Helper()
	run(times)
	for _, g := range gauges {
		g.readings = append(make([]int64, 0, 1+agingStages), g.value)
	}
	growing, repetitions := slices.Clone(gauges), times
	for stage := 1; stage <= agingStages && len(growing) > 0; stage++ {
		if stage > 1 {
			t.Logf("%s: %d; trying more repetitions", growing[0].name, growing[0].readings)
		}
		run(10 * repetitions)
		growing = slices.DeleteFunc(growing, func(g *gauge) bool {
			return g.value-g.readings[stage-1] <= g.slack+int64(g.leak*float64(9*repetitions))
		})
		for _, g := range growing {
			g.readings = append(g.readings, g.value)
		}
		repetitions *= 10
	}
	for _, g := range growing {
		t.Errorf("%s: %d after %d, %d, ... repetitions", g.name, g.readings, times, 10*times)
	}
}

// processGauges measure the test's process, in which no other test runs meanwhile.
type processGauges struct{ heap, goroutines gauge }

func newProcessGauges(heapSlack int64) *processGauges {
	return &processGauges{
		heap:       gauge{name: "bytes of Go's heap", leak: leakedBytes, slack: heapSlack},
		goroutines: gauge{name: "goroutines", leak: leakedObjects},
	}
}

func (g *processGauges) list() []*gauge { return []*gauge{&g.heap, &g.goroutines} }

// read reads the gauges. boundedBytes of Go's heap do not count.
func (g *processGauges) read(boundedBytes int64) {
	g.goroutines.value = int64(runtime.NumGoroutine())
	if invariants.Enabled {
		return // Go's heap has the blocks of the keyspace, and the records of their checks
	}
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	g.heap.value = int64(stats.HeapAlloc) - boundedBytes
}

// dataGauges measure the keyspace of one server.
type dataGauges struct {
	backlogBytes, backlogObjects gauge // what waits to be freed before any background work is done
	bytes, timers                gauge // what is left after it
}

// pairGauges measure a master and its replica.
type pairGauges [2]dataGauges

// newPairGauges returns gauges for data whose largest value has about valueBytes.
func newPairGauges(valueBytes int64) *pairGauges {
	newest := 4*valueBytes + 2*mem.AssistBytes // these may wait to be freed, as writers pay only after some allocations
	var g pairGauges
	for i, role := range []string{"master", "replica"} {
		g[i] = dataGauges{
			backlogBytes:   gauge{name: "bytes that wait to be freed on the " + role, leak: leakedBytes, slack: newest},
			backlogObjects: gauge{name: "objects that wait to be freed on the " + role, leak: leakedObjects, slack: 10},
			bytes:          gauge{name: "bytes of the keyspace on the " + role, leak: leakedBytes},
			timers:         gauge{name: "timers on the " + role, leak: leakedObjects, slack: 4},
		}
	}
	return &g
}

func (g *pairGauges) list() (gauges []*gauge) {
	for i := range g {
		gauges = append(gauges, &g[i].backlogBytes, &g[i].backlogObjects, &g[i].bytes, &g[i].timers)
	}
	return gauges
}

// agingPair is a master and its replica whose writers pay for lazy free at once. They do no background work before a reading.
type agingPair struct {
	*enginetest.Pair
	client *command.Session
}

func newAgingPair(t *testing.T) *agingPair {
	if !invariants.Enabled {
		// The live heap is small, so the collector would run all the time.
		percent := debug.SetGCPercent(1000)
		t.Cleanup(func() { debug.SetGCPercent(percent) })
	}

	p := &agingPair{Pair: enginetest.NewPair(t, all.Families()...)}
	p.client = p.Master.Session("main", 2)
	for _, s := range p.servers() {
		s.Engine.KS.SetBacklogMax(0)
		// With these, a value of largeCount elements is neither packed nor freed at once.
		succeed(t, s, "CONFIG", "SET", "list-max-listpack-size", "4", "stream-node-max-entries", "4", "set-max-intset-entries", "16",
			"set-max-listpack-entries", "16", "zset-max-listpack-entries", "16", "hash-max-listpack-entries", "16")
	}
	// A large transaction gives the buffers on the way to the replica their full size.
	succeed(t, p.Master, "MULTI")
	for range 20 {
		succeed(t, p.Master, "SET", "k", strings.Repeat("v", 20<<10))
	}
	succeed(t, p.Master, "DEL", "k")
	succeed(t, p.Master, "EXEC")
	p.Replicate()
	return p
}

func (p *agingPair) servers() [2]*enginetest.Server {
	return [2]*enginetest.Server{p.Master, p.Replica}
}

// feedBytes returns the memory of the replication backlogs, which grow and shrink by whole pages.
func (p *agingPair) feedBytes() int64 {
	return p.Master.Engine.Feed.Stats().WindowBytes + p.Replica.Engine.Feed.Stats().WindowBytes
}

// read reads the gauges. It frees what waits to be freed, and then calls background for each server.
func (p *agingPair) read(gauges *pairGauges, background func(*enginetest.Server)) {
	for i, s := range p.servers() {
		p.Replicate()
		g, ks := &gauges[i], s.Engine.KS
		used := ks.UsedBytes()
		g.backlogObjects.value = ks.PendingObjects()
		for ks.Reclaim(1000) {
		}
		g.backlogBytes.value = used - ks.UsedBytes()

		background(s)
		g.bytes.value, g.timers.value = ks.UsedBytes(), 0
		for db := range ks.DBCount() {
			g.timers.value += ks.DB(db).Timers()
		}
	}
}

// sweepTimers removes the timers that no key needs, also if they are too few for background work to bother.
func sweepTimers(s *enginetest.Server) {
	for db := range s.Engine.KS.DBCount() {
		for group := range keyspace.GroupCount {
			for s.Engine.KS.DB(db).SweepBeyond(group, 1000, 0) {
			}
		}
	}
}
