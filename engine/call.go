package engine

import (
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/resp"
	"kvorum/script"
)

// The way of a command to its handler, and what follows it:
//
//	lockKeys or lockAll ─► call, once for each command ─► settle ─► unlockKeys or unlockAll ─► account
//
// A request on a loop, a request of a master's stream and one of an AOF go this way in runLocked
// or runExclusively, a transaction in transaction.run, with one call for each queued command. A client
// that waited (serveOne) is served under the locks of another command, which settles for both.
// A long command (offLoop.run) takes its locks slice by slice. For these two the session's loop
// counts the command, in Finish, once it has the reply.

// call runs the handler of one command. It is the only function that does, and takes every step
// that a command needs wherever the command comes from:
//
//   - it prepares the context: session, row, arguments, keys;
//   - it frees the temporary copies of compressed values, and ends the account of working memory;
//   - it counts the changes and feeds the effects, as one unit if there are several;
//   - it records what min-sync-replicas needs: which keys have changed, and whether the request may be repeated;
//   - it remembers which keys a client that caches has read;
//   - it tells the clients in MONITOR, unless they have heard of the command before.
//
// Before, the command has been admitted (admissionrules.go), and the caller holds the locks of the keys. Afterwards
// it calls settle under the same locks, and account when they are free. failed tells that the
// reply is an error. Keyspace events are told by the handler itself, through the context.
//
// A handler of the mode FindsKeys may have asked for more keys, and done nothing: see callFinding.
func (w *Worker) call(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key) (failed bool) {
	c := &w.ctx
	c.Begin(s, spec, args)
	c.Keys = keys
	errors, start := w.totals.Errors, len(w.out.B)
	// A unit gets its place in the feed when it ends: a handler that locks shards for itself
	// has given them back by then, so each of its effects stands alone.
	unit := w.recorder.on && spec.Mode != command.LocksItself
	if unit {
		w.recorder.Begin()
	}
	if w.unusual&monitored != 0 && spec.RunsScripts {
		w.scripting.feedMonitors(s, spec, args)
	}
	spec.Handler(c)
	if c.Unsettled {
		w.maintainer.Settle(spec, keys)
	}
	if (s.Task != nil || w.out.IsCut()) && w.long == nil {
		w.leaveReply(s, start)
	}
	if c.Dirty > 0 {
		w.feed()
	}
	changed := c.Dirty > 0 || c.EffectCount() > 0
	if changed && w.recorder.on {
		w.recorder.noteChange(spec, keys)
	}
	wrote := spec.Flags&command.Write != 0 && (changed || s.Task != nil) // a Task may still change data, here or at the target of MIGRATE
	if wrote || spec.Flags&command.Relays != 0 {
		s.Ran |= command.Acted
	}
	if w.recorder.on && w.mayBeRetry(spec) {
		w.recorder.noteNoOp()
	}
	if unit {
		w.recorder.End()
	}
	c.EndWorking()
	if spec.Mode == command.FindsKeys && c.Retry.NeedsKeys() {
		return false
	}
	if s.Flags&command.Tracking != 0 {
		w.tracker.remember(s, spec, keys)
	}
	if w.unusual&monitored != 0 && !c.Serving && !c.LeftLoop() {
		w.feedMonitors(s, spec, args)
	}
	return w.scripting.hasFailed(w.totals.Errors > errors)
}

// mayBeRetry reports whether the command that has just run may acknowledge an earlier write. A script may find with a read that its
// work is done.
func (w *Worker) mayBeRetry(spec *command.Spec) bool {
	if spec.RunsScripts {
		return spec.Flags&command.ReadOnly == 0 && !w.e.scriptsRead.Load()
	}
	return spec.Flags&command.Write != 0 && w.ctx.MayLackEffects()
}

// leaveReply leaves the reply that begins at byte start to the Task of the session, if the command has left the loop, or
// if the reply was cut into pieces.
func (w *Worker) leaveReply(s *command.Session, start int) {
	if w.ctx.HasLeft() {
		w.out.Rewind(start)
	} else if reply, cut := w.out.Split(start); cut {
		s.Task = func(to *resp.Writer) { to.Move(&reply) }
	}
}

