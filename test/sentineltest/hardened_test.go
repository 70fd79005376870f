package sentineltest

import "testing"

func TestFailoverOfHardenedServers(t *testing.T) {
	t.Parallel()
	const noConfig = `rename-command CONFIG ""`
	for name, test := range map[string]struct {
		kinds   string
		lines   []string
		revoked string // after the Sentinel has checked its permissions
	}{
		"kvorum":      {kinds: "kkk", lines: []string{noConfig}},
		"synchronous": {kinds: "kkk", lines: []string{noConfig, "min-sync-replicas 1"}},
		"Redis":       {kinds: "rrr", lines: []string{noConfig, "user default on nopass ~* &* +@all -client|kill"}},
		"revoked":     {kinds: "kkk", revoked: "-config"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := Start(t, Plan{Sentinels: "k", Masters: []string{test.kinds}, NodeLines: test.lines, MasterLines: []string{"failover-timeout 3600000"}})
			old, replicas := r.Nodes[0][0], r.Nodes[0][1:]
			if test.revoked != "" {
				for _, n := range replicas {
					n.Must("ACL", "SETUSER", "default", test.revoked)
				}
			}
			r.kill(old)
			now := r.AwaitSwitch(0, old)
			r.Until("that the new master takes writes", func() bool { return now.Ask("SET", "k", "v") == "OK" })
			r.awaitKey("k", replicas...)
		})
	}
}
