package sentinel

import (
	"strings"
	"testing"
)

func (p *puppetServer) dismissals() int {
	return strings.Count(strings.Join(p.got, "\n"), "CLIENT KILL TYPE normal")
}

func TestClientsOfLoadingMasterAreDismissedOnce(t *testing.T) {
	const member = ourData + ourGroup + "kvorum_version:0.3.0;"
	for _, restartsFirst := range []bool{true, false} {
		replica, loader := puppetReplica("b", member), puppetReplica("c", member+"loading:1;sync_rejoining:1;")
		s := watchPair(t, puppetMaster("a", member), replica)
		s.run(5000)
		s.end("10.0.0.1")
		if restartsFirst {
			s.up["10.0.0.1"] = loader
		}
		s.run(7000)
		if !replica.was("SLAVEOF NO ONE") || loader.dismissals() != 0 {
			t.Fatalf("before the promotion: %d dismissals\n%s", loader.dismissals(), s.log())
		}

		replica.replicas = []string{}
		s.run(1000)
		s.up["10.0.0.1"] = loader
		for _, ms := range []int64{1100, 30_000} {
			s.run(ms)
			if loader.dismissals() != 1 {
				t.Errorf("restarts first: %t: %d dismissals\n%s", restartsFirst, loader.dismissals(), s.log())
			}
		}
	}
}

func TestSentinelThatMissedFailoverDismissesClients(t *testing.T) {
	for knownEpoch, want := range []int{1, 0} {
		old := puppetMaster("a", ourData)
		s := watchPair(t, old, puppetReplica("b", ourData))
		s.run(5000)
		old.replicas, s.m.epoch = nil, uint64(knownEpoch)
		old.says += infoLines("master_host:10.0.0.2;")
		s.run(1500)
		s.m.Hello(s.now, "10.0.0.9,26379,"+firstPeer+",1,m1,10.0.0.2,6379,1")
		s.run(1000)
		if old.dismissals() != want {
			t.Errorf("with epoch %d: %d dismissals\n%s", knownEpoch, old.dismissals(), s.log())
		}
	}
}
