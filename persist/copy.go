package persist

import (
	"context"

	"kvorum/data/rdb"
	"kvorum/data/snapshot"
	"kvorum/persist/rdbfile"
)

// WriteCopy writes the present data to another RDB file in the server's directory. It calls alive from time to time, and gives
// up when ctx ends. Errors are written to the server's log. Not to be called in a batch.
func (s *Saves) WriteCopy(ctx context.Context, name string, alive func()) error {
	set := *s.dumps.Settings.Load()
	set.File = name
	form, o := s.dumps.Form(&set), rdbfile.WriteOptions{Settings: &set}
	var snap *snapshot.Snapshot
	var sizes []rdbfile.Size
	var err error
	s.eng.Exclusive(func() {
		sizes, o.Head = s.dumps.Sizes(), s.dumps.Head()
		snap, err = s.eng.BeginSnapshot(form)
	})
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { snap.Cancel(errCancelled) })()
	o.Stopped = snap.Cancelled
	all := rdbfile.WalkOf(snap, sizes)
	err = s.writeRDB("temp-diverged-", form, func(form *rdb.Form, to rdbfile.Sink) error { return all(form, aliveSink{to, alive}) }, o)
	if err != nil {
		snap.Cancel(err) // the copy may have failed before it read the snapshot
	}
	return err
}

// aliveSink calls alive for all that it passes on.
type aliveSink struct {
	rdbfile.Sink
	alive func()
}

// Frames implements rdbfile.Sink.
func (a aliveSink) Frames(staged []byte, keys int) error {
	a.alive()
	return a.Sink.Frames(staged, keys)
}
