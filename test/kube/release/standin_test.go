package release

import (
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
