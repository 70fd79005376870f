//go:build portable

package lab

import (
	"strings"
	"testing"
)

// The deployment also has a --data-dir, from which the restarted host must load.
func TestAdoptedMonitorSeesNoDataAndReplacesNoUser(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy("sentinel --async --no-tls --decline monitor-user --data-dir /srv/kvorum")
		own, server, sentinel := l.Services(Server)[0], l.Services(Server)[1], l.Services(Sentinel)[1]
		own.Must("ACL", "SETUSER", "monitor", "on", ">mine", "~*", "+get")
		l.change(nil, "--adopt monitor-user")
		l.Must(Install(l.Hosts...))
		if strings.Contains(l.readFile(own.File), "+slowlog|get") {
			l.Errorf("%s would lose its own user at a restart", own)
		}
		allows := func(s *Service, command string, want bool) {
			if reply := s.ask("ACL DRYRUN monitor " + command); (reply == "OK") != want {
				l.Errorf("%s at %s: %s", command, s, reply)
			}
		}
		allows(own, "GET k", true)
		allows(own, "INFO", false)
		allows(server, "SLOWLOG GET", true)
		allows(sentinel, "SENTINEL CKQUORUM shop", true)
		allows(sentinel, "SENTINEL FAILOVER shop", false)
		for _, command := range []string{"GET k", "SCAN 0", "CONFIG GET masterauth", "SLOWLOG RESET", "MONITOR", "SUBSCRIBE news"} {
			allows(server, command, false)
		}

		server.Must("CONFIG", "REWRITE")
		l.change(nil, "--decline monitor-user")
		l.Must(server.Host.Install())
		l.Must(server.Host.Run("restart"))
		allows(server, "INFO", false)
		allows(sentinel, "INFO", false)
		l.Must(mismatch(l.readFile(server.Host.Path("srv/kvorum/shop-sentinel/sentinel.state")), Name))
	})
}
