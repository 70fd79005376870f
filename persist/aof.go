package persist

import (
	"errors"
	"os"
	"path"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/data/aof"
	"kvorum/persist/datadir"
	"kvorum/process"
)

// The AOF (append-only file). One goroutine, its maintainer, owns the list of files and decides: it turns the
// AOF on and off, and begins and ends rewrites, one request after the other. Requests are
// functions. CONFIG SET must not wait for exclusive access to the data, so it only posts a request;
// BGREWRITEAOF waits for the answer.
//
//	off ──CONFIG SET appendonly yes──► waiting ──first base file is written──► on
//	 ▲                                    │ effects go to a temporary file      │
//	 └──────── CONFIG SET appendonly no ──┴─────────────────────────────────────┘

// aofState says whether the AOF is on.
type aofState int32

const (
	aofOff     aofState = iota
	aofWaiting          // for the first base file
	aofOn
)

// failAfter is how many times the writer tries again after an error until the connections of clients that wait for the AOF
// are ended.
const failAfter = 5

// After rewriteLimit failed rewrites in a row the next automatic rewrite is delayed, by
// rewriteWaitMax at most.
const (
	rewriteLimit   = 3
	rewriteWaitMax = time.Hour
)

// AOF is the append-only file of a server.
type AOF struct {
	*common
	saves *Saves

	dir      aof.Dir
	requests chan func()   // for the maintainer
	retry    time.Duration // pause after an error of writing
	lagMax   int64         // bytes that may wait for the disk before writes are refused
	quit     chan struct{} // closed: the maintainer must end
	ended    chan struct{} // closed when the maintainer has ended

	// The following fields belong to the maintainer, and to the server before the maintainer runs and after
	// it has ended.
	claim      aofClaim // any goroutine may use it
	manifest   *aof.Manifest
	tail       aof.PositionKind // what the annotations of the loaded AOF say about commands that the first writer appends
	tailDB     int              // database selected at the end of the loaded AOF's last file, if its replication ID is known; else -1
	rewriting  *rewriteJob      // running rewrite, or nil
	retryAt    time.Time        // no automatic rewrite before this time
	retryWait  time.Duration    // last delay of an automatic rewrite
	slowSyncs  int64            // how often the running sync has been counted as slow
	moveAt     time.Time        // no attempt to follow dir before this time
	generation int64            // of the files that the writer has (package datadir)

	destination     atomic.Pointer[aof.Dir]      // where the configuration wants the files
	policy          atomic.Int32                 // appendfsync: fsyncNo, fsyncEverySec or fsyncAlways
	onlyCopy        atomic.Bool                  // see SetOnlyCopy
	holdMax         atomic.Int64                 // on a replica: bytes that wait for the disk at most, before the AOF is given up; on a master 0
	incomplete      atomic.Bool                  // the AOF lacks changes, because the disk did not take them, and has to be written anew
	timestamps      atomic.Bool                  // aof-timestamp-enabled
	noSyncOnRewrite atomic.Bool                  // no-appendfsync-on-rewrite
	flushSleepUs    atomic.Int64                 // DEBUG: sleep before writing, in microseconds
	writer          atomic.Pointer[aofWriter]    // nil while the AOF is off
	state           atomic.Int32                 // aofState
	replIDs         atomic.Pointer[[]replIDSpan] // the last replication ids of the stream, the oldest first
	positioned      atomic.Bool                  // the incr file gets annotations with its position (aofposition.go)
	leastPosition   atomic.Int64                 // see RequirePosition
	outdated        atomic.Bool                  // the files have other data than the server, until a rewrite has replaced them
	failing         atomic.Bool                  // the last write or fsync has failed
	vouched         atomic.Bool                  // see SetVouched

	wanted atomic.Bool // appendonly: the AOF is or shall be turned on
	work   rewriteWork
	idle   maintainerIdle
	sizes  aofSizes

	mu           sync.Mutex // guards the following fields
	counters     aofCounters
	writeErrText string // last error of writing, "" if writing works
	failingSince int64  // monotonic time of the first error since writing worked, in nanoseconds
	syncErrText  string // last error of the syncer, "" if syncs work
	lagging      bool   // too many bytes wait for the disk

	streamUsers uint32 // which of ForAOF and ForReplicas need the effect stream; changed only while no command runs
}

