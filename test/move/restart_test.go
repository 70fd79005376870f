package move

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/proxy/move"
	"kvorum/test/cluster"
	"kvorum/test/peer"
)

const (
	refused = "requests are refused"
	emptied = "has started since the cutover and is empty"
)

// crash kills a server and starts it again.
func (w *world) crash(s *peer.Server) {
	w.must(s.Kill())
	w.must(s.StartAgain())
	w.connect(s.Sock()).Await("INFO persistence", "\nloading:0")
}

// crashNode kills the only node, and returns when it serves again.
func (w *world) crashNode() {
	w.crash(w.cluster.Masters[0].Server)
	w.connect(w.cluster.Masters[0].Sock()).Await("CLUSTER INFO", "cluster_state:ok")
}

// outliveCutover returns when the uptime of a node that starts now shows that it has started after a cutover that is over.
func (w *world) outliveCutover() {
	end := time.Now().Add(move.UptimeError)
	w.cluster.Until("that the cutover is older than the error of an uptime", func() bool { return time.Now().After(end) })
}

// advice is in each message that names the two procedures below.
const advice = "a pool with cluster: true. To return to the keys that the old servers have, stop all proxies, run DEL " + record

// keepCluster does what the manual says under "To keep the cluster".
func (w *world) keepCluster() {
	for _, p := range w.proxies {
		w.reload(p, fmt.Sprintf("shop:\n  listen: %s\n  cluster: true\n  timeout: 120000\n  servers: %s\n", p.sock, addressOf(w.cluster.Masters[0])), "has been read again")
	}
}

// returnToOldServers does what the manual says under "To return to the keys that the old servers have". It returns a client of the first proxy.
func (w *world) returnToOldServers() client {
	for _, p := range w.proxies {
		w.signal(p.program, syscall.SIGKILL)
		p.end(w.t)
	}
	for _, n := range w.cluster.Masters {
		n.Ask("DEL", record) // all but one redirect
		n.Must("SAVE")
	}
	for _, s := range w.old {
		c := w.connect(s.Sock())
		c.Want("SLAVEOF NO ONE", "OK")
		c.Want("CONFIG SET min-slaves-to-write 0", "OK")
		c.Want("CONFIG SET slave-serve-stale-data yes", "OK")
	}
	for _, p := range w.proxies {
		w.startAgain(p)
	}
	return w.connect(w.proxies[0].sock)
}

// newSnapshotWorld does what newSmallWorld does, with servers that have save points but reach none during a test.
func newSnapshotWorld(t *testing.T) (*world, *cluster.Node, client) {
	w, node, c := newSmallWorld(t)
	node.Must("CONFIG", "SET", "save", "100000 1")
	w.connect(w.old[0].Sock()).Do("CONFIG", "SET", "save", "100000 1")
	return w, node, c
}

func TestResultOfACutoverIsSaved(t *testing.T) {
	w, node, c := newSnapshotWorld(t)
	c.Want("SET key moved", "OK")
	w.imports("", 0, "The cluster has all keys")
	w.crashNode()
	c = w.restart(w.proxies[0])
	c.Want("GET key", "moved")
	c.Want("SET key back", "OK")

	node.Must("CONFIG", "SET", "save", "100000 1")
	w.imports("--back --yes", 0, "have started since the cutover", "The old servers have all keys")
	w.crashNode()
	w.crash(w.old[0])
	c = w.restart(w.proxies[0])
	c.Want("GET key", "back")
	c.Await("INFO proxy", "keys=old-servers,step=moved")
}

func TestFailedSnapshotIsNoSuccess(t *testing.T) {
	w, node, c := newSnapshotWorld(t)
	c.Want("SET key moved", "OK")
	obstacle := filepath.Join(string(node.Must("CONFIG", "GET", "dir").Elems[1].Str), "dump.rdb")
	w.must(os.MkdirAll(filepath.Join(obstacle, "full"), 0o700))
	w.imports("", 1, "no key was copied", "run BGSAVE there")
	c.Want("SET other 1", "OK")
	w.must(os.RemoveAll(obstacle))
	node.Must("SAVE")
	w.imports("", 0, "The cluster has all keys")

	w.must(os.Remove(obstacle))
	w.must(os.MkdirAll(filepath.Join(obstacle, "full"), 0o700))
	w.imports("", 1, "the keys are not saved", "run BGSAVE there")
	w.must(os.RemoveAll(obstacle))
	node.Must("SAVE")
	w.imports("", 0, "moved to the cluster already")
	w.crashNode()
	w.restart(w.proxies[0]).Want("GET key", "moved")
}

