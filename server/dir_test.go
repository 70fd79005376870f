package server_test

import (
	"os"
	"path/filepath"
	"testing"

	"kvorum/server/servertest"
)

// An operator whose disk is full names another directory, and saves there.
func TestSaveWritesToTheNewDir(t *testing.T) {
	c := servertest.Start(t, "enable-protected-configs yes").Dial()
	other := t.TempDir()
	c.Want("+OK", "CONFIG", "SET", "dir", other)
	c.Want("+OK", "SAVE")
	if _, err := os.Stat(filepath.Join(other, "dump.rdb")); err != nil {
		t.Error(err)
	}
}
