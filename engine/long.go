package engine

import (
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/engine/route"
	"kvorum/internal/lockorder"
	"kvorum/resp"
)

// Long commands.
//
//	handler on its loop ── Ctx.Long ──► goOff: the session gets a Task, the loop goes on
//	Task ── offLoop.run: a worker of its own, working memory, gate, locks, pins ──► the handler anew
//	handler ── Ctx.Step ──► rest: every longSliceNs all locks and the gate are free
//	for a moment, the pins stay
//	end ── effects, those who wait, unpin ──► the reply, in pieces; Hooks.Wake for
//	commands that wait to change the keys
//
// Other commands on the keys read them meanwhile. One that writes to them gets a
// PinWait: its session is postponed, as by CLIENT PAUSE, and served again when the keys
// are free. FLUSHALL and whatever else runs exclusively waits for all long commands, except for those that
// wait for another server, and new ones wait for it.
//
// A command that only waits for a connection of its event loop (command.Near) stays on the loop: the connection
// carries its Task, which has no slices, and neither takes a slot nor waits for pins.
//
// COMPAT: long-commands: others are served while a command walks over many elements.
//
// L1: at most as many slices as there are slots run at once, so that the loops find a
// processor. L2: who waits for a slot or for pins holds neither, is not in the gate and
// has no lock; who waits for the gate may hold a slot, as nobody in it waits for one.

const (
	longSliceNs  = 50_000  // length of a slice
	idleWorkers  = 4       // workers for long commands that are kept
	shareOfSlots = 2       // number of processors for which there is one slot
	lendMin      = 1 << 20 // size in bytes of the smallest request whose arguments stay in the input of the client
)

// longCommands is what the engine knows of long commands.
type longCommands struct {
	slots chan struct{} // each running slice has taken one slot
	idle  []*Worker     // guarded by Engine.mu

	waits  atomic.Bool // late is not empty
	lateMu sync.Mutex
	late   []lateKey // keys that the workers of long commands could not look at; the loops do

	pinned atomic.Bool // somebody cannot be served as a long command reads a key of theirs

	sending atomic.Bool // replies is not empty
	replies []*offLoop  // commands that send their replies in parts; guarded by lateMu
}

func (l *longCommands) init() {
	l.slots = make(chan struct{}, max(runtime.GOMAXPROCS(0)/shareOfSlots, 1))
}

// takeSlot waits for a slot. The caller may have pinned keys, and has nothing else for which others wait.
func (l *longCommands) takeSlot() {
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Slot, 0)
		lockorder.Here().Take(lockorder.Slot, 0)
	}
	l.slots <- struct{}{}
}

// giveSlot ends takeSlot.
func (l *longCommands) giveSlot() {
	if lockorder.Enabled {
		lockorder.Here().Give(lockorder.Slot, 0)
	}
	<-l.slots
}

// leaveLate gives the loops the keys that a worker, which may have no other batch for long, has
// still to look at for those who wait for keys.
func (l *longCommands) leaveLate(list []lateKey) {
	if len(list) == 0 {
		return
	}
	l.lateMu.Lock()
	l.late = append(l.late, list...)
	l.waits.Store(true)
	l.pinned.Store(true)
	l.lateMu.Unlock()
}

// hasten has a loop look at the late keys now that a long command is over.
func (e *Engine) hasten() {
	if e.long.pinned.Swap(false) {
		e.wakeLoops()
	}
}

// takeLate returns the keys that leaveLate was given. The worker of a loop looks at them at the end of its batch.
func (l *longCommands) takeLate() (list []lateKey) {
	if !l.waits.Load() {
		return nil
	}
	l.lateMu.Lock()
	defer l.lateMu.Unlock()
	list, l.late = l.late, nil
	l.waits.Store(false)
	return list
}

// offLoop is a long command on its way.
type offLoop struct {
	e         *Engine
	w         *Worker         // worker that runs the command; nil before it begins
	sess      command.Session // a copy
	spec      *command.Spec
	args      [][]byte     // copies of the arguments
	canceled  atomic.Bool  // the server has closed the client: Unfinished.Cancel
	near      command.Near // carries the Task; nil: a goroutine does
	abandoned atomic.Bool

	raw        []byte        // the request in a master's stream, which goes to this server's
	stream     *masterStream // where raw comes from; its goroutine runs the Task
	pinned     bool          // keys are pinned
	keys       []keyspace.Key
	held       []keyspace.Key // keys whose shards are locked during a slice
	shards     []keyspace.Key // onePerShard(held), so that a slice costs the same with any number of keys; nil until the second slice
	sliceEnd   int64          // ticks
	walksSince int64          // monotonic time at which the command began to wait for walks; 0: it has not
	to         *resp.Writer   // writer that the Task got for the reply
	reply      reply

	need     int          // bytes of working memory to reserve
	reserved *reservation // nil: none
}

