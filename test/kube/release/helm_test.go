package release

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// withEachHelm runs a test with Helm 3 and with Helm 4.
func withEachHelm(t *testing.T, test func(t *testing.T, version int)) {
	t.Parallel()
	for _, version := range []int{3, 4} {
		t.Run(fmt.Sprint("helm", version), func(t *testing.T) { test(t, version) })
	}
}

func deployWith(t *testing.T, helmVersion int, values ...string) *deployment {
	d := newDeployment(t)
	d.helmVersion = helmVersion
	d.helm(values...)
	d.verify()
	return d
}

func TestRollbackMovesTheSlots(t *testing.T) {
	withEachHelm(t, func(t *testing.T, version int) {
		d := deployWith(t, version, cluster, "cluster: {nodes: 3, replicas: 0}")
		d.during(func() {
			d.helm(cluster, "cluster: {nodes: 4, replicas: 0}")
			d.settle()
		})
		d.shards(4)
		d.rollBack(1)
		d.shards(3)
		d.rollBack(2)
		d.shards(4)
		// This pod has the settings of an upgrade, which keeps those of the installation.
		if info := d.info("my-redis-cluster-3"); info["spread_delay_seconds"] != "300" || info["physical_host"] != d.pod("my-redis-cluster-3").Spec.NodeName {
			t.Errorf("cluster-spread-delay is %q, and cluster-physical-host %q", info["spread_delay_seconds"], info["physical_host"])
		}
	})
}

// moveVolume runs the commands of the manual's section "Change the architecture", which give one pod's volume to another.
func (d *deployment) moveVolume(from, to string) {
	d.Helper()
	page, err := os.ReadFile("../../../docs/ops/kubernetes.md")
	d.must(err)
	_, section, _ := strings.Cut(string(page), "\n## Change the architecture\n")
	_, block, _ := strings.Cut(section, "```sh\n")
	block, _, _ = strings.Cut(block, "\nhelm upgrade")
	_, commands, found := strings.Cut(block, "\n") // the first line names the pods
	if !found {
		d.Fatal("the manual has no such commands")
	}
	d.shell(fmt.Sprintf("from=%s to=%s\n%s", from, to, commands))
}

func TestChangeOfArchitectureKeepsTheDataOrIsRefused(t *testing.T) {
	withEachHelm(t, func(t *testing.T, version int) {
		const oneSentinel = "{sentinel: {enabled: true, quorum: 1}, replica: {replicaCount: 1}}"
		const steps = "Give the master's volume to the claim redis-data-"
		d := deployWith(t, version, standalone)
		d.upgrade(oneReplica)
		d.refused(steps+"my-redis-node-0", oneSentinel)
		d.refused("kvorum cluster import", cluster)
		d.refused(steps+"other-master-0", oneReplica, "fullnameOverride: other")
		d.upgrade(standalone) // revision 3

		// An operator who does only the first step is stopped, too.
		d.kubectl("delete", "statefulset", "my-redis-master")
		d.refused("pvc/redis-data-my-redis-master-0", oneSentinel)
		d.moveVolume(masterPod, "my-redis-node-0")
		d.helm(oneSentinel)
		d.verify()

		d.during(func() {
			d.refused(steps+masterPod, standalone)
			if err := d.runHelm("rollback", "my", "3"); err == nil || !strings.Contains(d.kubectl("logs", "job/my-redis-rollback"), "lacks the data") {
				t.Fatalf("the rollback to another architecture is not refused with the reason: %v", err)
			}
		})
		d.kubectl("delete", "secret", "--selector", "owner=helm,name=my,status=pending-rollback") // as the manual says
		d.verify()
		d.moveVolume("my-redis-node-0", masterPod)
		d.helm(oneReplica)
		d.verify()
	})
}

func TestClusterDoesNotBecomeAnEmptyServer(t *testing.T) {
	d := deploy(t, cluster, "cluster: {nodes: 3, replicas: 0}")
	d.refused("use the chart kvorum-cluster", standalone)
	d.verify()
}

func TestKubectlCopiesFilesFromTheImageWithBash(t *testing.T) {
	d := deploy(t, standalone, "image: {tag: "+os.Getenv("KVORUM_IMAGE_TAG")+"-bash}")
	d.ask(masterPod, 6379, "SAVE")
	path := t.TempDir() + "/dump.rdb"
	d.kubectl("cp", masterPod+":/data/dump.rdb", path)
	if data, err := os.ReadFile(path); !strings.HasPrefix(string(data), "REDIS") {
		t.Errorf("the copy is no RDB file: %v", err)
	}
}
