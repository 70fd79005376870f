package dashboard

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/admin/survey"
	"kvorum/admin/text"
	"kvorum/internal/wait"
	"kvorum/programs/dashboard/act"
	"kvorum/programs/dashboard/inspect"
	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// sentences returns phrases in English, one in a line.
func sentences(phrases []text.Phrase) string {
	var lines []string
	for _, p := range phrases {
		lines = append(lines, p.Error())
	}
	return strings.Join(lines, "\n")
}

// keysOf returns the keys of phrases, without the risks that every server without a configuration file has.
func keysOf(phrases []text.Phrase) string {
	var list []string
	for _, p := range phrases {
		if p.Key != "risk.file" && p.Key != "risk.file.role" {
			list = append(list, p.Key)
		}
	}
	return strings.Join(list, " ")
}

// startPair starts a master of kvorum, a replica of Redis, and their dashboard.
func startPair(t *testing.T) (p *page, master, replica *server) {
	t.Helper()
	master = startServer(t, here, true)
	replica = startServer(t, here, false, "--replicaof", master.host, master.port)
	p = startPage(t, "--connect", master.address())
	p.awaitWell(group(master.address(), replica.address()))
	return p, master, replica
}

// connect opens a connection that lasts until the test ends.
func (s *server) connect() *peer.Conn {
	s.t.Helper()
	c, err := s.Dial()
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(c.Close)
	return c
}

func TestReplicationSurvivesANewPassword(t *testing.T) {
	t.Parallel()
	p, master, replica := startPair(t)
	m, r := master.connect(), replica.connect() // connections from before the password stay authenticated
	if plan := p.act(act.Request{Action: "setting", Name: "requirepass", Value: "sesame"}); keysOf(plan.Risks) != "risk.password" {
		t.Errorf("the risks are %v", plan.Risks)
	}
	for _, words := range [][]string{{"CLIENT", "KILL", "TYPE", "replica"}, {"SET", "later", "1"}} {
		if _, err := m.DoChecked(words...); err != nil {
			t.Fatal(err)
		}
	}
	wait.For(t, "the replica has reconnected", func() bool {
		v, _ := r.Do("GET", "later")
		return string(v.Str) == "1"
	})
	if v, _ := m.Do("CONFIG", "GET", "masterauth"); len(v.Elems) != 2 || string(v.Elems[1].Str) != "sesame" {
		t.Errorf("the master could not replicate after a failover: %v", v.Elems)
	}
}

func TestInvalidSettingsFailInThePlan(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		before := s.ask("CONFIG", "GET", "maxmemory-samples") + s.ask("CONFIG", "GET", "save")
		for setting, want := range map[[2]string]string{
			{"maxmemory", "much"}: "must be a memory value", {"maxmemory-policy", "lru"}: "must be one of", {"maxmemory-samples", "0"}: "must be between",
			{"databases", "4"}: "is immutable", {"save", "1"}: "Invalid save parameters",
		} {
			p.refuses(want, "plan", act.Request{Action: "setting", Name: setting[0], Value: setting[1]})
		}
		p.must("plan", act.Request{Action: "setting", Name: "maxmemory-samples", Value: "11"}, nil)
		p.must("plan", act.Request{Action: "setting", Name: "save", Value: "77 7"}, nil)
		if after := s.ask("CONFIG", "GET", "maxmemory-samples") + s.ask("CONFIG", "GET", "save"); after != before {
			t.Errorf("plans have changed %q to %q", before, after)
		}
	})
}

func TestPlansNameTheirRisks(t *testing.T) {
	t.Parallel()
	p, master, replica := startPair(t)
	setting := func(name, value, node string) act.Request {
		return act.Request{Action: "setting", Name: name, Value: value, Node: node}
	}
	for r, want := range map[act.Request]string{
		setting("port", master.port, ""):               "risk.per.server risk.address",
		setting("port", master.port, master.address()): "",
		setting("requirepass", "a", master.address()):  "risk.password risk.password.one",
		setting("masterauth", "a", ""):                 "risk.masterauth",
		setting("maxmemory", "1kb", ""):                "risk.maxmemory",
		setting("maxmemory", "8gb", ""):                "",
		setting("maxmemory-policy", "allkeys-lru", ""): "risk.policy",
		setting("maxclients", "1", replica.address()):  "risk.maxclients risk.lowered",
		setting("min-replicas-to-write", "2", ""):      "risk.replicas",
		setting("min-replicas-to-write", "1", ""):      "risk.no.spare",
		setting("appendfsync", "no", ""):               "risk.persistence",
		setting("appendonly", "yes", ""):               "risk.aof.on",
		setting("maxmemory", "1kb", replica.address()): "risk.maxmemory.replica",
		setting("maxmemory-clients", "1", ""):          "risk.disconnect",
		setting("repl-timeout", "1", ""):               "risk.disconnect",
		setting("replica-priority", "0", ""):           "risk.no.failover",
		setting("shutdown-on-sigterm", "nosave", ""):   "risk.persistence",
		setting("replica-ignore-maxmemory", "no", ""):  "risk.unjudged",
		setting("slowlog-max-len", "5", ""):            "",
		{Action: "remove", Node: replica.address()}:    "risk.last.replica",
	} {
		var plan shownPlan
		p.must("plan", r, &plan)
		if keysOf(plan.Risks) != want {
			t.Errorf("%+v has the risks %q, want %q", r, keysOf(plan.Risks), want)
		}
	}
	p.act(setting("replica-priority", "7", replica.address()))
	replica.want("replica-priority 7", "CONFIG", "GET", "replica-priority")
	master.want("replica-priority 100", "CONFIG", "GET", "replica-priority")
}

