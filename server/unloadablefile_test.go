package server

import (
	"os"
	"path/filepath"
	"testing"

	"kvorum/config"
)

// The server does not replace a file by one that it would refuse at its next start.
func TestNoFileIsWrittenThatCannotBeLoaded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.acl")
	if err := os.WriteFile(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := new(Server).writeAnew(path, make([]byte, config.FileBytesMax+1))
	if text, _ := os.ReadFile(path); err == nil || string(text) != "old" {
		t.Errorf("the file has %d bytes, error %v", len(text), err)
	}
}
