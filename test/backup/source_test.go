package backup

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/admin/backup"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
)

// Redis continues the replicas of a promoted writable replica by a partial resync, without the keys that it was written before.
func TestReplicaThatLacksKeysOfItsMasterIsNoSource(t *testing.T) {
	t.Parallel()
	nodes, r := deploy.Group(t, "rrr", append([]string{"--repl-ping-replica-period", "3600"}, noDelay...)...), newRepository(t)
	promoted, replica := nodes[1], nodes[2]
	nodes[0].Must("SET", "common", "1")
	deploy.AwaitSettled(t, nodes...)
	promoted.Must("CONFIG", "SET", "replica-read-only", "no")
	promoted.Must("SET", "own", "1")
	promoted.Must("REPLICAOF", "NO", "ONE")
	replica.Must("REPLICAOF", promoted.Host, strconv.Itoa(promoted.Port))
	deploy.AwaitSettled(t, promoted, replica)
	f := r.follow([]string{address(promoted)})
	f.awaitPoint()
	target := server(t, true)
	r.must("restore", "--to", address(target))
	if got := keysOf(target); got != "common own" {
		t.Errorf("keys: %s", got)
	}
	if !strings.Contains(f.log.Text(), "its number of keys differs") {
		t.Error("the log does not say why the replica is not read")
	}
}

// The pause after a short link grows to minutes, which no test would outlast.
func TestRestartedMasterIsFollowedWithoutBackoff(t *testing.T) {
	t.Parallel()
	master, r := server(t, false, "--save", ""), newRepository(t)
	f := r.follow([]string{address(master)})
	for range 6 {
		f.awaitPoint()
		if err := master.Restart(); err != nil {
			t.Fatal(err)
		}
	}
	master.Must("SET", "last", "1")
	f.awaitPoint()
	target := server(t, true)
	r.must("restore", "--to", address(target))
	if got := keysOf(target); got != "last" {
		t.Errorf("keys: %s", got)
	}
}

func TestSentinelsWithoutPasswordAndServersWithAUser(t *testing.T) {
	t.Parallel()
	master, r := server(t, true), newRepository(t)
	master.Must("ACL", "SETUSER", "backup", "on", ">secret", "+@all", "~*")
	sentinel := deploy.Spec{}.Sentinel(t, deploy.Monitor("shop", master.Host, master.Port, 1)...)
	r.follow([]string{address(sentinel)}, func(o *backup.Options) {
		o.Servers.User, o.Servers.Password = "backup", "secret"
		o.Sentinels = o.Servers
	}).awaitPoint()
}

func TestServerThatBecomesAClusterNodeIsNotFollowed(t *testing.T) {
	t.Parallel()
	master, r := server(t, true), newRepository(t)
	f := r.follow([]string{address(master)})
	f.awaitPoint()
	if err := master.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := master.StartAgainWith(deploy.InCluster(t, 2000)...); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the end of the stream", func() bool {
		return strings.Contains(f.log.Text(), "is interrupted; retrying: It has become a cluster node")
	})
	if bases := f.stats.Bases.Load(); bases != 1 {
		t.Errorf("%d bases", bases)
	}
}