// goOff has the running command called anew in a Task of its session, if that may be. near carries the Task; nil: a
// goroutine does.
func (w *Worker) goOff(near command.Near) bool {
	c := &w.ctx
	inExec := c.Sess.Flags&command.InExec != 0
	if inExec && w.transaction.changesLater() || near != nil && !w.e.KS.Pins.TryAdd(c.Keys, true) {
		return false
	}
	o := &offLoop{e: w.e, sess: copyForOthers(c.Sess), spec: c.Spec, near: near, pinned: near != nil}
	if !inExec && w.LendInput != nil && w.batch.runningSize() >= lendMin && w.LendInput() {
		o.args = slices.Clone(c.Args)
	} else {
		o.args, _ = command.CopyArgs(c.Args)
	}
	if near == nil && o.sess.Flags&command.Internal == 0 {
		o.need = c.ExpectedMemory()
	}
	o.sess.Flags |= command.NoTouch // the first call has touched the keys already
	abandon := func() { o.abandoned.Store(true) }
	if inExec {
		// The long command replies when the transaction is over, and sees what it would see now: its
		// keys, whose shards are locked, are pinned before others have them.
		o.keys = w.finder.append(nil, o.spec, o.args)
		o.pinned = w.e.KS.Pins.TryAdd(o.keys, false)
		if !o.pinned {
			return false
		}
		w.transaction.pinned = true
		if other := c.Sess.Abandon; other != nil { // an earlier command of the transaction is long, too
			abandon = func() { other(); o.abandoned.Store(true) }
		}
	} else {
		w.left = &command.Unfinished{Spec: o.spec, Args: o.args, Near: near, Cancel: func() { o.canceled.Store(true) }}
		o.sess.Unfinished = w.left
	}
	o.raw, o.stream = w.master.takeRaw(), &w.master
	c.Sess.Task, c.Sess.Abandon = o.run, abandon
	return true
}

// changesLater reports whether the running command of a transaction, or one behind it,
// may change data.
func (tx *transaction) changesLater() bool {
	for i := tx.at; i < len(tx.running.Queue); i++ {
		if spec := tx.running.Queue[i].Spec; spec.Flags&command.Write != 0 || spec.Mode == command.Exclusive {
			return true
		}
	}
	return false
}

// offWorker returns a worker for a long command.
func (e *Engine) offWorker() *Worker {
	e.mu.Lock()
	if n := len(e.long.idle); n > 0 {
		w := e.long.idle[n-1]
		e.long.idle = e.long.idle[:n-1]
		e.mu.Unlock()
		return w
	}
	e.mu.Unlock()
	w := &Worker{e: e, place: e.newPlace()}
	w.init() // before others see it
	e.mu.Lock()
	e.workers = append(e.workers, w)
	e.mu.Unlock()
	w.ctx.OffLoop(
		func() bool { return w.long.yield() },
		func(rec mem.Handle) { w.long.yieldToWalks(rec) },
		func(wait func()) bool { return w.long.callRemote(wait) },
		func(whole int) { w.long.sendAhead(whole) },
	)
	return w
}

// putOffWorker takes a worker back.
func (e *Engine) putOffWorker(w *Worker) {
	w.long = nil
	e.mu.Lock()
	if len(e.long.idle) < idleWorkers {
		e.long.idle = append(e.long.idle, w)
		w = nil
	}
	e.mu.Unlock()
	if w != nil {
		w.Close()
	}
}

