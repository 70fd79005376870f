package engine

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"

	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/pubsub"
	"kvorum/resp"
)

// Role is what the server's place in replication means for commands.
type Role struct {
	Replica     bool // the data are a master's: nothing expires or is evicted here, and what clients change is in no stream
	ReadOnly    bool // clients of a replica cannot change them
	KeepsAll    bool // nothing is evicted here, and no command refused for want of memory
	Stale       bool // the master is out of reach, and clients are not to see data of yesterday
	FewReplicas bool // too few replicas follow for clients to change anything
}

// SetRole puts a role in force for all commands that begin later. To become a replica,
// or cease to be one, the world must stand still, and no long command be under way.
func (e *Engine) SetRole(r Role) {
	if r.Replica {
		defer e.Bus.BeginIdleness(pubsub.IsReplica)
	} else {
		e.Bus.EndIdleness(pubsub.IsReplica, false)
	}
	bits := uint32(0)
	for _, b := range []struct {
		on  bool
		bit uint32
	}{{r.Replica, replica}, {r.Replica && r.ReadOnly, readOnly}, {r.Replica && !r.ReadOnly, ownWrites}, {r.Replica && r.Stale, stale}, {r.Replica && r.KeepsAll, keepsAll}, {!r.Replica && r.FewReplicas, fewReplicas}} {
		if b.on {
			bits |= b.bit
		}
	}
	for {
		old := e.unusual.Load()
		if e.unusual.CompareAndSwap(old, old&^roles|bits) {
			if old&^bits&(replica|keepsAll) != 0 {
				e.ResetBaseline() // the master's stream has not waited for eviction
			}
			if old&roles != bits {
				e.wakeLoops() // a new master deletes what has expired, and may have to evict keys
			}
			return
		}
	}
}

// feeds reports whether commands feed their effects. A replica's stream is its master's,
// whatever its clients do: what they change goes to its AOF only, if there is one.
func (e *Engine) feeds() bool {
	return e.Feed.Enabled() && (e.unusual.Load()&replica == 0 || e.Feed.Diverts())
}

// IsReplica reports whether the data are a master's.
func (e *Engine) IsReplica() bool { return e.unusual.Load()&replica != 0 }

// LacksGoodReplicas reports whether writes are refused because of min-replicas-to-write. Any goroutine.
func (e *Engine) LacksGoodReplicas() bool { return e.unusual.Load()&fewReplicas != 0 }

// Replicate executes the whole requests at the start of in, part of a master's stream,
// in the name of session s, and adds them to this server's own stream. It returns the
// bytes used. The next call goes on with the bytes behind them, and does not look at the
// beginning of an incomplete request again; need is how many bytes that request has up to
// the end of the argument that is arriving, 0 if that is unknown. Requests of a transaction
// reach the stream with its EXEC: until then Forget takes them back. A pause of clients ends
// the call early. The error is one of protocol, ErrMasterScript, ErrScriptEnded, ErrFailedWrite, or a MissingDBError.
func (w *Worker) Replicate(s *command.Session, in []byte) (used, need int, err error) {
	w.out.begin(nil, s.Proto)
	w.relays = true
	w.begin()
	used, need, err = w.master.executeAll(s, in)
	w.end()
	w.Broadcast()
	w.out.B = nil
	if w.master.works {
		w.master.works = false
		w.e.noteStreamed()
	}
	return used, need, err
}

// masterStream is the part of a worker that executes the stream of a master.
type masterStream struct {
	w       *Worker
	e       *Engine
	raw     []byte // bytes of the running request, until they are in this server's stream
	heldRaw []byte // bytes of a transaction that has begun and not ended yet
	outcome requestOutcome

	// The running request, or one in the running transaction, is a script. The AOF of this server gets
	// what the script changes.
	scripted bool
	ended    bool // the running script was ended before it was done: EndScripts
	works    bool // the running call of Replicate has found more than heartbeats
	inRun    bool // runPlainWrites adds the running request to the stream
}

// executeAll is Replicate within a batch.
func (ms *masterStream) executeAll(s *command.Session, in []byte) (used, need int, err error) {
	b, limits := &ms.w.batch, ms.w.limits(s)
	for used < len(in) && ms.w.unusual&paused == 0 {
		n, size, more, perr := b.parse(&s.Parser, in[used:], &limits)
		ms.works = ms.works || n > 0 && !b.onlyHeartbeats(n, size)
		ms.e.KeyPositions.prefetch(b.keys)
		b.prefetchDeeply(s.DB, n)
		for i := 0; i < n; {
			req, spec, keys := b.request(i)
			if isPlainWrite(req, spec, in[used]) && ms.takesPlainWrites(s) {
				count, done := ms.runPlainWrites(s, i, n, in[used:])
				i, used, size = i+count, used+done, size-done
				if ms.outcome.stopped {
					return used, 0, ErrFailedWrite
				}
				continue
			}
			if req.Inline {
				return used, 0, ErrMasterInline
			}
			if ms.lacksScript(spec, req.Args) {
				return used, 0, ErrMasterScript
			}
			if db := ms.missingDB(spec, req.Args); db > 0 {
				return used, 0, MissingDBError{db}
			}
			ms.execute(s, spec, req.Args, keys, in[used:used+req.Size])
			if ms.ended {
				ms.ended = false
				return used, 0, ErrScriptEnded
			}
			if ms.outcome.stopped {
				return used, 0, ErrFailedWrite
			}
			i, used, size = i+1, used+req.Size, size-req.Size
		}
		if perr != nil {
			return used, 0, perr
		}
		if size > 0 {
			ms.passBlanks(s, in[used:used+size])
			used += size
		}
		if n < batchMax {
			return used, more, nil
		}
	}
	return used, 0, nil
}

