package engine

import (
	"slices"
	"strings"

	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/internal/lockorder"
	"kvorum/resp"
	"kvorum/script"
)

// Transactions. EXEC takes the locks of all keys of all queued commands, and of
// the watched ones, at once, and runs the commands one after the other; what they
// changed is one record of the feed. If one of them has to be exclusive, all run behind
// the gate.

// Error texts of transactions.
const (
	errExecWithoutMulti = "-ERR EXEC without MULTI"
	errExecAbort        = "-EXECABORT Transaction discarded because of previous errors."
	errExecRefused      = "-EXECABORT Transaction discarded because of: "
	errTxnMemory        = "-ERR The server has not enough memory for this transaction: send it in smaller parts"
	errNoMulti          = "-ERR Command not allowed inside a transaction"
)

// queue deals with a command of a client that has begun a transaction: it reports
// whether the command is done with, queued or refused. flags are those of the request.
func (w *Worker) queue(s *command.Session, spec *command.Spec, flags command.Flags, args [][]byte) bool {
	if spec.Flags&command.NoMulti != 0 {
		w.admission.refuse(s, spec, errNoMulti)
		return true
	}
	if spec.AtOnce {
		return false
	}
	if w.admission.guarded(s, spec) {
		return true
	}
	if spec.Selects() {
		if db := spec.HighestDB(args); db >= 0 && db < int64(w.e.KS.DBCount()) {
			s.Txn.DB = int(db)
		}
	}
	if !s.Txn.Dropped {
		s.Txn.Add(spec, flags, args)
	}
	if s.Txn.Bytes-s.Txn.Checked >= txnCheckEvery && !w.hasMemoryFor(s) {
		*s.Txn = command.Txn{Dropped: true}
		w.admission.refuse(s, spec, errTxnMemory)
		return true
	}
	s.LastCmd = spec
	w.out.Simple("QUEUED")
	return true
}

const (
	txnCheckEvery = 1 << 20  // bytes by which a transaction grows between two checks of the memory
	txnHeapFree   = 32 << 20 // size that the heap may always have: a full cache leaves it no room, and must serve usual transactions
	// What a transaction needs besides its queue: for each argument an entry among the keys, and for each command the growth of the
	// queue and a reply.
	txnArgBytes, txnCommandBytes = 32, 64
)

// hasMemoryFor reports whether the process has the memory to go on queueing a client's transaction, and to execute it. Closing the client
// would not do: it may be a proxy's connection, which many share.
func (w *Worker) hasMemoryFor(s *command.Session) bool {
	t, hooks := s.Txn, &w.e.hooks
	t.Checked = t.Bytes
	if hooks.ClientShare == nil || s.Flags&(command.Internal|command.MasterLink) != 0 {
		return true
	}
	if share := hooks.ClientShare(); share != 0 && int64(t.Bytes+2*txnCheckEvery) > share && s.Flags&command.NoEvict == 0 {
		return false
	}
	need := int64(t.Args*txnArgBytes + len(t.Queue)*txnCommandBytes)
	isSmall := func() bool { return hooks.HeapBytes()+need <= txnHeapFree }
	return isSmall() || !hooks.HeapFull(0) && !hooks.HeapFull(need) || isSmall() // HeapFull has collected the garbage
}

// abort ends a transaction whose EXEC is refused, and returns the error.
func (ad *admission) abort(s *command.Session, text string) string {
	s.Txn = nil
	if s.Watcher != nil {
		ad.e.KS.Unwatch(s.Watcher)
	}
	return errExecRefused + strings.TrimPrefix(text[1:], "ERR ")
}

// transaction is the one that a worker executes: EXEC.
type transaction struct {
	w       *Worker
	e       *Engine
	running *command.Txn   // nil between transactions
	row     *command.Spec  // row of EXEC
	at      int            // index of the command that runs
	pinned  bool           // the command that runs has pinned its keys, for its Task
	brief   bool           // the Tasks of all commands so far are brief: Spec.BriefTask
	keys    []keyspace.Key // keys of each command, then the watched ones
	ends    []int          // by command: where its keys end in keys
}

