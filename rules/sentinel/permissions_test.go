package sentinel

import (
	"kvorum/rules/machine"
	"slices"
	"strings"
	"testing"

	"kvorum/resp"
)

// A server that would refuse a command of a failover is found out as soon as it is connected to,
// and forgiven when somebody has given the right.
func TestMissingPermissionsAreFoundEarly(t *testing.T) {
	m := load(t, "sentinel myid 0000000000000000000000000000000000000000", "sentinel monitor m1 10.0.0.1 6379 2")
	now := int64(1)
	// connect opens all connections that the machine wants, and answers every request. The server
	// refuses the commands that begin with one of the texts in refused.
	connect := func(refused ...string) {
		for range 3 {
			m.Tick(now, machine.Nothing{})
			out := take(m)
			for _, d := range out.Dials {
				m.Step(now, machine.Nothing{}, LinkUp{Link: d.Link, Local: "10.0.0.9", Remote: "10.0.0.1"})
			}
			sends := slices.Clone(append(out.Sends, take(m).Sends...))
			for _, s := range sends {
				v := resp.Value{Type: '+', Str: []byte("PONG")}
				request := strings.Join(s.Words, " ")
				if slices.ContainsFunc(refused, func(begin string) bool { return strings.HasPrefix(request, begin) }) {
					v = resp.Value{Type: '-', Str: []byte("NOPERM this user has no permissions")}
				}
				m.Step(now, machine.Nothing{}, &Received{Link: s.Link, Value: v})
			}
		}
	}
	says := func(text string) bool {
		lines, _ := m.Explain(now, "m1")
		return strings.Contains(strings.Join(lines, "\n"), text)
	}
	m.Begin(now)
	connect("SLAVEOF", "CLIENT KILL")
	if !says("refuses SLAVEOF, which a failover needs") || !says("refuses CLIENT KILL, so a failover does not") || says("refuses CONFIG") {
		t.Error(m.Explain(now, "m1"))
	}
	now += recheckMs + 1000
	m.tiltedAt, m.lastTick = 0, now-1
	connect()
	if says("refuses") {
		t.Error(m.Explain(now, "m1"))
	}
}

// A server that wants a password which the Sentinel does not have is shown as disconnected, as by redis-sentinel. It
// is connected again soon after it accepts the login.
func TestServerThatRefusesTheLoginIsDisconnected(t *testing.T) {
	master, replica := &puppetServer{runID: "a", replicas: []string{"10.0.0.2"}}, &puppetServer{runID: "b"}
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": master, "10.0.0.2": replica}, "sentinel known-replica m1 10.0.0.2 6379")
	disconnected := func() (count int) {
		for _, n := range s.m.watches[0].nodes() {
			if strings.Contains(n.flags(), "disconnected") {
				count++
			}
		}
		return count
	}
	for _, locked := range []bool{true, false} {
		master.locked, replica.locked = locked, locked
		if locked {
			s.m.dropLinks(s.m.watches[0])
		}
		s.run(1500)
		for range 30 {
			if have := disconnected(); locked && have != 2 || !locked && have != 0 {
				t.Fatalf("%d servers are disconnected; they refuse the login: %v\n%s", have, locked, strings.Join(s.seen, "\n"))
			}
			s.run(tickMs)
		}
	}
	if h := &s.m.watches[0].master.health; s.now-h.lastValid > 2000 {
		t.Errorf("the last valid answer is %d ms old", s.now-h.lastValid)
	}
}

// Sentinels that do not answer the question on which a failover depends do not count, and CKQUORUM, EXPLAIN and the log
// name the right. All is well soon after somebody has given it.
func TestCheckQuorumNamesMissingPermissionsOfSentinels(t *testing.T) {
	peer := &puppetServer{runID: firstPeer, refuses: "is-master-down-by-addr"}
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": {runID: "a", replicas: []string{}}, "10.0.0.8": peer},
		"sentinel known-sentinel m1 10.0.0.8 26379 "+firstPeer)
	s.run(10_000)
	const want = "refuses SENTINEL is-master-down-by-addr: NOPERM this user has no permissions to run the 'sentinel|is-master-down-by-addr' command"
	if _, err := s.m.CheckQuorum("m1"); err == nil || !strings.HasPrefix(err.Error(), "NOQUORUM 1 usable Sentinels. ") || !strings.Contains(err.Error(), want) {
		t.Errorf("CKQUORUM: %v", err)
	}
	if lines, _ := s.m.Explain(s.now, "m1"); !strings.Contains(strings.Join(lines, "\n"), want) {
		t.Errorf("EXPLAIN says\n%s", strings.Join(lines, "\n"))
	}
	logged := 0
	for _, event := range s.seen {
		if strings.Contains(event, want) {
			logged++
		}
	}
	if logged != 1 {
		t.Errorf("the log names the right %d times\n%s", logged, strings.Join(s.seen, "\n"))
	}
	peer.refuses = ""
	s.run(recheckMs)
	if text, err := s.m.CheckQuorum("m1"); err != nil {
		t.Errorf("with the right CKQUORUM says %s %v", text, err)
	}
}