func TestReturnToTheOldServersOutlastsACrash(t *testing.T) {
	w, _, c := newSnapshotWorld(t)
	c.Want("SET key before", "OK")
	w.imports("", 0, "The cluster has all keys")
	w.returnToOldServers().Want("SET key after", "OK")
	w.crashNode()
	w.restart(w.proxies[0]).Want("GET key", "after")
}

// A proxy that is reloaded while the node is down still knows that this is the cluster of the migration.
func TestReloadedProxyNotesTheLoss(t *testing.T) {
	w, node, c := newSmallWorld(t)
	w.imports("", 0, "The cluster has all keys")
	c.Await("INFO proxy", "keys=cluster")
	w.must(node.Kill())
	w.reload(w.proxies[0], w.read(w.proxies[0].args[1]), "has been read again")
	w.must(node.StartAgain())
	w.awaitReport("shop", "lost-origin")
}

// The old server has restarted, too, so only the memory of the running proxy tells of the migration.
func TestProxiesRefuseAClusterThatHasLostTheMigration(t *testing.T) {
	w, _, c := newSmallWorld(t)
	c.Want("SET key before", "OK")
	w.connect(w.old[0].Sock()).Want("SAVE", "OK")
	w.imports("", 0, "neither an AOF nor save points", "The cluster has all keys")
	c.Await("INFO proxy", "keys=cluster")
	w.crash(w.old[0])
	w.crashNode()
	c.Await("INFO proxy", refused)
	w.awaitReport("shop", "lost-origin")
	c = w.restart(w.proxies[0])
	c.Await("INFO proxy", refused)
	c.Await("INFO proxy", advice)
	for _, options := range []string{"", "--resume", "--back --yes", "--close"} {
		w.imports(options, 1, "has lost the latest migration record", advice)
	}
	c = w.returnToOldServers()
	c.Want("GET key", "before")
	w.imports("", 0, "The cluster has all keys")
	c.Want("GET key", "before")
}

// No proxy reopens the old server for a record from the time of the copy, whether it remembers the cutover or not.
func TestOlderRecordReopensNoServer(t *testing.T) {
	for _, kind := range []string{"running", "starting", "starting without a record"} {
		t.Run(kind, func(t *testing.T) {
			w, node, c := newSmallWorld(t)
			c.Want("SET kept 1", "OK")
			w.trap.set("DUMP", "kept")
			p := w.startImport()
			w.trap.await(t, p)
			if kind != "starting without a record" {
				node.Must("SAVE")
			}
			w.trap.release()
			if p.end(t) != 0 {
				t.Fatal("the import has failed")
			}
			c.Await("INFO proxy", "keys=cluster")
			if kind == "running" {
				w.crashNode()
			} else {
				w.signal(w.proxies[0].program, syscall.SIGKILL)
				w.proxies[0].end(t)
				w.crashNode()
				w.startAgain(w.proxies[0])
				c = w.connect(w.proxies[0].sock)
			}
			c.Await("INFO proxy", refused)
			w.imports("--resume", 1, advice)
			w.connect(w.old[0].Sock()).Want("GET kept", "-MASTERDOWN")
			node.Must("SET", "kept", "restored")
			c.Say("GET kept")
			w.keepCluster()
			c.WantNext("restored")
			c.Want("APPEND kept !", "9")
		})
	}
}

func TestOlderRecordUndoesNoRollback(t *testing.T) {
	w, node, c := newSmallWorld(t)
	c.Want("SET key before", "OK")
	w.imports("", 0, "The cluster has all keys")
	node.Must("SAVE")
	w.imports("--back --yes", 0, "The old servers have all keys")
	c.Want("SET key after", "OK")
	w.crashNode()
	c.Await("INFO proxy", refused)
	w.awaitReport("shop", "lost-origin")
	w.imports("--back --yes", 1, advice)
	w.returnToOldServers().Want("GET key", "after")
}

