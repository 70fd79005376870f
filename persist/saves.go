package persist

import (
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/config"
	"kvorum/data/rdb"
	"kvorum/persist/datadir"
	"kvorum/persist/rdbfile"
)

// Saves writes the RDB file of a server: when somebody asks for it, and when a save point is reached.
//
// Only one goroutine at a time writes the file: the one that has taken saving (takeSaving). SAVE
// and similar commands are refused while another goroutine has it. Commands read the settings
// without the lock of the configuration, because they may not wait for it.
type Saves struct {
	*common
	aof *AOF

	settings atomic.Pointer[saveSettings]

	lastSave      atomic.Int64  // Unix seconds of the last successful save, or of the start of the server
	savedChanges  atomic.Uint64 // number of changes (Totals.Dirty) that the last successful save contains
	failures      atomic.Int64  // background saves that have failed since the last successful save
	lastTry       atomic.Int64  // Unix seconds when the last background save began
	saves         atomic.Int64  // successful saves
	lastTook      atomic.Int64  // duration of the last background save in seconds, -1 before the first
	lastPreserved atomic.Int64  // bytes of the last background save that writers copied before they changed the keys
	keysTotal     atomic.Int64  // keys that the running save has to write

	generation  int64                 // of the snapshot that is being written; it belongs to whoever has taken saving
	finalOffset atomic.Pointer[int64] // end of the stream at the save of a shutdown

	mu        sync.Mutex
	saving    bool           // a goroutine is writing the file
	job       *backgroundJob // the running background save, or nil
	scheduled bool           // BGSAVE SCHEDULE or a failed attempt asks for a save as soon as one can begin
	advised   bool           // the same for SaveSoon

	tasks sync.WaitGroup // running background saves
}

// saveSettings are the settings that say when the RDB file is saved, and what a failure means.
type saveSettings struct {
	stopWrites bool               // stop-writes-on-bgsave-error
	points     []config.SavePoint // save
}

func (s *Saves) initSaves() {
	s.lastSave.Store(s.clock.NowMs() / clock.MsPerSec)
	s.lastTook.Store(-1)
	s.eng.SetLoading(true) // before the file has been loaded a save would overwrite it
	s.cfg.OnChange(s.applySaveSettings)
}

// applySaveSettings is a hook of the configuration.
func (s *Saves) applySaveSettings() error {
	s.dumps.Settings.Store(&rdbfile.Settings{
		File: s.cfg.String("dbfilename"), Dir: s.dataDir(), Version: s.cfg.RDBVersion(),
		Compress: s.cfg.Bool("rdbcompression"), Checksum: s.cfg.Bool("rdbchecksum"), SkipUnreadable: s.cfg.Bool("rdb-skip-unreadable-keys"),
		DropSearchIndexes: s.cfg.Bool("rdb-drop-search-indexes"),
		SyncOften:         s.cfg.Bool("rdb-save-incremental-fsync"), SaveDelay: s.cfg.Int("rdb-key-save-delay"), LoadDelay: s.cfg.Int("key-load-delay"),
	})
	s.settings.Store(&saveSettings{stopWrites: s.cfg.Bool("stop-writes-on-bgsave-error"), points: s.cfg.SavePoints()})
	s.updateSaveDenial()
	return nil
}

// updateSaveDenial makes the engine refuse writes after a failed save, if
// stop-writes-on-bgsave-error says so, and allow them again after a successful one.
func (s *Saves) updateSaveDenial() {
	set := s.settings.Load()
	refused := ""
	if set.stopWrites && len(set.points) > 0 && s.failures.Load() > 0 {
		refused = errMisconf
	}
	s.denyWrites(denySave, refused)
}

const errMisconf = "-MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. " +
	"Commands that may modify the data set are disabled, because this instance is configured to report errors during writes " +
	"if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB error."

// Errors of saving and loading. Most are replies, without the dash in front.
var (
	errSaving     = errors.New("ERR Background save already in progress")
	errRewriting  = errors.New("ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order to schedule a BGSAVE whenever possible.")
	errSaveFailed = errors.New("ERR Error saving, see the log")
	errLoadFailed = errors.New("ERR Error trying to load the RDB dump, check server logs")
	errNoSave     = errors.New("ERR Background saving is currently not in progress or scheduled")
	errCancelled  = errors.New("persist: the save was cancelled")
)

// takeSaving gives the caller the right to write the RDB file. It reports false if another
// goroutine has it.
func (s *Saves) takeSaving() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.saving {
		return false
	}
	s.saving = true
	return true
}

// releaseSaving gives back the right to write the RDB file.
func (s *Saves) releaseSaving() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saving, s.job = false, nil
}

// Save implements command.SaveHost.
func (s *Saves) Save() error { return s.save(nil) }

// ErrSlowSave is the error of SaveWithin when the time is up.
var ErrSlowSave = errors.New("persist: the save takes too long")

// SaveWithin is Save, but gives up if it has not written all keys within a time. The old file stays then.
func (s *Saves) SaveWithin(limit time.Duration) error {
	end := s.clock.MonoNs() + int64(limit)
	return s.save(func() bool { return s.clock.MonoNs() > end })
}

func (s *Saves) save(expired func() bool) error {
	if !s.takeSaving() {
		return errSaving
	}
	defer s.releaseSaving()
	var err error
	s.eng.Exclusive(func() { err = s.saveExclusive(expired) })
	if err != nil && !errors.Is(err, ErrSlowSave) {
		return errSaveFailed
	}
	return err
}

