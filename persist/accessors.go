package persist

import (
	"time"

	"kvorum/base/clock"
	"kvorum/base/vfs"
	"kvorum/persist/rdbfile"
)

// Dumps returns what writes and loads RDB files. Any goroutine.
func (s *Store) Dumps() *rdbfile.Dumps { return s.dumps }

// FS returns the file system that holds the data.
func (s *Store) FS() vfs.FS { return s.dumps.FS }

// SetDisk moves the data to another file system, and sets how long the AOF waits after an error
// before it tries again. For tests; to be called before Load.
func (s *Store) SetDisk(fsys vfs.FS, retry time.Duration) {
	s.dumps.FS, s.AOF.retry = fsys, retry
}

// SetLagMax sets how many bytes may wait for the disk before writes are refused. For tests; to be
// called before Load.
func (a *AOF) SetLagMax(bytes int64) { a.lagMax = bytes }

// Dir returns the directory of the server's files. Any goroutine.
func (s *Store) Dir() string { return s.dumps.Settings.Load().Dir }

// HasSavePoints reports whether there are save points. The data are then also saved at a shutdown.
// Any goroutine.
func (s *Saves) HasSavePoints() bool { return len(s.settings.Load().points) > 0 }

// TrustsChecksums reports whether DEBUG has switched the comparison of checksums off. Any
// goroutine.
func (s *Store) TrustsChecksums() bool { return s.dumps.TrustSums.Load() }

// ReadsFile reports whether a file is being loaded. Any goroutine.
func (s *Store) ReadsFile() bool { return s.dumps.Loading.Load() != nil }

// DumpedAt returns the Unix time in ms of the data in the RDB file that was read last, 0 if there was none. Any goroutine.
func (s *Store) DumpedAt() int64 { return s.dumps.MadeAt.Load() * clock.MsPerSec }

// AOFWanted reports whether the AOF is on or shall be turned on. Any goroutine.
func (a *AOF) AOFWanted() bool { return a.wanted.Load() }

// AOFStarting reports whether the AOF has been turned on but its first base file is not written yet,
// so that the AOF could not be loaded. Any goroutine.
func (a *AOF) AOFStarting() bool { return a.startsFirst() }

// AOFPendingBytes returns how many bytes of the stream still have to be written to the AOF. Any
// goroutine.
func (a *AOF) AOFPendingBytes() int64 { return a.lag() }

// SyncedTo returns the offset up to which the stream is on disk, -1 if there is no AOF. Any
// goroutine.
func (a *AOF) SyncedTo() int64 { return a.synced() }

// FlushAOF returns when the AOF has all changes so far on disk, at once if there is no AOF. Not to be called
// by an event loop.
func (a *AOF) FlushAOF() {
	if w := a.writer.Load(); w != nil {
		w.flush()
	}
}

// RestartAOF ends the AOF, calls fn, which replaces all data and the replication ID of the stream, and
// begins a new AOF with the new data if the configuration wants one. Not to be called by an event
// loop.
func (a *AOF) RestartAOF(fn func()) { a.restart(fn) }

// HoldAOF blocks the maintainer of the AOF until release is called. For tests.
func (a *AOF) HoldAOF() (release func()) {
	held, done := make(chan struct{}), make(chan struct{})
	go a.ask(func() { close(held); <-done })
	<-held
	return func() { close(done) }
}

// ResetStats resets the stats that CONFIG RESETSTAT resets.
func (a *AOF) ResetStats() { a.resetStats() }
