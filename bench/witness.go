//go:build linux

package main

import (
	"slices"

	"kvorum/bench/launch"
)

// witnessed compares two data members and a witness with three data members. All have an AOF, without which no master continues alone.
func witnessed(r *run) {
	flags := func() []string {
		return []string{"--min-sync-replicas", "1", "--appendonly", "yes", "--dir", r.tempDir("")}
	}
	pair, three := &side{Program: r.kvorum("kvorum"), role: subject}, &side{Program: r.kvorum("three data members")}
	follower := func(s *side, more ...string) *launch.Server {
		return r.start(s.Program, slices.Concat(flags(), more, []string{"--replicaof", "127.0.0.1", s.srv.Port})...)
	}

	witness := r.start(pair.Program, "--witness", "yes", "--io-threads", "1")
	named := []string{"--min-sync-witness", "127.0.0.1:" + witness.Port}
	pair.srv, three.srv = r.start(pair.Program, append(flags(), named...)...), r.start(three.Program, flags()...)
	replica := follower(pair, named...)
	follower(three)
	follower(three)
	r.await(func() bool {
		ofPair, ofThree := r.info(pair.srv, "replication"), r.info(three.srv, "replication")
		complete := ofPair["sync_witness_online"] == "1" && ofThree["sync_members"] == "3"
		return complete && ofPair["sync_failover_possible"] == "1" && ofThree["sync_failover_possible"] == "1"
	})

	sides := r.prepare([]*side{pair, three}, func(s *side) { r.fill(s.srv, setRequest, usualKeys) })
	r.compareRate("SET", sides, setRequest, 16, usualKeys)
	r.compareRate("SET", sides, setRequest, 1, usualKeys)

	_, _ = replica.Do("SHUTDOWN", "NOSAVE") // a success has no reply
	r.await(func() bool { return r.info(pair.srv, "replication")["sync_alone"] == "1" })
	r.compareRate("SET at a lone master", sides, setRequest, 16, usualKeys)
	r.compareRate("SET at a lone master", sides, setRequest, 1, usualKeys)
	r.compare("The witness", once, sides[:1], func(*side) metrics { return metrics{cost("peak RSS", r.peakMB(witness.Process), "MB")} })
}
