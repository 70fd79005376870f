package interop

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// Older or unrelated data do not silently replace newer data, and what an operator orders is still done.

var (
	withRDB  = []string{"--save", "3600 1"}
	withAOF  = []string{"--appendonly", "yes"}
	asACache = []string{"--save", ""}
)

// startPair starts a master, and a replica that has replicaof on its command line.
func startPair(t *testing.T, args ...string) (master, replica *server) {
	t.Helper()
	master = startNode(t, peer.StartKvorum, args...)
	replica = startNode(t, peer.StartKvorum, append([]string{"--replicaof", "127.0.0.1", strconv.Itoa(master.port)}, args...)...)
	replica.await(t, "master_link_status", "up")
	return master, replica
}

// addKeys writes keys with values of a size, and waits until the replicas have them.
func (n *server) addKeys(t *testing.T, prefix string, count, size int) {
	t.Helper()
	for i := range count {
		n.replies(t, "OK", "SET", prefix+strconv.Itoa(i), strings.Repeat("x", size))
	}
	n.do(t, "WAIT", n.info(t, "connected_slaves"), "0")
}

func (n *server) replies(t *testing.T, want string, words ...string) {
	t.Helper()
	if have := n.do(t, words...); have != want {
		t.Fatalf("%s: %.60q: %q, not %q\n%s", n, words, have, want, n.Log())
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (n *server) shutDown(t *testing.T) {
	t.Helper()
	noError(t, n.Terminate())
	noError(t, n.AwaitEnd(syncTimeout))
}

// comeBack starts a server that has ended, and waits until it has loaded its files.
func (n *server) comeBack(t *testing.T, args ...string) {
	t.Helper()
	noError(t, n.StartAgainWith(args...))
	n.dial(t)
	n.await(t, "loading", "0")
}

func (n *server) crashAndComeBack(t *testing.T, args ...string) {
	t.Helper()
	noError(t, n.Kill())
	n.comeBack(t, args...)
}

// pathOf returns the path of a file in the server's dir.
func (n *server) pathOf(t *testing.T, name string) string {
	t.Helper()
	v, err := n.admin.DoChecked("CONFIG", "GET", "dir")
	noError(t, err)
	return filepath.Join(string(v.Elems[1].Str), name)
}

// bothHave checks that the master takes a write, and that it and its replica have a number of other keys then.
func bothHave(t *testing.T, master, replica *server, keys int) {
	t.Helper()
	mark := master.info(t, "run_id") + master.info(t, "master_repl_offset")
	master.replies(t, "OK", "SET", "mark", mark)
	wait.For(t, "that the replica has the write", func() bool { return replica.do(t, "GET", "mark") == mark }, func() { t.Log(master.Log(), replica.Log()) })
	master.replies(t, strconv.Itoa(keys+1), "DBSIZE")
	replica.replies(t, strconv.Itoa(keys+1), "DBSIZE")
}

// savedKeys returns the number of keys that Redis loads from the server's last diverged-*.rdb.
func (n *server) savedKeys(t *testing.T) string {
	t.Helper()
	name := n.info(t, "diverged_last_file")
	if filepath.Ext(name) != ".rdb" || !strings.Contains(n.Log(), name) {
		t.Fatalf("the last file is %q\n%s", name, n.Log())
	}
	reader := startNode(t, peer.StartOracle, "--dir", n.pathOf(t, ""), "--dbfilename", name)
	reader.await(t, "loading", "0")
	return reader.do(t, "DBSIZE")
}

func TestCrashedMasterRecoversFromItsReplica(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		args  []string
		saves bool
		size  int
	}{
		{"within the backlog", withRDB, true, 10},
		{"beyond the backlog", withRDB, true, 20_000},
		{"before the first snapshot", withRDB, false, 10},
		{"a cache", asACache, false, 10},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			master, replica := startPair(t, c.args...)
			replica.replies(t, "OK", "CONFIG", "SET", "repl-diskless-sync-delay", "600")
			master.addKeys(t, "early", 100, 10)
			if c.saves {
				master.replies(t, "OK", "SAVE")
			}
			for round := range 2 { // the second time, the snapshot has a former replication ID
				master.addKeys(t, "late"+strconv.Itoa(round), 100, c.size)
				master.crashAndComeBack(t)
				master.replies(t, "1", "EXISTS", "late"+strconv.Itoa(round)+"99") // the first read
				bothHave(t, master, replica, 200+100*round)
			}
			master.await(t, "diverged_files_saved", "0")
			replica.await(t, "diverged_files_saved", "0")
		})
	}
}