// passBlanks adds empty lines of a master's stream, behind which no whole request has come
// yet, to this server's stream.
func (ms *masterStream) passBlanks(s *command.Session, lines []byte) {
	if s.Txn != nil {
		ms.heldRaw = append(ms.heldRaw, lines...)
		return
	}
	ms.e.Feed.AppendControl(lines)
}

// ErrMasterInline: masters send no inline requests, so what looks like one is the middle
// of something.
var ErrMasterInline = &resp.ProtocolError{Text: "Protocol error: Master using the inline protocol. Desync?"}

// Errors about scripts in the stream. Nothing is executed from there on, since the data would no longer
// be the master's.
var (
	// ErrMasterScript: the stream names a script (EVALSHA) that this server does not have.
	ErrMasterScript = errors.New("engine: an unknown script in the master's stream")
	// ErrScriptEnded: the server is about to end, and has not waited for a script of the stream.
	ErrScriptEnded = errors.New("engine: a script of the master's stream was ended")
)

// lacksScript reports whether a request runs a script that came before this server
// followed the master, and that the master has not sent with its data.
func (ms *masterStream) lacksScript(spec *command.Spec, args [][]byte) bool {
	return spec != nil && spec.Script == command.ScriptByName && spec.ArityOK(len(args)) && ms.e.Scripts.Find(args[1]) == nil
}

// MissingDBError says that the next command of a master's stream names a database that this server does not
// have. Were the command passed over, the changes behind it would end in another database.
//
// COMPAT: repl-databases: Redis goes on in database 0.
type MissingDBError struct{ Number int64 }

// Error implements error.
func (e MissingDBError) Error() string {
	return fmt.Sprintf("engine: the master's stream names database %d, which does not exist here", e.Number)
}

// missingDB returns the number of a database that a request names and this server does not have, 0 if
// there is none.
func (ms *masterStream) missingDB(spec *command.Spec, args [][]byte) int64 {
	if spec == nil || spec.HighestDB == nil {
		return 0
	}
	if db := spec.HighestDB(args); db >= int64(ms.e.KS.DBCount()) {
		return db
	}
	return 0
}

// beginScripted prepares the worker for a request that runs a script, alone or in a transaction. Masters
// before Redis 7 may send a script in place of what it changes. This server's replicas get the script,
// too, and its AOF gets the changes: the AOF needs no scripts then.
func (ms *masterStream) beginScripted(s *command.Session, spec *command.Spec) {
	ms.scripted = spec != nil && (spec.RunsScripts && s.Txn == nil || spec.Mode == command.Transaction && s.Txn != nil && s.Txn.Scripts)
	if ms.scripted {
		ms.e.masterScripts.Store(true)
		ms.w.updateFeeding()
	}
}

// endScripted ends beginScripted.
func (ms *masterStream) endScripted() {
	if ms.scripted {
		ms.scripted = false
		ms.w.updateFeeding()
	}
}

// KeepMasterScript keeps a script that a master has sent with its data, as it may name the script in its
// stream. Any goroutine.
func (e *Engine) KeepMasterScript(text string) {
	_, _ = e.Scripts.Add([]byte(text), true) // a script that does not compile is reported to the client that runs it
	e.masterScripts.Store(true)
}

// MasterScripts returns the texts of the scripts that a replica of this server has to know, because the
// master names scripts in its stream. Any goroutine.
func (e *Engine) MasterScripts() []string {
	if !e.masterScripts.Load() || !e.IsReplica() {
		return nil
	}
	return e.Scripts.Loaded()
}

var getAck = []byte("REPLCONF")

// execute executes a request, whose bytes are raw.
func (ms *masterStream) execute(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key, raw []byte) {
	if blank := blanks(raw); blank > 0 && s.Txn == nil {
		ms.e.Feed.AppendControl(raw[:blank])
		raw = raw[blank:]
	}
	ms.w.out.B = ms.w.out.B[:0]
	if ms.w.unusual&noWrites != 0 && spec != nil && spec.Flags&command.Write != 0 && ms.e.hooks.OnUnsaved != nil {
		ms.e.hooks.OnUnsaved()
	}
	ms.raw = raw
	db := s.DB
	ms.recordPositions(s, spec, keys)
	ms.beginOutcome(spec, args, ms.w.totals.Dirty)
	ms.beginScripted(s, spec)
	defer ms.endScripted()
	seq := ms.e.KS.Pins.Seq()
	ms.w.execute(s, spec, args, keys)
	ms.complete(s, spec, args, keys, seq)
	if ms.outcome.stopped {
		s.DB = db // the stream ends in front of a SELECT in the failed transaction, too
	}
}

