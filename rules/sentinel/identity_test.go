package sentinel

import (
	"slices"
	"strings"
	"testing"
)

// Fields of INFO, separated by ";".
const (
	ourData     = "dataset_id:ours;dataset_established:1;db0:keys=5;master_replid:h;master_repl_offset:100;slave_repl_offset:100;"
	foreignData = "dataset_id:other;dataset_established:1;db0:keys=9;master_replid:x;master_repl_offset:900;"
	ourGroup    = "sync_promise:holds;sync_members:3;sync_group:ours;"
	linkDown    = "master_link_status:down;"
	neverLinked = linkDown + "master_link_down_since_seconds:-1;"
)

func infoLines(fields string) string { return strings.ReplaceAll(fields, ";", "\r\n") }

func puppetReplica(runID, fields string) *puppetServer {
	return &puppetServer{runID: runID, says: infoLines(fields), got: []string{}}
}

func puppetMaster(runID, fields string, replicas ...string) *puppetServer {
	p := puppetReplica(runID, fields)
	p.replicas = append([]string{}, replicas...)
	return p
}

// watchPair starts a lone Sentinel that knows a master at 10.0.0.1 and a replica at 10.0.0.2.
func watchPair(t *testing.T, master, replica *puppetServer, lines ...string) *servers {
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": master, "10.0.0.2": replica}, append(lines, "sentinel known-replica m1 10.0.0.2 6379")...)
	s.m.watch("m1").Quorum = 1
	return s
}

func (s *servers) replace(host string, p *puppetServer) {
	s.end(host)
	s.up[host] = p
}

func (s *servers) log() string { return strings.Join(s.seen, "\n") }

func (p *puppetServer) was(order string) bool {
	return slices.ContainsFunc(p.got, func(request string) bool { return strings.HasPrefix(request, order) })
}

func TestOnlyUnrelatedServersAreLeftAlone(t *testing.T) {
	for _, test := range []struct {
		name, ours, newcomer string
		unrelated            bool
	}{
		{"another dataset", ourData, foreignData, true},
		{"a cluster node", ourData, "cluster_enabled:1;", true},
		{"another group", ourData + ourGroup, "db0:keys=1;" + ourGroup + "sync_group:other;", true},
		{"another dataset without keys", ourData, foreignData + "db0:keys=0;", false},
		{"a new server with a key", ourData, foreignData + "dataset_established:0;", false},
		{"another replication ID", ourData, ourData + "master_replid:x;", false},
		{"a related lineage", ourData, foreignData + "master_replid2:h;second_repl_offset:101;", false},
		{"Redis", ourData, "db0:keys=1;master_replid:x;", false},
		{"among Redis servers", "db0:keys=1;master_replid:h;", foreignData, false},
	} {
		for _, host := range []string{"10.0.0.1", "10.0.0.3"} {
			for _, watchedMs := range []int64{0, 5000} {
				replica, newcomer := puppetReplica("b", test.ours), puppetMaster("n", test.newcomer, "10.0.0.9")
				s := watchPair(t, puppetMaster("a", test.ours), replica, "sentinel known-replica m1 10.0.0.3 6379")
				s.run(watchedMs)
				s.replace(host, newcomer)
				s.run(1500)
				promoted := replica.was("SLAVEOF NO ONE")
				s.run(20_000)

				lines, _ := s.m.Explain(s.now, "m1")
				facts := []bool{strings.Contains(s.log(), "+unrelated"), strings.Contains(strings.Join(lines, " "), "is unrelated"), !newcomer.was("PUBLISH")}
				if host == "10.0.0.3" {
					facts = append(facts, !newcomer.was("SLAVEOF 10."))
				} else if test.unrelated {
					_, _, named := s.m.MasterAddress("m1")
					facts = append(facts, promoted, !named, !newcomer.was("CLIENT PAUSE"), !strings.Contains(s.replicas(), "10.0.0.9"))
				}
				if slices.Contains(facts, !test.unrelated) {
					t.Errorf("%s at %s after %d ms: %v\n%s", test.name, host, watchedMs, facts, s.log())
				}
			}
		}
	}
}