// run is the Task.
func (o *offLoop) run(to *resp.Writer) {
	w := o.e.offWorker()
	o.w, o.to, w.long, w.relays = w, to, o, o.raw != nil
	w.out.Writer = resp.Writer{Proto: to.Proto, InPieces: true, Large: w.out.Large}
	if to.Grown != nil {
		w.out.Grown = func(size int) bool { return to.Grown(to.Size() + size) }
	}
	write := o.spec.Flags&command.Write != 0
	if o.keys == nil {
		o.keys = w.finder.append(nil, o.spec, o.args)
	}
	if o.pinned {
		if o.sess.Flags&command.InExec == 0 { // replyLate has told of them
			o.hasPins(true)
		}
		o.reserved = o.e.reserve(o.need, true, to)
		o.takeSlot()
		w.begin()
		w.locks.lock(o.keys)
		o.held = o.keys
		if write {
			o.held = w.locks.lockMore(o.keys, 0)
		}
	} else {
		if text := o.lockPinned(write); text != "" {
			to.Err(text)
			o.sess.Unfinished.Refused, o.sess.Unfinished.ShowsNoData = true, !revealsKeys(text)
			o.e.putOffWorker(w)
			return
		}
		o.hasPins(true)
	}
	w.tracker.beginLong(&o.sess)
	o.observe()
	o.sliceEnd = w.time.in(longSliceNs)
	counted, dirty := w.totals.Stats, w.totals.Dirty
	w.recorder.Begin() // the feed may be turned on between two slices, and then gets one unit, too
	w.call(&o.sess, o.spec, o.args, o.keys)
	w.recorder.End()
	// The handler's first call has counted these, and Finish counts errors.
	w.totals.Hits, w.totals.Misses, w.totals.Errors = counted.Hits, counted.Misses, counted.Errors
	if o.raw != nil && !o.stream.requestFailed(w.out.B, w.totals.Dirty != dirty) {
		w.e.Feed.AppendRaw(o.raw, o.sess.DB.Index()) // before others change these keys, and before anybody makes a cut
	}
	if o.repeats() {
		return
	}
	if write {
		// Before the pins go: a View without the slots waits for them, and with that View Finish would see nothing wrong.
		o.sess.Unfinished.Unleased = !o.e.leasedNow()
	}
	o.e.long.endReply(o)
	wake := w.e.KS.Pins.Remove(o.keys, write)
	o.hasPins(false)
	if write {
		w.waiters.serve(o.held)
	}
	o.unlock()
	w.tracker.endLong()
	w.end()
	w.Broadcast()
	o.giveSlot()
	o.e.working.release(o.reserved)
	to.Move(&w.out.Writer)
	o.e.long.leaveLate(w.waiters.takeLate())
	o.e.putOffWorker(w)
	o.e.wake(wake)
	o.e.hasten()
}

// hasPins tells test builds whether the calling goroutine has the pins of the command.
func (o *offLoop) hasPins(on bool) {
	switch {
	case !lockorder.Enabled:
	case on:
		lockorder.Here().Take(lockorder.Pins, 0)
	default:
		lockorder.Here().Give(lockorder.Pins, 0)
	}
}

// repeats reports whether the command has done nothing, and its Task is called again by a goroutine. The keys stay
// pinned meanwhile.
func (o *offLoop) repeats() bool {
	u := o.sess.Unfinished
	if o.near == nil || !u.Repeat {
		return false
	}
	o.near, u.Near, o.shards = nil, nil, nil
	o.hasPins(false) // the next goroutine has them
	o.unlock()
	o.w.tracker.endLong()
	o.w.end()
	o.e.putOffWorker(o.w)
	return true
}

// takeSlot waits until the command may run a slice.
func (o *offLoop) takeSlot() {
	if o.near == nil {
		o.e.long.takeSlot()
	}
}

// giveSlot ends takeSlot.
func (o *offLoop) giveSlot() {
	if o.near == nil {
		o.e.long.giveSlot()
	}
}

// lockPinned begins the first slice of a long command, with its keys pinned. Until then nothing has kept the keys, their slot or the role
// of the server as they were on the loop, so each try admits the command again. refusal is the error of one that is denied
// or redirected by now: then it has not begun anything.
func (o *offLoop) lockPinned(write bool) (refusal string) {
	ks := o.e.KS
	var pinWait *keyspace.PinWait
	for {
		o.reserved = o.e.reserve(o.need, false, o.to)
		seq := ks.Pins.Seq()
		o.e.long.takeSlot()
		o.w.begin()
		o.w.locks.lock(o.keys)
		o.held = o.keys
		if write {
			o.held = o.w.locks.lockMore(o.keys, 0)
		}
		refusal = o.readmit()
		pinned := refusal == "" && ks.Pins.TryAdd(o.keys, write)
		if pinned && pinWait == nil {
			return ""
		}
		if !pinned && refusal == "" && write && pinWait == nil {
			pinWait = ks.Pins.BeginWait(o.keys, nil)
			o.e.long.wakeReplies()
		}
		o.w.locks.unlock()
		if pinWait != nil && (pinned || refusal != "") {
			ks.Pins.EndWait(pinWait) // the turn of this command has come, or it must not keep others waiting
			pinWait = nil
		}
		if pinned {
			o.w.locks.lock(o.held)
			return ""
		}
		o.w.end()
		o.e.long.giveSlot()
		o.e.working.release(o.reserved)
		if refusal != "" && refusal != route.Wait {
			return refusal
		}
		if o.sess.Replays() {
			o.e.awaitPinsUrgently(seq)
		} else {
			ks.Pins.Await(seq)
		}
	}
}

