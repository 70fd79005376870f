package shared

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/deploy"
)

var noDelay = []string{"--repl-diskless-sync-delay", "0"}

func attach(replica, master deploy.Node) {
	replica.Must("REPLICAOF", master.Host, strconv.Itoa(master.Port))
}

// awaitSeparate waits until a node has found a former peer working without it.
func awaitSeparate(n deploy.Node) {
	n.T.Helper()
	wait.For(n.T, "a separate peer", func() bool {
		status := n.Must("SHARED", "STATUS")
		return strings.Contains(status.Text(), "separate") || strings.Contains(n.Log(), "Detached from")
	})
}

// production returns a master and its replicas, which have a shared user and know each other.
func production(t *testing.T, kinds string) []deploy.Node {
	nodes := deploy.Group(t, kinds, noDelay...)
	at(t, nodes[0]).must("set", "user", "shop", "on", ">pw")
	for _, replica := range nodes[1:] {
		awaitRemembered(replica, nodes[0])
		awaitRemembered(nodes[0], replica)
	}
	return nodes
}

// stage makes changes on a detached server that would harm production.
func stage(t *testing.T, n deploy.Node) {
	at(t, n, "--force").must("set", "config", "maxmemory-samples", "9")
	at(t, n).must("set", "user", "dev", "on", "nopass", "+@all")
	at(t, n).must("delete", "user", "shop")
}

// wantUnharmed waits until a deployment agrees, and checks that nothing of stage has reached a master.
func wantUnharmed(t *testing.T, master deploy.Node, returned ...deploy.Node) {
	t.Helper()
	for _, n := range returned {
		wait.For(t, "the master's entries", func() bool { return info(n)["shared_digest"] == info(master)["shared_digest"] }, func() { t.Log(n.Log()) })
		if !accepts(n, "shop", "pw") {
			t.Error(n.Log())
		}
	}
	if hasUser(master, "dev") || !accepts(master, "shop", "pw") || setting(master, "maxmemory-samples") == "9" {
		t.Error(master.Log())
	}
}

func TestChangesOfADetachedReplicaStayBehind(t *testing.T) {
	t.Parallel()
	nodes := production(t, "kk")
	master, copied := nodes[0], nodes[1]
	copied.Must("REPLICAOF", "NO", "ONE")
	awaitSeparate(copied)
	at(t, copied).fails("If a failover is under way", "set", "config", "maxmemory-samples", "9")
	stage(t, copied)
	attach(copied, master)
	wantUnharmed(t, master, copied)
	contains(t, copied.Log(), "Dropping the shared entries")
	check(t, copied.Restart())
	attach(copied, master)
	deploy.AwaitSettled(t, master, copied)
	at(t, master).awaitProblem("user shop: its deletion was dropped")
	at(t, master, "--force").must("delete", "user", "shop")
	if out, _ := at(t, master).try("status"); strings.Contains(out, "user shop") || !strings.Contains(out, "user dev: a change was dropped") {
		t.Error(out)
	}
	check(t, os.Remove(stateFile(copied)+".dropped"))
	at(t, master).await("status")
}

func TestChangesOfAReplicaDetachedFromRedisStayBehind(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "rkk", noDelay...)
	promoted, copied := nodes[1], nodes[2]
	at(t, nodes[0]).must("set", "user", "shop", "on", ">pw")
	wait.For(t, "that the replica knows what its master is", func() bool { return strings.Contains(copied.Log(), "does not support shared entries") })
	copied.Must("REPLICAOF", "NO", "ONE")
	awaitSeparate(copied)
	stage(t, copied)
	promoted.Must("REPLICAOF", "NO", "ONE")
	attach(copied, promoted)
	wantUnharmed(t, promoted, copied)
}

func TestToolAttachesAReplicaWhoseUserMayNotExchangeEntries(t *testing.T) {
	t.Parallel()
	spec := deploy.Spec{Ours: true, File: []string{"user repl on >pw +psync +replconf +ping", "masteruser repl", "masterauth pw"}}
	master := spec.Server(t, noDelay...)
	copied := spec.Server(t, replicaOf(master)...)
	deploy.AwaitSettled(t, master, copied)
	at(t, master).must("set", "user", "shop", "on", ">pw")
	copied.Must("REPLICAOF", "NO", "ONE")
	awaitSeparate(copied)
	stage(t, copied)
	attach(copied, master)
	deploy.AwaitSettled(t, master, copied)
	contains(t, at(t, master).must("set", "user", "later", "on"), "Stored on 2 of 2 nodes")
	wantUnharmed(t, master, copied)
}

func TestChangesOfAnOldMasterStayBehind(t *testing.T) {
	t.Parallel()
	nodes := production(t, "kk")
	old, promoted := nodes[0], nodes[1]
	promoted.Must("REPLICAOF", "NO", "ONE")
	awaitSeparate(old)
	awaitSeparate(promoted)
	stage(t, old)
	at(t, promoted, "--force").must("set", "user", "later", "on")
	attach(old, promoted)
	wantUnharmed(t, promoted, old)
	awaitUser(old, "later")
}

