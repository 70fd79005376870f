package engine

import (
	"bytes"
	"time"

	"kvorum/acl"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/feed"
	"kvorum/resp"
	"kvorum/script"
)

// Scripts. EVAL is a command that runs exclusively, like FLUSHALL: its handler calls scripting.run, and the
// commands of the script are calls under the same locks. What they change is one record of the feed.

// Error replies to commands of scripts.
const (
	errScriptUnknown  = "-ERR Unknown Redis command called from script"
	errScriptArity    = "-ERR Wrong number of args calling Redis command from script"
	errScriptRefused  = "-ERR This Redis command is not allowed from script"
	errScriptReadOnly = "-ERR Write commands are not allowed from read-only scripts."
	errScriptStale    = "-ERR Can not execute the command on a stale replica"
)

// scripting runs the scripts of a worker. It implements script.Host.
type scripting struct {
	w      *Worker
	e      *Engine
	runner *script.Runner // nil before the first script
	known  knownScripts

	runningScript
	restart restart
	chosen  chosenFeed // where effects go after redis.set_repl

	busyThreshold int64 // ticks that a script may run before clients get BUSY
	keys          []keyspace.Key
	reply         resp.Writer    // reply of the script; its buffer is kept
	ended         bool           // a script has ended, and hasFailed has not been asked yet
	outcome       script.Outcome // what the last script ended with
}

// runningScript is a script, or a function, that runs.
type runningScript struct {
	client  *command.Session // client that runs the script; nil if no script runs
	spec    *command.Spec    // row of EVAL, or of the command like it
	request [][]byte         // arguments of that command
	name    string
	flags   script.Flags

	readOnly    bool // the script may not write
	wrote       bool // the script has changed data
	calledWrite bool // the script has called a command that writes, whether or not that changed data
	acted       bool // the script has called a command or written to the log, which must not happen twice
	killed      bool // SCRIPT KILL has ended the script

	began  int64 // ticks at the beginning of the script
	heapAt int64 // size of Go's heap in bytes when the script had run for heapCheckNs; 0 before
	restAt int64 // ticks from which on the script lets others get BUSY
}

// begin begins a script for a handler, at a time of the tick clock. It sets each field: to replace the whole
// struct takes longer than a short script.
func (rs *runningScript) begin(c *command.Ctx, name string, flags script.Flags, readOnly bool, ticks int64) {
	rs.client, rs.spec, rs.request, rs.name, rs.flags = c.Sess, c.Spec, c.Args, name, flags
	rs.readOnly = readOnly || flags&script.NoWrites != 0
	rs.wrote, rs.calledWrite, rs.acted, rs.killed = false, false, false, false
	rs.began, rs.heapAt = ticks, 0
}

// end forgets the script and what belongs to its client.
func (rs *runningScript) end() { rs.client, rs.request = nil, nil }

// runs reports whether a script runs.
func (rs *runningScript) runs() bool { return rs.client != nil }

// runScript runs a script for a handler and writes its reply: Ctx.RunScript.
func (sc *scripting) runScript(c *command.Ctx, sr *script.Script, keys, args [][]byte, readOnly bool) {
	sc.restart.script = sr
	sc.run(c, sr.SHA, sr.Flags, readOnly, func(reply *resp.Writer) script.Outcome {
		if sc.runner == nil {
			sc.runner = script.NewRunner(sc, command.RedisVersion, command.RedisVersionNumber)
		}
		if d := c.Sess.Debugger; d != nil {
			return sc.runner.Debug(d, sr, keys, args, reply)
		}
		return sc.runner.Run(sr, keys, args, reply)
	})
}

// runFunction runs a function for a handler and writes its reply: Ctx.RunFunction.
func (sc *scripting) runFunction(c *command.Ctx, f *script.Function, keys, args [][]byte, readOnly bool) {
	sc.run(c, f.Name, f.Flags, readOnly, func(reply *resp.Writer) script.Outcome {
		return sc.e.Functions.Call(sc, f, keys, args, reply)
	})
}

