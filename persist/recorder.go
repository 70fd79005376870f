package persist

import (
	"crypto/rand"
	"reflect"
	"slices"
	"sync"
	"time"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/persist/datadir"
)

const (
	// recordWait is how long a save, a rewrite or a start waits for the record. If the server crashes before a late record is on disk,
	// its files pass for an operator's.
	recordWait = 2 * time.Second
	// recordEndWait is how long an exit waits for it.
	recordEndWait = 10 * time.Second
	// recordRetry is the pause after a failed write.
	recordRetry = time.Second
)

// recorder keeps the record of the data directory (package datadir). Changes are made in memory, and a goroutine that exists only
// meanwhile writes them. Any goroutine may use it.
//
// After CONFIG SET dir or port, nobody knows with which values the server starts next. So the record goes to every place where a start
// may look: that of this start, of the last CONFIG REWRITE, of the present settings, and beside the AOF.
type recorder struct {
	c       *common
	inspect sync.Once
	found   *datadir.State // what the start has found

	mu         sync.Mutex // guards the following fields; never held during I/O
	layout     datadir.Layout
	rewritten  datadir.Layout // at the last CONFIG REWRITE
	appendOnly bool           // what a restart would be configured with
	always     bool
	record     datadir.Record
	origin     Origin
	ages       generations
	inspected  bool
	remembered bool         // Remember has been called
	active     bool         // the files are loaded, and their changes are recorded
	closed     bool         // the server has ended
	next       *recordWrite // has not begun yet; nil: the last write has all changes
	writing    bool         // the goroutine runs
	retry      *time.Timer

	// The following fields belong to the goroutine.
	copies map[datadir.Place]*recordCopy
	warned bool
}

// recordWrite is one write of the record to all places.
type recordWrite struct {
	done chan struct{}
	ok   bool // the place of the present settings has it
}

// wait reports whether the write has succeeded within a time.
func (w *recordWrite) wait(timeout time.Duration) bool {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-w.done:
		return w.ok
	case <-timer.C:
		return false
	}
}

// recordCopy is the record at one place.
type recordCopy struct {
	file vfs.File // holds the lock
	has  datadir.Record
}

// configure is a hook of the configuration. It runs last, so that it sees no value that another hook refuses.
func (r *recorder) configure() error {
	cfg := r.c.cfg
	layout, always := datadir.LayoutOf(cfg), cfg.Enum("appendfsync") == "always" && !cfg.Bool("no-appendfsync-on-rewrite")

	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.inspected {
		r.appendOnly = cfg.Bool("appendonly")
	}
	differs := layout != r.layout || always != r.always
	r.layout, r.always = layout, always
	if differs && r.active {
		r.scheduleLocked()
	}
	return nil
}

// state returns what the start has found. The first call inspects the directory.
func (r *recorder) state() *datadir.State {
	r.inspect.Do(func() {
		r.mu.Lock()
		layout, appendOnly := r.layout, r.appendOnly
		r.inspected = true
		r.mu.Unlock()

		found := &datadir.State{}
		if layout != (datadir.Layout{}) { // a Sentinel has no data directory
			found = layout.Inspect(r.c.dumps.FS, appendOnly)
		}

		r.mu.Lock()
		defer r.mu.Unlock()
		r.found, r.rewritten, r.record = found, layout, found.Record
		r.record.Files = slices.Clone(found.Record.Files)
		r.origin = Origin{Recorded: found.Recorded, Own: found.Own, Complete: found.Complete}
		r.closed = r.closed || layout == datadir.Layout{}
		if found.Source.Dir == layout.Record.Dir { // else the records of both directories still belong together
			r.record.Run = rand.Text()
		}
	})
	return r.found
}

// change changes the record and has it written. It does nothing before the data are loaded.
func (r *recorder) change(edit func(*datadir.Record)) *recordWrite {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.active {
		return noWrite()
	}
	edit(&r.record)
	return r.scheduleLocked()
}

func noWrite() *recordWrite {
	w := &recordWrite{done: make(chan struct{})}
	close(w.done)
	return w
}

