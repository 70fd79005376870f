package datadir

import (
	"os"
	"time"
)

// An exiting server stops listening before it fsyncs its AOF and completes its record, so that a slow disk delays no failover. Whoever
// sees the closed port may take it for gone. The exit lock covers that time:
//
//	old server   ── LockExit ── closes its sockets ── AOF, record ── removes its pid file ── exits
//	successor                                      └─ AwaitExits ────────────────────────────────┴── reads the directory
//
// It is a shared lock on the directory itself. So it needs no disk space, leaves nothing behind after a crash, and does not depend on
// the port. Where directories cannot be locked, nobody waits.

const (
	// ExitWait is how long a successor should wait. A server that takes longer is suspended, or its disk has stalled.
	ExitWait = time.Minute

	exitPoll = 5 * time.Millisecond
)

// ExitLock says that a server is completing its files. It lasts until Release or the end of the process, and must stay reachable.
type ExitLock struct{ dirs []*os.File }

// LockExit takes the exit lock of some directories. It never waits for another holder.
func LockExit(dirs ...string) (l ExitLock) {
	for _, dir := range dirs {
		if f, err := os.Open(dir); err == nil {
			lockShared(f)
			l.dirs = append(l.dirs, f)
		}
	}
	return l
}

// Release gives the lock up. It does nothing for the zero value.
func (l ExitLock) Release() {
	for _, f := range l.dirs {
		_ = f.Close() // nothing was written
	}
}

// AwaitExits waits until nobody holds the exit lock of a directory, and reports false after a timeout. If it has to wait, it first
// calls announce.
func AwaitExits(dir string, timeout time.Duration, announce func()) bool {
	f, err := os.Open(dir)
	if err != nil {
		return true // whoever reads the directory reports this
	}
	defer func() { _ = f.Close() }() // nothing was written
	if !isLocked(f) {
		return true
	}

	announce()
	for deadline := time.Now().Add(timeout); isLocked(f); time.Sleep(exitPoll) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}
