package release

import (
	"context"
	"fmt"
	"strings"
	"testing"

	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func TestHelmChangesTheNumberOfMasters(t *testing.T) {
	d := deploy(t, cluster, encrypted)
	for _, size := range [][2]int{{10, 1}, {6, 1}, {3, 0}, {6, 1}, {6, 0}} {
		d.during(func() {
			d.helm(cluster, encrypted, fmt.Sprintf("cluster: {nodes: %d, replicas: %d}", size[0], size[1]))
			d.settle()
		})
		d.verify()
		d.shards(size[0] / (size[1] + 1))
	}
}

// Without replicas nothing but the parts of the slots shows that the job has not finished.
func TestResizeJobFinishesTheWorkOfAKilledOne(t *testing.T) {
	size := func(nodes int) string { return fmt.Sprintf("cluster: {nodes: %d, replicas: 0}", nodes) }
	d := deploy(t, cluster, size(3))
	d.helm(cluster, size(4), "updateJob: {enabled: false}")
	d.settle()
	// One master is kept from giving slots away, so the job is killed when only a part of the slots has moved.
	d.ask("my-redis-cluster-2", 6379, "ACL", "SETUSER", "default", "-cluster|migrateslots", "-cluster|setslot")
	for _, document := range d.template(clusterChart, size(4)) {
		if strings.Contains(document, "\nkind: Job\n") && strings.Contains(document, "post-upgrade") {
			var job batch.Job
			d.must(yaml.UnmarshalStrict([]byte(document), &job))
			pod := core.Pod{ObjectMeta: job.Spec.Template.ObjectMeta, Spec: job.Spec.Template.Spec}
			pod.Name = "killed"
			d.create("pods", pod)
		}
	}
	d.await("the first slots of the new master", func() string {
		own := d.nodes("my-redis-cluster-3")
		return unless(len(own) > 0 && own[0].Slots.Len() > 0, "it has none")
	})
	d.crash("killed")
	if have := d.nodes("my-redis-cluster-3")[0].Slots.Len(); have > 3000 {
		t.Fatalf("the job is killed too late: the new master has %d slots", have)
	}
	d.ask("my-redis-cluster-2", 6379, "ACL", "SETUSER", "default", "+@all")
	d.helm(cluster, size(4))
	d.shards(4)
	d.verify()
	if n, err := d.connectCluster().Exists(context.Background(), "__kvorum_resize__").Result(); n != 0 || err != nil {
		t.Errorf("the job has left its key: %v", err)
	}

	// Parts that an operator has chosen stay as they are.
	first := d.nodes("my-redis-cluster-0")[0]
	d.kubectl("exec", "my-redis-cluster-0", "--", "kvorum", "cluster", "rebalance", "127.0.0.1:6379", "-a", d.password(), "--weight", first.ID+"=2", "--yes")
	d.helm(cluster, size(4))
	if have := d.nodes("my-redis-cluster-0")[0].Slots.Len(); have < 6000 {
		t.Errorf("the master with the weight 2 has %d slots after an upgrade", have)
	}
}

func TestSlotsComeBackWithPodsThatWereScaledAway(t *testing.T) {
	d := deploy(t, cluster, "{cluster: {nodes: 4, replicas: 0}, redis: {configmap: cluster-node-timeout 2000}}")
	d.kubectl("scale", "statefulset/my-redis-cluster", "--replicas", "3")
	d.await("slots that are down", func() string {
		return unless(strings.Contains(d.ask("my-redis-cluster-0", 6379, "CLUSTER", "INFO"), "cluster_state:fail"), "all is up")
	})
	d.kubectl("scale", "statefulset/my-redis-cluster", "--replicas", "4")
	d.verify()
}

func TestResizeJobMovesSlotsToWeakerPersistenceOnlyByForce(t *testing.T) {
	size := func(nodes int) string { return fmt.Sprintf("cluster: {nodes: %d, replicas: 0}", nodes) }
	const added = "my-redis-cluster-3"
	d := deploy(t, cluster, size(3))
	d.helm(cluster, size(4), "updateJob: {enabled: false}")
	d.settle()
	d.ask(added, 6379, "CONFIG", "SET", "appendonly", "no")
	d.refused("my-redis-cluster-resize", cluster, size(4))
	if log := d.kubectl("logs", "job/my-redis-cluster-resize"); !strings.Contains(log, "updateJob.force=true") || d.nodes(added)[0].Slots.Len() > 0 {
		t.Fatalf("the job has moved slots, or does not name the override:\n%s", log)
	}
	d.helm(cluster, size(4), "updateJob: {force: true}")
	d.shards(4)
	d.verify()
}
