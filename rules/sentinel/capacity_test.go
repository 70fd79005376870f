package sentinel

import (
	"strings"
	"testing"
)

func TestOnlyAPlannedFailoverPrefersCapacity(t *testing.T) {
	const small, large = "10.0.0.2", "10.0.0.3"
	for name, c := range map[string]struct {
		masterSays, largeSays string
		crash                 bool
		want                  string
	}{
		"planned":      {want: large},
		"a crash":      {crash: true, want: small},
		"a full cache": {masterSays: "maxmemory:50", want: small},
		"priority":     {largeSays: "slave_priority:200", want: small},
		"no link":      {largeSays: "master_link_status:down", want: small},
		"far behind":   {largeSays: "slave_repl_offset:2", want: small},
	} {
		s := watchServers(t, map[string]*puppetServer{
			"10.0.0.1": {runID: "a", replicas: []string{small, large}, says: c.masterSays + "\r\n"},
			small:      {runID: "b", says: "slave_repl_offset:90000001\r\nused_memory:60\r\nmaxmemory:50\r\n"},
			large:      {runID: "c", says: "slave_repl_offset:90000000\r\n" + c.largeSays + "\r\n"},
		}, "sentinel monitor m2 10.0.0.1 6379 1", "sentinel down-after-milliseconds m2 5000")
		s.run(5000)
		if c.crash {
			s.end("10.0.0.1")
		} else if err := s.m.Failover(s.now, "m2"); err != nil {
			t.Fatal(err)
		}
		s.run(10_000)
		if _, after, _ := strings.Cut(strings.Join(s.seen, "\n"), "+selected-slave slave "); !strings.HasPrefix(after, c.want) {
			t.Errorf("%s: want %s, selected %q", name, c.want, after)
		}
	}
}
