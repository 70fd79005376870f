package release

import (
	"context"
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
	d.await("the end of the stand-in", func() string {
		label, role := d.pod(standInPod).Labels["kvorum/master"], d.info(masterPod)["role"]
		return unless(label == "" && role == "master", "label", label, "role", role)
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
		return unless(err == nil && !strings.Contains(line, " addr="+d.pod(standInPod).Status.PodIP+":"), line, err)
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
				return unless(strings.Contains(d.warnings(), "has stood in"), d.warnings())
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
				d.await("a master that runs", func() string { return unless(d.info(masterPod)["role"] != "", "no answer") })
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
	for name, change := range map[string]func(*deployment){
		"password": func(d *deployment) { d.helm(oneReplica, "auth: {password: new}") },
		"chart":    func(d *deployment) { d.must(d.install(d.redisChart(oneReplica))) },
	} {
		t.Run(name, func(t *testing.T) {
			d := deploy(t, oneReplica, "auth: {password: of-bitnami}")
			old := d.pod(masterPod)
			d.hold(masterPod, standInPod)
			change(d)
			d.awaitGone(old)
			if !strings.Contains(d.logOf(masterPod), "No replica stands in") {
				t.Error("the master has handed over")
			}
		})
	}
}

// The API server refuses the master's first attempts.
func TestLabelOfTheStandInGoesWhenKubernetesAnswersAgain(t *testing.T) {
	d := deploy(t, oneReplica)
	d.standIn()
	setVerb := func(verb string) {
		d.kubectl("patch", "role/my-redis-stand-in", "--type", "json", "--patch", `[{"op": "replace", "path": "/rules/0/verbs/0", "value": "`+verb+`"}]`)
	}
	setVerb("get")
	d.release(masterPod)
	d.await("a failed attempt", func() string { return unless(strings.Contains(d.logOf(masterPod), "403 Forbidden"), "none in the log") })
	setVerb("patch")
	d.verifyMaster()
}
