//go:build linux

package main

import (
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync/atomic"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/internal/relay"
)

// Synchronous replication.

// withSyncReplicas returns the sides of kvorum with min-sync-replicas 1, and of baselines without it.
func (r *run) withSyncReplicas(baselines ...launch.Program) []*side {
	sides := r.kvorumAnd(baselines...)
	for _, s := range sides {
		if s.role != baseline {
			s.Flags = []string{"--min-sync-replicas", "1"}
		}
	}
	return sides
}

// startGroups gives each side a master with two replicas and the usual keys.
func (r *run) startGroups(sides []*side, flags ...string) []*side {
	return r.prepare(sides, func(s *side) {
		s.srv = r.startGroup(s.Program, flags...)[0]
		r.fill(s.srv, setRequest, usualKeys)
	})
}

func synchronous(r *run) {
	sides := r.startGroups(r.withSyncReplicas(r.kvorum("asynchronous")))
	r.compare("SET by redis-benchmark, P=16", bursts, sides, func(s *side) metrics { return r.usualBenchmark(s.srv, "SET", 16)[:1] })
	r.compareRate("SET", sides, setRequest, 16, usualKeys)
	r.compareRate("GET", sides, getRequest, 16, usualKeys)
	r.compare("SET and GET mixed, P=16", bursts, sides, func(s *side) metrics {
		sets, gets := r.burst(s.srv, setRequest, 16, usualKeys), r.burst(s.srv, getRequest, 16, usualKeys)
		sets.Conns, gets.Conns = clients/2, clients/2
		return r.rate(sets, gets)
	})
	r.compareRate("SET", sides, setRequest, 1, usualKeys)
	r.compare("SET, 8 clients", bursts, sides, func(s *side) metrics {
		l := r.burst(s.srv, setRequest, 1, usualKeys)
		l.Conns = 8
		return r.rate(l)
	})
	r.compare("SET, one client", bursts, sides, func(s *side) metrics { return r.medianOfOneClient(s.srv, setRequest) })
	r.compareWithWait(r.startGroups(r.withSyncReplicas(r.peer("Redis"), r.peer("Valkey"))), r.dial)
}

// medianOfOneClient returns the latency of a client that sends one request at a time.
func (r *run) medianOfOneClient(srv *launch.Server, words []string) metrics {
	l := r.burst(srv, words, 1, usualKeys)
	l.Conns = 1
	return metrics{cost("p50", load.Usec(&r.send(l).Hist, 50), "µs")}
}

// zoneRoundTrip is the distance between two availability zones.
const zoneRoundTrip = 2 * time.Millisecond

// distantReplicas has the clients next to the master, and the replicas behind a relay.
func distantReplicas(r *run) {
	sides := r.prepare(r.withSyncReplicas(r.kvorum("asynchronous")), func(s *side) {
		s.srv = r.start(s.Program)
		far, err := relay.Listen(s.srv.Addr, relay.Options{Delay: zoneRoundTrip / 2})
		r.check(err)
		r.cleanup(far.Close)
		port := strconv.Itoa(far.Port())
		r.do(s.srv, "CONFIG", "SET", "replica-announce-port", port) // the members of a group follow the address that it announces
		r.addReplicas(s.srv, port, s.Program)
		r.fill(s.srv, setRequest, usualKeys)
	})
	r.compare("SET, one client", bursts, sides, func(s *side) metrics { return r.medianOfOneClient(s.srv, setRequest) })
	r.compareRate("SET", sides, setRequest, 16, usualKeys)
	r.compare("GET, one client, while other keys are written", bursts, sides, func(s *side) (result metrics) {
		// The rate is fixed, so that both sides have the same work. Some write is in flight at all times.
		writes := &load.Load{Addr: s.srv.Addr, Conns: 8, Rate: 2000, Request: request("SET other:# DATA"), Keys: r.randomKeys(usualKeys)}
		r.during(func() { result = r.medianOfOneClient(s.srv, getRequest) }, writes)
		return result
	})
}

// compareWithWait adds the row in which the peers' clients wait for a replica after each write.
func (r *run) compareWithWait(sides []*side, dial func(*launch.Server) *load.Client) {
	r.compare("SET, which on the peers is followed by `WAIT 1 0`", bursts, sides, func(s *side) metrics {
		var wait []string
		if s.IsRedis() {
			wait = request("WAIT 1 0")
		}
		var conns [clients]*load.Client
		for i := range conns {
			conns[i] = dial(s.srv)
		}
		return r.goroutineRate(func(i int, key string) error { return conns[i].Pipeline([]string{"SET", key, usualValue}, wait) })
	})
}

// goroutineRate returns the throughput of a burst in which each client is a goroutine.
func (r *run) goroutineRate(write func(index int, key string) error) metrics {
	defer runtime.GC() // otherwise the next side pays for the garbage
	var count atomic.Int64
	began := time.Now()
	r.parallel(clients, func(i int) {
		for more := true; more; more = time.Since(began) < r.span(burstTime) {
			r.check(write(i, keyName(rand.IntN(usualKeys))))
			count.Add(1)
		}
	})
	return metrics{requestRate(float64(count.Load()) / time.Since(began).Seconds())}
}
