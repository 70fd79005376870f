//go:build linux

package main

import (
	"time"

	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// Many keys, and large collections.

func growth(r *run) {
	const keys = 2_000_000
	r.compare("2 M keys", longRuns, r.withAllPeers(), func(s *side) metrics {
		srv := r.start(s.Program)
		l := r.eachKey(srv, setRequest, keys)
		l.Conns, l.Depth = clients, 16
		res := r.send(l)
		all := metrics{
			gain("growing from none by SET, P=16", res.Rate(), "requests/s"),
			percentile("p99.9 while growing", &res.Hist, 99.9), percentile("slowest request while growing", &res.Hist, 100),
		}
		for _, words := range setAndGet {
			all = append(all, gain(withDepth(words[0], 16), r.send(r.burst(srv, words, 16, keys)).Rate(), "requests/s"))
		}
		return append(all, r.replyTime("FLUSHALL", srv, "FLUSHALL"))
	})
}

func stalls(r *run) {
	r.compare("a hash of 500 000 fields", longRuns, r.withAllPeers(), func(s *side) metrics {
		r.startFilled([]*side{s})
		r.fill(s.srv, request("HSET hash f:# v:="), 500_000)
		var reads *load.Result
		seen := r.during(func() {
			reads = r.send(&load.Load{Addr: s.srv.Addr, Conns: 1, Request: request("HGETALL hash"), Total: 3})
		}, r.probe(s.srv, getRequest))
		return metrics{gain("HGETALL", reads.Rate(), "requests/s"), percentile("GET p99 of other clients meanwhile", seen, 99), r.replyTime("DEL", s.srv, "DEL", "hash")}
	})
	r.compare("300 000 keys expire within 250 ms", longRuns, r.withAllPeers(), func(s *side) metrics {
		r.startFilled([]*side{s})
		l := r.eachKey(s.srv, request("SET expiring:# DATA PXAT "+drive.Time), 300_000)
		var first time.Time
		for lead := r.span(time.Second); time.Until(first) < 100*time.Millisecond; lead *= 2 { // again if the load takes too long
			first = time.Now().Add(lead)
			l.Keys.TimeFirst, l.Keys.TimeSpan = uint64(first.UnixMilli()), 250
			r.send(l)
		}
		r.pause(time.Until(first) - 100*time.Millisecond)
		seen := r.during(func() { r.pause(r.span(750 * time.Millisecond)) }, r.probe(s.srv, getRequest))
		return metrics{percentile("GET p99.9 in the first 750 ms", seen, 99.9)}
	})
}
