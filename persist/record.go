package persist

import (
	"slices"

	"kvorum/config"
	"kvorum/persist/datadir"
)

// Recalled returns what the record of the data directory said about replication when the server started; the zero value if there was
// no valid record. It may be called before Load, once the hooks of the configuration have run.
func (s *Store) Recalled() datadir.Replication { return s.recorder.state().Record.Replication }

// StartsEmpty reports whether the files of this start are known to have no keys. It is called before Load.
func (s *Store) StartsEmpty() bool { return s.recorder.state().IsEmpty(s.FS()) }

// Remember has the record say r. It does not wait: the channel is closed when r or a later value is on disk, or the write has failed,
// which is logged. Any goroutine may call it, until Run of the server returns.
func (s *Store) Remember(r datadir.Replication) <-chan struct{} {
	r.Replicas, r.Position.Former = slices.Clone(r.Replicas), slices.Clone(r.Position.Former)
	if r.Role != nil {
		r.Role = new(*r.Role)
	}
	s.recorder.state()

	s.recorder.mu.Lock()
	defer s.recorder.mu.Unlock()
	s.recorder.record.Replication, s.recorder.remembered = r, true
	return s.recorder.scheduleLocked().done
}

// Origin says where the data of a start come from.
type Origin struct {
	// Recorded says that the directory had a valid record.
	Recorded bool
	// Own says that the loaded files are as this server left them, or that it had written none and there are none. It is false if
	// somebody has replaced, edited, added or deleted them, and without a record.
	Own bool
	// Complete says that the loaded files have every acknowledged write of the last run: they are an AOF that was on until the end,
	// and the host has not failed, or it had appendfsync always.
	Complete bool
}

// Origin returns where the data come from. It is final when Replication.Restore is called, or else when Load calls serve or returns.
// For an RDB file it is final before the first key is loaded.
func (s *Store) Origin() Origin {
	s.recorder.state()
	s.recorder.mu.Lock()
	defer s.recorder.mu.Unlock()
	return s.recorder.origin
}

// RewriteConfig calls rewrite, which saves the present settings in the configuration file, once the record is where these settings
// make a start look for it. next returns the configuration that a restart would read, with its command line, or nil.
func (s *Store) RewriteConfig(rewrite func() error, next func() *config.Config) error {
	r := &s.recorder
	r.mu.Lock()
	layout, appendOnly := r.layout, r.appendOnly
	concernsRecord := layout != r.rewritten || appendOnly != s.AOFWanted()
	r.mu.Unlock()
	if !concernsRecord { // as in a failover, which must not wait
		return rewrite()
	}

	r.change(func(*datadir.Record) {}).wait(recordWait)
	if err := rewrite(); err != nil {
		return err
	}

	if cfg := next(); cfg != nil {
		appendOnly = cfg.Bool("appendonly")
	}
	r.change(func(rec *datadir.Record) {
		r.rewritten, r.appendOnly = layout, appendOnly
		for i := range rec.Files { // once the configuration has said yes, a no is an operator's decision
			rec.Files[i].Unconfigured = rec.Files[i].Unconfigured && !appendOnly
		}
	}).wait(recordWait)
	return nil
}

// LockExit takes the exit lock of each directory in which the server may start next.
func (s *Store) LockExit() datadir.ExitLock {
	r := &s.recorder
	started := r.state().Layout
	r.mu.Lock()
	dirs := []string{started.Record.Dir, r.rewritten.Record.Dir, r.layout.Record.Dir}
	r.mu.Unlock()
	return datadir.LockExit(slices.Compact(dirs)...)
}

// EndRecord waits until the record is on disk. It is called when nothing calls Remember any more. A second call does nothing.
func (s *Store) EndRecord() { s.recorder.close() }
