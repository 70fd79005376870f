package move

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// migrateNeighbour moves a pool called carts to the cluster, after prepare has filled it. Later imports are about the first pool again.
func (w *world) migrateNeighbour(options string, prepare func(carts client)) client {
	w.t.Helper()
	own := w.from
	p, carts := w.startOtherPool("carts", peer.StartOracle(w.t, oldArgs...).Sock())
	prepare(carts)
	w.importsFor(p)
	w.imports(options, 0, "The cluster has all keys")
	w.from = own
	return carts
}

// Keys with the names of those that an attempt has copied become another pool's: by its import, or by its clients.
func TestRetryLeavesTheKeysOfAnotherPoolAlone(t *testing.T) {
	for _, order := range []string{"flushed", "replaced", "neighbour first"} {
		t.Run(order, func(t *testing.T) {
			w, node, shop := newSmallWorld(t)
			var carts client
			fill := func(c client) { c.Want("MSET kept carts lock carts", "OK") }
			if order == "neighbour first" {
				carts = w.migrateNeighbour("", func(client) {})
			}
			shop.Want("MSET kept shop lock shop", "OK")
			p := w.holdUp("", "DUMP", "kept")
			w.signal(p, syscall.SIGINT)
			shop.Await("INFO proxy", "step=given-up")
			w.finishes(p, 1, "--resume")
			shop.Want("DEL lock", "1")
			switch order {
			case "flushed":
				node.Must("FLUSHALL")
				carts = w.migrateNeighbour("", fill)
			case "replaced":
				carts = w.migrateNeighbour("--replace --yes", fill)
			default:
				fill(carts)
			}
			for _, options := range []string{"--resume --dry-run", "--resume --yes", "--replace --yes"} {
				w.imports(options, 1, `"kept"`, `"lock"`, "live data of the pool carts")
			}
			w.imports("--resume --leftovers delete", 1, "although others may use them")
			w.imports("--replace --leftovers keep --yes", 1, `"kept"`, "live data")
			shop.Want("DEL kept", "1")
			w.imports("--leftovers keep", 0, "The cluster has all keys")
			carts.Want("MGET kept lock", "[carts carts]")
		})
	}
}

// An application has no record, but its new keys show that it has used the cluster.
func TestRetryAsksAfterAnApplicationHasWritten(t *testing.T) {
	w, node, shop := newSmallWorld(t)
	shop.Want("SET kept shop", "OK")
	w.interrupt()
	direct := w.connect(node.Sock())
	direct.Want("SET kept theirs", "OK")
	direct.Want("SET new theirs", "OK")
	w.imports("--resume", 1, `"new"`, "live data of another application")
	w.imports("--resume --leftovers keep", 1, `"kept"`, "although others may use them")
	direct.Want("GET kept", "theirs")
	w.imports("--resume --leftovers keep --yes", 0, "The cluster has all keys")
	shop.Want("MGET kept new", "[shop theirs]")
}

func TestRetryLeavesTheLibrariesOfAnotherPoolAlone(t *testing.T) {
	w, node, shop := newSmallWorld(t)
	shop.load("common", "1", "f")
	w.trap.when = w.isClosing // the libraries have been copied by then
	p := w.holdUp("", "CLIENT", "LIST")
	node.Must("FLUSHALL")
	w.finishes(p, 1, "was flushed")
	w.connect(node.Sock()).Want("FCALL f 1 key", "1")
	carts := w.migrateNeighbour("", func(c client) { c.load("common", "1", "f") })
	shop.load("common", "2", "f")
	w.imports("--resume", 1, "already has the function library common")
	shop.Want("FUNCTION DELETE common", "OK")
	w.imports("--resume", 0, "no longer has the function library common", "The cluster has all keys")
	carts.Want("FCALL f 1 key", "1")
}

func TestDatabasesThatWereLeftOutAreNotCalledMoved(t *testing.T) {
	w, _, _ := newSmallWorld(t)
	old := w.connect(w.old[0].Sock())
	old.Want("SET key 0", "OK")
	old.Want("MOVE key 1", "1")
	w.imports("--databases 0", 0, "The cluster has all keys")
	w.imports("--databases 0", 0, "already")
	for _, options := range []string{"--databases all", "--databases 0,1", ""} {
		w.imports(options, 1, "Only DB 0", "--back")
	}
	p := w.startImport("--close")
	if p.end(t) != 0 || !strings.Contains(p.text(), "DB 1 was not migrated") || strings.Contains(p.text(), "can be stopped") {
		t.Fatal("--close does not tell that the old servers have the only copy of a database")
	}
}

