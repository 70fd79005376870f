package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"kvorum/admin/backup"
	"kvorum/admin/backup/store"
	"kvorum/certs"
	"kvorum/internal/child"
	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

var debug = []string{"--enable-debug-command", "yes"}

const library = "#!lua name=cart\nredis.register_function('total', function() return 7 end)"

// Redis is the source, through its replica, and the oracle for both kinds of restore.
func TestEveryTypeIsRestored(t *testing.T) {
	t.Parallel()
	nodes := deploy.Group(t, "rr", append(debug, noDelay...)...)
	source, r := nodes[0], newRepository(t)
	fill := func(tag string) {
		in(t, source.Server, strings.Split(strings.ReplaceAll("SELECT 0,SET s# v EX 100000,RPUSH l# a b,HSET h# f v,SADD t# 1 x,SPOP t#,ZADD z# 1 a,XADD x# * f v,"+
			"XGROUP CREATE x# g 0,XREADGROUP GROUP g c STREAMS x# >,PFADD p# a,PUBLISH c m,SETRANGE large# 5000000 x,SUNIONSTORE u# t# none,SELECT 5,INCRBYFLOAT f# 1.5", "#", tag), ",")...)
	}
	fill("base")
	source.Must("FUNCTION", "LOAD", library)
	deploy.AwaitSettled(t, nodes...)
	f := r.follow([]string{address(source)})
	in(t, source.Server, "SELECT 5", "SET before 1")
	f.awaitPoint()
	in(t, source.Server, "SELECT 5", "SET without-select 1")
	fill("stream")
	f.awaitPoint()
	want := source.Ask("DEBUG", "DIGEST")

	target := server(t, false, debug...)
	r.must("restore", "--to", address(target))
	dir := t.TempDir()
	r.must("restore", "--rdb", filepath.Join(dir, "dump.rdb"))
	for _, n := range []deploy.Node{target, server(t, false, append(debug, "--dir", dir)...)} {
		if have := n.Ask("DEBUG", "DIGEST"); have != want || n.Ask("FCALL", "total", "0") != "7" {
			t.Errorf("digest %s, want %s\n%s", have, want, n.Ask("INFO", "keyspace"))
		}
	}
	r.fails("exists", "restore", "--rdb", filepath.Join(dir, "dump.rdb"))
	r.fails("needs an empty deployment", "restore", "--to", address(target))
	small := server(t, true, "--databases", "2")
	r.fails("keys in database 5", "restore", "--to", address(small))
	if keys := keysOf(small); keys != "" {
		t.Errorf("a refused restore has written %s", keys)
	}
}

// Without its compact encoding the target needs more memory than the estimate.
func TestTargetThatEvictsFailsTheRestore(t *testing.T) {
	t.Parallel()
	source, r := server(t, true), newRepository(t)
	source.Must("EVAL", "local m = {} for i = 1, 500 do m[i] = i end for i = 1, 1000 do redis.call('SADD', i, unpack(m)) end", "0")
	r.follow([]string{address(source)}).awaitPoint()
	target := server(t, false, "--maxmemory-policy", "allkeys-random", "--set-max-intset-entries", "0")
	leaveHeadroom(target, 6<<20)
	r.fails("has evicted", "restore", "--to", address(target))
}

func TestFlushOfAClusterStaysOneWhenAServerReplacesIt(t *testing.T) {
	t.Parallel()
	c, r := cluster.Start(t, "kk", "", noDelay...), newRepository(t)
	f := r.follow([]string{address(c.Masters[0].Node)})
	f.awaitPoint()
	for _, m := range c.Masters {
		m.Must("FLUSHALL")
	}
	f.awaitPoint()
	f.stop()
	r.follow([]string{address(server(t, true))}, func(o *backup.Options) { o.NewSource = true }).awaitPoint()
	if list := r.must("list"); !strings.Contains(list, "FLUSHALL on 2 shards") {
		t.Error(list)
	}
}