func TestSentinelThatMissedTheFailoverFromAnUnrelatedServerFollowsIt(t *testing.T) {
	stranger := puppetMaster("n", foreignData)
	s := watchPair(t, stranger, puppetMaster("b", ourData))
	s.run(1000)
	for range 20 {
		s.m.Hello(s.now, "10.0.0.8,26379,"+firstPeer+",1,m1,10.0.0.2,6379,1")
		s.run(1000)
	}
	host, _, named := s.m.MasterAddress("m1")
	leftAlone := strings.Contains(s.log(), "+unrelated slave 10.0.0.1") && !stranger.was("SLAVEOF 10.")
	if !named || host != "10.0.0.2" || !leftAlone {
		t.Errorf("the master is %q\n%s", host, s.log())
	}
}

func TestNewServerMakesNobodyUnrelated(t *testing.T) {
	s := watchPair(t, puppetMaster("a", ourData), puppetReplica("b", linkDown+"dataset_id:new;master_replid:n;"))
	s.run(5000)
	s.replace("10.0.0.1", puppetMaster("c", foreignData+"dataset_established:0;"))
	s.run(5000)
	s.replace("10.0.0.1", puppetMaster("d", foreignData+"master_replid:y;"))
	s.run(5000)
	if strings.Contains(s.log(), "+unrelated") {
		t.Error(s.log())
	}
}

func TestOfSwappedServersTheOneWithMoreDataIsMaster(t *testing.T) {
	for forkedAt, masterWins := range map[string]bool{"51": false, "121": true} {
		s := watchPair(t, puppetMaster("a", ourData), puppetReplica("b", ourData))
		s.run(5000)
		master := puppetMaster("c", ourData+"master_replid:new;master_repl_offset:500;master_replid2:h;second_repl_offset:"+forkedAt+";")
		replica := puppetReplica("d", ourData+linkDown)
		s.replace("10.0.0.1", replica)
		s.replace("10.0.0.2", master)
		s.run(7000)
		if master.was("SLAVEOF NO ONE") != masterWins || replica.was("SLAVEOF NO ONE") == masterWins {
			t.Errorf("forked at %s:\n%s", forkedAt, s.log())
		}
	}
}

func TestReplicaThatKeptRunningOutranksSwappedServers(t *testing.T) {
	for _, watchedMs := range []int64{3000, 13_000} {
		running := puppetReplica("e", ourData)
		s := watchPair(t, puppetMaster("a", ourData), puppetReplica("b", ourData), "sentinel known-replica m1 10.0.0.3 6379")
		s.up["10.0.0.3"] = running
		s.run(watchedMs)
		running.says += infoLines(linkDown + "master_repl_offset:200;slave_repl_offset:200;")
		restarted := puppetReplica("d", ourData+linkDown)
		s.replace("10.0.0.2", puppetMaster("c", ourData+"master_replid:new;master_repl_offset:50;master_replid2:h;second_repl_offset:51;"))
		s.end("10.0.0.1")
		s.run(1000)
		s.up["10.0.0.1"] = restarted
		s.run(8000)
		if restarted.was("SLAVEOF NO ONE") || !running.was("SLAVEOF NO ONE") {
			t.Errorf("after %d ms:\n%s", watchedMs, s.log())
		}
	}
}

// laterStreams are positions ahead of the snapshot of ourData, by the number of failovers since it. INFO names only one former ID.
var laterStreams = []string{
	"master_repl_offset:200;slave_repl_offset:200;",
	"master_repl_offset:200;slave_repl_offset:200;master_replid:i;master_replid2:h;second_repl_offset:151;",
	"master_repl_offset:200;slave_repl_offset:200;master_replid:j;master_replid2:i;second_repl_offset:181;",
}

// A replica starts from its snapshot at the master's address, and the master starts empty at the replica's.
func TestSnapshotFromBeforeAFailoverDoesNotReplaceARunningReplica(t *testing.T) {
	for failovers, stream := range laterStreams {
		running := puppetReplica("e", ourData+stream)
		s := watchPair(t, puppetMaster("a", ourData+stream), puppetReplica("b", ourData+stream), "sentinel known-replica m1 10.0.0.3 6379")
		s.up["10.0.0.3"] = running
		s.run(5000)

		running.says += infoLines(linkDown)
		restarted := puppetReplica("d", ourData+neverLinked)
		s.replace("10.0.0.1", restarted)
		s.replace("10.0.0.2", puppetMaster("c", "dataset_id:ours;master_replid:new;master_repl_offset:0;"))
		s.run(8000)
		if restarted.was("SLAVEOF NO ONE") || !running.was("SLAVEOF NO ONE") {
			t.Errorf("after %d failovers:\n%s", failovers, s.log())
		}
	}
}

