//go:build linux

package main

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"kvorum/base/hist"
	"kvorum/base/slot"
	"kvorum/bench/launch"
	"kvorum/bench/load"
)

// Moving keys between nodes.

const movedSize = 100 // bytes of a value

// clustersForRounds starts a cluster for each side and round, all at once because new clusters mostly wait. next gives a side its
// next one, which ends with the round.
func (r *run) clustersForRounds(sides []*side, nodes int, grown bool) (next func(*side)) {
	fresh := map[*side][]*side{}
	var all []*side
	for _, s := range sides {
		for range r.repeats(longRuns) {
			fresh[s] = append(fresh[s], &side{Program: s.Program})
		}
		all = append(all, fresh[s]...)
	}
	r.prepare(all, func(s *side) {
		r.startCluster(s, nodes)
		if grown {
			r.check(s.cluster.Grow(r.ctx, s.Program))
		}
	})
	return func(s *side) {
		cluster := fresh[s][0].cluster
		s.cluster, s.srv, fresh[s] = cluster, cluster.Nodes[0], fresh[s][1:]
		r.cleanup(func() { warn(cluster.Stop()) })
	}
}

// fillSlots stores keys in a range of slots, and returns them.
func (r *run) fillSlots(node *launch.Server, first, behind, count int) []string {
	keys, err := node.Fill(first, behind, r.size(count), strings.Repeat("v", movedSize))
	r.check(err)
	return keys
}

func (r *run) redisCLI() string {
	return filepath.Join(filepath.Dir(r.peer("Redis").Binary), "redis-cli")
}

func slotMigration(r *run) {
	for _, c := range []struct {
		title       string
		slots, keys int
		move        func(cluster *launch.Cluster, slots int)
	}{
		{"atomic migration of 4096 slots with 500 000 keys", 4096, 500_000, r.migrateAtomically},
		{"`redis-cli --cluster reshard` of 64 slots with 32 000 keys", 64, 32_000, r.reshard},
	} {
		sides := r.withDefaultPeers()
		next := r.clustersForRounds(sides, 2, false)
		r.compare(c.title, longRuns, sides, func(s *side) metrics {
			next(s)
			keys := r.fillSlots(s.srv, 0, c.slots, c.keys)
			var seconds float64
			seen := r.whileUsed(s.cluster, keys, func() { seconds = timed(func() { c.move(s.cluster, c.slots) }) })
			r.requireKeys(len(keys), s.cluster.Nodes[1])
			return metrics{gain("", float64(len(keys))/seconds, "keys/s"), percentile("p99 of clients", seen, 99)}
		})
	}
}

