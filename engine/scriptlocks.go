package engine

import (
	"errors"
	"runtime"
	"strings"

	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/script"
	"kvorum/script/lua"
)

// Scripts that keep to their keys. The text of most scripts shows that they touch nothing but their
// declared keys: redis.call("get", KEYS[1]). Such a script runs under the locks of these keys, like any
// command, so that scripts with other keys run at the same time. All others run exclusively, because a
// script cannot be undone when it turns out to need another key.
//
// The text only decides how a script begins. Whether it keeps to its keys is checked at each command, by
// the locks that the script has (hasLocksFor). A script that turns out to need another key begins again, exclusively, if
// it has called no command yet and written nothing to the log: what others have seen must not happen twice. Else it
// takes the missing lock, but waits for this no longer than lockTimeoutNs: whoever has the lock may wait for one of
// the script's own.
//
// A script runs exclusively, too, if its text does not show that it ends soon (lua.Uses.Long). While it has locks,
// event loops may wait for them, and then nobody tells their clients that the server is busy. For the same
// reason a script that has run for confinedNs begins again, exclusively, if it has not acted yet.

// restart says whether the running script can, or has to, begin again, exclusively.
type restart struct {
	script   *script.Script // the running script; that of the last one while a function runs
	possible bool           // the script can begin again as long as it has not acted: runConfined
	needed   bool           // the script has to begin again
	again    bool           // the script runs for the second time: monitors have heard of it
}

// knownScripts finds the scripts that requests run.
type knownScripts struct {
	*conditions
	e    *Engine
	last *script.Script // script that was looked up last

	// kept has the scripts of the running transaction, by name, if other workers may evict or flush them meanwhile; else it is nil.
	kept map[string]*script.Script
}

// isConfined reports whether a request runs a script that keeps to its declared keys.
func (ks *knownScripts) isConfined(spec *command.Spec, args [][]byte) bool {
	if spec.Script == command.NoScriptArg {
		return false
	}
	s, _ := ks.scriptOf(spec, args[1]) // the handler replies the error
	return s != nil && s.KeepsToKeys(ks.e.namesItsKeys)
}

// scriptOf returns the script that an argument of a command means: Ctx.FindScript.
func (ks *knownScripts) scriptOf(spec *command.Spec, arg []byte) (*script.Script, error) {
	s, err := ks.cached(spec, arg)
	switch {
	case ks.kept == nil:
	case s != nil:
		ks.kept[s.SHA] = s
	case spec.Script == command.ScriptByName:
		s = ks.kept[strings.ToLower(string(arg))]
	}
	return s, err
}

// cached is scriptOf by the cache of scripts alone.
func (ks *knownScripts) cached(spec *command.Spec, arg []byte) (*script.Script, error) {
	if spec.Script == command.ScriptByName {
		if s := ks.e.Scripts.Named(ks.last, arg); s != nil {
			return s, nil
		}
		s := ks.e.Scripts.Find(arg)
		if s != nil {
			ks.last = s
		}
		return s, nil
	}
	if s := ks.e.Scripts.Again(ks.last, arg); s != nil {
		return s, nil
	}
	// Old masters and AOFs send the text of a script once, and only its name from then on.
	s, err := ks.e.Scripts.Add(arg, ks.relays || ks.loads)
	if err == nil {
		ks.last = s
	}
	return s, err
}

// confinedNs is how long a script may hold the locks of its keys if it could as well run exclusively.
const confinedNs = 10_000_000

var errRunExclusively = errors.New("engine: the script has to run alone")

// hasLocksFor reports whether a command can run under the locks that its script has.
func (sc *scripting) hasLocksFor(spec *command.Spec, keys []keyspace.Key) bool {
	w := sc.w
	if w.locks.all {
		return true
	}
	for i := range keys {
		if !w.locks.holds(keyspace.ShardOf(keys[i].Hash)) {
			return false
		}
	}
	return spec.Mode == command.LocksKeys && !spec.BriefTask && !w.e.KS.Pins.HasAny(keys)
}

// lockTimeoutNs is how long a script that has acted waits for a lock that it lacks.
const lockTimeoutNs = 100_000_000

const errNeedsMore = "-ERR The script needs more than the keys that it has declared. Call it again: it will run alone"

// lockMore is called before a command for which the locks of its script do not suffice. It returns the error
// of the command, or "" if the script has all locks that it needs. The script begins again if restart.needed is set.
func (sc *scripting) lockMore(spec *command.Spec, keys []keyspace.Key) (refusal string) {
	w := sc.w
	sc.restart.script.SetExclusive()
	if sc.restart.possible && !sc.acted {
		sc.restart.needed = true
		return errNeedsMore
	}
	end := sc.e.clock.Ticks() + sc.e.clock.NsToTicks(lockTimeoutNs)
	for i := range keys {
		shard := keyspace.ShardOf(keys[i].Hash)
		for !w.locks.holds(shard) && !w.locks.tryAdd(shard) {
			if sc.e.clock.Ticks() > end {
				return errNeedsMore
			}
			runtime.Gosched()
		}
		if w.unusual&tracked != 0 {
			w.tracker.observeShard(shard)
		}
		w.waiters.serveLater(sc.client.DB, keys[i])
	}
	if !sc.hasLocksFor(spec, keys) {
		return errNeedsMore
	}
	return ""
}

// runConfined runs a script under the locks of its declared keys. ran is false when it has to wait for
// long commands.
func (sc *scripting) runConfined(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key) (failed, ran bool) {
	w := sc.w
	held, ok := w.lockKeys(s, true, keys, 0)
	if !ok {
		return false, false
	}
	if w.route.gone(s, spec, args, keys) {
		w.unlockKeys()
		return false, false
	}
	sc.restart.possible = true
	start := len(w.out.B)
	failed = w.call(s, spec, args, keys)
	sc.restart.possible = false
	w.settle(s, args, held)
	w.unlockKeys()
	if sc.restart.needed {
		sc.restart.needed = false
		w.out.B = w.out.B[:start]
		sc.restart.again = true
		failed, ran = w.runExclusively(s, spec, args, keys)
		sc.restart.again = false
		return failed, ran
	}
	return failed, true
}

// namesItsKeys reports whether all keys of a command are declared keys of the script that calls it. The
// Task of INFO looks at all data, so that the script has to run exclusively.
func (e *Engine) namesItsKeys(use lua.CommandUse) bool {
	spec := e.Table.Lookup([]byte(use.Name))
	if spec == nil || len(spec.Subs) > 0 || spec.Mode != command.LocksKeys || spec.Flags&command.NoScript != 0 || spec.BriefTask {
		return false
	}
	fixed := len(use.Args)
	open := fixed > 0 && use.Args[fixed-1].Rest
	if open {
		fixed--
	}
	// A few more arguments show whether keys could be among those whose number is not known.
	const more = 8
	for extra := 0; extra <= more; extra++ {
		first, last, step, ok := spec.KeyRange(1 + fixed + extra)
		if !ok {
			return false
		}
		for i := first; first > 0 && i <= last && i <= fixed+extra; i += step {
			if i <= fixed && !use.Args[i-1].Key || i > fixed && !use.Args[fixed].Key {
				return false
			}
		}
		if !open {
			break
		}
	}
	return true
}