// errAbandoned is the reply, which nobody reads, of a command whose client has left while it was postponed.
const errAbandoned = "-ERR The client has disconnected"

// readmit routes and admits the command again. It returns its error, route.Wait if it has to wait, or "". Its keys are locked.
func (o *offLoop) readmit() string {
	text := o.w.route.again(&o.sess, o.spec, o.args, o.keys)
	if text == "" {
		v := o.w.admission.decide(resumed, &o.sess, o.spec, o.spec.Flags, 0)
		text = o.w.admission.errorOf(v, o.spec)
		if v == mustWait {
			text = route.Wait
		}
	}
	if o.canceled.Load() {
		return errAbandoned
	}
	if text == route.Wait && o.abandoned.Load() {
		return errAbandoned // a shutdown does not wait for the end of an election
	}
	return text
}

// revealsKeys reports whether an error of readmit shows that keys are absent.
func revealsKeys(refusal string) bool {
	return strings.HasPrefix(refusal, "-ASK") || strings.HasPrefix(refusal, "-TRYAGAIN")
}

// observe has what changes in a slice, whose locks are taken, told as the command's
// own.
func (o *offLoop) observe() {
	if o.w.unusual&tracked != 0 {
		o.w.tracker.observe()
	}
}

// unlock gives the locks of a slice back.
func (o *offLoop) unlock() {
	if o.w.unusual&tracked != 0 {
		o.w.locks.returnObservers()
	}
	o.w.locks.unlock()
}

// yield gives way to others if the slice is over, and reports whether to go on.
func (o *offLoop) yield() bool {
	o.w.out.Cut(resp.PieceBytes)
	if o.w.out.Size() >= aheadBytes && o.w.out.CanSendAhead() {
		o.sendAhead(resp.UnknownSize)
	}
	if o.near != nil || o.e.clock.Ticks() < o.sliceEnd {
		return true
	}
	o.endSlice()
	o.beginSlice()
	return o.spec.Flags&command.Write != 0 || !o.abandoned.Load() && !o.w.out.Unwanted()
}

// walkTimeoutNs is how long a command waits for walks that read its value in their own time. Their encoder may write
// to a server that hangs. Then the rest of the value is copied at once.
const walkTimeoutNs = 50_000_000

// yieldToWalks gives way, and does a step of the walks under way: one of them has still to
// read the value of a record that the command is about to change.
func (o *offLoop) yieldToWalks(rec mem.Handle) {
	now := o.e.clock.MonoNs()
	if o.walksSince == 0 {
		o.walksSince = now
	}
	urgent := now-o.walksSince > walkTimeoutNs
	if urgent {
		o.e.KS.Urge(rec)
	}
	o.unlock()
	list := o.e.Snapshots()
	moved := o.e.stepWalks(list)
	for i := 0; urgent && i < len(list); i++ {
		moved = list[i].StepUrgent(walkStep) > 0 || moved
	}
	o.leaveGate()
	if !moved && o.e.hooks.Host != nil {
		o.e.hooks.Host.Server.Sleep(walkWaitNs / clock.NsPerUs) // others are at it, or its encoder is behind
	}
	o.beginSlice()
}

// callRemote gives way while the command waits for another machine. It reports whether the keys are as they were.
func (o *offLoop) callRemote(wait func()) (unchanged bool) {
	loan := keyspace.Loan{DB: o.sess.DB, Keys: o.keys}
	wake := o.e.KS.Pins.Lend(&loan)
	o.endSlice()
	o.e.wake(wake)
	wait()
	o.enterGate()
	unchanged = !o.e.KS.Pins.TakeBack(&loan)
	o.lock()
	return unchanged
}

// endSlice ends a slice.
func (o *offLoop) endSlice() {
	o.unlock()
	o.leaveGate()
}

// leaveGate ends a slice whose locks are free already.
func (o *offLoop) leaveGate() {
	o.w.place.leave()
	if o.near == nil {
		o.e.long.giveSlot()
		runtime.Gosched()
	}
}

// beginSlice begins the next slice.
func (o *offLoop) beginSlice() {
	o.enterGate()
	o.lock()
}

// enterGate begins a slice without its locks.
func (o *offLoop) enterGate() {
	o.takeSlot()
	o.w.place.enter()
	o.w.refreshState()
}

// lock takes the locks of a slice.
func (o *offLoop) lock() {
	if o.shards == nil {
		o.shards = onePerShard(o.held)
	}
	o.w.locks.lock(o.shards)
	o.observe()
	o.sliceEnd = o.e.clock.Ticks() + o.e.clock.NsToTicks(longSliceNs)
}
