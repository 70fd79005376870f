//go:build portable

package lab

import (
	"strings"
	"testing"
	"time"

	"kvorum/client"
	"kvorum/resp"
	"kvorum/test/lab/network"
)

// Each blocked worker needs a backend connection of its own. After a burst of them, the proxy closes those beyond its reserve long
// before the others.
func TestProxyClosesTheConnectionsOfABurstOfWorkers(t *testing.T) {
	Run(t, func(l *Lab) {
		const count = 600 // more than all event loops keep
		p := l.deployProxied("sentinel --async, app-proxy", ms)
		master := p.masterOf("k")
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

// A worker whose list of jobs in progress is not empty is disconnected if a reply is lost, which a planned failover must not cause.
func TestPlannedFailoverDisconnectsNoWorker(t *testing.T) {
	Run(t, func(l *Lab) {
		p := l.deployProxied("sentinel --sync, app-proxy", ms)
		old := p.masterOf("k")
		p.dial("RPUSH taken earlier")
		var workers []*client.Conn
		for range 40 {
			workers = append(workers, p.dial())
			p.say(workers[len(workers)-1], "BLMOVE jobs taken LEFT LEFT 0")
		}
		old.Host.SetLink(l.App.Machine, network.Link{Latency: ms, BytesPerSec: 100 * kB})
		old.Host.Services(Sentinel)[0].Must("SENTINEL", "FAILOVER", Name)
		l.until("the master has changed", func() bool { return !old.IsMaster() })
		p.dial("RPUSH jobs" + strings.Repeat(" job", len(workers)))
		for _, w := range workers {
			p.wantNext(w, "job")
		}
	})
}
