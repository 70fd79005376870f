package sentinel

import (
	"cmp"
	"fmt"
	"kvorum/rules/crash"
	"kvorum/rules/machine"
	"slices"
	"strings"
	"testing"

	"kvorum/resp"
)

// servers are data servers by address. They answer the requests of one Sentinel at once.
type servers struct {
	m    *Machine
	now  int64
	up   map[string]*puppetServer
	open map[LinkID]string // address by connection
	seen []string          // events
	asks map[string]int    // requests so far, by command
	ips  map[string]string // IP addresses by host name
	from string            // IP address of the Sentinel on its connections
}

// puppetServer is what a data server says of itself.
type puppetServer struct {
	runID     string
	replicas  []string // addresses; nil for a replica
	hidden    []string // replicas that ROLE does not name yet, because they load their data
	locked    bool     // wants a password that the Sentinel does not send
	says      string   // further lines of INFO
	mute      bool     // keeps its connections open and answers nothing
	crowded   bool     // its host answers no new connection
	acks      bool     // its host acknowledges the requests on established ones
	votes     string   // run ID for which a Sentinel votes
	refuses   string   // subcommand of SENTINEL that a Sentinel refuses
	noLogin   bool     // refuses every login, and serves the default user
	pingError string   // reply to PING; "": PONG
	offset    int64    // in the reply to ROLE
	denies    []string // commands that a data server refuses
	got       []string // requests so far; nil: they are not recorded
}

func watchServers(t *testing.T, up map[string]*puppetServer, lines ...string) *servers {
	lines = append([]string{"sentinel myid 0000000000000000000000000000000000000000", "sentinel monitor m1 10.0.0.1 6379 2",
		"sentinel down-after-milliseconds m1 5000"}, lines...)
	s := &servers{m: load(t, lines...), now: 1, up: up, open: map[LinkID]string{}, asks: map[string]int{}}
	s.m.Begin(s.now)
	return s
}

// run lets time pass.
func (s *servers) run(ms int64) {
	for end := s.now + ms; s.now < end; s.now += tickMs {
		s.m.Tick(s.now, machine.Nothing{})
		for s.carryOut() {
		}
	}
}

// taken is what a machine wants to have done, by kind.
type taken struct {
	Dials   []Dial
	Sends   []Send
	Checks  []CheckDelivery
	Lookups []Lookup
	Notices []Notice
}

func take(m *Machine) (t taken) {
	for _, o := range m.Take() {
		switch a := o.Do.(type) {
		case Dial:
			t.Dials = append(t.Dials, a)
		case Send:
			t.Sends = append(t.Sends, a)
		case CheckDelivery:
			t.Checks = append(t.Checks, a)
		case Lookup:
			t.Lookups = append(t.Lookups, a)
		case Notice:
			t.Notices = append(t.Notices, a)
		}
	}
	return t
}

func (s *servers) carryOut() (more bool) {
	out := take(s.m)
	for _, n := range out.Notices {
		s.seen = append(s.seen, n.Type+" "+n.Text)
	}
	for _, d := range out.Dials {
		if s.up[d.Host] == nil {
			s.m.Step(s.now, machine.Nothing{}, LinkDown{Link: d.Link, Reason: "refused"})
			continue
		}
		if s.up[d.Host].crowded {
			continue
		}
		s.open[d.Link] = d.Host
		s.m.Step(s.now, machine.Nothing{}, LinkUp{Link: d.Link, Local: s.from, Remote: cmp.Or(s.ips[d.Host], d.Host)})
	}
	for _, c := range out.Checks {
		tcp := crash.Delivery{Known: true}
		if server := s.up[s.open[c.Link]]; server == nil || !server.acks {
			tcp.Awaited, tcp.AckedAgoMs = true, s.now
		}
		s.m.Step(s.now, machine.Nothing{}, DeliveryChecked{c.Link, tcp})
	}
	for _, l := range out.Lookups {
		s.m.Step(s.now, machine.Nothing{}, Resolved{Name: l.Name, IP: s.ips[l.Name]})
	}
	for _, r := range out.Sends {
		s.asks[r.Words[0]]++
		if server := s.up[s.open[r.Link]]; server != nil && !server.mute {
			s.m.Step(s.now, machine.Nothing{}, &Received{Link: r.Link, Value: server.answer(r.Words)})
		}
	}
	return len(out.Dials)+len(out.Sends) > 0
}

