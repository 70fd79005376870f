package sentinel

import (
	"strings"
	"testing"
)

func TestLaggingReplicaIsPromotedOnlyBehindAFence(t *testing.T) {
	for _, test := range []struct {
		denies      []string
		fence, lift string
	}{
		{nil, "CLIENT PAUSE", "CLIENT UNPAUSE"},
		{[]string{"FAILOVER", "CLIENT PAUSE"}, "SLAVEOF 0.0.0.0 0", "SLAVEOF NO ONE"},
	} {
		for _, catchesUp := range []bool{true, false} {
			master, replica := puppetMaster("a", ourData+"master_repl_offset:200;"), puppetReplica("b", ourData)
			master.denies = test.denies
			s := watchPair(t, master, replica)
			s.run(5000)
			master.got = []string{}
			if err := s.m.Failover(s.now, "m1"); err != nil {
				t.Fatal(err)
			}
			s.run(7000)
			if !master.was(test.fence) || replica.was("SLAVEOF NO ONE") {
				t.Fatalf("%s: the replica is not awaited\n%s", test.fence, s.log())
			}
			if catchesUp {
				replica.says = master.says
			}
			s.run(4000)
			aborted := master.was(test.lift) && strings.Contains(s.log(), abortBehind)
			if replica.was("SLAVEOF NO ONE") != catchesUp || aborted == catchesUp {
				t.Errorf("%s, the replica catches up: %v\n%s", test.fence, catchesUp, s.log())
			}
		}
	}
}

func TestFailoverIsAbortedIfTheMasterRefusesEachFence(t *testing.T) {
	master, replica := puppetMaster("a", ourData), puppetReplica("b", ourData)
	master.denies = []string{"FAILOVER", "CLIENT PAUSE", "SLAVEOF"}
	s := watchPair(t, master, replica)
	s.run(5000)
	if err := s.m.Failover(s.now, "m1"); err != nil {
		t.Fatal(err)
	}
	s.run(1000)
	if replica.was("SLAVEOF NO ONE") || !strings.Contains(s.log(), "#it refuses CLIENT PAUSE (NOPERM") {
		t.Error(s.log())
	}
}

// The other host is that of a pool migration, whose old servers must stay read-only.
func TestFenceOfADeadSentinelIsLifted(t *testing.T) {
	for host, want := range map[string]bool{parkingHost: true, "127.0.0.1": false} {
		master := puppetReplica("a", ourData+linkDown+"master_port:0;master_host:"+host+";")
		s := watchPair(t, master, puppetReplica("b", ourData))
		s.run(promotionMs)
		early := master.was("SLAVEOF NO ONE")
		s.run(3000)
		if early || master.was("SLAVEOF NO ONE") != want {
			t.Errorf("%s:\n%s", host, s.log())
		}
	}
}

func TestRecoveringMasterIsReplacedOnlyIfItIsSlowOrFails(t *testing.T) {
	const behind = ourData + "master_repl_offset:50;"
	const recovering = behind + "master_recovering:1;role:slave;master_host:10.0.0.2;master_port:6379;"
	for outcome, replaced := range map[string]bool{ourData: false, behind: true, recovering: true} {
		master, replica := puppetMaster("c", recovering), puppetReplica("b", ourData)
		s := watchPair(t, puppetMaster("a", ourData), replica)
		s.run(5000)
		s.replace("10.0.0.1", master)
		s.run(5000)
		if strings.Contains(s.log(), "+sdown") || master.was("PUBLISH") {
			t.Fatalf("the recovery is disturbed\n%s", s.log())
		}
		master.says = infoLines(outcome)
		s.run(2000)
		if master.was("CLIENT PAUSE") != replaced || replica.was("SLAVEOF NO ONE") != replaced {
			t.Errorf("%s\n%s", outcome, s.log())
		}
	}
}

// fencedMaster returns a Sentinel that has paused the master for SENTINEL FAILOVER, and waits for a replica that lags.
func fencedMaster(t *testing.T) (s *servers, master, replica *puppetServer) {
	t.Helper()
	master, replica = puppetMaster("a", ourData+"master_repl_offset:200;"), puppetReplica("b", ourData)
	master.denies = []string{"FAILOVER"}
	s = watchPair(t, master, replica)
	s.run(5000)
	if err := s.m.Failover(s.now, "m1"); err != nil {
		t.Fatal(err)
	}
	master.got = []string{}
	s.run(1000)
	if !master.was("CLIENT PAUSE") || replica.was("SLAVEOF NO ONE") {
		t.Fatalf("the replica is not awaited\n%s", s.log())
	}
	return s, master, replica
}

// A restart ends the pause, so the master may acknowledge writes again. One that stays down acknowledges none.
func TestFailuresDuringAFence(t *testing.T) {
	for _, test := range []struct {
		name     string
		fault    func(s *servers, replica *puppetServer)
		promoted bool
	}{
		{"the master stops", func(s *servers, _ *puppetServer) { s.end("10.0.0.1") }, true},
		{"the master restarts, and the replica catches up", func(s *servers, replica *puppetServer) {
			restarted := puppetMaster("c", ourData+"master_repl_offset:200;")
			s.replace("10.0.0.1", restarted)
			s.run(2000)
			replica.says = restarted.says
		}, false},
	} {
		s, _, replica := fencedMaster(t)
		test.fault(s, replica)
		s.run(catchUpMs)
		if replica.was("SLAVEOF NO ONE") != test.promoted || strings.Contains(s.log(), "-failover-abort-") == test.promoted {
			t.Errorf("%s:\n%s", test.name, s.log())
		}
	}
}

func TestRemovedMasterIsNotLeftFenced(t *testing.T) {
	s, master, replica := fencedMaster(t)
	if err := s.m.Remove(s.now, "m1"); err != nil {
		t.Fatal(err)
	}
	s.run(1000)
	if !master.was("CLIENT UNPAUSE") || replica.was("SLAVEOF NO ONE") {
		t.Errorf("the master has got %q, the replica %q", master.got, replica.got)
	}
}

// SENTINEL FAILOVER may promote an empty replica if the master is down, but this one had data when the operator asked. The master may
// come back, and would then drop the only copy.
func TestReplicaThatRestartsEmptyDuringAFailoverIsNotPromoted(t *testing.T) {
	s, _, _ := fencedMaster(t)
	s.end("10.0.0.1")
	s.run(5000)
	empty := puppetReplica("c", linkDown+"master_replid:new;master_repl_offset:0;slave_repl_offset:0;")
	s.replace("10.0.0.2", empty)
	s.run(catchUpMs)
	if empty.was("SLAVEOF NO ONE") {
		t.Fatalf("the empty replica is promoted\n%s", s.log())
	}

	if err := s.m.Failover(s.now, "m1"); err != nil {
		t.Fatal(err)
	}
	s.run(3000)
	if !empty.was("SLAVEOF NO ONE") {
		t.Errorf("a second SENTINEL FAILOVER does not promote the empty replica\n%s", s.log())
	}
}
