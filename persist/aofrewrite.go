package persist

import (
	"errors"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/data/aof"
	"kvorum/persist/datadir"
	"kvorum/process"
)

// A rewrite makes the AOF shorter: it writes a new base file with all data at a cut, after which
// only the effects since the cut are needed. The maintainer begins and ends a rewrite; a goroutine of
// its own writes the base file.
//
//	maintainer  new incr file, named in the manifest ─► no command runs: cut, snapshot begins
//	writer      effects before the cut to the old file, later ones to the new file
//	rewrite                                           snapshot ─► temporary file, synced
//	maintainer  the file becomes the base; the old files leave the manifest and are removed
//
// Wherever a rewrite is interrupted, the files that the manifest on disk names contain all data.

// baseSource is a snapshot of all data that is written to a base file.
type baseSource interface {
	// write writes the file. It returns errRewriteKilled when the job is killed.
	write(a *AOF, job *rewriteJob, f vfs.File) error
	// cancel makes write end soon. Any goroutine.
	cancel()
	// release waits, after cancel, until another snapshot has room, or urgent returns true.
	release(urgent func() bool)
}

// errRewriteKilled is the error of a rewrite that was cancelled.
var errRewriteKilled = errors.New("killed")

// rewriteJob is a running rewrite.
type rewriteJob struct {
	lastCovered int64    // the new base file covers the incr files up to this number
	rdb         bool     // the base file is in the RDB format
	hasChecksum bool     // the base file ends with a checksum
	pendingIncr string   // temporary incr file with the effects since the cut, while the AOF has no base file yet; else ""
	seal        aof.Seal // of the finished base file, if the server is a member of a group
	source      baseSource
	killed      atomic.Bool
	done        chan struct{} // closed when the goroutine has ended
}

func (a *AOF) newRewriteJob() *rewriteJob {
	rdb := a.baseInRDB()
	return &rewriteJob{rdb: rdb, hasChecksum: rdb && a.settingBool("rdbchecksum"), done: make(chan struct{})}
}

// startRewrite begins a rewrite. It logs its error. Only the maintainer calls it.
func (a *AOF) startRewrite() error {
	if a.rewriting != nil {
		if aofState(a.state.Load()) != aofWaiting || a.rewriting.pendingIncr != "" {
			return errors.New("already in progress")
		}
		a.log.Noticef("AOF was enabled but there is already an AOF rewriting in background. Stopping background AOF and starting a rewrite now.")
		a.cancelRewrite()
	}
	err := a.beginRewrite()
	if err != nil {
		a.releaseUnlessUsed()
	}
	a.mu.Lock()
	a.counters.rewriteFailed = err != nil
	if err != nil {
		a.counters.failures++
	} else {
		a.counters.rewrites++
		a.counters.rewriteStart = a.clock.NowMs() / clock.MsPerSec
	}
	a.mu.Unlock()
	if err == nil {
		a.log.Noticef("Background append only file rewriting started by pid %d", os.Getpid())
	}
	return err
}

func (a *AOF) beginRewrite() error {
	if aofState(a.state.Load()) == aofOff {
		if err := a.locate(); err != nil {
			return err
		}
	}
	if err := a.dir.Make(); err != nil {
		return a.logged(err)
	}
	if err := a.claim.take(a.dir); err != nil {
		return err
	}
	a.work.Or(rewriteBusy)
	if w := a.writer.Load(); w != nil {
		w.syncBeforeRotation()
	}
	job := a.newRewriteJob()
	file, name, err := a.nextIncr(job)
	if err != nil {
		a.work.And(^rewriteBusy)
		return a.logged(err)
	}
	a.eng.Exclusive(func() {
		job.source, err = a.newBaseSource(job.rdb)
		if aofState(a.state.Load()) != aofOn {
			a.generation = a.recorder.nextGeneration()
		}
		if file == nil { // the base file gets no later writes
			a.recorder.nextGeneration()
		}
		// the manifest names the new file already, so it must be used even after an error
		if file != nil && (err == nil || job.pendingIncr == "") {
			a.cutTo(file, name)
		}
	})
	if err != nil {
		a.work.And(^rewriteBusy)
		a.log.Warningf("Can't begin a snapshot for the AOF: %s", err)
		if job.pendingIncr != "" {
			_ = file.Close()
			a.abandon(job)
		}
		return err
	}
	a.work.And(^rewriteScheduled)
	a.rewriting = job
	go a.guard(func() {
		defer close(job.done)
		process.StepBack()
		err := a.writeBase(job, job.source)
		if err != nil {
			job.source.cancel() // nobody reads the snapshot any more
			job.source.release(job.killed.Load)
		}
		select {
		case a.requests <- func() { a.endRewrite(job, err) }:
		case <-a.quit:
		}
	})
	return nil
}