// end ends a server.
func (s *servers) end(host string) {
	delete(s.up, host)
	for link, at := range s.open {
		if at == host {
			delete(s.open, link)
			s.m.Step(s.now, machine.Nothing{}, LinkDown{Link: link, Reason: "closed"})
		}
	}
}

func (p *puppetServer) answer(words []string) resp.Value {
	text := func(s string) resp.Value { return resp.Value{Type: '$', Str: []byte(s)} }
	if p.got != nil {
		p.got = append(p.got, strings.Join(words, " "))
	}
	switch command := words[0]; {
	case slices.Contains(p.denies, commandOf(words)):
		return resp.Value{Type: '-', Str: []byte("NOPERM " + commandOf(words))}
	case command == "AUTH" && p.noLogin:
		return resp.Value{Type: '-', Str: []byte("WRONGPASS invalid username-password pair or user is disabled.")}
	case command == "SENTINEL" && words[1] == p.refuses:
		return resp.Value{Type: '-', Str: []byte("NOPERM this user has no permissions to run the 'sentinel|" + p.refuses + "' command")}
	case command == "SENTINEL" && words[1] == "MYID":
		return text(p.runID)
	case command == "SENTINEL":
		return resp.Value{Type: '*', Elems: []resp.Value{{Type: ':', Int: 1}, text(p.votes), {Type: ':', Int: 1}}}
	case p.locked:
		return resp.Value{Type: '-', Str: []byte("NOAUTH Authentication required.")}
	case slices.Contains(words, "nobody"):
		return resp.Value{Type: '-', Str: []byte("ERR syntax error")}
	case command == "PING" && p.pingError != "":
		return resp.Value{Type: '-', Str: []byte(p.pingError)}
	case command == "SUBSCRIBE":
		return resp.Value{Type: '*', Elems: []resp.Value{text("subscribe"), text(helloChannel), {Type: ':', Int: 1}}}
	case command == "INFO" && p.replicas == nil:
		return text("run_id:" + p.runID + "\r\nrole:slave\r\nmaster_host:10.0.0.1\r\nmaster_port:6379\r\nmaster_link_status:up\r\n" + p.says)
	case command == "INFO":
		info := "run_id:" + p.runID + "\r\nrole:master\r\n" + p.says
		for i, host := range slices.Concat(p.replicas, p.hidden) {
			info += fmt.Sprintf("slave%d:ip=%s,port=6379,state=online,offset=1,lag=0\r\n", i, host)
		}
		return text(info)
	case command == "ROLE":
		var list []resp.Value
		for _, host := range p.replicas {
			list = append(list, resp.Value{Type: '*', Elems: []resp.Value{text(host), text("6379"), text("1")}})
		}
		return resp.Value{Type: '*', Elems: []resp.Value{text("master"), {Type: ':', Int: p.offset}, {Type: '*', Elems: list}}}
	}
	return resp.Value{Type: '+', Str: []byte("PONG")}
}

// replicas returns the addresses of the known replicas.
func (s *servers) replicas() string {
	var hosts []string
	for _, n := range s.m.watches[0].replicas {
		hosts = append(hosts, n.Addr.Host)
	}
	slices.Sort(hosts)
	return strings.Join(hosts, " ")
}