func TestResumeAsksAfterARestartOfAnOldServer(t *testing.T) {
	w, node, c := newSmallWorld(t)
	c.Want("SET kept 1", "OK")
	w.interrupt()
	w.crash(w.old[0])
	w.imports("--resume", 1, "have restarted or were replaced since the earlier attempt", "Nothing was imported")
	w.connect(node.Sock()).Want("GET kept", "1")
	w.imports("--resume --yes", 0, "The cluster has all keys")
}

// The master that restarts empty is not the one with the record.
func TestOldServersOutliveAMasterThatRestartsEmpty(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
	w.addPool(1)
	c := w.connect(w.proxies[0].sock)
	c.Want("MSET a 1 b 2 c 3", "OK") // one key for each master
	w.imports("", 0, "The cluster has all keys")
	w.crash(w.otherMaster().Server)
	w.cluster.AwaitHealthy()
	w.imports("--back --yes", 1, emptied, advice)
	w.imports("--close", 1, emptied, "Nothing was changed")
	c = w.returnToOldServers()
	c.Want("MGET a b c", "[1 2 3]")
	c.Want("DEL a", "1")
	for _, n := range w.cluster.Masters {
		n.Must("FLUSHALL")
	}
	w.imports("", 0, "The cluster has all keys")
	c.Want("EXISTS a b c", "2")
}

// The shard's master is another node than at the cutover.
func TestOldServersOutliveAPromotedReplicaThatRestartsEmpty(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "kkk", "--repl-diskless-sync-delay", "0")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
	w.addPool(1)
	w.connect(w.proxies[0].sock).Want("MSET a 1 b 2 c 3", "OK") // one key for each master
	w.imports("", 0, "The cluster has all keys")
	former := w.otherMaster()
	promoted := w.cluster.Replicas[slices.Index(w.cluster.Masters, former)]
	w.cluster.Promote(promoted, former)
	for _, n := range []*cluster.Node{former, promoted} {
		n.Must("CLUSTER", "SAVECONFIG")
		dir := string(n.Must("CONFIG", "GET", "dir").Elems[1].Str)
		w.must(os.RemoveAll(filepath.Join(dir, "dump.rdb"))) // a full resync may have left it
		w.must(n.Kill())
	}
	for _, n := range []*cluster.Node{promoted, former} {
		w.must(n.StartAgain())
	}
	w.cluster.AwaitHealthy()
	w.imports("--back --yes", 1, emptied)
	w.returnToOldServers().Want("MGET a b c", "[1 2 3]")
}

func TestRestartOfAShardWithoutKeysIsNoDeadEnd(t *testing.T) {
	for way, want := range map[string]string{"--back --replace --yes": "The old servers have all keys", "--close --yes": "The migration is closed"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, "")
			w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
			w.addPool(1)
			c, key := w.connect(w.proxies[0].sock), "{"+record+"}key"
			c.Want("SET "+key+" before", "OK")
			w.imports("", 0, "The cluster has all keys")
			c.Want("SET "+key+" after", "OK")
			w.imports("--back --dry-run", 0)
			w.crash(w.otherMaster().Server)
			w.cluster.AwaitHealthy()
			w.imports("--back --yes", 1, emptied, "add --replace")
			w.imports(way, 0, want)
			c.Want("GET "+key, "after")
		})
	}
}

// Only the last of three old servers still shows that there has been a cutover: the first has restarted, and the second hangs.
func TestAnyFrozenServerShowsTheLossOfTheRecord(t *testing.T) {
	t.Parallel()
	w := newPlace(t)
	w.cluster = cluster.Start(t, "k", "")
	for range 3 {
		w.old = append(w.old, peer.StartOracle(t, oldArgs...))
	}
	w.addPool(1)
	w.imports("", 0, "The cluster has all keys")
	p := w.proxies[0]
	w.signal(p.program, syscall.SIGKILL)
	p.end(t)
	w.crashNode()
	w.crash(w.old[0])
	w.must(w.old[1].Pause())
	w.startAgain(p)
	wait.For(t, "the proxy decides", func() bool { return strings.Contains(p.text(), refused) || strings.Contains(p.text(), "record says") })
	if !strings.Contains(p.text(), refused) {
		t.Fatal("the proxy uses the old servers")
	}

	// Without a frozen server, the one that hangs does not keep the proxy from serving.
	w.crash(w.old[2])
	w.restart(p)
	w.awaitLog(p, "record says keys=old-servers")
	w.connect(p.sock).Want("PING", "PONG")
	w.must(w.old[1].Resume())
}

