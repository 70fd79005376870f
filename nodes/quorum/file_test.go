package quorum

import (
	"path"
	"syscall"
	"testing"

	"kvorum/base/vfs"
	rules "kvorum/rules/quorum"
)

// fullDir is a file system with one directory in which no file can be created.
type fullDir struct {
	vfs.FS
	dir string
}

func (f *fullDir) Create(name string) (vfs.File, error) {
	if path.Dir(name) == f.dir {
		return nil, syscall.ENOSPC
	}
	return f.FS.Create(name)
}

// promising returns the state of a server that has promised an epoch.
func promising(id string, epoch uint64) rules.State {
	return rules.State{Format: 1, ID: id, Promise: rules.Epoch{Number: epoch, By: id}}
}

// filesInTwoDirs returns the files of the server "own", which has promised epoch 1 in the directory "old". The directory "new" is empty.
func filesInTwoDirs(t *testing.T) (files *stateFiles, disk *fullDir, former, next stateFile) {
	disk = &fullDir{FS: vfs.NewMem()}
	former, next = stateFile{disk, "old", "group.json"}, stateFile{disk, "new", "group.json"}
	for _, dir := range []string{former.dir, next.dir} {
		if err := disk.Mkdir(dir); err != nil {
			t.Fatal(err)
		}
	}
	files = new(stateFiles)
	files.begin(former, rules.State{}, "")
	if err := files.write(promising("own", 1)); err != nil {
		t.Fatal(err)
	}
	return files, disk, former, next
}

func expectPromise(t *testing.T, f stateFile, want rules.State) {
	t.Helper()
	if have, err := f.read(); err != nil || have.ID != want.ID || have.Promise != want.Promise {
		t.Errorf("%s has the ID %q and the promise %v (%v), want %q and %v", f.path(), have.ID, have.Promise, err, want.ID, want.Promise)
	}
}

// After a refused CONFIG SET dir the promises go to the old place only.
func TestGroupFileStaysIfItsNewPlaceIsTakenOrFull(t *testing.T) {
	for name, there := range map[string]rules.State{"taken": promising("other", 9), "full": {}} {
		t.Run(name, func(t *testing.T) {
			files, disk, former, next := filesInTwoDirs(t)
			if err := next.write(&there); err != nil {
				t.Fatal(err)
			}
			if there.ID == "" {
				disk.dir = next.dir
			}
			if files.move(next.dir, next.name) == nil {
				t.Error("the move succeeds")
			}

			disk.dir = ""
			if err := files.write(promising("own", 2)); err != nil {
				t.Fatal(err)
			}
			expectPromise(t, former, promising("own", 2))
			expectPromise(t, next, there)
		})
	}
}

// Without CONFIG REWRITE the next start looks at the former place. With an outdated file there, the member would break its promise (Q3).
func TestFormerPlaceThatCannotBeWrittenLosesItsFile(t *testing.T) {
	files, disk, former, next := filesInTwoDirs(t)
	if err := files.move(next.dir, next.name); err != nil {
		t.Fatal(err)
	}
	disk.dir = former.dir
	if err := files.write(promising("own", 2)); err != nil {
		t.Fatal(err)
	}
	expectPromise(t, former, rules.State{})
	expectPromise(t, next, promising("own", 2))
}