// A replica that has moved leaves no dead entry behind, and a replica that may come back stays known.
func TestReplicasThatHaveMovedAreForgotten(t *testing.T) {
	const hour = 60 * 60 * 1000
	for _, test := range []struct {
		name   string
		newID  string   // run ID of the server that joins at 10.0.0.3; "": nobody joins
		listed []string // what the master names after that
		wait   int64
		want   string
	}{
		{"it works at another address", "b", []string{"10.0.0.3"}, 20_000, "10.0.0.3"},
		{"the master still names the old address", "b", []string{"10.0.0.2", "10.0.0.3"}, 20_000, "10.0.0.2 10.0.0.3"},
		{"another server has joined", "c", []string{"10.0.0.3"}, 23 * hour, "10.0.0.2 10.0.0.3"},
		{"another server has joined a day ago", "c", []string{"10.0.0.3"}, 25 * hour, "10.0.0.3"},
		{"nobody has taken its place", "", []string{}, 25 * hour, "10.0.0.2"},
	} {
		master := &puppetServer{runID: "a", replicas: []string{"10.0.0.2"}}
		s := watchServers(t, map[string]*puppetServer{"10.0.0.1": master, "10.0.0.2": {runID: "b"}})
		s.run(30_000)
		s.end("10.0.0.2")
		s.run(1000)
		if test.newID != "" {
			s.up["10.0.0.3"] = &puppetServer{runID: test.newID}
		}
		master.replicas = test.listed
		s.run(test.wait)
		if have := s.replicas(); have != test.want {
			t.Errorf("%s: the replicas are %s, not %s\n%s", test.name, have, test.want, strings.Join(s.seen, "\n"))
		}
		forgotten := slices.ContainsFunc(s.seen, func(event string) bool { return strings.HasPrefix(event, "-slave slave 10.0.0.2:6379 ") })
		if forgotten == strings.Contains(test.want, "10.0.0.2") {
			t.Errorf("%s: the events are\n%s", test.name, strings.Join(s.seen, "\n"))
		}
		if file := strings.Join(written(s.m), "\n"); strings.Contains(file, "known-replica m1 10.0.0.2") == forgotten {
			t.Errorf("%s: the file is\n%s", test.name, file)
		}
	}
}

// A replica is known a second after it has joined, although a master at rest is seldom asked for INFO.
func TestReplicasAreFoundSoon(t *testing.T) {
	master := &puppetServer{runID: "a", replicas: []string{"10.0.0.2"}}
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": master, "10.0.0.2": {runID: "b"}, "10.0.0.3": {runID: "c"}, "10.0.0.4": {runID: "d"}})
	s.run(3000)
	master.hidden = []string{"10.0.0.3"} // a replica that loads its data: only INFO names it
	s.run(1200)
	if have := s.replicas(); have != "10.0.0.2 10.0.0.3" {
		t.Errorf("shortly after the start the replicas are %s", have)
	}
	s.run(60_000)
	before := s.asks["INFO"]
	s.run(60_000)
	if n := s.asks["INFO"] - before; n > 20 {
		t.Errorf("three servers at rest were asked for INFO %d times in a minute", n)
	}
	master.replicas = append(master.replicas, "10.0.0.4")
	s.run(1200)
	if have := s.replicas(); have != "10.0.0.2 10.0.0.3 10.0.0.4" {
		t.Errorf("later the replicas are %s", have)
	}
}