// run runs a program for a handler: program writes its reply.
func (sc *scripting) run(c *command.Ctx, name string, declared script.Flags, readOnly bool, program func(reply *resp.Writer) script.Outcome) {
	w, s, spec, request := sc.w, c.Sess, c.Spec, c.Args
	if text := sc.refusal(s, spec, declared, readOnly); text != "" {
		c.Err(text)
		return
	}
	db, proto, flags, last := s.DB, s.Proto, s.Flags, s.LastCmd
	sc.begin(c, name, declared, readOnly, w.time.last)
	sc.restAt = sc.began + sc.busyThreshold
	w.route.beginScript(s, db, c.Keys)
	s.Flags |= command.InExec | command.InScript
	c.World = scriptWorld{sc.e}
	readAt := w.time.stop()
	// The reply of the script follows those of its commands in the buffer, and takes their place.
	start := len(w.out.B)
	reply := &sc.reply
	reply.B, reply.Proto, reply.InPieces, reply.Whole = reply.B[:0], proto, w.out.InPieces, w.out.Whole
	w.out.InPieces = false // the script reads the replies of its commands from one buffer
	sc.outcome = program(reply)
	w.out.InPieces = reply.InPieces
	sc.ended = true
	sc.endRests()
	sc.Replicate(toBoth)
	s.DB, s.Proto, s.LastCmd = db, proto, last
	s.Flags = s.Flags&^(command.InExec|command.InScript) | flags&command.InExec
	w.time.goOn(readAt)
	w.time.measureFrom(sc.began)
	sc.end()
	c.World = sc.e
	if sc.outcome == script.Failed && !sc.restart.needed {
		line, _, _ := bytes.Cut(reply.B, []byte{'\r'})
		c.St.Errors++
		c.St.OnError(string(line))
	}
	if s.AfterScript != nil || reply.IsCut() {
		s.Task = replyAfterScript(s, reply)
	}
	w.out.B, w.out.Proto = append(w.out.B[:start], reply.B...), proto
	c.Begin(s, spec, request)
	if cap(reply.B) > replyKept {
		reply.B = nil
	}
}

// replyAfterScript returns a Task that does what is left of a script's commands, and then gives the reply.
func replyAfterScript(s *command.Session, reply *resp.Writer) command.Task {
	after := s.AfterScript
	s.AfterScript = nil
	late, cut := reply.Split(0)
	if !cut {
		late.B, reply.B = reply.B, nil
	}
	return func(out *resp.Writer) {
		if after != nil {
			after()
		}
		out.Move(&late)
	}
}

// hasFailed returns whether the command that has just run has failed: for a script, which may have caught
// errors of its commands, the reply counts and not that there were errors.
func (sc *scripting) hasFailed(failed bool) bool {
	if !sc.ended {
		return failed
	}
	sc.ended = false
	return sc.outcome != script.Fine
}

// replyKept is the largest buffer for replies, in bytes, that is kept for the next script.
const replyKept = 1 << 20

// Values for Replicate: who gets the effects. Scripts begin with both.
const (
	toAOF = 1 << iota
	toReplicas
	toBoth = toAOF | toReplicas
)

// scriptWorld is the World of commands that a script calls. Their Tasks run at once, in the batch of the
// script, and need no pass.
type scriptWorld struct{ *Engine }

// Pass implements command.World.
func (scriptWorld) Pass() command.Pass { return command.NoPass{} }

// Call implements script.Host.
func (sc *scripting) Call(args [][]byte, proto uint8) (reply []byte) {
	w, s := sc.w, sc.client
	start := len(w.out.B)
	w.out.Proto = proto
	spec, text := sc.find(args)
	if text == "" {
		sc.keys = w.finder.append(sc.keys[:0], spec, args)
		if !sc.hasLocksFor(spec, sc.keys) {
			text = sc.lockMore(spec, sc.keys)
		}
		if sc.restart.needed {
			return nil
		}
	}
	sc.acted = true
	if text == "" {
		if text = sc.forbidden(spec, args); text == "" && w.route.View != nil {
			oneSlot := sc.flags&(script.AllowCrossSlot|script.Declared) == script.Declared
			text = w.route.inScript(s, spec, args, sc.keys, oneSlot)
		}
	}
	if text != "" {
		w.admission.reply(s, spec, text)
		if w.relays && spec == nil {
			w.master.unknownInScript(args, w.out.B[start:])
		}
	} else {
		dirty := w.totals.Dirty
		sc.calledWrite = sc.calledWrite || spec.Flags&command.Write != 0
		failed := w.call(s, spec, args, sc.keys)
		if s.Task != nil && spec.Flags&command.NoScript == 0 {
			sc.finish(s)
		}
		if s.Task != nil || len(w.out.B) == start {
			// DEBUG SET-DISABLE-DENY-SCRIPTS has let the command in. Its Task may ask event loops that wait for the
			// script, or it has no reply.
			s.Task, failed = nil, true
			w.out.B = w.out.B[:start]
			w.out.Err(errScriptRefused)
		}
		w.account(s, spec, args, failed)
		sc.wrote = sc.wrote || w.totals.Dirty != dirty
	}
	reply = w.out.B[start:]
	w.out.B = w.out.B[:start]
	return reply
}

