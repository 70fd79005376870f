package sentinel

import (
	"slices"
	"strings"
	"testing"

	"kvorum/rules/machine"
)

// Which servers get an order to change their role, when, and in which form.

func TestAliasIsPromotedOnlyIfTheMasterHasMovedThere(t *testing.T) {
	master := puppetMaster("a", ourData, "10.0.0.2")
	s := watchPair(t, master, master)
	s.run(30_000)
	if why := s.m.watch("m1").replicas[0].exclusion(); !strings.Contains(why, "the master itself answers") {
		t.Errorf("the alias is excluded because %q", why)
	}
	if strings.Contains(s.log(), "+convert-to-slave") {
		t.Errorf("the alias is taken for a rival\n%s", s.log())
	}

	s.end("10.0.0.1")
	s.run(s.m.watch("m1").FailoverTimeout + 30_000) // a server that has never replicated is promoted only then
	if !strings.Contains(s.log(), "+switch-master m1 10.0.0.1 6379 10.0.0.2") {
		t.Errorf("the master is not followed to its other address\n%s", s.log())
	}
}

// The old master's address leads to the promoted server, as a virtual IP does that moves with the role.
func TestNoServerIsToldToReplicateItself(t *testing.T) {
	server := puppetMaster("a", ourData, "10.0.0.2")
	s := watchPair(t, server, server)
	s.run(3000)
	w := s.m.watch("m1")
	w.retire(w.replicas[0])
	s.run(tickMs)
	if server.was("SLAVEOF 10.") {
		t.Error(server.got)
	}
}

// Until it has found its master, a restarted member of a group names its own port on loopback.
func TestPlaceholderOfARestartedMemberIsNoReplica(t *testing.T) {
	for host, want := range map[string]string{"127.0.0.1": "", "10.0.0.2": "10.0.0.2"} {
		member := puppetReplica("a", ourData+ourGroup+linkDown+"master_host:"+host+";")
		s := watchServers(t, map[string]*puppetServer{"10.0.0.1": member})
		s.run(1000)
		if have := s.replicas(); have != want {
			t.Errorf("the server follows %s, and the replicas are %q", host, have)
		}
	}
}

func TestDiscardedPromotionIsRepeatedWithoutTheRefusedCommand(t *testing.T) {
	replica := puppetReplica("b", ourData)
	s := watchPair(t, puppetMaster("a", ourData), replica)
	s.run(3000)
	replica.denies = []string{configRewrite, "EXEC"} // a refused command makes the EXEC of a real server fail
	s.end("10.0.0.1")
	for end := s.now + 7000; s.now < end; s.now += tickMs { // not run, which would never return from orders that fail again and again
		s.m.Tick(s.now, machine.Nothing{})
		s.carryOut()
	}

	first := slices.Index(replica.got, "SLAVEOF NO ONE")
	if first < 0 {
		t.Fatal(s.log())
	}
	var orders []string
	for _, request := range replica.got[first:] {
		if word, _, _ := strings.Cut(request, " "); word == "SLAVEOF" || word == "CONFIG" || word == "EXEC" {
			orders = append(orders, word)
		}
	}
	if have := strings.Join(orders, " "); !strings.HasPrefix(have, "SLAVEOF CONFIG EXEC SLAVEOF EXEC CONFIG") {
		t.Errorf("the replica has got %s", have)
	}
}

func TestRevokedPermissionIsNoticedOnAnOpenConnection(t *testing.T) {
	replica := puppetReplica("b", ourData)
	s := watchPair(t, puppetMaster("a", ourData), replica)
	s.run(3000)
	replica.denies = []string{"SLAVEOF"}
	replica.says += infoLines("acl_permission_changes:1;")
	s.run(s.m.timing.InfoPeriod + 1000)
	if have := s.findings(); have != "kind=refused,at=10.0.0.2:6379,command=SLAVEOF" {
		t.Errorf("the findings are %q", have)
	}
}

// The demotion of a returned master waits for hello messages, and it accepts writes until then.
func TestHelloMessagesSpeedUpWhenTheMasterOfAPairReturns(t *testing.T) {
	for fast, shortInterval := range map[string]bool{"yes": true, "no": false} {
		peer := &puppetServer{runID: firstPeer, votes: "*", got: []string{}}
		s := watchPair(t, puppetMaster("a", ourData), puppetReplica("b", ourData),
			"sentinel fast-failover m1 "+fast, "sentinel known-sentinel m1 10.0.0.8 26379 "+firstPeer)
		s.up["10.0.0.8"] = peer
		s.run(10_000)
		s.replace("10.0.0.2", puppetMaster("restarted", ourData))
		peer.got = []string{}
		s.run(s.m.timing.PublishPeriod)
		hellos := slices.DeleteFunc(peer.got, func(request string) bool { return !strings.HasPrefix(request, "PUBLISH") })
		if (len(hellos) > 2) != shortInterval {
			t.Errorf("fast-failover %s: %d hello messages in one period", fast, len(hellos))
		}
	}
}
