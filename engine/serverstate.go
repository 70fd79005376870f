package engine

import "kvorum/command"

// What makes the execution of commands unusual: CLIENT PAUSE, MONITOR, loading, and
// disks that fail. All are off nearly always, so workers keep the bits beside them and look at them
// with one test per command.
//
// Who turns one of the first two on is exclusive: no command that began before runs on
// when it has been turned on, and every command that begins afterwards sees it.
const (
	pausedWrites uint32 = 1 << iota // commands that may write are postponed
	pausedAll                       // all commands are
	frozen                          // commands that may write are postponed until Thaw
	recovering                      // such commands are postponed even if the role or a load forbids them: see FreezeAsMaster
	outdated                        // so are reads meanwhile: see HoldReads
	monitored                       // commands are told to Hooks.OnCommand
	replica                         // the data are a master's: they change by its stream only
	readOnly                        // a replica's clients cannot change them either
	ownWrites                       // or they can, in no stream
	stale                           // nor read them, for the master is out of reach
	keepsAll                        // a replica evicts nothing of its own, whatever memory its data take
	fewReplicas                     // clients cannot change data that too few replicas get
	loading                         // commands without the flag Loading are refused
	noWrites                        // commands that write are refused
	tracked                         // changes are told to clients that cache
	slowScript                      // a script runs for long: commands without the flag AllowBusy are refused
	older                           // commands that write are refused if they are newer than compatible-with
	importing                       // import-mode: expired keys stay
	undecided                       // commands with data are postponed: see QuorumState
	unconfirmed                     // commands with data are refused
	quorumLost                      // the PING of a Sentinel is refused
	soleMember                      // the master is the only member of its group: see promisesNothing
	fenced                          // commands with data are refused: see SetFenced
	diskStalled                     // the PING of a Sentinel is refused
	witness                         // commands with data, and those of replication, are refused
	promoted                        // what only a replica would refuse is postponed: see SetPromoted
	killing                         // the victims of a CLIENT KILL must not use the data: see Kill

	noQuorum = undecided | unconfirmed | quorumLost
	paused   = pausedWrites | pausedAll
	halted   = paused | frozen
	roles    = replica | readOnly | ownWrites | stale | keepsAll | fewReplicas
)

// Pause postpones commands that may write, or all commands, until a Unix time in
// milliseconds. A pause that is in force at nowMs is prolonged and extended, never
// cut. The world stands still. Meanwhile expired keys stay, unseen, and nothing
// is evicted.
func (e *Engine) Pause(all bool, untilMs, nowMs int64) {
	end := e.pauseEnd.Load()
	if end <= nowMs {
		e.Unpause()
		end = 0
	}
	e.pauseEnd.Store(max(end, untilMs))
	bits := pausedWrites
	if all {
		bits = paused
	}
	e.unusual.Or(bits)
}

// Unpause ends the pause. Postponed requests have to be served again. By a
// goroutine in a batch, or while the world stands still: no pause begins meanwhile.
func (e *Engine) Unpause() {
	e.pauseEnd.Store(0)
	if e.unusual.And(^paused)&paused != 0 {
		e.KS.Pins.Recheck()
	}
}

// Freeze postpones commands that may write until Thaw, whatever clients say of pauses:
// the data stay as they are. The world stands still.
func (e *Engine) Freeze() { e.unusual.Or(frozen) }

// FreezeAsMaster adds to Freeze that commands which may write are postponed even while the server is a replica, or loads data.
// A master is a replica for a while when it fetches the lost end of its AOF. Any goroutine may call FreezeAsMaster.
func (e *Engine) FreezeAsMaster() { e.unusual.Or(recovering) }

// HoldReads adds to FreezeAsMaster that reads of data are postponed, too, or ends this. It reports whether postponed requests have to be
// served again. Any goroutine may call it.
func (e *Engine) HoldReads(on bool) (released bool) {
	if on {
		e.unusual.Or(outdated)
		return false
	}
	return e.release(outdated)
}

// Thaw ends Freeze, FreezeAsMaster and HoldReads. Postponed requests have to be served again.
func (e *Engine) Thaw() {
	e.unusual.And(^(frozen | recovering | outdated))
	e.KS.Pins.Recheck()
}

