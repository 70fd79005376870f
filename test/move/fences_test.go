package move

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/cluster"
)

const (
	foreign  = "because of another migration"
	reopened = "reopened by hand"
)

// abort kills an import whose old server refuses writes, and returns when a proxy has given the move up and reopened that server.
func (w *world) abort() {
	p := w.holdUp("", "min-slaves-to-write", "1000000")
	w.connect(w.old[0].Sock()).Await("CONFIG GET min-slaves-to-write", "1000000")
	w.kill(p)
	w.trap.release()
	node := w.cluster.Masters[0]
	node.Must("HSET", record, "entry", strings.Replace(node.Ask("HGET", record, "entry"), `"hold_ms":100000`, `"hold_ms":1`, 1))
	w.connect(w.proxies[0].sock).AwaitIs("SET kept 1", "OK")
}

func (w *world) kill(p program) {
	w.signal(p, syscall.SIGKILL)
	p.end(w.t)
}

// forgetNotes makes the record one that an older version has written.
func (w *world) forgetNotes() {
	node := w.cluster.Masters[0]
	node.Must("HSET", record, "entry", regexp.MustCompile(`"fence[a-z-]*":"\w*",`).ReplaceAllString(node.Ask("HGET", record, "entry"), ""))
}

// reopenByHand makes the old server serve clients.
func (w *world) reopenByHand() {
	old := w.connect(w.old[0].Sock())
	old.Want("SLAVEOF NO ONE", "OK")
	old.Want("CONFIG SET min-slaves-to-write 0", "OK")
	old.Want("CONFIG SET slave-serve-stale-data yes", "OK")
}

// The first proxy, and the import of its file, still go by the record of an earlier attempt.
func TestEarlierRecordLiftsNoLaterFence(t *testing.T) {
	for _, kind := range []string{"rolled back", "aborted", "aborted by an older version", "renamed"} {
		t.Run(kind, func(t *testing.T) {
			w, _, c := newSmallWorld(t)
			c.Want("SET kept 1", "OK")
			if kind == "rolled back" {
				w.imports("", 0)
				w.imports("--back --yes", 0)
			} else {
				w.abort()
			}
			if kind == "aborted by an older version" {
				w.forgetNotes()
			}
			missed, first, name := w.proxies[0], w.cluster, "shop"
			if kind == "renamed" {
				name = "renamed"
				first.Masters[0].Must("FLUSHALL")
			} else {
				w.cluster = cluster.Start(t, "k", "")
			}
			p, _ := w.startOtherPool(name, w.old[0].Sock())
			w.importsFor(p)
			w.imports("", 0, "The cluster has all keys")
			second := w.cluster

			wait.For(t, "the proxy logs "+foreign, func() bool {
				c.Say("SET lost 1")
				return strings.Contains(missed.log.Text(), foreign)
			})
			w.cluster = first
			w.importsFor(missed)
			for _, options := range []string{"--resume", "--back --yes"} {
				w.imports(options, 1, foreign)
			}
			w.connect(w.old[0].Sock()).Want("GET kept", "-MASTERDOWN")

			w.kill(missed.program)
			w.cluster = second
			w.importsFor(p)
			w.imports("--back --yes", 0)
			old := w.connect(w.old[0].Sock())
			old.Want("MGET kept lost", "[1 nil]")
			old.Want("CONFIG GET min-slaves-max-lag", "[min-slaves-max-lag 10]")
		})
	}
}

func TestFenceOfAnOlderVersionIsLiftedByItsRecord(t *testing.T) {
	w, _, _ := newSmallWorld(t)
	w.abort()
	w.kill(w.proxies[0].program)
	w.forgetNotes()
	w.connect(w.old[0].Sock()).Want("CONFIG SET min-slaves-to-write 1000000", "OK")
	w.startAgain(w.proxies[0])
	w.connect(w.proxies[0].sock).AwaitIs("SET key 1", "OK")
}

// An import that was too slow goes on with its cutover after a proxy has reopened the server, and so removed the mark.
func TestLateFreezeIsLifted(t *testing.T) {
	w, _, _ := newSmallWorld(t)
	w.abort()
	w.connect(w.old[0].Sock()).Want("SLAVEOF 127.0.0.1 0", "OK")
	w.connect(w.proxies[0].sock).AwaitIs("SET key 1", "OK")
}

// The record has outlasted a return by hand, as when the cluster was down.
func TestReopenedServerTakesNoProxyToTheCluster(t *testing.T) {
	for _, choice := range []string{"old servers", "cluster"} {
		t.Run(choice, func(t *testing.T) {
			w, node, c := newSmallWorld(t)
			c.Want("SET key cluster", "OK")
			w.imports("", 0)
			starting := w.proxies[0]
			w.kill(starting.program)
			w.reopenByHand()
			serving := w.startPoolWith("shop", w.old[0].Sock(), "server0")
			c = w.connect(serving.sock)
			c.Want("SET key old", "OK")

			w.startAgain(starting)
			w.awaitLog(starting, reopened+", so requests are refused")
			waiting := w.connect(starting.sock)
			waiting.Say("GET key")
			w.addMovesTo(serving)
			w.awaitLog(serving, reopened+", so this proxy stays")
			c.Want("GET key", "old")
			for _, options := range []string{"", "--dry-run", "--back --yes", "--close --yes"} {
				w.imports(options, 1, reopened)
			}

			if choice == "cluster" {
				w.imports("--same-pool --yes", 0)
				waiting.WantNext("cluster")
				c.AwaitIs("GET key", "cluster")
				return
			}
			node.Must("DEL", record)
			waiting.WantNext("old")
			node.Must("FLUSHALL")
			w.imports("", 0)
			w.imports("--back --yes", 0)
			old := w.connect(w.old[0].Sock())
			old.Want("GET key", "old")
			old.Want("CONFIG GET min-slaves-max-lag", "[min-slaves-max-lag 10]") // not the mark that the return by hand has left
		})
	}
}

// The cutover disconnects the replica without which the old server accepts no write.
func TestRollbackWaitsForTheReplicasThatAnOldServerWants(t *testing.T) {
	w, master, c := newReplicatedWorld(t)
	replica := w.startReplicaOf(master)
	master.Want("CONFIG SET min-replicas-to-write 1", "OK")
	c.AwaitIs("SET key after", "OK")
	w.imports("", 0)
	w.connect(master.Server.Sock()).Ask("CLIENT KILL TYPE replica") // not every version does it
	w.imports("--back --yes", 0)
	replica.AwaitIs("GET key", "after")
}
