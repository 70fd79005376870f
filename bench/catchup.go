//go:build linux

package main

import (
	"syscall"

	"kvorum/internal/child"
)

// catchUp stops a replica, sends its master pipelined writes, and measures how the replica works them off.
func catchUp(r *run) {
	const writes, depth = 1_000_000, 16
	for _, words := range [][]string{setRequest, request("HSET key:# field DATA"), request("INCR key:#")} {
		r.compare(words[0], longRuns, r.withDefaultPeers(), func(s *side) metrics {
			master, replica := r.start(s.Program), r.start(s.Program)
			r.do(master, "CONFIG", "SET", "client-output-buffer-limit", "replica 0 0 0")
			r.follow(replica, master)
			r.fill(master, words, usualKeys)
			awaitReplica := func() {
				end := r.info(master, "replication").Number("master_repl_offset")
				r.await(func() bool { return r.info(replica, "replication").Number("slave_repl_offset") >= end })
			}
			awaitReplica()

			r.check(child.Pause(replica.Pid()))
			masterCPU, replicaCPU := r.cpu(master), r.cpu(replica)
			writers := r.burst(master, words, depth, usualKeys)
			writers.Duration, writers.Total = 0, r.size(writes)
			count := float64(r.send(writers).Requests)
			seconds := timed(func() {
				r.check(replica.Signal(syscall.SIGCONT))
				awaitReplica()
			})
			masterCPU, replicaCPU = r.cpuAfterLoad(master)-masterCPU, r.cpuAfterLoad(replica)-replicaCPU
			r.require(r.info(master, "stats").Number("sync_full") == 1, "the replica of %s has needed another full resync", s.Name)
			return metrics{gain("catching up", count/seconds, "writes/s"), cost("CPU of the replica", 100*replicaCPU/masterCPU, "% of the master's")}
		})
	}
}
