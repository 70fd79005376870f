package shared

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/client"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

func TestEntriesSurviveFlushAndRestartAndOverrideTheConfiguration(t *testing.T) {
	t.Parallel()
	n := deploy.Spec{Ours: true, File: []string{"user old on >pw +@all", "user shop on >first +get", "timeout 5000"}}.Server(t)
	k := at(t, n)
	k.must("set", "user", "shop", ">second", "<first")
	k.must("set", "config", "timeout", "7000")
	k.must("set", "library", writeFile(t, cartCode))
	k.must("delete", "user", "old")
	n.Must("FLUSHALL")
	check(t, n.Kill())
	check(t, n.StartAgain())
	if hasUser(n, "old") || accepts(n, "shop", "first") || !accepts(n, "shop", "second") || setting(n, "timeout") != "7000" {
		t.Error(n.Log())
	}
	wait.For(t, "the library", func() bool { return hasCart(n) })
	contains(t, k.must("list"), "-@all +get")

	k.must("delete", "config", "timeout")
	k.must("delete", "library", "cart")
	if hasCart(n) {
		t.Error("the deleted library works")
	}
	check(t, n.Restart())
	if setting(n, "timeout") != "5000" {
		t.Error("a setting that is not shared any more overrides the configuration")
	}
}

func TestACLLoadKeepsSharedUsersAndDeletions(t *testing.T) {
	t.Parallel()
	n := ours.Server(t, "--aclfile", writeFile(t, "user old on >pw +@all\nuser local on >pw +@all\n"))
	old, err := login(n, "old", "pw")
	check(t, err)
	defer old.Close()
	at(t, n).must("set", "user", "shop", "on", ">pw", "+ping", "(~a:*", "+get)")
	at(t, n).must("delete", "user", "old")
	if _, err := old.Call("PING"); err == nil || client.IsReply(err) {
		t.Errorf("the deleted user keeps its connection: %v", err)
	}
	shop, err := login(n, "shop", "pw")
	check(t, err)
	defer shop.Close()
	n.Must("ACL", "LOAD")
	if _, err := shop.Call("PING"); err != nil || hasUser(n, "old") || !hasUser(n, "local") {
		t.Errorf("%v: %s", err, n.Log())
	}
	at(t, n).must("status")
}

func TestLocalChangesStayLocalAndAreDrift(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "kk")
	master, replica, k, cart := nodes[0], nodes[1], at(t, nodes[1]), writeFile(t, cartCode)
	repair := func() {
		k.must("set", "user", "shop", "on", ">pw")
		k.must("set", "config", "timeout", "7000")
		k.must("set", "library", cart)
	}
	repair()
	replica.Must("ACL", "SETUSER", "shop", ">local")
	replica.Must("CONFIG", "SET", "timeout", "8000")
	master.Must("FUNCTION", "FLUSH")
	k.fails(address(replica)+": user shop: changed on this node", "status")
	k.fails(address(replica)+": config timeout: changed on this node", "status")
	k.fails(address(master)+": library cart: changed on this node", "status")
	wait.For(t, "the drift in INFO", func() bool { return info(replica)["shared_drift"] == "2" })
	if accepts(master, "shop", "local") || setting(master, "timeout") != "7000" {
		t.Error("a local change has spread")
	}
	repair()
	k.await("status")
	wait.For(t, "the library on the replica", func() bool { return hasCart(replica) })

	master.Must("FUNCTION", "FLUSH")
	deploy.AwaitSettled(t, nodes...)
	replica.Must("REPLICAOF", "NO", "ONE")
	wait.For(t, "the library on the promoted replica", func() bool { return hasCart(replica) })
}

func TestValueThatOneNodeRejectsChangesNothing(t *testing.T) {
	t.Parallel()
	master := ours.Server(t)
	replica := ours.Server(t, replicaOf(master, "--compatible-with", "7.2")...)
	deploy.AwaitSettled(t, master, replica)
	at(t, master).fails(address(replica)+": ERR A rule by database", "set", "user", "shop", "on", "db=1")
	if hasUser(master, "shop") {
		t.Error("the master has the user")
	}
}

func TestLibraryWaitsUntilTheMasterAcceptsWrites(t *testing.T) {
	t.Parallel()
	n := ours.Server(t, "--min-replicas-to-write", "1")
	at(t, n).fails("library cart: rejected: NOREPLICAS", "set", "library", writeFile(t, cartCode))
	n.Must("CLIENT", "PAUSE", "600000", "WRITE")
	n.Must("CONFIG", "SET", "min-replicas-to-write", "0")
	at(t, n).awaitProblem("library cart: waiting until")
	n.Must("CLIENT", "UNPAUSE")
	wait.For(t, "the library", func() bool { return hasCart(n) })
}

func TestEntriesThatCannotBeSavedAreInForceAndSavedLater(t *testing.T) {
	t.Parallel()
	n := ours.Server(t)
	path := stateFile(n)
	check(t, os.MkdirAll(filepath.Join(path, "obstacle"), 0o700)) // no file can replace a directory
	at(t, n).fails("not saved", "set", "user", "shop", "on", ">pw")
	at(t, n).fails("cannot save", "status")
	if !accepts(n, "shop", "pw") || info(n)["shared_unsaved"] != "1" {
		t.Error(n.Log())
	}
	check(t, os.RemoveAll(path))
	at(t, n).await("status")
	check(t, n.Restart())
	if !accepts(n, "shop", "pw") {
		t.Error(n.Log())
	}
}