// The master starts from its snapshot, and with a configuration from the time when it was a replica.
func TestCircleIsNotBrokenByARollback(t *testing.T) {
	for failovers, stream := range laterStreams {
		running := puppetReplica("b", ourData+stream)
		s := watchPair(t, puppetMaster("a", ourData+stream), running)
		s.run(5000)

		running.says += infoLines(linkDown)
		restarted := puppetReplica("c", ourData+neverLinked+"master_host:10.0.0.2;")
		s.replace("10.0.0.1", restarted)
		s.run(30_000)
		if restarted.was("SLAVEOF NO ONE") || !running.was("SLAVEOF NO ONE") {
			t.Errorf("after %d failovers:\n%s", failovers, s.log())
		}
	}
}

// A replica that has missed two failovers has kept running too, but is behind the snapshot.
func TestReplicaThatMissedFailoversDoesNotOutrankASnapshot(t *testing.T) {
	running := puppetReplica("e", ourData)
	current := ourData + laterStreams[2]
	s := watchPair(t, puppetMaster("a", current), puppetReplica("b", current), "sentinel known-replica m1 10.0.0.3 6379")
	s.up["10.0.0.3"] = running
	s.run(5000)

	restarted := puppetReplica("d", current+neverLinked)
	s.replace("10.0.0.1", restarted)
	s.replace("10.0.0.2", puppetMaster("c", "dataset_id:ours;master_replid:new;master_repl_offset:0;"))
	s.run(3000)
	if !restarted.was("SLAVEOF NO ONE") || running.was("SLAVEOF NO ONE") {
		t.Error(s.log())
	}
}

func TestNewSentinelAsksTheReplicasAtOnceAfterARestartOfTheMaster(t *testing.T) {
	replica := puppetReplica("b", ourData)
	s := watchPair(t, puppetMaster("a", ourData), replica)
	s.run(3000)
	replica.got = []string{}
	s.replace("10.0.0.1", puppetMaster("c", ourData))
	s.run(1500)
	if !replica.was("INFO") {
		t.Error(s.log())
	}
}

func TestFreshSentinelFindsTheMasterOfItsReplica(t *testing.T) {
	for fields, want := range map[string]string{ourData: "10.0.0.2", "master_replid:h;": "10.0.0.1"} {
		for quorum := 1; quorum <= 3; quorum++ {
			s := watchServers(t, map[string]*puppetServer{"10.0.0.1": puppetReplica("a", fields+"master_host:10.0.0.2;"), "10.0.0.2": puppetMaster("b", fields)})
			s.m.watch("m1").Quorum = quorum
			for range 5 {
				if quorum == 3 {
					s.m.Hello(s.now, "10.0.0.8,26379,"+firstPeer+",0,m1,10.0.0.2,6379,0")
				}
				s.run(1000)
			}
			if host, _, _ := s.m.MasterAddress("m1"); host != want {
				t.Errorf("quorum %d: the master is %s\n%s", quorum, host, s.log())
			}
		}
	}
}

func TestRestartedSentinelDoubtsOnlyAfterAMissedFailover(t *testing.T) {
	for _, test := range []struct{ promoted, peerRuns bool }{{true, true}, {true, false}, {false, true}} {
		replica := puppetReplica("b", ourData)
		if test.promoted {
			replica = puppetMaster("b", ourData)
		}
		s := watchPair(t, puppetMaster("a", ourData), replica, "sentinel known-sentinel m1 10.0.0.8 26379 "+firstPeer)
		if test.peerRuns {
			s.up["10.0.0.8"] = &puppetServer{runID: firstPeer}
		}
		s.run(400)
		if s.m.InDoubt(s.now, "m1") != (test.promoted && test.peerRuns) || s.m.InDoubt(s.now+3000, "m1") {
			t.Errorf("%+v: wrong doubt", test)
		}
		s.m.Hello(s.now, "10.0.0.8,26379,"+firstPeer+",1,m1,10.0.0.2,6379,1")
		if s.m.InDoubt(s.now, "") {
			t.Errorf("%+v: doubt after the hello message", test)
		}
	}
}