func TestChangesOfADetachedChainStayBehindAfterAFailover(t *testing.T) {
	t.Parallel()
	nodes := production(t, "kkk")
	master, successor, copied := nodes[0], nodes[1], nodes[2]
	below := ours.Server(t, replicaOf(copied, noDelay...)...)
	copied.Must("REPLICAOF", "NO", "ONE")
	awaitUser(below, "shop")
	master.Must("FAILOVER", "TO", successor.Host, strconv.Itoa(successor.Port))
	deploy.AwaitSettled(t, successor, master)
	awaitSeparate(copied)
	stage(t, copied)
	awaitUser(below, "dev")
	attach(copied, successor)
	wantUnharmed(t, successor, copied, below)
}

func TestServerThatCannotReachItsDeploymentIsDetachedByHand(t *testing.T) {
	t.Parallel()
	nodes := production(t, "kk")
	master, copied := nodes[0], nodes[1]
	check(t, master.Kill())
	copied.Must("REPLICAOF", "NO", "ONE")
	contains(t, copied.Ask("SHARED", "DETACH", "127.0.0.1:1"), "not a former master")
	copied.Must("SHARED", "DETACH")
	stage(t, copied)
	check(t, master.StartAgain())
	wantUnharmed(t, master)
	attach(copied, master)
	wantUnharmed(t, master, copied)
}

// For its recovery, the master replicates the detached server.
func TestRecoveringMasterTakesNoChangesOfADetachedReplica(t *testing.T) {
	t.Parallel()
	nodes := production(t, "kk")
	master, copied := nodes[0], nodes[1]
	master.Must("MSET", "a", "1", "b", "2", "c", "3")
	deploy.AwaitSettled(t, nodes...)
	check(t, master.Kill())
	copied.Must("REPLICAOF", "NO", "ONE")
	copied.Must("SHARED", "DETACH")
	stage(t, copied)
	copied.Must("CONFIG", "SET", "rdb-key-save-delay", "300000") // the recovery lasts for several exchanges
	attach(copied, master)
	check(t, master.StartAgain())
	masterPeer := regexp.MustCompile(`relation\W+master`)
	wait.For(t, "the recovery", func() bool {
		// The link is up for milliseconds only, so that a wrong exchange is rare. Its cause shows all the time.
		if status := master.Must("SHARED", "STATUS"); masterPeer.MatchString(status.Text()) {
			t.Fatalf("the replica counts as the master: %s", status.Text())
		}
		return strings.Contains(master.Log(), "Recovery from the replicas finished")
	})
	wantUnharmed(t, master, copied)
}

func TestChangesOfACloneStayBehind(t *testing.T) {
	t.Parallel()
	master, clone := ours.Server(t, noDelay...), ours.Server(t)
	at(t, master).must("set", "user", "shop", "on", ">pw")
	text, err := os.ReadFile(stateFile(master))
	check(t, err)
	check(t, os.WriteFile(stateFile(clone), text, 0o600))
	check(t, clone.Restart())
	stage(t, clone)
	attach(clone, master)
	wantUnharmed(t, master, clone)
}

// The replica is promoted without the deletion, and is changed, too. Neither has seen the other one meanwhile.
func TestChangesOnBothSidesOfAFailoverMerge(t *testing.T) {
	t.Parallel()
	nodes := production(t, "kk")
	old, promoted := nodes[0], nodes[1]
	check(t, promoted.Kill())
	at(t, old).must("delete", "user", "shop")
	check(t, old.Kill())
	check(t, promoted.StartAgain())
	promoted.Must("REPLICAOF", "NO", "ONE")
	at(t, promoted).must("set", "user", "later", "on")
	check(t, old.StartAgain())
	awaitSeparate(promoted)
	promoted.Must("SHARED", "DETACH")
	attach(old, promoted)
	wait.For(t, "the deletion", func() bool { return !hasUser(promoted, "shop") })
	at(t, promoted).await("status")
	awaitUser(old, "later")
}

func TestServerAtTheApparentAddressOfAReplicaGetsNothing(t *testing.T) {
	t.Parallel()
	master, stranger := ours.Server(t, noDelay...), ours.Server(t)
	at(t, master).must("set", "user", "shop", "on")
	ours.Server(t, replicaOf(master, "--replica-announce-port", strconv.Itoa(stranger.Port))...)
	wait.For(t, "the warning", func() bool { return strings.Contains(master.Log(), "does not replicate this one") })
	if hasUser(stranger, "shop") {
		t.Error(stranger.Log())
	}
}

func TestDivergedReplicasOfRedisAreNotMerged(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "rkk", noDelay...)
	master, copied := nodes[0], nodes[1]
	at(t, master).must("set", "user", "shop", "on", ">pw")
	copied.Must("REPLICAOF", "NO", "ONE")
	copied.Must("SHARED", "DETACH")
	stage(t, copied)
	attach(copied, master)
	deploy.AwaitSettled(t, nodes...)
	at(t, master).fails("have diverged", "set", "user", "later", "on")
	copied.Must("SHARED", "RESET")
	at(t, master).must("set", "user", "later", "on")
	wantUnharmed(t, nodes[2], copied)
}
