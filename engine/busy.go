package engine

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"math"
	"sync/atomic"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/internal/lockorder"
	"kvorum/script"
)

// Scripts that run for long. A script runs exclusively, so all others wait for its end. When it has run for
// busy-reply-threshold it begins to rest between slices of sliceOfScriptNs. While it rests the gate is
// ajar: event loops serve their clients, who get BUSY for nearly every command, and everybody else
// waits on. No data change meanwhile: nothing expires, is evicted or copied for a snapshot.
//
// The loop of the script's own client goes on, too, as its requests are executed by a coroutine:
//
//	Serve ─► scriptCoroutine.run ─► coroutine: Worker.run ─► EVAL ─► script ─► Pause ─► rest
//	Serve ◄──────────────── the session is Suspended ◄────────────────────────────────── yield
//	Resume ─► coroutine: the script goes on ─► rest, or the end: Resume returns the reply
//
// Until then the worker belongs to the coroutine, and another one stands in for it.
//
// B1: the coroutine runs only while its loop waits for it, so both may touch the session. B2: the
// fields of slowScripts and scripting that SCRIPT KILL uses are touched in batches, or by the script
// while the gate is closed.

// sliceOfScriptNs is how long a script runs between two rests, and how long other clients wait for BUSY.
const sliceOfScriptNs = 1_000_000

// Replies about scripts that run for long.
const (
	errBusy         = "-BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	errBusyFunction = "-BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
	errNoScript     = "-NOTBUSY No scripts in execution right now."
	errHasWritten   = "-UNKILLABLE Sorry the script already executed write commands against the dataset. " +
		"You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command."
	errFromMaster = "-UNKILLABLE The busy script was sent by a master instance in the context of replication and cannot be killed."
)

// slowScripts is what the engine knows of scripts that run for long.
type slowScripts struct {
	running *scripting             // the script for which clients get BUSY; nil without one
	request [][]byte               // copy of the request that runs the script, because its event loop changes the original
	refusal atomic.Pointer[string] // BUSY error that clients got last
	all     bool                   // scripts may use all commands
	end     atomic.Int32           // an Ending: says which scripts have to end
	spared  atomic.Int64           // see ScriptsSpared

	heapGrowthMax int64 // by how many bytes Go's heap may grow while a script runs; constant except in tests
}

// Ending says which scripts have to end.
type Ending int32

// The values of Ending.
const (
	EndNone    Ending = iota
	EndReaders        // scripts that have changed no data
	EndAll            // all scripts. What the running one has changed is not recorded, and clients get BUSY for ever
)

// EndScripts ends the running script, and others that begin later, as soon as they look: after some ten
// thousand steps. Any goroutine.
func (e *Engine) EndScripts(which Ending) { e.slow.end.Store(int32(which)) }

// ScriptsSpared returns a number that grows as long as a script runs which EndReaders does not end. Any goroutine.
func (e *Engine) ScriptsSpared() int64 { return e.slow.spared.Load() }

// SlowScript implements command.World.
func (e *Engine) SlowScript() (refusal string) {
	if e.slow.running == nil {
		return ""
	}
	return e.busyText()
}

// SlowFunction implements command.World.
func (e *Engine) SlowFunction() *command.SlowFunction {
	sc := e.slow.running
	if sc == nil || !sc.isFunction() {
		return nil
	}
	return &command.SlowFunction{Name: sc.name, Args: e.slow.request, Ms: e.clock.TicksToNs(e.clock.Ticks()-sc.began) / clock.NsPerMs}
}

// busyText returns the error for clients while a script or a function runs for long.
func (e *Engine) busyText() string {
	if sc := e.slow.running; sc != nil && sc.isFunction() {
		return errBusyFunction
	}
	return errBusy
}

// isFunction reports whether the running program is a function, and not a script.
func (sc *scripting) isFunction() bool { return sc.spec.Script == command.NoScriptArg }

