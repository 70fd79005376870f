package persist

import (
	"errors"
	"os"
	"time"

	"kvorum/base/clock"
	"kvorum/data/snapshot"
	"kvorum/persist/rdbfile"
	"kvorum/process"
)

// backgroundJob is a background save.
type backgroundJob struct {
	startMs  int64
	optional bool // only SaveSoon has asked for it
	snap     *snapshot.Snapshot
	done     chan struct{}
}

// saveRetrySec is how many seconds after a failed save the next one may begin.
const saveRetrySec = 5

// BackgroundSave implements command.SaveHost. It is called while no command runs.
func (s *Saves) BackgroundSave(schedule, later bool) (scheduled bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.saving:
		return false, errSaving
	case later:
		s.scheduled = true
		return true, nil
	case s.aof.inProgress():
		if !schedule {
			return false, errRewriting
		}
		s.scheduled = true
		return true, nil
	case s.beginBackground(false) == nil:
		return false, nil
	case schedule:
		s.scheduled = true
		return true, nil
	}
	return false, errRewriting
}

// SaveSoon schedules a save of keys that no save point may bring to the disk, if snapshots are all the persistence that the server has.
// Nobody has asked for this save, so its failure stops no writes. It is called while no command runs.
func (s *Saves) SaveSoon() {
	if s.HasSavePoints() && !s.aof.AOFWanted() && s.ks.Len() > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.advised = true
	}
}

// CancelSave implements command.SaveHost.
func (s *Saves) CancelSave() (scheduled bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.job != nil:
		s.job.snap.Cancel(errCancelled)
		return false, nil
	case s.scheduled:
		s.scheduled = false
		return true, nil
	}
	return false, errNoSave
}

// beginBackground begins a background save with the present data. No command runs, the caller holds
// s.mu, and no other save is running. Error: keyspace.ErrWalks.
func (s *Saves) beginBackground(optional bool) error {
	set := s.dumps.Settings.Load()
	job := &backgroundJob{startMs: s.clock.NowMs(), optional: optional, done: make(chan struct{})}
	form, sizes := s.dumps.Form(set), s.dumps.Sizes()
	changes := s.eng.TotalsExclusive().Dirty
	o := rdbfile.WriteOptions{Settings: set, Head: s.dumps.Head()}
	var err error
	if job.snap, err = s.eng.BeginSnapshot(form); err != nil {
		return err
	}
	o.Stopped = job.snap.Cancelled
	s.saving, s.job, s.scheduled, s.advised = true, job, false, false
	s.generation = s.recorder.snapshotGeneration(changes)
	s.lastTry.Store(job.startMs / clock.MsPerSec)
	s.dumps.KeysWritten.Store(0)
	s.keysTotal.Store(job.snap.Stats().Total)
	s.log.Noticef("Background saving started by pid %d", os.Getpid())
	s.tasks.Add(1)
	go s.guard(func() {
		defer s.tasks.Done()
		process.StepBack()
		s.endBackground(job, changes, s.writeRDB(savedTemp, form, rdbfile.WalkOf(job.snap, sizes), o))
	})
	return nil
}

// endBackground records how a background save ended. The save contains the given number of changes.
func (s *Saves) endBackground(job *backgroundJob, changes uint64, err error) {
	defer close(job.done)
	switch {
	case err == nil:
		s.log.Noticef("Background saving terminated with success")
		s.noteSaved(changes)
	case errors.Is(err, errCancelled):
		s.log.Warningf("Background saving cancelled")
	default:
		job.snap.Cancel(err) // the save may have failed before it read the snapshot
		awaitRelease(job.snap, func() bool { return false })
		s.log.Warningf("Background saving error")
		if !job.optional {
			s.failures.Add(1)
			s.updateSaveDenial()
		}
	}
	s.lastTook.Store((s.clock.NowMs() - job.startMs) / clock.MsPerSec)
	s.lastPreserved.Store(job.snap.Stats().Preserved)
	s.releaseSaving()
}

// awaitRelease waits until the event loops have left a cancelled snapshot behind, or urgent returns true: before that,
// the next snapshot may find no room. Loops that are busy elsewhere for long are not waited for.
func awaitRelease(snap *snapshot.Snapshot, urgent func() bool) {
	const waitMax, pollInterval = time.Second, time.Millisecond
	for begun := time.Now(); !snap.Walked() && !urgent() && time.Since(begun) < waitMax; {
		time.Sleep(pollInterval)
	}
}

// StopBackground cancels the background save, if there is one, and waits until it has ended.
func (s *Saves) StopBackground() {
	s.mu.Lock()
	job := s.job
	s.mu.Unlock()
	if job == nil {
		return
	}
	s.log.Warningf("There is a child saving an .rdb. Killing it!")
	job.snap.Cancel(errCancelled)
	<-job.done
}

// SaveCron begins a save if one was scheduled or if a save point is reached. The caller keeps
// lastCount, the time when the changes were last counted. soon reports that a save waits until something else has ended,
// and is to begin soon afterwards.
func (s *Saves) SaveCron(lastCount *time.Time) (soon bool) {
	set := s.settings.Load()
	if set == nil || s.eng.Loading() || s.ending() {
		return false
	}
	now := s.clock.NowMs() / clock.MsPerSec
	s.mu.Lock()
	busy, scheduled, advised := s.saving, s.scheduled, s.advised
	s.mu.Unlock()
	if busy || s.aof.inProgress() || s.failures.Load() > 0 && now-s.lastTry.Load() <= saveRetrySec {
		return scheduled
	}
	if !scheduled && !advised {
		changes, seconds, reached := s.pointReached(set, now, lastCount)
		if !reached {
			return false
		}
		s.log.Noticef("%d changes in %d seconds. Saving...", changes, seconds)
	}
	s.eng.Exclusive(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		optional := advised && !s.scheduled
		if !s.saving && s.beginBackground(optional) != nil && !optional {
			s.scheduled = true // begin it as soon as another walk over the keyspace has ended
		}
		soon = s.scheduled
	})
	return soon
}

// countEvery is a little less than the second after which cron of an idle server calls SaveCron again.
const countEvery = 900 * time.Millisecond

// pointReached returns a save point that is reached; reached is false if there is none. It counts the
// changes about once a second, and only if enough time has passed for one of the save points.
func (s *Saves) pointReached(set *saveSettings, now int64, lastCount *time.Time) (changes, seconds int64, reached bool) {
	since := now - s.lastSave.Load()
	waited := false
	for _, pt := range set.points {
		waited = waited || since > pt.Seconds
	}
	if !waited || time.Since(*lastCount) < countEvery {
		return 0, 0, false
	}
	*lastCount = time.Now()
	have := int64(s.changes())
	for _, pt := range set.points {
		if have >= pt.Changes && since > pt.Seconds {
			return pt.Changes, pt.Seconds, true
		}
	}
	return 0, 0, false
}

// changes returns the number of changes since the last save. The caller must not be inside a batch.
func (s *Saves) changes() uint64 { return s.eng.Counts().Dirty - s.savedChanges.Load() }