// aofCounters are the stats that INFO reports.
type aofCounters struct {
	rewrites, failures int64
	lastRewriteSec     int64 // duration of the last rewrite, -1 before the first one
	rewriteStart       int64 // Unix seconds when the running rewrite began, 0 without one
	rewriteFailed      bool
	baseBytes          int64 // size of all files after the last rewrite
	delayed            int64 // slow syncs
}

// newAOF returns the AOF of a server. It opens no file yet.
func newAOF(c *common) *AOF {
	a := &AOF{common: c, retry: aofRetry, lagMax: process.BufferLimit(aofLagMax, aofLagShare)}
	a.requests, a.quit, a.ended = make(chan func(), maintainerQueue), make(chan struct{}), make(chan struct{})
	a.idle.over = make(chan struct{}, 1)
	a.counters.lastRewriteSec, a.tailDB = -1, -1
	a.claim.common = c
	a.manifest = &aof.Manifest{}
	a.resetReplID("", 0)
	return a
}

// maintainerQueue is how many requests may wait for the maintainer.
const maintainerQueue = 64

// hookAOF connects the settings of the AOF.
func (a *AOF) hookAOF() {
	a.cfg.OnChange(func() error {
		policy := map[string]int32{"no": fsyncNo, "everysec": fsyncEverySec, "always": fsyncAlways}[a.cfg.Enum("appendfsync")]
		a.policy.Store(policy)
		a.nudgeWriter()
		return nil
	})
	a.cfg.OnChange(a.applyPositioned)
	a.cfg.OnChange(func() error { a.timestamps.Store(a.cfg.Bool("aof-timestamp-enabled")); return nil })
	a.cfg.OnChange(func() error { a.noSyncOnRewrite.Store(a.cfg.Bool("no-appendfsync-on-rewrite")); return nil })
	a.cfg.OnChange(func() error { a.idle.wake(); return nil }, "auto-aof-rewrite-percentage", "auto-aof-rewrite-min-size")
	a.cfg.OnChange(a.applyDir, "dir")
	a.cfg.OnChange(a.applyEnabled)
	a.cfg.OnChange(a.applyCollecting)
}

// applyEnabled is a hook of the configuration: it turns the AOF on or off. Before the data are
// loaded it only stores the setting.
func (a *AOF) applyEnabled() error {
	on := a.cfg.Bool("appendonly")
	if a.wanted.Swap(on) == on || !a.loaded.Load() {
		return nil
	}
	if on {
		dir := path.Join(a.dataDir(), a.cfg.String("appenddirname"))
		if err := a.dumps.FS.Mkdir(dir); err != nil {
			a.wanted.Store(false)
			a.log.Warningf("Can't open or create append-only dir %s: %s", a.cfg.String("appenddirname"), logx.Reason(err))
			return errNoAOF
		}
		if a.claim.take(a.configured()) != nil {
			a.wanted.Store(false)
			return errNoAOF
		}
	}
	if err := a.postEnabled(on); err != nil {
		a.wanted.Store(!on) // so that the hook, which is called again with the old setting, does nothing
		return err
	}
	return nil
}

// applyCollecting is a hook of the configuration: when aof-disable-auto-gc is turned off, it
// removes the old files at once, also if the AOF is off.
func (a *AOF) applyCollecting() error {
	if a.cfg.Bool("aof-disable-auto-gc") || !a.loaded.Load() {
		return nil
	}
	return a.post(func() {
		if aofState(a.state.Load()) == aofOff && a.rewriting == nil && a.locate() != nil {
			return // locate has logged its error
		}
		a.sweep()
	})
}

// errNoAOF is the error that CONFIG SET reports.
var errNoAOF = errors.New("Unable to turn on AOF. Check server logs.")

// postEnabled asks the maintainer to turn the AOF on or off.
func (a *AOF) postEnabled(on bool) error {
	if !on {
		return a.post(a.disable)
	}
	a.work.Add(enablingOne)
	err := a.post(a.enable)
	if err != nil {
		a.work.Add(-enablingOne)
	}
	return err
}

