package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"kvorum/base/vfs"
)

func TestNodesConfIsCurrentInBothDirectories(t *testing.T) {
	path := func() string { return filepath.Join(t.TempDir(), "nodes.conf") }
	first, second, foreign := path(), path(), path()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	has := func(path, want string) {
		t.Helper()
		if text, err := ReadFile(path); string(text) != want {
			t.Errorf("%s has %q, not %q: %v", path, text, want, err)
		}
	}
	f, _, err := OpenFiles(vfs.OS{}, first)
	must(err)
	must(f.Write([]byte("a myself 1\n")))
	must(f.Move(second, "a"))
	has(second, "a myself 1\n")

	must(os.WriteFile(foreign, []byte("b myself\n"), 0o644))
	if f.Move(foreign, "a") == nil {
		t.Error("the file of another node was taken")
	}
	must(f.Write([]byte("a myself 2\n")))
	has(first, "a myself 2\n")
	has(second, "a myself 2\n")
	has(foreign, "b myself\n")

	must(f.Move(first, "a"))
	must(os.RemoveAll(filepath.Dir(second)))
	must(f.Write([]byte("a myself 3\n")))
	must(f.Sync())
	must(f.Close())
}
