package move

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// oldServerWith starts an old server that has a value in the key "key".
func (w *world) oldServerWith(value string) *peer.Server {
	s := peer.StartOracle(w.t, oldArgs...)
	w.connect(s.Sock()).Want("SET key "+value, "OK")
	return s
}

// importsFor makes the following imports read the file of a proxy.
func (w *world) importsFor(p *proxy) { w.from = []string{"--from-pool", p.args[1]} }

// stopPool kills the first proxy and its server.
func (w *world) stopPool() {
	w.signal(w.proxies[0].program, syscall.SIGKILL)
	w.proxies[0].end(w.t)
	w.must(w.old[0].Kill())
}

// Another pool with the same name, and even the same server names, neither follows the record nor changes it.
func TestPoolsOfTheSameNameAreToldApart(t *testing.T) {
	w, _, first := newSmallWorld(t)
	other := peer.StartOracle(t, oldArgs...)
	early, second := w.startOtherPool("shop", other.Sock())
	first.Want("SET key first", "OK")
	second.Want("SET key second", "OK")
	w.imports("", 0, "The cluster has all keys")
	w.awaitLog(early, "another pool with this name")
	w.awaitReport("shop", `-true"`) // the mark that later proxies of that pool go by
	second.Want("GET key", "second")
	_, late := w.startOtherPool("shop", other.Sock())
	late.Want("GET key", "second")

	own := w.from
	w.from = []string{"--from-pool", early.args[1]}
	for _, options := range []string{"", "--replace", "--back --yes", "--close"} {
		w.imports(options, 1, "another pool called shop")
	}
	second.Want("GET key", "second")

	// The same server at an address that nobody has used so far is recognized, and so is a known proxy whose server has gone.
	_, respelled := w.startOtherPool("shop", w.relay("respelled", w.old[0].Sock()))
	respelled.Want("GET key", "first")
	w.must(w.old[0].Kill())
	p := w.proxies[0]
	w.write(filepath.Base(p.args[1]), strings.Replace(w.read(p.args[1]), w.old[0].Sock(), filepath.Join(w.dir, "gone"), 1))
	w.restart(p).Want("GET key", "first")
	w.from = own
	w.imports("--close", 0, "The migration is closed")
}

// A pool that gets moves_to only after its namesake has moved is told apart by the uptime of its server, even at the namesake's address.
// After a restart of both, its proxy does not use the namesake's keys, and serves its own when moves_to is removed.
func TestOlderServerOfTheSameNameAndAddressIsAnotherPool(t *testing.T) {
	w, _, first := newSmallWorld(t)
	other := w.oldServerWith("second")
	first.Want("SET key first", "OK")
	w.imports("", 0, "The cluster has all keys")

	address := w.old[0].Sock()
	pointTo := func(s *peer.Server) {
		w.must(os.Remove(address))
		w.must(os.Symlink(s.Sock(), address))
	}
	pointTo(other)
	p := w.startPoolWith("shop", address, "server0")
	w.connect(p.sock).Want("GET key", "second")
	w.addMovesTo(p)
	w.awaitLog(p, "another pool with this name")
	w.awaitReport("shop", `-true"`)
	w.connect(p.sock).Want("GET key", "second")
	w.importsFor(p)
	w.imports("--back --yes", 1, "another pool called shop")
	pointTo(w.oldServerWith("restarted"))
	second := w.restart(p)
	w.awaitLog(p, "requests are refused")
	second.Say("GET key")
	w.reload(p, strings.Replace(w.read(p.args[1]), "moves_to", "# moves_to", 1), "has been read again")
	second.WantNext("restarted")
	first.Want("GET key", "first")
}

// A server that is down when the import of a namesake begins tells the two apart as soon as it is back.
func TestServerThatReturnsBeforeTheCutoverIsAnotherPool(t *testing.T) {
	w, _, first := newSmallWorld(t)
	first.Want("SET kept 1", "OK")
	address := filepath.Join(w.dir, "down")
	_, second := w.startOtherPool("shop", address)
	w.trap.set("DUMP", "kept")
	p := w.startImport()
	w.trap.await(t, p)
	second.Await("INFO proxy", "step=copying")
	w.must(os.Symlink(w.oldServerWith("second").Sock(), address))
	second.Await("INFO proxy", "step=none")
	w.trap.release()
	if p.end(t) != 0 {
		t.Fatal("the import has failed")
	}
	second.AwaitIs("GET key", "second")
}

