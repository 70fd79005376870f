package shared

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/client"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
)

func TestReturningReplicaHasTheChangesBeforeItsFirstClient(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk")
	master, replica, k := nodes[0], nodes[1], at(t, nodes[0])
	k.must("set", "user", "old", "on", ">pw", "+@all")
	check(t, replica.Kill())
	wait.For(t, "that the master misses its replica", func() bool { return info(master)["connected_slaves"] == "0" })
	contains(t, k.must("delete", "user", "old"), address(replica)+": down")
	k.must("set", "user", "new", "on", ">pw")
	check(t, replica.StartAgain())
	if hasUser(replica, "old") || !hasUser(replica, "new") {
		t.Error(replica.Log())
	}
	if log := replica.Log(); strings.LastIndex(log, "Shared entries changed") > strings.LastIndex(log, "Server initialized") {
		t.Error(log)
	}
}

func TestStartEndsItsWaitForAPeerThatHangs(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk")
	at(t, nodes[0]).must("set", "user", "shop", "on", ">pw")
	check(t, nodes[0].Pause())
	defer func() { check(t, nodes[0].Resume()) }()
	check(t, nodes[1].Kill())
	check(t, nodes[1].StartAgain())
	contains(t, nodes[1].Log(), "No peer has confirmed the shared entries")
	if !hasUser(nodes[1], "shop") {
		t.Error(nodes[1].Log())
	}
}

func TestNewReplicaAndMasterWithoutItsDiskGetTheEntriesOverTLS(t *testing.T) {
	t.Parallel()
	authority := certstest.New(t)
	secure, own := deploy.Spec{Ours: true, Authority: authority}, authority.Client("tool")
	master := secure.Server(t, "--requirepass", "admin")
	k := at(t, master, "-a", "admin", "--tls", "--cacert", authority.File, "--cert", own.Cert, "--key", own.Key)
	k.must("set", "user", "repl", "on", ">pw", "+psync", "+replconf", "+ping", "+info", "+shared")
	replica := secure.Server(t, replicaOf(master, "--requirepass", "admin", "--masteruser", "repl", "--masterauth", "pw")...)
	awaitUser(replica, "repl")

	check(t, replica.Kill())
	k.must("set", "user", "shop", "on")
	check(t, replica.StartAgain())
	if !hasUser(replica, "shop") {
		t.Error(replica.Log())
	}

	path := stateFile(master)
	check(t, master.Kill())
	check(t, os.Remove(path))
	check(t, master.StartAgain())
	awaitUser(master, "shop")
}

func TestReplicaWithoutThePermissionIsNoPeer(t *testing.T) {
	t.Parallel()
	master := ours.Server(t)
	at(t, master).must("set", "user", "repl", "on", ">pw", "+psync", "+replconf", "+ping")
	replica := ours.Server(t, replicaOf(master, "--masteruser", "repl", "--masterauth", "pw")...)
	deploy.AwaitSettled(t, master, replica)
	if status := master.Must("SHARED", "STATUS"); strings.Contains(status.Text(), address(replica)) {
		t.Error(status.Text())
	}
	at(t, master).fails(address(replica)+": has no shared entries", "status")
	at(t, master).must("set", "user", "shop", "on")
	at(t, master).awaitProblem("the replication user needs +shared")
}

func TestTemporaryReplicaKeepsItsEntriesToItself(t *testing.T) {
	t.Parallel()
	temporary, host := ours.Server(t), ours.Server(t)
	at(t, temporary).must("set", "user", "guest", "on")
	temporary.Must("REPLICAOF", host.Host, strconv.Itoa(host.Port))
	deploy.AwaitSettled(t, host, temporary)
	at(t, host).awaitProblem("the master has no shared entries")
	at(t, host).fails("SHARED RESET on the replica", "set", "user", "host", "on")

	host.Must("SHARED", "MERGE", host.Ask("SHARED", "PREPARE", "USER", "host", "on"))
	at(t, host).awaitProblem("belong to different deployments")
	at(t, host).fails(address(temporary)+": has the shared entries of another deployment", "set", "user", "host", ">pw")
	if hasUser(host, "guest") || hasUser(temporary, "host") {
		t.Error("the entries have mixed")
	}
	temporary.Must("SHARED", "RESET")
	awaitUser(temporary, "host")
}