// A Sentinel does not know the user with whom others log in, and serves them all the same, as its default user has all
// permissions. It votes, so it counts.
func TestSentinelThatRefusesOnlyTheLoginCounts(t *testing.T) {
	peer := &puppetServer{runID: firstPeer, noLogin: true}
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": {runID: "a", replicas: []string{}}, "10.0.0.8": peer},
		"sentinel sentinel-user peer", "sentinel sentinel-pass secret", "sentinel known-sentinel m1 10.0.0.8 26379 "+firstPeer)
	s.run(10_000)
	if text, err := s.m.CheckQuorum("m1"); err != nil || s.asks["AUTH"] == 0 {
		t.Errorf("CKQUORUM says %s %v after %d logins", text, err, s.asks["AUTH"])
	}
}

// Two Sentinels announce one address, as behind a router. Both count, but only the one that answers there can vote, and
// it votes once. After a Sentinel has ended, another one may have its address.
func TestSentinelsWithOneAddress(t *testing.T) {
	peer := &puppetServer{runID: firstPeer, votes: strings.Repeat("0", 40)}
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": {runID: "a", replicas: []string{"10.0.0.2"}}, "10.0.0.2": {runID: "b"}, "10.0.0.8": peer})
	hear := func(times int, runIDs ...string) {
		for range times {
			for _, runID := range runIDs {
				s.m.Hello(s.now, "10.0.0.8,26379,"+runID+",0,m1,10.0.0.1,6379,0")
			}
			s.run(2000)
		}
	}
	hear(5, firstPeer, secondPeer)
	text, err := s.m.CheckQuorum("m1")
	if err != nil || !strings.HasPrefix(text, "OK 2 usable") || len(s.m.watches[0].peers) != 2 {
		t.Errorf("CKQUORUM says %s %v; %d other Sentinels are known", text, err, len(s.m.watches[0].peers))
	}
	if lines, _ := s.m.Explain(s.now, "m1"); !strings.Contains(strings.Join(lines, "\n"), "("+secondPeer+") announces an address at which another Sentinel ("+firstPeer+") answers") {
		t.Errorf("EXPLAIN says\n%s", strings.Join(lines, "\n"))
	}
	s.m.watches[0].Quorum = 3
	s.end("10.0.0.1")
	hear(10, firstPeer, secondPeer)
	if v := s.m.watches[0].tally(1); v.mine > 2 || s.m.watches[0].failover.state > failoverWaitStart {
		t.Errorf("one Sentinel has voted twice: %+v", v)
	}
	s.m.watches[0].Quorum = 2
	s.end("10.0.0.8")
	s.up["10.0.0.8"] = &puppetServer{runID: secondPeer}
	hear(5, secondPeer)
	if have := s.m.watches[0].peers; len(have) != 1 || have[0].RunID != secondPeer || !have[0].isUsable() {
		t.Errorf("after one has ended, %d other Sentinels are known\n%s", len(have), strings.Join(s.seen, "\n"))
	}
}

// The check of SLAVEOF gets an error also with the permission.
func TestFindingsTellEssentialCommandsFromOthers(t *testing.T) {
	replica := puppetReplica("b", ourData)
	replica.denies = []string{"SECRET", "CONFIG REWRITE", "CLIENT KILL"}
	s := watchPair(t, puppetMaster("a", ourData), replica, "sentinel rename-command m1 SLAVEOF SECRET")
	for _, want := range []string{"kind=refused,at=10.0.0.2:6379,command=SLAVEOF", "kind=unsaved,at=10.0.0.2:6379", ""} {
		s.run(recheckMs + 1000)
		if have := s.findings(); have != want {
			t.Errorf("%q are refused, and the findings are %q", replica.denies, have)
		}
		replica.denies = replica.denies[1:]
	}
}