// nextIncr makes the file for the effects after the cut. While the AOF is off it makes none.
func (a *AOF) nextIncr(job *rewriteJob) (file vfs.File, name string, err error) {
	job.lastCovered = a.manifest.LastIncr()
	switch aofState(a.state.Load()) {
	case aofOn:
		var f aof.File
		if file, f, err = a.dir.Rotate(a.manifest); err != nil {
			return nil, "", err
		}
		name = f.Name
	case aofWaiting:
		name = a.dir.TempIncr()
		if file, _, err = a.dir.Append(name, true); err != nil {
			return nil, "", err
		}
		job.pendingIncr = name
	default:
		return nil, "", nil
	}
	a.log.Noticef("Creating AOF incr file %s on background rewrite", name)
	return file, name, nil
}

// cutTo directs the effects from now on to another file. No command runs meanwhile.
func (a *AOF) cutTo(file vfs.File, name string) {
	stream := a.eng.Feed
	if w := a.writer.Load(); w != nil {
		size := new(atomic.Int64)
		a.sizes.add(size)
		w.rotations.add(&rotation{at: stream.Cut(), own: stream.OwnSeq(), file: file, size: size, ident: a.dir.Identify(a.manifest, name), db: a.repl.StreamDB()})
		w.nudge()
		return
	}
	a.Record(ForAOF, true)
	if err := a.startWriter(stream.Cut(), file, aof.Identity{}, 0, nil); err != nil {
		a.log.Warningf("%s", err)
		return
	}
	a.sizes.begin(0, a.writer.Load().fileSize)
}

// writeBase writes the snapshot to the temporary file and syncs it.
func (a *AOF) writeBase(job *rewriteJob, source baseSource) error {
	f, err := a.dir.FS.Create(a.dir.Path(a.tempBase()))
	if err != nil {
		a.log.Warningf("Opening the temp file for AOF rewrite in rewriteAppendOnlyFile(): %s", logx.Reason(err))
		return err
	}
	err = source.write(a, job, f)
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil && a.positioned.Load() {
		job.seal, err = a.dir.SealOf(a.dir.Path(a.tempBase()), job.hasChecksum)
	}
	if err == nil {
		a.log.Noticef("Successfully created the temporary AOF base file %s", a.tempBase())
	} else if !errors.Is(err, errRewriteKilled) {
		a.log.Warningf("Write error writing append only file on disk: %s", logx.Reason(err))
	}
	return err
}

// delay sleeps for rdb-key-save-delay times keys, for tests.
func (a *AOF) delay(job *rewriteJob, keys int) {
	const slice = 10 * time.Millisecond
	us := a.settingInt("rdb-key-save-delay")
	for left := time.Duration(us) * time.Microsecond * time.Duration(keys); left > 0 && !job.killed.Load(); left -= slice {
		time.Sleep(min(left, slice))
		if a.settingInt("rdb-key-save-delay") != us {
			return
		}
	}
}

// cancelRewrite cancels the running rewrite, if there is one, and waits for its end. Only the
// maintainer calls it.
func (a *AOF) cancelRewrite() {
	job := a.rewriting
	if job == nil {
		return
	}
	a.log.Noticef("Killing running AOF rewrite child: %d", os.Getpid())
	job.killed.Store(true)
	job.source.cancel()
	<-job.done
	a.endRewrite(job, errRewriteKilled)
}

