package persist

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"runtime"
	"slices"
	"sync"
	"time"

	"kvorum/base/logx"
	"kvorum/base/num"
	"kvorum/base/vfs"
	"kvorum/command"
	"kvorum/data/aof"
	"kvorum/data/keyspace"
	"kvorum/data/rdb"
	"kvorum/engine"
	"kvorum/persist/rdbfile"
	"kvorum/process"
	"kvorum/resp"
	"kvorum/tracking"
)

// How the AOF is loaded: its files one after the other, each with all processors.
//
//	file ─► Reader ─► dispatcher ─┬─► worker 0   keys whose shard is 0 mod n
//	                              ├─► worker 1   keys whose shard is 1 mod n
//	                              └─► ...
//
// Commands with the same key go to the same worker, in their order. A command that concerns keys of
// several workers, or all data, waits until all workers have finished, and runs exclusively.
//
// Workers never see MULTI, EXEC or another command that changes the state of a connection: the
// worker that got it would treat later commands in another way than the others do. The dispatcher
// collects a transaction up to its EXEC and then hands out its commands one by one. That is enough
// because no client can observe the data meanwhile.
//
// If redis-server crashed in the middle of a transaction, its next start cuts the AOF behind the
// last whole command and continues to write behind the open MULTI. When such an AOF is loaded,
// everything up to the next EXEC is one transaction, in which a second MULTI has no effect:
//
//	MULTI | SET a 1 | (crash) SET b 1 | MULTI | SET c 1 | EXEC     a, b and c are loaded
//	MULTI | SET a 1 | (crash) SET b 1 | end of file                neither a nor b is loaded
//
// So this server never writes behind an open MULTI: it cuts the file before the MULTI.
//
// COMPAT: aof-cut-transaction: Redis leaves the open MULTI in the file.

var (
	errAOFLoad  = errors.New("the AOF could not be loaded")
	multiWord   = []byte("multi")
	execWord    = []byte("exec")
	selectWord  = []byte("select")
	discardWord = []byte("discard")
	resetWord   = []byte("reset")
)

// acquire locks the located AOF, and upgrades one of Redis before 7.0. It logs its error.
func (a *AOF) acquire() error {
	if err := a.dir.Make(); err != nil {
		return a.logged(err)
	}
	if err := a.claim.take(a.dir); err != nil {
		return err
	}
	done, err := a.dir.Upgrade(a.manifest)
	if err != nil {
		return a.logged(err)
	}
	if done {
		a.log.Noticef("Successfully migrated an old-style AOF file (%s) into the AOF directory (%s).", a.dir.Filename, a.dir.Name)
	}
	return nil
}

// loadAOF loads all files of the located AOF into the empty databases. It logs its error.
func (s *Store) loadAOF(p *replay) error {
	a, m := s.AOF, s.AOF.manifest
	s.skippedWrites.Store(0)
	if err := a.acquire(); err != nil || m.Empty() {
		return err
	}
	start := time.Now()
	all, base, err := a.dir.Size(m)
	if err != nil {
		var op *aof.OpError
		if errors.As(err, &op) {
			s.log.Warningf("Unable to obtain the AOF file %s length. stat: %s", op.File, logx.Reason(op.Err))
		}
		return errAOFLoad
	}
	p.progress = &rdbfile.Progress{StartMs: s.clock.NowMs(), Total: all}
	s.dumps.Loading.Store(p.progress)
	defer s.dumps.Loading.Store(nil)
	files := m.Files()
	last := a.lastWritten(files)
	if !p.exclusive {
		p.trace = s.newReplTrace(m)
		if p.trace == nil {
			s.recorder.disown()
		}
	}
	for i, f := range files {
		began := time.Now()
		if err := s.loadOne(p, f.Name, f.Name == a.dir.Filename, i >= last); err != nil {
			return err
		}
		kind := "incr"
		if f.Type == aof.Base {
			kind = "base"
		}
		s.log.Noticef("DB loaded from %s file %s: %.3f seconds", kind, f.Name, time.Since(began).Seconds())
		p.before = p.progress.Done.Load()
	}
	if err := s.dumps.FitLoaded(p.exclusive); err != nil {
		return err
	}
	a.counters.baseBytes = base
	if skipped := s.skippedWrites.Load(); skipped > 0 {
		s.log.Warningf("%d commands of the AOF have failed and were skipped: their writes are missing from the dataset (aof_load_skipped_writes in INFO)", skipped)
	}
	if all > 0 {
		s.log.Noticef("DB loaded from append only file: %.3f seconds", time.Since(start).Seconds())
	}
	return nil
}

