package shared

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// clusterNode starts a node that no busy machine fails over. Without an AOF, a restarted master would wait for the node timeout.
func clusterNode(t *testing.T, spec deploy.Spec) deploy.Node {
	return spec.Server(t, append(deploy.InCluster(t, 60000), "--requirepass", "admin", "--masterauth", "admin", "--appendonly", "yes")...)
}

func TestClusterNodesThatJoinOrReturnGetTheEntries(t *testing.T) {
	t.Parallel()
	a, b, replica := clusterNode(t, ours), clusterNode(t, ours), clusterNode(t, ours)
	deploy.Form([][]deploy.Node{{a, replica}, {b}})
	k := at(t, replica, "-a", "admin")
	contains(t, k.must("set", "user", "old", "on"), "Stored on 3 of 3 nodes")
	k.must("set", "library", writeFile(t, cartCode))
	wait.For(t, "the library on the replica", func() bool { return hasCart(replica) })

	added := clusterNode(t, ours)
	added.Join(a, b, replica)
	awaitUser(added, "old")
	wait.For(t, "the library on the new master", func() bool { return hasCart(added) })

	check(t, b.Kill())
	contains(t, k.must("delete", "user", "old"), address(b)+": Connection refused")
	k.must("set", "user", "default", ">second")
	k.must("set", "config", "masterauth", "second")
	k.fails(address(b)+" may still need", "set", "user", "default", "<admin")

	// All nodes start at once.
	nodes := []deploy.Node{a, b, replica, added}
	for _, n := range slices.Delete(slices.Clone(nodes), 1, 2) {
		check(t, n.Kill())
	}
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(func() {
			if err := n.StartAgain(); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	k.await("status")
	if hasUser(b, "old") || setting(b, "masterauth") != "second" || !hasCart(b) {
		t.Error(b.Log())
	}
}

func TestResetNodeTakesNoEntriesIntoItsNextCluster(t *testing.T) {
	t.Parallel()
	a, leaver := clusterNode(t, ours), clusterNode(t, ours)
	deploy.Form([][]deploy.Node{{a}}, []deploy.Node{leaver})
	at(t, a, "-a", "admin").must("set", "user", "shop", "on")
	leaver.Must("CLUSTER", "RESET")
	wait.For(t, "that the old cluster is refused", func() bool {
		status := a.Must("SHARED", "STATUS")
		return strings.Contains(status.Text(), "not a node of this server's cluster")
	})
	if _, err := os.Stat(stateFile(leaver)); !os.IsNotExist(err) || info(leaver)["shared_entries"] != "" {
		t.Errorf("%v: %s", err, leaver.Log())
	}
}

func TestRedisInAClusterIsAskedOnceAndLogsNothing(t *testing.T) {
	t.Parallel()
	a, redis := clusterNode(t, ours), clusterNode(t, deploy.Spec{})
	deploy.Form([][]deploy.Node{{a}, {redis}})
	k := at(t, a, "-a", "admin")
	k.must("set", "user", "default", ">second")
	wait.For(t, "that the node knows what Redis is", func() bool {
		status := a.Must("SHARED", "STATUS")
		return strings.Contains(status.Text(), "unsupported")
	})
	k.fails(address(redis)+" would not accept", "set", "config", "masterauth", "second")
	k.fails(address(redis)+": the server does not support", "status")
	if log := redis.Must("ACL", "LOG"); len(log.Elems) > 0 {
		t.Error(log.Text())
	}
}

// The new node knows neither the shared replication user nor the requirepass with which the old one has started.
func TestAddedNodeGetsTheEntriesAfterARotation(t *testing.T) {
	t.Parallel()
	old, added := clusterNode(t, ours), ours.Server(t, append(deploy.InCluster(t, 60000), "--requirepass", "second")...)
	deploy.Form([][]deploy.Node{{old}})
	k := at(t, old, "-a", "admin")
	k.must("set", "user", "replica", "on", ">link", "~*", "+@all")
	k.must("set", "config", "masteruser", "replica", "masterauth", "link")
	k.must("set", "user", "default", ">second")
	out, err := exec.Command(peer.Binary(t), "cluster", "add-node", address(added), address(old), "-a", "second").CombinedOutput()
	if err != nil || !hasUser(added, "replica") {
		t.Errorf("add-node: %v\n%s", err, out)
	}
}
