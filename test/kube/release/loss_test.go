package release

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestMasterWithoutItsVolumeGetsTheDataOfItsReplicas(t *testing.T) {
	d := deploy(t)
	d.upgrade()
	d.lose("my-redis-master-0")
	d.verify()

	// The master is first, and only the last replica has the data.
	d.hold("my-redis-replicas-0")
	d.crash("my-redis-replicas-2")
	d.lose("my-redis-master-0", "my-redis-replicas-0", "my-redis-replicas-1")
	d.verify()
	if n, err := d.world.connect("my-redis-replicas:6379").DBSize(context.Background()).Result(); int(n) < len(d.keys) {
		t.Errorf("the service of the replicas has %d of %d keys: %v", n, len(d.keys), err)
	}
}

func TestMasterThatSavesNothingGetsTheDataOfItsReplicas(t *testing.T) {
	d := deploy(t, `{commonConfiguration: "appendonly no\nsave ''", auth: {enabled: false}, replica: {replicaCount: 1}}`)
	for range 2 {
		d.kill("my-redis-master-0", 0)
		d.verify()
	}
}

func TestSentinelsAgreeAfterLostMachinesAndVolumes(t *testing.T) {
	d := deploy(t, sentinels)
	all := d.podNames()

	// The first pod, which starts first, is the master of yesterday and lacks the newest keys.
	d.hold(all[0])
	d.crash(all[0])
	d.write()
	d.await("a replica in step", func() string {
		return unless(d.info(all[1]).Keys() == d.info(all[2]).Keys(), "different keys")
	})
	d.crash(all...)
	d.during(func() {
		d.release(all[0])
		d.settle()
	})
	d.verify()

	d.lose(d.masters()[0])
	d.verify()

	d.hold(all[0])
	d.crash(all[2])
	d.lose(all[0], all[1])
	d.verify()
}

func TestClusterSurvivesNewAddressesAndLostVolumes(t *testing.T) {
	d := deploy(t, cluster)
	d.crash(d.podNames()...)
	d.verify()

	shards := d.shards(3)
	d.lose(shards[0][0], shards[1][0], shards[2][1]) // most masters, so that no election can succeed
	d.verify()

	// Without any copy of some keys the cluster serves their slots empty.
	d.lose(d.shards(3)[0]...)
	d.keys = nil
	d.verify()
	d.shards(3)
}

func TestRandomFaults(t *testing.T) {
	t.Parallel()
	for name, values := range map[string]string{"replication": "", "sentinels": sentinels, "cluster": cluster} {
		t.Run(name, func(t *testing.T) {
			d := newDeployment(t)
			d.helm(values)
			d.shake()
		})
	}
}

// shake ends random pods and containers, in random ways and while earlier ones are still starting. One random volume is lost in
// some rounds. The first round meets pods that are still forming the deployment. Nobody writes meanwhile, so every key must survive.
func (d *deployment) shake() {
	d.Helper()
	var names []string
	for _, s := range d.statefulSets() {
		for i := range *s.Spec.Replicas {
			names = append(names, fmt.Sprint(s.Name, "-", i))
		}
	}
	d.await("the first pod", func() string { return unless(d.pod(names[0]) != nil, "it does not exist") })
	for range *rounds {
		time.Sleep(time.Duration(d.random.IntN(2000)) * time.Millisecond) // the first fault comes at a random moment
		if d.random.IntN(2) == 0 {
			name := names[d.random.IntN(len(names))]
			d.Log("lose", name)
			d.lose(name)
		}
		for range 3 {
			some := slices.DeleteFunc(slices.Clone(names), func(string) bool { return d.random.IntN(2) == 0 })
			way := d.random.IntN(3)
			d.Log(time.Now().UTC().Format(time.StampMilli), []string{"crash", "delete", "kill a container of"}[way], some)
			switch way {
			case 0:
				d.crash(some...)
			case 1:
				d.delete(some...)
			default:
				for _, name := range some {
					if p := d.pod(name); p != nil {
						d.kill(name, d.random.IntN(len(p.Spec.Containers)))
					}
				}
			}
			time.Sleep(time.Duration(d.random.IntN(3000)) * time.Millisecond) // the next fault comes at a random moment
		}
		d.verify()
	}
}