// post gives the maintainer a request and does not wait.
func (a *AOF) post(fn func()) error {
	select {
	case a.requests <- fn:
		return nil
	default:
		return errors.New("too many AOF writes are pending")
	}
}

// ask has the maintainer call fn, and waits until fn has returned. It reports false if the server
// stops. Event loops must not call it, but only a command's Task.
func (a *AOF) ask(fn func()) bool {
	done := make(chan struct{})
	select {
	case a.requests <- func() { fn(); close(done) }:
	case <-a.quit:
		return false
	}
	select {
	case <-done:
		return true
	case <-a.ended:
		return false
	}
}

// keep is the goroutine of the maintainer.
func (a *AOF) keep() {
	defer close(a.ended)
	t := time.NewTimer(maintainerTick)
	defer t.Stop()
	for {
		select {
		case fn := <-a.requests:
			fn()
		case <-a.idle.over:
			t.Reset(maintainerTick)
			continue
		case <-t.C:
			a.tick()
		case <-a.quit:
			return
		}
		t.Reset(a.pause())
	}
}

// tick does what has become necessary: it watches the disk and begins rewrites.
func (a *AOF) tick() {
	a.watchDisk()
	a.followDir()
	if a.incomplete.Load() && aofState(a.state.Load()) == aofOn {
		a.log.Warningf("AOF is incomplete after a write error or a disk stall: rewriting it.")
		a.work.Add(enablingOne)
		a.outdated.Store(true)
		a.turnOff()
		a.enable()
		return
	}
	if aofState(a.state.Load()) == aofOff && !a.work.has(rewriteScheduled) || a.rewriting != nil || a.saving() {
		return
	}
	if a.work.has(rewriteScheduled) {
		if !a.backingOff() {
			_ = a.startRewrite() // startRewrite has logged its error
		}
		return
	}
	if aofState(a.state.Load()) == aofOn && a.needsRewrite() {
		a.log.Noticef("Starting automatic rewriting of AOF on %d%% growth", a.growth())
		_ = a.startRewrite() // startRewrite has logged its error
	}
}

// watchDisk counts slow syncs, and refuses writes while too many bytes wait for the disk. A replica cannot refuse its
// master's changes: it goes on without them in the AOF, and writes the AOF anew when there is disk space.
func (a *AOF) watchDisk() {
	w := a.writer.Load()
	if w == nil {
		return
	}
	if !w.syncer.busy.Load() {
		a.slowSyncs = 0
	} else if n := (a.clock.MonoNs() - w.syncer.since.Load()) / int64(aofSlowSync); n > a.slowSyncs {
		a.slowSyncs = n
		a.log.Noticef("Asynchronous AOF fsync is taking too long (disk is busy?). Writing the AOF buffer without waiting for fsync to complete, this may slow down Redis.")
		a.mu.Lock()
		a.counters.delayed++
		a.mu.Unlock()
	}
	lag := w.lag()
	a.mu.Lock()
	if was := a.lagging; was && lag < a.lagMax/2 {
		a.lagging = false
	} else if lag > a.lagMax {
		a.lagging = true
	}
	a.deny()
	failsLong := a.writeErrText != "" && a.clock.MonoNs()-a.failingSince >= failAfter*int64(a.retry)
	a.mu.Unlock()
	if failsLong {
		a.replies.DropReplies()
	}
}

// limitHold sets how many bytes may wait for the disk, which depends on the role of the server.
func (a *AOF) limitHold() {
	if a.eng.IsReplica() {
		a.holdMax.Store(a.lagMax)
	} else {
		a.holdMax.Store(0)
	}
}

// deny refuses writes while something is wrong with the disk, and allows them again afterwards. The
// caller holds mu.
//
// COMPAT: aof-lag: the last reason exists only in kvorum: Redis blocks all clients instead.
func (a *AOF) deny() {
	text := a.writeErrText
	if text == "" {
		text = a.syncErrText
	}
	a.failing.Store(text != "")
	if text == "" && a.lagging {
		text = "the disk is too slow"
	}
	if text != "" {
		text = "-MISCONF Errors writing to the AOF file: " + text
	}
	a.denyWrites(denyAOF, text)
	a.eng.CountScriptsAsReads(text != "" && a.fsyncPolicy() != fsyncAlways) // as in Redis, which exits with always
}