// A replica that has lost its master long before the master failed lacks writes. Only an operator can promote it.
func TestLostReplicaIsPromotedByHand(t *testing.T) {
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": {runID: "a", replicas: []string{"10.0.0.2"}}, "10.0.0.2": {runID: "b", says: "master_link_status:down\r\nmaster_link_down_since_seconds:9000\r\nslave_repl_offset:100\r\n"}},
		"sentinel monitor m2 10.0.0.1 6379 1")
	s.run(5000)
	s.end("10.0.0.1")
	s.run(60_000)
	chosen := func() bool {
		return slices.ContainsFunc(s.seen, func(event string) bool { return strings.HasPrefix(event, "+selected-slave slave 10.0.0.2:6379 ") })
	}
	if !slices.ContainsFunc(s.seen, func(event string) bool { return strings.HasPrefix(event, "-failover-abort-no-good-slave master m2 ") }) || chosen() {
		t.Fatalf("the events are\n%s", strings.Join(s.seen, "\n"))
	}
	if lines, _ := s.m.Explain(s.now, "m2"); !strings.Contains(strings.Join(lines, "\n"), "SENTINEL FAILOVER m2 promotes 10.0.0.2:6379 anyway") {
		t.Errorf("EXPLAIN says\n%s", strings.Join(lines, "\n"))
	}
	if _, leader, _ := s.m.Vote(s.now, "10.0.0.1", 6379, 90, firstPeer); leader == firstPeer {
		t.Errorf("a Sentinel that has not seen the failure gets a vote, and may promote the replica")
	}
	if err := s.m.Failover(s.now, "m2"); err != nil {
		t.Fatal(err)
	}
	s.run(2000)
	if !chosen() {
		t.Errorf("the events are\n%s", strings.Join(s.seen, "\n"))
	}
}

// Nobody watched when the master failed. The replicas have lost it at about the same time, so this is when it failed, and
// the one with the most data replaces it. One that was cut off long before the others is still left out.
func TestMasterThatFailedUnwatchedIsReplaced(t *testing.T) {
	lost := func(seconds, offset int) string {
		return fmt.Sprintf("master_link_status:down\r\nmaster_link_down_since_seconds:%d\r\nslave_repl_offset:%d\r\ndb0:keys=1,expires=0,avg_ttl=0\r\n", seconds, offset)
	}
	known := []string{"sentinel known-replica m1 10.0.0.2 6379", "sentinel known-replica m1 10.0.0.3 6379", "sentinel monitor m2 10.0.0.1 6379 1",
		"sentinel known-replica m2 10.0.0.2 6379", "sentinel known-replica m2 10.0.0.3 6379"}
	chosen := func(s *servers) (host string) {
		for _, event := range s.seen {
			if after, ok := strings.CutPrefix(event, "+selected-slave slave "); ok {
				host, _, _ = strings.Cut(after, ":")
			}
		}
		return host
	}
	for _, test := range []struct {
		name        string
		first, next string // what the two replicas say
		withinMs    int64
		want        string
	}{
		{"both lost it hours ago", lost(9000, 70), lost(9003, 90), 60_000, "10.0.0.3"},
		{"both have restarted since, and it may come back", lost(-1, 90), lost(-1, 70), 180_000, ""},
		{"both have restarted since, and the failover-timeout is over", lost(-1, 90), lost(-1, 70), 240_000, "10.0.0.2"},
		{"the one with more data has restarted", lost(-1, 90), lost(9, 70), 60_000, "10.0.0.2"},
		{"the one with the better priority and less data has restarted", lost(-1, 70) + "slave_priority:1\r\n", lost(9, 90), 60_000, "10.0.0.3"},
		{"a former master has started, and the other follows it", lost(-1, 70) + "role:master\r\n", "master_host:10.0.0.2\r\ndb0:keys=1\r\n", 180_000, ""},
		{"one lost it long before the other", lost(9000, 70), lost(90_000, 90), 60_000, "10.0.0.2"},
	} {
		s := watchServers(t, map[string]*puppetServer{"10.0.0.2": {runID: "b", says: test.first}, "10.0.0.3": {runID: "c", says: test.next}}, known...)
		s.run(test.withinMs)
		if have := chosen(s); have != test.want {
			t.Errorf("%s: %q is promoted, not %s\n%s", test.name, have, test.want, strings.Join(s.seen, "\n"))
		}
	}
	up := func() map[string]*puppetServer {
		return map[string]*puppetServer{"10.0.0.1": {runID: "a", replicas: []string{"10.0.0.2"}}, "10.0.0.2": {runID: "b"}}
	}
	for name, away := range map[string]func(s *servers){
		"the Sentinel stood still":  func(s *servers) { s.now += 9_000_000 },
		"somebody resets the state": func(s *servers) { s.m.Reset(s.now, "*") },
	} {
		s := watchServers(t, up(), known[2])
		s.run(5000)
		s.end("10.0.0.1")
		if strings.Contains(name, "resets") {
			s.run(9_000_000)
		}
		s.up["10.0.0.2"].says = lost(9000, 70)
		s.seen = nil
		away(s)
		s.run(60_000)
		if chosen(s) != "10.0.0.2" {
			t.Errorf("%s: nobody replaces the master\n%s", name, strings.Join(s.seen, "\n"))
		}
	}
}

