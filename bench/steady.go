//go:build linux

package main

import (
	"math/rand/v2"
	"time"

	"kvorum/bench/steady"
)

// steadyLoad ages each server with the load of make soak, and then measures one period of its drift.
func steadyLoad(r *run) {
	const agingPeriods, samplesPerPeriod, rankings = 2, 60, 1
	period, seed := time.Minute, rand.Uint64()
	if r.quick {
		period = 2 * time.Second
	}
	redis := r.peer("Redis")
	redis.Name, redis.Flags = "Redis, activedefrag", []string{"--activedefrag", "yes", "--active-defrag-ignore-bytes", "10mb"}

	r.compareAtOnce("mixed load", once, r.kvorumAnd(redis), func(s *side) metrics {
		srv, d := r.start(s.Program), &steady.Deployment{}
		r.check(d.Discover(r.ctx, srv.Addr))
		load, err := steady.Start(r.ctx, d, steady.Options{Period: period, Rankings: rankings, Seed: seed})
		r.check(err)
		r.pause(agingPeriods * period)

		cpuBefore, requestsBefore, rss := r.cpu(srv), load.Requests(), 0.0
		for range samplesPerPeriod {
			r.pause(period / samplesPerPeriod)
			rss += r.resident(srv) / samplesPerPeriod
		}
		r.check(load.Stop())
		return metrics{cost("RSS", rss/1e6, "MB"), cpuPerRequest(r.cpuAfterLoad(srv)-cpuBefore, float64(load.Requests()-requestsBefore))}
	})
}
