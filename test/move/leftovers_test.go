package move

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvorum/test/peer"
)

// interrupt kills an import that has copied all keys, among them "kept".
func (w *world) interrupt(options ...string) {
	w.t.Helper()
	w.trap.set("DUMP", "kept")
	p := w.startImport(options...)
	w.trap.await(w.t, p)
	w.signal(p, syscall.SIGKILL)
	p.end(w.t)
	w.trap.release()
}

// swapJournal exchanges the journals for those of another machine, which has none at first.
func (w *world) swapJournal() {
	here, there := filepath.Join(w.dir, "kvorum"), filepath.Join(w.dir, "other-machine")
	w.must(os.MkdirAll(here, 0o700))
	w.must(os.MkdirAll(there, 0o700))
	w.must(os.Rename(here, here+".tmp"))
	w.must(os.Rename(there, here))
	w.must(os.Rename(here+".tmp", there))
}

// A retry deletes what the interrupted import has copied, and never the keys that the cluster had before.
func TestRetryBringsNoDeletedKeyBack(t *testing.T) {
	for _, option := range []string{"--resume", "--replace"} {
		t.Run(option, func(t *testing.T) {
			w, node, c := newSmallWorld(t)
			node.Must("SET", "foreign", "1")
			c.Want("MSET kept 1 deleted 1", "OK")
			w.interrupt()
			c.Want("DEL deleted", "1")
			c.Want("SET kept 2", "OK")
			w.imports("", 1, "--resume")
			if option == "--resume" {
				w.imports(option, 1, "although others may use them")
			}
			w.imports(option+" --yes", 0, "The cluster has all keys")
			c.Want("MGET kept deleted foreign", "[2 nil 1]")
		})
	}
}

// A machine without the journal, or with an outdated one, cannot tell a deleted key from somebody's new one, and asks.
func TestRetryOnAnotherMachineAsksAboutUnknownKeys(t *testing.T) {
	w, node, c := newSmallWorld(t)
	c.Want("MSET kept 1 deleted 1", "OK")
	w.interrupt()
	c.Want("DEL deleted", "1")
	w.swapJournal()
	for _, options := range []string{"", "--resume", "--replace", "--dry-run"} {
		w.imports(options, 1, `"deleted"`, "--leftovers delete")
	}
	c.Want("SET later 1", "OK")
	w.interrupt("--leftovers", "delete")
	c.Want("DEL later", "1")
	w.swapJournal()
	w.imports("--resume", 1, `"later"`)
	node.Must("DEL", "later")
	node.Must("SET", "foreign", "1")
	node.Must("SET", "kept", "live") // the other application may use a name of the pool
	w.imports("--leftovers keep", 1, `"kept"`)
	w.imports("--leftovers keep --replace", 1, `"kept"`, "although others may use them")
	w.imports("--leftovers keep --replace --yes", 0, "The cluster has all keys")
	c.Want("MGET kept deleted later foreign", "[1 nil nil 1]")
}

// Two pools can share a cluster, and no option or advice deletes the keys of the pool that has moved first.
func TestSecondPoolLeavesTheFirstOneAlone(t *testing.T) {
	w, node, shop := newSmallWorld(t)
	shop.Want("MSET shop 1 both shop", "OK")
	w.imports("", 0, "The cluster has all keys")
	p, carts := w.startOtherPool("carts", peer.StartOracle(t, oldArgs...).Sock())
	carts.Want("MSET cart 1 both carts", "OK")
	w.importsFor(p)
	w.imports("--replace --leftovers delete --yes", 1, `"both"`, "live data")
	carts.Want("DEL both", "1")
	w.imports("", 0, "2 other keys", "share the cluster's keyspace", "The cluster has all keys")
	w.imports("--back --yes", 0, "keys of others")
	carts.Want("DEL cart", "1")
	for _, options := range []string{"", "--replace --leftovers delete --yes"} {
		attempt := w.startImport(strings.Fields(options)...)
		if status, text := attempt.end(t), attempt.text(); status != 1 || !strings.Contains(text, "live data") || strings.Contains(text, "FLUSH") || strings.Contains(text, "--leftovers delete") {
			t.Fatalf("import %s: status %d", options, status)
		}
	}
	shop.Want("MGET shop both", "[1 shop]")

	// The way out that the refusal names.
	shop.Want("SET shop 2", "OK")
	carts.Want("SET new 1", "OK")
	node.Must("DEL", "cart")
	w.imports("--leftovers keep --replace --yes", 1, "on the old servers")
	carts.Want("DEL shop both", "2")
	w.imports("--leftovers keep", 0, "The cluster has all keys")
	shop.Want("MGET shop both cart new", "[2 shop nil 1]")
}

