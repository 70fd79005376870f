package move

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// holdUp starts the import, and returns when it has sent a request to an old server.
func (w *world) holdUp(options string, request ...string) program {
	w.t.Helper()
	w.trap.set(request...)
	p := w.startImport(strings.Fields(options)...)
	w.trap.await(w.t, p)
	return p
}

// finishes lets an import go on that is held up, and fails the test unless it ends with a status and prints a text.
func (w *world) finishes(p program, status int, text string) {
	w.t.Helper()
	w.trap.release()
	if got := p.end(w.t); got != status || !strings.Contains(p.log.Text(), text) {
		w.t.Fatalf("the import has the status %d, want %d and the text %q", got, status, text)
	}
}

// abortRollback kills a rollback that has copied all keys, among them "kept".
func (w *world) abortRollback() {
	w.t.Helper()
	p := w.holdUp("--back --yes", "DUMP", "kept")
	w.signal(p, syscall.SIGKILL)
	p.end(w.t)
	w.trap.release()
}

// newPartlyMovedWorld returns a pool whose database 0 has moved, and whose database 1 has not. in connects to a database.
func newPartlyMovedWorld(t *testing.T) (w *world, in func(db string) client) {
	t.Parallel()
	w = newPlace(t)
	w.cluster = cluster.Start(t, "k", "", "--repl-diskless-sync-delay", "0", "--cluster-databases", "4")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
	w.addPool(1)
	in = func(db string) client {
		c := w.connect(w.proxies[0].sock)
		c.Want("SELECT "+db, "OK")
		return c
	}
	in("0").Want("SET kept 1", "OK")
	in("1").Want("SET unmoved 1", "OK")
	w.imports("--databases 0", 0, "The cluster has all keys")
	return w, in
}

func TestRollbackCopiesDatabasesThatWereNotMigrated(t *testing.T) {
	w, in := newPartlyMovedWorld(t)
	in("2").Want("MSET new 1 deleted 1", "OK")
	w.abortRollback()
	in("2").Want("DEL deleted", "1")
	p := w.holdUp("--back --yes", "DUMP", "kept")
	in("3").Want("SET late 1", "OK")
	w.finishes(p, 1, "Database 3 of the cluster has got its first keys")
	w.imports("--back --yes", 0, "The old servers have all keys")
	in("1").Want("GET unmoved", "1")
	in("2").Want("MGET new deleted", "[1 nil]")
	in("3").Want("GET late", "1")
}

func TestRollbackAsksAboutADatabaseWithKeysOnBothSides(t *testing.T) {
	for side, want := range map[string]string{"cluster": "[nil 1]", "old": "[1 nil]"} {
		t.Run(side, func(t *testing.T) {
			w, in := newPartlyMovedWorld(t)
			in("1").Want("SET new 1", "OK")
			w.imports("--back --yes", 1, "Database 1 was not migrated")
			w.imports("--back --yes --prefer "+side, 0, "The keys in DB 1 of the ")
			in("1").Want("MGET unmoved new", want)
		})
	}
}

func TestRollbackRefusesAnotherRedisDB(t *testing.T) {
	w, _, _ := newSmallWorld(t)
	w.imports("", 0, "The cluster has all keys")
	p := w.proxies[0]
	w.reload(p, w.read(p.args[1])+"  redis_db: 2\n", "has been read again")
	w.importsFor(p)
	w.imports("--back --yes", 1, "had another value in the migration")
}

func TestSecondRollbackEmptiesNoStranger(t *testing.T) {
	w, _, c := newSmallWorld(t)
	c.Want("SET kept 1", "OK")
	w.imports("", 0, "The cluster has all keys")
	w.abortRollback()
	w.imports("--back --dry-run", 0, "accept clients again")
	stranger, p := w.oldServerWith("live"), w.proxies[0]
	w.reload(p, w.read(p.args[1])+"   - "+stranger.Sock()+":1 stranger\n", "has been read again")
	w.awaitReport("shop", stranger.Sock())
	w.importsFor(p)
	w.imports("--back --yes", 1, "was not a part of the migration")
	w.connect(stranger.Sock()).Want("GET key", "live")
}

func TestRollbackRefusesAReplica(t *testing.T) {
	w, former, _ := newReplicatedWorld(t)
	promoted := w.startReplicaOf(former)
	w.imports("", 0, "The cluster has all keys")
	promoted.Want("REPLICAOF NO ONE", "OK")
	former.Want("REPLICAOF 127.0.0.1 "+promoted.port, "OK")
	for _, options := range []string{"--back --dry-run", "--back --yes"} {
		w.imports(options, 1, "is a replica. Give the pool its master")
	}
}

// Another application creates keys in the cluster during the copy, under names that the pool's clients use afterwards.
func TestKeysCreatedDuringTheCopyStay(t *testing.T) {
	for _, options := range []string{"", "--replace"} {
		t.Run("deleted"+options, func(t *testing.T) {
			w, node, c := newSmallWorld(t)
			c.Want("SET kept 1", "OK")
			p := w.holdUp(options, "DUMP", "kept")
			node.Must("SET", "lock", "theirs")
			c.Want("SET lock ours", "OK")
			c.Want("DEL lock", "1")
			w.finishes(p, 0, "The cluster has all keys")
			c.Want("GET lock", "theirs")
		})
	}
	t.Run("written", func(t *testing.T) {
		w, node, c := newSmallWorld(t)
		c.Want("SET kept 1", "OK")
		p := w.holdUp("", "DUMP", "kept")
		node.Must("SET", "both", "theirs")
		c.Want("SET both ours", "OK")
		w.finishes(p, 1, "BUSYKEY")
		w.imports("--resume", 1, `"both"`, "--replace overwrites")
		w.connect(node.Sock()).Want("GET both", "theirs")
		w.imports("--replace", 0, "The cluster has all keys")
		c.Want("GET both", "ours")
	})
}

// The same file name stands for another pool, and the journal of the first one is still there.
func TestJournalOfAnotherPoolDeletesNoKey(t *testing.T) {
	for _, version := range []string{"present", "older"} {
		t.Run(version, func(t *testing.T) {
			w, _, shop := newSmallWorld(t)
			shop.Want("SET kept 1", "OK")
			w.interrupt()
			if version == "older" {
				paths, _ := filepath.Glob(filepath.Join(w.dir, "kvorum", "import-*")) // the pattern is valid
				head, rest, _ := strings.Cut(w.read(paths[0]), ` {"name"`)
				_, rest, _ = strings.Cut(rest, "\n")
				w.must(os.WriteFile(paths[0], []byte(head+"\n"+rest), 0o600))
			}
			w.swapJournal()
			w.imports("--resume", 0, "The cluster has all keys")
			w.swapJournal()
			p, _ := w.startOtherPool("carts", w.oldServerWith("carts").Sock())
			w.write("import.yml", w.read(p.args[1]))
			w.imports("--resume --yes", 1, "Leave out --resume")
			w.imports("", 0, "The cluster has all keys")
			shop.Want("MGET kept key", "[1 carts]")
		})
	}
}
