package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A source that has loaded a file of Valkey passes its dialect on to the backup.
func TestUncertainJSONWritesNeedConsent(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := "REDIS0011\xfa\x0avalkey-ver\x059.1.0\xff" + strings.Repeat("\x00", 8)
	if err := os.WriteFile(filepath.Join(dir, "dump.rdb"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	source, target, r := server(t, true, "--dir", dir), server(t, true), newRepository(t)
	f := r.follow([]string{address(source)})
	f.awaitPoint()
	in(t, source.Server, `JSON.SET cart $ {"a":1}`, "DEBUG REPLICATE JSON.DEL cart $.a", "DEBUG REPLICATE JSON.SET cart $.b [{}]")
	exact := f.awaitPoint()
	in(t, source.Server, "DEBUG REPLICATE JSON.SET cart $.b[*].new 1")
	f.awaitPoint()
	r.fails(`"cart" may differ`, "restore", "--to", address(target))
	if out := r.must("restore", "--rdb", filepath.Join(dir, "a.rdb"), "--allow-differences"); !strings.Contains(out, "1 commands") {
		t.Error(out)
	}
	r.must("restore", "--to", address(target), "--at", exact)
	if have := string(target.Must("JSON.GET", "cart").Str); have != `{"b":[{}]}` {
		t.Error(have)
	}
}
