package persist

import (
	"errors"
	"path/filepath"
	"time"

	"kvorum/config"
	"kvorum/persist/rdbfile"
)

// loadQuiet is how long a load may take before clients may connect, to be told that the server is
// loading.
const loadQuiet = 50 * time.Millisecond

// Load loads the data that exist when the server starts. It calls serve, which lets clients in,
// when everything is loaded, or earlier if that takes long: clients are then told that the server
// is loading.
func (s *Store) Load(serve func()) error {
	loaded := make(chan error, 1)
	go s.guard(func() { loaded <- s.loadAtStart() })
	var err error
	select {
	case err = <-loaded:
		serve()
	case <-time.After(loadQuiet):
		serve()
		err = <-loaded
	}
	return err
}

// loadAtStart loads the data. If they cannot be read, nothing is ever saved in their place.
func (s *Store) loadAtStart() error {
	if err := s.checkRestoreGuard(); err != nil {
		return err
	}
	var err error
	s.sweepTemps()
	if s.Log.wanted.Load() {
		err = s.loadLog()
	} else if err = s.Log.locate(); err == nil {
		s.Log.sweepTemps()
		s.logAofDir()
		err = s.loadRestoring()
	}
	switch {
	case err == nil:
		s.loaded.Store(true)
		go s.guard(s.Log.keep)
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

// loadLog loads the append-only log when the server starts, or what a new log begins with, and then opens it for writing.
func (s *Store) loadLog() error {
	p := s.newReplay(false)
	err := s.loadAOF(p)
	p.close()
	if err == nil && s.Log.manifest.Empty() {
		err = s.loadForNewLog()
	}
	if err != nil {
		return err
	}
	return s.Log.open(s.endHistoryTrace(p))
}
