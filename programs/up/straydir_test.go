package up_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// single returns the arguments for a deployment of one node.
func single(port int, dir string) []string {
	return []string{"single", "--dashboard", "off", "--port", strconv.Itoa(port), "--dir", dir}
}

func TestNewerDataInASavedDirectoryStopTheStart(t *testing.T) {
	t.Parallel()
	port, dir, elsewhere := reserve(t, 1), t.TempDir(), t.TempDir()
	args := single(port, dir)
	p := started(t, args...)
	wantReply(t, ask(t, port, "SET", "older", "1"), "OK")
	p.stop()
	if err := os.WriteFile(filepath.Join(elsewhere, "kvorum.conf"), nil, 0o600); err != nil { // as where the package was unpacked
		t.Fatal(err)
	}
	p = started(t, append(args, "--", "--dir", elsewhere)...)
	wantReply(t, ask(t, port, "SET", "newer", "2")+ask(t, port, "CONFIG", "REWRITE"), "OKOK")
	p.stop()

	// The directory is not mounted.
	if err := os.Rename(elsewhere, dir+"/away"); err != nil {
		t.Fatal(err)
	}
	refusedStart(t, "may have the newest data", args...)
	if err := os.Mkdir(elsewhere, 0o700); err != nil { // the mount point
		t.Fatal(err)
	}
	refusedStart(t, "may have the newest data", args...)
	if err := errors.Join(os.Remove(elsewhere), os.Rename(dir+"/away", elsewhere)); err != nil {
		t.Fatal(err)
	}

	// A newer snapshot does not make up for the AOF.
	editFile(t, nodeFile(dir, port, "dump.rdb"), func(old string) string { return old })
	choose(t, refusedStart(t, "has run with its data in "+elsewhere, append(args, "--forget", "dir")...), "load the newer files")
	started(t, args...)
	wantReply(t, ask(t, port, "GET", "newer"), "2")
	if kept, _ := filepath.Glob(nodeFile(dir, port, "replaced-*/appendonlydir/*.incr.aof")); len(kept) == 0 {
		t.Error("the older files are not kept")
	}
}

// After a start in another directory, a plain start must not load older data.
func TestFileFollowsAChosenDirectory(t *testing.T) {
	t.Parallel()
	port, dir, base := reserve(t, 1), t.TempDir(), t.TempDir()
	args, first, second := single(port, dir), filepath.Join(base, "first"), filepath.Join(base, "second")
	started(t, args...).stop()
	if err := os.Mkdir(first, 0o700); err != nil {
		t.Fatal(err)
	}
	p := started(t, append(args, "--", "--dir", first)...)
	wantReply(t, ask(t, port, "SET", "newer", "1")+ask(t, port, "CONFIG", "REWRITE"), "OKOK")
	p.stop()
	if err := os.Rename(first, second); err != nil {
		t.Fatal(err)
	}
	p = started(t, append(args, "--", "--dir", second)...)
	wantReply(t, ask(t, port, "SET", "newest", "1"), "OK")
	p.stop()
	wantRun(t, 1, "typo", append(args, "--", "--dir", filepath.Join(base, "typo"))...)
	p = started(t, args...)
	wantReply(t, ask(t, port, "GET", "newest"), "1")
	p.stop()
	refusedStart(t, "has run with its data in "+second, append(args, "--forget", "dir")...)
}

// The dir that CONFIG REWRITE has saved is corrected after a move, and in a copy.
func TestFileNamesTheDirectoryOfItsNode(t *testing.T) {
	t.Parallel()
	port, base := reserve(t, 1), t.TempDir()
	first, moved, copied := filepath.Join(base, "first"), filepath.Join(base, "moved"), filepath.Join(base, "copied")
	startIn := func(dir string) string {
		t.Helper()
		p := started(t, single(port, dir)...)
		ask(t, port, "INCR", "starts")
		if dir == first {
			wantReply(t, ask(t, port, "CONFIG", "REWRITE"), "OK")
		}
		p.stop()
		text, err := os.ReadFile(nodeFile(dir, port, "kvorum.conf"))
		if err != nil || strings.Count(string(text), "\ndir ") != 1 || !strings.Contains(string(text), filepath.Join(filepath.Base(dir), strconv.Itoa(port))) {
			t.Fatalf("the file in %s: %v\n%s", dir, err, text)
		}
		return p.output()
	}
	startIn(first)
	if err := os.Rename(first, moved); err != nil {
		t.Fatal(err)
	}
	startIn(moved)
	if text, err := exec.Command("cp", "-a", moved, copied).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	startIn(moved) // the original is newer now
	if text := startIn(copied); !strings.Contains(text, "names dir "+nodeFile(moved, port, "")) {
		t.Errorf("no warning names the original:\n%s", text)
	}
	started(t, single(port, copied)...)
	wantReply(t, ask(t, port, "GET", "starts"), "3")
}
