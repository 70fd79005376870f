package store

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"kvorum/internal/need"
)

func TestRootWritesForTheOwnerOfTheDirectory(t *testing.T) {
	need.Root(t, "files of another user")
	const owner = 12345
	d := Directory(t.TempDir())
	if err := errors.Join(os.Chown(string(d), owner, owner), d.Put(t.Context(), "log/id/object", nil)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"log", "log/id", "log/id/object"} {
		if info, err := os.Stat(d.path(name)); err != nil || info.Sys().(*syscall.Stat_t).Uid != owner {
			t.Errorf("%s is not the owner's: %v", name, err)
		}
	}
}
