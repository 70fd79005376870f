package logx

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Opening a FIFO blocks until it has a reader, as opening a file does on a frozen file system.
func TestStalledFileBlocksNobodyAndLosesNoLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	l, words := New(Options{Path: path}), []string{"first", "second", "third"}
	for _, word := range words {
		l.Log(LevelWarning, word)
	}

	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for _, word := range words {
		if !lines.Scan() || !strings.HasSuffix(lines.Text(), word) {
			t.Fatalf("line %q, want %s", lines.Text(), word)
		}
	}
}