// exec runs a transaction, or replies why it does not. ran is false when the transaction has to
// wait for long commands, and stays as it is; failed tells that EXEC itself replied an error.
func (tx *transaction) exec(s *command.Session, spec *command.Spec, args [][]byte) (failed, ran bool) {
	txn, queued := s.Txn, command.Flags(0)
	tx.row = spec
	tx.w.ctx.Begin(s, spec, args)
	switch {
	case txn == nil:
		tx.w.ctx.Err(errExecWithoutMulti)
		failed = true
	case txn.Failed:
		tx.w.ctx.Discard()
		tx.w.ctx.Err(errExecAbort)
		failed = true
	case !tx.run(s, spec, txn):
		return false, false
	default:
		tx.w.ctx.Begin(s, spec, args)
		tx.w.ctx.Unwatch()
	}
	if txn != nil {
		queued = txn.Flags
	}
	if tx.w.unusual&monitored != 0 {
		tx.w.feedMonitors(s, spec, args)
	}
	if queued&changesView != 0 {
		tx.w.renew(s)
	}
	return failed, true
}

// run runs a transaction under the locks of all keys that its commands name and that the
// client watches, or exclusively if one of its commands needs that. It reports whether it did: not, when
// the transaction has to wait, or was refused.
func (tx *transaction) run(s *command.Session, exec *command.Spec, txn *command.Txn) bool {
	exclusive := false
	tx.keys, tx.ends = slices.Grow(tx.keys[:0], max(len(txn.Queue), txn.Args-2*len(txn.Queue))), slices.Grow(tx.ends[:0], len(txn.Queue))
	known := &tx.w.scripting.known
	if txn.Scripts {
		known.kept = map[string]*script.Script{}
	}
	for i := range txn.Queue {
		q := &txn.Queue[i]
		exclusive = exclusive || needsExclusive(q) && !known.isConfined(q.Spec, q.Args)
		tx.keys = tx.w.finder.append(tx.keys, q.Spec, q.Args)
		tx.ends = append(tx.ends, len(tx.keys))
	}
	if exclusive { // only the transaction itself can flush scripts
		known.kept = nil
	}
	defer tx.forget()
	named := len(tx.keys)
	if s.Watcher != nil {
		tx.keys = s.Watcher.AppendKeys(tx.keys)
	}
	var held []keyspace.Key
	admittedIn, ok := tx.w.unusual, false
	if exclusive {
		ok = tx.w.lockAll(s, exec, tx.keys)
	} else {
		held, ok = tx.w.lockKeys(s, txn.Flags&command.Write != 0 || txn.Scripts, tx.keys, 0)
	}
	if !ok {
		return false
	}
	if tx.w.route.gone(s, exec, nil, tx.keys[:named]) {
		tx.unlock(exclusive)
		return s.Flags&command.Postponed == 0
	}
	if exclusive && (tx.w.admission.revokes(admittedIn, s, exec, nil) || tx.w.lostMemory(s, exec)) {
		tx.unlock(exclusive)
		return false
	}
	s.Txn = nil
	tx.runCommands(s, txn)
	tx.w.settle(s, nil, held)
	tx.unlock(exclusive)
	clear(tx.keys)
	return true
}

// forget lets go of the scripts of a transaction, and of the lists of a long one.
func (tx *transaction) forget() {
	const keysKept = 4096
	tx.w.scripting.known.kept = nil
	if cap(tx.keys) > keysKept {
		tx.keys, tx.ends = nil, nil
	}
}

func (tx *transaction) unlock(exclusive bool) {
	if exclusive {
		tx.w.unlockAll()
	} else {
		tx.w.unlockKeys()
	}
}

// needsExclusive reports whether a command of a transaction cannot run under the locks
// of the keys that the transaction names.
func needsExclusive(q *command.Queued) bool {
	switch q.Spec.Mode {
	case command.LocksKeys:
		return q.Spec.ExclusiveInTxn
	case command.FindsKeys:
		return q.Spec.Finds(q.Args)
	}
	return true
}