// callFinding is call for a command that finds some of its keys in the data. It calls the handler
// again, with more locks, until the handler has all keys that it needs. Each time all locks are
// given back and taken again in ascending order, so that two commands never wait for each other.
// held are the keys whose shards are locked, before and afterwards; ok is false when the request
// has to wait for a long command, and nothing is locked.
func (w *Worker) callFinding(s *command.Session, spec *command.Spec, args [][]byte, keys, held []keyspace.Key) (failed bool, all []keyspace.Key, ok bool) {
	c := &w.ctx
	for ok = true; ok; {
		failed = w.call(s, spec, args, keys)
		needed := c.Retry.TakeNeeded()
		if needed == nil {
			break
		}
		w.unlockKeys()
		held, ok = w.lockKeys(s, spec.Flags&command.Write != 0, append(keys[:len(keys):len(keys)], needed...), 0)
	}
	c.Retry.ForgetNeeds()
	return failed, held, ok
}

// settle ends a command, or a transaction, while its locks are held: held are the keys whose
// shards are locked, and do not matter when all are. A request of a master's stream is passed on
// (args are nil for a transaction), the client learns what it has changed itself of what it
// caches, and clients that wait for keys that have changed are served.
func (w *Worker) settle(s *command.Session, args [][]byte, held []keyspace.Key) {
	if w.master.raw != nil && !w.master.inRun {
		w.master.passOn(s, args)
	}
	w.tracker.notifyOwn(s)
	w.waiters.serve(held)
}

// runLocked runs one command under the locks of its keys. ran is false when it has to wait for
// long commands.
func (w *Worker) runLocked(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key) (failed, ran bool) {
	sources := 0
	if spec.MayBlock { // its first key is one that it takes from
		sources = min(len(keys), 1)
	}
	held, ok := w.lockKeys(s, spec.Flags&command.Write != 0, keys, sources)
	if !ok {
		return false, false
	}
	if w.route.gone(s, spec, args, keys) {
		w.unlockKeys()
		return false, false
	}
	if spec.Mode != command.FindsKeys {
		failed = w.call(s, spec, args, keys)
	} else if failed, held, ok = w.callFinding(s, spec, args, keys, held); !ok {
		return false, false
	}
	if spec.MayBlock {
		w.waiters.wait(s)
	}
	if spec.MayBlock || spec.Flags&command.Write != 0 || w.unusual != 0 || w.master.raw != nil {
		w.settle(s, args, held)
	}
	w.unlockKeys()
	return failed, true
}

// runExclusively runs one command while no other goroutine executes any. ran is false when it has to
// wait for long commands.
func (w *Worker) runExclusively(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key) (failed, ran bool) {
	admittedIn := w.unusual
	if !w.lockAll(s, spec, keys) {
		if w.unusual&slowScript != 0 && spec.Flags&command.AllowBusy != 0 {
			return w.runLocked(s, spec, args, keys) // nothing changes while a script rests
		}
		return false, false
	}
	if w.route.gone(s, spec, args, keys) || w.admission.revokes(admittedIn, s, spec, args) || w.lostMemory(s, spec) {
		w.unlockAll()
		return false, false
	}
	failed = w.call(s, spec, args, keys)
	w.settle(s, args, nil)
	w.unlockAll()
	return failed, true
}

// lockKeys takes the locks that a command or a transaction needs before its first effect: those
// of its keys, and if it writes, those that clients need who wait for these keys. It returns all
// keys whose shards are locked; ok is false when the request has to wait for a long command, and
// nothing is locked. A client that caches gets the messages first that are older than the reply. sources is that of lockFor.
func (w *Worker) lockKeys(s *command.Session, writes bool, keys []keyspace.Key, sources int) (held []keyspace.Key, ok bool) {
	held, ok = w.locks.lockFor(s, writes, keys, sources)
	if ok && w.unusual&tracked != 0 {
		return w.tracker.begin(s, writes, keys, held)
	}
	return held, ok
}

