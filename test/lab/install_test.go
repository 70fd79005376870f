//go:build portable

package lab

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"kvorum/internal/need"
)

// kvorum host install on new, replaced and purged hosts.

func TestHostsFormAtOnceAndSurviveReplacementAndRestart(t *testing.T) {
	need.Long(t)
	runEach(t, []string{"cluster --async", "sentinel"}, func(l *Lab, args string) {
		l.Deploy(args)
		a, b, c := l.Hosts[0], l.Hosts[1], l.Hosts[2]
		b.expect(ProxyPort, "MSET a 1 b 2 c 3", "OK")
		b.Provoked = "app"
		b.expect(ServerPort, "CONFIG GET masterauth", "NOPERM")
		l.Must(a.Install())

		a.Wipe()
		l.Must(a.Install())
		l.Must(b.Run("stop"))
		c.refuses("--force", "restart", "--timeout", "1")
		l.Must(b.Run("restart"))
		a.expect(ProxyPort, "GET b", "2<nil>")

		a.awaitStatus(0, "[OK]")
		if !l.isClustered() {
			Kill(b.Services(Proxy)...)
			a.awaitStatus(1, "Proxy b.test:6629 is unreachable")
			return
		}
		a.Wipe()
		b.Wipe()
		l.Must(mismatch(fmt.Sprint(Install(a, b)), `DATA LOSS.*backup restore .* --slots \d+-\d+ `)) // a shard has come back empty
	})
}

func TestSentinelHostsKeepTheDataThroughAPurgeAndTwoReplacements(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy("sentinel --async")
		a, b, c := l.Hosts[0], l.Hosts[1], l.Hosts[2]
		l.Must(a.Run("restart"))
		if l.masterHost() == c {
			b, c = c, b // b has the master
		}
		b.Masters()[0].Must("CONFIG", "SET", "min-replicas-to-write", "0") // the last write is to be on b alone
		for i, h := range []*Host{a, c, b} {
			b.expect(ServerPort, fmt.Sprint("SET k ", i), "OK")
			Kill(h.Services()...)
			l.Must(os.RemoveAll(h.Path("etc/kvorum")))
		}
		l.Must(errors.Join(a.Install(), c.Install(), b.Install()))
		c.expect(ServerPort, "GET k", "2<nil>")

		a.Wipe()
		b.Wipe()
		_ = a.Run("install", a.Source(), "--timeout", "1") // there is no master to wait for yet
		// The command may give up before the new Sentinel has saved its state for the first time.
		for _, path := range []string{a.Services(Sentinel)[0].File, a.Path("var/lib/kvorum/shop-sentinel/sentinel.state")} {
			l.Await(func() error { _, err := os.Stat(path); return err })
			if content := l.readFile(path); !strings.Contains(content, fmt.Sprint(c.Name, " ", ServerPort)) {
				l.T.Fatalf("the new Sentinel does not know the only server with data:\n%s", content)
			}
		}
		a.expect(ServerPort, "GET k", "2<nil>")
		l.Must(b.Install())
		b.expect(ServerPort, "GET k", "2<nil>")
	})
}

func TestEmptyFirstHostIsNoMasterWhileTheOthersAreDown(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Init("sentinel --async --no-tls" + threeHosts)
		a := l.Hosts[0]
		l.Must(a.Install())
		a.expect(ServerPort, "SET k v", "READONLY")
		a.awaitStatus(1, "kvorum host install on every host")
		a.expect(ServerPort, "PUBLISH news x", "<nil>")
		a.Provoked = "app"
		a.expect(ServerPort, "PUBLISH __sentinel__:hello x", "NOPERM")
		a.expect(SentinelPort, "PUBLISH __sentinel__:hello x", "NOPERM")
	})
}

// After an apply without --lost-site, kvorum advises to uninstall. That leaves the data directories.
func TestPurgedHostsBecomeALostSiteOneAtATime(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy("sentinel --async --backup /srv/backup")
		l.Init("sentinel --lost-site")
		for _, h := range l.Hosts {
			Kill(h.Services()...)
			l.Must(os.RemoveAll(h.Path("etc/kvorum")))
		}
		for _, h := range l.Hosts {
			state, err := login{h}.Examine()
			if err != nil || !state.HasData {
				l.Errorf("%s reports %+v, %v", h.Name, state, err)
			}
			l.Must(h.Install())
		}
		l.Hosts[0].awaitStatus(1, "kvorum host restore")
	})
}
