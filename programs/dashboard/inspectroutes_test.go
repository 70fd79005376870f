package dashboard

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/kvorumtest"
	"kvorum/programs/dashboard/inspect"
)

func (s *site) details(node, part string) (tables []inspect.Table) {
	s.t.Helper()
	s.must("details", fields{"node": node, "part": part}, &tables)
	return tables
}

func TestDetailsOfAServer(t *testing.T) {
	s := watchServer(t, "slowlog-log-slower-than 0", "masterauth secret")
	s.do("GET", "two words")
	for part, want := range map[string]string{
		"info": "[role master]", "memory": "[used_memory_human ", "commands": "[get 1 ", "slow": `GET "two words"`, "clients": userConnName,
		"config": "[masterauth ••••••]",
	} {
		if have := fmt.Sprint(s.details(s.Addr(), part)); !strings.Contains(have, want) {
			t.Errorf("%s lacks %q: %.2000s", part, want, have)
		}
	}
	s.refuses("error.unknown", "details", fields{"node": s.Addr(), "part": "nothing"})
	s.refuses("error.node", "details", fields{"node": kvorumtest.Server(t).Addr(), "part": "info"})
}

func TestDetailsOfASentinelDeployment(t *testing.T) {
	t.Parallel()
	s := watch(t, kvorumtest.Sentinel(t, 1), 2)
	master, replica := s.MasterOf(""), s.ReplicasOf("")[0]
	s.at(replica, "CONFIG", "SET", "maxmemory-samples", "7", "proc-title-template", "replica")
	drift := fmt.Sprint(s.details(master, "config")[0].Rows)
	if !strings.Contains(drift, "[maxmemory-samples 5 7 ("+replica+")]") || strings.Contains(drift, "proc-title-template") {
		t.Errorf("the differences are %s", drift)
	}
	if report := s.details(s.Addr(), "explain"); len(report) != 1 || !strings.Contains(fmt.Sprint(report[0].Rows), master) {
		t.Errorf("the Sentinel says %v", report)
	}
}