// complete brings a request to its end after the first attempt to execute it. seq is that of the pins before this attempt.
func (ms *masterStream) complete(s *command.Session, spec *command.Spec, args [][]byte, keys []keyspace.Key, seq uint64) {
	for s.Flags&command.Postponed != 0 { // a long command reads what this one is to change
		s.Flags &^= command.Postponed
		pinWait := s.PinWait
		ms.w.end()
		if pinWait != nil {
			ms.e.awaitPinsUrgently(seq)
		} else {
			runtime.Gosched()
		}
		ms.w.begin()
		seq = ms.e.KS.Pins.Seq()
		ms.w.execute(s, spec, args, keys)
		if pinWait != nil {
			ms.e.endPinWait(s, pinWait)
		}
	}
	if s.Task != nil {
		ms.finishTask(s)
	}
	ms.passOn(s, args)
	ms.reportErrors()
}

// passOn adds the running request of a master's stream to this server's stream, unless that
// is done or the request has failed. While what it has changed is locked, so that a change of a client to the same
// keys comes behind it in the AOF, too.
func (ms *masterStream) passOn(s *command.Session, args [][]byte) {
	raw, feed := ms.takeRaw(), ms.e.Feed
	switch {
	case raw == nil:
	case ms.ended:
		ms.heldRaw = ms.heldRaw[:0]
	case ms.requestFailed(ms.w.out.B, false):
		if ms.outcome.failed.Partial && !ms.scripted { // the AOF has the effects of a script already
			feed.AppendOwn(append(ms.heldRaw, raw...), s.DB.Index())
		}
		ms.heldRaw = ms.heldRaw[:0]
	case s.Txn != nil:
		ms.heldRaw = append(ms.heldRaw, raw...)
	case ms.outcome.spec == nil && ms.e.Table.FromServers(args) == nil:
		feed.AppendControl(raw) // for replicas only: an AOF with an unknown command does not load
	case ms.scripted:
		feed.AppendWithoutAOF(append(ms.heldRaw, raw...), s.DB.Index())
		ms.heldRaw = ms.heldRaw[:0]
	case len(ms.heldRaw) > 0:
		feed.AppendRaw(append(ms.heldRaw, raw...), s.DB.Index())
		ms.heldRaw = ms.heldRaw[:0]
	case concernsNoData(args):
		feed.AppendControl(raw)
	default:
		feed.AppendRaw(raw, s.DB.Index())
	}
}

// takeRaw returns the bytes of the running request, which somebody else adds to this server's stream.
func (ms *masterStream) takeRaw() (raw []byte) {
	raw, ms.raw = ms.raw, nil
	return raw
}

// noteKilled is called when the running script was ended before it was done.
func (ms *masterStream) noteKilled() { ms.ended = ms.w.relays }

// finishTask runs the Task of the running request, a long command, to its end: others go
// on meanwhile, the stream does not.
func (ms *masterStream) finishTask(s *command.Session) {
	task := s.Task
	s.Task, s.Abandon = nil, nil
	ms.w.end()
	reply, start := resp.Writer{Proto: s.Proto}, ms.e.clock.MonoNs()
	task(&reply)
	pieces := reply.Take()
	ms.w.Finish(s, ms.e.clock.MonoNs()-start, pieces)
	ms.w.out.B = append(ms.w.out.B[:0], pieces[0]...)
	ms.w.begin()
	if isError(ms.w.out.B) && len(ms.outcome.errors) == 0 {
		// The Task has failed after its request went into the stream. An offset includes the request, so no replication ID may.
		ms.outcome.checked = false
		ms.requestFailed(ms.w.out.B, ms.raw == nil)
	}
}

// blanks returns the size of the empty lines before a request, by which a master shows
// that it is there: they count, but an AOF must not have them.
func blanks(raw []byte) (n int) {
	for n < len(raw) && (raw[n] == '\r' || raw[n] == '\n') {
		n++
	}
	return n
}

// concernsNoData reports whether a command of the stream is between servers, or a
// message.
func concernsNoData(args [][]byte) bool {
	switch name := args[0]; len(name) {
	case len("PING"):
		return len(args) == 1 && bytes.EqualFold(name, pingName)
	case len("CLUSTER"):
		return bytes.EqualFold(name, publishName) || bytes.EqualFold(name, clusterName) && !(len(args) > 1 && bytes.EqualFold(args[1], flushslotName))
	case len("SPUBLISH"): // and REPLCONF
		return bytes.EqualFold(name, spublishName) || bytes.EqualFold(name, getAck)
	}
	return false
}

var flushslotName = []byte("FLUSHSLOT")

var pingName, publishName, clusterName, spublishName = []byte("PING"), []byte("PUBLISH"), []byte("CLUSTER"), []byte("SPUBLISH")

// Forget gives up the beginning of a transaction that the stream has brought.
func (w *Worker) Forget(s *command.Session) {
	w.master.heldRaw = w.master.heldRaw[:0]
	s.Txn = nil
	s.Parser.Reset()
}
