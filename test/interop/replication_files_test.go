package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// Which changes of a data directory are an operator's restore, and how a recovery is undone.

// shellIn runs a script in a directory. It can call kvorum.
func shellIn(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", `kvorum() { "$0" "$@"; }; `+script, peer.Binary(t))
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// awaitAge waits until a change in a directory cannot pass for a step of the last save.
func awaitAge(t *testing.T, dir string) {
	t.Helper()
	wait.For(t, "that the directory is more than a second old", func() bool {
		info, err := os.Stat(dir)
		return err == nil && time.Since(info.ModTime()) > 1100*time.Millisecond
	})
}

// undoCommand returns the command with which the log file says that the last recovery can be undone.
func (n *server) undoCommand(t *testing.T) string {
	t.Helper()
	var found [][]string
	wait.For(t, "that the files are kept", func() bool {
		found = regexp.MustCompile(`To undo the recovery, run: (.*)`).FindAllStringSubmatch(n.Log(), -1)
		return found != nil
	}, func() { t.Log(n.Log()) })
	return found[len(found)-1][1]
}

func TestSnapshotOfAReplicaInTheSameDirectoryIsNoRestore(t *testing.T) {
	t.Parallel()
	for script, keys := range map[string]int{"true": 20, "touch dump.rdb": 10} {
		dir := t.TempDir()
		master, replica := startPair(t, "--dir", dir)
		master.addKeys(t, "early", 10, 10)
		replica.replies(t, "OK", "SAVE")
		master.addKeys(t, "late", 10, 10)
		noError(t, master.Kill())
		awaitAge(t, dir)
		shellIn(t, dir, script)
		master.comeBack(t)
		bothHave(t, master, replica, keys)
	}
}

func TestBackupThatANeighborHasLoadedFirstIsARestore(t *testing.T) {
	t.Parallel()
	master, replica := startPair(t, withRDB...)
	dir := master.pathOf(t, "")
	master.addKeys(t, "early", 10, 10)
	master.replies(t, "OK", "SAVE")
	shellIn(t, dir, "cp dump.rdb backup")
	master.addKeys(t, "late", 10, 10)
	master.replies(t, "OK", "SAVE")
	noError(t, master.Kill())
	shellIn(t, dir, "mv backup dump.rdb")
	startNode(t, peer.StartKvorum, "--dir", dir).await(t, "loading", "0")
	master.comeBack(t)
	bothHave(t, master, replica, 10)
}

// In each case dump.rdb has a second name from an earlier recovery.
func TestWhatMakesASnapshotARestore(t *testing.T) {
	t.Parallel()
	const restored, recovered = 10, 20
	cases := map[string]int{
		"true":                   recovered,
		"chmod 604 dump.rdb":     recovered,
		"ln dump.rdb backup":     recovered,
		"rm before-recovery.rdb": recovered,
		"touch dump.rdb":         restored,

		"cp -p dump.rdb backup; cp -p backup dump.rdb":                restored,
		"cp -p dump.rdb backup; chmod 604 backup; mv backup dump.rdb": restored,
	}
	if os.Geteuid() == 0 {
		cases["chown 1 dump.rdb"] = recovered
	}
	for script, keys := range cases {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			master, replica := startPair(t, withRDB...)
			dir := master.pathOf(t, "")
			master.addKeys(t, "early", 10, 10)
			master.replies(t, "OK", "SAVE")
			master.addKeys(t, "late", 10, 10)
			master.crashAndComeBack(t)
			bothHave(t, master, replica, recovered)
			master.undoCommand(t)

			noError(t, master.Kill())
			awaitAge(t, dir)
			shellIn(t, dir, script)
			master.comeBack(t)
			bothHave(t, master, replica, keys)
		})
	}
}

// recoverOverARestore rolls the directory of a master back to 10 keys, after which it recovers a FLUSHALL and 3 keys of some size.
func recoverOverARestore(t *testing.T, size int, args []string) (master, replica *server, dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "the data")
	noError(t, os.Mkdir(dir, 0o755))
	master = startNode(t, peer.StartKvorum, slices.Concat(args, []string{"--dir", dir})...)
	replica = startNode(t, peer.StartKvorum, "--replicaof", "127.0.0.1", strconv.Itoa(master.port))
	bothHave(t, master, replica, 0)
	master.addKeys(t, "restored", 10, 10)
	master.replies(t, "OK", "SAVE")
	shellIn(t, dir, "cp -a . ../backup")
	master.replies(t, "OK", "FLUSHALL")
	master.addKeys(t, "later", 3, size)

	master.shutDown(t)
	shellIn(t, dir, "rm -r ./*; cp -a ../backup/. .")
	master.comeBack(t)
	bothHave(t, master, replica, 3)
	return master, replica, dir
}