// The pool that came first is rolled back while a later one stays, whose record is then deleted.
func TestRollbackRemembersThatTheClusterIsShared(t *testing.T) {
	w, node, shop := newSmallWorld(t)
	shop.Want("SET shop 1", "OK")
	w.imports("", 0, "The cluster has all keys")
	own := w.from
	p, carts := w.startOtherPool("carts", w.oldServerWith("carts").Sock())
	w.importsFor(p)
	w.imports("", 0, "The cluster has all keys")
	w.imports("--close", 0)
	carts.Await("INFO proxy", "step=final")
	w.from = own
	w.imports("--back --yes", 0, "keys of others")
	node.Must("DEL", "__kvorum_move__:carts")
	w.imports("--leftovers delete --yes", 1, "live data")
	carts.Want("GET key", "carts")
}

// Without a record, keys of the pool in the cluster hint at an earlier migration, whose other keys clients may have deleted.
func TestReplaceAsksAboutKeysThatThePoolLacks(t *testing.T) {
	w, node, c := newSmallWorld(t)
	c.Want("SET kept 2", "OK")
	node.Must("SET", "kept", "1")
	node.Must("SET", "deleted", "1")
	w.imports("--replace", 1, `"deleted"`, "deleted ones may return")
	w.imports("--replace --leftovers delete", 0, "The cluster has all keys")
	c.Want("MGET kept deleted", "[2 nil]")
}

// The journal alone is enough for a retry, after the record was deleted.
func TestRetryWithoutTheRecord(t *testing.T) {
	w, node, c := newSmallWorld(t)
	node.Must("SET", "foreign", "1")
	c.Want("MSET kept 1 deleted 1", "OK")
	w.interrupt()
	c.Want("DEL deleted", "1")
	node.Must("DEL", record)
	w.imports("--resume --yes", 0, "The cluster has all keys")
	c.Want("MGET kept deleted foreign", "[1 nil 1]")
}

// Without its record, a journal does not prove that keys are leftovers: an application may have written them since.
func TestAbandonedJournalDeletesNoLiveKey(t *testing.T) {
	for choice, want := range map[string]string{"keep": "[1 live 1]", "delete": "[1 nil 1]"} {
		t.Run(choice, func(t *testing.T) {
			w, node, c := newSmallWorld(t)
			c.Want("MSET kept 1 session 1", "OK")
			w.interrupt()
			c.Want("DEL session", "1")
			node.Must("DEL", record)
			node.Must("DEL", "kept")
			node.Must("SET", "session", "live")
			node.Must("SET", "foreign", "1")
			for _, options := range []string{"", "--replace --yes"} {
				w.imports(options, 1, `"session"`, "live data")
			}
			w.imports("--leftovers "+choice, 0, "The cluster has all keys")
			c.Want("MGET kept session foreign", want)
		})
	}
}