func TestBeforeFlush(t *testing.T) {
	t.Parallel()
	c, r := cluster.Start(t, "kk", "", noDelay...), newRepository(t)
	a, b := c.Masters[0], c.Masters[1]
	f := r.follow([]string{address(a.Node)})
	f.awaitPoint()
	r.fails("no FLUSHALL", "restore", "--to", address(server(t, true)), "--before-flush")
	in(t, a.Server, "SET {06S}cart 1", "SET {06S}other 1", "FLUSHALL", "SET {06S}cart newer")
	f.awaitPoint()
	in(t, b.Server, "SET {foo}cart 1", "MULTI", "SET {foo}never 1", "FLUSHALL", "EXEC")
	f.awaitPoint()
	_, flushes, _ := strings.Cut(r.must("list"), "Flushes:\n")
	if !strings.Contains(flushes, "FLUSHALL on 2 shards") {
		t.Fatalf("flushes:\n%s", flushes)
	}

	r.must("restore", "--to", address(a.Node), "--before-flush", "--match", "*cart")
	if have := keysOf(a.Node) + " " + a.Ask("GET", "{06S}cart") + " " + keysOf(b.Node); have != "{06S}cart newer {foo}cart" {
		t.Errorf("after --match: %s", have)
	}
	r.must("restore", "--to", address(a.Node), "--before-flush", "--match", "*cart", "--replace")
	if have := a.Ask("GET", "{06S}cart"); have != "1" {
		t.Errorf("after --replace: %s", have)
	}

	// The operator empties the cluster for a whole restore, which is a flush, too.
	a.Must("FLUSHALL")
	b.Must("FLUSHALL")
	f.awaitPoint()
	r.fails("add --at", "restore", "--to", address(a.Node), "--before-flush")
	find(t, "(there was another FLUSHALL)", r.must("restore", "--to", address(a.Node), "--before-flush", "--at", strings.Fields(flushes)[0]))
	if have := keysOf(a.Node) + " " + keysOf(b.Node); have != "{06S}cart {06S}other {foo}cart" {
		t.Errorf("after the whole restore: %s", have)
	}
}

