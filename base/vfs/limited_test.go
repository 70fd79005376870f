package vfs_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"kvorum/base/vfs"
)

func TestReadLimited(t *testing.T) {
	const limit = 1 << 20
	path := filepath.Join(t.TempDir(), "file")
	if _, err := vfs.ReadLimited(path, limit); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	if err := os.WriteFile(path, make([]byte, limit), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, err := vfs.ReadLimited(path, limit); err != nil || len(text) != limit {
		t.Errorf("a file at the limit: %d bytes, %v", len(text), err)
	}
	if err := os.Truncate(path, limit+1); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{path, "/dev/zero"} {
		_, err := vfs.ReadLimited(path, limit)
		if want := "read " + path + ": file is larger than the limit of 1 MiB"; err == nil || err.Error() != want {
			t.Errorf("have %v, want %s", err, want)
		}
	}
}