// Between two attempts of one pool, another pool moves to the cluster.
func TestRetryKeepsTheKeysOfALaterPool(t *testing.T) {
	w, _, shop := newSmallWorld(t)
	shop.Want("MSET kept 1 deleted 1", "OK")
	w.interrupt()
	shop.Want("DEL deleted", "1")
	own := w.from
	p, _ := w.startOtherPool("carts", w.oldServerWith("carts").Sock())
	w.importsFor(p)
	w.imports("", 0, "The cluster has all keys")
	w.from = own
	w.imports("--resume", 1, "live data of the pool carts")
	w.imports("--resume --leftovers delete --yes", 0, "The cluster has all keys")
	shop.Want("MGET kept deleted key", "[1 nil carts]")
}

// A pool that is renamed after a failed attempt finds the keys of that attempt.
func TestRenamedPoolBringsNoDeletedKeyBack(t *testing.T) {
	w, node, c := newSmallWorld(t)
	c.Want("MSET kept 1 deleted 1", "OK")
	w.interrupt()
	c.Want("DEL kept deleted", "2")
	p, _ := w.startOtherPool("renamed", w.old[0].Sock())
	w.importsFor(p)
	w.imports("--replace --yes", 1, `"deleted"`, "of the pool shop")
	w.imports("--leftovers delete", 0, "The cluster has all keys")
	w.connect(node.Sock()).Want("DBSIZE", "0")
}

// A cache evicts all the time.
func TestOperatorAcceptsEvictions(t *testing.T) {
	w, node, c := newSmallWorld(t)
	c.Want("SET kept 1", "OK")
	node.Must("SET", "cached", "1", "EX", "100000")
	w.trap.set("min-slaves-to-write", "1000000")
	p := w.startImport("--yes")
	w.trap.await(t, p)
	direct := w.connect(node.Sock())
	direct.Want("CONFIG SET maxmemory-policy volatile-lru maxmemory 1", "OK")
	direct.AwaitIs("EXISTS cached", "0")
	w.trap.release()
	if p.end(t) != 0 || !strings.Contains(p.text(), "has evicted 1 keys") {
		t.Fatal("the import has not accepted and reported the eviction")
	}
	c.Want("GET kept", "1")
}

// Under another name, the outdated keys of servers that have moved and restarted do not overwrite the cluster.
func TestServersDoNotMoveTwice(t *testing.T) {
	w, _, c := newSmallWorld(t)
	c.Want("SET deleted 1", "OK")
	w.imports("", 0, "The cluster has all keys")
	w.imports("--close", 0)
	c.Want("DEL deleted", "1")
	old := w.connect(w.old[0].Sock())
	old.Want("SLAVEOF NO ONE", "OK")
	old.Want("CONFIG SET min-replicas-to-write 0", "OK")
	p, _ := w.startOtherPool("renamed", w.old[0].Sock())
	w.from = []string{"--from-pool", p.args[1]}
	w.imports("--replace --yes", 1, "as the pool shop")
	c.Want("GET deleted", "nil")
}

// A rollback empties old servers that have no FLUSHALL and FLUSHDB, but no server that has never been in the pool.
func TestRollbackEmptiesOnlyTheServersOfThePool(t *testing.T) {
	w, _, c := newSmallWorld(t, "--rename-command", "FLUSHALL", "", "--rename-command", "FLUSHDB", "")
	c.Want("MSET kept 1 deleted 1", "OK")
	w.imports("", 0, "The cluster has all keys")
	c.Want("DEL deleted", "1")

	stranger := peer.StartOracle(t, oldArgs...)
	w.connect(stranger.Sock()).Want("SET live 1", "OK")
	p, own := w.proxies[0], w.from
	text := w.read(p.args[1])
	w.reload(p, text+"   - "+stranger.Sock()+":1 stranger\n", "has been read again")
	w.awaitReport("shop", stranger.Sock())
	w.from = []string{"--from-pool", p.args[1]}
	w.imports("--back --yes", 1, "was not a part of the migration")
	w.reload(p, text, "has been read again")
	w.awaitReport("shop", `"addresses":["`+w.old[0].Sock()+`:0"]`)

	w.from = own
	w.imports("--back --yes", 0, "The old servers have all keys")
	c.Await("INFO proxy", "keys=old-servers")
	c.Want("MGET kept deleted", "[1 nil]")
}