// endRewrite makes the new base file part of the AOF, or cleans up after a failure. Only the maintainer
// calls it.
func (a *AOF) endRewrite(job *rewriteJob, err error) {
	if a.rewriting != job {
		return // cancelRewrite has ended this job already
	}
	a.rewriting = nil
	killed := errors.Is(err, errRewriteKilled)
	switch {
	case killed:
		a.log.Warningf("Background AOF rewrite terminated by signal %d", sigUser1)
	case err != nil:
		a.log.Warningf("Background AOF rewrite terminated with error")
	default:
		a.log.Noticef("Background AOF rewrite terminated with success")
		err = a.install(job)
	}
	if err != nil {
		if rmErr := a.dir.FS.Remove(a.dir.Path(a.tempBase())); rmErr != nil && !errors.Is(rmErr, fs.ErrNotExist) {
			a.log.Warningf("Can't remove the temporary AOF base file %s: %s", a.tempBase(), logx.Reason(rmErr))
		}
		a.abandon(job)
	}
	a.mu.Lock()
	if !killed {
		a.counters.rewriteFailed = err != nil
		if err != nil {
			a.counters.failures++
		} else {
			a.counters.failures = 0
		}
	}
	a.counters.lastRewriteSec = a.clock.NowMs()/clock.MsPerSec - a.counters.rewriteStart
	a.counters.rewriteStart = 0
	a.mu.Unlock()
	if err == nil {
		a.log.Noticef("Background AOF rewrite finished successfully")
	}
	a.work.And(^rewriteBusy)
	a.releaseUnlessUsed()
}

// sigUser1 is the number of the signal with which Redis ends a rewrite.
const sigUser1 = 10

// install adds the new base file to the AOF and removes the files that it replaces.
func (a *AOF) install(job *rewriteJob) error {
	if w := a.writer.Load(); w != nil && a.positioned.Load() {
		w.flush() // O3; after an error the rewrite goes on, as it may be what makes room on the disk
	}
	start := time.Now()
	var base, incr aof.File
	err := a.replaceBase(a.writer.Load() != nil, func(temp string) (err error) {
		base, incr, err = a.dir.Install(a.manifest, temp, job.rdb, job.seal, job.lastCovered, job.pendingIncr)
		return err
	})
	if err != nil {
		return a.logged(err)
	}
	a.noteLatency("aof-rename", time.Since(start))
	a.log.Noticef("Successfully renamed the temporary AOF base file %s into %s", a.tempBase(), base.Name)
	if job.pendingIncr != "" {
		a.log.Noticef("Successfully renamed the temporary AOF incr file %s into %s", job.pendingIncr, incr.Name)
		a.state.Store(int32(aofOn))
		w := a.writer.Load()
		lost := w != nil && w.lost.Load() // the disk has fallen behind again during this rewrite, so another one follows
		a.incomplete.Store(lost)
		a.outdated.Store(lost)
		a.repl.AcksChanged()
	}
	if w := a.writer.Load(); w != nil {
		ident := a.dir.Identify(a.manifest, a.manifest.Incr[len(a.manifest.Incr)-1].Name)
		w.history.renamed.Store(&ident)
		w.nudge()
	}
	if info, err := a.dir.FS.Stat(a.dir.Path(base.Name)); err == nil {
		if a.writer.Load() != nil {
			a.sizes.rebase(info.Size)
		} else {
			a.sizes.begin(info.Size)
		}
		a.mu.Lock()
		a.counters.baseBytes = a.sizes.total()
		a.mu.Unlock()
	}
	a.retryAt, a.retryWait = time.Time{}, 0
	a.sweep()
	return nil
}

// abandon handles the effects since the cut of a failed rewrite. If the AOF has a base file, they
// are already a part of the AOF. If not, the AOF cannot use them: they are dropped, and another
// rewrite is scheduled.
func (a *AOF) abandon(job *rewriteJob) {
	if job.pendingIncr == "" {
		return
	}
	if w := a.writer.Load(); w != nil {
		a.eng.Exclusive(func() { a.Record(ForAOF, false) })
		a.stopWriter()
	}
	a.log.Noticef("Removing the temp incr aof file %s in the background", job.pendingIncr)
	if err := a.dir.FS.Remove(a.dir.Path(job.pendingIncr)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.log.Warningf("Can't remove the temp incr aof file %s: %s", job.pendingIncr, logx.Reason(err))
	}
	a.work.Or(rewriteScheduled)
}

