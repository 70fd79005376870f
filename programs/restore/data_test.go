package restore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// Backups that are restored in the same second leave a directory with old data each.
func TestOldDataHaveDirectoriesOfTheirOwn(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	for i := range 3 {
		for _, name := range []string{"dump.rdb", "copy.rdb"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte{byte(i)}, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		d := &data{dir: dir, names: []string{"dump.rdb"}, copied: filepath.Join(dir, "copy.rdb"), owner: owner{os.Getuid(), os.Getgid()}}
		if err := d.exchange(now); err != nil {
			t.Fatal(err)
		}
		if text, err := os.ReadFile(d.aside + "/dump.rdb"); err != nil || !slices.Equal(text, []byte{byte(i)}) {
			t.Errorf("%s has %v, %v", d.aside, text, err)
		}
	}
}

const (
	oldFiles    = "old RDB, old AOF, group"
	markedFiles = "backup, -, group marked"
)

// memberData returns the files of a member with a backup that is ready to be put in place. markErr is what the marking ends with.
func memberData(t *testing.T, markErr error) *data {
	dir := t.TempDir()
	d := &data{dir: dir, names: []string{"dump.rdb", "appendonly.aof"}, copied: dir + "/copy", owner: owner{os.Getuid(), os.Getgid()}}
	for name, text := range map[string]string{"dump.rdb": "old RDB", "appendonly.aof": "old AOF", "group.json": "group", "copy": "backup"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o640); err != nil {
			t.Fatal(err)
		}
	}
	d.group = &groupFile{path: dir + "/group.json", markRestored: func(dir, name string) (bool, error) {
		path := filepath.Join(dir, name) // as in a server, a new file takes the place of the old one
		return true, errors.Join(markErr, os.Remove(path), os.WriteFile(path, []byte("group marked"), 0o666))
	}}
	return d
}

// startsWith returns the contents of the files with which a server would start now; "": it would not start.
func startsWith(d *data) string {
	if _, err := os.Stat(d.guard()); err == nil {
		return ""
	}
	var contents []string
	for _, name := range []string{"dump.rdb", "appendonly.aof", "group.json"} {
		text, err := os.ReadFile(filepath.Join(d.dir, name))
		if err != nil {
			text = []byte("-")
		}
		contents = append(contents, string(text))
	}
	return strings.Join(contents, ", ")
}

// Wherever a restore or its rollback is interrupted, no server starts with a mixture of the old files and the new ones.
func TestNoServerStartsBetweenTheSteps(t *testing.T) {
	for _, markErr := range []error{nil, errors.New("the disk is full")} {
		d, seen := memberData(t, markErr), []string{}
		d.stepped = func() { seen = append(seen, startsWith(d)) }
		if err := d.exchange(time.Now()); !errors.Is(err, markErr) {
			t.Fatal(err)
		}
		if err := d.back(); err != nil {
			t.Fatal(err)
		}
		want := []string{"", markedFiles, "", oldFiles}
		if markErr != nil {
			want = want[2:]
		}
		if have := slices.Compact(seen); !slices.Equal(have, want) {
			t.Errorf("marking ends with %v: a server would start with %q, want %q", markErr, have, want)
		}
		if left, _ := filepath.Glob(d.dir + "/*restore-*"); len(left) > 0 {
			t.Errorf("left are %v", left)
		}
	}
}

// What an interrupted restore has left is not taken for the old data.
func TestInterruptedRestoreIsNotRolledBackTo(t *testing.T) {
	d := memberData(t, nil)
	d.resumed = true
	if err := d.exchange(time.Now()); err != nil || startsWith(d) != markedFiles {
		t.Fatalf("%v: %s", err, startsWith(d))
	}
	if err := d.back(); err == nil || startsWith(d) != "" {
		t.Errorf("the rollback ends with %v, and a server would start with %q", err, startsWith(d))
	}
}

func TestGroupFileKeepsItsOwnerAndMode(t *testing.T) {
	d := memberData(t, nil)
	if os.Geteuid() == 0 { // only root can give files away
		if err := os.Chown(d.group.path, 1234, 5678); err != nil {
			t.Fatal(err)
		}
	}
	inspect := func() string {
		info, err := os.Stat(d.group.path)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(ownerOf(info), info.Mode())
	}
	want := inspect()
	for _, change := range []func() error{d.group.mark, d.group.unmark} {
		if err := change(); err != nil || inspect() != want {
			t.Errorf("have %s, want %s (%v)", inspect(), want, err)
		}
	}
}