func TestDryRunTellsWhatStaysBehind(t *testing.T) {
	w, _, c := newSmallWorld(t, "--rename-command", "FUNCTION", "HIDDEN", "--repl-diskless-sync", "no")
	_, err := w.connect(w.old[0].Sock()).Do("HIDDEN", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 1 end)")
	w.must(err)
	c.Want("SELECT 1", "OK")
	c.Want("LPOP queue", "nil")
	w.imports("--dry-run", 0, "has renamed FUNCTION", "dump.rdb", "Clients have selected DB 1")
	w.imports("", 1, "although these commands will fail")
}

func TestServerOfAnotherPoolIsFoundUnderAnotherName(t *testing.T) {
	w, node, _ := newSmallWorld(t)
	port := fmt.Sprint(":", node.Port)
	text := poolText("127.0.0.1:1", []string{"127.0.0.1" + port}, []string{"moves_to: " + w.nodes()}) +
		strings.Replace(poolText("127.0.0.1:3", []string{"localhost" + port}, nil), "shop", "carts", 1)
	w.from = []string{"--from-pool", w.write("alias.yml", text)}
	w.imports("--dry-run", 1, "The pool carts uses the server")
}

// Another pool keeps writing a key, also between its last copy and its comparison.
func TestRollbackWhileAnotherPoolWrites(t *testing.T) {
	w, _, shop := newSmallWorld(t)
	shop.Want("SET kept 1", "OK")
	w.imports("", 0, "The cluster has all keys")
	carts := w.migrateNeighbour("", func(client) {})
	p := w.startImport("--back", "--yes")
	for running := true; running; {
		select {
		case <-p.Done():
			running = false
		default:
			carts.Ask("INCR counter")
		}
	}
	if p.end(t) != 0 {
		t.Fatal("the rollback has failed")
	}
	w.connect(w.old[0].Sock()).Want("GET kept", "1")
}

// An application may have only keys with names of the journal, and may create them at any moment.
func TestKeepDeletesNoKeyWithoutAPrompt(t *testing.T) {
	w, node, shop := newSmallWorld(t)
	shop.Want("SET kept shop", "OK")
	w.interrupt()
	direct := w.connect(node.Sock())
	direct.Want("SET kept theirs", "OK")
	w.imports("--leftovers keep", 1, "--resume")
	for _, option := range []string{"--resume", "--replace"} {
		w.imports("--leftovers keep "+option, 1, "although others may use them")
	}
	direct.Want("GETDEL kept", "theirs")
	direct.Want("SET other theirs", "OK")
	w.trap.when = func() bool { return strings.Contains(node.Ask("HGET", record, "origin"), `"shared":true`) } // the checks are over
	p := w.holdUp("--leftovers keep", "INFO")
	direct.Want("SET kept theirs", "OK")
	w.finishes(p, 1, `"kept"`)
	direct.Want("GET kept", "theirs")
}

func TestPoolKeepsItsOneDatabaseInTheCluster(t *testing.T) {
	t.Parallel()
	w := newPlace(t)
	w.cluster = cluster.Start(t, "k", "", "--repl-diskless-sync-delay", "0", "--cluster-databases", "2")
	w.old = []*peer.Server{w.oldServerWith("other")}
	w.addPool(1, "redis_db: 2")
	other, c := w.connect(w.cluster.Masters[0].Sock()), w.connect(w.proxies[0].sock)
	other.Want("SELECT 1", "OK")
	other.Want("SET key theirs", "OK")
	w.imports("", 0, "the pool has only the database of its redis_db")
	c.Await("INFO proxy", "keys=cluster")
	c.Want("FLUSHALL", "OK")
	other.Want("GET key", "theirs")
	c.Want("SELECT 1", "-ERR DB index is out of range")
}

func TestKeyWithTheNameOfARecordStopsNoRollback(t *testing.T) {
	w, node, _ := newSmallWorld(t)
	w.imports("", 0)
	node.Must("SET", "__kvorum_move__:mine", "1")
	w.imports("--back --yes", 0, "The old servers have all keys")
}
