//go:build portable

package lab

import (
	"testing"
	"time"
)

// After a failover, the group files of the replicas have more to say than that they are no longer intact.
func TestReadsGoOnIfAllDisksFillAfterAFailover(t *testing.T) {
	Run(t, func(l *Lab) {
		l.Deploy("sentinel --sync")
		master := func() *Service {
			l.Await(l.Settled)
			time.Sleep(5 * time.Second) // all members become intact
			return filter(l.Services(), (*Service).IsMaster)[0]
		}
		old := master()
		old.Host.SetSilent(true)
		time.Sleep(10 * time.Second)
		old.Host.SetSilent(false)

		successor := master()
		for _, h := range l.Hosts {
			h.SetDiskFull(h != successor.Host)
		}
		successor.Must("SET", "k", "v")
		successor.Host.SetDiskFull(true)
		time.Sleep(10 * time.Second)
		successor.Must("GET", "k")
	})
}
