package chart

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

const (
	masterPod  = "my-redis-master-0"
	standInPod = "my-redis-replicas-0"
	oneReplica = "replica: {replicaCount: 1}"
)

// standIn ends the master's pod, keeps the next one away, and writes keys that only the stand-in has.
func (d *deployment) standIn() {
	d.Helper()
	d.hold(masterPod)
	d.during(func() { d.delete(masterPod) })
	d.write()
}

// verifyMaster checks that the master's pod has its role and all keys, and that its service leads to no other pod.
func (d *deployment) verifyMaster() {
	d.Helper()
	d.verify()
	d.await("the end of the stand-in", func() (wrong string) {
		d.locked(func() { wrong = d.pods[standInPod].labels["kvorum/master"] })
		return wrong + map[bool]string{false: "another pod is the master"}[d.info(masterPod)["role"] == "master"]
	})
}

func TestFirstReplicaTakesWritesWhileTheMasterIsAway(t *testing.T) {
	d := deploy(t, encrypted)
	d.standIn()
	lasting := d.ledger.connect()
	defer lasting.Close()
	d.must(d.writeOne(lasting))
	d.during(func() {
		d.release(masterPod)
		d.settle()
	})
	d.verifyMaster()
	d.await("a connection that no longer passes the stand-in's pod", func() string {
		line, err := lasting.Do(context.Background(), "CLIENT", "INFO").Text()
		return map[bool]string{true: fmt.Sprint(line, err)}[err != nil || strings.Contains(line, fmt.Sprint(" addr=", d.pod(standInPod).host.Address, ":"))]
	})
}

func TestWritesOfTheStandInSurviveFaults(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*deployment){
		"its machine fails": func(d *deployment) {
			d.crash(standInPod)
			d.release(masterPod)
		},
		"it comes back after the master": func(d *deployment) {
			d.hold(standInPod)
			d.crash(standInPod)
			d.release(masterPod)
			d.await("a master that waits", func() string {
				probes := d.pod(masterPod).lastProbes()
				return map[bool]string{false: "probes say:" + probes}[strings.Contains(probes, "has stood in")]
			})
			d.release(standInPod)
		},
		"the master loses its volume": func(d *deployment) {
			d.during(func() {
				d.lose(masterPod)
				d.settle()
			})
		},
		"the master fails while it takes its role back": func(d *deployment) {
			d.during(func() {
				d.release(masterPod)
				d.await("a master that runs", func() string { return map[bool]string{true: "no answer"}[d.info(masterPod)["role"] == ""] })
				d.crash(masterPod)
				d.settle()
			})
		},
		"the values turn stand-ins off": func(d *deployment) {
			d.helm(oneReplica, "master: {standIn: {enabled: false}}")
			d.release(masterPod)
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := deploy(t, oneReplica)
			d.standIn()
			fault(d)
			d.verifyMaster()
		})
	}
}

func TestMasterKeepsItsDataIfTheStandInLosesItsVolume(t *testing.T) {
	d := deploy(t, oneReplica)
	d.hold(masterPod)
	d.delete(masterPod)
	d.lose(standInPod)
	d.release(masterPod)
	d.verifyMaster()
}

// The next pod would not take the role back, or could not.
func TestMasterDoesNotHandOverBeforeAnotherPasswordOrChart(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]func(*testing.T) *release{
		"password": func(t *testing.T) *release { return render(t, oneReplica, "auth: {password: new}") },
		"chart":    func(t *testing.T) *release { return withRedis(t, oneReplica) },
	} {
		t.Run(name, func(t *testing.T) {
			d := deploy(t, oneReplica, "auth: {password: of-bitnami}")
			old := d.pod(masterPod)
			d.hold(masterPod, standInPod)
			d.apply(next(t))
			<-old.gone
			if log := old.parts[0].log.Text(); !strings.Contains(log, "No replica stands in") {
				t.Error("the master has handed over")
			}
		})
	}
}

func TestNotesSayWhyThereIsNoStandIn(t *testing.T) {
	for values, want := range map[string]string{
		"replica: {persistence: {enabled: false}}":                                     "no persistence",
		"master: {configuration: maxmemory 1gb}":                                       "differ between master and replica",
		"commonConfiguration: save 60 1":                                               "lacks appendonly yes",
		`commonConfiguration: "appendonly yes\nmin-sync-replicas 1"`:                   "only with replicas",
		"{master: {disableCommands: &d [CLIENT]}, replica: {disableCommands: *d}}":     "is disabled",
		"replica: {lifecycleHooks: {preStop: {exec: {command: [x]}}}}":                 "has a preStop",
		"master: {updateStrategy: {type: OnDelete}}":                                   "keeps the present pod",
		"{master: {serviceAccount: {create: false}}, serviceAccount: {create: false}}": "service account default",
		"networkPolicy: {allowExternalEgress: false}":                                  "network policy",
	} {
		if r := render(t, values); !strings.Contains(r.notes, want) || r.objects["Role/my-redis-stand-in"] != nil {
			t.Errorf("%s: the master has the role of a stand-in, or the notes lack %q:\n%s", values, want, r.notes)
		}
	}
}
