package persist

import (
	"crypto/rand"

	"kvorum/persist/datadir"
)

// What saves and the AOF tell the record.

// generations gives each new file its generation (package datadir).
type generations struct {
	now int64
	// A run that has left an AOF unloaded and changes nothing saves no newer data: its snapshots have the generation of the loaded one.
	idle          bool
	loaded        int64
	loadedChanges uint64
}

// begin is called when the data are loaded, before anything is written. changes is the engine's count of changes.
func (r *recorder) begin(changes uint64) (generation int64) {
	found, boot := r.state(), datadir.BootID()
	left := datadir.Stat(r.c.dumps.FS, found.Source) // the load may have truncated or upgraded an AOF

	r.mu.Lock()
	rec := &r.record
	r.active, r.ages = true, generations{now: rec.Generation() + 1, idle: !found.Source.IsAOF(), loadedChanges: changes}
	if !r.origin.Own && !r.remembered {
		rec.Replication.Replicas = nil // a crash right after a restore must not undo it
	}
	rec.Restored, rec.Boot = false, boot
	if rec.OwnerToken == "" {
		rec.OwnerToken = rand.Text()
	}
	for i := range rec.Files {
		f := &rec.Files[i]
		loadedAOF := f.IsAOF() && f.Place == found.Source
		f.Live, f.Unconfigured = loadedAOF && r.appendOnly, loadedAOF && !r.appendOnly
		switch {
		case f.Live:
			f.Generation, f.End, f.Saved, f.Moved = r.ages.now, datadir.Stamp{}, false, false
		case loadedAOF:
			f.End = left.End
		case f.Place == found.Source:
			r.ages.loaded = f.Generation
		}
	}
	w, generation := r.scheduleLocked(), r.ages.now
	r.mu.Unlock()
	w.wait(recordWait)
	return generation
}

// disown says that the load has found the files edited.
func (r *recorder) disown() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.origin.Own, r.origin.Complete, r.record.Restored = false, false, true
	r.record.OwnerToken = ""
}

// nextGeneration begins a generation, and returns it.
func (r *recorder) nextGeneration() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ages.now++
	r.ages.idle = false
	return r.ages.now
}

// snapshotGeneration returns the generation of a snapshot that begins now. No command runs meanwhile.
func (r *recorder) snapshotGeneration(changes uint64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ages.idle && changes == r.ages.loadedChanges {
		return r.ages.loaded
	}
	return r.ages.now
}

// replace calls install, which makes the finished file at temp the version f: an RDB file, or the base file of an AOF (D1).
func (r *recorder) replace(f datadir.File, temp string, install func() error) error {
	fsys := r.c.dumps.FS
	r.mu.Lock()
	active := r.active
	r.mu.Unlock()
	if !active {
		return install()
	}

	f.Stamp = datadir.StampOf(fsys, temp)
	if f.IsAOF() && !f.Live {
		f.End = f.Stamp // no incr file follows
	}
	announced := r.change(func(rec *datadir.Record) {
		f.Unconfigured = f.Live && !r.appendOnly
		rec.Announce(f)
	}).wait(recordWait)

	err := install()
	if err != nil {
		f = datadir.Stat(fsys, f.Place)
	}
	settled := r.change(func(rec *datadir.Record) { rec.Settle(f.Place, f.Stamp) })
	if announced {
		settled.wait(recordWait)
	}
	return err
}

// changeAOF changes what the record says about the AOF, and waits for the disk. Only the maintainer calls it.
func (a *AOF) changeAOF(edit func(*datadir.File)) {
	a.recorder.change(func(rec *datadir.Record) {
		if f := rec.At(datadir.PlaceOf(&a.dir)); f != nil {
			edit(f)
		}
	}).wait(recordWait)
}

// recordEnd records how the AOF ends, once its writer w has stopped.
func (a *AOF) recordEnd(w *aofWriter) {
	if aofState(a.state.Load()) != aofOn {
		return
	}
	end := datadir.Stat(a.dir.FS, datadir.PlaceOf(&a.dir)).End
	final := a.saves.finalOffset.Load()
	saved := final != nil && *final == a.eng.Feed.Offset()
	lacksWrites := w.failing && w.lag() > 0

	a.changeAOF(func(f *datadir.File) {
		f.Saved = saved
		f.Live = f.Live && !w.lost.Load()
		if !w.failing {
			f.End = end
		}
		if lacksWrites && saved {
			f.Generation--
		}
	})
}