// Somebody calls SENTINEL FAILOVER because the master hangs. A replica replaces it after 2.5 seconds of silence.
func TestHangingMasterIsReplacedByHandAtOnce(t *testing.T) {
	for _, hangs := range []int64{0, 2000} { // ms before the command
		s := watchServers(t, map[string]*puppetServer{"10.0.0.1": {runID: "a", replicas: []string{"10.0.0.2"}}, "10.0.0.2": {runID: "b"}})
		s.run(10_000)
		s.up["10.0.0.1"].mute = true
		s.run(hangs)
		if err := s.m.Failover(s.now, "m1"); err != nil {
			t.Fatal(err)
		}
		before := s.asks["SLAVEOF"]
		s.run(2500 + 3*tickMs - hangs/2)
		if s.asks["SLAVEOF"] == before {
			t.Errorf("the master has hung for %d ms, and no replica is promoted\n%s", s.now-10_000, strings.Join(s.seen, "\n"))
		}
	}
}

// After its slow command, the master would acknowledge writes that a promoted replica never gets.
func TestMasterInASlowCommandIsAwaited(t *testing.T) {
	master, replica := puppetMaster("a", ourData), puppetReplica("b", ourData)
	s := watchPair(t, master, replica)
	s.run(5000)
	master.mute = true
	if err := s.m.Failover(s.now, "m1"); err != nil {
		t.Fatal(err)
	}
	s.run(2300)
	if s.asks["FAILOVER"] != 1 || replica.was("SLAVEOF NO ONE") {
		t.Error(s.log())
	}
}

// A coordinated failover promotes nobody without the votes of the others, or without the master.
func TestCoordinatedFailoverDoesNotForce(t *testing.T) {
	for quorum, want := range map[int]string{2: "-failover-abort-not-elected", 1: abortNoHandover} {
		s := watchServers(t, map[string]*puppetServer{"10.0.0.1": {runID: "a", replicas: []string{"10.0.0.2"}}, "10.0.0.2": {runID: "b"}})
		s.m.watch("m1").Quorum = quorum
		s.run(10_000)
		if err := s.m.CoordinatedFailover(s.now, "m1"); err != nil {
			t.Fatal(err)
		}
		s.run(2 * handoverMs)                         // the puppet never hands over
		promoted := s.asks["SLAVEOF"] > s.asks["GET"] // each check of permissions has both words
		if log := strings.Join(s.seen, "\n"); promoted || s.asks["FAILOVER"] != 2-quorum || !strings.Contains(log, want) {
			t.Errorf("quorum %d: requests %v\n%s", quorum, s.asks, log)
		}
		s.up["10.0.0.1"].mute = true
		s.m.watch("m1").Quorum = 2
		s.run(10_000)
		if err := s.m.CoordinatedFailover(s.now, "m1"); err != errNoGoodMaster {
			t.Errorf("quorum %d, the master is down: %v", quorum, err)
		}
	}
}