// ScriptIsSlow reports whether clients get BUSY because of a script. Any goroutine.
func (e *Engine) ScriptIsSlow() bool { return e.unusual.Load()&slowScript != 0 }

// KillScript implements command.World.
func (e *Engine) KillScript(function bool) (refusal string) {
	sc := e.slow.running
	switch {
	case sc == nil:
		return errNoScript
	case sc.w.relays:
		return errFromMaster
	case sc.wrote:
		return errHasWritten
	case sc.isFunction() != function:
		return e.busyText()
	}
	sc.killed = true
	if d := sc.client.Debugger; d != nil {
		d.Kill()
	}
	return ""
}

// AllowInScripts implements command.World.
func (e *Engine) AllowInScripts(all bool) { e.slow.all = all }

// heapGrowthMax is by how many bytes Go's heap may grow while a script runs, besides the effects of the script. Up to
// half of that is garbage. Where the process has less memory, Hooks.HeapFull ends the script earlier.
//
// COMPAT: script-limit: Redis lets a script take all memory of the machine.
const heapGrowthMax = 1 << 30

// heapGrowthAllowed is how many bytes a script may always take: when memory is short, a script that needs less is not the cause.
const heapGrowthAllowed = 8 << 20

// heapCheckNs is how long a script runs before its memory is looked at.
const heapCheckNs = 1_000_000

var errMemory = errors.New("not enough memory")

// outgrown reports whether the running script needs more memory than it may.
func (sc *scripting) outgrown() bool {
	if sc.e.hooks.HeapBytes == nil || sc.w.relays || sc.e.clock.Ticks()-sc.began < sc.e.clock.NsToTicks(heapCheckNs) {
		return false
	}
	// The effects stay in the ring until the script ends, and the collector allows as much garbage as there are live data.
	now := sc.e.hooks.HeapBytes() - 2*sc.w.recorder.Waiting()
	if sc.heapAt == 0 {
		sc.heapAt = now
	}
	grown := now - sc.heapAt
	sc.e.working.notePeak(grown)
	return grown > sc.e.slow.heapGrowthMax || grown > heapGrowthAllowed && sc.e.hooks.HeapFull != nil && sc.e.hooks.HeapFull(0)
}

// Reserve implements script.Host. It asks for twice the size, because a table doubles, and a string is copied: when its buffer
// grows, into the arguments of a command, or into the reply.
func (sc *scripting) Reserve(size int) error {
	need := 2 * int64(size)
	sc.e.working.notePeak(need)
	if need > heapGrowthAllowed && sc.e.hooks.HeapFull != nil && !sc.w.relays && sc.e.hooks.HeapFull(need) {
		return errMemory
	}
	return nil
}

// Pause implements script.Host.
func (sc *scripting) Pause() error {
	if sc.outgrown() {
		return errMemory
	}
	switch now := sc.e.clock.Ticks(); {
	case sc.w.place.behind:
	case !sc.w.locks.all:
		if sc.restart.possible && !sc.acted && now-sc.began > sc.e.clock.NsToTicks(confinedNs) {
			sc.restart.needed = true
		}
		if sc.restart.needed {
			return errRunExclusively
		}
	case now >= sc.restAt:
		sc.rest()
	}
	switch end := Ending(sc.e.slow.end.Load()); {
	case end == EndAll:
		sc.cutOff()
	case !sc.killed && end == EndNone:
		return nil
	case !sc.killed && (sc.wrote || sc.w.relays):
		sc.e.slow.spared.Add(1)
		return nil
	}
	sc.w.master.noteKilled()
	return script.ErrKilled
}

// cutOff drops the effects of the running script and of its transaction: half of their work must not reach the AOF or replicas. Nor
// must what later requests make of it, so these get BUSY.
func (sc *scripting) cutOff() {
	if hook := sc.e.hooks.OnScriptCut; hook != nil {
		hook()
	}
	sc.w.recorder.Drop()
	sc.w.ctx.Feed, sc.chosen = nil, chosenFeed{}
	sc.e.unusual.Or(slowScript)
	sc.w.unusual |= slowScript
}