func TestMasterWithoutMasterauthRecovers(t *testing.T) {
	t.Parallel()
	master, replica := startPair(t, "--save", "3600 1", "--requirepass", "sesame", "--masterauth", "sesame")
	master.addKeys(t, "k", 10, 10)
	master.crashAndComeBack(t, "--masterauth", "")
	bothHave(t, master, replica, 10)
}

func TestMasterWithoutItsReplicasTakesWrites(t *testing.T) {
	t.Parallel()
	master, replica := startPair(t, asACache...)
	master.addKeys(t, "k", 10, 10)
	noError(t, replica.Kill())
	master.crashAndComeBack(t)
	master.replies(t, "OK", "SET", "k", "v")
}

func TestFlushallSurvivesACrash(t *testing.T) {
	t.Parallel()
	master, replica := startPair(t, asACache...)
	master.addKeys(t, "k", 10, 10)
	master.replies(t, "OK", "SAVE")
	master.replies(t, "OK", "FLUSHALL")
	master.replies(t, "1", "WAIT", "1", "0")
	master.crashAndComeBack(t)
	bothHave(t, master, replica, 0)
}

// The replica follows a restore, and keeps all its data in a file although its backlog has only their end.
func TestReplicaFollowsARestoreAndSavesItsData(t *testing.T) {
	t.Parallel()
	master, replica := startPair(t, withRDB...)
	master.addKeys(t, "early", 100, 10)
	master.replies(t, "OK", "SAVE")
	path := master.pathOf(t, "dump.rdb")
	backup, err := os.ReadFile(path)
	noError(t, err)
	master.replies(t, "OK", "SET", "late0", "v")
	master.replies(t, "OK", "SAVE")
	master.addKeys(t, "late", 200, 20_000)

	noError(t, master.Kill())
	noError(t, os.WriteFile(path, backup, 0o644))
	master.comeBack(t)
	bothHave(t, master, replica, 100)
	if keys := replica.savedKeys(t); keys != "300" {
		t.Errorf("the file has %s keys", keys)
	}
}

func TestReplicaofAnUnrelatedMasterSavesTheData(t *testing.T) {
	t.Parallel()
	other := startNode(t, peer.StartKvorum)
	other.addKeys(t, "other", 5, 10)
	for _, load := range []string{"swapdb", "flush-before-load"} {
		n := startNode(t, peer.StartKvorum, "--save", "3600 1", "--repl-diskless-load", load)
		n.addKeys(t, "own", 20, 10)
		n.follow(t, other.port)
		bothHave(t, other, n, 5)
		if keys := n.savedKeys(t); keys != "20" {
			t.Errorf("%s: the file has %s keys", load, keys)
		}
	}
	for _, args := range [][]string{asACache, {"--save", "3600 1", "--replica-diverged-files", "0"}} {
		n := startNode(t, peer.StartKvorum, args...)
		n.addKeys(t, "own", 20, 10)
		n.follow(t, other.port)
		if n.info(t, "diverged_files_unsaved") != "1" || !strings.Contains(n.Log(), "20 keys the full resync discards") {
			t.Errorf("%v: %s", args, n.Log())
		}
	}
}

// A replica that has only missed writes and restarts of its master has nothing to save.
func TestOutdatedReplicaSavesNothing(t *testing.T) {
	t.Parallel()
	master, replica := startPair(t, withRDB...)
	master.addKeys(t, "k", 10, 10)
	replica.shutDown(t)
	for size := range 3 {
		master.shutDown(t)
		master.comeBack(t)
		master.addKeys(t, "k", 10, size)
	}
	replica.comeBack(t)
	bothHave(t, master, replica, 10)
	replica.await(t, "diverged_files_saved", "0")
}

