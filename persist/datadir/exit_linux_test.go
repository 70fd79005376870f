//kvorum:also race

package datadir

import (
	"os"
	"syscall"
	"testing"

	"kvorum/base/vfs"
)

func TestExitLockLastsUntilItsLastHolderHasGone(t *testing.T) {
	dir := t.TempDir()
	first, second := LockExit(dir), LockExit(dir)
	if err := (vfs.OS{}).SyncDir(dir); err != nil {
		t.Fatal(err)
	}
	if AwaitExits(dir, 0, first.Release) {
		t.Error("the wait has ended while a server is exiting")
	}
	if !AwaitExits(dir, ExitWait, second.Release) {
		t.Error("the lock has outlasted its holders")
	}
}

func TestFlockOfAnOperatorDelaysNoStart(t *testing.T) {
	dir, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_SH); err != nil {
		t.Fatal(err)
	}
	AwaitExits(dir.Name(), 0, func() { t.Error("the start waits") })
}
