package datadir

import (
	"os"

	"golang.org/x/sys/unix"
)

// The exit lock is an open file description lock. Unlike flock(2) it can be tested without being taken, and does not conflict with an
// operator's flock(1) on the directory. Unlike a POSIX lock it outlasts other descriptors of the directory, such as that of an fsync.

func lockShared(dir *os.File) {
	_ = unix.FcntlFlock(dir.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK}) // the server exits without the lock, too
}

func isLocked(dir *os.File) bool {
	probe := unix.Flock_t{Type: unix.F_WRLCK}
	err := unix.FcntlFlock(dir.Fd(), unix.F_OFD_GETLK, &probe)
	return err == nil && probe.Type == unix.F_RDLCK
}
