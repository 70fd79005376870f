//go:build linux

package main

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"time"

	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// Throughput by redis-benchmark, latency of a single client, scaling.

// scenarios returns all scenarios, in the order of the report.
func scenarios() []*scenario {
	return append([]*scenario{
		throughputScenario(1, 1.0, 1.0),
		throughputScenario(16, 1.4, 0.65),
		throughputScenario(64, 1.8, 0.55),
		tlsThroughputScenario(1, 1.0, 1.0),
		tlsThroughputScenario(16, 1.2, 0.8),
		tlsStormScenario(),
		tlsIdleScenario(),
		commandsScenario(),
		bitmapScenario(),
		hllScenario(),
		typesScenario(1, 1.0),
		typesScenario(16, 1.2),
		typesMemoryScenario(),
		orderedScenario(1),
		orderedScenario(16),
		orderedMemoryScenario(),
		latencyScenario(),
		keysScenario(),
		keysTTLScenario(),
		growthScenario(),
		expireFewScenario(),
		expireManyScenario(),
		evictScenario(),
		bgsaveScenario("p1"),
		bgsaveScenario("p16"),
		bgsaveScenario("50k"),
		bgsaveScenario("big"),
		saveScenario(),
		restartScenario("strings", "SET", 0.6, 0.5), restartScenario("hashes", "HSET", 0.7, 0.7), restartScenario("zsets", "ZADD", 0.7, 0.7),
		aofScenario(),
		replScenario(), replBigScenario(),
		manyReplicasScenario(),
		failoverScenario(),
		silenceScenario(),
		ringScenario(),
		largeValuesScenario(),
		longReadScenario(),
		freeHashScenario(),
		waitersScenario(),
		clusterScenario(1, 1.0, 0),
		clusterScenario(16, 1.3, 0.7),
		clusterModeScenario(),
		askSlotsScenario(),
		moveBigScenario(),
		reshardScenario(),
		idleScenario(),
		connsStormScenario(),
		connsLookScenario(),
		pubsubScenario(),
		scalingScenario(),
		proxyP1Scenario(),
		proxyP20Scenario(),
		proxyKeysScenario(),
		proxySlotsScenario(),
		proxyLatencyScenario(),
		proxyIdleScenario(),
		proxyUnreadScenario(),
		plainOwnScenario(),
		plainAnyScenario(),
		watchedScenario(),
		dashboardScenario(),
	}, compressScenarios()...)
}

const smallKeys = 100_000 // number of keys in the throughput scenarios

// stdRequests returns how many requests redis-benchmark sends at a pipeline depth: enough for
// three to five seconds on a current processor.
func stdRequests(o *options, depth int) int {
	switch {
	case depth == 1:
		return o.pick(400_000, 60_000)
	case depth <= 16:
		return o.pick(4_000_000, 800_000)
	}
	return o.pick(6_000_000, 1_000_000)
}

func throughputScenario(depth int, minRate, maxCPU float64) *scenario {
	s := &scenario{
		name: fmt.Sprintf("throughput-p%d", depth),
		doc:  fmt.Sprintf("redis-benchmark, %d clients, %d B values, %d keys (all present), pipeline %d; server CPU is utime+stime of all threads", stdClients, stdValueSize, smallKeys, depth),
		secs: 14,
	}
	for _, test := range []string{"set", "get"} {
		s.rows = append(s.rows,
			row{test + "-rps", fmt.Sprintf("%s, P=%d", test, depth), "req/s", []must{{kind: ratioAtLeast, bound: minRate}}},
			row{test + "-cpu", fmt.Sprintf("%s, P=%d: server CPU per request", test, depth), "µs", []must{{kind: ratioAtMost, bound: maxCPU}}})
	}
	s.run = func(r *run) error {
		if err := r.start(); err != nil {
			return err
		}
		if err := r.loadKeys(smallKeys); err != nil {
			return err
		}
		return r.standardTests([]string{"set", "get"}, smallKeys, depth)
	}
	return s
}

// standardTests runs redis-benchmark's own tests and records <test>-rps and
// <test>-cpu.
func (r *run) standardTests(tests []string, keys, depth int) error {
	for _, test := range tests {
		// The CPU time of the garbage collector is measured over all tests together.
		if !r.wants(test+"-rps", test+"-cpu", "gc-share") {
			continue
		}
		res, err := r.standard(&stdBench{test: test, depth: depth, keys: keys, requests: stdRequests(r.opt, depth)})
		if err != nil {
			return err
		}
		r.set(test+"-rps", res.rps)
		r.set(test+"-cpu", res.cpuUsPerReq)
	}
	return nil
}

func commandsScenario() *scenario {
	const depth = 16
	key := "key:__rand_int__"
	benches := []struct {
		name string
		stdBench
	}{
		{"incr", stdBench{test: "incr"}},
		{"mset", stdBench{test: "mset"}},
		{"setex", stdBench{command: []string{"SETEX", key, "1000", value}}},
		{"getrange", stdBench{command: []string{"GETRANGE", key, "0", "15"}}},
	}
	s := &scenario{name: "commands-p16", doc: "as throughput-p16 for other commands; MSET sets 10 keys, GETRANGE reads 16 of 32 bytes", secs: 22}
	for _, b := range benches {
		s.rows = append(s.rows, row{b.name + "-rps", b.name + ", P=16", "req/s", []must{{kind: ratioAtLeast, bound: 1.2}}})
	}
	s.run = func(r *run) error {
		if err := r.start(); err != nil {
			return err
		}
		if err := r.loadKeys(smallKeys); err != nil {
			return err
		}
		for _, b := range benches {
			if !r.wants(b.name + "-rps") {
				continue
			}
			b.depth, b.keys, b.requests = depth, smallKeys, stdRequests(r.opt, depth)
			if b.name == "mset" {
				b.requests /= 4 // each request has ten keys
			}
			res, err := r.standard(&b.stdBench)
			if err != nil {
				return err
			}
			r.set(b.name+"-rps", res.rps)
		}
		return nil
	}
	return s
}

