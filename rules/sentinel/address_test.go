package sentinel

import (
	"strings"
	"testing"
)

// watchNames starts a Sentinel that knows a master and two replicas by their host names.
func watchNames(t *testing.T) *servers {
	s := watchServers(t, map[string]*puppetServer{
		"n0": {runID: "a", replicas: []string{"n1", "n2"}}, "n1": {runID: "b"}, "n2": {runID: "c"},
	}, "sentinel resolve-hostnames yes", "sentinel announce-hostnames yes", "sentinel monitor names n0 6379 2", "sentinel down-after-milliseconds names 5000")
	s.ips = map[string]string{"n0": "10.0.1.0", "n1": "10.0.1.1", "n2": "10.0.1.2", "alias": "10.0.1.1"}
	s.run(10_000)
	return s
}

func (s *servers) hosts(name string) string {
	var hosts []string
	for _, n := range s.m.watch(name).nodes() {
		hosts = append(hosts, n.Addr.Host+"="+n.Addr.IP)
	}
	return strings.Join(hosts, " ")
}

// Two servers come back with each other's IP addresses, as containers do. Their names say which is which, also when
// another Sentinel announces one of them as the new master.
func TestNamesTellServersThatHaveSwappedTheirAddresses(t *testing.T) {
	for _, master := range []string{"n1", "n2"} {
		s := watchNames(t)
		up := map[string]*puppetServer{"n1": s.up["n1"], "n2": s.up["n2"]}
		s.end("n1")
		s.end("n2")
		s.run(2000)
		s.ips["n1"], s.ips["n2"] = s.ips["n2"], s.ips["n1"]
		s.up["n1"] = up["n1"]
		s.run(2000)
		if have := s.hosts("names"); have != "n0=10.0.1.0 n1=10.0.1.2 n2=" {
			t.Errorf("while n2 is away the servers are %s", have)
		}
		s.up["n2"] = up["n2"]
		s.run(2000)
		s.m.Hello(s.now, "10.0.0.9,26379,"+firstPeer+",5,names,"+master+",6379,5")
		if host, _, _ := s.m.MasterAddress("names"); host != master {
			t.Errorf("the master is %s, another Sentinel has said %s: %s", host, master, s.hosts("names"))
		}
		s.run(2000)
		if have := s.hosts("names"); len(strings.Fields(have)) != 3 || !strings.Contains(have, "n1=10.0.1.2") || !strings.Contains(have, "n2=10.0.1.1") {
			t.Errorf("the servers are %s", have)
		}
	}
}

// A second name of a server means this server, and is looked up again, because names get other addresses.
func TestSecondNameOfAServer(t *testing.T) {
	s := watchNames(t)
	s.up["n0"].replicas = []string{"alias", "n2"}
	s.run(30_000)
	if have := s.hosts("names"); have != "n0=10.0.1.0 n1=10.0.1.1 n2=10.0.1.2" {
		t.Errorf("the servers are %s", have)
	}
	is := func(host string) bool { return s.m.isAt(s.m.watch("names").replicas[1].Addr, host, 6379) }
	s.ips["alias"] = "10.0.1.2"
	if is("alias") {
		t.Error("the second name of n1 means n2")
	}
	s.run(2 * renewNameMs)
	if !is("alias") {
		t.Error("the second name of n2 still means n1")
	}
}

func TestNamesOfPastHostsAreForgotten(t *testing.T) {
	s := watchNames(t)
	lookup := func(name string) {
		s.m.find(name)
		s.m.resolved(Resolved{Name: name, IP: "10.0.2.1"})
	}
	lookup("n1")
	for day := range 30 {
		s.m.now += 24 * 60 * 60 * 1000
		lookup("pod" + itoa(day))
	}
	for name := range s.m.names {
		if strings.HasPrefix(name, "pod") && name != "pod29" {
			t.Fatalf("%s is remembered, among %d names", name, len(s.m.names))
		}
	}
	if s.m.names["n1"].ip == "" {
		t.Error("the address of a replica is forgotten")
	}
}
