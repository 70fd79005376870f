package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestReplaceLeavesTheOldFileOrTheNewOneAndNothingElse(t *testing.T) {
	dir := t.TempDir()
	path, full := filepath.Join(dir, "state"), errors.New("the disk is full")
	check := func(want string) {
		t.Helper()
		text, err := os.ReadFile(path)
		names, _ := OS{}.List(dir) // none after an error
		if err != nil || string(text) != want || len(names) != 1 {
			t.Fatalf("the file has %q (%v), want %q; the directory has %v", text, err, want, names)
		}
	}
	for _, text := range []string{"first", "second"} {
		if err := ReplaceText(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		check(text)
	}
	err := Replace(path, 0o600, func(f *os.File) error {
		_, err := f.WriteString("half")
		return errors.Join(err, full)
	})
	if !errors.Is(err, full) {
		t.Fatal(err)
	}
	check("second")
}