// migrateAtomically moves the first slots to the second node, with the commands of kvorum and Valkey or with those of Redis.
func (r *run) migrateAtomically(cluster *launch.Cluster, slots int) {
	node, status, done := cluster.Nodes[0], request("CLUSTER GETSLOTMIGRATIONS"), "success"
	if _, err := node.Do(status...); err == nil {
		r.do(node, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", fmt.Sprint(slots-1), "NODE", cluster.IDs[1])
	} else {
		node, status, done = cluster.Nodes[1], request("CLUSTER MIGRATION STATUS ALL"), "completed"
		r.do(node, "CLUSTER", "MIGRATION", "IMPORT", "0", fmt.Sprint(slots-1))
	}
	r.await(func() bool {
		text := r.do(node, status...)
		r.require(!strings.Contains(text, "failed"), "the migration has failed: %s", text)
		return strings.Contains(text, done)
	})
}

func (r *run) reshard(cluster *launch.Cluster, slots int) {
	r.output(r.command("redis-cli", "--cluster", "reshard", cluster.Nodes[0].Addr, "--cluster-from", cluster.IDs[0], "--cluster-to", cluster.IDs[1],
		"--cluster-slots", fmt.Sprint(slots), "--cluster-yes"))
}

// whileUsed returns the latencies of clients that read and write keys of two nodes at a fixed rate during work.
func (r *run) whileUsed(cluster *launch.Cluster, keys []string, work func()) *hist.Fine {
	const users, interval = 8, 2 * time.Millisecond
	var seen [users]hist.Fine
	var owners [slot.Count]atomic.Int32
	value, done := strings.Repeat("w", movedSize), r.spawn(work)
	r.parallel(users, func(i int) {
		conns := [2]*load.Client{r.dial(cluster.Nodes[0]), r.dial(cluster.Nodes[1])}
		end := time.Now().Add(time.Hour)
		for nextAt := time.Now(); nextAt.Before(end); nextAt = nextAt.Add(interval) {
			r.pause(time.Until(nextAt))
			words := []string{"GET", keys[rand.IntN(len(keys))]}
			if rand.IntN(2) == 0 {
				words = []string{"SET", words[1], value}
			}
			r.followRedirects(conns, &owners[slot.Of([]byte(words[1]))], words)
			seen[i].Record(int64(time.Since(nextAt)))
			if load.IsClosed(done) && time.Now().Before(end) {
				end = time.Now() // requests that a stall has held back still count
			}
		}
	})
	for i := 1; i < users; i++ {
		seen[0].Merge(&seen[i])
	}
	return &seen[0]
}

// followRedirects sends a request to the one of two nodes that serves it. owner is the index of the last known one.
func (r *run) followRedirects(conns [2]*load.Client, owner *atomic.Int32, words []string) {
	for at := owner.Load(); ; {
		reply, err := conns[at].Conn.Do(words...)
		r.check(err)
		if !reply.IsError() {
			return
		}
		switch code, _, _ := strings.Cut(string(reply.Str), " "); code {
		case "MOVED":
			at = 1 - at
			owner.Store(at)
		case "ASK":
			at = 1 - at
			r.check(conns[at].Pipeline([]string{"ASKING"}))
		default:
			r.require(code == "TRYAGAIN", "%s: %s", words[0], reply.Str)
		}
	}
}

// clusterManager compares kvorum cluster on kvorum nodes with redis-cli --cluster on Redis nodes.
func clusterManager(r *run) {
	sides := r.kvorumAnd(r.peer("Redis"))
	manage := func(s *side, args ...string) float64 {
		program, first := s.Binary, "cluster"
		if s.IsRedis() {
			program, first = r.redisCLI(), "--cluster"
		}
		return timed(func() { r.output(r.command(program, append([]string{first}, args...)...)) })
	}
	next := r.clustersForRounds(sides, masters, false)
	r.compare("import of 500 000 keys (`redis-cli`: 25 000) that receive 10 000 writes/s", longRuns, sides, func(s *side) metrics {
		next(s)
		source, keys := r.start(s.Program), 500_000
		if s.IsRedis() {
			keys = 25_000
		}
		r.fill(source, setOf(movedSize), keys)
		var seconds float64
		r.during(func() {
			seconds = manage(s, "import", s.srv.Addr, "--cluster-from", source.Addr, "--cluster-copy", "--cluster-replace")
		}, &load.Load{Addr: source.Addr, Conns: 8, Rate: r.size(10_000), Request: setOf(movedSize), Keys: r.randomKeys(keys)})
		r.requireKeys(r.size(keys), s.cluster.Nodes...)
		return metrics{gain("", float64(r.size(keys))/seconds, "keys/s")}
	})
	next = r.clustersForRounds(sides, masters, true)
	r.compare("rebalance after a fourth master joins three with 600 000 keys", longRuns, sides, func(s *side) metrics {
		const keysEach = 200_000
		next(s)
		r.parallel(masters, func(i int) { r.fillSlots(s.cluster.Nodes[i], i*slot.Count/masters, (i+1)*slot.Count/masters, keysEach) })
		seconds := manage(s, "rebalance", s.srv.Addr, "--cluster-use-empty-masters")
		moved := r.number(s.cluster.Nodes[masters], "DBSIZE")
		r.require(moved > r.size(keysEach)/2, "the new master has only %d keys", moved)
		return metrics{gain("", float64(moved)/seconds, "keys/s")}
	})
}
