package up

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestExistingNodesAreNotTakenOver(t *testing.T) {
	for _, c := range []struct {
		kind, file string
		refused    bool
	}{
		{"cluster", "7001/nodes.conf", true}, {"cluster", "7001/dump.rdb", true}, {"cluster", "7001/notes.txt", false},
		{"replication", "7000/kvorum.conf", true}, {"replication", "7001/appendonlydir/a", true}, {"replication", "7000/dump.rdb", false},
	} {
		dir, d := t.TempDir(), &deployment{Kind: c.kind, Port: 7000, Masters: 1, Replicas: 1}
		path := filepath.Join(dir, c.file)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("mine"), 0o644); err != nil {
			t.Fatal(err)
		}
		err := makeNodes(dir, d)
		if text, _ := os.ReadFile(path); string(text) != "mine" || (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "cannot take over") {
			t.Errorf("%s with %s: %v; the file has %q", c.kind, c.file, err, text)
		}
	}
}

func TestInterruptedCreationIsRepeated(t *testing.T) {
	for _, kind := range []string{"cluster", "sentinel"} {
		dir, d := t.TempDir(), &deployment{Kind: kind, Port: 7000, Masters: 1, Replicas: 1}
		for range 2 {
			if err := makeNodes(dir, d); err != nil {
				t.Fatal(err)
			}
		}
	}
}
