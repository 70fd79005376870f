package interop

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/certs/certstest"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// A start acts on what its peers say: after new addresses, from copied directories, and with replicas that accept no connections.

func hostIP(host int) string { return "127.0.0." + strconv.Itoa(host) }

// onHost returns the arguments of a server that has only one loopback address.
func onHost(host int) []string {
	return []string{"--bind", hostIP(host), "--bind-source-addr", hostIP(host)}
}

// closedReplicaOf returns the arguments of a replica that does not listen where its master sees it.
func closedReplicaOf(master *server) []string {
	return []string{"--bind", hostIP(1), "--bind-source-addr", hostIP(2), "--replicaof", hostIP(1), strconv.Itoa(master.port)}
}

func (n *server) awaitLog(t *testing.T, text string) {
	t.Helper()
	wait.For(t, "the log line: "+text, func() bool { return strings.Contains(n.Log(), text) }, func() { t.Log(n.Log()) })
}

// startSwapped returns a configured master a with ten keys, which FAILOVER has made the replica of b.
func startSwapped(t *testing.T, args ...string) (a, b *server) {
	t.Helper()
	a, b = startPair(t, slices.Concat(onHost(1), args)...)
	a.addKeys(t, "early", 10, 10)
	a.replies(t, "OK", "FAILOVER")
	a.await(t, "master_link_status", "up")
	return a, b
}

// Kubernetes operators start every pod as the replica of a placeholder.
func TestReplacedMasterReturnsAtANewAddressAsAReplica(t *testing.T) {
	t.Parallel()
	placeholder := strconv.Itoa(peer.ReservePort(t))
	args := slices.Concat(onHost(1), withRDB, []string{"--replicaof", hostIP(1), placeholder})
	a, b := startNode(t, peer.StartKvorum, args...), startNode(t, peer.StartKvorum, args...)
	a.replies(t, "OK", "REPLICAOF", "NO", "ONE")
	b.follow(t, a.port)
	a.addKeys(t, "k", 10, 10)
	a.replies(t, "OK", "FAILOVER")
	a.await(t, "master_link_status", "up")
	b.addKeys(t, "k", 10, 10)
	b.replies(t, "OK", "SAVE")

	noError(t, b.Kill())
	a.replies(t, "OK", "REPLICAOF", "NO", "ONE")
	b.comeBack(t, onHost(3)...)
	b.await(t, "master_port", placeholder)
}

func TestMovedMasterSwapsBackWithoutLoss(t *testing.T) {
	t.Parallel()
	for _, movedFirst := range []bool{false, true} {
		for _, args := range [][]string{withRDB, withAOF} {
			a, b := startSwapped(t, args...)
			a.shutDown(t)
			b.await(t, "connected_slaves", "0")
			b.addKeys(t, "late", 10, 10)
			b.shutDown(t)

			keys := 20
			if movedFirst {
				b.comeBack(t, onHost(3)...)
				b.addKeys(t, "moved", 10, 10)
				a.comeBack(t)
				keys = 30
			} else {
				a.comeBack(t)
				b.comeBack(t, onHost(3)...)
			}
			a.await(t, "role", "master")
			bothHave(t, a, b, keys)
			b.await(t, "diverged_files_saved", "0")
		}
	}
}

func TestEmptyServersForgetTheirRolesOnlyAfterAnOrderlyStop(t *testing.T) {
	t.Parallel()
	a, b := startSwapped(t, asACache...)
	b.shutDown(t)
	a.crashAndComeBack(t)
	a.await(t, "role", "slave")
	a.shutDown(t)
	a.comeBack(t)
	b.comeBack(t)
	bothHave(t, a, b, 0)
}

func TestEmptyServerReturnsToAMasterThatAnswersLate(t *testing.T) {
	t.Parallel()
	a, b := startSwapped(t, asACache...)
	a.shutDown(t)
	noError(t, b.Pause())
	a.comeBack(t)
	a.replies(t, "OK", "SET", "astray", "v")
	noError(t, b.Resume())
	bothHave(t, b, a, 10)
}

func TestRolesSwapBackWhenBothHaveMoved(t *testing.T) {
	t.Parallel()
	a, b := startSwapped(t, withRDB...)
	a.shutDown(t)
	b.await(t, "connected_slaves", "0")
	b.addKeys(t, "late", 10, 10)
	b.shutDown(t)
	a.comeBack(t, onHost(2)...)
	b.comeBack(t, append(onHost(3), "--replicaof", hostIP(2), strconv.Itoa(a.port))...)
	a.await(t, "role", "master")
	bothHave(t, a, b, 20)
}

func TestRememberedReplicaRefusesAStrangerAtItsMastersAddress(t *testing.T) {
	t.Parallel()
	a, b := startSwapped(t, withRDB...)
	stranger := startNode(t, peer.StartKvorum, slices.Concat(onHost(1), withRDB)...)
	stranger.addKeys(t, "other", 1, 10)
	for _, n := range []*server{a, b, stranger} {
		n.shutDown(t)
	}
	stranger.comeBack(t, "--port", strconv.Itoa(b.port))
	a.comeBack(t)
	a.awaitLog(t, "is not this replica's master")
	b.comeBack(t, onHost(3)...)
	a.await(t, "role", "master")
	bothHave(t, a, b, 10)
}

