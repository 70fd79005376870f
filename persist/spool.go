package persist

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"

	"kvorum/base/vfs"
)

// Spools are the temporary files of replication: the backlog on disk, and snapshots on their way to or from another server.
//
// They keep their names while they are open. The kernel frees a killed process's unlinked files before it closes its sockets, which
// can take a second for each gigabyte, and a fast failover waits for these sockets.
//
// So a killed server leaves its spools behind, and the next start removes them. A running server locks its own, because servers may
// share a directory. No spool is ever opened by its name again, so one that loses its name keeps working.

const (
	spoolPattern = "temp-sync-*.tmp"
	// startFreeMin is how many bytes must be free on the disk for the start to go on while spools are still being removed.
	startFreeMin = 64 << 20
)

// spoolNames matches the names of spools.
var spoolNames = regexp.MustCompile(`^temp-sync-\d+\.tmp$`)

// spareDirs returns the directories for spools that the server's own cannot take, in the order of preference.
func spareDirs() []string { return []string{os.TempDir(), "/dev/shm"} }

// Spool is a temporary file that Close removes.
type Spool struct {
	*os.File
	named *sync.Map // Store.spools
}

// Close removes and closes the file. Freeing a large one takes time.
func (f *Spool) Close() error {
	f.unlink()
	return f.File.Close()
}

func (f *Spool) unlink() {
	_ = os.Remove(f.Name()) // the name may be gone already; after another error the next start tries again
	f.named.Delete(f)
}

// SpoolFile makes a spool in the server's directory, or else in a spare one, so that replicas can be served although a disk is full
// or read-only. Any goroutine.
func (s *Store) SpoolFile() (*Spool, error) {
	f, err := s.createSpool(s.Dir())
	if err == nil {
		return f, nil
	}
	for _, dir := range spareDirs() {
		if f, err := s.createSpool(dir); err == nil {
			f.unlink() // a spare directory may be in memory, which a killed server must give back
			return f, nil
		}
	}
	return nil, err
}

func (s *Store) createSpool(dir string) (*Spool, error) {
	file, err := os.CreateTemp(dir, spoolPattern)
	if err != nil {
		return nil, err
	}
	_ = lockSpool(file) // without a lock, the start of another server takes only the name away
	f := &Spool{File: file, named: &s.spools}
	s.spools.Store(f, nil)
	return f, nil
}

func lockSpool(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }

// UnlinkSpools removes the names of the spools that are still open. It is called when the server ends.
func (s *Store) UnlinkSpools() {
	for f := range s.spools.Range {
		f.(*Spool).unlink()
	}
}

// SweepSpools removes the spools that killed servers have left. It is called before the server writes its first file, and removes only as
// many as a start on a full disk needs. The caller runs rest in the background.
func (s *Store) SweepSpools() (rest func()) {
	var paths []string
	for _, dir := range append([]string{s.Dir()}, spareDirs()...) {
		names, _ := vfs.OS{}.List(dir) // whoever needs the directory will report the error
		for _, name := range names {
			if spoolNames.MatchString(name) {
				paths = append(paths, filepath.Join(dir, name))
			}
		}
	}
	for len(paths) > 0 && freeSpaceIn(s.Dir()) < startFreeMin {
		s.removeAbandonedSpool(paths[0])
		paths = paths[1:]
	}
	return func() {
		for _, path := range paths {
			s.removeAbandonedSpool(path)
		}
	}
}

// removeAbandonedSpool removes a spool unless a running server has locked it.
func (s *Store) removeAbandonedSpool(path string) {
	if f, err := os.OpenFile(path, os.O_RDWR|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0); err == nil {
		err = lockSpool(f)
		_ = f.Close() // nothing was written
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return
		}
	} else if errors.Is(err, os.ErrNotExist) {
		return
	}
	s.removeLeft(vfs.OS{}, path)
}

// freeSpaceIn returns the free bytes on the disk of a directory; if they are unknown, the largest number.
func freeSpaceIn(dir string) int64 {
	f, err := os.Open(dir)
	if err != nil {
		return math.MaxInt64
	}
	defer f.Close()
	free, err := vfs.FreeSpace(f)
	if err != nil {
		return math.MaxInt64
	}
	return free
}