func TestRolesOfAFailoverSurviveRestarts(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{withRDB, withAOF, asACache} {
		a, b := startPair(t, args...)
		a.addKeys(t, "early", 10, 10)
		a.replies(t, "OK", "FAILOVER")
		a.await(t, "master_link_status", "up")
		a.shutDown(t)
		a.comeBack(t)
		a.await(t, "master_link_status", "up")
		b.addKeys(t, "late", 10, 10)
		b.crashAndComeBack(t)
		bothHave(t, b, a, 20)

		other := startNode(t, peer.StartKvorum) // an edited configuration wins
		b.crashAndComeBack(t, "--replicaof", "127.0.0.1", strconv.Itoa(other.port))
		b.await(t, "master_port", strconv.Itoa(other.port))
	}
}

func TestRestartUndoesReplicaofAndAFailoverToRedis(t *testing.T) {
	t.Parallel()
	a, b := startPair(t, withRDB...)
	b.replies(t, "OK", "REPLICAOF", "NO", "ONE")
	a.follow(t, b.port)
	a.crashAndComeBack(t)
	b.crashAndComeBack(t)
	a.await(t, "role", "master")
	b.await(t, "master_link_status", "up")

	redis := startNode(t, peer.StartOracle)
	redis.follow(t, a.port)
	a.addKeys(t, "k", 1, 1)
	a.replies(t, "OK", "FAILOVER", "TO", "127.0.0.1", strconv.Itoa(redis.port))
	a.await(t, "master_link_status", "up")
	a.crashAndComeBack(t)
	a.await(t, "role", "master")
}

// Only a replica that Sentinels watch refuses another deployment's server at its master's address, and an operator can overrule it.
func TestUnrelatedServerAtTheMastersAddress(t *testing.T) {
	t.Parallel()
	for _, watched := range []bool{false, true} {
		master, replica := startPair(t, withRDB...)
		master.addKeys(t, "own", 20, 10)
		other := startNode(t, peer.StartKvorum, withRDB...)
		other.addKeys(t, "other", 5, 10)
		other.shutDown(t)
		noError(t, master.Kill())
		port := strconv.Itoa(master.port)
		hello := func() {
			replica.do(t, "PUBLISH", "__sentinel__:hello", "127.0.0.1,1,"+strings.Repeat("a", 40)+",0,m,127.0.0.1,"+port+",0")
		}
		if watched {
			hello()
		}
		other.comeBack(t, "--port", port)

		if watched {
			wait.For(t, "the refusal", func() bool {
				hello()
				return strings.Contains(replica.info(t, "master_sync_last_error"), "unrelated")
			})
			replica.replies(t, "20", "DBSIZE")
			replica.replies(t, "OK", "REPLICAOF", "127.0.0.1", port)
		}
		bothHave(t, other, replica, 5)
		if keys := replica.savedKeys(t); keys != "20" {
			t.Errorf("the file has %s keys", keys)
		}
	}
}

func TestLoadingServerTellsItsRecordedIdentity(t *testing.T) {
	t.Parallel()
	n := startNode(t, peer.StartKvorum, withRDB...)
	n.addKeys(t, "k", 100, 10)
	dataset := n.info(t, "dataset_id")
	n.shutDown(t)
	sock, started := n.Sock(), make(chan error, 1)
	go func() { started <- n.StartAgainWith("--key-load-delay", "20000") }()
	var first nodeinfo.Status
	wait.For(t, "the first reply", func() bool {
		c, err := peer.Connect(sock)
		if err == nil {
			defer c.Close()
			first, err = client.AskStatus(c.Do)
		}
		return err == nil
	})
	noError(t, <-started)
	if first.Identity.Dataset != dataset || !first.Identity.Established {
		t.Errorf("%+v, not %s; loading: %v", first.Identity, dataset, first.Persistence.Loading)
	}
}

func TestMasterRecoversAtAnotherPort(t *testing.T) {
	t.Parallel()
	master, replica := startPair(t, withRDB...)
	master.replies(t, "OK", "SAVE")
	master.addKeys(t, "k", 10, 10)
	port := strconv.Itoa(peer.ReservePort(t))
	master.crashAndComeBack(t, "--port", port)
	replica.replies(t, "OK", "REPLICAOF", "127.0.0.1", port)
	bothHave(t, master, replica, 10)
}

