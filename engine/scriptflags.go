package engine

import (
	"strings"

	"kvorum/command"
	"kvorum/script"
)

// Flags that scripts declare in their first line, and functions when they are registered. They take the
// place of the flags in the row of EVAL or FCALL, for the checks before the command runs or is queued.
// What is known only when a queued script begins is checked then: refusal.

// flagsOf returns the flags of a request that runs a script.
func (sc *scripting) flagsOf(s *command.Session, spec *command.Spec, args [][]byte) command.Flags {
	flags := declaredFlags(spec, sc.declaredBy(s, spec, args))
	sc.w.admission.scriptFlags = flags
	return flags
}

// declaredBy returns the flags that the script of a client's request declares.
func (sc *scripting) declaredBy(s *command.Session, spec *command.Spec, args [][]byte) (declared script.Flags) {
	if s.Flags&command.Internal != 0 {
		return 0
	}
	switch spec.Script {
	case command.ScriptByText:
		declared = script.FlagsOf(args[1])
	case command.ScriptByName:
		if known, _ := sc.known.scriptOf(spec, args[1]); known != nil {
			declared = known.Flags
		}
	default:
		sc.useFunctions()
		if f := sc.e.Functions.Find(args[1]); f != nil {
			declared = f.Flags
		}
	}
	return declared
}

// declaredFlags returns the flags of a command that runs a script with these flags.
func declaredFlags(spec *command.Spec, declared script.Flags) command.Flags {
	if declared&script.Declared == 0 {
		return spec.Flags
	}
	flags := spec.Flags &^ (command.Stale | command.DenyOOM | command.Write | command.MayReplicate | command.Relays)
	if declared&script.NoWrites == 0 {
		flags |= command.Write
	}
	if declared&script.AllowOOM == 0 {
		flags |= command.DenyOOM
	}
	if declared&script.AllowStale != 0 {
		flags |= command.Stale
	}
	return flags
}

// useFunctions compiles the libraries that have come from a file or a master since the last time.
func (sc *scripting) useFunctions() {
	w, host := sc.w, sc.e.hooks.Host
	if host == nil || host.Libraries == nil || sc.e.Functions.Uses(host.Libraries.List()) || !w.stop() {
		return
	}
	_ = sc.e.Functions.Use(host.Libraries.List(), sc, false) // no error unless strict
	w.start()
}

// Errors of scripts that may not run, when that is known only as they begin.
const (
	errScriptMasterDown = "-MASTERDOWN Link with MASTER is down, replica-serve-stale-data is set to 'no' and 'allow-stale' flag is not set on the script."
	errScriptCluster    = "-ERR Can not run script on cluster, 'no-cluster' flag is set."
	errScriptReplica    = "-READONLY Can not run script with write flag on readonly replica"
	errScriptOOM        = "-OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'"
	errScriptUnsaved    = "-MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. " + errScriptBlocked
	errScriptUnlogged   = "-MISCONF Redis is configured to persist data to AOF, but it's currently unable to persist to disk. " + errScriptBlocked + " AOF error: "
	errScriptBlocked    = "Writable scripts are blocked. Use 'no-writes' flag for read only scripts."
	errScriptWrites     = "-ERR Can not execute a script with write flag using *_ro command."
)

// refusal returns why a script that begins now may not run, "" if it may. Usually flagsOf has found that
// out before, and the client has got the error of any command that writes; here end scripts that were
// queued in a transaction before the server knew them, or before its state changed.
func (sc *scripting) refusal(s *command.Session, spec *command.Spec, declared script.Flags, onlyReads bool) string {
	w, more := sc.w, noShebang
	if declared&script.Declared != 0 {
		more = needsNoCluster.when(declared&script.NoCluster != 0 && w.route.View != nil) |
			breaksReadOnly.when(declared&script.NoWrites == 0 && onlyReads) |
			outOfMemory.when(declared&script.AllowOOM == 0 && w.maintainer.Limited() && w.maintainer.WasFull(nil))
	}
	return w.admission.errorOf(w.admission.decide(scriptBegins, s, spec, declaredFlags(spec, declared), more), spec)
}

// scriptMisconf returns the error of a script for the one that other commands get because the disk
// fails.
func scriptMisconf(text string) string {
	if strings.Contains(text, "RDB snapshots") {
		return errScriptUnsaved
	}
	_, reason, _ := strings.Cut(text, ": ")
	return errScriptUnlogged + reason
}
