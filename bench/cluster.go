//go:build linux

package main

import (
	"fmt"
	"time"

	"kvorum/base/slot"
	"kvorum/bench/launch"
	"kvorum/bench/load"
)

// Requests to a cluster.

const masters = 3

// keysByMaster returns the numbers of the usual keys that each master serves.
func (r *run) keysByMaster() (keys [masters][]uint64) {
	for n := range r.size(usualKeys) {
		owner := 0
		for slot.Of([]byte(keyName(n))) >= (owner+1)*slot.Count/masters {
			owner++
		}
		keys[owner] = append(keys[owner], uint64(n))
	}
	return keys
}

// divided returns a burst whose clients are divided among nodes. Each node gets the keys that are listed for it, or else any.
func (r *run) divided(nodes []*launch.Server, keys [masters][]uint64, words []string, depth int) (loads []*load.Load) {
	for i, node := range nodes {
		l := r.burst(node, words, depth, usualKeys)
		l.Conns, l.Keys.Among = (clients+i)/masters, keys[i]
		loads = append(loads, l)
	}
	return loads
}

func (r *run) fillCluster(s *side, keys [masters][]uint64) {
	for i, node := range s.cluster.Nodes {
		var sets [][]string
		for _, n := range keys[i] {
			sets = append(sets, []string{"SET", keyName(int(n)), usualValue})
		}
		r.check(r.dial(node).Pipeline(sets...))
	}
}

func clusterSpeed(r *run) {
	keys := r.keysByMaster()
	sides := r.prepare(r.withDefaultPeers(), func(s *side) {
		r.startCluster(s, masters)
		r.fillCluster(s, keys)
	})
	for _, depth := range []int{1, 16} {
		for _, words := range setAndGet {
			r.compare(withDepth(words[0]+" on 3 masters", depth), longBursts, sides, func(s *side) metrics {
				return r.rateAndCPU(s.cluster.Nodes, r.divided(s.cluster.Nodes, keys, words, depth)...)
			})
		}
	}
	r.compare("5000 clients each send CLUSTER SLOTS once a second", longRuns, sides, func(s *side) (seen metrics) {
		asking, gets := r.size(5000), r.probe(s.srv, getRequest)
		gets.Rate, gets.Keys.Among, gets.Duration = asking, keys[0], 500*time.Millisecond
		r.during(func() {
			r.await(func() bool { return int(r.info(s.srv, "clients").Number("connected_clients")) > asking })
			seen = metrics{percentile("GET p99", &r.send(gets).Hist, 99)}
		}, &load.Load{Addr: s.srv.Addr, Conns: asking, Rate: asking, Request: request("CLUSTER SLOTS")})
		return seen
	})

	sides = r.prepare(r.kvorumAnd(r.kvorum("standalone")), func(s *side) {
		if s.role == baseline {
			s.srv = r.start(s.Program)
		} else {
			r.startCluster(s, 1)
		}
		r.fill(s.srv, setRequest, usualKeys)
	})
	for _, words := range setAndGet {
		r.compareRate(words[0]+" on one node in cluster mode", sides, words, 16, usualKeys)
	}
}

func plainPort(r *run) {
	const directive = "cluster-plain-port"
	start := func(nodes int) []*side {
		return r.prepare(r.kvorumAnd(), func(s *side) {
			r.startClusterWith(s, nodes, func() ([]string, error) { return []string{"--" + directive, r.freePort()}, nil })
			s.srv = r.otherPort(s.srv, directive)
			r.fill(s.srv, setRequest, usualKeys)
		})
	}
	sides := start(1)
	regular := sides[0].asBaseline("the regular port")
	regular.srv = regular.cluster.Nodes[0]
	for _, depth := range []int{1, 16} {
		r.compareRate("GET of a node's own keys", against(sides, regular), getRequest, depth, usualKeys)
	}

	sides, keys := start(masters), r.keysByMaster()
	sides = against(sides, sides[0].asBaseline("a cluster client"))
	for _, ports := range []int{1, masters} {
		for _, words := range setAndGet {
			r.compare(fmt.Sprintf("%s of any keys on %d of 3 proxy ports, P=16", words[0], ports), bursts, sides, func(s *side) metrics {
				if s.role == baseline {
					return r.rate(r.divided(s.cluster.Nodes, keys, words, 16)...)
				}
				var entries []*launch.Server
				for i := range masters {
					entries = append(entries, r.otherPort(s.cluster.Nodes[i%ports], directive))
				}
				return r.rate(r.divided(entries, [masters][]uint64{}, words, 16)...)
			})
		}
	}
}
