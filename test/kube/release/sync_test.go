package release

import (
	"fmt"
	"strings"
	"testing"
)

const (
	syncOn   = "sync: true"
	ninePods = "cluster: {nodes: 9, replicas: 2}"
)

// awaitSync waits until all pods are members of working groups, or until none has the setting.
func (d *deployment) awaitSync(on bool) {
	d.Helper()
	want := map[bool]string{true: "holds"}[on]
	d.await(fmt.Sprintf("sync_promise %q", want), func() string {
		for _, pod := range d.podNames() {
			if info := d.info(pod); info["role"] == "" || info["sync_promise"] != want {
				return fmt.Sprintf("%s has %q: %s", pod, info["sync_promise"], info["sync_promise_reason"])
			}
		}
		return ""
	})
}

// switchSync rolls out values that change the mode, while a client writes.
func (d *deployment) switchSync(on bool, values ...string) {
	d.Helper()
	d.rollOut(func() { d.helm(append(values, fmt.Sprint("sync: ", on))...) })
	d.awaitSync(on)
}

func TestNewReleaseWithSentinelsIsSynchronousUntilThatIsTurnedOff(t *testing.T) {
	withEachHelm(t, func(t *testing.T, version int) {
		d := deployWith(t, version, defaultSentinels)
		d.awaitSync(true)
		d.refused("set replica.replicaCount=3", defaultSentinels, "replica: {replicaCount: 2}")
		d.upgrade(defaultSentinels)
		d.awaitSync(true)

		// The master's pod is replaced last, so its replicas leave the group before it.
		d.promote("my-redis-node-0")
		d.switchSync(false, defaultSentinels)
		d.upgrade(defaultSentinels)
		d.awaitSync(false)
	})
}

func TestSynchronousReleaseLosesNoWriteWithItsMaster(t *testing.T) {
	d := deploy(t, defaultSentinels)
	d.awaitSync(true)
	for _, fault := range []func(...string){d.crash, d.lose} {
		d.during(func() {
			fault(d.masters()[0])
			d.settle()
		})
		d.verify()
		d.awaitSync(true)
	}
	d.restartAll()
}

// Neither a rendering, as by Argo CD, nor an installation on the volumes of an earlier one is known to be new.
func TestReleaseThatMayHaveDataStaysAsynchronous(t *testing.T) {
	d := newDeployment(t)
	if manifest := strings.Join(d.template(ourChart, defaultSentinels), ""); strings.Contains(manifest, "min-sync-replicas 1") {
		t.Error("helm template makes a synchronous release")
	}
	d.helm(sentinels)
	d.verify()
	d.must(d.runHelm("uninstall", "my", "--cascade", "foreground", "--wait"))
	d.helm(defaultSentinels)
	d.verify()
	d.awaitSync(false)
	d.upgrade(defaultSentinels)
	d.awaitSync(false)
	d.switchSync(true, defaultSentinels)
}

func TestSyncReplacesALineOfTheConfiguration(t *testing.T) {
	const byHand = `commonConfiguration: min-sync-replicas 1`
	d := deploy(t, "replica: {replicaCount: 2}", byHand)
	d.awaitSync(true)
	if d.info(masterPod)["aof_enabled"] != "1" {
		t.Error("a commonConfiguration that does not mention the AOF has turned it off")
	}
	d.switchSync(false, "replica: {replicaCount: 2}")
	d.switchSync(true, "replica: {replicaCount: 2}")
}

func TestNewClusterOfNinePodsIsSynchronousAndGrows(t *testing.T) {
	d := deploy(t, cluster, ninePods)
	d.awaitSync(true)
	d.refused("set cluster.replicas=2 and cluster.nodes=9", cluster)
	d.rollOut(func() { d.helm(cluster, "cluster: {nodes: 12, replicas: 2}") })
	d.shards(4)
	d.awaitSync(true)
}

func TestRunningClusterBecomesSynchronousAndAsynchronous(t *testing.T) {
	d := deploy(t, cluster)
	d.awaitSync(false)
	d.switchSync(true, cluster, ninePods)
	d.shards(3)
	d.switchSync(false, cluster, ninePods)
}