// A master with data fails while its only replica has none, as a former master that came back without its disk. The
// failed one may return with the data, so nobody takes its place by itself for twice the failover-timeout. The fields are
// those of redis-server 7.0.15.
func TestReplicaWithoutDataIsTheLastChoice(t *testing.T) {
	const keys = "db0:keys=100,expires=0,avg_ttl=0\r\n"
	for _, test := range []struct {
		name            string
		master, replica string
		atOnce          bool
	}{
		{"the replica has just restarted", "master_replid:b\r\n" + keys, "master_link_status:down\r\nslave_repl_offset:0\r\nmaster_replid:r\r\n", false},
		{"the replica was a master itself, with replicas of its own", "master_replid:b\r\n" + keys,
			"master_link_status:down\r\nslave_repl_offset:70\r\nmaster_replid:r\r\n", false},
		{"the master was still loading its data", "master_replid:b\r\nloading:1\r\n", "master_link_status:down\r\nslave_repl_offset:0\r\nmaster_replid:r\r\n", false},
		{"the master had no data either", "master_replid:b\r\n", "master_link_status:down\r\nslave_repl_offset:0\r\nmaster_replid:r\r\n", true},
		{"the replica has just copied a FLUSHALL", "master_replid:b\r\n" + keys, "master_link_status:down\r\nslave_repl_offset:70\r\nmaster_replid:b\r\n", true},
		{"the replica has data", "master_replid:b\r\n" + keys, "master_link_status:down\r\nslave_repl_offset:70\r\nmaster_replid:b\r\n" + keys, true},
	} {
		s := watchServers(t, map[string]*puppetServer{
			"10.0.0.1": {runID: "a", replicas: []string{"10.0.0.2"}, says: test.master}, "10.0.0.2": {runID: "b", says: test.replica},
		}, "sentinel monitor m2 10.0.0.1 6379 1", "sentinel failover-timeout m2 20000", "sentinel down-after-milliseconds m2 5000")
		chosen := func() bool {
			return slices.ContainsFunc(s.seen, func(event string) bool { return strings.HasPrefix(event, "+selected-slave slave 10.0.0.2:6379 ") })
		}
		s.run(5000)
		if !test.atOnce {
			if err := s.m.Failover(s.now, "m2"); err != errNoGoodSlave {
				t.Errorf("%s: a failover by hand, while the master works: %v", test.name, err)
			}
		}
		s.end("10.0.0.1")
		s.run(30_000)
		if chosen() != test.atOnce {
			t.Errorf("%s: the replica is promoted soon: %v\n%s", test.name, chosen(), strings.Join(s.seen, "\n"))
		}
		if lines, _ := s.m.Explain(s.now, "m2"); !test.atOnce && !strings.Contains(strings.Join(lines, "\n"), "A replica without data is promoted in 1") {
			t.Errorf("%s: EXPLAIN says\n%s", test.name, strings.Join(lines, "\n"))
		}
		s.run(20_000)
		if !chosen() {
			t.Errorf("%s: nobody replaces the master in the end\n%s", test.name, strings.Join(s.seen, "\n"))
		}
	}
}

// SENTINEL RESET forgets the replicas of a master that works, because the master names them again. After the master has
// failed the replicas must stay known: one of them is to replace it.
func TestResetKeepsTheReplicasOfAFailedMaster(t *testing.T) {
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": {runID: "a", replicas: []string{"10.0.0.2", "10.0.0.3"}}, "10.0.0.2": {runID: "b"}, "10.0.0.3": {runID: "c"}})
	s.run(5000)
	s.m.Reset(s.now, "*")
	if have := s.replicas(); have != "" {
		t.Errorf("right after a reset the replicas are %s", have)
	}
	s.run(5000)
	s.end("10.0.0.1")
	s.end("10.0.0.3")
	s.run(10_000)
	s.m.Reset(s.now, "*")
	if have := s.replicas(); have != "10.0.0.2" {
		t.Errorf("after a reset without a master the replicas are %s", have)
	}
}