// growth returns by how many percent the AOF has grown since the last rewrite.
func (a *AOF) growth() int64 {
	a.mu.Lock()
	base := max(a.counters.baseBytes, 1)
	a.mu.Unlock()
	return a.sizes.total()*100/base - 100
}

// needsRewrite reports whether the AOF has grown enough for an automatic rewrite.
func (a *AOF) needsRewrite() bool {
	percent, least := a.settingInt("auto-aof-rewrite-percentage"), a.settingMemory("auto-aof-rewrite-min-size")
	return percent > 0 && a.sizes.total() > least && a.growth() >= percent && !a.backingOff()
}

// backingOff reports whether a rewrite has to wait because several rewrites in a row have failed:
// first for one minute, then for two, four and so on.
func (a *AOF) backingOff() bool {
	a.mu.Lock()
	failures := a.counters.failures
	a.mu.Unlock()
	if failures < rewriteLimit {
		a.retryAt, a.retryWait = time.Time{}, 0
		return false
	}
	if !a.retryAt.IsZero() {
		if time.Now().Before(a.retryAt) {
			return true
		}
		a.retryAt = time.Time{}
		return false
	}
	a.retryWait = min(max(2*a.retryWait, time.Minute), rewriteWaitMax)
	a.retryAt = time.Now().Add(a.retryWait)
	a.log.Warningf("Background AOF rewrite has repeatedly failed and triggered the limit, will retry in %d minutes", int(a.retryWait.Minutes()))
	return true
}

// replaceBase calls install with the path of the finished base file, and records the new AOF. live says that it gets the later writes.
func (a *AOF) replaceBase(live bool, install func(temp string) error) error {
	temp := a.dir.Path(a.tempBase())
	version := datadir.File{Place: datadir.PlaceOf(&a.dir), Generation: a.generation, Live: live}
	return a.recorder.replace(version, temp, func() error { return install(temp) })
}

// firstBase writes the first base file of an AOF that begins when the server starts. An outdated AOF is set aside: it may have keys that
// the server did not load when it ran without it.
func (a *AOF) firstBase() error {
	job := a.newRewriteJob()
	var err error
	a.eng.Exclusive(func() { err = a.writeBase(job, a.newFirstBase(job.rdb)) })
	if err != nil {
		return err
	}

	a.generation = a.recorder.nextGeneration()
	old, next := a.manifest, &aof.Manifest{}
	next.NumberAfter(old)
	install := func() error {
		return a.replaceBase(true, func(temp string) error {
			_, _, err := a.dir.Install(next, temp, job.rdb, job.seal, 0, "")
			return err
		})
	}
	if old.Empty() {
		next.History = old.History
		err = install()
	} else {
		err = a.setAside(&a.dir, old, install)
	}
	if err != nil {
		return a.logged(err)
	}
	a.manifest = next
	a.log.Noticef("Creating AOF base file %s on server start", next.Base.Name)
	return nil
}

// RewriteAOF implements command.SaveHost.
func (a *AOF) RewriteAOF(later bool) (reply string) {
	const scheduled = "+Background append only file rewriting scheduled"
	if later {
		a.work.Or(rewriteScheduled)
		a.idle.wake()
		return scheduled
	}
	ok := a.ask(func() {
		switch {
		case a.rewriting != nil:
			reply = "-ERR Background append only file rewriting already in progress"
		case a.saving():
			a.work.Or(rewriteScheduled)
			a.mu.Lock()
			a.counters.failures = 0
			a.mu.Unlock()
			reply = scheduled
		case a.startRewrite() == nil:
			reply = "+Background append only file rewriting started"
		default:
			reply = "-ERR Can't execute an AOF background rewriting. Please check the server logs for more information."
		}
	})
	if !ok {
		return "-ERR the server is shutting down"
	}
	return reply
}
