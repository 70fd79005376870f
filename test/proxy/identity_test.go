package proxy

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/sentineltest"
)

func TestUsersOfTheServersDoNotWriteToAnotherServer(t *testing.T) {
	t.Parallel()
	nodes := cluster.Start(t, "kk", "")
	c, dead := behindCluster(t, nodes, "timeout: 1000", "client_auth: servers").client(t), nodes.Masters[1]
	write := "SET " + slot.TagOf(slot.Count-1) + " ours"
	c.Await(write, "OK")
	must(t, dead.Kill())
	must(t, dead.StartAgainWith("--cluster-enabled", "no"))
	c.Await(write, "it refuses the proxy: ERR This instance has cluster support disabled")
	if dead.Must("DBSIZE").Int != 0 {
		t.Error("the other server has the key")
	}
}

func TestUserWhoMayNotAskForTheNodeIDIsServed(t *testing.T) {
	t.Parallel()
	nodes := cluster.Start(t, "k", "")
	node := nodes.Masters[0]
	node.Must("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-cluster")
	c := behindCluster(t, nodes, longTimeout, "client_auth: servers").client(t)
	c.Want("AUTH app secret", "OK")
	for range 3 {
		c.Await("SET k 1", "OK")
		node.Must("CLIENT", "KILL", "USER", "app")
	}
	if stats := node.Ask("INFO", "stats"); !strings.Contains(stats, "acl_access_denied_cmd:1\r") {
		t.Errorf("the proxy has not asked exactly once:\n%s", stats)
	}
}

// The proxy measures replicas only once a second. Until then, the handshake has to notice the change.
func TestReadsDoNotGoToAnotherNodeAtAReplicasAddress(t *testing.T) {
	t.Parallel()
	nodes := cluster.Start(t, "k", "k")
	master, replica := nodes.Masters[0], nodes.Replicas[0]
	master.Must("SET", "k", "ours")
	c := behindCluster(t, nodes, longTimeout, "read_from: replicas", "replica_lag_max: 60000").client(t)
	hasRead := func() bool { return strings.Contains(replica.Ask("INFO", "commandstats"), "cmdstat_get:") }
	nodes.Until("that the replica answers reads", func() bool { return c.Ask("GET k") == "ours" && hasRead() })

	replica.Must("CLUSTER", "RESET", "HARD")
	replica.Must("CLUSTER", "ADDSLOTSRANGE", "0", strconv.Itoa(slot.Count-1))
	replica.Must("CLIENT", "KILL", "TYPE", "normal")
	replica.Must("CONFIG", "RESETSTAT")
	for range 3 {
		c.Want("GET k", "ours")
	}
	if hasRead() {
		t.Error("the node of another cluster has got a read")
	}
}

// A Redis Sentinel takes any server at the address for the master.
func TestSentinelPoolDoesNotWriteToAnotherServer(t *testing.T) {
	t.Parallel()
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "r", Masters: []string{"k"}})
	c, dead := behindSentinels(t, r, "timeout: 1000").client(t), r.Nodes[0][0]
	c.Await("SET k ours", "OK")
	stranger := deploy.Spec{Ours: true}.Server(t, "--save", "3600 1")
	stranger.Must("SET", "k", "foreign")
	stranger.Must("SAVE")
	must(t, stranger.Kill())
	must(t, dead.Kill())
	must(t, stranger.StartAgainWith("--port", strconv.Itoa(dead.Port)))
	c.Await("SET k ours", "is unrelated")
	if got := stranger.Ask("GET", "k"); got != "foreign" {
		t.Errorf("the key of the other server is %q", got)
	}
}
