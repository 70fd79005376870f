package sentinel

import (
	"strings"
	"testing"
)

func TestCopiedIDIsNamedWhileTheCopyRuns(t *testing.T) {
	s := watchServers(t, map[string]*puppetServer{"10.0.0.1": puppetMaster("a", "")},
		"sentinel announce-ip 10.0.0.9", "sentinel announce-port 26379")
	hear := func(host string, times int) {
		for range times {
			s.run(2000)
			s.m.Hello(s.now, host+",26379,"+s.m.ID()+",0,m1,10.0.0.1,6379,0")
		}
	}
	hear("10.0.0.7", 1) // its own previous run
	hear("10.0.0.9", 3)
	hear("10.0.0.8", 3)
	_, err := s.m.CheckQuorum("m1")
	lines, _ := s.m.Explain(s.now, "m1")
	for _, text := range []string{s.log(), err.Error(), strings.Join(lines, "\n")} {
		if strings.Count(text, "sentinel myid") != 1 || !strings.Contains(text, "10.0.0.8:26379") {
			t.Error(text)
		}
	}
	s.run(10_000)
	if have := s.findings(); have != "" {
		t.Errorf("after the copy has stopped: %s", have)
	}
}
