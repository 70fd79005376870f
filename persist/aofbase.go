package persist

import (
	"errors"

	"kvorum/base/clock"
	"kvorum/base/slot"
	"kvorum/base/vfs"
	"kvorum/data/aof"
	"kvorum/data/rdb"
	"kvorum/data/snapshot"
	"kvorum/persist/rdbfile"
	"kvorum/script/library"
)

// The base file of an AOF contains a snapshot of all data, in the RDB format or as commands. It is
// written while the server continues to work.

// baseInRDB reports whether base files are written in the RDB format.
func (a *AOF) baseInRDB() bool { return a.settingBool("aof-use-rdb-preamble") }

// newBaseSource begins a snapshot for a base file. No command runs meanwhile. Error:
// keyspace.ErrWalks.
func (a *AOF) newBaseSource(inRDB bool) (baseSource, error) {
	b := a.newFirstBase(inRDB)
	b.sizes = a.dumps.Sizes()
	var err error
	b.snap, err = a.eng.BeginSnapshot(b.form)
	return b, err
}

// snapshotBase writes a snapshot to a base file.
type snapshotBase struct {
	form  *rdb.Form
	set   *rdbfile.Settings
	inRDB bool
	head  rdbfile.Head       // with libraries only: the replication ID is in the history file
	snap  *snapshot.Snapshot // nil for the first base file
	sizes []rdbfile.Size     // at the cut
}

// newFirstBase is newBaseSource for the time before the event loops run. They would have to
// continue a snapshot, so this base file is written as a whole while no command runs.
func (a *AOF) newFirstBase(inRDB bool) *snapshotBase {
	set := *a.dumps.Settings.Load()
	set.SaveDelay = 0 // delayedSink does the waiting instead, because it can be interrupted
	b := &snapshotBase{form: a.dumps.Form(&set), set: &set, inRDB: inRDB, head: rdbfile.Head{Libraries: a.dumps.Libraries.List(), Hidden: a.ks.Hidden()}}
	if len(b.head.Libraries) > 0 { // rdb-version does not matter here: only servers that know libraries will read this AOF
		b.form.Version = max(b.form.Version, rdb.VersionFunctions)
	}
	if !inRDB {
		b.form = &rdb.Form{Version: rdb.VersionMax, OlderStreams: b.form.OlderStreams}
	}
	return b
}

func (b *snapshotBase) cancel() { b.snap.Cancel(errRewriteKilled) }

func (b *snapshotBase) release(urgent func() bool) { awaitRelease(b.snap, urgent) }

func (b *snapshotBase) write(a *AOF, job *rewriteJob, f vfs.File) error {
	all := func(form *rdb.Form, to rdbfile.Sink) error {
		sink := &delayedSink{to, a, job}
		if b.snap == nil {
			return a.dumps.WalkExclusive(form, sink)
		}
		return rdbfile.WalkOf(b.snap, b.sizes)(form, sink)
	}
	b.set.SyncOften = a.settingBool("aof-rewrite-incremental-fsync")
	var err error
	if b.inRDB {
		err = a.dumps.Write(f, b.form, all, rdbfile.WriteOptions{Settings: b.set, Head: b.head, AOFBase: true, Stopped: job.killed.Load})
	} else {
		err = (&commandFile{f: f, libraries: b.head.Libraries, hidden: b.head.Hidden, syncOften: b.set.SyncOften}).content(a, b.form, all)
	}
	if errors.Is(err, errCancelled) {
		return errRewriteKilled
	}
	return err
}

// delayedSink sleeps for rdb-key-save-delay.
type delayedSink struct {
	rdbfile.Sink
	a   *AOF
	job *rewriteJob
}

// Frames implements rdbfile.Sink.
func (d *delayedSink) Frames(staged []byte, keys int) error {
	d.a.delay(d.job, keys)
	return d.Sink.Frames(staged, keys)
}

// commandFile writes a base file as commands.
type commandFile struct {
	f         vfs.File
	libraries library.List // libraries of functions
	hidden    *slot.Set    // slots whose keys clients do not see; nil: none
	syncOften bool
	commands  rdb.Commander
	buf       []byte // not written yet
	back      rdbfile.BackWriter
}

// Database implements rdbfile.Sink.
func (w *commandFile) Database(db int, _, _ int64) error {
	w.buf = aof.AppendSelect(w.buf, db)
	return nil
}

// Frames implements rdbfile.Sink.
func (w *commandFile) Frames(staged []byte, _ int) error {
	w.buf = w.commands.Append(w.buf, staged)
	return w.flush(commandBuffer)
}

// commandBuffer is how many bytes a commandFile writes at once.
const commandBuffer = 256 << 10

// flush writes the buffer to the file, unless it contains fewer than least bytes.
func (w *commandFile) flush(least int) error {
	if len(w.buf) < least {
		return nil
	}
	if _, err := w.f.Write(w.buf); err != nil {
		return err
	}
	if w.syncOften {
		if err := w.back.Wrote(w.f, len(w.buf)); err != nil {
			return err
		}
	}
	w.buf = w.buf[:0]
	return nil
}

// content writes the whole file.
func (w *commandFile) content(a *AOF, form *rdb.Form, all rdbfile.Walk) error {
	if a.timestamps.Load() {
		w.buf = aof.AppendTimestamp(w.buf, a.clock.NowMs()/clock.MsPerSec)
	}
	w.buf = rdbfile.AppendHidden(rdbfile.AppendLibraryCommands(w.buf, w.libraries), w.hidden)
	if err := all(form, w); err != nil {
		return err
	}
	return w.flush(0)
}
