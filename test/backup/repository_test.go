package backup

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/admin/backup"
	"kvorum/admin/backup/store"
	"kvorum/internal/child"
	"kvorum/internal/s3mock"
	"kvorum/internal/wait"
	backupprogram "kvorum/programs/backup"
	"kvorum/test/deploy"
)

// keysAt returns the keys of a restore.
func (r *repository) keysAt(args ...string) string {
	r.t.Helper()
	target := server(r.t, true)
	r.must("restore", append(args, "--to", address(target))...)
	return keysOf(target)
}

// find returns the first group of a pattern in a text.
func find(t *testing.T, pattern, text string) string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("no %s in:\n%s", pattern, text)
	}
	return found[1]
}

// alternative returns the point that a failing restore names.
func (r *repository) alternative(failure string, args ...string) string {
	r.t.Helper()
	return find(r.t, `that works: --at (\S+)`, r.fails(failure, "restore", append(args, "--rdb", filepath.Join(r.t.TempDir(), "dump.rdb"))...))
}

func TestRestartWithoutDataIsListed(t *testing.T) {
	t.Parallel()
	source, r := server(t, true, "--save", ""), newRepository(t)
	source.Must("MSET", "a", "1", "b", "1")
	f := r.follow([]string{address(source)})
	f.awaitPoint()
	if err := source.Restart(); err != nil {
		t.Fatal(err)
	}
	f.awaitPoint()
	before := find(t, `(\S+) master \S+, 2 keys before, 0 keys after`, r.must("list"))
	var newest backup.Restore
	backupprogram.Show(&newest, t.Output())
	if _, err := (backup.Repository{Store: r.store}).Choose(t.Context(), newest); err == nil || !strings.Contains(err.Error(), "--at "+before) {
		t.Errorf("a lost site would get the empty point: %v", err)
	}
	r.fails("Add --at "+before, "restore", "--to", address(source))
	r.must("restore", "--to", address(source), "--at", before)
	if keys := keysOf(source); keys != "a b" {
		t.Errorf("keys: %s", keys)
	}
	f.awaitPoint() // which has the keys again
	find(t, `Warning.*(`+before+`)`, r.must("restore", "--to", address(server(t, true))))
}

func TestUnknownCommandIsFollowedByABase(t *testing.T) {
	t.Parallel()
	source, r := server(t, true), newRepository(t)
	f := r.follow([]string{address(source)})
	f.awaitPoint()
	first := f.stats.BaseMs.Load()
	in(t, source.Server, "DEBUG REPLICATE JSON.NEWER k", "SET later 1")
	wait.For(t, "a point on a new base", func() bool { return f.stats.BaseMs.Load() > first })
	f.awaitPoint()
	find(t, `(JSON.NEWER)`, r.must("verify"))
	if keys := r.keysAt(); keys != "later" || f.stats.Bases.Load() != 2 {
		t.Errorf("keys %q, %d bases", keys, f.stats.Bases.Load())
	}
	in(t, source.Server, "DEBUG REPLICATE JSON.NEWER k")
	wait.For(t, "a second warning", func() bool { return strings.Count(f.log.Text(), "The next base begins") == 2 })
}

func TestShortGapIsListed(t *testing.T) {
	t.Parallel()
	source, r := server(t, false, "--repl-backlog-size", "16384"), newRepository(t)
	for range 2 {
		for range 20 {
			source.Must("SET", "k", strings.Repeat("v", 20000))
		}
		f := r.follow([]string{address(source)})
		f.awaitPoint()
		f.stop()
	}
	find(t, "(gap of)", r.must("list"))
}

func TestNewSourceIsALossOnlyWithoutTheKeys(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	for _, empty := range []bool{false, false, true} {
		source := server(t, true)
		if !empty {
			source.Must("SET", "k", "v")
		}
		f := r.follow([]string{address(source)}, func(o *backup.Options) { o.NewSource = true })
		f.awaitPoint()
		f.stop()
		if out := r.must("list"); strings.Contains(out, "may have lost data") != empty {
			t.Errorf("empty: %t\n%s", empty, out)
		}
	}
}

