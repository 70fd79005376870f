package backup

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/client"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
)

func TestSelectionsCombine(t *testing.T) {
	t.Parallel()
	source, target, r := server(t, true), server(t, true, "--databases", "2"), newRepository(t)
	in(t, source.Server, "MSET {06S}a 1 {06S}b 1 {06S}c 1 {foo}a 1", "SELECT 5", "SET other 1")
	r.follow([]string{address(source)}).awaitPoint()
	r.fails("nothing was restored", "restore", "--to", address(target), "--match", "*")
	for options, want := range map[string]string{
		"--databases 0":             "{06S}a {06S}b {06S}c {foo}a",
		"--match *b --match {foo}a": "{06S}b {foo}a",
		"--match *a --slots 0-9,11": "{06S}a",
	} {
		in(t, target.Server, "FLUSHALL", "SET live 1")
		out := r.must("restore", append(strings.Fields(options), "--to", address(target))...)
		if have := keysOf(target); have != "live "+want {
			t.Errorf("%s: keys %s\n%s", options, have, out)
		}
	}
	r.fails("matches no key", "restore", "--to", address(target), "--match", "*a", "--databases", "5")
}

func TestOnlyAnEmptyBackupOrShardMayMatchNothing(t *testing.T) {
	t.Parallel()
	c, target := cluster.Start(t, "kk", "", noDelay...), server(t, true)
	to := []string{"--to", address(target)}
	empty, saved := files(t, t.TempDir()), files(t, t.TempDir())
	empty.must("save", "--from", address(c.Masters[0].Node))
	empty.must("restore", append(to, "--match", "cart:*")...)

	c.Masters[0].Must("SET", "{06S}cart", "1")
	saved.must("save", "--from", address(c.Masters[0].Node))
	saved.must("restore", append(to, "--slots", "9000-16383", "--match", "*")...)
	saved.fails("matches no key", "restore", append(to, "--match", "carts:*")...)
	saved.fails("matches no key", "restore", append(to, "--match", "{foo}cart")...) // of the empty shard

	file := filepath.Join(t.TempDir(), "some.rdb")
	saved.fails("matches no key", "restore", "--rdb", file, "--databases", "3")
	if _, err := os.Stat(file); err == nil {
		t.Error("the failed restore has left a file")
	}
}

func TestFlushDBIsUndoneOnlyInItsDatabase(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, flush []string }{
		"just selected":    {nil, []string{"SELECT 1", "FLUSHDB"}},
		"selected earlier": {[]string{"SELECT 1", "SET cart 2"}, []string{"SELECT 1", "FLUSHDB"}},
		"in a transaction": {nil, []string{"MULTI", "SET other 1", "SELECT 1", "FLUSHDB", "SELECT 0", "DEL other", "EXEC"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, r := server(t, true), newRepository(t)
			in(t, source.Server, "SET job pay", "SELECT 1", "SET cart 1")
			f := r.follow([]string{address(source)})
			f.awaitPoint()
			in(t, source.Server, c.before...)
			f.awaitPoint()
			in(t, source.Server, append(c.flush, "SELECT 0", "DEL job")...)
			f.awaitPoint()

			undo := []string{"--to", address(source), "--before-flush", "--match", "*"}
			r.must("restore", undo...)
			if have := source.Ask("INFO", "keyspace"); strings.Contains(have, "db0") || !strings.Contains(have, "db1:keys=1") {
				t.Errorf("after the undo: %s", have)
			}
			r.must("restore", append(undo, "--databases", "0")...)
			full := server(t, true)
			r.must("restore", "--to", address(full), "--before-flush")
			if keysOf(source) != "job" || keysOf(full) != "job" {
				t.Errorf("database 0 has %q after --databases, and %q after a full restore", keysOf(source), keysOf(full))
			}
		})
	}
}

// A replica passes on its master's stream, so only the base names the selected database.
func TestFlushDBWithoutASelectSinceTheBase(t *testing.T) {
	t.Parallel()
	nodes, r := deploy.Group(t, "rr", noDelay...), newRepository(t)
	in(t, nodes[0].Server, "SET job pay", "SELECT 1", "SET cart 1", "WAIT 1 0")
	f := r.follow([]string{address(nodes[0])})
	f.awaitPoint()
	in(t, nodes[0].Server, "SELECT 1", "FLUSHDB", "SELECT 0", "DEL job")
	f.awaitPoint()
	r.must("restore", "--to", address(nodes[0]), "--before-flush", "--match", "*")
	if have := nodes[0].Ask("INFO", "keyspace"); strings.Contains(have, "db0") || !strings.Contains(have, "db1:keys=1") {
		t.Errorf("after the undo: %s", have)
	}
}

// leaveHeadroom sets maxmemory to some bytes above the memory in use.
func leaveHeadroom(n deploy.Node, bytes int64) {
	used := client.ParseInfo(n.Ask("INFO", "memory")).Number("used_memory")
	n.Must("CONFIG", "SET", "maxmemory", strconv.FormatInt(used+bytes, 10))
}

func TestOnlyMissingSelectedKeysMustFit(t *testing.T) {
	t.Parallel()
	source, target, saved := server(t, true), server(t, true, "--maxmemory-policy", "allkeys-lru"), files(t, t.TempDir())
	in(t, source.Server, "DEBUG POPULATE 20000 kept 1000", "DEBUG POPULATE 20000 lost 1000")
	saved.must("save", "--from", address(source))
	in(t, target.Server, "DEBUG POPULATE 19000 kept 1000")
	leaveHeadroom(target, 10<<20)

	saved.fails("add --ignore-memory", "restore", "--to", address(target), "--match", "*")
	saved.must("restore", "--to", address(target), "--match", "kept*")
	if have := target.Ask("DBSIZE"); have != "20000" {
		t.Errorf("%s keys", have)
	}
	if out := saved.must("restore", "--to", address(target), "--match", "lost*", "--ignore-memory"); !strings.Contains(out, "has evicted") {
		t.Error(out)
	}
}