func TestMovedPoolRefusesAnotherCluster(t *testing.T) {
	w, node, c := newSmallWorld(t)
	other := cluster.Start(t, "k", "").Masters[0]
	c.Want("SET key moved", "OK")
	w.imports("", 0, "The cluster has all keys")
	c.Await("INFO proxy", "keys=cluster")
	w.crash(w.old[0])
	p := w.proxies[0]
	text := w.read(p.args[1])
	w.reload(p, strings.Replace(text, addressOf(node), addressOf(other), 1), "has been read again")
	c.Await("INFO proxy", "If moves_to was changed, change it back")
	c.Say("GET key")
	w.reload(p, text, "has been read again")
	c.WantNext("moved")
	w.connect(other.Sock()).Want("EXISTS "+record, "0")
}

// The replica of the record's master is down, which the cluster does not notice during the test.
func TestReloadWaitsForNoReplica(t *testing.T) {
	for _, last := range []string{"", "--close"} {
		t.Run("after import "+last, func(t *testing.T) {
			t.Parallel()
			w := newPlace(t)
			w.cluster = cluster.Start(t, "k", "k", "--repl-diskless-sync-delay", "0")
			w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
			w.addPool(1)
			p, master, replica := w.proxies[0], w.cluster.Masters[0], w.cluster.Replicas[0]
			c := w.connect(p.sock)
			c.Want("SET key moved", "OK")
			w.imports("", 0, "The cluster has all keys")
			w.imports(last, 0)
			step := map[string]string{"": "keys=cluster,step=moved", "--close": "keys=cluster,step=final"}[last]
			w.awaitLog(p, step)
			setNodeTimeout(w.cluster.Masters, "1200000")
			w.must(replica.Kill())
			w.reload(p, strings.Replace(w.read(p.args[1]), addressOf(master), addressOf(master)+" "+addressOf(replica), 1), "has been read again")
			c.Want("GET key", "moved")
			c.Want("BLPOP list 0.01", "nil") // on a new connection
		})
	}
}

// The keys are on one old server, and in several slots.
func TestClientsBlockedOnSeveralKeysOutlastTheCutover(t *testing.T) {
	w, _, c := newSmallWorld(t)
	cases := []struct{ wait, write, want string }{
		{"BLPOP a b 0", "RPUSH b one", "[b one]"},
		{"BZPOPMIN c d 100000", "ZADD d 1 one", "[d one 1]"},
		{"XREAD BLOCK 0 STREAMS e f $ $", "XADD f 1-1 k v", "[[f [[1-1 [k v]]]]]"},
	}
	var waiters []client
	for _, one := range cases {
		waiter := w.connect(w.proxies[0].sock)
		waiter.Say(one.wait)
		waiters = append(waiters, waiter)
	}
	w.connect(w.old[0].Sock()).Await("INFO clients", "blocked_clients:3")
	w.imports("", 0, "The cluster has all keys")
	for i, one := range cases {
		c.Ask(one.write)
		waiters[i].WantNext(one.want)
	}
}

func TestDryRunOfARestoreNamesTheRecord(t *testing.T) {
	w, node, _ := newSmallWorld(t)
	w.imports("", 0, "The cluster has all keys")
	node.Must("SAVE")
	file := filepath.Join(string(node.Must("CONFIG", "GET", "dir").Elems[1].Str), "dump.rdb")
	p := w.start("cluster", "import", addressOf(node), "--from-file", file, "--dry-run")
	if p.end(t) != 0 || !strings.Contains(p.text(), "has the migration record "+record) {
		t.Fatal("the dry run does not warn")
	}
}

