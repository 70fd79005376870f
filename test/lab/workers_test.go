//go:build portable

package lab

import (
	"testing"
	"time"

	"kvorum/client"
	"kvorum/resp"
)

// Each blocked worker needs a backend connection of its own. After a burst of them, the proxy closes those beyond its reserve long
// before the others.
func TestProxyClosesTheConnectionsOfABurstOfWorkers(t *testing.T) {
	Run(t, func(l *Lab) {
		const count = 600 // more than all event loops keep
		p := l.deployProxied("sentinel --async, app-proxy", ms)
		master := p.masterOf("jobs")
		var workers []*client.Conn
		for range count {
			workers = append(workers, p.dial())
		}
		for _, w := range workers {
			l.Must(w.Send(resp.AppendCommandStrings(nil, "BLPOP", "jobs", "1")))
		}
		for _, w := range workers {
			_, err := w.Read()
			l.Must(err)
		}
		during := master.Info().Clients
		time.Sleep(21 * time.Second)
		if after := master.Info().Clients; during < count || after >= count {
			l.Errorf("the master has %d clients after the burst, and %d later", during, after)
		}
	})
}