// Servers and proxies come back at new addresses, as pods do, with the keys of an older snapshot.
func TestRestartAtNewAddressesStaysInTheCluster(t *testing.T) {
	w, _, c := newSmallWorld(t)
	c.Want("SET key before", "OK")
	w.imports("", 0, "The cluster has all keys")
	c.Want("SET key after", "OK")
	w.stopPool()
	_, serverless := w.startOtherPool("shop", filepath.Join(w.dir, "gone"))
	serverless.Want("GET key", "after")

	restarted := w.oldServerWith("before")
	p, c := w.startOtherPool("shop", restarted.Sock())
	c.Want("GET key", "after")
	w.importsFor(p)
	w.imports("--back --yes", 0, "have restarted or were replaced", "The old servers have all keys")
	c.Await("INFO proxy", "keys=old-servers")
	w.connect(restarted.Sock()).Want("GET key", "after")
	w.restart(p).Want("GET key", "after")
}

// An empty spare server, and a promoted replica, are older than the cutover and still belong to the pool.
func TestSuccessorsOfAnOldServerStayInTheCluster(t *testing.T) {
	t.Parallel()
	w := newPlace(t)
	w.cluster = cluster.Start(t, "k", "", "--repl-diskless-sync-delay", "0")
	masterPort, replicaPort := fmt.Sprint(peer.ReservePort(t)), fmt.Sprint(peer.ReservePort(t))
	master := peer.StartOracle(t, append([]string{"--port", masterPort}, oldArgs...)...)
	replica := w.connect(peer.StartOracle(t, append([]string{"--port", replicaPort, "--replicaof", "127.0.0.1", masterPort}, oldArgs...)...).Sock())
	spare := peer.StartOracle(t, oldArgs...)
	w.old = []*peer.Server{master}
	p, c := w.startPoolOf("shop", "127.0.0.1:"+masterPort, "")
	c.Want("SET key before", "OK")
	replica.AwaitIs("GET key", "before")
	w.importsFor(p)
	w.imports("", 0, "The cluster has all keys")
	c.Want("SET key after", "OK")
	w.stopPool()

	// The replica forgets that it has been one.
	replica.Want("REPLICAOF NO ONE", "OK")
	replica.Want("CONFIG SET repl-backlog-ttl 1", "OK")
	replica.Await("INFO replication", "master_replid2:0000000000")
	replica.Want("CONFIG RESETSTAT", "OK")
	w.from = []string{"--from-pool", w.write("promoted.yml", strings.Replace(w.read(p.args[1]), masterPort, replicaPort, 1))}
	w.imports("", 0, "moved to the cluster already")
	_, c = w.startPoolOf("shop", "127.0.0.1:"+replicaPort, "")
	c.Want("GET key", "after")
	_, c = w.startPoolOf("shop", spare.Sock(), "127.0.0.1:"+masterPort)
	c.Want("GET key", "after")
}

// After an attempt that was given up, the record binds nobody.
func TestPoolMovesAfterItsServersWereReplaced(t *testing.T) {
	for _, serverName := range []string{"server0", ""} {
		t.Run(serverName, func(t *testing.T) {
			w, _, c := newSmallWorld(t)
			c.Want("MSET kept 1 deleted 1", "OK")
			w.interrupt()
			w.stopPool()
			p, c := w.startPoolOf("shop", w.oldServerWith("new").Sock(), serverName)
			w.importsFor(p)
			options := "--resume --leftovers delete"
			if serverName == "" { // the killed import looks like a running one of another pool
				w.imports(options, 1, "--same-pool")
				options += " --same-pool"
			}
			w.imports(options, 0, "The cluster has all keys")
			c.Await("INFO proxy", "keys=cluster")
			c.Want("MGET key deleted", "[new nil]")
		})
	}
}

