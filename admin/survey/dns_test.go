package survey

import (
	"testing"

	"kvorum/base/nodeinfo"
)

func TestSlowDNSExplainsOnlyMissingConnections(t *testing.T) {
	var slow nodeinfo.SlowDNS
	slow.Add("a", 5000, false)
	for _, test := range []struct {
		link, master string
		unresolved   bool
		want         string
	}{
		{"up", Answers, false, "/dns.own dns"},
		{"down", Answers, false, "dns (link)/dns.own"},
		{"down", Silent, false, "master.manual/dns.own dns"},
		{"up", Silent, true, "dns.own (master.manual)/dns"},
	} {
		p := overviewOf(map[string][]string{
			"a:1": {"role:master"},
			"b:1": {"role:slave;master_host:a;master_port:1;master_link_status:" + test.link + ";dns_slow:" + slow.String()},
		})
		master := p.Node("a:1")
		p.slowDNS, master.State, master.member.unresolved = slow, test.master, test.unresolved
		if have := keysOf(problemsOf(p)) + "/" + keysOf(notesOf(p)); have != test.want {
			t.Errorf("%+v: have %q", test, have)
		}
	}
}