// Redis does not keep the record through FLUSHALL. The proxy has lost its connection as well, as when the flush outlasts its time limit.
func TestRecordIsRewrittenAfterAFlushOnAnotherConnection(t *testing.T) {
	t.Parallel()
	w := newPlace(t)
	w.cluster = cluster.Start(t, "r", "")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
	w.addPool(1)
	w.imports("", 0, "The cluster has all keys")
	w.awaitLog(w.proxies[0], "keys=cluster,step=moved")
	node := w.connect(w.cluster.Masters[0].Sock())
	for _, request := range []string{"MULTI", "FLUSHALL", "CLIENT KILL TYPE normal", "EXEC"} {
		node.Do(strings.Fields(request)...)
	}
	node.Await("HGET "+record+" entry", "moved")
}

// A snapshot that no save point replaces would bring deleted keys back.
func TestNodeThatHidesItsSettingsIsNotSaved(t *testing.T) {
	w, node, _ := newSmallWorld(t)
	snapshot := filepath.Join(string(node.Must("CONFIG", "GET", "dir").Elems[1].Str), "dump.rdb")
	node.Must("ACL", "SETUSER", "default", "-config")
	w.imports("", 0, "CONFIG GET does not tell", "The cluster has all keys")
	if _, err := os.Stat(snapshot); err == nil {
		t.Error("the node has saved a snapshot")
	}
}

func TestCacheWhoseSnapshotsFailIsMigrated(t *testing.T) {
	w, node, c := newSnapshotWorld(t)
	w.must(os.MkdirAll(filepath.Join(string(node.Must("CONFIG", "GET", "dir").Elems[1].Str), "dump.rdb", "full"), 0o700))
	node.Must("CONFIG", "SET", "stop-writes-on-bgsave-error", "no")
	w.imports("", 0, "BGSAVE has failed", "The cluster has all keys")
	c.Want("SET key moved", "OK")
	node.Must("CONFIG", "SET", "save", "") // or it would refuse to shut down
}

// A node that loaded the record of the cutover again would send the proxies back to the cluster.
func TestRollbackNeedsTheSnapshotOfTheRecord(t *testing.T) {
	w, node, _ := newSnapshotWorld(t)
	w.imports("", 0, "The cluster has all keys")
	obstacle := filepath.Join(string(node.Must("CONFIG", "GET", "dir").Elems[1].Str), "dump.rdb")
	w.must(os.Remove(obstacle))
	w.must(os.MkdirAll(filepath.Join(obstacle, "full"), 0o700))
	w.imports("--back --yes", 1, "BGSAVE has failed", "run BGSAVE there")
	w.must(os.RemoveAll(obstacle))
	node.Must("SAVE")
	w.imports("--back --yes", 0, "are on the old servers")
}

// blockSnapshots makes the snapshots of a node fail. undo gives the node its last snapshot back.
func (w *world) blockSnapshots(n *cluster.Node) (undo func()) {
	path := filepath.Join(string(n.Must("CONFIG", "GET", "dir").Elems[1].Str), "dump.rdb")
	n.Must("SAVE")
	w.must(os.Rename(path, path+".aside"))
	w.must(os.MkdirAll(filepath.Join(path, "full"), 0o700))
	return func() {
		w.must(os.RemoveAll(path))
		w.must(os.Rename(path+".aside", path))
	}
}

func TestReplicaThatCannotSaveStopsTheImportBeforeTheCopy(t *testing.T) {
	t.Parallel()
	w := newPlace(t)
	w.cluster = cluster.Start(t, "k", "k", "--repl-diskless-sync-delay", "0")
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
	w.addPool(1)
	w.awaitReport("shop", "run_id")
	replica := w.cluster.Replicas[0]
	replica.Must("CONFIG", "SET", "save", "100000 1")
	undo := w.blockSnapshots(replica)
	w.imports("", 1, "no key was copied", addressOf(replica))
	undo()
	w.imports("", 0, "The cluster has all keys")
}

