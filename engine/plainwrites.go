package engine

import (
	"kvorum/command"
	"kvorum/resp"
)

// The fast path of a master's stream. One goroutine applies the stream, so its time per write is the ceiling of a replicated deployment.
//
// Nearly all of a stream is plain writes: commands on named keys, outside of transactions, that succeed at once. A run of them needs
// none of the bookkeeping for scripts and errors, and goes into this server's own stream in one piece. They are still executed one by
// one, under the locks of their keys, so readers see the master's order.
//
// The offset is behind the data during a run, by at most one batch. No snapshot sees that, because the worker stays inside the gate.
// And no change of this server's own can come between in its AOF, because a replica that is writable or evicts has no runs.

// takesPlainWrites reports whether the state of the server and of the session allows a run.
func (ms *masterStream) takesPlainWrites(s *command.Session) bool {
	return ms.w.unusual&(readOnly|noWrites) == readOnly && s.Txn == nil && !ms.evicts()
}

// isPlainWrite reports whether a request, whose first byte is given, may be part of a run.
func isPlainWrite(req *resp.Request, spec *command.Spec, first byte) bool {
	if spec == nil || req.Inline || first != '*' {
		return false
	}
	return spec.Mode == command.LocksKeys && spec.Flags&(command.Write|command.Admin) == command.Write && spec.HighestDB == nil
}

// runPlainWrites executes the requests from to n of the batch while they are plain writes. in begins with the first of them. It returns
// how many requests and bytes are done with. A write that fails, has to wait or leaves the loop is completed on the usual path, and
// ends the run.
func (ms *masterStream) runPlainWrites(s *command.Session, from, n int, in []byte) (count, size int) {
	w, b := ms.w, &ms.w.batch
	seq, beganMs := ms.e.KS.Pins.Seq(), w.ctx.Now
	ms.outcome.stopped = false
	ms.inRun = true
	for i := from; i < n && w.ctx.Now == beganMs; i++ { // after slow writes the master must see progress, or it stops pacing
		req, spec, keys := b.request(i)
		if !isPlainWrite(req, spec, in[size]) {
			break
		}
		if ms.e.KeyPositions.piece != 0 {
			ms.e.KeyPositions.record(spec, keys)
		}
		if spec.PrefetchArg > 0 && i+1 < n {
			w.ctx.Next = b.nextElement(i)
		}
		dirty := w.totals.Dirty
		ms.raw, w.out.B = in[size:size+req.Size], w.out.B[:0]
		w.execute(s, spec, req.Args, keys)
		w.ctx.Next = nil

		postponed := s.Flags&command.Postponed != 0
		if postponed || s.Task != nil || isError(w.out.B) {
			ms.endRun(s, in[:size])
			ms.beginOutcome(spec, req.Args, dirty)
			if !postponed {
				ms.passOn(s, req.Args)
			}
			ms.complete(s, spec, req.Args, keys, seq)
			if ms.outcome.stopped {
				return count, size
			}
			return count + 1, size + req.Size
		}
		count, size = count+1, size+req.Size
	}
	ms.raw = nil
	ms.endRun(s, in[:size])
	return count, size
}

// endRun adds the writes of a run to this server's stream.
func (ms *masterStream) endRun(s *command.Session, raw []byte) {
	ms.inRun = false
	if len(raw) > 0 {
		ms.e.Feed.AppendRaw(raw, s.DB.Index())
	}
}
