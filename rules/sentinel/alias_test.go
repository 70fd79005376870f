package sentinel

import (
	"strings"
	"testing"
)

func (s *servers) findings() (text string) {
	for _, f := range s.m.InfoLines(s.now, 0, 0) {
		if strings.HasPrefix(f.Name, "sentinel_finding") {
			text += f.Value
		}
	}
	return text
}

func TestAliasOfTheMasterIsNeitherDemotedNorPromoted(t *testing.T) {
	master := puppetMaster("a", ourData, "10.0.0.2")
	s := watchPair(t, master, master)
	s.run(30_000)
	if err := s.m.Failover(s.now, "m1"); err != errNoGoodSlave {
		t.Errorf("SENTINEL FAILOVER: %v", err)
	}
	master.runID = "restarted" // the alias is asked for INFO more often
	s.run(30_000)
	if master.was("SLAVEOF 10.") || s.findings() != "kind=alias,at=10.0.0.2:6379" {
		t.Errorf("%s\n%s", s.findings(), s.log())
	}
}

func TestAliasOfThePromotedReplicaIsNotReconfigured(t *testing.T) {
	replica := puppetReplica("b", ourData)
	s := watchPair(t, puppetMaster("a", ourData, "10.0.0.3"), replica)
	s.up["10.0.0.3"] = replica
	s.failOverTo(t, replica)
	s.run(30_000)
	if replica.was("SLAVEOF 10.") || !strings.Contains(s.log(), "+switch-master") {
		t.Error(s.log())
	}
}

// failOverTo ends the master, and runs until the Sentinel has seen the promotion of a replica.
func (s *servers) failOverTo(t *testing.T, replica *puppetServer) {
	t.Helper()
	s.run(3000)
	s.end("10.0.0.1")
	s.run(7000)
	if !replica.was("SLAVEOF NO ONE") {
		t.Fatal(s.log())
	}
	replica.replicas = []string{}
	s.run(1500)
}

func TestLoopbackAddressStaysOnItsHost(t *testing.T) {
	for _, test := range []struct {
		name, host, says string
		want             string // the master that the replica is given; "": none
	}{
		{"a remote replica of this host", "10.0.0.2", "master_host:10.0.0.9;", ""},
		{"a remote replica behind NAT", "10.0.0.2", "master_host:192.0.2.1;" + linkDown, ""},
		{"a remote replica of itself", "10.0.0.2", "master_host:127.0.0.1;" + linkDown, "10.0.0.9"},
		{"a remote master", "10.0.0.2", "role:master;", "10.0.0.9"},
		{"this host", "10.0.0.9", "role:master;", "127.0.0.1"},
		{"a secondary address of this host", "10.0.0.8", "role:master;", "127.0.0.1"},
		{"this host outside of its NAT", "192.0.2.1", "master_host:127.0.0.1;", ""},
	} {
		replica := puppetReplica("b", ourData+test.says)
		s := watchServers(t, map[string]*puppetServer{"127.0.0.1": puppetMaster("a", ourData, test.host), test.host: replica},
			"sentinel monitor m2 127.0.0.1 6379 1")
		s.from = "10.0.0.9"
		s.m.CheckHosts(func(ip string) bool { return ip == "10.0.0.8" })
		s.run(30_000)
		for _, host := range []string{"127.0.0.1", s.from} {
			if ordered := replica.was("SLAVEOF " + host); ordered != (host == test.want) {
				t.Errorf("%s is told to replicate %s: %v", test.name, host, ordered)
			}
		}
		if strings.Contains(s.findings(), "loopback") != strings.Contains(test.name, "remote") {
			t.Errorf("%s: the findings are %q", test.name, s.findings())
		}
	}
}

func TestRemoteReplicaFollowsAPromotionOnThisHost(t *testing.T) {
	for _, want := range []string{"127.0.0.1", "10.0.0.9"} { // the second one is an alias
		local, remote := puppetReplica("b", ourData), puppetReplica("c", ourData)
		s := watchPair(t, puppetMaster("a", ourData, "127.0.0.1", want), remote)
		s.from, s.up["127.0.0.1"], s.up[want] = "10.0.0.9", local, local
		s.failOverTo(t, local)
		remote.says += infoLines("master_host:10.0.0.9;")
		s.run(2000)
		if !remote.was("SLAVEOF 10.0.0.9") || !strings.Contains(s.log(), "+switch-master m1 10.0.0.1 6379 "+want) {
			t.Error(s.log())
		}
	}
}