func TestCommandInTheLogUndoesARecovery(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, appendOnly string
		size             int
	}{{"snapshot", "no", 10}, {"AOF and partial resync", "yes", 10}, {"AOF and full resync", "yes", 1 << 20}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			master, replica, dir := recoverOverARestore(t, c.size, []string{"--save", "3600 1", "--appendonly", c.appendOnly})
			undo := master.undoCommand(t)
			master.await(t, "aof_rewrite_in_progress", "0")
			master.shutDown(t)

			work, port := t.TempDir(), strconv.Itoa(master.port)
			lines := []string{"bind 127.0.0.1", "port " + port, "dir " + strconv.Quote(dir), "appendonly " + c.appendOnly,
				"repl-diskless-sync-delay 0", "logfile log", "unixsocket " + master.Sock(), "pidfile " + work + "/pid"}
			noError(t, os.WriteFile(work+"/a.conf", []byte(strings.Join(lines, "\n")), 0o600))
			t.Cleanup(func() {
				// The server still writes to its log after it has removed the pid file.
				shellIn(t, work, "pid=$(cat pid); kvorum cli -p "+port+" SHUTDOWN NOSAVE; "+
					"while grep -qs '^State:.[^Z]' /proc/$pid/status; do sleep 0.05; done")
			})
			shellIn(t, work, undo+" --config a.conf --service no-such-service")
			master.dial(t)
			bothHave(t, master, replica, 10)
		})
	}
}

func TestKeptAOFIsIndependentOfThePresentOne(t *testing.T) {
	t.Parallel()
	master, replica, dir := recoverOverARestore(t, 10, withAOF)
	master.undoCommand(t)
	reader := startNode(t, peer.StartOracle, "--dir", dir, "--appendonly", "yes", "--appenddirname", "before-recovery-appendonlydir")
	reader.await(t, "loading", "0")
	reader.replies(t, "11", "DBSIZE")
	reader.replies(t, "OK", "SET", "reader", "v")
	reader.shutDown(t)
	shellIn(t, dir, "! grep -r reader appendonlydir")

	master.crashAndComeBack(t)
	bothHave(t, master, replica, 3)
	master.shutDown(t)
	shellIn(t, dir, "mv appendonlydir ../recovered; mv before-recovery-appendonlydir appendonlydir")
	master.comeBack(t)
	bothHave(t, master, replica, 11)
}

func TestKeptFilesAreNoSecondDataSet(t *testing.T) {
	t.Parallel()
	master, _, dir := recoverOverARestore(t, 10, withRDB)
	master.undoCommand(t)
	master.shutDown(t)
	shellIn(t, dir, "kvorum backup restore . --rdb ../all.rdb; grep later2 ../all.rdb")

	master, _, dir = recoverOverARestore(t, 10, withAOF)
	master.undoCommand(t)
	master.shutDown(t)
	shellIn(t, dir, "rm -r appendonlydir dump.rdb")
	master.comeBack(t)
	master.replies(t, "0", "DBSIZE")
}

// A replaced master returns, and expires a key and a field whose TTLs its successor has removed.
func TestExpiryAloneMakesNoDivergedFile(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, deleted, files string
		args                 []string
	}{
		{"snapshot", "none", "0", withRDB},
		{"AOF", "none", "0", withAOF},
		{"a client deletes too", "lasting", "1", withRDB},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			old, successor := startPair(t, c.args...)
			old.replies(t, "OK", "SET", "lasting", "v", "EX", "3600")
			old.replies(t, "OK", "SET", "session", "v", "EX", "2")
			old.replies(t, "1", "HSETEX", "hash", "EX", "2", "FIELDS", "1", "f", "v")
			old.replies(t, "1", "WAIT", "1", "0")
			old.shutDown(t)
			successor.replies(t, "OK", "REPLICAOF", "NO", "ONE")
			successor.replies(t, "OK", "SET", "session", "v")
			successor.do(t, "HSET", "hash", "f", "v")

			old.comeBack(t)
			wait.For(t, "the expiry", func() bool { return old.do(t, "DBSIZE") == "1" })
			old.do(t, "DEL", c.deleted)
			old.replies(t, "OK", "REPLICAOF", "127.0.0.1", strconv.Itoa(successor.port))
			bothHave(t, successor, old, 3)
			if have := old.info(t, "diverged_files_saved"); have != c.files {
				t.Errorf("%s files\n%s", have, old.Log())
			}
		})
	}
}