// scheduleLocked returns a write that has all changes so far.
func (r *recorder) scheduleLocked() *recordWrite {
	if r.closed {
		return noWrite()
	}
	if r.next == nil {
		r.next = &recordWrite{done: make(chan struct{})}
	}
	if !r.writing {
		r.writing = true
		go r.c.guard(r.run)
	}
	return r.next
}

// run is the goroutine.
func (r *recorder) run() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.next != nil {
		w, last := r.next, r.closed
		r.next = nil
		record, places := r.prepareLocked()

		r.mu.Unlock()
		failed := r.write(&record, places)
		if last {
			for _, c := range r.copies {
				unlock(c.file)
			}
		}
		w.ok = !slices.Contains(failed, places[0])
		close(w.done)
		r.mu.Lock()

		if len(failed) > 0 && r.retry == nil && !r.closed {
			r.retry = time.AfterFunc(recordRetry, func() {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.retry = nil
				r.scheduleLocked()
			})
		}
	}
	r.writing = false
}

// prepareLocked forgets the files that no start would look at, and returns a copy of the record and its places, the present one first.
func (r *recorder) prepareLocked() (record datadir.Record, places []datadir.Place) {
	layouts := []datadir.Layout{r.layout, r.rewritten, r.found.Layout}
	var newest datadir.File
	for _, f := range r.record.Files {
		if f.IsAOF() && f.Generation >= newest.Generation {
			newest = f
		}
	}
	r.record.Files = slices.DeleteFunc(r.record.Files, func(f datadir.File) bool {
		configured := slices.ContainsFunc(layouts, func(l datadir.Layout) bool { return f.Place == l.RDB || f.Place == l.AOF })
		return !configured && f.Place != newest.Place
	})

	for _, l := range layouts {
		if !slices.Contains(places, l.Record) {
			places = append(places, l.Record)
		}
	}
	if newest.Exists() && !slices.ContainsFunc(places, func(p datadir.Place) bool { return p.Dir == newest.Dir }) {
		places = append(places, r.layout.Record.In(newest.Dir))
	}

	if r.active {
		r.record.Always, r.record.WorkDir = r.always, r.layout.Record.Dir
	}
	record = r.record
	record.Files = slices.Clone(record.Files)
	return record, places
}

// write brings the record to its places, removes it from all others, and returns the places at which it has failed.
func (r *recorder) write(record *datadir.Record, places []datadir.Place) (failed []datadir.Place) {
	fsys := r.c.dumps.FS
	if r.copies == nil {
		r.copies = map[datadir.Place]*recordCopy{}
		for _, at := range append(slices.Clone(r.found.Obsolete), r.found.Layout.Record) {
			if vfs.Exists(fsys, at.Path()) {
				r.copies[at] = &recordCopy{}
			}
		}
	}
	if !record.Needed() {
		places = nil
	}
	record.NoteInodes(fsys)

	for _, at := range places {
		old := r.copies[at]
		if old != nil && reflect.DeepEqual(&old.has, record) {
			continue
		}
		file, err := record.Write(fsys, at)
		if err != nil {
			failed = append(failed, at)
			r.warn(at, err)
			continue
		}
		if old != nil {
			unlock(old.file)
		}
		r.copies[at] = &recordCopy{file, *record}
	}

	for at, old := range r.copies {
		isKept := func(p datadir.Place) bool { return p.Name == at.Name && datadir.SameDir(p.Dir, at.Dir) }
		if len(failed) > 0 || slices.ContainsFunc(places, isKept) {
			continue
		}
		unlock(old.file)
		delete(r.copies, at)
		if err := vfs.Gone(fsys.Remove(at.Path())); err != nil {
			r.warn(at, err)
		}
	}
	return failed
}

func (r *recorder) warn(at datadir.Place, err error) {
	if r.warned {
		return
	}
	r.warned = true
	r.c.log.Warningf("Can't write %s, the record of the data directory: %s. Until it is written, a restart may load outdated data, "+
		"or roll back the replicas.", at.Path(), logx.Reason(err))
}

// close writes the last changes, and unlocks the record.
func (r *recorder) close() {
	r.mu.Lock()
	w := noWrite()
	if r.active || r.remembered {
		w = r.scheduleLocked()
	}
	r.closed = true
	if r.retry != nil {
		r.retry.Stop()
	}
	r.mu.Unlock()
	w.wait(recordEndWait)
}