// setError records an error of writing.
func (a *AOF) setError(err error) {
	a.mu.Lock()
	if a.writeErrText == "" {
		a.failingSince = a.clock.MonoNs()
	}
	a.writeErrText = logx.Reason(err)
	a.deny()
	a.mu.Unlock()
	a.idle.wake()
}

// recovered records that writing works.
func (a *AOF) recovered() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.writeErrText == "" {
		return
	}
	a.writeErrText = ""
	a.log.Noticef("AOF write error looks solved, Redis can write again.")
	a.deny()
}

// setSyncError records how the last sync of the syncer ended.
func (a *AOF) setSyncError(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	was := a.syncErrText
	a.syncErrText = ""
	if err != nil {
		a.syncErrText = logx.Reason(err)
	}
	if a.syncErrText != was {
		a.deny()
	}
}

// noFsyncNow reports whether syncs are left out (no-appendfsync-on-rewrite) because a rewrite or a
// save keeps the disk busy.
func (a *AOF) noFsyncNow() bool {
	return a.noSyncOnRewrite.Load() && !a.onlyCopy.Load() && (a.work.has(rewriteBusy) || a.saving())
}

// noteWrite records the duration of a write for the latency monitor. syncing says that the syncer
// was busy meanwhile.
func (a *AOF) noteWrite(took time.Duration, syncing bool) {
	if least := a.eng.Settings().LatencyMs; least <= 0 || took.Milliseconds() < least {
		return // most writes end here: each one calls noteWrite
	}
	event := "aof-write-alone"
	if syncing {
		event = "aof-write-pending-fsync"
	} else if a.work.has(rewriteBusy) || a.saving() {
		event = "aof-write-active-child"
	}
	a.noteLatency(event, took)
	a.noteLatency("aof-write", took)
}

func (a *AOF) noteLatency(event string, took time.Duration) {
	if least := a.eng.Settings().LatencyMs; least > 0 && took.Milliseconds() >= least {
		a.latency(event, took.Milliseconds())
	}
}

// open opens the newest file of the loaded AOF for writing and starts the writer. It is called
// before the event loops run. past is what the history file says about the newest file, nil if
// nothing. outdated says that the files were not loaded, and a new AOF replaces them.
func (a *AOF) open(past *aof.FileHistory, outdated bool) error {
	if a.manifest.Empty() || outdated {
		if err := a.firstBase(); err != nil {
			return err
		}
	}
	if marker := a.dir.Path(datadir.OffMarker); vfs.Exists(a.dir.FS, marker) {
		_ = a.dir.FS.Remove(marker) // it counts only without a record
	}
	known := len(a.manifest.Incr) > 0 // then the manifest needs no change, which could fail on a full disk
	if !known {
		a.manifest.AddIncr(a.dir.Filename)
	}
	name := a.manifest.Incr[len(a.manifest.Incr)-1].Name
	file, size, err := a.dir.Append(name, false)
	if err == nil && !known {
		err = a.dir.Save(a.manifest)
	}
	if err != nil {
		return a.logged(err)
	}
	all, _, err := a.dir.Size(a.manifest)
	if err != nil {
		return a.logged(err)
	}
	if a.counters.baseBytes == 0 {
		a.counters.baseBytes = all
	}
	if known {
		a.log.Noticef("Opening AOF incr file %s on server start", name)
	} else {
		a.log.Noticef("Creating AOF incr file %s on server start", name)
	}
	a.sweep()
	a.eng.Exclusive(func() {
		a.Record(ForAOF, true)
		err = a.startWriter(a.eng.Feed.Cut(), file, a.dir.Identify(a.manifest, name), size, past)
		if err == nil {
			a.sizes.begin(all-size, a.writer.Load().fileSize)
		}
	})
	a.state.Store(int32(aofOn))
	return err
}

