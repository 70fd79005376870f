package metrics

import "testing"

// startWitnessed returns a master, its replica and their witness when the group could fail over.
func startWitnessed(t *testing.T) []*program {
	port, witnessPort := freePort(t), freePort(t)
	args := []string{"--min-sync-replicas", "1", "--min-sync-witness", "127.0.0.1:" + witnessPort, "--appendonly", "yes", "--repl-diskless-sync-delay", "0"}
	witness := startServer(t, witnessPort, "--witness", "yes")
	pair := []*program{startServer(t, port, args...), startServer(t, freePort(t), append(args, "--replicaof", "127.0.0.1", port)...)}
	for _, member := range pair {
		for _, line := range []string{"sync_witness_online:1", "sync_promise:holds", "sync_failover_possible:1"} {
			member.await(t, "INFO replication", line)
		}
	}
	return append(pair, witness)
}

func TestMetricsTellOfALoneMasterAndAMissingWitness(t *testing.T) {
	t.Parallel()
	group := startWitnessed(t)
	master, replica, witness := group[0], group[1], group[2]
	witness.page(t).want(t, "redis_up", 1)
	if err := replica.Kill(); err != nil {
		t.Fatal(err)
	}
	master.await(t, "INFO replication", "sync_alone:1")
	master.page(t).want(t, "kvorum_sync_alone", 1)
	if err := witness.Kill(); err != nil {
		t.Fatal(err)
	}
	master.await(t, "INFO replication", "sync_witness_online:0")
	master.page(t).want(t, "kvorum_sync_witness_online", 0)
}
