package restore_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/persist/datadir"
	"kvorum/programs/restore"
)

// watcher is called with each output of the program.
type watcher func(text string)

func (w watcher) Write(text []byte) (int, error) {
	w(string(text))
	return len(text), nil
}

// The test plays a server that no longer listens, and completes its last file only when the program waits.
func TestExitingServerIsAwaited(t *testing.T) {
	b := newBox(t, "")
	b.write("empty.rdb", emptyRDB)
	t.Chdir(b.dir)
	exiting := datadir.LockExit(b.dir)
	out := watcher(func(text string) {
		if strings.HasPrefix(text, "Waiting for a server that is exiting") {
			b.write("dump.rdb", "the last file")
			exiting.Release()
		}
	})
	if restore.Main([]string{"empty.rdb", "--config", b.conf, "--service", "no-such-service", "--shared-dir"}, parts, out, os.Stderr) != 0 {
		t.Fatal("the restore has failed")
	}
	b.end()
	if kept, _ := filepath.Glob(b.dir + "/before-restore-*/dump.rdb"); len(kept) != 1 {
		t.Errorf("the old data are %v", kept)
	}
}
