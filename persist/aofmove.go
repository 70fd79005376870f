package persist

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"time"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/data/aof"
	"kvorum/persist/datadir"
)

// The AOF follows CONFIG SET dir. The maintainer copies its files while the writer goes on appending to them. For the last bytes it takes the
// writer's turn, so replies to writes wait, and both copies are complete until the record names the new one:
//
//	copy, fsync ─► take the turn ─► copy the rest, fsync ─► manifest ─► record ─► the writer gets the new file
//
// The records in both directories name the AOF that gets the writes, so a start in either loads that one. The old files stay.
//
// COMPAT: aof-dir: Redis appends to the old file until the next rewrite.

const (
	moveChunkBytes = 8 << 20 // copied between two checks of the server, and at most what is left for the writer's turn
	movePassesMax  = 8       // then the writer must wait, however much is left
	moveRetries    = 10      // AOF.retry times this is the pause after an error
)

var errMoveCancelled = errors.New("the move was cancelled")

// applyDir is a hook of the configuration. It refuses a directory into which the AOF cannot move.
func (a *AOF) applyDir() error {
	to := a.configured()
	if a.loaded.Load() && a.cfg.Bool("appendonly") && !a.claim.holds(to) {
		if err := to.FS.Mkdir(to.Path("")); err != nil {
			return fmt.Errorf("the AOF cannot move there: %s", logx.Reason(err))
		}
		if was := a.destination.Load(); was.Root != to.Root && a.inUse(to) {
			return errors.New("another server uses the AOF in that directory")
		}
	}
	a.destination.Store(&to)
	a.idle.wake()
	return nil
}

// followDir moves the AOF if dir has changed. Only the maintainer calls it.
func (a *AOF) followDir() {
	to, state := *a.destination.Load(), aofState(a.state.Load())
	if state == aofOff || datadir.SameDir(to.Path(""), a.dir.Path("")) || time.Now().Before(a.moveAt) {
		return
	}
	if state == aofWaiting { // there is nothing to copy yet, and the old disk may be too full for a base file
		a.work.Add(enablingOne)
		a.turnOff()
		a.enable()
		return
	}
	if a.rewriting != nil {
		a.work.Or(rewriteScheduled)
		a.cancelRewrite()
	}

	from := a.dir.Path("")
	m := &aofMove{AOF: a, to: to}
	switch err := m.run(); {
	case err == nil:
		a.log.Noticef("The AOF has moved to %s. Once the configuration names that dir, you can delete the outdated %s.", to.Path(""), from)
	case !errors.Is(err, errMoveCancelled):
		a.moveAt = time.Now().Add(moveRetries * a.retry)
		a.log.Warningf("Can't move the AOF to %s: %s. It stays in %s until the next attempt.", to.Path(""), logx.Reason(err), from)
	}
}

// aofMove is one attempt to move the AOF.
type aofMove struct {
	*AOF
	to     aof.Dir
	made   []string // names of the copies
	file   vfs.File // the copy that is being written
	copied int64    // its size
}

func (m *aofMove) run() error {
	w := m.writer.Load()
	w.flush()
	if w.rotations.first() != nil {
		return errors.New("an earlier incr file cannot be completed")
	}
	if err := m.to.Make(); err != nil {
		return err
	}
	claim := &aofClaim{common: m.common}
	if err := claim.take(m.to); err != nil {
		return err
	}
	defer claim.release()
	if err := m.clear(); err != nil {
		return err
	}

	err := m.copyFiles(w)
	if err == nil {
		err = m.switchOver(w)
	}
	if err != nil {
		m.undo()
		return err
	}
	m.claim.swap(claim)
	return nil
}

// clear makes room at the destination. An AOF there is kept, unless this one has continued it.
func (m *aofMove) clear() error {
	found, superseded := datadir.Stat(m.to.FS, datadir.PlaceOf(&m.to)), false
	recorded := m.recorder.change(func(r *datadir.Record) {
		f := r.At(found.Place)
		superseded = f != nil && f.Moved && f.Stamp == found.Stamp && f.End == found.End
	})
	if !recorded.wait(recordEndWait) { // from now on a start ignores the files there
		return errNotRecorded
	}

	old, err := m.to.Load()
	if err != nil || old.Empty() {
		return err
	}
	unlist := func() error { return m.to.FS.Remove(m.to.Path(m.to.ManifestName())) }
	if !superseded {
		return m.setAside(&m.to, old, unlist)
	}
	err = unlist()
	for _, f := range old.Files() {
		err = errors.Join(err, m.to.FS.Remove(m.to.Path(f.Name)))
	}
	return err
}

var errNotRecorded = errors.New("the record of the data directory cannot be written")