func TestNodesWithoutEntriesSendNothingAndRedisIsLeftAlone(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kkr")
	for _, n := range nodes {
		if calls := info(n)["cmdstat_shared|digest"]; calls != "" {
			t.Error(calls)
		}
	}
	nodes[2].Must("CONFIG", "RESETSTAT")
	contains(t, at(t, nodes[0]).must("set", "user", "shop", "on"), address(nodes[2])+": does not support shared entries")
	wait.For(t, "an exchange", func() bool { return info(nodes[1])["cmdstat_shared|digest"] != "" })
	if errors := info(nodes[2])["errorstat_ERR"]; errors != "count=1" || len(nodes[2].Must("ACL", "LOG").Elems) > 0 { // the tool's own question
		t.Errorf("errors of Redis: %s", errors)
	}
}

func TestConcurrentFirstChangesMakeOneSet(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk")
	var all sync.WaitGroup
	for i := range 6 {
		all.Go(func() {
			if out, ok := at(t, nodes[i%2]).try("set", "user", fmt.Sprint("u", i), "on"); !ok {
				t.Error(out)
			}
		})
	}
	all.Wait()
	at(t, nodes[0]).await("status")
	contains(t, info(nodes[1])["shared_entries"], "6")
}

func TestSynchronousGroupTakesEntries(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kkk", "--min-sync-replicas", "1", "--min-sync-timeout", "600000")
	k := at(t, nodes[1])
	k.await("set", "library", writeFile(t, cartCode))
	check(t, nodes[2].Kill())
	k.must("set", "user", "shop", "on")
	check(t, nodes[2].StartAgain())
	awaitUser(nodes[2], "shop")
	wait.For(t, "the library", func() bool { return hasCart(nodes[2]) })
}

// neverMs keeps Sentinels from failing over because the machine is busy.
const neverMs = "600000"

// monitored starts a master, two replicas and three Sentinels. All authenticate as the user ops, with the password old.
func monitored(t *testing.T) (nodes, sentinels []deploy.Node) {
	spec := deploy.Spec{Ours: true, File: []string{"user ops on >old ~* &* +@all", "masteruser ops", "masterauth old"}}
	nodes = append(nodes, spec.Server(t, "--requirepass", "admin"))
	for range 2 {
		replica := spec
		replica.File = append(replica.File, fmt.Sprint("replicaof ", nodes[0].Host, " ", nodes[0].Port))
		nodes = append(nodes, replica.Server(t, "--requirepass", "admin"))
	}
	deploy.AwaitSettled(t, nodes...)
	for range 3 {
		sentinels = append(sentinels, ours.Sentinel(t, deploy.Monitor("m", nodes[0].Host, nodes[0].Port, 2,
			"auth-user ops", "auth-pass old", "down-after-milliseconds "+neverMs, "failover-timeout 5000")...))
	}
	deploy.AwaitSentinels(t, "m", sentinels, nodes...)
	return nodes, sentinels
}

func TestPasswordRotationRefusesNoClientAndBreaksNoLink(t *testing.T) {
	t.Parallel()
	nodes, sentinels := monitored(t)
	k := at(t, sentinels[0], "-a", "admin")

	var password atomic.Pointer[string]
	var inUse sync.RWMutex // a client that has read the old password ends its attempt before that is removed
	var logins atomic.Int64
	password.Store(new("old"))
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			inUse.RLock()
			if !accepts(nodes[i%len(nodes)], "ops", *password.Load()) {
				t.Error("a client was refused")
			}
			inUse.RUnlock()
			logins.Add(1)
		}
	}()
	defer func() { close(stop); <-stopped }()
	syncs := func() string { f := info(nodes[0]); return f["sync_full"] + " " + f["sync_partial_ok"] }
	before := syncs()

	k.fails("would not accept the new replication credentials", "set", "config", "masterauth", "new")
	k.fails("Sentinels authenticate as the user ops", "set", "user", "ops", "resetpass", ">new")
	k.must("set", "user", "ops", ">new")
	k.fails("Change masterauth first", "set", "user", "ops", "<old")
	k.must("set", "config", "masterauth", "new")
	for _, s := range sentinels {
		s.Must("SENTINEL", "SET", "m", "auth-pass", "new")
	}
	inUse.Lock()
	password.Store(new("new"))
	inUse.Unlock()
	k.must("set", "user", "ops", "<old")
	so := logins.Load()
	wait.For(t, "more clients", func() bool { return logins.Load() > so+10 })

	if now := syncs(); now != before {
		t.Errorf("resyncs: %s, then %s", before, now)
	}
	nodes[0].Must("CLIENT", "KILL", "TYPE", "replica")
	nodes[0].Must("SET", "k", "v")
	deploy.AwaitSentinels(t, "m", sentinels, nodes...)
	k.await("status")
	for _, n := range nodes {
		if accepts(n, "ops", "old") {
			t.Error("the old password works")
		}
	}
}

