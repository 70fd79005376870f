package persist

import (
	"errors"
	"path/filepath"
	"time"

	"kvorum/base/logx"
	"kvorum/config"
	"kvorum/data/aof"
	"kvorum/persist/datadir"
	"kvorum/persist/rdbfile"
)

// loadQuiet is how long a load may take before clients may connect, to be told that the server is
// loading.
const loadQuiet = 50 * time.Millisecond

// openQuiet is the same for the fsyncs that follow a short load, and for a start without data files.
const openQuiet = time.Second

// Load loads the data that exist when the server starts. It calls serve, which lets clients in,
// when everything is loaded, or earlier if that takes long: clients are then told that the server
// is loading.
func (s *Store) Load(serve func()) error {
	loaded := make(chan error, 1)
	quietFor := loadQuiet
	if found := s.recorder.state(); !found.HasRDB && found.AOF == datadir.Absent {
		quietFor = openQuiet // scripts write to a new server as soon as its port is open, and Redis never answers them with LOADING
	}
	quiet := time.NewTimer(quietFor)
	defer quiet.Stop()
	go s.guard(func() { loaded <- s.loadAtStart(func() { quiet.Reset(openQuiet) }) })
	var err error
	select {
	case err = <-loaded:
		serve()
	case <-quiet.C:
		serve()
		err = <-loaded
	}
	return err
}

// loadAtStart loads the data. If they cannot be read, nothing is ever saved in their place.
func (s *Store) loadAtStart(read func()) error {
	if err := s.checkRestoreGuard(); err != nil {
		return err
	}
	s.sweepTemps()
	err := s.loadSource(read)
	switch {
	case err == nil:
		s.repl.Loaded()
		s.loaded.Store(true)
		go s.guard(s.AOF.keep)
		s.eng.SetLoading(false)
		return nil
	case errors.Is(err, rdbfile.ErrStopped):
		return nil
	}
	return s.log.Logged("Fatal error loading the DB, check server logs. Exiting.")
}

// checkRestoreGuard returns an error if kvorum restore is exchanging the server's files, or was interrupted while it did.
func (s *Store) checkRestoreGuard() error {
	path := filepath.Join(s.Dir(), config.RestoreGuard(s.dumps.Settings.Load().File))
	f, err := s.FS().Open(path)
	if err != nil {
		return nil // the load reports a directory that cannot be read
	}
	_ = f.Close() // nothing was written
	s.log.Warningf("kvorum restore has not finished, so the data files may be incomplete: %s exists. Run kvorum restore again.", path)
	return s.log.Logged("Fatal error loading the DB, check server logs. Exiting.")
}

// loadSource loads the file that package datadir has chosen, calls read, and opens the AOF for writing if it is on.
func (s *Store) loadSource(read func()) error {
	a, found := s.AOF, s.recorder.state()
	for _, note := range found.Notes {
		s.log.Warningf("%s", note)
	}
	if found.KeepRDB {
		if kept, err := found.PreserveSnapshot(s.FS()); err != nil {
			s.log.Warningf("The RDB file has later writes than the AOF, and cannot be kept: %s. Copy it before the next save.", logx.Reason(err))
		} else {
			s.log.Warningf("Loading the AOF, because a data file was replaced or edited. The snapshot with later writes is kept as %s.", kept)
		}
	}
	place := found.Layout.AOF
	if found.Source.IsAOF() {
		place = found.Source
	}
	if err := a.locateAt(*place.On(s.FS())); err != nil {
		return err
	}

	var past *aof.FileHistory
	var err error
	on, outdated := a.wanted.Load(), found.AOF == datadir.Outdated
	switch {
	case on && outdated:
		if err = a.acquire(); err == nil {
			err = s.loadRestoring()
		}
	case on || found.Source.IsAOF():
		past, err = s.loadAOFAtStart()
	default:
		a.sweepTemps()
		s.logAofDir()
		err = s.loadRestoring()
	}
	if err != nil {
		return err
	}

	read()
	a.generation = s.recorder.begin(s.eng.Counts().Dirty)
	if on {
		return a.open(past, outdated)
	}
	if found.Source.IsAOF() {
		a.tail, a.tailDB = aof.PositionEnd, -1 // no writer continues these files
		a.releaseUnlessUsed()
		if s.HasSavePoints() {
			_, _ = s.BackgroundSave(true, true) // it only schedules the save, and none is running
		}
	}
	return nil
}

// loadAOFAtStart loads the AOF when the server starts, or what a new one begins with. It returns what endReplTrace returns.
func (s *Store) loadAOFAtStart() (*aof.FileHistory, error) {
	p := s.newReplay(false)
	err := s.loadAOF(p)
	p.close()
	if err == nil && s.AOF.manifest.Empty() {
		err = s.loadForNewAOF()
	}
	if err != nil {
		return nil, err
	}
	return s.endReplTrace(p), nil
}