// A proxy that starts cannot tell another pool from outdated copies of the old servers, and so follows the record.
func TestStartingProxyFollowsTheRecordInDoubt(t *testing.T) {
	for kind, serverName := range map[string]string{"standby": "server0", "unnamed": ""} {
		t.Run(kind, func(t *testing.T) {
			w, node, c := newSmallWorld(t)
			outdated := w.oldServerWith("before")
			c.Want("SET key after", "OK")
			w.imports("", 0, "The cluster has all keys")
			w.stopPool()
			p, c := w.startPoolOf("shop", outdated.Sock(), serverName)
			c.Want("GET key", "after")
			c.Want("SET new 1", "OK")
			w.connect(node.Sock()).Want("GET new", "1")
			w.awaitLog(p, "rename this pool and restart the proxy")
			w.importsFor(p)
			w.imports("--back --yes", 1, "--same-pool")
			w.connect(outdated.Sock()).Want("GET key", "before")

			// The advice of the log.
			w.write(filepath.Base(p.args[1]), strings.Replace(w.read(p.args[1]), "shop", "renamed", 1))
			w.restart(p).Want("GET key", "before")
		})
	}
}

// A proxy that already serves the keys of other servers stays with them when it gets moves_to.
func TestServingProxyStaysOnOtherServers(t *testing.T) {
	w, _, first := newSmallWorld(t)
	first.Want("SET key first", "OK")
	w.imports("", 0, "The cluster has all keys")
	for _, requests := range []string{"GET key", "MGET key other", "MULTI,GET key,EXEC", "BLPOP list 0.01"} {
		p := w.startPoolWith("shop", w.oldServerWith("second").Sock(), "")
		c := w.connect(p.sock)
		for request := range strings.SplitSeq(requests, ",") {
			c.Ask(request)
		}
		w.addMovesTo(p)
		w.awaitLog(p, "another pool with this name")
		c.Want("GET key", "second")
	}
}

// afterMove calls a test with a pool that has moved, no proxy, and a server that has the key "key" as it was before the migration.
func afterMove(t *testing.T, test func(w *world, outdated, serverName string)) {
	for kind, serverName := range map[string]string{"standby": "server0", "unnamed": ""} {
		t.Run(kind, func(t *testing.T) {
			w, _, c := newSmallWorld(t)
			outdated := w.oldServerWith("before")
			c.Want("SET key after", "OK")
			w.imports("", 0, "The cluster has all keys")
			w.stopPool()
			test(w, outdated.Sock(), serverName)
		})
	}
}

// A proxy that has run without moves_to and has served no keys knows no more than one that starts.
func TestIdleProxyFollowsTheRecordAfterAReload(t *testing.T) {
	afterMove(t, func(w *world, outdated, serverName string) {
		p := w.startPoolWith("shop", outdated, serverName)
		c := w.connect(p.sock)
		c.Want("PING", "PONG")
		c.Want("DBSIZE", "1")
		w.addMovesTo(p)
		w.awaitReport("shop", p.sock)
		c.Want("GET key", "after")
		_, c = w.startPoolOf("shop", outdated, serverName)
		c.Want("GET key", "after")
	})
}

// A proxy that has served keys without moves_to sends no other proxy to its servers, whether it still runs or not.
func TestProxiesRefuseServersThatAnotherHasServedAfterTheMigration(t *testing.T) {
	afterMove(t, func(w *world, outdated, serverName string) {
		stray := w.startPoolWith("shop", outdated, serverName)
		w.connect(stray.sock).Want("GET key", "before")
		w.addMovesTo(stray)
		w.awaitReport("shop", `"apart"`)

		// This one gets moves_to by a reload, and a timeout that a test can wait for.
		idle := w.startPoolWith("shop", outdated, serverName)
		text := w.read(stray.args[1])
		w.reload(idle, strings.NewReplacer(stray.sock, idle.sock, "timeout: 120000", "timeout: 100").Replace(text), "has been read again")
		w.connect(idle.sock).Await("INFO proxy", "requests are refused")
		w.connect(idle.sock).Await("GET key", "--same-pool")

		restarted := w.restart(stray)
		w.awaitLog(stray, "requests are refused")
		restarted.Say("APPEND key -restarted")
		fresh := w.startPoolWith("shop", outdated, serverName, "moves_to: "+w.nodes())
		w.awaitLog(fresh, "requests are refused")
		w.importsFor(fresh)
		w.imports("--back --yes", 1, "--same-pool")
		w.imports("--same-pool --yes", 0, "now has this pool's servers")
		restarted.WantNext("15")
		w.connect(fresh.sock).AwaitIs("GET key", "after-restarted")
		w.connect(idle.sock).AwaitIs("GET key", "after-restarted")
		w.connect(outdated).Want("GET key", "before")
	})
}

