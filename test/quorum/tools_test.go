package quorum

import (
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

// manage runs kvorum cluster.
func manage(t *testing.T, args ...string) {
	t.Helper()
	out, err := exec.Command(peer.Binary(t), append([]string{"cluster"}, args...)...).CombinedOutput()
	t.Logf("kvorum cluster %s:\n%s", args[0], out)
	if err != nil {
		t.Fatal(err)
	}
}

// The manager builds a cluster of nodes that have the setting, imports a server of Redis, and moves slots.
func TestManagerAndMessagesInACluster(t *testing.T) {
	t.Parallel()
	var all group
	create := []string{"create", "--cluster-replicas", "1", "--cluster-yes"}
	for range 6 {
		m := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, deploy.InCluster(t, 600000))...)
		all, create = append(all, m), append(create, m.address())
	}
	manage(t, create...)
	var shards []group // the master comes first
	wait.For(t, "the promise holds in all shards", func() bool {
		shards = nil
		for _, master := range all {
			for _, replica := range all {
				if replica.info()["master_port"] == strconv.Itoa(master.port) && (group{master, replica}).whole() == master {
					shards = append(shards, group{master, replica})
				}
			}
		}
		return len(shards) == 3
	}, all.explain)

	redis := startMember(t, nil, "127.0.0.1", false)
	redis.want("DEBUG POPULATE 1000", "OK")
	manage(t, "import", all[0].address(), "--from", redis.address(), "--copy")
	from, to := shards[0][0], shards[1][0]
	manage(t, "reshard", from.address(), "--cluster-from", from.ask("CLUSTER MYID"), "--cluster-to", to.ask("CLUSTER MYID"), "--cluster-slots", "500", "--cluster-yes")
	wait.For(t, "the replicas have each key once", func() bool {
		sum := 0
		for _, g := range shards {
			n, _ := strconv.Atoi(g[1].ask("DBSIZE")) // 0 after an error
			sum += n
		}
		return sum == 1000
	}, all.explain)

	key := "key:0"
	for i := 1; strings.HasPrefix(to.ask("GET "+key), "-"); i++ {
		key = "key:" + strconv.Itoa(i)
	}
	listener := from.send("SUBSCRIBE news").want("subscribe")
	to.must(shards[1][1].Pause())
	writer := to.send("MULTI", "PUBLISH news hello", "SET "+key+" new", "EXEC")
	to.awaitCalls("publish", "1")
	from.want("PUBLISH news first", "1")
	if listener.want("message news first").Arrived() {
		t.Fatal("another node has heard of a transaction that is not safe")
	}
	to.must(shards[1][1].Resume())
	writer.want("OK", "QUEUED", "QUEUED", "0 OK")
	listener.want("message news hello")

	wait.For(t, "the replica takes over", func() bool {
		shards[1][1].ask("CLUSTER FAILOVER TAKEOVER")
		return shards[1][1].ask("GET "+key) == "new"
	}, all.explain)
	shards[1].awaitWhole()
}
