package release

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"kvorum/programs/manager/plan"
	"kvorum/test/kube/node"
)

var rounds = flag.Int("rounds", 2, "how often all pods of each kind of deployment are deleted")

const (
	standalone = "architecture: standalone"
	sentinels  = "sentinel: {enabled: true}"
	cluster    = "architecture: cluster"
	newVersion = "image: {tag: " + node.NextTag + "}"
)

// deployment is a release with a client that writes to it.
type deployment struct {
	*world
	*ledger
}

// deploy installs the chart with Helm 4, and writes the first keys.
func deploy(t *testing.T, values ...string) *deployment { return deployWith(t, 4, values...) }

func newDeployment(t *testing.T) *deployment {
	t.Parallel()
	w := newWorld(t)
	return &deployment{w, &ledger{w: w, connect: func() redis.UniversalClient {
		if w.name == "my-redis-cluster" {
			return w.connectCluster()
		}
		return w.connect("my-redis-master:6379")
	}}}
}

// verify waits until all pods are ready and agree, checks that no key is lost, and writes more keys, which all replicas get.
func (d *deployment) verify() {
	d.Helper()
	d.settle()
	d.await("agreement", d.disagreement)
	d.check()
	d.write()
	d.await("agreement", d.disagreement)
}

// disagreement returns "" if every replica has the keys of its master, and all pods name the same masters.
func (d *deployment) disagreement() string {
	if d.name == "my-redis-cluster" {
		return d.clusterDisagreement()
	}
	masters := d.masters()
	if len(masters) != 1 {
		return fmt.Sprint("masters: ", masters)
	}
	host, keys := masters[0]+".my-redis-headless."+d.domain, d.info(masters[0]).Keys()
	for _, name := range d.podNames() {
		if info := d.info(name); name != masters[0] && (info["master_link_status"] != "up" || info["master_host"] != host || info.Keys() != keys) {
			return fmt.Sprintf("%s follows %s (%s) with %d keys; %s has %d", name, info["master_host"], info["master_link_status"], info.Keys(), host, keys)
		}
		if !strings.Contains(name, "-node-") {
			continue
		}
		if says := d.ask(name, 26379, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"); says != "["+host+" 6379]" {
			return fmt.Sprintf("the Sentinel of %s names %s instead of %s", name, says, host)
		}
		others := len(d.podNames()) - 1
		state := d.ask(name, 26379, "SENTINEL", "MASTER", "mymaster")
		if !strings.Contains(state, fmt.Sprintf(" num-slaves %d num-other-sentinels %[1]d ", others)) || !strings.Contains(state, " flags master ") ||
			strings.Count(d.ask(name, 26379, "SENTINEL", "REPLICAS", "mymaster"), " flags slave ") != others {
			return fmt.Sprintf("the Sentinel of %s says %s", name, state)
		}
	}
	return ""
}

func (d *deployment) masters() []string {
	return slices.DeleteFunc(d.podNames(), func(name string) bool { return d.info(name)["role"] != "master" })
}

// nodes returns what a node of a cluster says, its own line first.
func (d *deployment) nodes(pod string) []plan.Node {
	lines, _ := plan.ParseNodes(d.ask(pod, 6379, "CLUSTER", "NODES")) // an error has no lines
	if at := slices.IndexFunc(lines, func(n plan.Node) bool { return n.Is("myself") }); at > 0 {
		lines[0], lines[at] = lines[at], lines[0]
	}
	return lines
}

func (d *deployment) clusterDisagreement() string {
	names, signature := d.podNames(), ""
	keys := map[string]int64{} // number of keys, by the ID of a master
	for _, name := range names {
		lines, info := d.nodes(name), d.info(name)
		if len(lines) != len(names) || slices.ContainsFunc(lines, func(n plan.Node) bool { return strings.Contains(n.FlagText(), "fail") || !n.Connected }) ||
			!strings.Contains(d.ask(name, 6379, "CLUSTER", "INFO"), "cluster_state:ok") {
			return name + " says " + d.ask(name, 6379, "CLUSTER", "NODES")
		}
		if signature = cmp.Or(signature, plan.Signature(lines)); signature != plan.Signature(lines) {
			return name + " knows other owners of slots"
		}
		shard := cmp.Or(lines[0].MasterID, lines[0].ID)
		if have, ok := keys[shard]; ok && have != info.Keys() || lines[0].IsReplica() && info["master_link_status"] != "up" {
			return name + " is not in step"
		}
		keys[shard] = info.Keys()
	}
	return ""
}

// shards waits until the cluster has some masters, with equal parts of the slots and the same number of replicas.
func (d *deployment) shards(count int) (pods [][]string) {
	d.Helper()
	d.await(fmt.Sprint(count, " masters"), func() string {
		byMaster, names := map[string][]string{}, d.podNames()
		for _, name := range names {
			lines := d.nodes(name)
			if len(lines) == 0 {
				return name + " does not answer"
			}
			if own := &lines[0]; own.IsReplica() {
				byMaster[own.MasterID] = append(byMaster[own.MasterID], name)
			} else if part := 16384 / count; own.Slots.Len() < part-count || own.Slots.Len() > part+count {
				return fmt.Sprint(name, " has slots: ", own.Slots.Len())
			} else {
				byMaster[own.ID] = append([]string{name}, byMaster[own.ID]...)
			}
		}
		pods = nil
		for _, shard := range byMaster {
			if pods = append(pods, shard); len(shard) != len(names)/count {
				return fmt.Sprint("masters and replicas: ", byMaster)
			}
		}
		return ""
	})
	return pods
}

// upgrade rolls out another image while a client writes.
func (d *deployment) upgrade(values ...string) {
	d.Helper()
	d.during(func() {
		d.helm(append(values, newVersion)...)
		d.settle()
	})
	d.verify()
}

// askSentinels writes a key as a client does that asks the Sentinels for the master.
func (d *deployment) askSentinels() {
	d.Helper()
	aware := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "mymaster", SentinelAddrs: []string{"my-redis:26379"}, Password: d.password(), SentinelPassword: d.password(), Dialer: d.dial,
	})
	defer aware.Close()
	d.must(aware.Set(context.Background(), "by way of", "the Sentinels", 0).Err())
}

// After a restart of all pods the Sentinels wait for the master for failoverTimeout. On a busy machine its pod may take minutes.
const patientSentinels = "sentinel: {enabled: true, failoverTimeout: 600000}"

// Masters hand over to replicas that are ending, too. The first round with Sentinels begins with the last pod as the master: it
// takes writes alone for a moment, and starts last.
func TestDeletingAllPodsLosesNoWrite(t *testing.T) {
	t.Parallel()
	for name, values := range map[string]string{"replication": "", "sentinels": patientSentinels, "cluster": cluster} {
		t.Run(name, func(t *testing.T) {
			d := deploy(t, values)
			if name == "sentinels" {
				d.promote("my-redis-node-2")
			}
			for range *rounds {
				d.restartAll()
			}
		})
	}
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
	for name, values := range map[string]string{"replication": "replica: {replicaCount: 2}", "sentinels": sentinels} {
		t.Run(name, func(t *testing.T) {
			const synchronous = `commonConfiguration: "appendonly yes\nmin-sync-replicas 1"`
			d := deploy(t, values, synchronous)
			d.restartAll()
			d.upgrade(values, synchronous)
		})
	}
}