func TestDamagedFileStopsTheStart(t *testing.T) {
	t.Parallel()
	n := ours.Server(t)
	at(t, n).must("set", "user", "shop", "off")
	text, err := os.ReadFile(stateFile(n))
	check(t, err)
	dir, port := t.TempDir(), strconv.Itoa(peer.ReservePort(t))
	path := filepath.Join(dir, "shared-"+port+".state")
	check(t, os.WriteFile(path, []byte(strings.Replace(string(text), `"off`, `"on`, 1)), 0o600))
	out, err := exec.CommandContext(t.Context(), peer.Binary(t), "server", "--bind", "127.0.0.1", "--port", port, "--dir", dir).CombinedOutput()
	if err == nil || !strings.Contains(string(out), filepath.Base(path)+": its checksum is wrong") {
		t.Errorf("%v: %s", err, out)
	}
}

func TestLimitFromAPeerEvictsNothing(t *testing.T) {
	t.Parallel()
	n, other := ours.Server(t, "--appendonly", "yes"), ours.Server(t)
	for i := range 8 {
		n.Must("SETRANGE", strconv.Itoa(i), "1000000", "x")
	}
	at(t, other).must("set", "user", "shop", "on", ">pw")
	n.Must("SHARED", "MERGE", other.Ask("SHARED", "DUMP")) // a node that joins would take the policy
	at(t, other).must("set", "config", "maxmemory", "3mb", "maxmemory-policy", "allkeys-lru")
	n.Must("SHARED", "MERGE", other.Ask("SHARED", "DUMP"))
	for range 2 {
		at(t, n).fails("config maxmemory: rejected: it could evict keys", "status")
		if limit, keys := setting(n, "maxmemory"), n.Ask("DBSIZE"); limit != "0" || keys != "8" {
			t.Errorf("maxmemory %s, %s keys", limit, keys)
		}
		if policy := setting(n, "maxmemory-policy"); policy != "noeviction" {
			t.Errorf("the policy that came with the limit is in force: %s", policy)
		}
		check(t, n.Restart())
	}
	at(t, n).must("set", "config", "maxmemory", "3mb")
	check(t, n.Restart())
	if limit := setting(n, "maxmemory"); limit != "3145728" {
		t.Errorf("maxmemory %s", limit)
	}
}

func TestReplicaOfAFullCacheTakesALateLimit(t *testing.T) {
	t.Parallel()
	nodes, other := deploy.Group(t, "kk"), ours.Server(t)
	nodes[0].Must("SETRANGE", "k", "30000000", "x")
	wait.For(t, "the key on the replica", func() bool { return nodes[1].Ask("DBSIZE") == "1" })
	used, err := strconv.Atoi(info(nodes[1])["used_memory"])
	check(t, err)
	limit := strconv.Itoa(used - used/50)
	at(t, other).must("set", "config", "maxmemory", limit)
	nodes[1].Must("SHARED", "MERGE", other.Ask("SHARED", "DUMP"))
	if got := setting(nodes[1], "maxmemory"); got != limit {
		t.Errorf("maxmemory %s, not %s", got, limit)
	}
}

// refusedAt returns the output of a server that must not start on a port in a directory.
func refusedAt(t *testing.T, dir string, port int) string {
	t.Helper()
	// A server that accepts the shared entries ends at the socket that it cannot create, with another message.
	out, _ := exec.CommandContext(t.Context(), peer.Binary(t), "server", "--bind", "127.0.0.1", "--port", strconv.Itoa(port), "--dir", dir,
		"--unixsocket", "missing/socket").CombinedOutput()
	return string(out)
}

func TestChangedPortDoesNotDropThePassword(t *testing.T) {
	t.Parallel()
	const refusal = "protect the user default"
	n := ours.Server(t)
	dir, file, port := setting(n, "dir"), stateFile(n), peer.ReservePort(t)
	at(t, n).must("set", "user", "shop", "off")
	older, err := os.ReadFile(file)
	check(t, err)
	at(t, n, "--force").must("set", "user", "default", "resetpass", ">sesame")
	if out := refusedAt(t, dir, port); strings.Contains(out, refusal) {
		t.Errorf("the file of a running server keeps another one from starting: %s", out)
	}
	check(t, n.Kill())
	contains(t, refusedAt(t, dir, port), refusal)

	own := filepath.Join(dir, "shared-"+strconv.Itoa(port)+".state")
	check(t, os.WriteFile(own, older, 0o600)) // as CONFIG SET port leaves it
	contains(t, refusedAt(t, dir, port), refusal)

	check(t, os.Rename(file, own))
	contains(t, refusedAt(t, dir, port), "Loaded 2 shared entries")
}

// A failover sends CONFIG REWRITE, before or after the deletion.
func TestRewriteSavesOnlyTheNodesOwnSettings(t *testing.T) {
	t.Parallel()
	n := deploy.Spec{Ours: true, File: []string{"timeout 5000"}}.Server(t)
	k := at(t, n)
	k.must("set", "config", "timeout", "6000", "maxmemory-policy", "allkeys-lru", "maxmemory-samples", "7")
	k.must("set", "config", "timeout", "7000")
	n.Must("CONFIG", "SET", "maxmemory-samples", "7")
	n.Must("CONFIG", "REWRITE")
	for _, name := range []string{"timeout", "maxmemory-policy", "maxmemory-samples"} {
		k.must("delete", "config", name)
	}
	n.Must("CONFIG", "REWRITE")
	check(t, n.Restart())
	for name, want := range map[string]string{"timeout": "5000", "maxmemory-policy": "noeviction", "maxmemory-samples": "7"} {
		if have := setting(n, name); have != want {
			t.Errorf("%s is %s, want %s", name, have, want)
		}
	}
}
