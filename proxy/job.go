package proxy

import (
	"bytes"
	"iter"
	"math"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/timer"
	"kvorum/proxy/wire"
)

// A request that takes several steps, such as SCAN over all servers or a transaction, is a job: straight-line code that runs as a
// coroutine of the event loop. Whenever the job waits for a reply, the loop goes on; the two never run at the same time, so a job
// needs no locks. A client has one job at most, and its further requests wait until the job has ended.
//
//	request ─► all earlier replies are sent ─► job ─ask─► wait ─► ... ─► reply ─► next request
//
// A job is canceled when its client is gone, or has abandoned the request (abandoned.go). It does not wait any more then: await returns
// false, and the job has to come to its end.

// job serves one request of a client in steps.
type job struct {
	*session
	resume  func() (struct{}, bool)
	yield   func(struct{}) bool
	alarm   timer.Timer
	queued  bool          // the job is in loop.runnable
	since   int64         // when the request came, or the server answered last: the time for waiting counts from here
	delayed int64         // nanoseconds for which the job has waited for connections and masters
	served  *backend.Conn // connection of the newest reply
	waiter  *waiter       // not nil while the client waits for keys or replicas
	final   bool          // the connection ends after the reply
	loss    []byte        // the newest error that stands for a lost reply to a write
	pushes  []byte        // messages that the client gets behind the reply

	serverCodes []string // codes of the errors that servers have sent: see errorstats.go
	claimedUser string   // the user of a login, for the log

	begun    int64 // when the job began
	held     int64 // nanoseconds for which the request has been held: see abandoned.go
	executed bool  // a server has executed a write that belongs to the request, or may have
	canceled bool
}

// never is a time that does not come.
const never = math.MaxInt64

// begin starts a job for the client, which has none.
func (s *session) begin(steps func(j *job)) {
	j := &job{session: s, since: s.loop.net.Now, begun: s.loop.net.Now, canceled: s.gone || s.abandoned}
	j.alarm.Fn = j.Wake
	j.resume, _ = iter.Pull(func(yield func(struct{}) bool) { // a job always runs to its end, so nobody has to stop it
		j.yield = yield
		steps(j)
	})
	s.job = j
	s.Out.KeepOpen(true)
	j.Wake()
}

// beginRequest starts a job for a request. steps returns the reply; nil if it has sent the reply by itself.
func (s *session) beginRequest(r *rule, args [][]byte, steps func(j *job, r *rule, args [][]byte) []byte) {
	args, since := cloneArgs(args), s.loop.net.Now
	s.kind.Use = r.use // no earlier request is on a connection
	s.begin(func(j *job) {
		reply := steps(j, r, args)
		if j.canceled {
			return
		}
		j.record(r, args, since)
		j.closeIfLost(reply)
		if j.dismisses(reply) {
			reply, j.final = nil, j.final || s.unserved == nil
		}
		if r.confirms && !wire.IsError(reply) {
			j.pushes = append(reply, j.pushes...)
		} else {
			j.answer(reply)
		}
		if j.final {
			s.End()
		}
	})
}

// closeIfLost applies PoolOptions.CloseOnLoss to the reply that the client is about to get. The connection drops it then.
func (j *job) closeIfLost(reply []byte) {
	only := j.Idle() || !j.Pipelined() // the request of a job is not in the queue, one that is sent again is
	if only && j.loss != nil && j.loopPool.layout.options.CloseOnLoss && bytes.Equal(reply, j.loss) {
		j.Out.CloseAfterWrite()
	}
}

// cloneArgs returns a copy of the arguments of a request.
func cloneArgs(args [][]byte) [][]byte {
	all, copies := bytes.Join(args, nil), make([][]byte, len(args))
	for i, a := range args {
		copies[i], all = all[:len(a):len(a)], all[len(a):]
	}
	return copies
}

// Wake lets the job go on at the end of the round: what it waits for may have happened.
func (j *job) Wake() {
	if !j.queued {
		j.queued = true
		j.loop.runnable = append(j.loop.runnable, j)
	}
}

// runJobs lets the jobs go on that were woken.
func (lp *loop) runJobs() {
	for i := 0; i < len(lp.runnable); i++ { // jobs may wake others
		j := lp.runnable[i]
		j.queued = false
		if _, waits := j.resume(); !waits {
			j.queued = true // whoever still knows the job cannot wake it
			j.end()
		}
	}
	clear(lp.runnable)
	lp.runnable = lp.runnable[:0]
}

// end lets the client go on with its next request.
func (j *job) end() {
	s := j.session
	s.job = nil
	if s.gone {
		s.forget() // a reply that came just before the client's end may have given it a connection for WATCH
		return
	}
	if len(j.pushes) > 0 {
		s.push(j.pushes)
	}
	if s.abandoned && !s.Ending() {
		s.Answer(abandonedReply(j.executed))
		s.End()
	} else if j.loss != nil {
		s.dropInputIfAbandoned(j.begun)
	}
	if s.series.readsOn { // Resume serves only a connection that has stopped
		s.series.readsOn = false
		s.conn.Park()
	}
	s.conn.Resume()
	if !s.Ending() {
		s.Out.KeepOpen(false)
	}
}

// await waits until a condition holds, and returns true then. It returns false when the time has come or the job is canceled.
// Whoever makes the condition true must wake the job.
func (j *job) await(until int64, holds func() bool) bool {
	lp := j.loop
	defer lp.timers.Stop(&j.alarm)
	for !j.canceled {
		if holds() {
			return true
		}
		if until != never {
			if lp.now() >= until {
				return false
			}
			lp.timers.Set(&j.alarm, until)
		}
		j.yield(struct{}{})
	}
	return false
}

// Pauses between two attempts begin with pauseMin and double up to pauseMax.
const (
	pauseMin = 2 * time.Millisecond
	pauseMax = 50 * time.Millisecond
)

// pause waits before another attempt, at most until a time, or until the pool has another layout than the given one. try counts the
// attempts so far, from 0.
func (j *job) pause(try int, until int64, tried *layout) {
	b, begun := j.loopPool, j.loop.now()
	b.paused[j] = struct{}{}
	j.await(min(until, begun+int64(min(pauseMin<<min(try, 10), pauseMax))), func() bool { return b.layout != tried })
	delete(b.paused, j)
	paused := j.loop.now() - begun
	j.delayed += paused
	j.held += paused
	j.cancelIfAbandoned()
}

// onAllLoops calls fn for the client's pool on each event loop, one after the other, and returns false if the client is gone.
func (j *job) onAllLoops(fn func(b *loopPool)) bool {
	for _, b := range j.loopPool.pool.loopPools {
		done := false
		b.loop.net.Post(func() {
			fn(b)
			j.loop.net.Post(func() { done = true; j.Wake() })
		})
		if !j.await(never, func() bool { return done }) {
			return false
		}
	}
	return true
}
