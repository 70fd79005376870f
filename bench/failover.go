//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
)

const (
	faults        = 5 // rounds of a failover
	downAfter     = time.Second
	failoverLimit = time.Minute
)

func failovers(r *run) {
	r.scope(func() { r.compareFailover("Sentinel, killed master", r.withDefaultPeers(), syscall.SIGKILL) })
	r.scope(func() { r.compareFailover("Sentinel, unresponsive master", r.withDefaultPeers(), syscall.SIGSTOP) })

	sides := r.prepare(r.withDefaultPeers(), func(s *side) {
		s.Flags = []string{"--cluster-node-timeout", "2000"}
		r.startCluster(s, max(3, r.repeats(faults)))
		r.check(s.ring.AddReplicas(r.ctx, s.Program))
	})
	r.compareAtOnce("cluster, killed master", faults, sides, func(s *side) figures {
		r.pause(rand.N(time.Second))
		took, err := s.ring.ReplaceNext(r.ctx, failoverLimit)
		r.check(err)
		return figures{cost("until its slots accept a write", took.Seconds(), "s")}
	})
}

// monitored is a Sentinel deployment with a group of servers for each round.
type monitored struct {
	groups    [][]*launch.Server
	sentinels []string
	failed    int // number of groups that have been used
}

func (r *run) startMonitored(p launch.Program) *monitored {
	const sentinels, quorum, replicas = 3, 2, 2
	m := &monitored{groups: make([][]*launch.Server, r.repeats(faults))}
	r.parallel(len(m.groups), func(i int) { m.groups[i] = r.startGroup(p) })
	for range sentinels {
		m.sentinels = append(m.sentinels, r.own(launch.StartSentinel(r.ctx, p, m.groups, quorum, int(downAfter.Milliseconds()))).Addr)
	}
	for i := range m.groups {
		for _, addr := range m.sentinels {
			r.check(load.AwaitWatched(addr, fmt.Sprint("m", i), replicas, sentinels, failoverLimit))
		}
	}
	return m
}

// compareFailover sends a signal to masters at random moments, and measures how soon Sentinels replace them.
func (r *run) compareFailover(title string, sides []*side, fault syscall.Signal) {
	deployments := make([]*monitored, len(sides))
	r.parallel(len(sides), func(i int) { deployments[i] = r.startMonitored(sides[i].Program) })
	r.compareAtOnce(title, faults, sides, func(s *side) figures {
		m := deployments[slices.Index(sides, s)]
		group, follower := m.groups[m.failed], load.Follower(m.sentinels, fmt.Sprint("m", m.failed))
		defer follower.Close()
		m.failed++
		write := func() error { return follower.Set(r.ctx, "k", "v", 0).Err() }
		r.check(write())
		r.pause(rand.N(time.Second))
		began := time.Now()
		r.check(group[0].Signal(fault))
		var resumed time.Duration
		done := r.spawn(func() {
			for write() != nil || time.Since(began) < downAfter/10 { // the old master may answer for a moment
				r.pause(time.Millisecond)
			}
			resumed = time.Since(began)
		})
		took, err := load.FirstWritable([]string{group[1].Addr, group[2].Addr}, "k", began, failoverLimit)
		r.check(err)
		r.join(done)
		return figures{cost("until the new master accepts a write", took.Seconds(), "s"), cost("until a go-redis client writes again", resumed.Seconds(), "s")}
	})
}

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
	r.compareAtOnce("one Sentinel that monitors 250 simulated masters with 2 replicas each", longRuns, sides, func(s *side) figures {
		return figures{r.cpuShare(s.srv, infoPeriod), cost("RSS", r.resident(s.srv)/1e6, "MB")}
	})
}