func TestOldMasterReturnsIntoARotation(t *testing.T) {
	t.Parallel()
	nodes, sentinels := monitored(t)
	k := at(t, sentinels[0], "-a", "admin")
	k.must("set", "user", "shop", "on", ">pw", "+@all")
	k.must("set", "library", writeFile(t, cartCode))
	old, others := nodes[0], nodes[1:]
	wait.For(t, "the library on all nodes", func() bool { return hasCart(others[0]) && hasCart(others[1]) })
	awaitRemembered(old, others[0])
	check(t, old.Kill())
	downAfter := func(ms string) {
		for _, s := range sentinels {
			s.Must("SENTINEL", "SET", "m", "down-after-milliseconds", ms)
		}
	}
	downAfter("3000")
	deploy.AwaitSentinels(t, "m", sentinels, others...)
	downAfter(neverMs)

	contains(t, k.must("delete", "user", "shop"), "Stored on 2 of 3 nodes")
	k.must("set", "user", "ops", ">new")
	k.must("set", "config", "masterauth", "new")
	k.fails(address(old)+" may still need the old credentials", "set", "user", "ops", "<old")
	k.must("set", "user", "repl", "on", ">pw", "+@all")
	k.must("set", "config", "masteruser", "repl", "masterauth", "pw")
	k.fails(address(old)+" may still need the old credentials", "delete", "user", "ops")

	check(t, old.StartAgain())
	if hasUser(old, "shop") || setting(old, "masteruser") != "repl" {
		t.Error(old.Log())
	}
	k.await("set", "user", "ops", "<old")
	if _, err := login(old, "ops", "old"); !client.IsReply(err, "WRONGPASS") {
		t.Error(err)
	}
}

func TestNewReplicaWithALimitTakesTheEvictionPolicy(t *testing.T) {
	t.Parallel()
	master := ours.Server(t, noDelay...)
	at(t, master).must("set", "config", "maxmemory-policy", "allkeys-lru")
	replica := ours.Server(t, replicaOf(master, "--maxmemory", "1gb")...)
	wait.For(t, "the entries", func() bool { return info(replica)["shared_digest"] != "" })
	if policy := setting(replica, "maxmemory-policy"); policy != "allkeys-lru" {
		t.Errorf("the policy is %s:\n%s", policy, replica.Log())
	}
}

// A starting node cannot tell whether a limit from a former replica is below its data. It decides when it has loaded them.
func TestOldMasterTakesALimitAboveItsData(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk", noDelay...)
	old, successor := nodes[0], nodes[1]
	at(t, old).must("set", "user", "shop", "on", ">pw")
	awaitRemembered(old, successor)
	check(t, old.Kill())
	successor.Must("REPLICAOF", "NO", "ONE")
	at(t, successor).must("set", "config", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru")
	check(t, old.StartAgain())
	wait.For(t, "the limit and its policy", func() bool {
		return setting(old, "maxmemory") == "1073741824" && setting(old, "maxmemory-policy") == "allkeys-lru"
	})
	check(t, old.Restart())
	if limit := setting(old, "maxmemory"); limit != "1073741824" {
		t.Errorf("maxmemory %s after a restart", limit)
	}
}

// The entries arrive after the data, which the replica has therefore loaded uncompressed.
func TestNewReplicaTakesALimitThatNeedsCompression(t *testing.T) {
	t.Parallel()
	const limit = "20000000"
	master, replica := ours.Server(t, "--repl-backlog-size", "1mb"), ours.Server(t)
	at(t, master).must("set", "config", "value-compression", "yes", "maxmemory", limit)
	const fill = `for i = ARGV[1], ARGV[1] + 999 do redis.call('SET', i, string.rep('a line of a page ', 60) .. i) end`
	for first := 0; first < 30000; first += 1000 {
		master.Must("EVAL", fill, "0", strconv.Itoa(first))
	}
	for _, local := range []string{"21000000", limit} { // the shared limit returns at the next start
		master.Must("CONFIG", "SET", "maxmemory", local)
		at(t, master).fails("raise the limit first", "set", "config", "value-compression", "no")
	}
	replica.Must("REPLICAOF", master.Host, strconv.Itoa(master.Port))
	at(t, master).await("status")
	wait.For(t, "the limit on the replica", func() bool { return setting(replica, "maxmemory") == limit })
	deploy.AwaitSettled(t, master, replica)
	replica.Must("REPLICAOF", "NO", "ONE")
	replica.Must("SET", "fits", "1")
	if keys := replica.Ask("DBSIZE"); keys != "30001" {
		t.Errorf("%s keys", keys)
	}
}