// The node restarts from a snapshot that has the leftovers which the last attempt has deleted.
func TestLeftoversThatARestartBringsBackAreDeletedAgain(t *testing.T) {
	w, node, c := newSnapshotWorld(t)
	node.Must("SET", "foreign", "1")
	c.Want("SET kept 1", "OK")
	c.Want("SET deleted 1", "OK")
	w.interrupt()
	c.Want("DEL deleted", "1")

	snapshot := filepath.Join(string(node.Must("CONFIG", "GET", "dir").Elems[1].Str), "dump.rdb")
	w.must(os.Remove(snapshot))
	w.trap.when = func() bool { _, err := os.Stat(snapshot); return err == nil } // after the trial
	w.trap.set("EXISTS")
	p := w.startImport("--resume", "--yes")
	w.trap.await(t, p)
	undo := w.blockSnapshots(node)
	w.trap.release()
	if status := p.end(t); status != 1 {
		t.Fatalf("the import has the status %d although the snapshot after the deletion has failed", status)
	}
	undo()
	w.crashNode()
	w.connect(node.Sock()).Want("EXISTS deleted", "1")

	w.imports("--resume --yes", 0, "The cluster has all keys")
	w.connect(node.Sock()).Want("EXISTS deleted", "0")
	w.connect(node.Sock()).Want("GET foreign", "1")
}

func TestFlushOfASlotAbortsTheMigration(t *testing.T) {
	w, node, c := newSmallWorld(t)
	c.Want("SET kept 1", "OK")
	w.trap.set("DUMP", "kept")
	p := w.startImport()
	w.trap.await(t, p)
	node.Must("CLUSTER", "FLUSHSLOT", "0") // the comparison cannot notice it: the slot has no key of the pool
	w.trap.release()
	if status := p.end(t); status != 1 || !strings.Contains(p.log.Text(), "was flushed during the migration") {
		t.Fatalf("the import has the status %d", status)
	}
	c.Want("GET kept", "1")
}

// Older versions have recorded only the time of the cutover.
func TestRestartIsNoticedByTheUptimeInARecordWithoutRunIDs(t *testing.T) {
	w, node, c := newSnapshotWorld(t)
	c.Want("SET key moved", "OK")
	w.imports("", 0, "The cluster has all keys")
	origin := string(node.Must("HGET", record, "origin").Str)
	if !strings.Contains(origin, `"node_run_ids"`) {
		t.Fatalf("no run IDs in %s", origin)
	}
	node.Must("HSET", record, "origin", strings.Replace(origin, "node_run_ids", "unknown_field", 1))
	node.Must("SAVE")
	w.outliveCutover()
	w.crashNode()
	w.imports("--back --yes", 0, "have started since the cutover", "The old servers have all keys")
}

func TestRollbackNoticesAMasterThatHasLeftWithItsKeys(t *testing.T) {
	t.Parallel()
	w := newPlace(t)
	w.cluster = cluster.Start(t, "kk", "", "--repl-diskless-sync-delay", "0")
	if strings.Contains(w.cluster.Masters[0].Ask("EXISTS", record), "MOVED") {
		slices.Reverse(w.cluster.Masters)
	}
	stays, leaves := w.cluster.Masters[0], w.cluster.Masters[1]
	w.old = []*peer.Server{peer.StartOracle(t, oldArgs...)}
	w.connect(w.old[0].Sock()).Want("DEBUG POPULATE 100", "OK")
	w.addPool(1)
	w.awaitReport("shop", "run_id")
	w.imports("", 0, "The cluster has all keys")

	w.must(leaves.Kill())
	w.cluster.Masters = w.cluster.Masters[:1]
	stays.Must("CLUSTER", "FORGET", leaves.ID)
	stays.Ask("CLUSTER", "ADDSLOTSRANGE", "0", "8191") // it has one of the two halves
	stays.Ask("CLUSTER", "ADDSLOTSRANGE", "8192", "16383")
	w.cluster.AwaitSettled()
	w.imports("--back --yes", 1, leaves.ID+" had", "only copy", "add --replace")
	w.imports("--back --dry-run --replace", 0, "The old servers have 100 keys")

	stays.Must("DEBUG", "POPULATE", "100") // as after a drain
	w.imports("--back --yes", 0, "have left the cluster", "The old servers have all keys")
}