// finish runs the Task that a command of the script has left.
func (sc *scripting) finish(s *command.Session) {
	task, rest := s.Task, resp.Writer{Proto: sc.w.out.Proto}
	s.Task = nil
	task(&rest)
	for _, piece := range rest.Take() {
		sc.w.out.B = append(sc.w.out.B, piece...)
	}
}

// find returns the row of a command that a script calls, or the error.
func (sc *scripting) find(args [][]byte) (spec *command.Spec, text string) {
	spec = sc.e.Table.Lookup(args[0])
	if spec != nil && len(spec.Subs) > 0 {
		if len(args) > 1 {
			spec = spec.Sub(args[1])
		} else if spec.Handler == nil {
			return spec, errScriptArity
		}
	}
	switch {
	case spec == nil:
		return nil, errScriptUnknown
	case !spec.ArityOK(len(args)):
		return spec, errScriptArity
	case spec.Flags&command.NoScript != 0 && !spec.InScripts && !sc.e.slow.all, spec.Mode == command.Transaction, spec.FromServers, spec.RunsScripts:
		return spec, errScriptRefused
	}
	return spec, ""
}

// forbidden returns why a command of a script may not run now, "" if it may.
func (sc *scripting) forbidden(spec *command.Spec, args [][]byte) string {
	w, s := sc.w, sc.client
	if text, _ := w.admission.refusal(s, spec, args, sc.keys, sc.spec, inScript); text != "" {
		return "-ERR ACL failure in script: " + text
	}
	full := spec.Flags&command.DenyOOM != 0 && w.maintainer.Limited() && w.maintainer.WasFull(args)
	more := breaksReadOnly.when(sc.readOnly && spec.Flags&mayPropagate != 0) |
		scriptHasWrite.when(sc.calledWrite) |
		outOfMemory.when(full && sc.flags&script.AllowOOM == 0)
	return w.admission.errorOf(w.admission.decide(scriptCalls, s, spec, spec.Flags, more), spec)
}

// Log implements script.Host.
func (sc *scripting) Log(level int, text string) {
	sc.acted = true
	if sc.e.hooks.OnScriptLog != nil {
		sc.e.hooks.OnScriptLog(level, text)
	}
}

// Replicate implements script.Host.
func (sc *scripting) Replicate(to int) {
	c, chosen := &sc.w.ctx, &sc.chosen
	if c.Feed == nil {
		return
	}
	if chosen.all != nil {
		c.Feed = chosen.all
	}
	*chosen = chosenFeed{}
	if to != toBoth {
		*chosen = chosenFeed{c: c, all: c.Feed, ring: sc.w.recorder.Ring, to: to}
		c.Feed = chosen
	}
}

// chosenFeed takes the effects of a script that has said who is to get them. It implements
// command.Effects.
type chosenFeed struct {
	c    *command.Ctx
	all  command.Effects // feed of the worker; nil while the script does not choose
	ring *feed.Ring
	to   int
}

// Append implements command.Effects. That a key has expired is for everybody.
func (f *chosenFeed) Append(db int, args ...[]byte) {
	switch {
	case f.c.Unasked:
		f.all.Append(db, args...)
	case f.to == toAOF:
		f.ring.AppendForAOF(db, args...)
	case f.to == toReplicas:
		f.all.AppendControl(db, args...)
	}
}

// AppendControl implements command.Effects.
func (f *chosenFeed) AppendControl(db int, args ...[]byte) {
	if f.to&toReplicas != 0 {
		f.all.AppendControl(db, args...)
	}
}

// MayRun implements script.Host.
func (sc *scripting) MayRun(args [][]byte) (may, ok bool) {
	spec := sc.e.Table.Find(args)
	if spec == nil {
		return false, false
	}
	limits := sc.client.User.Limits()
	if limits == nil {
		return true, true
	}
	why, _ := limits.Check(sc.w.ctx.Permissions.Request(spec, args, sc.client.DB.Index(), sc.e.KS.DBCount()))
	return why == acl.Allowed, true
}

// Seconds implements script.Host.
func (sc *scripting) Seconds() float64 {
	return float64(sc.e.clock.TicksToNs(sc.e.clock.Ticks())) / float64(time.Second)
}
