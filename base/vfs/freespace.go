package vfs

import (
	"errors"
	"os"
	"syscall"
)

// FreeSpace returns how many bytes this process may still write to the disk on which a file lies. Any
// goroutine.
func FreeSpace(f *os.File) (int64, error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return 0, err
	}
	var st syscall.Statfs_t
	var failed error
	if err = raw.Control(func(fd uintptr) { failed = syscall.Fstatfs(int(fd), &st) }); err == nil {
		err = failed
	}
	if err == nil && st.Blocks == 0 {
		err = errors.ErrUnsupported // some file systems do not tell their size
	}
	return int64(st.Bavail) * int64(st.Bsize), err
}
