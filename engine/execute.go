package engine

import (
	"bytes"

	"kvorum/base/refusal"
	"kvorum/command"
	"kvorum/data/keyspace"
)

// execute runs one request: checks, locks, handler, feed, counts. spec is nil
// when the table has no such command or subcommand.
func (w *Worker) execute(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key) {
	if spec == nil && s.Flags&command.Internal != 0 {
		spec = w.e.Table.FromServers(args)
	}
	if spec == nil || !spec.ArityOK(len(args)) || len(spec.Subs) > 0 && spec.Handler == nil {
		s.LastCmd = spec
		w.admission.reject(s, spec, args)
		return
	}
	if w.needsAuth(s) && spec.Flags&command.NoAuth == 0 {
		s.LastCmd = spec
		if !w.admission.guarded(s, spec) {
			w.admission.refuse(s, spec, command.ErrNoAuth)
		}
		return
	}
	if limits := s.User.Limits(); limits != nil && (spec.Channels != command.NoChannels || !limits.Passes(spec.ID, keys)) &&
		w.admission.lacksPermission(s, spec, args) {
		return
	}
	flags := spec.Flags
	if w.batch.scripts && spec.RunsScripts {
		flags = w.scripting.flagsOf(s, spec, args)
	}
	if w.route.View != nil && w.route.misrouted(s, spec, flags, args, keys) {
		return
	}
	counted := ^command.Flags(0) // flags that go into s.Ran
	if w.unusual != 0 || s.Flags&(command.Replica|command.Throttled) != 0 {
		if w.admission.forbids(s, spec, flags, args) {
			return
		}
		if w.admission.promisesNothing(s, spec) {
			counted = 0
		}
	}
	if (w.maintainer.Limited() || s.Flags&command.Internal != 0) && w.lacksMemory(s, spec, flags, args) {
		return
	}
	if forbiddenWhileSubscribed(s, spec) {
		w.admission.refuse(s, spec, errSubscribed(spec))
		return
	}
	if w.unusual&tracked != 0 {
		w.tracker.beforeCommand(s)
	}
	if s.Txn != nil && w.queue(s, spec, flags, args) {
		return
	}
	if flags&command.ReadOnly != 0 && w.e.KeyPositions.complete.Load() && w.noteRead(s, spec, keys) {
		counted &^= command.ReadOnly
	}
	failed, ran := false, true
	s.Ran |= flags & counted
	switch spec.Mode {
	case command.Exclusive:
		if w.admission.guarded(s, spec) {
			return
		}
		s.Ran |= dataFlags(s, spec, flags) & counted
		failed, ran = w.runConfinedOrExclusively(s, spec, args, keys)
	case command.Transaction:
		s.Ran |= dataFlags(s, spec, flags)
		failed, ran = w.transaction.exec(s, spec, args)
	default:
		failed, ran = w.runLocked(s, spec, args, keys)
	}
	if !ran {
		return
	}
	if len(w.waiters.late) > 0 {
		w.waiters.serveLate()
	}
	if spec.Flags&changesView != 0 {
		w.renew(s)
	}
	w.account(s, spec, args, failed)
	w.out.Proto = s.Proto
}

// runConfinedOrExclusively runs a command of the mode Exclusive. A script that keeps to its keys needs only their locks.
func (w *Worker) runConfinedOrExclusively(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key) (failed, ran bool) {
	if spec.Script != command.NoScriptArg && !w.master.scripted && s.Debugger == nil && w.scripting.known.isConfined(spec, args) {
		return w.scripting.runConfined(s, spec, args, keys)
	}
	return w.runExclusively(s, spec, args, keys)
}

// guarded refuses a command that the row keeps from the client, and reports
// whether it did.
func (ad *admission) guarded(s *command.Session, spec *command.Spec) bool {
	if spec.Guard == nil {
		return false
	}
	text := spec.Guard(ad.e.hooks.Host, s)
	if text == "" {
		return false
	}
	s.LastCmd = spec
	ad.refuse(s, spec, text)
	return true
}

// refuse replies the error of a command that is not executed.
func (ad *admission) refuse(s *command.Session, spec *command.Spec, text string) {
	// COMPAT: repl-unknown: a writable replica executes the other commands of its master's transaction.
	if s.Txn != nil && s.Flags&command.MasterLink == 0 {
		s.Txn.Failed = true
	}
	if spec != nil {
		if spec.Mode == command.Transaction {
			text = ad.abort(s, text)
		}
	}
	ad.reply(s, spec, text)
}

// reply replies and counts the error of a command that is not executed.
func (ad *admission) reply(s *command.Session, spec *command.Spec, text string) {
	if spec != nil {
		ad.totals.PerCommand[spec.ID].Rejected++
	}
	ad.out.Err(text)
	ad.totals.Errors++
	ad.totals.CountError(text)
	ad.noteRefusal(s, spec, text)
}

// noteRefusal remembers an error reply if it shows a misconfigured application. Without a spec, only the errors of EXEC can.
func (ad *admission) noteRefusal(s *command.Session, spec *command.Spec, text string) {
	name := "exec"
	if spec != nil {
		name = spec.FullName()
	}
	code, ok := refusal.Of(text, name)
	isApplication := s.Peer != nil && s.User != nil && !s.Tool && !refusal.IsTool(s.Name)
	if ok && isApplication {
		ad.e.Refusals.Add(refusal.Refusal{Code: code, Client: s.ID, AtMs: ad.ctx.Now, Command: name, User: s.User.Name(), Address: s.Peer.RemoteAddr()})
	}
}

// The words that a request and a header line of HTTP begin with.
var (
	httpPost = []byte("post")
	httpHost = []byte("host:")
)

// reject replies why a request names no command that could run.
//
// COMPAT: http-replies: replies to requests before the one of a client that
// speaks HTTP are still sent.
func (ad *admission) reject(s *command.Session, spec *command.Spec, args [][]byte) {
	if spec == nil {
		if bytes.EqualFold(args[0], httpPost) || bytes.EqualFold(args[0], httpHost) {
			s.Flags |= command.CloseAfterReply
			if ad.e.hooks.OnAttack != nil {
				ad.e.hooks.OnAttack(s)
			}
			return
		}
		ad.refuse(s, nil, ad.e.Table.ErrUnknown(args))
		return
	}
	ad.refuse(s, spec, spec.ErrArity())
}