// saveExclusive writes the file while no command runs. The caller has taken saving. expired may be nil.
func (s *Saves) saveExclusive(expired func() bool) error {
	changes := s.eng.TotalsExclusive().Dirty
	set := s.dumps.Settings.Load()
	s.generation = s.recorder.snapshotGeneration(changes)
	walk := func(form *rdb.Form, to rdbfile.Sink) error {
		return s.dumps.WalkExclusive(form, timedSink{to, expired})
	}
	if err := s.writeRDB(savedTemp, s.dumps.Form(set), walk, rdbfile.WriteOptions{Settings: set, Head: s.dumps.Head(), Stopped: expired}); err != nil {
		return err
	}
	if s.ending() {
		s.finalOffset.Store(new(s.eng.Feed.Settle()))
	}
	s.noteSaved(changes)
	return nil
}

// timedSink ends a walk when its time has expired.
type timedSink struct {
	rdbfile.Sink
	expired func() bool
}

// Frames implements rdbfile.Sink.
func (t timedSink) Frames(staged []byte, keys int) error {
	err := t.Sink.Frames(staged, keys)
	if err == nil && t.expired != nil && t.expired() {
		return ErrSlowSave
	}
	return err
}

// noteSaved records a successful save, which contains the given number of changes.
func (s *Saves) noteSaved(changes uint64) {
	s.savedChanges.Store(changes)
	s.lastSave.Store(s.clock.NowMs() / clock.MsPerSec)
	s.failures.Store(0)
	s.saves.Add(1)
	s.updateSaveDenial()
}

// LastSave implements command.SaveHost.
func (s *Saves) LastSave() int64 { return s.lastSave.Load() }

// SkipChecksums implements command.SaveHost.
func (s *Saves) SkipChecksums(on bool) {
	s.dumps.TrustSums.Store(on)
	next := *s.eng.Settings()
	next.DumpForm.TrustSum = on
	s.eng.Apply(next)
}

// Reload implements command.SaveHost.
func (s *Saves) Reload(save, flush, merge bool) error {
	if save {
		if !s.takeSaving() {
			return errSaving
		}
		err := s.saveExclusive(nil)
		s.releaseSaving()
		if err != nil {
			return errSaveFailed
		}
	}
	if flush {
		for i := range s.ks.DBCount() {
			s.ks.DB(i).Flush()
		}
	}
	var err error
	s.ks.Unobserved(func() { _, err = s.dumps.Load(rdbfile.LoadOptions{Exclusive: true, Merge: merge}) })
	if err != nil {
		return errLoadFailed
	}
	s.log.Warningf("DB reloaded by DEBUG RELOAD")
	return nil
}

// savedTemp is how the names of the temporary files of saves begin.
const savedTemp = "temp-"

// writeRDB writes the RDB file that the settings in o name. It writes to a temporary file, whose name begins with prefix,
// and which then replaces the old one in one step, so that a complete file always exists. Errors are written to the
// server's log.
func (s *Saves) writeRDB(prefix string, form *rdb.Form, all rdbfile.Walk, o rdbfile.WriteOptions) error {
	set, fsys := o.Settings, s.dumps.FS
	temp := set.Path(prefix + TempID() + ".rdb")
	f, done, err := s.temps.create(fsys, temp)
	if err != nil {
		s.log.Warningf("Failed opening the temp RDB file %s (in server root dir %s) for saving: %s", filepath.Base(temp), set.Dir, logx.Reason(err))
		return err
	}
	defer done()
	err = s.dumps.Write(f, form, all, o)
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		if err != errCancelled && !errors.Is(err, ErrSlowSave) {
			s.log.Warningf("Write error while saving DB to the disk(%s): %s", filepath.Base(temp), logx.Reason(err))
		}
		s.removeTemp(temp)
		return err
	}
	install := func() error { return s.installRDB(temp, set) }
	if prefix != savedTemp { // no start loads a copy
		return install()
	}
	s.aof.markCurrent() // before the rename, so that no crash leaves a complete AOF that looks older than the snapshot
	return s.recorder.replace(datadir.File{Place: datadir.Place{Dir: set.Dir, Name: set.File}, Generation: s.generation}, temp, install)
}

// installRDB gives a finished file the name that the settings have. It logs its error.
func (s *Saves) installRDB(temp string, set *rdbfile.Settings) error {
	fsys := s.dumps.FS
	if err := fsys.Rename(temp, set.Path(set.File)); err != nil {
		s.log.Warningf("Error moving temp DB file %s on the final destination %s (in server root dir %s): %s", filepath.Base(temp), set.File, set.Dir, logx.Reason(err))
		s.removeTemp(temp)
		return err
	}
	if err := fsys.SyncDir(filepath.Dir(set.Path(set.File))); err != nil {
		s.log.Warningf("Write error while saving DB to the disk(fsync of %s): %s", set.Dir, logx.Reason(err))
		return err
	}
	s.log.Noticef("DB saved on disk")
	return nil
}

// removeTemp removes a temporary file that could not be completed.
func (s *Saves) removeTemp(temp string) {
	if err := s.dumps.FS.Remove(temp); err != nil {
		s.log.Warningf("Can't remove %s: %s", temp, logx.Reason(err))
	}
}
