package survey

import (
	"strings"
	"testing"
)

func TestTakeoverIsAdvisedOnlyWithoutAMajority(t *testing.T) {
	const replicaOfA = "role:slave;master_host:a;master_link_status:down;slave_repl_offset:9;master_repl_offset:9;master_port:"
	for name, test := range map[string]struct {
		silent []string
		serves bool
		want   string
	}{
		"one master":                     {silent: []string{"a:1"}},
		"only out of the survey's reach": {silent: []string{"a:1", "a:2"}, serves: true},
		"two masters": {
			silent: []string{"a:1", "a:2"},
			want:   "kvorum cli -h b -p 2 CLUSTER FAILOVER TAKEOVER; kvorum cli -h c -p 1 CLUSTER FAILOVER TAKEOVER",
		},
	} {
		master := []string{"role:master"}
		p := overviewOf(map[string][]string{"a:1": master, "a:2": master, "b:1": master, "b:2": {replicaOfA + "1"}, "c:1": {replicaOfA + "2"}})
		p.Cluster, p.Node("b:1").member.cluster.OK = true, test.serves
		p.Node("a:1").SlotCount, p.Node("a:2").SlotCount, p.Node("b:1").SlotCount = 5000, 5000, 6384
		for _, address := range test.silent {
			p.Node(address).State = Silent
		}
		problems := problemsOf(p)
		if have := strings.Join(problems[0].Commands, "; "); have != test.want {
			t.Errorf("%s: %s, with the remedy %q", name, keysOf(problems), have)
		}
	}
}
