//go:build linux

package main

import (
	"fmt"
	"strconv"

	"kvorum/programs/loadgen/drive"
)

const (
	ringMasters      = 10 // all masters are killed, one after the other
	quickRingMasters = 3
	ringTimeout      = 2000 // cluster-node-timeout, ms
)

func ringScenario() *scenario {
	musts := []must{{kind: ratioAtMost, bound: 0.7}}
	return &scenario{
		name: "ring",
		doc: fmt.Sprintf("a cluster of %d masters with a replica each (quick: %d), cluster-node-timeout %d; the masters are killed, one after the other, at random moments",
			ringMasters, quickRingMasters, ringTimeout),
		secs: 75, defaultsOnly: true,
		rows: []row{
			{"median", "time until the slots of a killed master take a write, median", "s", musts},
			{"p95", "the same, p95", "s", musts},
			{"elections", "most elections for one master", "", []must{{kind: oursAtMost, bound: 1}}},
		},
		run: (*run).breakRing,
	}
}

// breakRing kills all masters of a cluster, one after the other.
func (r *run) breakRing() error {
	options := append([]string{"--cluster-node-timeout", strconv.Itoa(ringTimeout)}, replFlags...)
	if err := r.startRing(r.opt.pick(ringMasters, quickRingMasters), options...); err != nil {
		return err
	}
	if err := r.ring.AddReplicas(r.ctx, r.side, options...); err != nil {
		return err
	}
	times, most, err := r.ring.ReplaceAll(r.ctx, failoverLimit)
	if err != nil {
		return err
	}
	r.set("median", drive.Median(times))
	r.set("p95", times[(95*len(times)+99)/100-1])
	r.set("elections", float64(most))
	return nil
}