func TestDamageCostsOnlyThePointsUntilTheNextStart(t *testing.T) {
	t.Parallel()
	source, r := server(t, true, "--repl-ping-replica-period", "3600"), newRepository(t)
	f := r.follow([]string{address(source)})
	for _, key := range []string{"a", "b"} {
		f.awaitPoint()
		source.Must("SET", key, "1")
	}
	f.awaitPoint()
	f.stop()
	var last string
	for _, name := range r.names("log/") {
		if offsets := strings.Split(filepath.Base(name), "-"); offsets[0] != offsets[1] {
			last = name
		}
	}
	if err := r.store.Delete(t.Context(), last); err != nil {
		t.Fatal(err)
	}
	good := r.alternative("missing")
	find(t, `to (`+good+`)\nCannot be restored`, r.must("list"))
	if err := r.store.Put(t.Context(), last, []byte("rotten")); err != nil {
		t.Fatal(err)
	}
	if named, keys := r.alternative("damaged"), r.keysAt("--at", good); named != good || keys != "a" {
		t.Errorf("%s is named, and %s has the keys %q", named, good, keys)
	}

	source.Must("SET", "c", "1")
	f = r.follow([]string{address(source)})
	wait.For(t, "a new base", func() bool { return f.stats.Bases.Load() > 0 })
	f.awaitPoint()
	f.stop()
	points := r.names("points/")
	if err := r.store.Put(t.Context(), points[len(points)-1], nil); err != nil {
		t.Fatal(err)
	}
	if keys := r.keysAt("--at", r.alternative("damaged")); keys != "a b c" {
		t.Errorf("keys: %s", keys)
	}
}

func TestLockedBucketWithUnsortedListings(t *testing.T) {
	t.Parallel()
	bucket := &s3mock.Bucket{Locked: true, Unsorted: true}
	bucket.Start(nil)
	t.Cleanup(bucket.Close)
	s, err := store.Open(s3mock.Location, bucket.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	source, r := server(t, true), &repository{t: t, location: s3mock.Location, env: bucket.Env(), store: s}
	for _, start := range []struct {
		key, listed string
		keep        time.Duration
		now         bool
	}{{"a", "kept for 14d", 0, false}, {"b", "kept for 14d.\n--keep 6m .6 minutes", 6 * time.Minute, false}, {"c", "kept for 1h.\n$", time.Hour, true}} {
		f := r.follow([]string{address(source)}, func(o *backup.Options) { o.Keep, o.ShortenNow = start.keep, start.now })
		source.Must("SET", start.key, "1")
		f.awaitPoint()
		f.stop()
		find(t, "("+start.listed+")", r.must("list"))
	}
	r.must("verify")
	if keys := r.keysAt(); keys != "a b c" {
		t.Errorf("keys: %s", keys)
	}
}

func TestPromotionBesideTheFollowedMasterIsLogged(t *testing.T) {
	t.Parallel()
	nodes, r := deploy.Group(t, "kk", noDelay...), newRepository(t)
	f := r.follow([]string{address(nodes[0])})
	f.awaitPoint()
	f.awaitPoint()
	nodes[1].Must("REPLICAOF", "NO", "ONE")
	wait.For(t, "the warning", func() bool { return strings.Contains(f.log.Text(), "has become a master") })
}

func TestHangupIsIgnoredUnderNohup(t *testing.T) {
	t.Parallel()
	r := newRepository(t)
	p, err := child.Start(exec.Command("nohup", r.command("run", "--from", address(server(t, true)), "--upload-every", "1s").Args...), &child.Log{})
	if err != nil {
		t.Fatal(err)
	}
	defer p.End(time.Minute, true)
	r.awaitPoint()
	if err := p.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	r.awaitPoint() // a process that stops takes one more
	r.awaitPoint()
}
