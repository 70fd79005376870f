package persist

import (
	"kvorum/base/clock"
)

// Stats is what INFO reports about files, read at one moment.
type Stats struct {
	Load            LoadStats
	Saving          bool    // a background save is running
	SavedPercent    float64 // percentage of the keys that it has written
	SavedKeys       int64   // keys that it has written
	KeysToSave      int64   // keys that it has to write
	Preserved       int64   // bytes of its snapshot that writers copied before they changed the keys
	SavingSec       int64   // seconds since it began, -1 without one
	ChangesSaved    uint64  // changes that the last successful save contains
	LastSaveSec     int64   // Unix time of the last successful save
	SaveFailures    int64   // background saves that have failed since the last successful save
	LastSaveTookSec int64   // duration of the last background save, -1 before the first
	Saves           int64   // successful saves
	LastPreserved   int64   // Preserved of the last background save
	KeysLoaded      int64   // by the last load
	KeysExpired     int64
	SkippedWrites   int64 // commands that failed when the AOF was last loaded
	AOF             AOFStats
}

// LoadStats describe a load that is running.
type LoadStats struct {
	Running bool
	StartMs int64 // Unix time
	Total   int64 // bytes
	Done    int64 // bytes
	UsedMem int64 // bytes of memory that the server used when it wrote the file
}

// Percent returns how much of the file has been read, in percent.
func (f *LoadStats) Percent() float64 {
	if f.Total <= 0 {
		return 0
	}
	return 100 * float64(f.Done) / float64(f.Total)
}

// LeftSec estimates how many seconds the load will still take; 1 as long as that is unknown.
func (f *LoadStats) LeftSec(nowMs int64) int64 {
	spent := max(nowMs-f.StartMs, 0)
	if f.Done == 0 || spent < clock.MsPerSec {
		return 1
	}
	return int64(float64(spent) / clock.MsPerSec * float64(max(f.Total-f.Done, 0)) / float64(f.Done))
}

// AOFStats describe the AOF.
type AOFStats struct {
	Enabled          bool // the AOF is on or will soon be
	Rewriting        bool // a rewrite is running or about to begin
	RewriteScheduled bool
	RewriteSec       int64 // seconds since the running rewrite began, -1 without one
	LastRewriteSec   int64 // duration of the last rewrite, -1 before the first
	RewriteFailed    bool
	Rewrites         int64
	Failures         int64 // rewrites that failed since the last successful one
	WriteFailed      bool  // the last write or sync failed, or the disk is too slow
	Bytes            int64 // size of all files
	BaseBytes        int64 // size of all files after the last rewrite
	WaitingBytes     int64 // bytes that still have to be written
	Syncing          bool
	SlowSyncs        int64
}

// Stats returns the present stats. Any goroutine.
func (s *Store) Stats() Stats {
	p, now := s.Saves, s.clock.NowMs()
	f := Stats{
		SavingSec: -1, ChangesSaved: p.savedChanges.Load(), LastSaveSec: p.lastSave.Load(), SaveFailures: p.failures.Load(),
		LastSaveTookSec: p.lastTook.Load(), Saves: p.saves.Load(), LastPreserved: p.lastPreserved.Load(),
		KeysLoaded: s.dumps.KeysLoaded.Load(), KeysExpired: s.dumps.KeysExpired.Load(), SkippedWrites: s.skippedWrites.Load(), AOF: s.AOF.read(now),
	}
	if load := s.dumps.Loading.Load(); load != nil {
		f.Load = LoadStats{Running: true, StartMs: load.StartMs, Total: load.Total, Done: load.Done.Load(), UsedMem: load.UsedMem.Load()}
	}
	if job := p.running(); job != nil {
		f.Saving, f.SavedKeys, f.KeysToSave = true, s.dumps.KeysWritten.Load(), p.keysTotal.Load()
		// COMPAT: snapshot: no child process copies pages.
		f.Preserved = job.snap.Stats().Preserved
		f.SavingSec = max(now-job.startMs, 0) / clock.MsPerSec
		if f.KeysToSave > 0 {
			f.SavedPercent = min(100*float64(f.SavedKeys)/float64(f.KeysToSave), 100)
		}
	}
	return f
}

// running returns the running background save, or nil.
func (s *Saves) running() *backgroundJob {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.job
}

// read returns the stats of the AOF. nowMs is the Unix time in milliseconds.
func (a *AOF) read(nowMs int64) AOFStats {
	work := a.work.Load() // read once, so that a rewrite that moves from scheduled to running is not missed
	a.mu.Lock()
	f := AOFStats{
		LastRewriteSec: a.counters.lastRewriteSec, RewriteSec: a.counters.sinceStart(nowMs / clock.MsPerSec), RewriteFailed: a.counters.rewriteFailed,
		Rewrites: a.counters.rewrites, Failures: a.counters.failures, BaseBytes: a.counters.baseBytes, SlowSyncs: a.counters.delayed,
		WriteFailed: a.writeErrText != "" || a.syncErrText != "" || a.lagging || a.incomplete.Load(),
	}
	a.mu.Unlock()
	f.Enabled, f.Rewriting, f.RewriteScheduled = a.enabled(), inProgress(work), work&rewriteScheduled != 0
	f.Bytes, f.WaitingBytes, f.Syncing = a.sizes.total(), a.lag(), a.syncing()
	return f
}
