package engine

import (
	"kvorum/command"
	"kvorum/resp"
)

// A command that goes on in a Task counts when the Task is done, with the time of
// both: until then it is like a command that is still being executed.

func unfinished(spec *command.Spec, args [][]byte) *command.Unfinished {
	own, _ := command.CopyArgs(args)
	return &command.Unfinished{Spec: spec, Args: own, BriefTask: spec.BriefTask}
}

// RunTask runs the Task of a session, appends its reply to out and counts the command. If the Task asks for
// Unfinished.Repeat, it stays the session's Task. Called by the worker's goroutine between batches.
func (w *Worker) RunTask(s *command.Session, out []byte) []byte {
	task := s.Task
	s.Task = nil
	rest := resp.Writer{Proto: s.Proto, B: out[len(out):]} // a reply that fits is written where it belongs
	start := w.e.clock.MonoNs()
	task(&rest)
	if u := s.Unfinished; u != nil && u.Repeat {
		u.Brief, u.Repeat, s.Task = false, false, task
		return out
	}
	pieces := rest.Take()
	w.Finish(s, w.e.clock.MonoNs()-start, pieces)
	for _, piece := range pieces {
		out = append(out, piece...)
	}
	return out
}

// Finish counts the command whose Task has run for some nanoseconds and gave the
// reply, in pieces, which are borrowed. Called by the worker's goroutine between
// batches.
func (w *Worker) Finish(s *command.Session, ns int64, pieces [][]byte) {
	u := s.Unfinished
	if u == nil {
		return
	}
	if w.coroutine.away {
		w = w.coroutine.standIn
	}
	s.Unfinished = nil
	w.begin()
	w.totals.Hits += u.Hits
	w.totals.Misses += u.Misses
	reply, size := pieces[0], 0
	for _, piece := range pieces {
		size += len(piece)
	}
	size += u.Ahead
	failed := u.Ahead == 0 && len(reply) > 0 && reply[0] == '-'
	if failed {
		w.totals.Errors++
		w.totals.NoteError(reply)
	}
	w.totals.NetOut += uint64(size)
	if u.Refused {
		w.totals.PerCommand[u.Spec.ID].Rejected++
	} else {
		spent := u.Ticks + w.e.clock.NsToTicks(ns)
		w.count(u.Spec, spent, failed)
		w.reporter.reportSized(s, u.Spec, u.Args, spent, size)
	}
	switch {
	case u.Unleased:
		w.e.disown(s)
	case u.Spec.Flags&command.Write != 0 && w.route.View != nil:
		w.route.disown(s)
	}
	w.end()
}
