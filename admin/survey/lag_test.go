package survey

import (
	"fmt"
	"testing"
)

// One answer of a kvorum master is enough to know the lag.
func TestLagThatTheMasterReports(t *testing.T) {
	for _, c := range []struct {
		seconds          float64
		target, priority int
		want             string
	}{
		{0.9, 0, 100, "0"},
		{7, 0, 100, "7000"},
		{29.5, 0, 1, "29500 problem.behind"},
		{29.5, 60, 100, "29500"},
		{7, 5, 100, "7000 problem.behind"},
		{7, 5, 1, "7000 problem.behind.preferred"},
	} {
		const replica = "role:slave;master_host:a;master_port:1;master_link_status:up;slave_repl_offset:%d;slave_priority:%d"
		p := overviewOf(map[string][]string{
			"a:1": {fmt.Sprintf("role:master;slave0:ip=b,port=1,state=online,offset=900;slave1:ip=c,port=1,state=online,offset=100;"+
				"master_repl_offset:900;replica_lag1:ip=c,port=1,seconds=%.3f;repl_lag_target:%d", c.seconds, c.target)},
			"b:1": {fmt.Sprintf(replica, 900, 100)},
			"c:1": {fmt.Sprintf(replica, 100, c.priority)},
		})
		have := fmt.Sprint(p.Node("c:1").BehindMs)
		for _, problem := range p.Problems {
			have += " " + problem.Says.Key
		}
		if have != c.want {
			t.Errorf("%+v: have %q", c, have)
		}
	}
}

func TestDeadLinkOfAReconnectedReplicaIsNoLag(t *testing.T) {
	p := overviewOf(map[string][]string{
		"a:1": {"role:master;slave0:ip=b,port=1,state=online,offset=100;slave1:ip=b,port=1,state=online,offset=900;master_repl_offset:900;" +
			"replica_lag0:ip=b,port=1,seconds=38.000;replica_lag1:ip=b,port=1,seconds=0.100"},
		"b:1": {"role:slave;master_host:a;master_port:1;master_link_status:up;slave_repl_offset:900"},
	})
	if lag := p.Node("b:1").BehindMs; lag != 0 || len(p.Problems) > 0 {
		t.Errorf("lag of %d ms, problems %v", lag, p.Problems)
	}
}