// rest lets event loops serve their clients.
func (sc *scripting) rest() {
	e := sc.e
	if d := sc.client.Debugger; d != nil {
		d.TooLong()
	} else if e.slow.running == nil {
		ms := e.clock.TicksToNs(e.clock.Ticks()-sc.began) / clock.NsPerMs
		sc.Log(logWarning, fmt.Sprintf("Slow script detected: still in execution after %d milliseconds. "+
			"You can try killing the script using the SCRIPT KILL command. Script name is: %s.", ms, sc.name))
	}
	sc.restFor(sc.w.coroutine.rest)
	sc.restAt = e.clock.Ticks() + e.clock.NsToTicks(sliceOfScriptNs)
	// TIME advances from now on, as in Redis, or a script that waits for it would never end. Keys still expire by Ctx.Now.
	sc.w.ctx.ReadUs = e.clock.NowUs()
}

// restFor lets event loops serve their clients, who get BUSY, until wait returns.
func (sc *scripting) restFor(wait func()) {
	e := sc.e
	if e.slow.running == nil {
		e.slow.running, e.slow.request = sc, make([][]byte, len(sc.request))
		for i, arg := range sc.request {
			e.slow.request[i] = bytes.Clone(arg)
		}
		text := e.busyText()
		e.slow.refusal.Store(&text)
		e.unusual.Or(slowScript)
	}
	sc.w.turn.release()
	e.gate.LetLoopsPass()
	wait()
	e.gate.KeepLoopsOut()
}

// debugTimeoutNs is how long a script runs for a debugger before it stops on its own.
const debugTimeoutNs = 5_000_000_000

// Await implements script.Host.
func (sc *scripting) Await(wait func()) {
	sc.restFor(wait)
	timeout := sc.busyThreshold
	if limit := sc.e.clock.NsToTicks(debugTimeoutNs); sc.w.settings.BusyMs <= 0 {
		timeout = limit
	}
	sc.restAt = sc.e.clock.Ticks() + timeout
}

// logWarning is the level of Hooks.OnScriptLog for warnings.
const logWarning = 3

// endRests is called when a script has ended, while the gate is closed.
func (sc *scripting) endRests() {
	if sc.e.slow.running == sc {
		sc.e.slow.running, sc.e.slow.request = nil, nil
		if Ending(sc.e.slow.end.Load()) != EndAll {
			sc.e.unusual.And(^slowScript)
		}
	}
}

// busyThreshold returns for how many ticks a script may run before clients get BUSY.
func (e *Engine) busyThreshold(s *Settings) int64 {
	if s.BusyMs <= 0 {
		return math.MaxInt64 / 2
	}
	return e.clock.NsToTicks(min(s.BusyMs, math.MaxInt64/4/clock.NsPerMs) * clock.NsPerMs)
}

// scriptCoroutine is the coroutine that executes the batches of a worker that run scripts.
type scriptCoroutine struct {
	w     *Worker
	guard func(run func())          // runs the coroutine; nil: the worker has none
	next  func() (over, alive bool) // lets the coroutine run; over tells that the batch is
	end   func()                    // ends the coroutine
	yield func(over bool) bool      // called by the coroutine to return from next

	runs    bool // the coroutine executes a batch
	sess    *command.Session
	n       int // number of requests in the batch
	ran     int // number of requests executed
	replyAt int // where the reply to the suspended request begins

	handover lockorder.Held // in test builds: what the loop or the coroutine has, while the other one takes over

	standIn *Worker // serves other clients while a batch is suspended; nil before the first time
	away    bool    // a batch is suspended
}

