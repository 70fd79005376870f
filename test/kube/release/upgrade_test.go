package release

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// architectures has the values of each architecture, and what else must hold once a release of it has settled.
var architectures = map[string]struct {
	values string
	check  func(*deployment)
}{
	"standalone":  {standalone, func(*deployment) {}},
	"replication": {"", (*deployment).verifyMaster},
	"sentinels":   {sentinels, (*deployment).askSentinels},
	"cluster":     {cluster, func(d *deployment) { d.shards(3) }},
}

func TestUpgradeAndRollbackLoseNoWrite(t *testing.T) {
	withEachHelm(t, func(t *testing.T, version int) {
		t.Parallel()
		for name, row := range architectures {
			t.Run(name, func(t *testing.T) {
				d := deployWith(t, version, row.values)
				password := d.password()
				pauses := []time.Duration{d.upgrade(row.values), d.rollBack(1)}
				d.runs("kvorum", password)
				row.check(d)
				if name != "standalone" && version == 4 { // the pauses do not depend on Helm
					d.pausesAreShort(pauses, row.values)
				}
			})
		}
	})
}

// The only replica is the stand-in, and is replaced at the same time as the master.
func TestWritesPauseForLessThanASecondWithOneReplica(t *testing.T) {
	d := deploy(t, oneReplica)
	d.pausesAreShort(nil, oneReplica)
}

// pausesAreShort fails unless the longest pause of the writes is a second at most in the median of five rolling updates. pauses has
// those of the updates so far; the release must run its first image.
func (d *deployment) pausesAreShort(pauses []time.Duration, values string) {
	d.Helper()
	count := func(quick bool) (n int) {
		for _, pause := range pauses {
			if (pause <= time.Second) == quick {
				n++
			}
		}
		return n
	}
	for next := true; count(true) < 3 && count(false) < 3; next = !next { // three on one side of the limit decide the median
		if next {
			pauses = append(pauses, d.upgrade(values))
		} else {
			pauses = append(pauses, d.rollOut(func() { d.helm(values) }))
		}
	}
	if count(false) == 3 {
		d.Errorf("the median of the longest pauses is above one second: %v", pauses)
	}
}

// The clients of a single server wait for Kubernetes to replace the pod. The server adds less than a second to that, and no probe is awaited.
func TestSingleServerAddsLessThanASecondToItsRestart(t *testing.T) {
	d := deploy(t, standalone)
	d.helm(standalone, "master: {readinessProbe: {initialDelaySeconds: 86400}}")
	d.await("the next pod", func() string {
		p := d.pod(masterPod)
		return unless(p != nil && p.Spec.Containers[0].ReadinessProbe.InitialDelaySeconds == 86400, "the old one")
	})
	var delays []time.Duration
	for range 5 {
		d.write()
		p := d.pod(masterPod)
		if isAvailable(p) {
			t.Fatal("the pod is ready, so the writes prove nothing")
		}
		d.locked(func() { d.keepLogs(p) })
		d.delete(masterPod)
		log := d.logOf(masterPod + "_" + string(p.UID))
		delays = append(delays, d.loggedAt(log, "Ready to accept").Sub(d.loggedAt(log, " stdout "))+d.loggedAt(log, "bye bye").Sub(d.loggedAt(log, "SIGTERM")))
	}
	d.check()
	slices.Sort(delays)
	t.Logf("start and exit take %v", delays)
	if delays[2] > time.Second {
		t.Error("the median is above one second")
	}
}

// loggedAt returns when the container runtime has received the first line of a log that has a text.
func (w *world) loggedAt(log, text string) time.Time {
	w.Helper()
	for line := range strings.Lines(log) {
		if strings.Contains(line, text) {
			at, err := time.Parse(time.RFC3339Nano, strings.Fields(line)[0])
			w.must(err)
			return at
		}
	}
	w.Fatalf("the log lacks %q:\n%s", text, log)
	return time.Time{}
}

func TestSentinelsWithoutVolumesLoseNoWriteInARollingUpgrade(t *testing.T) {
	const values = `{replica: {persistence: {enabled: false}}, auth: {sentinel: false, usePasswordFiles: false, password: "a 'b' #c"}}`
	deploy(t, sentinels, values).upgrade(sentinels, values)
}

func TestUpgradeFromAnEarlierReleaseAndRollback(t *testing.T) {
	dir := os.Getenv("KVORUM_EARLIER_TREE")
	if dir == "" {
		t.Skip("KVORUM_EARLIER_TREE names no checkout of an earlier release with its image")
	}
	t.Parallel()
	for name, row := range architectures {
		t.Run(name, func(t *testing.T) {
			d := newDeployment(t)
			chart := chartFor([]string{row.values})
			d.must(d.install(dir+"/"+strings.TrimLeft(chart, "./"), row.values, "image: {tag: earlier}"))
			d.verify()
			password := d.password()
			d.must(d.runHelm("upgrade", "my", chart, "--reuse-values", "--dry-run=server")) // these values lack the chart's newer keys
			d.rollOut(func() { d.helm(row.values, "sync: ''") })
			d.awaitSync(false)
			row.check(d)
			d.rollBack(1)
			d.runs("kvorum", password)
			row.check(d)
		})
	}
}