// The operator restores as soon as the flush is listed, which is before the next upload of recovery points.
func TestRestoreRightAfterAFlushHasTheLastWrites(t *testing.T) {
	t.Parallel()
	c, r := cluster.Start(t, "kk", "", noDelay...), newRepository(t)
	a := c.Masters[0]
	f := r.follow([]string{address(a.Node)})
	f.awaitPoint()
	early := r.names("points/")
	in(t, a.Server, "SET {06S}last 1", "FLUSHALL")
	f.awaitPoint()
	f.stop()
	late := slices.DeleteFunc(r.names("points/"), func(name string) bool { return slices.Contains(early, name) })
	slices.Sort(late)
	move := func(from, to store.Store) {
		for _, name := range late {
			data, err := from.Get(t.Context(), name)
			if err := errors.Join(err, to.Put(t.Context(), name, data), from.Delete(t.Context(), name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	unsent := newRepository(t).store
	move(r.store, unsent)

	var out child.Log
	restore := r.command("restore", "--to", address(a.Node), "--before-flush", "--match", "*")
	restore.Stdout, restore.Stderr = &out, &out
	if err := restore.Start(); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "that the restore waits, or has chosen a point", func() bool { return strings.Contains(out.Text(), "FLUSHALL") })
	move(unsent, r.store)
	if err := restore.Wait(); err != nil || keysOf(a.Node) != "{06S}last" {
		t.Errorf("%v, keys %q\n%s", err, keysOf(a.Node), out.Text())
	}
}

// A key whose TTL has ended since the point is left out. One whose TTL was removed in time is not, however late the replay is.
func TestExpiry(t *testing.T) {
	t.Parallel()
	source, r := server(t, true), newRepository(t)
	f := r.follow([]string{address(source)})
	f.awaitPoint()
	in(t, source.Server, "MULTI", "SET saved 1 PX 20", "HSET h f 1", "HPEXPIRE h 20 FIELDS 1 f", "INCR saved", "PERSIST saved", "HPERSIST h FIELDS 1 f", "EXEC",
		"DEBUG SET-ACTIVE-EXPIRE 0", "SET ended 1 PX 1")
	f.awaitPoint()
	target := server(t, true)
	if out := r.must("restore", "--to", address(target)); !strings.Contains(out, "1 keys were left out") || keysOf(target) != "h saved" || target.Ask("GET", "saved") != "2" {
		t.Errorf("keys %s\n%s", keysOf(target), out)
	}
}

// A restore never skips a command.
func TestCommandsThatCannotBeReplayed(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{"JSON.NEWER k": "Unknown command", "LPUSH text 1": "1 commands have failed"} {
		source, target, r := server(t, true), server(t, true), newRepository(t)
		f := r.follow([]string{address(source)})
		source.Must("SET", "text", "v")
		good := f.awaitPoint()
		in(t, source.Server, "CONFIG SET repl-diskless-sync-delay 600", "DEBUG REPLICATE "+command) // no new base mends it
		f.awaitPoint()
		r.fails(want, "restore", "--to", address(target))
		if warned := f.stats.Unsupported.Load() > 0; keysOf(target) != "" || warned != (want == "Unknown command") {
			t.Errorf("%s: keys %q, a warning: %t", command, keysOf(target), warned)
		}
		named := r.alternative(want)
		if named < good {
			t.Errorf("%s: the point of %s is named, although that of %s works", command, named, good)
		}
		r.must("restore", "--to", address(target), "--at", named)
		if want == "Unknown command" {
			find(t, "(no object is damaged)", r.fails("cannot be replayed", "verify"))
			find(t, `to (`+named+`)\nCannot be restored`, r.must("list"))
		}
	}
}

func TestDamageIsFound(t *testing.T) {
	t.Parallel()
	source, r := server(t, true), newRepository(t)
	source.Must("SET", "base", "1")
	f := r.follow([]string{address(source)})
	f.awaitPoint()
	source.Must("SET", "stream", "1")
	f.awaitPoint()
	f.stop()
	r.must("verify")
	points, needed := r.names("points/"), append(r.names("base/"), "repository")
	needed = append(needed, points[len(points)-1])
	for _, name := range r.names("log/") {
		if offsets := strings.Split(filepath.Base(name), "-"); offsets[0] != offsets[1] && len(needed) < 4 {
			needed = append(needed, name)
		}
	}
	for i, name := range append(needed, points[1], r.names("log/")[0]) {
		path := filepath.Join(r.location, name)
		intact, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		damaged := []byte(string(intact))
		damaged[(seed.Or(t, *flagSeed)+uint64(i))%uint64(len(damaged))] ^= 4
		write := func(data []byte) {
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(damaged)
		r.fails(name+": it is damaged", "verify")
		if i < len(needed) {
			r.fails("damaged", "restore", "--rdb", filepath.Join(t.TempDir(), "dump.rdb"))
		}
		if name != points[len(points)-1] && i <= len(needed) { // nothing names the newest points, and nothing needs an empty segment
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
			r.fails("missing", "verify")
		}
		write(intact)
	}
}

// The backlog has not bridged an outage of the backup.
func TestGap(t *testing.T) {
	t.Parallel()
	source, r := server(t, false, "--repl-backlog-size", "16kb"), newRepository(t)
	f := r.follow([]string{address(source)})
	f.awaitPoint()
	f.stop()
	for i := range 100 {
		source.Must("SET", strconv.Itoa(i), strings.Repeat("x", 10_000))
	}
	f = r.follow([]string{address(source)})
	f.awaitPoint()
	target := server(t, true)
	r.must("restore", "--to", address(target))
	if gaps, keys := f.stats.Gaps.Load(), target.Ask("DBSIZE"); gaps != 1 || keys != "100" {
		t.Errorf("%d gaps, %s keys", gaps, keys)
	}
	if acknowledged := exchange(source, []byte("SET k v\r\nWAIT 1 1\r\n"), 2); acknowledged != "" || !strings.Contains(source.Ask("INFO", "replication"), "offset=0,") {
		t.Errorf("the backup acknowledges writes to Redis:\n%s", source.Ask("INFO", "replication"))
	}
	r.fails("the last one before is", "restore", "--rdb", filepath.Join(t.TempDir(), "dump.rdb"), "--at", backup.Format(time.Now().Add(time.Hour)))
	r.fails("the first one after is", "restore", "--rdb", filepath.Join(t.TempDir(), "dump.rdb"), "--at", "2020-01-01T00:00:00Z")
}

func TestProcess(t *testing.T) {
	t.Parallel()
	const secret = "n0t-f0r-l0gs"
	source, r := server(t, true), newRepository(t)
	source.Must("ACL", "SETUSER", "backup", "on", ">"+secret, "+info", "+psync", "+replconf", "+cluster|nodes", "+cluster|shards", "+ping")
	r.env = []string{"REDISCLI_AUTH=wrong" + secret}
	logs := r.fails("WRONGPASS", "run", "--from", address(source), "--user", "backup")
	r.fails("no backup repository", "list")

	r.env = []string{"REDISCLI_AUTH=" + secret}
	p := r.start("--from", address(source), "--user", "backup", "--keep", "3d")
	r.awaitPoint()
	source.Must("SET", "last", "1")
	if err := p.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	<-p.Done()
	r.env = nil
	target := server(t, true)
	r.must("restore", "--to", address(target))
	logs += p.log.Text()
	if p.ExitCode() != 0 || keysOf(target) != "last" || strings.Contains(logs, secret) {
		t.Errorf("status %d, keys %q\n%s", p.ExitCode(), keysOf(target), logs)
	}

	r.fails("another deployment", "run", "--from", address(target))
	p = r.start("--from", address(target), "--new-source")
	p.awaitLog("kept for 3d")
	r.awaitPoint()
	if err := r.store.Delete(context.Background(), "repository"); err != nil {
		t.Fatal(err)
	}
	p.awaitLog("has disappeared")
	r.fails("give --keep", "run", "--from", address(target))
	if out := r.must("list"); !strings.Contains(out, "another deployment from here on") {
		t.Error(out)
	}
}

// The backup is down during the flushes, and gets them all at once.
func TestFlushesInAGap(t *testing.T) {
	t.Parallel()
	c, r := cluster.Start(t, "kk", "", noDelay...), newRepository(t)
	a, b := c.Masters[0], c.Masters[1]
	b.Must("SET", "{foo}deleted", "1")
	f := r.follow([]string{address(a.Node)})
	f.awaitPoint()
	f.stop()
	b.Must("DEL", "{foo}deleted")
	in(t, a.Server, "SET {06S}scratch 1", "FLUSHDB", "SET {06S}wanted 1", "FLUSHDB")
	wait.For(t, "that the newest point is in the past", func() bool { return time.Now().UnixMilli()-f.stats.NewestPointMs.Load() > 5000 })
	r.follow([]string{address(a.Node)}).awaitPoint()
	_, flushes, _ := strings.Cut(r.must("list"), "Flushes:\n")
	target := server(t, true)
	restore := []string{"--to", address(target), "--before-flush"}
	r.fails("has 2 flushes", "restore", restore...)
	restore = append(restore, "--at", strings.Fields(flushes)[2])
	r.fails("came in a gap", "restore", restore...)
	r.must("restore", append(restore, "--match", "*")...)
	if keysOf(target) != "{06S}wanted" {
		t.Errorf("keys: %s", keysOf(target))
	}
}

// The replica of the target is cut off, and then promoted. Its old master goes on taking the keys.
func TestFailoverOfTheTargetFailsTheRestore(t *testing.T) {
	t.Parallel()
	source, r := server(t, true), newRepository(t)
	source.Must("SET", "k", "v")
	r.follow([]string{address(source)}).awaitPoint()
	nodes := deploy.Group(t, "rr", noDelay...)
	if err := nodes[1].Pause(); err != nil {
		t.Fatal(err)
	}
	type result struct {
		out string
		err error
	}
	done := make(chan result, 1)
	go func() {
		out, err := r.try("restore", "--to", address(nodes[0]))
		done <- result{out, err}
	}()
	wait.For(t, "the key on the master", func() bool { return nodes[0].Ask("DBSIZE") == "1" })
	successor := server(t, false)
	nodes[0].Must("REPLICAOF", successor.Host, strconv.Itoa(successor.Port))
	if got := <-done; got.err == nil || !strings.Contains(got.out, "has failed over") {
		t.Errorf("%v\n%s", got.err, got.out)
	}
	if err := nodes[1].Resume(); err != nil {
		t.Fatal(err)
	}
}

func TestSecondDeploymentIsRefusedBeforeTheFirstPoint(t *testing.T) {
	t.Parallel()
	first, second, r := deploy.Spec{Ours: true}.Server(t, "--repl-diskless-sync-delay", "600"), server(t, true), newRepository(t)
	p := r.start("--from", address(first))
	p.awaitLog("Backing up")
	r.fails("another deployment", "run", "--from", address(second))
	p.End(time.Minute, true)

	p = r.start("--from", address(second), "--new-source")
	r.awaitPoint()
	r.start("--from", address(first), "--new-source")
	p.awaitLog("has taken the repository")
	r.fails("another deployment", "run", "--from", address(second)) // as its supervisor would try
}

func TestRestartStaysWithThePromotedServer(t *testing.T) {
	t.Parallel()
	outdated, promoted, r := server(t, true), server(t, true), newRepository(t)
	promoted.Must("SET", "current", "1")
	f := r.follow([]string{address(promoted)})
	f.awaitPoint()
	f.stop()
	r.fails("is a master, too", "restore", "--to", address(outdated)+","+address(promoted))
	f = r.follow([]string{address(outdated), address(promoted)})
	f.awaitPoint()
	target := server(t, true)
	r.must("restore", "--to", address(target))
	if keysOf(target) != "current" || !strings.Contains(f.log.Text(), "is a master, too") {
		t.Errorf("keys %q\n%s", keysOf(target), f.log.Text())
	}
}

func TestWritableReplicaIsNoSource(t *testing.T) {
	t.Parallel()
	nodes, r := deploy.Group(t, "rr", append([]string{"--replica-read-only", "no"}, noDelay...)...), newRepository(t)
	nodes[0].Must("SET", "master", "1")
	nodes[1].Must("SET", "local", "1")
	r.follow([]string{address(nodes[0])}).awaitPoint()
	target := server(t, true)
	r.must("restore", "--to", address(target))
	if keysOf(target) != "master" {
		t.Errorf("keys: %s", keysOf(target))
	}
}

func TestDeletedBaseIsReplaced(t *testing.T) {
	t.Parallel()
	source, r := server(t, true), newRepository(t)
	f := r.follow([]string{address(source)})
	f.awaitPoint()
	if err := os.RemoveAll(filepath.Join(r.location, "base")); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "a new base", func() bool { return f.stats.Bases.Load() > 1 })
	f.awaitPoint()
	r.must("restore", "--to", address(server(t, true)))
}

// What a writable replica has of its own is in no stream, so its promotion is followed by a base.
func TestPromotionOfAWritableReplica(t *testing.T) {
	t.Parallel()
	nodes, r := deploy.Group(t, "kk", noDelay...), newRepository(t)
	master, replica := nodes[0], nodes[1]
	f := r.follow([]string{address(replica)})
	master.Must("SET", "common", "1")
	f.awaitPoint()
	deploy.AwaitSettled(t, nodes...)
	f.stop()
	replica.Must("CONFIG", "SET", "replica-read-only", "no")
	replica.Must("SET", "own", "1")
	replica.Must("REPLICAOF", "NO", "ONE")
	f = r.follow([]string{address(replica)})
	wait.For(t, "a new base", func() bool { return f.stats.Bases.Load() > 0 })
	replica.Must("SET", "later", "1")
	f.awaitPoint()
	target := server(t, true)
	r.must("restore", "--to", address(target))
	if got := keysOf(target); got != "common later own" {
		t.Errorf("keys: %s", got)
	}
}

func TestMigrationRecordOfTheTargetStays(t *testing.T) {
	t.Parallel()
	c, r := cluster.Start(t, "k", "", noDelay...), newRepository(t)
	n := c.Masters[0]
	in(t, n.Server, "HSET __kvorum_move__:shop state older", "SET k v")
	f := r.follow([]string{address(n.Node)})
	at := f.awaitPoint()
	f.stop()
	in(t, n.Server, "HSET __kvorum_move__:shop state newer", "FLUSHALL")
	out := r.must("restore", "--to", address(n.Node), "--at", at)
	if n.Ask("GET", "k")+" "+n.Ask("HGET", "__kvorum_move__:shop", "state") != "v newer" {
		t.Errorf("keys: %s", keysOf(n.Node))
	}
	if !strings.HasSuffix(out, "is not restored.\nRestored 1 keys.\n") {
		t.Errorf("the record is counted as a key:\n%s", out)
	}
}

// A restore without --at would take the point from the future, whatever is stored after it.
func TestClockBehindTheNewestPointIsReported(t *testing.T) {
	t.Parallel()
	source, r := server(t, true), newRepository(t)
	f := r.follow([]string{address(source)})
	f.awaitPoint()
	f.stop()
	tomorrow := time.Now().Add(24 * time.Hour).UnixMilli()
	generation := strings.Split(r.names("points/")[0], "-")[2]
	if err := r.store.Put(t.Context(), fmt.Sprintf("points/%d-%[1]d-%s-ahead", tomorrow, generation), nil); err != nil { // only its name is read
		t.Fatal(err)
	}
	if out := r.must("list"); !strings.Contains(out, "ahead of this machine's clock") {
		t.Errorf("list says:\n%s", out)
	}
	r.start("--from", address(source)).awaitLog("ahead of this machine's clock")
}

func TestFieldTTLsOfValkeyAreBackedUp(t *testing.T) {
	peer.UseValkey(t)
	source, r := server(t, false), newRepository(t)
	in(t, source.Server, "HSETEX h EX 100000 FIELDS 1 f v")
	r.follow([]string{address(source)}).awaitPoint()
	target := server(t, true)
	r.must("restore", "--to", address(target))
	if have, want := target.Ask("HPEXPIRETIME", "h", "FIELDS", "1", "f"), source.Ask("HPEXPIRETIME", "h", "FIELDS", "1", "f"); have != want {
		t.Errorf("%s, want %s", have, want)
	}
}

// The server restarts between the accident and the flush that empties it for the restore, so their streams are unrelated.
func TestFlushesAroundARestart(t *testing.T) {
	t.Parallel()
	source, r := server(t, true), newRepository(t)
	f := r.follow([]string{address(source)})
	source.Must("SET", "wanted", "1")
	f.awaitPoint()
	source.Must("FLUSHALL")
	f.awaitPoint()
	if err := source.Restart(); err != nil {
		t.Fatal(err)
	}
	source.Must("SET", "later", "1")
	f.awaitPoint()
	source.Must("FLUSHALL")
	f.awaitPoint()
	r.fails("has 2 flushes", "restore", "--to", address(source), "--before-flush")
	_, flushes, _ := strings.Cut(r.must("list"), "Flushes:\n")
	r.must("restore", "--to", address(source), "--before-flush", "--at", strings.Fields(flushes)[0])
	if keysOf(source) != "wanted" {
		t.Errorf("keys: %s", keysOf(source))
	}
}

// A master without slots gets a FLUSHALL first, and later its first keys by MIGRATE.
func TestMasterWithoutSlots(t *testing.T) {
	t.Parallel()
	owner, spare := server(t, true, deploy.InCluster(t, 60000)...), server(t, true, deploy.InCluster(t, 60000)...)
	deploy.Form([][]deploy.Node{{owner}}, []deploy.Node{spare})
	r := newRepository(t)
	f := r.follow([]string{address(owner)})
	wait.For(t, "the bases of both", func() bool { return f.stats.Bases.Load() >= 2 })
	owner.Must("SET", "{06S}flushed", "1")
	f.awaitPoint()
	spare.Must("FLUSHALL")
	f.awaitPoint()
	owner.Must("FLUSHALL")
	f.awaitPoint()
	target := server(t, true)
	r.must("restore", "--to", address(target), "--before-flush")
	if keysOf(target) != "{06S}flushed" {
		t.Errorf("before the flush: %s", keysOf(target))
	}

	owner.Must("SET", "{06S}moved", "1")
	spare.Must("CLUSTER", "SETSLOT", "0", "IMPORTING", owner.Ask("CLUSTER", "MYID"))
	owner.Must("CLUSTER", "SETSLOT", "0", "MIGRATING", spare.Ask("CLUSTER", "MYID"))
	owner.Must("MIGRATE", spare.Host, strconv.Itoa(spare.Port), "{06S}moved", "0", "60000")
	f.awaitPoint()
	target.Must("FLUSHALL")
	r.must("restore", "--to", address(target))
	if keysOf(target) != "{06S}moved" {
		t.Errorf("during the migration: %s", keysOf(target))
	}
}

func TestCopyOfTheDeploymentIsRefused(t *testing.T) {
	t.Parallel()
	nodes, r := deploy.Group(t, "kk", noDelay...), newRepository(t)
	old := r.start("--from", address(nodes[0]))
	r.awaitPoint()
	nodes[1].Must("REPLICAOF", "NO", "ONE")
	r.fails("another deployment", "run", "--from", address(nodes[1]))
	r.start("--from", address(nodes[1]), "--new-source")
	old.awaitLog("has taken the repository")
}

func TestRenewedCertificatesNeedNoRestart(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), strconv.Itoa(peer.ReservePort(t))
	renew := func() {
		if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700), certs.Create(dir, "127.0.0.1")); err != nil {
			t.Fatal(err)
		}
	}
	renew()
	ca, cert, key := filepath.Join(dir, certs.CreatedCA), filepath.Join(dir, certs.CreatedCert), filepath.Join(dir, certs.CreatedKey)
	source, r := server(t, true, "--tls-port", port, "--tls-ca-cert-file", ca, "--tls-cert-file", cert, "--tls-key-file", key), newRepository(t)
	r.start("--from", "127.0.0.1:"+port, "--tls", "--cacert", ca, "--cert", cert, "--key", key)
	r.awaitPoint()
	renew()
	source.Must("CONFIG", "SET", "tls-cert-file", cert)
	source.Must("CLIENT", "KILL", "TYPE", "normal")
	r.awaitPoint()
}

// A restore spreads its batches over several connections, each with a selected database and a count of kept keys of its own.
func TestManyBatchesInSeveralDatabases(t *testing.T) {
	t.Parallel()
	source, target, r := server(t, true, debug...), server(t, true, debug...), newRepository(t)
	in(t, source.Server, "DEBUG POPULATE 5000", "SETRANGE large 3000000 x", "SELECT 3", "DEBUG POPULATE 7000 other")
	r.follow([]string{address(source)}).awaitPoint()
	in(t, target.Server, "DEBUG POPULATE 3000")
	out := r.must("restore", "--to", address(target), "--match", "*")
	if !strings.Contains(out, "Restored 9001 keys.\n3000 keys exist") || target.Ask("DEBUG", "DIGEST") != source.Ask("DEBUG", "DIGEST") {
		t.Errorf("%s\n%s", out, target.Ask("INFO", "keyspace"))
	}
}