// lastWritten returns the index of the last file that is not empty. Later files were made for a
// rewrite, and the server ended before it wrote to them.
//
// COMPAT: aof-truncated-last: Redis refuses to start if the last file is empty and the one before
// it is cut off.
func (a *AOF) lastWritten(files []aof.File) int {
	last := len(files) - 1
	for ; last > 0; last-- {
		if info, err := a.dir.FS.Stat(a.dir.Path(files[last].Name)); err != nil || info.Size > 0 {
			break
		}
	}
	return last
}

// loadOne loads one file; last says that no later file has data. It logs its error.
func (s *Store) loadOne(p *replay, name string, oldStyle, last bool) error {
	f, err := s.AOF.dir.FS.Open(s.AOF.dir.Path(name))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		s.log.Warningf("The append log file %s doesn't exist: %s", name, logx.Reason(err))
		return errAOFLoad
	case err != nil:
		s.log.Warningf("Fatal error: can't open the append log file %s for reading: %s", name, logx.Reason(err))
		return errAOFLoad
	}
	defer func() { _ = f.Close() }() // a file that was only read has nothing to lose
	at, err := s.loadPreamble(p, f, name, oldStyle)
	if err != nil {
		return err
	}
	r := aof.NewReader(io.NewSectionReader(f, at, 1<<62), at)
	p.beginFile(name, r)
	err = p.file(r)
	if err == nil && p.openSince >= 0 {
		s.log.Warningf("Revert incomplete MULTI/EXEC transaction in AOF file %s", name)
		p.revert(r.Offset())
		return s.cutAOF(name, p.openSince, last)
	}
	var unknown *unknownCommandError
	var missing rdbfile.MissingDBError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, rdbfile.ErrStopped):
		return err
	case errors.As(err, &unknown):
		s.log.Warningf("Unknown command '%s' reading the append only file %s", unknown.name, name)
		if s.table.Unrenamed().Lookup([]byte(unknown.name)) != nil {
			s.log.Warningf("rename-command hides %s, but the server logs some writes as other commands than clients have sent. "+
				"Start without that line, and forbid the command with an ACL rule instead.", unknown.name)
		}
	case errors.As(err, &missing):
		directive := rdbfile.DatabasesDirective(s.ks)
		s.log.Warningf("The AOF file %s has commands of database %d, and '%s' is %d: they would be applied to another database. Start with "+
			"'%s %d' or more. To use fewer databases, first rewrite the AOF (BGREWRITEAOF) while the others are empty.",
			name, missing.Number, directive, s.ks.DBCount(), directive, missing.Number+1)
	case errors.Is(err, aof.ErrTruncated):
		offset := r.Offset()
		if p.openSince >= 0 {
			offset = p.openSince
			p.revert(r.Offset())
		}
		return s.cutAOF(name, offset, last)
	case errors.Is(err, aof.ErrFormat):
		if last && s.cutCorruptTail(p, name, r.Offset()) {
			return nil
		}
		s.log.Warningf("Bad file format reading the append only file %s at offset %d: make a backup of your AOF file, then use %s --fix <filename.manifest>", name, r.Offset(), process.ToolCommand("check-aof"))
	default:
		s.log.Warningf("Unrecoverable error reading the append only file %s: %s", name, logx.Reason(err))
	}
	return errAOFLoad
}