// copyFiles copies the AOF, except for the last bytes of the file that the writer has. The copy of that file stays open.
func (m *aofMove) copyFiles(w *aofWriter) error {
	files := m.manifest.Files()
	for _, f := range files[:len(files)-1] {
		info, err := m.dir.FS.Stat(m.dir.Path(f.Name))
		if err == nil {
			err = m.begin(f.Name)
		}
		if err == nil {
			err = m.copyUpTo(info.Size)
		}
		if err != nil {
			return err
		}
	}

	err := m.begin(files[len(files)-1].Name)
	for pass := 0; err == nil && pass < movePassesMax; pass++ {
		w.takeTurn()
		size := w.size
		if w.anchor != nil {
			size = w.syncSize // after a failed fsync, later bytes are written again
		}
		w.giveTurn()
		if pass > 0 && size-m.copied < moveChunkBytes {
			break
		}
		err = m.copyUpTo(size)
	}
	return err
}

// begin begins the copy of another file.
func (m *aofMove) begin(name string) (err error) {
	m.closeFile()
	m.made, m.copied = append(m.made, name), 0
	m.file, _, err = m.to.Append(name, true)
	return err
}

func (m *aofMove) closeFile() {
	if m.file != nil {
		_ = m.file.Close() // it is fsynced, or about to be removed
		m.file = nil
	}
}

// copyUpTo continues the present copy until it has size bytes, and fsyncs it.
func (m *aofMove) copyUpTo(size int64) error {
	from, err := m.dir.FS.Open(m.dir.Path(m.made[len(m.made)-1]))
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // a file that was only read has nothing to lose

	for m.copied < size {
		select {
		case <-m.quit:
			return errMoveCancelled
		default:
		}
		if !m.wanted.Load() || m.destination.Load().Root != m.to.Root {
			return errMoveCancelled
		}
		m.watchDisk()

		chunk := min(size-m.copied, moveChunkBytes)
		if _, err := io.CopyN(m.file, io.NewSectionReader(from, m.copied, chunk), chunk); err != nil {
			return err
		}
		m.copied += chunk
	}
	return m.file.Sync()
}

// switchOver completes the copy, and makes it the AOF.
func (m *aofMove) switchOver(w *aofWriter) error {
	w.takeTurn()
	defer w.nudge()
	defer w.giveTurn()

	manifest := m.manifest.Clone()
	manifest.History = nil
	m.made = slices.Insert(m.made, 0, m.to.ManifestName())
	if err := errors.Join(m.copyUpTo(w.size), m.to.DropHistory()); err != nil {
		return err
	}
	if err := m.to.Save(manifest); err != nil {
		return err
	}
	history := w.history.file.CopyTo(&m.dir, &m.to)
	if err := m.record(); err != nil {
		if history != nil {
			_ = history.Close() // without the manifest nobody reads it
		}
		return err
	}

	w.syncer.finish(w.file)
	w.file, w.damaged = m.file, false
	w.history.move(m.to, history)
	m.dir, m.manifest = m.to, manifest
	return nil
}

// record has the record name the copy. A start follows the move only if the record identifies both AOFs correctly.
func (m *aofMove) record() error {
	old, err := datadir.Identify(&m.dir)
	if err != nil {
		return err
	}
	moved, err := datadir.Identify(&m.to)
	if err != nil {
		return err
	}

	name := func(live, left datadir.File) bool {
		m.generation = m.recorder.nextGeneration()
		return m.recorder.change(func(r *datadir.Record) {
			live.Generation, live.Live, live.End, live.Unconfigured = m.generation, true, datadir.Stamp{}, !m.recorder.appendOnly
			left.Generation, left.Moved = m.generation-1, true
			r.Files = slices.DeleteFunc(r.Files, func(f datadir.File) bool { return f.Place == live.Place || f.Place == left.Place })
			r.Files = append(r.Files, left, live)
		}).wait(recordEndWait)
	}
	if name(moved, old) {
		return nil
	}
	name(old, datadir.File{Place: moved.Place})
	return errNotRecorded
}

// undo removes the copies, the manifest first.
func (m *aofMove) undo() {
	m.closeFile()
	for _, name := range m.made {
		_ = m.to.FS.Remove(m.to.Path(name)) // the next attempt overwrites what stays
	}
}

// setAside keeps the AOF that old describes in a subdirectory of its directory. unlist replaces or removes its manifest; until then
// the AOF is whole.
func (a *AOF) setAside(d *aof.Dir, old *aof.Manifest, unlist func() error) error {
	aside := *d
	first := path.Join(d.Name, time.Now().Format("outdated-20060102-150405"))
	aside.Name = first
	for n := 2; vfs.Exists(d.FS, aside.Path("")); n++ {
		aside.Name = fmt.Sprintf("%s-%d", first, n)
	}
	if err := aside.Make(); err != nil {
		return err
	}
	if err := aside.Save(old); err != nil {
		return err
	}
	if err := unlist(); err != nil {
		return err
	}

	for _, f := range slices.Concat(old.Files(), old.History) {
		if err := vfs.Gone(d.FS.Rename(d.Path(f.Name), aside.Path(f.Name))); err != nil {
			return err
		}
	}
	a.log.Warningf("The previous AOF is kept in %s. Delete that directory unless you miss data.", aside.Path(""))
	return d.FS.SyncDir(aside.Path(""))
}
