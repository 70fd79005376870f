package sentinel

import "testing"

// One replica is slow to follow the new master, and another has not had its turn.
func TestResetCompletesAFailoverAfterItsPromotion(t *testing.T) {
	promoted, last := puppetReplica("b", ourData), puppetReplica("d", ourData)
	s := watchPair(t, puppetMaster("a", ourData, "10.0.0.3", "10.0.0.4"), promoted)
	s.up["10.0.0.3"], s.up["10.0.0.4"] = puppetReplica("c", ourData), last
	s.failOverTo(t, promoted)
	s.m.Reset(s.now, "*")
	s.run(tickMs)
	host, _, _ := s.m.MasterAddress("m1")
	if host != "10.0.0.2" || s.replicas() != "10.0.0.3 10.0.0.4" || !last.was("SLAVEOF 10.0.0.2") {
		t.Errorf("the master is %s, and the replicas are %s\n%s", host, s.replicas(), s.log())
	}
}

func TestResetDuringASwapFindsTheNewMaster(t *testing.T) {
	master, replica := puppetMaster("a", ourData), puppetReplica("b", ourData)
	s := watchPair(t, master, replica)
	s.run(3000)
	if err := s.m.Failover(s.now, "m1"); err != nil {
		t.Fatal(err)
	}
	s.run(2 * tickMs)
	s.m.Reset(s.now, "*")
	master.says += infoLines("role:slave;master_host:10.0.0.2;master_port:6379;")
	replica.says += infoLines("role:master;master_replid:new;master_replid2:h;second_repl_offset:101;")
	s.run(3000)
	if host, _, _ := s.m.MasterAddress("m1"); host != "10.0.0.2" {
		t.Error(s.log())
	}
}
