package engine

import (
	"bytes"
	"errors"

	"kvorum/command"
)

// A master propagates only commands that have succeeded. If one of them fails on a replica, the replica has diverged: it lacks
// a write. The stream then ends in front of the failed request. The request never reaches this server's own stream, so no
// offset includes it, whoever reads the offset and when: acknowledgements, sub-replicas, the AOF, an RDB file.
//
//	master    SET a 1 | TS.ADD   t 1 1 | SET b 1
//	replica   SET a 1 |                               the data are the state of the stream at its end
//
//	master    SET a 1 | MULTI | SET b 1 | INCR list | EXEC
//	replica   SET a 1 |                               b is set, so the data are no state of the stream: Partial
//
// These errors are no divergence, and the stream goes on:
//
//   - errors of commands that change no data, such as PUBLISH or an unknown option of REPLCONF;
//   - an error that a script ends with after it has written. Masters before Redis 7 propagate such a script, and have got the
//     same error from the same data. A call of a command that this server lacks is a divergence, even if the script catches it;
//   - all errors on a writable replica, whose clients may have changed the keys;
//   - errors of commands that were executed on a replica that evicts keys by itself, since these keys are missing.
//
// COMPAT: repl-failed-write: Redis logs the error, goes on, and acknowledges the write.

// ErrFailedWrite ends Replicate in front of a request that has failed. Hooks.OnFailedWrite has been told.
var ErrFailedWrite = errors.New("engine: a write of the master's stream has failed")

// StreamError is an error reply to a command of a master's stream.
type StreamError struct {
	Command []byte // name of the command as the master has sent it
	Reply   []byte // without its line end
}

// FailedWrite describes the write at which a replica has diverged.
type FailedWrite struct {
	StreamError
	// Partial says that the request has changed some data, so that they are not the state of the stream at any offset.
	Partial bool
}

// requestOutcome collects the errors of the running request of a master's stream.
type requestOutcome struct {
	spec *command.Spec // nil if the table has no such command
	args [][]byte

	dirtyBefore  uint64 // the worker's count of changes before the request
	dirtyChecked uint64 // the same behind the last command that was checked
	checked      bool   // the reply to the request itself has been checked

	errors  []StreamError // all errors, harmless ones too
	failed  *FailedWrite  // the first error that is a divergence, or nil
	stopped bool          // Hooks.OnFailedWrite has been told
}

// beginOutcome begins the outcome of a request. dirty is the worker's count of changes before it.
func (ms *masterStream) beginOutcome(spec *command.Spec, args [][]byte, dirty uint64) {
	ms.outcome = requestOutcome{spec: spec, args: args, dirtyBefore: dirty, dirtyChecked: dirty}
}

// isError reports whether a reply is an error.
func isError(reply []byte) bool { return len(reply) > 0 && reply[0] == '-' }

// checkReply looks at the reply to the running request, or to a command of the running transaction.
func (ms *masterStream) checkReply(spec *command.Spec, args [][]byte, reply []byte) {
	o := &ms.outcome
	wrote := ms.w.totals.Dirty != o.dirtyChecked
	o.dirtyChecked = ms.w.totals.Dirty
	if !isError(reply) || ms.ended {
		return
	}
	e := newStreamError(args, reply)
	o.errors = append(o.errors, e)
	switch {
	case changesNoData(spec, args):
	case spec != nil && spec.RunsScripts && wrote:
	case spec != nil && spec.Flags&command.Write != 0 && spec.ArityOK(len(args)) && ms.evicts():
	default:
		ms.diverge(e)
	}
}

// unknownInScript is called when a script of the stream calls a command that this server does not have.
func (ms *masterStream) unknownInScript(args [][]byte, reply []byte) {
	if !changesNoData(nil, args) {
		ms.diverge(newStreamError(args, reply))
	}
}

func newStreamError(args [][]byte, reply []byte) StreamError {
	line, _, _ := bytes.Cut(reply, []byte("\r\n"))
	return StreamError{Command: bytes.Clone(args[0]), Reply: bytes.Clone(line)}
}

// evicts reports whether this replica evicts keys that its master still has.
func (ms *masterStream) evicts() bool { return ms.w.unusual&keepsAll == 0 && ms.w.maintainer.Limited() }

// diverge records that the running request has failed, unless the replica is writable.
func (ms *masterStream) diverge(e StreamError) {
	if ms.outcome.failed == nil && ms.w.unusual&ownWrites == 0 {
		ms.outcome.failed = &FailedWrite{StreamError: e}
	}
}

// requestFailed checks the reply to the running request, and reports whether the stream ends in front of the request. It is
// called in the batch that has executed the request, so the hook comes before any snapshot of the data. changedElsewhere
// says that the request has had effects which this worker has not counted.
func (ms *masterStream) requestFailed(reply []byte, changedElsewhere bool) bool {
	o := &ms.outcome
	if !o.checked {
		o.checked = true
		ms.checkReply(o.spec, o.args, reply)
	}
	if o.failed == nil {
		return false
	}
	if !o.stopped {
		o.stopped = true
		o.failed.Partial = changedElsewhere || ms.w.totals.Dirty != o.dirtyBefore
		if ms.e.hooks.OnFailedWrite != nil {
			ms.e.hooks.OnFailedWrite(*o.failed)
		}
	}
	return true
}

// reportErrors counts the errors of the request that has ended, and tells the hook of them.
func (ms *masterStream) reportErrors() {
	for _, e := range ms.outcome.errors {
		ms.w.totals.UnexpectedReplies++
		if ms.e.hooks.OnStreamError != nil {
			ms.e.hooks.OnStreamError(e)
		}
	}
}

// changesNoData reports whether the data are the same with and without a command of the stream. spec is nil if the command is
// unknown or renamed here; then only its name can tell.
func changesNoData(spec *command.Spec, args [][]byte) bool {
	switch {
	case bytes.EqualFold(args[0], clusterName): // CLUSTER FLUSHSLOT of Valkey deletes keys
		return len(args) > 1 && (bytes.EqualFold(args[1], setslotName) || bytes.EqualFold(args[1], syncslotsName) ||
			bytes.EqualFold(args[1], []byte("FAILOVER")))
	case concernsNoData(args), bytes.EqualFold(args[0], scriptName): // a script that is missing stops the stream at its EVALSHA
		return true
	case spec == nil, spec.RunsScripts, spec.Selects():
		return false
	}
	// This includes a MULTI inside a transaction and an EXEC outside of one, as modules of Redis 6 cause them.
	return spec.Flags&command.Write == 0 && spec.ArityOK(len(args))
}

var setslotName, syncslotsName, scriptName = []byte("SETSLOT"), []byte("SYNCSLOTS"), []byte("SCRIPT")
