package sentinel

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/base/serving"
)

const (
	ourPair    = ourData + ourGroup + "sync_replicas_needed:1;kvorum_version:0.4.0;"
	ourWitness = "sync_witness:id=w,ip=10.0.0.3,port=6379,state=online;"
)

// Without a witness, one replica could acknowledge no write.
func TestStalledMasterYieldsToItsOnlyReplicaOnlyWithAWitness(t *testing.T) {
	for group, yields := range map[string]bool{ourPair + ourWitness: true, ourPair: false} {
		master, replica := puppetMaster("a", group), puppetReplica("b", group)
		s := watchPair(t, master, replica)
		s.run(10_000)
		master.pingError = serving.StalledError
		for ms := 0; ms < 10_000; ms += tickMs {
			master.says = infoLines(fmt.Sprintf("%sserving_state:%s;serving_state_ms:%d;", group, serving.DiskStalled, ms))
			s.run(tickMs)
		}
		if replica.was("SLAVEOF NO ONE") != yields {
			t.Errorf("want a failover: %t\n%s", yields, s.log())
		}
	}
}

func TestCheckQuorumRepeatsWhyAMarkedReplicaCannotBeElected(t *testing.T) {
	replica := puppetReplica("b", ourPair+ourWitness)
	s := watchPair(t, puppetMaster("a", ourPair+ourWitness), replica)
	s.run(10_000)
	s.end("10.0.0.1")
	replica.says += infoLines("sync_failover_possible:0;sync_warning:the master has continued without this server;")
	s.run(10_000)
	if text, err := s.m.CheckQuorum("m1"); !strings.Contains(fmt.Sprint(text, err), "could not fail over: the master has continued without") {
		t.Errorf("CKQUORUM says %s %v", text, err)
	}
}