// The plan of a repair says in sentences what happens to each slot.
func TestPlanOfARepair(t *testing.T) {
	t.Parallel()
	n := cluster.Start(t, "k", "").Masters[0]
	address := n.Host + ":" + strconv.Itoa(n.Port)
	p := startPage(t, "--connect", address)
	p.awaitWell(group(address))
	var plan shownPlan
	p.must("plan", act.Request{Action: "repair"}, &plan)
	if keysOf(plan.Changes) != "change.none" {
		t.Errorf("a sound cluster gets the changes %v", plan.Changes)
	}
	n.Must("CLUSTER", "DELSLOTS", "5", "6", "9")
	p.must("plan", act.Request{Action: "repair"}, &plan)
	if sentences(plan.Changes) != address+" becomes the owner of slots 5–6, 9 (3 in total)" {
		t.Errorf("the changes are %q", sentences(plan.Changes))
	}
}

// rows returns the rows of the first table of a part of a node's details.
func (p *page) rows(node, part string) [][]string {
	p.t.Helper()
	var tables []inspect.Table
	p.must("details", fields{"node": node, "part": part}, &tables)
	return tables[0].Rows
}

func TestClientsCanBeKilled(t *testing.T) {
	withBoth(t, func(t *testing.T, p *page, s *server) {
		victim, other := s.connect(), s.connect()
		if _, err := victim.DoChecked("CLIENT", "SETNAME", "victim"); err != nil {
			t.Fatal(err)
		}
		kill := act.Request{Action: "kill", Node: s.address()}
		for _, row := range p.rows(s.address(), "clients") {
			if row[1] == "victim" {
				kill.Address, kill.Client = row[0], row[len(row)-1]
			}
		}
		p.refuses("no longer connected", "plan", act.Request{Action: "kill", Node: kill.Node, Client: kill.Client, Address: "127.0.0.1:1"})
		p.act(kill)
		if _, err := victim.Do("PING"); err == nil {
			t.Error("the client is still connected")
		}
		if _, err := other.DoChecked("PING"); err != nil {
			t.Error("another client was killed: ", err)
		}
		p.refuses("no longer connected", "plan", kill)
	})
}

// The dashboard's connections have names, also for a user without the permission for CLIENT SETNAME, and its polls are not in the slow
// log: kvorum does not log them, and for Redis the page hides them.
func TestConnectionsHaveNamesAndStayOutOfTheSlowLog(t *testing.T) {
	t.Parallel()
	for _, ours := range []bool{true, false} {
		s := guarded(t, ours)
		s.want("OK", "CONFIG", "SET", "slowlog-log-slower-than", "0")
		s.want("OK", "SLOWLOG", "RESET") // on a busy machine, a command from the start of the server is slow enough
		p := startPage(t, "--connect", s.address(), "--user", "watcher", "--pass", "watches", "--name", "shop")
		p.await("the deployment has its name", func(now *survey.Overview) bool { return now.Name == "shop" && len(now.Problems) == 0 })
		p.logIn("admin", "rules")
		names := map[string]string{}
		for _, row := range p.rows(s.address(), "clients") {
			names[row[2]] = row[1]
		}
		if names["watcher"] != "kvorum-dashboard" || names["admin"] != "kvorum-dashboard-user" {
			t.Errorf("the connections of the users have the names %v", names)
		}
		s.want("", "ACL", "LOG")
		s.ask("INFO", "keyspace")
		var infos []string
		for _, row := range p.rows(s.address(), "slow") {
			if strings.HasPrefix(row[2], "INFO") {
				infos = append(infos, row[2])
			}
		}
		if strings.Join(infos, ", ") != "INFO keyspace" {
			t.Errorf("the slow log shows %q", infos)
		}
		v, _ := s.connect().Do("SLOWLOG", "GET", "-1")
		for _, entry := range v.Elems {
			if ours && string(entry.Elems[5].Str) == "kvorum-dashboard" {
				t.Errorf("kvorum has logged %s", entry.Elems[3].Elems[0].Str)
			}
		}
	}
}

// A full server turns the dashboard away with its reason, although the first command only names the connection.
func TestFullServerIsNamed(t *testing.T) {
	t.Parallel()
	s := startServer(t, here, true)
	if _, err := s.connect().DoChecked("CONFIG", "SET", "maxclients", "1"); err != nil {
		t.Fatal(err)
	}
	startPage(t, "--connect", s.address()).awaitProblem("rejects new connections, including")
}

func TestClientListTellsReplicasApart(t *testing.T) {
	t.Parallel()
	p, master, replica := startPair(t)
	replica.connect() // a client without a last command
	for s, want := range map[*server]string{master: "replica", replica: "master"} {
		types := map[string]int{}
		for _, row := range p.rows(s.address(), "clients") {
			types[row[7]]++
			if row[6] == "NULL" {
				t.Errorf("a client is shown as %q", row)
			}
		}
		if len(types) != 2 || types[want] != 1 || types["normal"] == 0 {
			t.Errorf("the clients of %s have the types %v", s.address(), types)
		}
	}
}

func TestUnreadableMasterIsNotSeveral(t *testing.T) {
	t.Parallel()
	p := startPage(t, "--connect", startServer(t, here, true, "--requirepass", "sesame").address())
	p.await("the server refuses", func(now *survey.Overview) bool { return len(now.Problems) > 0 })
	p.refuses("cannot read any master", "read", fields{"key": "a"})
	p.refuses("cannot read any master", "console", fields{"text": "GET a"})
}
