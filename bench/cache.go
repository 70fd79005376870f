//go:build linux

package main

import (
	"math/rand/v2"
	"strings"

	"kvorum/bench/launch"
)

// A cache of pages and serialized objects.

func largeValues(r *run) {
	for _, v := range []struct {
		name                 string
		size, keys, requests int
	}{{"16 KB", 16384, 3000, 8000}, {"200 KB", 200_000, 300, 2000}, {"2 MB", 2_000_000, 30, 300}} {
		r.scope(func() {
			sides := r.startAll(r.withAllPeers())
			for _, s := range sides {
				r.fill(s.srv, setOf(v.size), v.keys)
			}
			for _, test := range []string{"SET", "GET"} {
				r.compare(test+" of "+v.name, longBursts, sides, func(s *side) metrics {
					return r.redisBenchmark(s.srv, v.requests, "-t %s -d %d -r %d", test, v.size, r.size(v.keys))
				})
			}
		})
	}
}

const cachedSize = 1024

func eviction(r *run) {
	sides := r.startAll(r.withAllPeers(), "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru")
	for _, s := range sides {
		r.fill(s.srv, setOf(cachedSize), 150_000)
	}
	r.compare("SET of 1 KB into a full cache, P=16", longBursts, sides, func(s *side) metrics {
		return r.redisBenchmark(s.srv, 100_000, "-t set -d %d -r 100000000 -P 16", cachedSize)
	})

	sides = r.startAll(r.withDefaultPeers(), "--maxmemory", "50mb", "--maxmemory-policy", "allkeys-lru")
	traces := map[*side]*rand.Zipf{}
	for _, s := range sides {
		traces[s] = rand.NewZipf(rand.New(rand.NewPCG(1, 1)), 1.01, 1, 1_000_000)
	}
	r.prepare(sides, func(s *side) { r.cacheAside(s.srv, traces[s], 400_000) })
	r.compareAtOnce("GET, and SET after a miss, Zipf distribution over 1 M keys", longRuns, sides, func(s *side) metrics {
		return metrics{gain("hit rate", r.cacheAside(s.srv, traces[s], 100_000), "%")}
	})
}

// cacheAside reads the next keys of a trace, stores those that are missing, and returns the percentage of hits.
func (r *run) cacheAside(srv *launch.Server, trace *rand.Zipf, reads int) float64 {
	const batch = 100
	c, value, misses := r.dial(srv), strings.Repeat("x", cachedSize), 0
	reads = r.size(reads)
	for range reads / batch {
		mget := []string{"MGET"}
		for range batch {
			mget = append(mget, keyName(int(trace.Uint64())))
		}
		reply, err := c.Conn.Do(mget...)
		r.require(err == nil && len(reply.Elems) == batch, "MGET: %v %s", err, reply.Str)
		var sets [][]string
		for i, found := range reply.Elems {
			if len(found.Str) == 0 {
				sets = append(sets, []string{"SET", mget[1+i], value})
			}
		}
		r.check(c.Pipeline(sets...))
		misses += len(sets)
	}
	return 100 * float64(reads-misses) / float64(reads)
}
