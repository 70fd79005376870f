//go:build portable

package lab

import (
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kvorum/base/vfs"
	"kvorum/base/vfs/errfs"
)

// fsyncTime is that of a healthy disk.
const fsyncTime = time.Millisecond

// disk has the faults of a host's files, which are real ones in a temporary directory.
type disk struct {
	full    atomic.Bool
	slowNs  atomic.Int64                  // is added to each fsync
	resumed atomic.Pointer[chan struct{}] // not nil while the disk is stalled
}

func (d *disk) setStalled(stalled bool) {
	if stalled {
		d.resumed.CompareAndSwap(nil, new(make(chan struct{})))
	} else if resumed := d.resumed.Swap(nil); resumed != nil {
		close(*resumed)
	}
}

// mount returns the disk as a process sees it. Once that is killed, it changes nothing more.
func (d *disk) mount(p *instance) vfs.FS {
	fsys := errfs.New(vfs.OS{})
	fsys.Fail(func(op errfs.Op) error {
		if op.Name == "sync" {
			delay := max(time.Until(time.Unix(0, p.fsyncsAtNs.Load())), 0)
			time.Sleep(fsyncTime + time.Duration(d.slowNs.Load()) + delay)
		}
		if resumed := d.resumed.Load(); resumed != nil && op.Name != "open" {
			select {
			case <-*resumed:
			case <-p.alive.Done():
			}
		}
		p.network.AwaitRunning()
		needsSpace := slices.Contains([]string{"write", "preallocate", "mkdir"}, op.Name) && !op.InPlace
		switch {
		case p.alive.Err() != nil:
			return errfs.ErrCrashed
		case d.full.Load() && needsSpace:
			return syscall.ENOSPC
		}
		return nil
	})
	return fsys
}

// tempDir returns a directory for the files of all hosts, in memory if possible: real fsyncs would only cost time.
func tempDir(t *testing.T) string {
	const shared, freeMin = "/dev/shm", 1 << 30
	if f, err := os.Open(shared); err == nil {
		defer f.Close()
		if free, _ := vfs.FreeSpace(f); free >= freeMin {
			if dir, err := os.MkdirTemp(shared, "kvorum-lab"); err == nil {
				t.Cleanup(func() { os.RemoveAll(dir) })
				return dir
			}
		}
	}
	return t.TempDir()
}
