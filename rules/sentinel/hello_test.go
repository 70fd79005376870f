package sentinel

import (
	"slices"
	"strings"
	"testing"
)

// As in Redis, the run ID identifies a Sentinel. A second entry would raise the majority, and an old address would cost its vote.
func TestSentinelWithANewAddressKeepsItsOneVote(t *testing.T) {
	own, id := strings.Repeat("0", runIDSize), strings.Repeat("1", runIDSize)
	replica := puppetReplica("b", ourData)
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": puppetMaster("a", ourData, "10.0.0.2"), "10.0.0.2": replica},
		"sentinel known-sentinel m1 10.0.1.1 26379 "+id, "sentinel monitor m2 10.0.0.5 6379 2", "sentinel known-sentinel m2 10.0.1.1 26379 "+id)
	s.run(5000)

	s.up["10.0.1.2"] = &puppetServer{runID: id, votes: own}
	version := s.m.version
	s.m.hello("10.0.1.2,26379,"+id+",0,m1,10.0.0.1,6379,0", false)
	for _, w := range s.m.watches {
		if len(w.peers) != 1 || w.peers[0].Addr.Host != "10.0.1.2" || s.m.version == version {
			t.Errorf("%s has %d other Sentinels, the first at %v; the state is to be saved: %t", w.Name, len(w.peers), w.peers[0].Addr, s.m.version != version)
		}
	}

	s.end("10.0.0.1")
	s.run(10_000)
	if !slices.Contains(replica.got, "SLAVEOF NO ONE") {
		t.Errorf("no failover with the vote of the moved Sentinel\n%s", s.log())
	}
}