// SuspendScripts lets Serve return while a script that runs for long has not ended. Its session is
// Suspended then, and the caller, an event loop, has to call Resume again and again until that returns
// the reply. In between it serves other clients. guard runs the function of the goroutine on which
// scripts run. To be called before the first Serve.
func (w *Worker) SuspendScripts(guard func(run func())) {
	w.coroutine.guard, w.place.flag.Loop = guard, true
}

// suspendable reports whether a batch, which has been parsed, may run scripts and be suspended.
func (a *scriptCoroutine) suspendable(s *command.Session) bool {
	w := a.w
	return (w.batch.scripts || s.Txn != nil && s.Txn.Scripts) && w.coroutine.guard != nil
}

// run is Worker.run on the coroutine. If away is set afterwards, the batch has been suspended.
func (a *scriptCoroutine) run(s *command.Session, n int) (ran int) {
	if a.next == nil {
		a.next, a.end = iter.Pull(a.serve)
	}
	a.sess, a.n, a.runs = s, n, true
	a.handover = lockorder.HandOver()
	over, _ := a.next()
	a.runs, a.away = !over, !over
	if over {
		lockorder.Accept(a.handover)
	}
	return a.ran
}

// serve is the coroutine.
func (a *scriptCoroutine) serve(yield func(bool) bool) {
	a.yield = yield
	a.guard(func() {
		for more := true; more; more = yield(true) {
			lockorder.Accept(a.handover)
			a.ran = a.w.run(a.sess, a.n)
			a.handover = lockorder.HandOver()
		}
	})
}

// rest has the loop go on for a moment, if the coroutine executes a batch.
func (a *scriptCoroutine) rest() {
	if a.runs {
		a.yield(false)
	}
}

// leave ends a call of Serve whose batch has been suspended: it returns what Serve does. Requests before
// the suspended one have been executed; consumed are the bytes of earlier batches.
func (a *scriptCoroutine) leave(s *command.Session, consumed int, pinWait *keyspace.PinWait) (int, int, []byte) {
	w := a.w
	consumed += w.batch.size(w.batch.running + 1)
	s.Parser.Reset()
	s.Flags |= command.Suspended
	w.batch.keepRunning() // the request and the buffer of replies belong to the caller, who uses them again
	a.replyAt = w.out.replyAt
	replies := w.out.B[:w.out.replyAt]
	w.out.B = bytes.Clone(w.out.B)
	s.NetIn += uint64(consumed)
	w.totals.NetIn += uint64(consumed)
	if pinWait != nil {
		w.e.endPinWait(s, pinWait)
	}
	w.recorder.Flush()
	if a.standIn == nil {
		a.standIn = a.newStandIn()
	}
	return consumed, 0, replies
}

// newStandIn returns a worker for the same goroutine.
func (a *scriptCoroutine) newStandIn() *Worker {
	w := a.w
	other := &Worker{e: w.e, place: w.place}
	other.init() // before others see it
	w.e.mu.Lock()
	w.e.workers = append(w.e.workers, other)
	w.e.mu.Unlock()
	return other
}

// Resume lets the suspended script run for about a millisecond. over tells that its request has ended:
// then the session is not Suspended any more, but may be Halted otherwise. reply is the caller's.
func (w *Worker) Resume() (reply []byte, over bool) {
	a := &w.coroutine
	if over, _ = a.next(); !over {
		return nil, false
	}
	lockorder.Accept(a.handover)
	a.runs, a.away = false, false
	a.sess.Flags &^= command.Suspended | command.RecheckMemory
	reply = w.out.B[a.replyAt:]
	w.totals.NetOut += uint64(len(reply))
	if w.route.View != nil {
		w.route.disown(a.sess)
	}
	w.end()
	w.out.B = nil
	return reply, true
}

// close ends the coroutine. A suspended script must have ended before: EndScripts.
func (a *scriptCoroutine) close() {
	if a.next != nil {
		a.end()
	}
	if a.standIn != nil {
		a.standIn.quit()
	}
}
