//go:build linux

package main

import (
	"math/rand/v2"
	"time"

	"kvorum/bench/proc"
	"kvorum/bench/steady"
)

// steadyLoad ages each server with the load of make soak, and then measures one period of its drift.
func steadyLoad(r *run) {
	ageUnderLoad(r, "mixed load", 1)
	ageUnderLoad(r, "ten times the cache", 10)
}

func ageUnderLoad(r *run, name string, scale int) {
	const agingPeriods, samplesPerPeriod, rankings = 2, 60, 1
	period, seed := time.Minute, rand.Uint64()
	if r.quick {
		period = 2 * time.Second
	}
	redis := r.peer("Redis")
	redis.Name, redis.Flags = "Redis, activedefrag", []string{"--activedefrag", "yes", "--active-defrag-ignore-bytes", "10mb"}

	r.compareAtOnce(name, once, r.kvorumAnd(redis), func(s *side) metrics {
		srv, d := r.start(s.Program), &steady.Deployment{}
		r.check(d.Discover(r.ctx, srv.Addr))
		load, err := steady.Start(r.ctx, d, steady.Options{Period: period, Rankings: rankings, Scale: scale, Seed: seed})
		r.check(err)
		r.pause(agingPeriods * period)

		cpuBefore, requestsBefore := r.cpu(srv), load.Requests()
		var rss, anonymous float64
		for range samplesPerPeriod {
			r.pause(period / samplesPerPeriod)
			rss += r.resident(srv) / samplesPerPeriod
			size, err := proc.Anonymous(srv.Pid())
			r.check(err)
			anonymous += float64(size) / samplesPerPeriod
		}
		r.check(load.Stop())
		cpu := cpuPerRequest(r.cpuAfterLoad(srv)-cpuBefore, float64(load.Requests()-requestsBefore))
		return metrics{cost("RSS", rss/1e6, "MB"), cost("anonymous memory", anonymous/1e6, "MB"), cpu}
	})
}
