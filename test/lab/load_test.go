//go:build portable

package lab

import (
	"strings"
	"time"

	"kvorum/resp"
	"kvorum/test/lab/network"
)

// Deployments under load: the replicas are far away and slow, and a client writes as fast as they commit.
//
//	application ══ appLink ══► master ── hostLink ──► replicas, witness
//
// Work takes no virtual time, so a narrow link stands for all that can make a replica slow. The rates are low because each byte costs
// real CPU time. What matters is that a master that waits for nobody takes writes faster than a replica does.

var (
	hostLink = network.Link{Latency: 15 * ms, BytesPerSec: 100_000}
	appLink  = network.Link{BytesPerSec: 3 * hostLink.BytesPerSec}
)

// bulkLoader sends 8 kB with each write, which takes hostLink three times as long as a round trip.
var bulkLoader = clientKind{name: "bulk", follows: true, pipelines: 16}

// bulkRequest is what a pipeline has in front of the write that the checks look for.
var bulkRequest = resp.AppendCommandStrings(nil, "SET", tag+"filler", strings.Repeat("x", 470))

const (
	// baselineTime is for how long the throughput is measured before the fault.
	baselineTime = 5 * time.Second
	// loadDelayMax is added to the pauses that the manual states. Pacing may delay a write for so long. It also covers the twenty round
	// trips of a failover, and the transfer of a pipeline.
	loadDelayMax = time.Second
	// catchUpFactor is how many seconds a replica may take to make up for one of the fault, in which the master took all of appLink.
	// It gets half of hostLink for that, less the heartbeats and the proxy's requests.
	catchUpFactor = 10
)

func (t *trial) narrowLinks() {
	t.linkHosts(hostLink)
	for _, h := range t.Hosts {
		h.SetLink(t.App.Machine, appLink)
	}
}

// linkHosts gives each pair of the deployment's hosts a link of its own.
func (l *Lab) linkHosts(link network.Link) {
	for i, h := range l.Hosts {
		for _, other := range l.Hosts[:i] {
			h.SetLink(other.Machine, link)
		}
	}
}

// Check 7: while the load continues, the deployment regains its tolerance of a failure, and keeps it.
func (t *trial) checkTolerance() {
	catchUpMax := recoveryTime + catchUpFactor*t.ended.Sub(t.began)
	err := t.health()
	for ; err != nil && time.Since(t.ended) < catchUpMax; err = t.health() {
		time.Sleep(3 * time.Second) // each run connects to everything
	}
	if err == nil {
		t.Note("it tolerates a failure again")
		time.Sleep(recoveryTime)
		err = t.health()
	}
	if err != nil {
		t.Errorf("check 7: under load, %v after the fault: %v", time.Since(t.ended).Round(time.Second), err)
	}
}

// Check 8: the throughput returns to nine tenths of what it was.
func (t *trial) checkThroughput(w *writer, loadEnded time.Time) {
	before, after := w.throughput(t.began, baselineTime), w.throughput(loadEnded, recoveryTime)
	t.timeline.note(w.name, "pipelines per second: %.1f before the fault, %.1f after it", before, after)
	if before == 0 || after < 0.9*before {
		t.Errorf("check 8: %s wrote %.1f pipelines per second before the fault, and %.1f after it", w.name, before, after)
	}
}

// throughput returns the acknowledged writes per second in a period. One that reaches beyond the period counts in part.
func (w *writer) throughput(end time.Time, period time.Duration) float64 {
	writes := 0.0
	for _, a := range w.attempts {
		within := min(a.at.Sub(end), 0) - max(a.from.Sub(end), -period)
		if a.outcome == acknowledged && within > 0 {
			writes += within.Seconds() / a.at.Sub(a.from).Seconds()
		}
	}
	return writes / period.Seconds()
}
