package backup

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/test/cluster"
	"kvorum/test/peer"
	"kvorum/test/sentineltest"
)

// files is a location that is no repository.
func files(t *testing.T, path ...string) *repository {
	return &repository{t: t, location: filepath.Join(path...)}
}

// The data go from Redis through a cluster and a Sentinel deployment back to Redis, which compares them.
func TestSaveAndRestoreOfEachKindOfDeployment(t *testing.T) {
	t.Parallel()
	first, last := server(t, false, debug...), server(t, false, debug...)
	in(t, first.Server, "DEBUG POPULATE 100", "SET s v EX 100000", "RPUSH l a b", "HSET h f v", "ZADD z 1 a", "XADD x * f v")
	first.Must("FUNCTION", "LOAD", library)
	c := cluster.Start(t, "kr", "", noDelay...)
	r := sentineltest.Start(t, sentineltest.Plan{Sentinels: "kkk", Masters: []string{"kk"}, NodeLines: []string{"repl-diskless-sync-delay 0"}})
	from := first.Sock()
	for _, to := range []string{address(c.Masters[0].Node), address(r.Sentinels[0].Node), address(last)} {
		saved := files(t, t.TempDir(), "new", "today")
		saved.must("save", "--from", from)
		saved.fails("not replaced", "save", "--from", from)
		saved.fails("need a repository", "restore", "--to", to, "--at", "1h ago")
		saved.must("restore", "--to", to)
		saved.fails("needs an empty deployment", "restore", "--to", to)
		from = to
	}
	if have, want := last.Ask("DEBUG", "DIGEST"), first.Ask("DEBUG", "DIGEST"); have != want || last.Ask("FCALL", "total", "0") != "7" {
		t.Errorf("digest %s, want %s", have, want)
	}
}

func TestClusterBackupWithAMigrationAndWithoutAShard(t *testing.T) {
	t.Parallel()
	c, whole, part := cluster.Start(t, "kk", "", noDelay...), files(t, t.TempDir()), files(t, t.TempDir())
	a, b := c.Masters[0], c.Masters[1]
	a.Must("SET", "{06S}both", "seen")
	in(t, b.Server, "SET foo 1", "CLUSTER SETSLOT 0 IMPORTING "+a.Ask("CLUSTER", "MYID"), "ASKING", "SET {06S}both unseen", "ASKING", "SET {06S}moved 1")
	a.Must("CLUSTER", "SETSLOT", "0", "MIGRATING", b.Ask("CLUSTER", "MYID"))
	whole.must("save", "--from", address(a.Node))
	target := server(t, true)
	whole.must("restore", "--to", address(target), "--slots", "0")
	if have := keysOf(target) + " " + target.Ask("GET", "{06S}both"); have != "{06S}both {06S}moved seen" {
		t.Errorf("slot 0: %s", have)
	}

	if err := a.Kill(); err != nil {
		t.Fatal(err)
	}
	part.fails("no complete backup", "save", "--from", address(b.Node))
	target.Must("FLUSHALL")
	part.fails("--slots 8192-16383", "restore", "--to", address(target))
	part.must("restore", "--to", address(target), "--slots", "8192-16383")
	if have := keysOf(target); have != "foo" {
		t.Errorf("the second shard: %s", have)
	}
}

func TestFilesOfACrashedRedisAreOnlyRead(t *testing.T) {
	t.Parallel()
	dir, target := t.TempDir(), server(t, true)
	source := server(t, false, "--dir", dir, "--appendonly", "yes", "--appendfsync", "always")
	in(t, source.Server, "SET saved 1", "SAVE", "SET logged 1", "SET torn 1")
	if err := source.Kill(); err != nil {
		t.Fatal(err)
	}
	shorten := func(path string) []byte {
		content, err := os.ReadFile(path)
		if err == nil {
			content = content[:len(content)-3]
			err = os.WriteFile(path, content, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		return content
	}
	incr, dump := filepath.Join(dir, "appendonlydir", "appendonly.aof.1.incr.aof"), files(t, dir, "dump.rdb")
	before := shorten(incr)

	files(t, dir).fails("several data sets", "restore", "--to", address(target))
	out := files(t, dir, "appendonlydir").must("restore", "--to", address(target))
	if after, _ := os.ReadFile(incr); keysOf(target) != "logged saved" || !strings.Contains(out, "incomplete command") || !bytes.Equal(before, after) {
		t.Errorf("keys %s, the AOF has %d of %d bytes\n%s", keysOf(target), len(after), len(before), out)
	}
	target.Must("FLUSHALL")
	dump.must("restore", "--to", address(target))
	if have := keysOf(target); have != "saved" {
		t.Errorf("keys of the RDB file: %s", have)
	}
	shorten(dump.location)
	dump.fails("nothing was restored", "restore", "--to", address(target), "--match", "*")
}

func TestOnePartOfAnAOF(t *testing.T) {
	t.Parallel()
	dir, to := t.TempDir(), address(cluster.Start(t, "k", "").Masters[0].Node)
	server(t, false, "--dir", dir, "--appendonly", "yes", "--appendfsync", "always").Must("INCR", "a")
	dir = filepath.Join(dir, "appendonlydir")
	incr := files(t, dir, "appendonly.aof.1.incr.aof")
	incr.fails("name the directory "+dir, "restore", "--to", to)
	find(t, "(later writes are left out)", files(t, dir, "appendonly.aof.1.base.rdb").must("restore", "--to", to))
	out, err := exec.Command(peer.Binary(t), "cluster", "import", to, "--from-file", incr.location).CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("wrong values")) {
		t.Errorf("import: %v\n%s", err, out)
	}
}

func TestRepositoryDoesNotHideASavedBackup(t *testing.T) {
	t.Parallel()
	from, r := address(server(t, true)), newRepository(t)
	r.must("save", "--from", from)
	r.start("--from", from).awaitLog("name a new directory")

	r.follow([]string{from}).awaitPoint() // its store does not show that it is a directory
	find(t, `Warning.*(dump.rdb)`, r.must("restore", "--to", from))
	r.start("--from", from).awaitLog("Backing up")
}