// SetPromoted says that clients can see this replica as a master, although SetRole still waits for long commands. Commands that a
// replica refuses are postponed meanwhile. It reports whether postponed requests have to be served again. It does not wait, and any
// goroutine may call it.
func (e *Engine) SetPromoted(on bool) (released bool) {
	if on {
		e.unusual.Or(promoted)
		return false
	}
	return e.release(promoted)
}

// release ends a state in which commands are postponed, and reports whether it was in force.
func (e *Engine) release(state uint32) (released bool) {
	released = e.unusual.Load()&state != 0 && e.unusual.And(^state)&state != 0
	if released {
		e.KS.Pins.Recheck()
	}
	return released
}

// SetFenced has the commands of a fenced cluster node refused, also those without keys, or ends this. Any goroutine may call it.
func (e *Engine) SetFenced(on bool) {
	if on {
		e.unusual.Or(fenced)
		return
	}
	e.unusual.And(^fenced)
}

// BecomeWitness has all commands refused that would give the server data, or take some from it. Any goroutine may call it.
func (e *Engine) BecomeWitness() { e.unusual.Or(witness) }

// Halted reports whether commands that may write are postponed, by Pause or Freeze. None is running then.
func (e *Engine) Halted() bool { return e.unusual.Load()&halted != 0 }

// Frozen reports whether all data stay as they are, or those of some slots.
func (e *Engine) Frozen() bool {
	v := e.view.Load()
	bits := e.unusual.Load()
	return bits&frozen != 0 || bits&undecided != 0 && (v == nil || !v.Replica) || v != nil && v.Held != nil
}

// PauseLeftMs returns how long the pause still lasts at nowMs, 0 when there is
// none.
func (e *Engine) PauseLeftMs(nowMs int64) int64 {
	if e.unusual.Load()&paused == 0 {
		return 0
	}
	return max(e.pauseEnd.Load()-nowMs, 0)
}

// PausesAll reports whether the last pause postpones all commands, and not only those that may write.
func (e *Engine) PausesAll() bool { return e.unusual.Load()&pausedAll != 0 }

// Watch has the commands executed from now on told to Hooks.OnCommand, or no
// longer. To turn it on the world must stand still.
func (e *Engine) Watch(on bool) {
	if on {
		e.unusual.Or(monitored)
		return
	}
	e.unusual.And(^monitored)
}

// refreshState reads what others may have changed while the worker was outside of the gate: what is
// unusual, whether commands feed their effects, and whether their keys are counted.
func (w *Worker) refreshState() {
	w.unusual, w.route.View = w.e.unusual.Load(), w.route.present()
	if w.loads {
		w.unusual &^= tracked // clients that cache are told when all data have been loaded
	}
	w.updateFeeding()
	if hot := w.e.hot.Load(); hot != w.reporter.meter.hot {
		w.reporter.countIn(hot)
	}
	if w.unusual&paused != 0 && w.e.PauseLeftMs(w.ctx.Now) == 0 {
		w.e.Unpause()
		w.unusual &^= paused
	}
	w.ctx.KeepExpired = w.unusual&(halted|replica|loading|slowScript|importing) != 0
	w.maintainer.SetIdle(w.unusual&(halted|loading|keepsAll|slowScript) != 0)
	w.tracker.observeLater(w.unusual&tracked != 0)
}

// feedMonitors tells the monitors of the command that has just been executed, also by the link to
// a master.
func (w *Worker) feedMonitors(s *command.Session, spec *command.Spec, args [][]byte) {
	own := s.Flags&(command.Internal|command.MasterLink) == command.Internal
	if spec.Flags&(command.SkipMonitor|command.Admin) != 0 || own || w.e.hooks.OnCommand == nil {
		return
	}
	w.out.B = append(w.out.B, w.e.hooks.OnCommand(s, spec, args)...)
}

// feedMonitors tells the monitors of EVAL, before they hear of the commands of its script. They hear of it once, also when
// the script begins again or a debugger follows it.
func (sc *scripting) feedMonitors(s *command.Session, spec *command.Spec, args [][]byte) {
	if sc.e.hooks.OnCommand != nil && s.Flags&command.Internal == 0 && s.Debugger == nil && !sc.restart.again && !sc.w.ctx.LeftLoop() {
		sc.e.hooks.OnCommand(s, spec, args)
	}
}