func TestDryRunFindsMissingCommands(t *testing.T) {
	w, node, _ := newSmallWorld(t, "--rename-command", "HMSET", "")
	old := w.connect(w.old[0].Sock())
	w.imports("--dry-run", 0, "A rollback with --back would fail", "denies HMSET")
	for _, command := range []string{"psync", "dump", "slaveof", "client|kill", "exec", "multi"} {
		old.Want("ACL SETUSER default +@all -"+command, "OK")
		w.imports("--dry-run", 1, "denies "+strings.ToUpper(strings.ReplaceAll(command, "|", " ")))
	}
	old.Want("ACL SETUSER default +@all", "OK")
	node.Must("ACL", "SETUSER", "default", "-restore")
	w.imports("--dry-run", 1, "denies RESTORE")
	old.Want("DBSIZE", "0")
}

// Each master has to take the keys of its own slots, and so has each old server in a rollback.
func TestDryRunFindsTooLittleMemory(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "", "--repl-diskless-sync-delay", "0")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
	w.addPool(1)
	w.awaitReport("shop", "run_id")
	const large = "30000000"
	w.connect(w.proxies[0].sock).Want("SETRANGE large "+large+" x", "30000001")
	var owner string
	for _, n := range w.cluster.Masters {
		if n.Ask("EXISTS", "large") == "0" {
			owner = addressOf(n)
		} else {
			n.Must("CONFIG", "SET", "maxmemory", large)
		}
	}
	w.imports("--dry-run", 0, "would move")
	for _, n := range w.cluster.Masters {
		n.Must("CONFIG", "SET", "maxmemory", large)
	}
	w.imports("--dry-run", 1, owner+" needs about")
	w.imports("", 1, "although the memory may run out")
	for _, n := range w.cluster.Masters {
		n.Must("CONFIG", "SET", "maxmemory", "0")
	}
	w.imports("", 0, "The cluster has all keys")
	w.imports("--back --dry-run", 0, "would be emptied")
	w.connect(w.old[0].Sock()).Want("CONFIG SET maxmemory "+large, "OK")
	w.imports("--back --dry-run", 1, "old servers seem to have too little memory")
}

// A key that the cluster loses after its comparison is not lost for clients.
func TestLossInTheClusterGivesTheMigrationUp(t *testing.T) {
	for complaint, cause := range map[string]string{
		"has evicted 1 keys": "CONFIG SET maxmemory-policy allkeys-lru maxmemory 1",
		"was flushed":        "FLUSHALL",
	} {
		t.Run(complaint, func(t *testing.T) {
			w, node, c := newSmallWorld(t)
			c.Want("SET kept 1", "OK")
			w.trap.set("min-slaves-to-write", "1000000")
			p := w.startImport()
			w.trap.await(t, p)
			direct := w.connect(node.Sock())
			direct.Want(cause, "OK")
			direct.AwaitIs("EXISTS kept", "0")
			w.trap.release()
			if p.end(t) != 1 || !strings.Contains(p.text(), complaint) {
				t.Fatal("the import has not noticed the loss")
			}
			c.Want("GET kept", "1")
		})
	}
}

// Function libraries go with the keys: back, and to the cluster again.
func TestLibrariesFollowARollbackAndARetry(t *testing.T) {
	w, _, c := newSmallWorld(t)
	for version, options := range []string{"", "--back --yes", "--leftovers delete"} {
		code := fmt.Sprintf("#!lua name=l\nredis.register_function('f', function() return %d end)", version)
		_, err := c.Do("FUNCTION", "LOAD", "REPLACE", code)
		w.must(err)
		w.imports(options, 0)
		c.Want("FCALL f 1 key", fmt.Sprint(version))
	}
}
