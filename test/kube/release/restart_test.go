package release

import (
	"slices"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
)

// With Sentinels the last pod is the master at first: it starts last.
func TestDeletingAllPodsLosesNoWrite(t *testing.T) {
	withEachHelm(t, func(t *testing.T, version int) {
		t.Parallel()
		for name, values := range map[string]string{"replication": "", "sentinels": sentinels, "cluster": cluster} {
			t.Run(name, func(t *testing.T) {
				d := deployWith(t, version, values)
				if name == "sentinels" {
					d.promote("my-redis-node-2")
				}
				for range max(*rounds/2, 1) { // each Helm has half of the rounds
					d.restartAll()
				}
			})
		}
	})
}

// The master's next pod stays away until a replica has been promoted, which therefore needs the master's last writes.
func TestDeletingAllPodsLosesNoWriteIfTheMasterComesBackLate(t *testing.T) {
	t.Parallel()
	for name, values := range map[string][]string{
		"sentinels": {sentinels, "sentinel: {failoverTimeout: 10000}"},
		"cluster":   {cluster, `redis: {configmap: "cluster-node-timeout 5000\ncluster-replica-validity-factor 0"}`},
	} {
		t.Run(name, func(t *testing.T) {
			d := deploy(t, values...)
			const attemptsMax = 5
			for range attemptsMax {
				group := []string{"my-redis-node-2", "my-redis-node-0", "my-redis-node-1"} // only the last pod keeps no other one from starting
				if name == "sentinels" {
					d.promote(group[0])
				} else {
					group = d.shards(3)[0]
				}
				if d.restartWithLateMaster(group) {
					return
				}
			}
			t.Error("the kubelet is too slow: it never ran the preStop hooks within 5 seconds of each other")
		})
	}
}

// restartWithLateMaster deletes all pods, and holds the master's next pod back until a replica has replaced it. group has the master
// and then its replicas. The result is false if the kubelet has run their hooks further apart than the manual allows.
func (d *deployment) restartWithLateMaster(group []string) (conclusive bool) {
	d.Helper()
	master, keysBefore := group[0], len(d.keys)
	others := slices.DeleteFunc(d.podNames(), func(pod string) bool { return pod == master })
	var old []*core.Pod
	// An overloaded kubelet needs most of the default grace period to start a hook and to notice its end, and then kills the
	// hooks that still run. TestDeletingAllPodsLosesNoWrite shows that the pods themselves keep within that period.
	grace := new(int64(waitTimeout.Seconds()))
	d.hold(master)
	d.during(func() {
		old = d.beginEnd(others, grace)
		time.Sleep(time.Second) // the master's kubelet is the last one to learn of the deletion; nothing is awaited
		old = append(old, d.beginEnd([]string{master}, grace)...)
		d.awaitGone(old...)
	})
	var hooks []time.Time
	for _, p := range old {
		if slices.Contains(group, p.Name) {
			hooks = append(hooks, d.loggedAt(d.logOf(p.Name+"_"+string(p.UID)), "The pod is terminating"))
		}
	}
	skew := slices.MaxFunc(hooks, time.Time.Compare).Sub(slices.MinFunc(hooks, time.Time.Compare))
	d.Logf("the hooks began within %v", skew)
	conclusive = skew < 4500*time.Millisecond // a pod looks four times a second
	if !conclusive {
		d.keys = d.keys[:keysBefore]
	}
	d.write()
	d.check()
	d.release(master)
	d.verify()
	if slices.Contains(d.masters(), master) {
		d.Errorf("%s has not been replaced", master)
	}
	return conclusive
}

// restartAll deletes all pods while a client writes.
func (d *deployment) restartAll() {
	d.Helper()
	d.during(func() {
		time.Sleep(time.Duration(d.random.IntN(500)) * time.Millisecond) // the pods end at a random moment of the writes
		d.delete(d.podNames()...)
		d.settle()
	})
	d.verify()
}

// promote has the Sentinels make a pod the master.
func (d *deployment) promote(pod string) {
	d.Helper()
	d.ask(pod, 6379, "CONFIG", "SET", "replica-priority", "1")
	d.await("the priority at the Sentinel", func() string {
		replicas := d.ask(pod, 26379, "SENTINEL", "REPLICAS", "mymaster")
		return unless(strings.Contains(replicas, "slave-priority 1 "), replicas)
	})
	d.ask(pod, 26379, "SENTINEL", "FAILOVER", "mymaster")
	d.await("the promotion", func() string { return unless(slices.Equal(d.masters(), []string{pod}), d.masters()) })
	d.verify()
}

// A stateful set starts the next pod only when the previous one is ready, and no member serves before the others run.
func TestGroupWithSynchronousReplicationStartsInOrder(t *testing.T) {
	t.Parallel()
	for name, values := range map[string]string{"replication": "replica: {replicaCount: 2}", "sentinels": defaultSentinels} {
		t.Run(name, func(t *testing.T) {
			const synchronous = `commonConfiguration: "appendonly yes\nmin-sync-replicas 1"`
			d := deploy(t, values, synchronous)
			d.restartAll()
			d.upgrade(values, synchronous)
		})
	}
}