// The import of version 4044435a changes the entry and leaves its origin, which then names the servers of an earlier attempt.
func TestProxyFollowsAnOlderImportAfterARestartOfTheServers(t *testing.T) {
	w, node, c := newSmallWorld(t)
	c.Want("SET kept 1", "OK")
	w.interrupt()
	w.stopPool()
	_, c = w.startOtherPool("shop", w.oldServerWith("old").Sock())
	c.Want("GET key", "old")
	w.awaitReport("shop", `"apart"`)

	node.Must("SET", "key", "moved")
	var entry map[string]any
	w.must(json.Unmarshal([]byte(node.Ask("HGET", record, "entry")), &entry))
	entry["attempt"], entry["step"], entry["in_cluster"] = "older-import", "moved", true
	text, err := json.Marshal(entry)
	w.must(err)
	node.Must("HSET", record, "entry", string(text))
	c.AwaitIs("GET key", "moved")
}

// A rehearsal with a copy of the pool, and FLUSHALL, leave a record in an empty cluster. It takes no client away from the real pool.
func TestRecordOfARehearsalIsNotFollowed(t *testing.T) {
	w, node, c := newSmallWorld(t)
	production := w.oldServerWith("production")
	w.connect(production.Sock()).Want("REPLICAOF 127.0.0.1 0", "OK") // it has been through a failover
	w.connect(production.Sock()).Want("REPLICAOF NO ONE", "OK")
	reloaded := w.startPoolWith("shop", production.Sock(), "server0")
	w.connect(reloaded.sock).Want("GET key", "production")
	c.Want("SET key test", "OK")
	w.imports("", 0, "The cluster has all keys")
	w.stopPool()
	node.Must("FLUSHALL")

	w.addMovesTo(reloaded)
	w.awaitReport("shop", reloaded.sock)
	w.connect(reloaded.sock).Want("GET key", "production")
	p, c := w.startOtherPool("shop", w.relay("respelled", production.Sock()))
	c.Want("GET key", "production")
	w.restart(reloaded).Want("GET key", "production")
	w.importsFor(p)
	w.imports("", 1, "DEL "+record)
	node.Must("DEL", record)
	w.imports("", 0, "The cluster has all keys")
	node.Must("SET", "key", "moved")
	c.AwaitIs("GET key", "moved")
}

// A proxy that has followed the record keeps the pool in the cluster when that is flushed, and so do servers that have restarted.
func TestFlushedClusterKeepsItsPool(t *testing.T) {
	afterMove(t, func(w *world, outdated, serverName string) {
		_, c := w.startPoolOf("shop", outdated, serverName)
		c.Want("GET key", "after")
		w.cluster.Masters[0].Must("FLUSHALL")
		for _, server := range []string{outdated, w.oldServerWith("restarted").Sock()} {
			_, c = w.startPoolOf("shop", server, serverName)
			c.Want("GET key", "nil")
		}
	})
}

// Servers with other names are another pool until the operator confirms that they are not.
func TestOperatorSaysThatItIsTheSamePool(t *testing.T) {
	w, _, c := newSmallWorld(t)
	c.Want("SET key after", "OK")
	w.imports("", 0, "The cluster has all keys")
	w.stopPool()
	p, c := w.startPoolOf("shop", w.oldServerWith("before").Sock(), "renamed")
	w.awaitLog(p, "--same-pool")
	w.importsFor(p)
	w.imports("", 1, "--same-pool")
	w.imports("--same-pool --dry-run", 0, "clients no longer see the keys on these servers")
	w.imports("--same-pool", 1, "clients no longer see the keys on these servers", "Nothing was changed")
	w.imports("", 1, "--same-pool")
	c.Want("GET key", "before")
	w.imports("--same-pool --yes", 0, "now has this pool's servers", "moved to the cluster already")
	c.AwaitIs("GET key", "after")
	w.imports("--back --yes", 0, "The old servers have all keys")
}