// A master and a replica that follow each other have no master. The master is told to be one again, unless it has lost
// its data and the replica has not.
func TestCircleIsBroken(t *testing.T) {
	for _, test := range []struct {
		offset string
		want   bool
	}{{"100", true}, {"1", false}} {
		s := watchServers(t, map[string]*puppetServer{
			"10.0.0.1": {runID: "a", says: "master_host:10.0.0.2\r\nmaster_link_status:down\r\nslave_repl_offset:" + test.offset + "\r\n"},
			"10.0.0.2": {runID: "b", says: "master_link_status:down\r\nslave_repl_offset:100\r\n"},
		}, "sentinel known-replica m1 10.0.0.2 6379")
		s.run(20_000)
		ordered := slices.ContainsFunc(s.seen, func(event string) bool { return strings.HasSuffix(event, "is told to be master again") })
		if ordered != test.want {
			t.Errorf("the master has data up to offset %s; it is told to be master: %v\n%s", test.offset, ordered, strings.Join(s.seen, "\n"))
		}
	}
}

// A cut of the network ends, and messages from before a failover come ahead of those that tell of it. The Sentinel that was cut off
// does not make the new master a replica.
func TestLateHelloIsNoMajority(t *testing.T) {
	replica := &puppetServer{runID: "b"}
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": {runID: "a", replicas: []string{"10.0.0.2"}}, "10.0.0.2": replica},
		"sentinel known-sentinel m1 10.0.0.8 26379 "+firstPeer, "sentinel known-sentinel m1 10.0.0.9 26379 "+secondPeer)
	before := "10.0.0.8,26379," + firstPeer + ",0,m1,10.0.0.1,6379,0"
	s.run(10_000)
	s.m.Hello(s.now, before)
	replica.replicas = []string{} // INFO says role:master from now on
	s.run(30_000)
	s.m.Hello(s.now, before)
	s.run(900)
	s.m.Hello(s.now, "10.0.0.8,26379,"+firstPeer+",1,m1,10.0.0.2,6379,1")
	s.run(1000)
	if events := strings.Join(s.seen, "\n"); strings.Contains(events, "+convert-to-slave slave 10.0.0.2") || !strings.Contains(events, "+switch-master") {
		t.Errorf("the events are\n%s", events)
	}
}

// A replica says that it is master. The other Sentinels may have promoted it, so a Sentinel that hears none of them does not
// make it a replica again: its new writes would be lost.
func TestPromotedReplicaIsLeftAloneWithoutMajority(t *testing.T) {
	for _, test := range []struct {
		name   string
		peers  int
		heard  bool // one of the peers goes on to say that 10.0.0.1 is the master
		reacts bool
	}{
		{"there is no other Sentinel", 0, false, true},
		{"no other Sentinel is heard", 2, false, false},
		{"a majority names the old master", 2, true, true},
	} {
		known := []string{"sentinel known-sentinel m1 10.0.0.8 26379 " + firstPeer, "sentinel known-sentinel m1 10.0.0.9 26379 " + secondPeer}
		replica := &puppetServer{runID: "b"}
		s := watchServers(t, map[string]*puppetServer{"10.0.0.1": {runID: "a", replicas: []string{"10.0.0.2"}}, "10.0.0.2": replica}, known[:test.peers]...)
		s.run(10_000)
		replica.replicas = []string{} // INFO says role:master from now on
		for range 30 {
			s.run(1000)
			if test.heard {
				s.m.Hello(s.now, "10.0.0.8,26379,"+firstPeer+",0,m1,10.0.0.1,6379,0")
			}
		}
		reacted := slices.ContainsFunc(s.seen, func(event string) bool { return strings.HasPrefix(event, "+convert-to-slave slave 10.0.0.2:6379 ") })
		if reacted != test.reacts {
			t.Errorf("%s: the events are\n%s", test.name, strings.Join(s.seen, "\n"))
		}
	}
}