// logged writes an error of the AOF's files to the server's log, in Redis's words, and returns it.
func (a *AOF) logged(err error) error {
	var me *aof.ManifestError
	var op *aof.OpError
	switch {
	case errors.As(err, &me):
		for _, line := range me.Report() {
			a.log.Warningf("%s", line)
		}
	case errors.As(err, &op):
		a.log.Warningf("%s %s: %s", op.Op, op.File, logx.Reason(op.Err))
	default:
		a.log.Warningf("%s", err)
	}
	return err
}

// startWriter starts a writer at an offset of the stream. No command runs meanwhile.
func (a *AOF) startWriter(offset int64, file vfs.File, ident aof.Identity, size int64, past *aof.FileHistory) error {
	w, err := newAOFWriter(a, offset, file, ident, size)
	if err != nil {
		return err
	}
	switch db := a.repl.StreamDB(); {
	case size == 0:
		w.openWith(db, a.dir.SizeBefore(a.manifest, ident.File))
	case a.eng.IsReplica() && a.tailDB >= 0 && a.tailDB != db:
		w.reopenWith(db) // a crash has cut the file before the SELECT of its opening, or amid the replica's own changes
	}
	w.history.resume(w, past, offset, size)
	w.positions.last, w.positions.needed = aof.Position{Kind: a.tail}, a.tail != aof.PositionEnd
	a.tail, a.tailDB = aof.PositionEnd, -1
	a.writer.Store(w)
	a.replies.HoldReplies(a.replyHeld)
	go a.guard(w.run)
	return nil
}

// stopWriter waits until everything is on disk and ends the writer, which must exist. Not to be called with exclusive
// access to the data.
func (a *AOF) stopWriter() {
	w := a.writer.Load()
	w.end()
	a.writer.Store(nil)
	a.repl.AcksChanged()
	a.replies.HoldReplies(nil)
	a.mu.Lock()
	a.writeErrText, a.syncErrText, a.lagging = "", "", false
	a.deny()
	a.mu.Unlock()
	a.recordEnd(w)
}

// enable turns the AOF on. Only the maintainer calls it.
func (a *AOF) enable() {
	defer a.work.Add(-enablingOne)
	a.state.Store(int32(aofWaiting))
	switch {
	case a.locate() != nil, a.claim.take(a.dir) != nil:
		a.state.Store(int32(aofOff))
	case a.saving():
		a.work.Or(rewriteScheduled)
		a.log.Noticef("AOF was enabled but there is already another background operation. An AOF background was scheduled to start when possible.")
	case a.startRewrite() != nil:
		a.work.Or(rewriteScheduled) // until a rewrite begins or the AOF is turned off
		a.log.Warningf("Redis needs to enable the AOF but can't trigger a background AOF rewrite operation. Check the above logs for more info about the error.")
	}
}

// disable turns the AOF off and unlocks it for other servers. Only the maintainer calls it.
func (a *AOF) disable() {
	a.repl.AcksChanged() // an intact master must stop committing before its AOF ends
	a.turnOff()
	a.outdated.Store(false)
	a.releaseUnlessUsed()
}

// turnOff ends the AOF. Only the maintainer calls it.
func (a *AOF) turnOff() {
	a.cancelRewrite()
	a.work.And(^rewriteScheduled)
	if w := a.writer.Load(); w != nil {
		a.changeAOF(func(f *datadir.File) { f.Live, f.Unconfigured = false, f.Unconfigured && a.wanted.Load() })
		w.flush()
		a.eng.Exclusive(func() {
			a.Record(ForAOF, false)
			a.recorder.nextGeneration()
		})
		a.stopWriter()
	}
	if aofState(a.state.Load()) == aofWaiting {
		_ = a.dir.FS.Remove(a.dir.Path(a.dir.TempIncr())) // the file may not exist
	}
	a.state.Store(int32(aofOff))
}

// restart ends the AOF, calls fn, which replaces all data and the replication ID of the stream, and begins
// a new AOF with the new data if the configuration wants one. Not to be called by an event loop.
func (a *AOF) restart(fn func()) {
	a.ask(func() {
		a.outdated.Store(a.wanted.Load())
		if aofState(a.state.Load()) != aofOff {
			a.turnOff()
		}
	})
	a.resetReplID("", 0)
	fn()
	a.recorder.nextGeneration()
	a.work.Add(enablingOne)
	a.ask(func() {
		if !a.wanted.Load() {
			a.work.Add(-enablingOne)
			a.releaseUnlessUsed()
			return
		}
		a.turnOff() // CONFIG SET may have turned the AOF off and on again meanwhile
		a.enable()
	})
}

