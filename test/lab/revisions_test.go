//go:build portable

package lab

import (
	"errors"
	"os"
	"testing"

	"kvorum/internal/need"
)

func TestStatusFollowsAChange(t *testing.T) {
	need.Long(t)
	runEach(t, asynchronous, func(l *Lab, args string) {
		l.Deploy(args + " --no-tls --maxmemory 1gb")
		a, b, c := l.Hosts[0], l.Hosts[1], l.Hosts[2]
		stale := l.T.TempDir()
		l.Must(os.CopyFS(stale, os.DirFS(a.Source())))

		l.change(nil, "--maxmemory 2gb")
		l.Must(errors.Join(a.Install(), b.Install()))
		c.awaitStatus(1, "; c.test: 1 (")
		l.Must(errors.Join(c.Install(), a.Run("restart")))
		c.awaitStatus(0, "A restart is pending on b.test, c.test.")

		a.refuses("from 2gb back to 1gb", "install", stale)
		l.Must(a.Run("install", stale, "--revert"))
		c.awaitStatus(1, "a.test: 1 (")

		l.change(nil, "--hosts d.test")
		l.Must(errors.Join(a.Install(), b.Install(), c.Install()))
		if l.isClustered() { // with Sentinels, its proxy is reported as down
			c.awaitStatus(1, "no node of d.test")
		}
	})
}

func TestStatusShowsARemovedHostThatIsBack(t *testing.T) {
	need.Long(t)
	runEach(t, asynchronous, func(l *Lab, args string) {
		data := l.deployForChanges(args + " --no-tls")
		gone, other := l.Hosts[0], l.Hosts[1]
		PowerOff(gone)
		l.change(gone, "--hosts d.test")
		l.installInTurn()
		gone.Boot()
		for _, from := range []*Host{other, gone} {
			from.awaitStatus(1, "Removed hosts are running: a.test.")
		}
		l.Must(gone.Install())
		l.wantChanged(data)
	})
}