func latencyScenario() *scenario {
	s := &scenario{name: "latency", doc: fmt.Sprintf("one client, one request at a time, %d keys; a raw blocking socket, time from before the write to after the read", smallKeys), secs: 9}
	requests := []struct {
		name    string
		request []string
	}{
		{"get", []string{"GET", "key:" + drive.Random}},
		{"set", []string{"SET", "key:" + drive.Random, value}},
	}
	for _, q := range requests {
		s.rows = append(s.rows,
			row{q.name + "-p50", q.name + ", one client: p50", "µs", []must{{kind: ratioAtMost, bound: 1.05}}},
			row{q.name + "-p99", q.name + ", one client: p99", "µs", []must{{kind: ratioAtMost, bound: 1.05}}})
	}
	s.run = func(r *run) error {
		if err := r.start(); err != nil {
			return err
		}
		if err := r.loadKeys(smallKeys); err != nil {
			return err
		}
		for _, q := range requests {
			if !r.wants(q.name+"-p50", q.name+"-p99") {
				continue
			}
			duration := r.opt.secs(4, 1)
			r.log.add(fmt.Sprintf("own generator: 1 connection, 1 request at a time for %v, `%s`", duration, strings.Join(q.request, " ")))
			l := &load.Load{Addr: r.srv.Addr, Conns: 1, Request: q.request, Keys: drive.Keys{Count: smallKeys}, WarmUp: 50 * time.Millisecond, Duration: duration}
			res, err := l.Run(r.ctx)
			if err != nil {
				return err
			}
			r.set(q.name+"-p50", load.Usec(&res.Hist, 50))
			r.set(q.name+"-p99", load.Usec(&res.Hist, 99))
		}
		return nil
	}
	return s
}

// scalingScenario measures throughput with different numbers of event loops, at most as many as
// there are processors: kvorum starts no more loops, and the I/O threads of Redis spin, which
// makes them very slow without a processor for each. A step may be a little below the one before
// because of noise, but not more. The comparison with the peer counts only if there are enough
// processors.
func scalingScenario() *scenario {
	const (
		depth     = 16
		tolerance = 0.95
		manyCores = 16
		aim       = 5
	)
	loops := []int{1}
	for _, n := range []int{2, 4, 8} {
		if n <= runtime.NumCPU() {
			loops = append(loops, n)
		}
	}
	s := &scenario{name: "scaling", doc: "redis-benchmark as throughput-p16 for --io-threads 1, 2, 4, 8 up to the number of CPUs (the peer with io-threads-do-reads); redis-benchmark gets half of the cores as threads", secs: 30}
	tests := []string{"set", "get"}
	for _, test := range tests {
		for i, n := range loops {
			r := row{figure: scalingFigure(test, n), title: fmt.Sprintf("%s, P=16, io-threads %d", test, n), unit: "req/s"}
			if i > 0 {
				r.musts = []must{{notBelow, tolerance, scalingFigure(test, loops[i-1])}}
			}
			s.rows = append(s.rows, r)
		}
		best := row{figure: test + "-best", title: test + ", P=16, best of all io-threads", unit: "req/s"}
		if runtime.NumCPU() >= manyCores {
			best.musts = []must{{kind: ratioAtLeast, bound: aim}}
		}
		s.rows = append(s.rows, best)
	}
	s.run = func(r *run) error {
		for _, n := range loops {
			if !r.wants("set-best", "get-best", scalingFigure("set", n), scalingFigure("get", n)) {
				continue
			}
			if err := r.scalingStep(tests, depth, n); err != nil {
				return err
			}
		}
		return nil
	}
	return s
}

func scalingFigure(test string, loops int) string { return fmt.Sprintf("%s-loops%d", test, loops) }

// scalingStep measures the throughput with one number of loops.
func (r *run) scalingStep(tests []string, depth, loops int) error {
	flags := []string{"--io-threads", strconv.Itoa(loops)}
	if r.side.IsRedis() && loops > 1 {
		flags = append(flags, "--io-threads-do-reads", "yes")
	}
	if err := r.start(flags...); err != nil {
		return err
	}
	if err := r.loadKeys(smallKeys); err != nil {
		return err
	}
	threads := runtime.NumCPU() / 2
	if threads == 1 {
		threads = 0
	}
	for _, test := range tests {
		res, err := r.standard(&stdBench{test: test, depth: depth, keys: smallKeys, requests: stdRequests(r.opt, depth), threads: threads})
		if err != nil {
			return err
		}
		r.set(scalingFigure(test, loops), res.rps)
		r.set(test+"-best", max(r.figures[test+"-best"], res.rps))
	}
	return nil
}
