//go:build linux

package main

import (
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/proc"
)

// The CPU time of servers.

const (
	// A server is idle if it uses less than idleShareMax of a core during idleWindow.
	idleWindow   = 10 * time.Millisecond
	idleShareMax = 0.03
	// idleWaitMax ends the wait for a server whose background work never ends, as active defragmentation need not.
	idleWaitMax = 5 * time.Second
)

// cpu returns the CPU seconds that some servers have used so far. A measurement of a load ends with cpuAfterLoad.
func (r *run) cpu(servers ...*launch.Server) (seconds float64) {
	for _, srv := range servers {
		used, err := proc.CPU(srv.Pid())
		r.check(err)
		seconds += used.Seconds()
	}
	return seconds
}

// cpuAfterLoad returns the CPU seconds that some servers have used when they have done the work that a load has left behind. Lazy free has
// a counter; rehashing, defragmentation and eviction show as CPU time. If a server has no such work, the wait adds nothing to its result.
func (r *run) cpuAfterLoad(servers ...*launch.Server) (seconds float64) {
	used := make([]float64, len(servers))
	r.parallel(len(servers), func(i int) {
		for began := time.Now(); ; {
			used[i] = r.cpu(servers[i])
			window := timed(func() { r.pause(idleWindow) })
			isIdle := r.cpu(servers[i])-used[i] < idleShareMax*window
			if (isIdle || time.Since(began) > idleWaitMax) && !r.hasValuesToFree(servers[i]) {
				return
			}
		}
	})
	for _, own := range used {
		seconds += own
	}
	return seconds
}

func (r *run) hasValuesToFree(srv *launch.Server) bool {
	return srv.InfoAddr != "" && r.info(&launch.Server{Addr: srv.InfoAddr}, "memory").Number("lazyfree_pending_objects") > 0
}

// cpuShare watches a server for some time.
func (r *run) cpuShare(srv *launch.Server, d time.Duration) metric {
	before := r.cpu(srv)
	seconds := timed(func() { r.pause(r.span(d)) })
	return cost("CPU", 100*(r.cpu(srv)-before)/seconds, "% of a core")
}