// synced returns the offset up to which the stream is on disk, -1 if there is no AOF. The stream is of no use to a start
// before the first base file is there.
func (a *AOF) synced() int64 {
	if w := a.writer.Load(); w != nil && aofState(a.state.Load()) == aofOn {
		return w.syncedTo.Load()
	}
	return -1
}

// EndAOF writes the rest of the AOF when the server stops. It is called twice: first while the
// event loops still run, so that waiting replies are sent, and with last set when they have ended.
func (a *AOF) EndAOF(last bool) {
	if w := a.writer.Load(); w != nil && !last {
		w.flush()
		return
	}
	if !last {
		return
	}
	close(a.quit)
	if a.loaded.Load() {
		<-a.ended
	}
	defer a.claim.release()
	a.cancelRewrite()
	if a.writer.Load() == nil {
		return
	}
	a.log.Noticef("Calling fsync() on the AOF file.")
	a.stopWriter()
}

// logAofDir writes a debug line if the AOF has no directory yet.
func (a *AOF) logAofDir() {
	if !a.log.Enabled(logx.LevelDebug) {
		return
	}
	name := a.cfg.String("appenddirname")
	if _, err := os.Stat(filepath.Join(a.dataDir(), name)); os.IsNotExist(err) {
		a.log.Debugf("The AOF directory %s doesn't exist", name)
	}
}

// sweep removes the files that the AOF no longer needs after a rewrite.
func (a *AOF) sweep() {
	if a.settingBool("aof-disable-auto-gc") {
		return
	}
	err := a.dir.Sweep(a.manifest, func(name string) {
		a.log.Noticef("Removing the history file %s in the background", name)
	})
	if err != nil {
		_ = a.logged(err) // unneeded files do no harm
	}
}

// settingBool returns a yes/no setting. Any goroutine.
func (c *common) settingBool(name string) bool {
	c.cfgMu.RLock()
	defer c.cfgMu.RUnlock()
	return c.cfg.Bool(name)
}

// settingInt returns a setting that is a number. Any goroutine.
func (c *common) settingInt(name string) int64 {
	c.cfgMu.RLock()
	defer c.cfgMu.RUnlock()
	return c.cfg.Int(name)
}

// settingMemory returns a setting that is a size in bytes. Any goroutine.
func (c *common) settingMemory(name string) int64 {
	c.cfgMu.RLock()
	defer c.cfgMu.RUnlock()
	return int64(c.cfg.Memory(name))
}

// tempBase returns the name of the temporary file in which a base is written. It is always the
// same, so that a crash leaves at most one such file behind.
//
// COMPAT: aof-temp-name: in Redis the name contains the process ID.
func (a *AOF) tempBase() string { return tempBaseOf(&a.dir) }

func tempBaseOf(dir *aof.Dir) string { return "temp-rewriteaof-" + dir.Filename }

// configured returns where the AOF is according to the configuration. The caller holds the lock of
// the configuration.
func (a *AOF) configured() aof.Dir {
	return aof.Dir{FS: a.dumps.FS, Root: a.dataDir(), Name: a.cfg.String("appenddirname"), Filename: a.cfg.String("appendfilename")}
}

// locate sets the place of the files from the configuration and reads the manifest there. It logs
// its error. Files that are being written keep their place until followDir moves them.
func (a *AOF) locate() error {
	if a.writer.Load() != nil {
		return a.locateAt(a.dir)
	}
	a.cfgMu.RLock()
	dir := a.configured()
	a.cfgMu.RUnlock()
	return a.locateAt(dir)
}

func (a *AOF) locateAt(dir aof.Dir) error {
	was := a.dir
	a.dir = dir
	m, err := a.dir.Load()
	if err != nil {
		return a.logged(err)
	}
	if a.dir.Path("") == was.Path("") {
		m.NumberAfter(a.manifest)
	}
	a.manifest = m
	return nil
}
