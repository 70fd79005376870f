package backup

import (
	"strconv"
	"strings"
	"testing"

	"kvorum/client"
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
		"--match *a --databases 5":  "",
	} {
		in(t, target.Server, "FLUSHALL", "SET live 1")
		out := r.must("restore", append(strings.Fields(options), "--to", address(target))...)
		if have := keysOf(target); have != strings.TrimSpace("live "+want) || strings.Contains(out, "matches no key") != (want == "") {
			t.Errorf("%s: keys %s\n%s", options, have, out)
		}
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