// runCommands runs a transaction whose keys are locked, unless a watched key has
// changed. Its time is that of its beginning: a key that is there is there to the end.
func (tx *transaction) runCommands(s *command.Session, txn *command.Txn) {
	tx.w.time.read()
	if s.Watcher != nil && (s.Watcher.Dirty() || s.Watcher.Expired(tx.e.KS, tx.w.ctx.Now)) {
		tx.w.out.NullArray()
		return
	}
	tx.w.recorder.beginUnit()
	s.Flags |= command.InExec
	readAt := tx.w.time.stop()
	start := len(tx.w.out.B)
	var late []lateReply
	tx.w.out.Array(len(txn.Queue))
	tx.running, tx.brief = txn, true
	if s.Flags&command.Internal == 0 {
		tx.w.reporter.expect(max(tx.w.reporter.input, txn.Bytes))
	}
	tx.w.reporter.meter.noteTransaction(tx.keys, len(txn.Queue))
	user := s.User
	from := 0
	for i, to := range tx.ends {
		tx.at, tx.pinned = i, false
		if task := tx.runCommand(s, &txn.Queue[i], tx.keys[from:to]); task != nil {
			late = append(late, lateReply{at: len(tx.w.out.B), task: task, pinned: tx.pinned})
			tx.brief = tx.brief && txn.Queue[i].Spec.BriefTask
		}
		from = to
	}
	tx.running = nil
	if user.Gone() {
		s.User = user // by which the connection is found that has to end
	}
	tx.w.time.goOn(readAt)
	if tx.e.KS.Waits() {
		tx.w.time.read() // clients served next must not see keys that expired during the transaction
	}
	s.Flags &^= command.InExec
	tx.w.recorder.endUnit()
	if late != nil {
		s.Task = replyLate(s, append([]byte(nil), tx.w.out.B[start:]...), start, late)
		tx.w.out.B = tx.w.out.B[:start]
	}
}

// runCommand runs one command of a transaction, and returns what is left to do of it
// off the loop.
func (tx *transaction) runCommand(s *command.Session, q *command.Queued, keys []keyspace.Key) (late command.Task) {
	tx.w.out.Proto = s.Proto
	if text := tx.rulesChanged(s, q, keys); text != "" {
		tx.w.admission.reply(s, nil, text)
		return nil
	}
	start := len(tx.w.out.B)
	tx.w.reporter.queuedAt = start
	failed := tx.w.call(s, q.Spec, q.Args, keys)
	if tx.w.relays {
		tx.w.master.checkReply(q.Spec, q.Args, tx.w.out.B[min(start, len(tx.w.out.B)):])
	}
	if q.Spec.Flags&command.Admin != 0 {
		tx.w.adoptNew() // CONFIG SET holds for the next command of the transaction
		if s.User.Gone() {
			s.User = tx.e.Users.Default() // a client that has deleted its own user has these permissions until the transaction ends
		}
	}
	if s.Task != nil {
		late, s.Task = tx.w.reporter.followLate(s, q, s.Task), nil
	}
	tx.w.account(s, q.Spec, q.Args, failed)
	return late
}

// lateReply is a reply that a command of a transaction makes off the loop, and its
// place in the replies.
//
// COMPAT: exec-late: it is made when the transaction is over.
type lateReply struct {
	at     int
	task   command.Task
	pinned bool // the command has pinned its keys, and task gives them back
}

// run runs the Task. In test builds it fails if the Task may wait for pins that the transaction has.
func (l *lateReply) run(out *resp.Writer) {
	if lockorder.Enabled && !l.pinned {
		lockorder.Here().Wait(lockorder.Pins, 0)
	}
	l.task(out)
}

// replyLate returns the rest of an EXEC some of whose commands go on off the loop:
// it puts their replies where they belong. replies begin at offset from. A client that has closed itself
// gets nothing behind the reply to that command, but all commands are executed.
//
// Tasks that give pins back run first: another Task, such as that of REPLICAOF, may wait until no key is
// pinned.
func replyLate(s *command.Session, replies []byte, from int, late []lateReply) command.Task {
	return func(out *resp.Writer) {
		for i := range late {
			if lockorder.Enabled && late[i].pinned {
				lockorder.Here().Take(lockorder.Pins, 0)
			}
		}
		read := make([]*resp.Writer, len(late))
		for i, l := range late {
			if l.pinned {
				read[i] = &resp.Writer{Proto: out.Proto, InPieces: true, Grown: out.Grown}
				l.run(read[i])
			}
		}
		done := 0
		for i, l := range late {
			out.Raw(replies[done : l.at-from])
			done = l.at - from
			if read[i] != nil {
				out.Move(read[i])
			} else {
				l.run(out)
			}
			if u := s.Unfinished; u != nil && u.Repeat {
				return // EXEC gets all its replies from the next call
			}
			if s.Flags&command.CloseAfterReply != 0 {
				out = &resp.Writer{Proto: out.Proto, InPieces: true}
			}
		}
		out.Raw(replies[done:])
	}
}
