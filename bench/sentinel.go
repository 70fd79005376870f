//go:build linux

package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"kvorum/bench/launch"
)

func busySentinel(r *run) {
	const infoPeriod = 10 * time.Second
	sides := r.withDefaultPeers()
	for _, s := range sides { // one at a time: a Sentinel that opens all its connections needs a whole CPU
		f := &fleet{masters: r.size(250), replicas: 2, infoSize: 5000}
		server, err := f.start()
		r.check(err)
		r.cleanup(func() { server.Shutdown(context.Background()) })
		var conf strings.Builder
		for i := range f.masters {
			fmt.Fprintf(&conf, "sentinel monitor m%d %s %d 1\n", i, f.host(i, 0), f.port)
		}
		s.srv = r.own(launch.StartSentinelWith(r.ctx, s.Program, conf.String()))
		for strings.Count(r.do(s.srv, "INFO", "sentinel"), ",slaves=2,") < f.masters {
			r.pause(500 * time.Millisecond)
		}
	}
	r.pause(r.span(3 * time.Second))
	r.compareAtOnce("one Sentinel that monitors 250 simulated masters with 2 replicas each", longRuns, sides, func(s *side) metrics {
		return metrics{r.cpuShare(s.srv, infoPeriod), cost("RSS", r.resident(s.srv)/1e6, "MB")}
	})
}