// loadPreamble loads the RDB data at the beginning of a file, if there are any, and returns where
// the commands begin.
func (s *Store) loadPreamble(p *replay, f vfs.File, name string, oldStyle bool) (end int64, err error) {
	head := make([]byte, rdb.HeadSize)
	if _, err := f.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		s.log.Warningf("Unrecoverable error reading the append only file %s: %s", name, logx.Reason(err))
		return 0, errAOFLoad
	}
	if !rdb.IsFile(head) {
		return 0, nil
	}
	if oldStyle {
		s.log.Noticef("Reading RDB preamble from AOF file...")
	} else {
		s.log.Noticef("Reading RDB base file on AOF loading...")
	}
	end, damaged, err := s.dumps.LoadBase(f, s.AOF.dir.Path(name), p.exclusive, oldStyle, p.progress)
	if errors.Is(err, rdbfile.ErrStopped) {
		return 0, err
	}
	if err != nil {
		if oldStyle {
			s.log.Warningf("Error reading the RDB preamble of the AOF file %s, AOF loading aborted: %s", name, err)
		} else {
			s.log.Warningf("Error reading the RDB base file %s, AOF loading aborted: %s", name, err)
		}
		return 0, errAOFLoad
	}
	if damaged {
		p.trace = nil // the data are incomplete, so they are not a state of any replication history
		s.log.Warningf("Replaying the AOF on an incomplete dataset. BGREWRITEAOF writes an undamaged base file.")
	}
	if oldStyle {
		s.log.Noticef("Reading the remaining AOF tail...")
	}
	return end, nil
}

// cutAOF handles a file with an incomplete end: it cuts the file at offset if aof-load-truncated
// allows it. Any file but the last one is left as it is, or the next start would not notice the gap.
func (s *Store) cutAOF(name string, offset int64, last bool) error {
	if s.settingBool("aof-load-truncated") {
		if !last {
			s.log.Warningf("Fatal error: the truncated file is not the last file: %s", name)
			return errAOFLoad
		}
		s.log.Warningf("!!! Warning: short read while loading the AOF file %s!!!", name)
		s.log.Warningf("!!! Truncating the AOF %s at offset %d !!!", name, offset)
		err := s.truncate(s.AOF.dir.Path(name), offset)
		if err == nil {
			s.log.Warningf("AOF %s loaded anyway because aof-load-truncated is enabled", name)
			return nil
		}
		s.log.Warningf("Error truncating the AOF file %s: %s", name, logx.Reason(err))
	}
	s.log.Warningf("Unexpected end of file reading the append only file %s. You can: "+
		"1) Make a backup of your AOF file, then use %s --fix <filename.manifest>. "+
		"2) Alternatively you can set the 'aof-load-truncated' configuration option to yes and restart the server.", name, process.ToolCommand("check-aof"))
	return errAOFLoad
}

// cutCorruptTail cuts a file whose bytes from offset on are no commands, if aof-load-corrupt-tail-max-size allows the loss, and
// reports whether it did. An open transaction is part of the tail.
func (s *Store) cutCorruptTail(p *replay, name string, offset int64) bool {
	path, from := s.AOF.dir.Path(name), offset
	if p.openSince >= 0 {
		from = p.openSince
	}
	info, err := s.AOF.dir.FS.Stat(path)
	if err != nil || info.Size-from > s.settingInt("aof-load-corrupt-tail-max-size") {
		return false
	}
	if err := s.truncate(path, from); err != nil {
		s.log.Warningf("Error truncating the AOF file %s: %s", name, logx.Reason(err))
		return false
	}
	if p.openSince >= 0 {
		p.revert(offset)
	}
	s.log.Warningf("!!! Warning: discarded a corrupt tail of %d bytes at offset %d of the AOF file %s, as aof-load-corrupt-tail-max-size allows !!!", info.Size-from, from, name)
	return true
}

