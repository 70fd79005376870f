package upgrade

import (
	"bytes"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

// The repository has a base with the key base, a stream that changes it and fills a list in database 3, a FLUSHALL, and the key after.
func TestReleasedBackupIsRestored(t *testing.T) {
	t.Parallel()
	const repository = "testdata/backup-1"
	runBackup(t, "verify", repository)
	s := peer.StartKvorum(t)
	c := dial(t, s)
	runBackup(t, "restore", repository, "--to", s.Sock(), "--at", "2026-12-30T08:58:24Z")
	if keys := c.Must("KEYS", "*"); len(keys.Elems) != 1 || string(keys.Elems[0].Str) != "after" {
		t.Errorf("the last point has %s", keys.Text())
	}
	c.Must("FLUSHALL")
	if out := runBackup(t, "restore", repository, "--to", s.Sock(), "--before-flush"); !strings.Contains(out, "may have missed a later flush") {
		t.Errorf("no warning that this backup has stopped:\n%s", out)
	}
	base := c.Must("GET", "base")
	c.Must("SELECT", "3")
	if list := c.Must("LRANGE", "list", "0", "-1"); string(base.Str) != "2" || len(list.Elems) != 2 {
		t.Errorf("before the flush: %s, %s", base.Text(), list.Text())
	}
}

// The sample backup is the repository of a cluster with two shards and shared entries. Each key is in a base, and changes in the stream.
func TestReleasedClusterBackupIsRestored(t *testing.T) {
	t.Parallel()
	eachSample(t, "backup", func(t *testing.T, repository string) {
		runBackup(t, "verify", repository)
		c := restoreCluster(t, repository)
		entries := runBackup(t, "shared", repository)
		c.Must("SHARED", "MERGE", entries)
		c.wantSharedEntries(entries)
	})
}

// The sample saved is the same cluster, from kvorum backup save.
func TestReleasedSingleBackupIsRestored(t *testing.T) {
	t.Parallel()
	eachSample(t, "saved", func(t *testing.T, path string) { restoreCluster(t, path) })
}

// restoreCluster restores a backup of that cluster into a new server, and checks its keys.
func restoreCluster(t *testing.T, backup string) *client {
	s := peer.StartKvorum(t, "--bind", "127.0.0.1", "--port", strconv.Itoa(peer.ReservePort(t)), "--user", "old", "on")
	runBackup(t, "restore", backup, "--to", s.Sock())
	c := dial(t, s)
	for request, want := range map[string]string{
		"DBSIZE":                               "7",
		"MGET base deleted":                    "[2 nil]",
		"PEXPIRETIME base":                     strconv.Itoa(farFuture),
		"JSON.GET json":                        `{"n":2}`,
		"BF.MEXISTS bloom base stream absent":  "[1 1 0]",
		"CF.MEXISTS cuckoo base stream absent": "[1 1 0]",
		"CMS.QUERY countmin stream":            "[3]",
		"TOPK.LIST topk":                       "[stream]",
		"TDIGEST.MAX tdigest":                  "5",
		"FCALL total 0":                        "7",
	} {
		c.talk().Want(request, want)
	}
	return c
}

// runBackup runs kvorum backup, and returns its standard output.
func runBackup(t *testing.T, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command(peer.Binary(t), append([]string{"backup"}, args...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("backup %v: %v\n%s%s", args, err, out, &stderr)
	}
	return string(out)
}