func TestCopiedDirectoryTakesNothingFromProduction(t *testing.T) {
	t.Parallel()
	for logged, args := range map[string][]string{
		"The data directory is a copy":  nil,
		"is linked to a running master": {"--requirepass", "sesame"}, // without masterauth the original proves nothing
	} {
		master := startNode(t, peer.StartKvorum, slices.Concat(onHost(1), withRDB, args)...)
		replica := startNode(t, peer.StartKvorum)
		if args != nil {
			replica.replies(t, "OK", "CONFIG", "SET", "masterauth", "sesame")
		}
		replica.follow(t, master.port)
		master.addKeys(t, "early", 10, 10)
		master.replies(t, "OK", "SAVE")
		dir, port := t.TempDir(), strconv.Itoa(master.port)
		for _, name := range []string{"dump.rdb", "kvorum-" + port + ".json"} {
			content, err := os.ReadFile(master.pathOf(t, name))
			noError(t, err)
			noError(t, os.WriteFile(dir+"/"+name, content, 0o644))
		}
		master.replies(t, "OK", "FLUSHALL")
		master.addKeys(t, "late", 3, 10)

		spare := startNode(t, peer.StartKvorum, slices.Concat(onHost(3), withRDB, args, []string{"--dir", dir, "--port", port})...)
		spare.replies(t, "1", "DEL", "early0") // a write waits for the end of a recovery
		spare.replies(t, "9", "DBSIZE")
		spare.awaitLog(t, logged)
		bothHave(t, master, replica, 3)
	}
}

func TestMasterRecoversFromAReplicaThatAcceptsNoConnections(t *testing.T) {
	t.Parallel()
	authority := certstest.New(t)
	for _, secure := range []bool{false, true} {
		start := func(args ...string) *server {
			if !secure {
				return startNode(t, peer.StartKvorum, args...)
			}
			port := peer.ReservePort(t)
			n := startNode(t, peer.StartKvorum, slices.Concat(args, peer.SecureArgs(authority, port))...)
			n.port = port
			return n
		}
		master := start(withRDB...)
		replica := start(append(closedReplicaOf(master), "--requirepass", "unknown to the master", "--replica-serve-stale-data", "no")...)
		replica.await(t, "master_link_status", "up")
		for round, size := range []int{10, 200_000} { // within the backlog, and beyond it
			master.replies(t, "OK", "SAVE")
			master.addKeys(t, strconv.Itoa(round)+":", 100, size)
			master.crashAndComeBack(t)
			bothHave(t, master, replica, 100*(round+1))
		}
	}
}

func TestReplicaWhoseUserMayNotWriteCannotReplaceTheData(t *testing.T) {
	t.Parallel()
	master := startNode(t, peer.StartKvorum, "--save", "3600 1", "--user", "reader", "on", ">pw", "+@all", "%R~*", "~some:*")
	replica := startNode(t, peer.StartKvorum, append(closedReplicaOf(master), "--masteruser", "reader", "--masterauth", "pw", "--save", "3600 1")...)
	replica.await(t, "master_link_status", "up")
	master.addKeys(t, "early", 10, 10)
	master.replies(t, "OK", "SAVE")
	master.addKeys(t, "late", 10, 10)
	master.crashAndComeBack(t)
	master.awaitLog(t, "Recovery from the replicas failed")
	bothHave(t, master, replica, 10)
	replica.await(t, "diverged_files_saved", "1")
}

// The master has no memory for two data sets, and its source fails during the full resync.
func TestRecoveryFallsBackOnTheNextReplicaAndThenOnTheFiles(t *testing.T) {
	t.Parallel()
	for count, keys := range map[int]string{1: "100", 2: "200"} {
		t.Run(strconv.Itoa(count), func(t *testing.T) {
			t.Parallel()
			master := startNode(t, peer.StartKvorum, "--save", "3600 1", "--repl-diskless-load", "flush-before-load")
			replicas := make([]*server, count)
			for i := range replicas {
				replicas[i] = startNode(t, peer.StartKvorum, "--rdb-key-save-delay", "100000", "--rdbcompression", "no")
				replicas[i].follow(t, master.port)
			}
			master.addKeys(t, "early", 100, 100_000)
			master.replies(t, "OK", "SAVE")
			master.addKeys(t, "late", 100, 100_000)
			master.crashAndComeBack(t)

			wait.For(t, "the first keys of the full resync", func() bool {
				read, _ := strconv.Atoi(master.info(t, "master_sync_read_bytes")) // the field is missing at first
				return read > 200_000
			})
			source := master.info(t, "master_port")
			for _, replica := range replicas {
				if strconv.Itoa(replica.port) == source {
					noError(t, replica.Kill())
				} else {
					replica.replies(t, "OK", "CONFIG", "SET", "rdb-key-save-delay", "0")
				}
			}
			master.await(t, "master_recovering", "0")
			master.replies(t, "OK", "SET", "early0", "v")
			master.replies(t, keys, "DBSIZE")
		})
	}
}