// unlockKeys gives back what lockKeys took.
func (w *Worker) unlockKeys() {
	if w.unusual&tracked != 0 {
		w.tracker.end()
	}
	w.locks.unlock()
}

// lockAll stops all other goroutines that execute commands, in the middle of a batch, which is
// as good as the locks of all keys. It reports whether it did: not, when the request has to wait
// for long commands, or because of a script that runs for long: then it was refused, unless its row
// allows it to run beside such a script.
func (w *Worker) lockAll(s *command.Session, spec *command.Spec, keys []keyspace.Key) bool {
	if !w.stop() {
		if spec.Flags&command.AllowBusy == 0 {
			w.admission.refuse(s, spec, w.e.busyText())
		}
		return false
	}
	if !w.e.drained(s, keys) {
		w.start()
		return false
	}
	w.locks.all = true
	if w.unusual&tracked != 0 {
		w.tracker.beginExclusive(s)
	}
	return true
}

// unlockAll lets the others go on.
func (w *Worker) unlockAll() {
	if w.unusual&tracked != 0 {
		w.tracker.endExclusive()
	}
	w.locks.all = false
	w.start()
}

// stop stops the world, in the middle of a batch. Others may have had their turn first, and have
// turned on what the worker has not seen yet: the feed, or clients that cache. stop returns false, and
// the worker goes on with its batch, if a script runs for long and the worker's clients get BUSY.
func (w *Worker) stop() bool {
	w.turn.stops++
	for !w.place.stopOthers() {
		w.refreshState()
		if w.unusual&slowScript != 0 {
			return false
		}
	}
	w.refreshState()
	return true
}

// start lets the world go on.
func (w *Worker) start() {
	w.place.startOthers()
	w.refreshState()
}

// feed counts changes, and appends the verbatim request when the handler told no
// effect of its own.
func (w *Worker) feed() {
	c := &w.ctx
	w.totals.Dirty += uint64(c.Dirty)
	if c.Feed != nil && c.EffectCount() == 0 {
		c.Feed.Append(c.DB.Index(), c.Args...)
	}
	if w.unusual&ownWrites != 0 {
		w.maintainer.NoteOwn()
	}
}

// account counts a command that has been executed, and measures it from the end of the one
// before. One whose reply is still to come is counted by Finish.
func (w *Worker) account(s *command.Session, spec *command.Spec, args [][]byte, failed bool) {
	spent := w.time.endCommand()
	s.Commands++
	s.LastCmd = spec
	s.LastSeen = w.ctx.Now
	if s.Task != nil || s.Flags&command.Blocked != 0 {
		s.Unfinished = w.left
		if w.left == nil {
			s.Unfinished = unfinished(spec, args)
		}
		if spec.Mode == command.Transaction {
			s.Unfinished.BriefTask = w.transaction.brief
		}
		s.Unfinished.Ticks, w.left = spent, nil
		return
	}
	w.count(spec, spent, failed)
	if failed {
		w.admission.noteRefusal(s, spec, w.totals.LastError())
	}
	if spent >= w.reporter.from || len(w.out.B) >= w.reporter.replyFrom {
		w.reporter.report(s, spec, args, spent)
	}
	w.time.keepUp()
}

// count adds a command that is done to the statistics.
func (w *Worker) count(spec *command.Spec, spent int64, failed bool) {
	w.totals.Commands++
	st := &w.totals.PerCommand[spec.ID]
	st.Calls++
	st.Ticks += uint64(spent)
	w.totals.Ticks += uint64(spent)
	if failed {
		st.Failed++
		if w.scripting.outcome != script.Relayed {
			w.totals.CountError(w.totals.LastError())
		}
		w.scripting.outcome = script.Fine
	}
	if w.settings.LatencyTrack {
		st.Record(w.e.clock.TicksToNs(spent))
	}
}