func (s *Store) truncate(name string, size int64) error {
	f, err := s.dumps.FS.Edit(name)
	if err != nil {
		return err
	}
	err = f.Truncate(size)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// LoadAOF implements command.SaveHost.
func (s *Store) LoadAOF() bool {
	a := s.AOF
	p := s.newReplay(true)
	defer p.close()
	ok := false
	a.ask(func() {
		w := a.writer.Load()
		if w != nil {
			w.flush()
		}
		s.eng.Undisturbed(func() {
			fed := s.eng.Feed.Enabled()
			if fed {
				s.eng.Feed.Disable()
			}
			if w != nil {
				w.flush() // the stream since the last flush; the writer does not need the gate
			}
			for i := range s.ks.DBCount() {
				s.ks.DB(i).Flush()
			}
			s.dumps.Libraries.Replace(nil)
			s.ks.Unobserved(func() { ok = a.locate() == nil && s.loadAOF(p) == nil && !a.manifest.Empty() })
			if fed {
				s.eng.Feed.Enable()
			}
			s.eng.Tracking.Flushed(&tracking.Actor{})
		})
		a.releaseUnlessUsed()
	})
	if ok {
		s.log.Noticef("Append Only File loaded by DEBUG LOADAOF")
	}
	return ok
}

// unknownCommandError means that the AOF has a command that the server does not know.
type unknownCommandError struct{ name string }

func (e *unknownCommandError) Error() string { return "unknown command " + e.name }

// replay executes the commands of the AOF's files with several workers.
type replay struct {
	s         *Store
	workers   []*replayWorker
	busy      sync.WaitGroup // buffers on their way
	exclusive bool           // the caller has exclusive access to the data

	progress *rdbfile.Progress
	before   int64 // bytes of the files before the present one

	trace     *replTrace       // follows the replication ID and offset; nil: they are unknown
	tail      aof.PositionKind // newest annotation about the position in the present file
	annotated bool             // a file has had such an annotation
	name      string           // name of the present file, for messages

	db        int              // database that the file has selected
	openSince int64            // offset of the MULTI whose EXEC has not been read yet, -1 outside a transaction
	queue     []byte           // commands read behind this MULTI
	queued    aof.Reader       // reads queue at its EXEC
	refs      []command.KeyRef // scratch
}

// replayWorker executes its share of the commands on a goroutine of its own.
type replayWorker struct {
	worker *engine.Worker
	sess   *command.Session
	in     chan []byte // full buffers
	free   chan []byte // empty buffers
	fill   []byte      // buffer that the dispatcher is filling
	db     int         // database that will be selected after the commands in fill; only the dispatcher uses it
	failed uint64      // commands that returned an error
}

const (
	replayBufferBytes = 64 << 10 // size in bytes at which a buffer is handed to its worker
	replayBuffers     = 4        // buffers of each worker
)

// newReplay starts the workers. exclusive says that the caller will have exclusive access to the
// data during the replay, but it must not have it yet.
func (s *Store) newReplay(exclusive bool) *replay {
	p := &replay{s: s, exclusive: exclusive, openSince: -1}
	for range min(runtime.GOMAXPROCS(0), keyspace.PartsMax) {
		l := &replayWorker{
			worker: s.eng.NewLoader(exclusive), sess: s.eng.NewInternal(),
			in: make(chan []byte, replayBuffers), free: make(chan []byte, replayBuffers),
		}
		for range replayBuffers {
			l.free <- nil
		}
		p.workers = append(p.workers, l)
		go s.guard(func() { p.run(l) })
	}
	return p
}

// close ends the workers. The caller must not have exclusive access to the data.
func (p *replay) close() {
	for _, l := range p.workers {
		close(l.in)
	}
	p.busy.Wait()
	for _, l := range p.workers {
		l.worker.Close()
	}
}

// run is the goroutine of a worker.
func (p *replay) run(l *replayWorker) {
	var out []byte
	for b := range l.in {
		for in := b; len(in) > 0; {
			var n int
			n, _, out = l.worker.Serve(l.sess, in, out[:0])
			if n == 0 {
				break // cannot happen: buffers contain whole commands
			}
			p.report(l, in[:n], out)
			in = in[n:]
			if l.sess.Task != nil {
				l.sess.Task, l.sess.Unfinished = nil, nil // nobody reads the reply of a task
			}
			l.sess.Flags &^= command.CloseAfterReply
		}
		l.free <- b[:0]
		p.busy.Done()
	}
}

// report logs and counts the commands that have failed among those in served, whose replies are out. The data then lack their
// writes.
func (p *replay) report(l *replayWorker, served, out []byte) {
	failed := l.worker.Failures()
	if failed == l.failed {
		return
	}
	l.failed = failed
	var commands aof.Reader
	var replies resp.ReplyCutter
	commands.Reset(served)
	for len(out) > 0 {
		args, _, err := commands.Next()
		size, ended, replyErr := replies.Next(out)
		if err != nil || replyErr != nil || !ended {
			return // the last command has left its reply to a Task
		}
		if out[0] == '-' {
			p.s.skippedWrites.Add(1)
			p.s.log.Warningf("== CRITICAL == This server is sending an error to its AOF-loading-client: '%s' after processing the command '%s'",
				bytes.TrimSpace(out[:size]), args[0])
		}
		out = out[size:]
	}
}

// failed reports whether any command returned an error, so that the data are not what they were. It
// is called after close.
func (p *replay) failed() bool {
	return slices.ContainsFunc(p.workers, func(l *replayWorker) bool { return l.failed > 0 })
}

// beginFile is called before the commands of a file are read from r.
func (p *replay) beginFile(name string, r *aof.Reader) {
	p.name, p.tail = name, aof.PositionEnd
	if p.trace != nil {
		p.trace.beginFile(name)
	}
	r.OnPosition = func(pos aof.Position, at int64) {
		p.tail, p.annotated = pos.Kind, true
		if p.trace != nil {
			p.trace.annotation(pos, at, p.db)
		}
	}
}

// file executes the commands of one file. If it returns no error but openSince is not negative, the
// file ends in the middle of a transaction.
func (p *replay) file(r *aof.Reader) error {
	p.openSince, p.db = -1, 0
	for _, l := range p.workers {
		l.fill = aof.AppendSelect(l.fill, 0)
		l.db = 0
	}
	defer p.wait()
	for {
		from := r.Offset()
		p.progress.Done.Store(p.before + from)
		select {
		case <-p.s.stop:
			return rdbfile.ErrStopped
		default:
		}
		args, raw, err := r.Next()
		if err != nil {
			if p.trace != nil && p.openSince < 0 {
				p.trace.pass(r.Offset(), p.db)
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		spec := p.s.logged(args)
		if spec == nil {
			return &unknownCommandError{string(args[0])}
		}
		if spec.HighestDB != nil {
			if db := int(spec.HighestDB(args)); db >= p.s.ks.DBCount() {
				return rdbfile.MissingDBError{Number: db}
			}
		}
		if p.trace != nil {
			p.trace.command(raw, r.Offset(), p.openSince >= 0, p.db)
		}
		switch {
		case p.openSince >= 0:
			p.inTransaction(args, raw, r.Offset())
		case bytes.EqualFold(args[0], multiWord):
			p.openSince = from
			if p.trace != nil {
				p.trace.hold(raw)
			}
		default:
			p.dispatch(spec, args, raw)
		}
		if p.trace != nil {
			p.trace.executed(p.db)
		}
	}
}

// logged returns the table row of a command in an AOF, nil if the command is unknown.
func (s *Store) logged(args [][]byte) *command.Spec {
	if spec := s.table.Lookup(args[0]); spec != nil {
		return spec
	}
	return s.table.FromServers(args)
}

// revert drops the commands of a transaction that has no EXEC. end is the end of the file's last
// whole command.
func (p *replay) revert(end int64) {
	p.s.log.Warningf("The AOF file %s has no EXEC for the MULTI at offset %d: the %d bytes of commands from there on are not loaded", p.name, p.openSince, end-p.openSince)
	p.queue = p.queue[:0]
	if p.trace != nil {
		p.trace.revert()
	}
}

// inTransaction handles a command behind MULTI. end is the end of the command in the file.
//
// COMPAT: aof-discard: a DISCARD ends the transaction. No server writes one; Redis crashes when it
// loads one.
func (p *replay) inTransaction(args [][]byte, raw []byte, end int64) {
	switch {
	case bytes.EqualFold(args[0], discardWord):
		p.openSince, p.queue = -1, p.queue[:0]
	case bytes.EqualFold(args[0], execWord):
		if opened := p.transaction(); opened > 0 {
			p.s.log.Warningf("The AOF file %s has a MULTI without EXEC at offset %d, as left by a crash of redis-server during a "+
				"transaction. Everything up to the next EXEC, at offset %d, is loaded as one transaction; %d more MULTI in it have no effect",
				p.name, p.openSince, end-int64(len(raw)), opened)
		}
		p.openSince, p.queue = -1, p.queue[:0]
	default:
		p.queue = append(p.queue, raw...)
	}
}

// transaction executes the commands behind a MULTI, and returns how many more MULTI were among
// them.
func (p *replay) transaction() (opened int) {
	p.queued.Reset(p.queue)
	for {
		args, raw, err := p.queued.Next()
		switch {
		case err != nil:
			return opened // the end of queue, which contains only whole commands
		case bytes.EqualFold(args[0], multiWord):
			opened++
		default:
			p.dispatch(p.s.logged(args), args, raw)
		}
	}
}

// dispatch hands a command to its worker.
func (p *replay) dispatch(spec *command.Spec, args [][]byte, raw []byte) {
	if spec.Flags&command.Write == 0 && p.ofConnection(spec, args) {
		return
	}
	if len(spec.Subs) > 0 && len(args) > 1 {
		if sub := spec.Sub(args[1]); sub != nil {
			spec = sub
		}
	}
	l := p.owner(spec, args)
	if l == nil {
		p.wait()
		p.add(p.workers[0], raw)
		p.wait()
		return
	}
	p.add(l, raw)
}

// ofConnection handles a command that only changes or reads the state of a connection, and reports
// whether it was one. A wrong command, such as EXEC without MULTI, is left to a worker, which
// reports its error.
func (p *replay) ofConnection(spec *command.Spec, args [][]byte) bool {
	switch spec.Group {
	case "pubsub":
		return true
	case "transactions":
		return spec.Name == "watch" || spec.Name == "unwatch"
	case "connection":
		// Handled below: RESET and SELECT change the database.
	default:
		return false
	}
	switch {
	case bytes.EqualFold(args[0], resetWord):
		p.db = 0
	case bytes.EqualFold(args[0], selectWord):
		db, ok := num.ParseInt64(args[len(args)-1])
		if !ok || len(args) != 2 || db < 0 || db >= int64(p.s.ks.DBCount()) {
			return false
		}
		p.db = int(db)
	}
	return true
}

// owner returns the worker to which all keys of a command belong, nil if there is no such worker.
func (p *replay) owner(spec *command.Spec, args [][]byte) (owner *replayWorker) {
	if len(p.workers) == 1 {
		return p.workers[0]
	}
	if spec.Mode != command.LocksKeys || !spec.ArityOK(len(args)) {
		return nil
	}
	first, last, step, simple := spec.KeyRange(len(args))
	if !simple {
		p.refs, _ = spec.AppendKeys(args, p.refs[:0])
		for _, ref := range p.refs {
			if owner = p.agree(owner, args[ref.Arg]); owner == nil {
				return nil
			}
		}
		return owner
	}
	for i := first; first > 0 && i <= last && i < len(args); i += step {
		if owner = p.agree(owner, args[i]); owner == nil {
			return nil
		}
	}
	return owner
}

// agree returns the worker of a key, or nil if it is not the owner of the command's earlier keys.
func (p *replay) agree(owner *replayWorker, key []byte) *replayWorker {
	l := p.workers[keyspace.PartOf(p.s.ks.Hash(key), len(p.workers))]
	if owner != nil && owner != l {
		return nil
	}
	return l
}

// add adds a command to the buffer of a worker.
func (p *replay) add(l *replayWorker, raw []byte) {
	if l.db != p.db {
		l.fill = aof.AppendSelect(l.fill, p.db)
		l.db = p.db
	}
	l.fill = append(l.fill, raw...)
	if len(l.fill) >= replayBufferBytes {
		p.send(l)
	}
}

// send hands the filled buffer to its worker.
func (p *replay) send(l *replayWorker) {
	if len(l.fill) == 0 {
		return
	}
	p.busy.Add(1)
	l.in <- l.fill
	l.fill = <-l.free
}

// wait waits until all workers have executed everything so far.
func (p *replay) wait() {
	for _, l := range p.workers {
		p.send(l)
	}
	p.busy.Wait()
}
