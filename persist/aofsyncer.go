package persist

import (
	"sync/atomic"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/data/aof"
)

// syncer syncs files on a goroutine of its own, one after the other.
type syncer struct {
	owner    *AOF
	jobs     chan syncJob
	nudge    func()       // wakes the writer
	onSynced func(int64)  // called with the offset up to which the stream is on disk
	busy     atomic.Bool  // a sync of the writer's present file is running
	failed   atomic.Bool  // the last sync failed
	since    atomic.Int64 // monotonic time at which the last sync began, in nanoseconds
	closed   chan struct{}
}

// syncJob is a file that the syncer has to sync or to close.
type syncJob struct {
	file vfs.File
	past *aof.HistoryWriter // history file to sync with it, or nil
	to   int64              // offset up to which the file contains the stream
	last bool               // the file is synced already: close it
}

// syncJobsMax is how many files may wait: the present one, and old ones after rotations.
const syncJobsMax = 64

func (s *syncer) init(owner *AOF, nudge func(), onSynced func(int64)) {
	s.nudge, s.onSynced = nudge, onSynced
	s.owner, s.jobs, s.closed = owner, make(chan syncJob, syncJobsMax), make(chan struct{})
}

// start makes the syncer sync the writer's present file, which contains the stream up to offset to.
func (s *syncer) start(f vfs.File, past *aof.HistoryWriter, to int64) {
	s.since.Store(s.owner.clock.MonoNs())
	s.busy.Store(true)
	s.owner.idle.wake()
	s.jobs <- syncJob{file: f, past: past, to: to}
}

// finish makes the syncer close a file to which nothing more is written.
func (s *syncer) finish(f vfs.File) { s.jobs <- syncJob{file: f, last: true} }

func (s *syncer) run() {
	defer close(s.closed)
	for job := range s.jobs {
		if job.last {
			if err := job.file.Close(); err != nil {
				s.owner.log.Warningf("Fail to close the AOF file: %s", logx.Reason(err))
			}
			continue
		}
		if job.past != nil {
			_ = job.past.Sync() // an error is harmless: after a power failure the history file is compared with the AOF
		}
		err := job.file.Sync()
		s.owner.setSyncError(err)
		s.failed.Store(err != nil)
		s.busy.Store(false)
		if err != nil {
			s.owner.log.Warningf("Fail to fsync the AOF file: %s", logx.Reason(err))
			s.nudge()
		} else {
			s.onSynced(job.to)
			s.nudge() // the cursor may meanwhile have passed commands that the AOF leaves out
			if job.past != nil {
				_ = job.past.Sync() // the AOF on the disk has bytes that were written during its sync, too
			}
		}
	}
}

// end waits until all files are synced.
func (s *syncer) end() {
	close(s.jobs)
	<-s.closed
}