func TestRememberedMasterYieldsToItsPromotedReplica(t *testing.T) {
	t.Parallel()
	a, b := startPair(t, withAOF...)
	a.addKeys(t, "k", 10, 10)
	a.replies(t, "OK", "FAILOVER")
	a.await(t, "master_link_status", "up")
	b.shutDown(t)
	a.replies(t, "OK", "REPLICAOF", "NO", "ONE")
	a.shutDown(t)
	a.comeBack(t)
	b.comeBack(t)
	bothHave(t, a, b, 10)
}

func TestRecoveryFromAWritableReplicaKeepsTheSnapshot(t *testing.T) {
	t.Parallel()
	master, replica := startPair(t, "--save", "3600 1", "--replica-read-only", "no")
	master.addKeys(t, "early", 10, 10)
	master.replies(t, "OK", "SAVE")
	replica.replies(t, "1", "DEL", "early0")
	master.addKeys(t, "late", 100, 20_000)
	master.crashAndComeBack(t)
	bothHave(t, master, replica, 109)
	if keys := master.savedKeys(t); keys != "10" {
		t.Errorf("the file has %s keys", keys)
	}
}

func TestTouchedSnapshotUndoesAFlush(t *testing.T) {
	t.Parallel()
	master, replica := startPair(t, withRDB...)
	master.addKeys(t, "k", 10, 10)
	master.replies(t, "OK", "SAVE")
	master.replies(t, "OK", "FLUSHDB")
	master.replies(t, "1", "WAIT", "1", "0")
	path := master.pathOf(t, "dump.rdb")
	noError(t, master.Kill())
	noError(t, os.Chtimes(path, time.Time{}, time.Now()))
	master.comeBack(t)
	bothHave(t, master, replica, 10)
}

func TestRememberedMasterYieldsOnlyToASuccessor(t *testing.T) {
	t.Parallel()
	a, b := startPair(t, withRDB...)
	a.addKeys(t, "early", 10, 10)
	a.replies(t, "OK", "FAILOVER")
	a.await(t, "master_link_status", "up")
	a.replies(t, "OK", "REPLICAOF", "NO", "ONE")
	b.await(t, "connected_slaves", "0")
	b.addKeys(t, "late", 10, 10)
	b.shutDown(t)
	b.comeBack(t)
	b.await(t, "role", "master")

	c := startNode(t, peer.StartKvorum)
	c.follow(t, b.port)
	b.addKeys(t, "late", 10, 10)
	noError(t, b.Kill())
	c.replies(t, "OK", "REPLICAOF", "NO", "ONE")
	a.follow(t, c.port)
	b.comeBack(t)
	bothHave(t, c, b, 20)
}

// The keys of a full resync reach a replica's disk without a save point, as they do in Redis.
func TestPromotedReplicaKeepsResyncedKeysInACrash(t *testing.T) {
	t.Parallel()
	master, replica := startNode(t, peer.StartKvorum, withRDB...), startNode(t, peer.StartKvorum, withRDB...)
	master.addKeys(t, "k", 10, 10)
	replica.replies(t, "OK", "REPLICAOF", "127.0.0.1", strconv.Itoa(master.port))
	replica.await(t, "rdb_saves", "1")
	noError(t, master.Kill())
	replica.replies(t, "OK", "REPLICAOF", "NO", "ONE")
	replica.crashAndComeBack(t)
	replica.replies(t, "10", "DBSIZE")
}

func TestFailedSaveAfterAResyncStopsNoReplica(t *testing.T) {
	t.Parallel()
	master, replica := startNode(t, peer.StartKvorum, withRDB...), startNode(t, peer.StartKvorum, withRDB...)
	master.addKeys(t, "k", 10, 10)
	obstacle := replica.pathOf(t, "dump.rdb")
	noError(t, os.Mkdir(obstacle, 0o755))
	replica.replies(t, "OK", "REPLICAOF", "127.0.0.1", strconv.Itoa(master.port))
	wait.For(t, "that the save fails", func() bool { return strings.Contains(replica.Log(), "Background saving error") })
	replica.await(t, "rdb_bgsave_in_progress", "0")
	replica.replies(t, "PONG", "PING")
	noError(t, os.Remove(obstacle))
}
