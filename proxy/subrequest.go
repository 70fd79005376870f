package proxy

import (
	"cmp"

	"kvorum/proxy/backend"
	"kvorum/proxy/codis"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// subrequest is one or several requests that a job sends to the master of a key, and sends again until they are executed or its time is up.
type subrequest struct {
	key     []byte
	request []byte
	count   int      // requests in request; the reply to the last one is the result
	reads   bool     // the requests change nothing
	message bool     // a request publishes a message, which a withheld reply does not take back
	rule    *rule    // of a request that is the client's own; else nil
	args    [][]byte // its words
	rest    [][]byte // what follows request; it never changes
	before  []byte   // further requests whose replies do not matter; they go first
	extra   int      // requests in before

	// own is set for requests that need a connection for themselves. It gets the connection, and returns the question that it has asked.
	own func(k *backend.Conn) *order.Question

	grown func(q *order.Question) // order.Question.Grown of each attempt

	noWait bool             // run follows redirections, but does not wait for a master
	asked  *order.Question  // that of the newest attempt; nil if it has not been sent
	sentTo *backend.Backend // the server of the newest attempt

	kind *backend.Kind // not nil: the kind of connection, instead of the client's

	to     *backend.Backend // not nil: the node that a redirection has named
	asking bool             // ASKING goes first

	slot *codis.Slot // not nil: the subrequest is sent only while this is the state of its key's slot
}

// newSubrequest returns the subrequest for one request.
func newSubrequest(key []byte, reads bool, args ...[]byte) *subrequest {
	return &subrequest{key: key, request: resp.AppendCommand(nil, args...), count: 1, reads: reads}
}

// replyLost reports whether the newest attempt may have been executed although its connection has ended before the reply.
func (e *subrequest) replyLost() bool { return e.asked != nil && e.asked.Lost && !e.asked.Unsent }

// hopsAtOnce is how many redirections in a row are followed without a pause.
const hopsAtOnce = 3

// run carries a subrequest out and returns its result, or an error reply.
func (j *job) run(e *subrequest) []byte {
	reply, _ := j.runOrGiveUp(e)
	return reply
}

// runOrGiveUp does what run does. If it gives up on a subrequest that has not been executed, it also returns the last refusal.
func (j *job) runOrGiveUp(e *subrequest) ([]byte, backend.Refusal) {
	for try := 0; ; try++ {
		tried, p := j.loopPool.layout, e.to
		var reply []byte
		var why backend.Refusal
		e.slot = tried.slotOf(e.key)
		if e.slot != nil {
			p, reply, why = j.attemptInSlot(e)
		} else {
			p = cmp.Or(p, j.loopPool.masterOf(e.key))
			reply, why = j.attempt(e, p)
		}
		if why == backend.Outdated {
			continue
		}
		if why == backend.NotRefused {
			j.since = j.loop.now()
			j.executed = j.executed || !e.reads && !j.abandoned
			return reply, backend.NotRefused
		}
		if !j.prepareAgain(e, p, reply, why, try, tried) {
			return forClient(reply, tried.settings), why
		}
	}
}

// prepareAgain prepares the next attempt after a server has refused a subrequest, and returns false if there is to be none. try counts
// the attempts before the refused one; tried is the layout that it was made with.
func (j *job) prepareAgain(e *subrequest, p *backend.Backend, reply []byte, why backend.Refusal, try int, tried *layout) bool {
	b := j.loopPool
	if why == backend.NoScript {
		return j.addScript(e)
	}
	if !b.layout.options.follows() {
		return false
	}
	e.to, e.asking = nil, false
	until := b.group.WaitDeadline(j.since)
	if why == backend.Unable {
		j.noteOutage()
		p.NoteFailure(j.loop.now())
		until = p.WaitDeadline(j.since)
	}
	if why == backend.Moved {
		b.pool.refreshMasters()
	}
	if address := backend.Redirection(reply, p.Address()); (why == backend.Moved || why == backend.Asked) && address != "" && b.layout.options.Kind == Cluster && try%(hopsAtOnce+1) < hopsAtOnce {
		e.to, e.asking = b.backendAt(b.locate(address)), why == backend.Asked
		return true
	}
	if j.canceled || e.noWait || j.loop.now() >= until {
		return false
	}
	j.pause(try, until, tried)
	return !j.canceled
}

// addScript gives a subrequest the text of the script that it calls, once. It reports false if there is none to give.
func (j *job) addScript(e *subrequest) bool {
	if e.rule == nil {
		return false
	}
	text := j.loopPool.findScript(scriptName(e.rule, e.args))
	if text == nil {
		return false
	}
	if eval := j.asEval(e.rule, e.args, text); eval != nil {
		e.request = resp.AppendCommand(nil, eval...)
	} else {
		e.loadFirst(text)
	}
	e.rule = nil
	return true
}

func (e *subrequest) loadFirst(text []byte) {
	e.before, e.extra = resp.AppendCommand(e.before, []byte("SCRIPT"), []byte("LOAD"), text), e.extra+1
}

// attempt sends a subrequest to a server once.
func (j *job) attempt(e *subrequest, p *backend.Backend) (reply []byte, why backend.Refusal) {
	e.asked, e.sentTo = nil, p
	k, problem, why := j.readyConn(p, *cmp.Or(e.kind, &j.kind), e.own != nil)
	if k == nil {
		return problem, why
	}
	if e.slot != nil && e.own == nil && e.slot != j.loopPool.layout.slotOf(e.key) {
		return nil, backend.Outdated
	}
	if e.own != nil {
		e.asked = e.own(k)
	} else {
		e.asked = j.send(k, e)
		j.awaitReply(k, e.asked)
	}
	return j.result(e, k, e.asked)
}

// errGone is the reply that a canceled job has.
var errGone = []byte("-ERR the client is gone\r\n")

// readyConn returns a connection to a server that is ready: a private one, or the one that clients share. Otherwise
// it returns an error reply, and whether another attempt may succeed.
func (j *job) readyConn(p *backend.Backend, kind backend.Kind, own bool) (k *backend.Conn, problem []byte, why backend.Refusal) {
	j.cancelIfAbandoned()
	if j.abandoned {
		return nil, errGone, backend.NotRefused
	}
	if own {
		k, problem = p.Borrow(kind)
	} else {
		k, problem = p.Conn(kind)
	}
	if k == nil {
		return nil, problem, backend.Unable
	}
	var deputy *backend.Conn
	if own {
		deputy = p.PrepareDeputy(kind)
	}
	if k.Ready() && deputy == nil {
		return k, nil, backend.NotRefused
	}
	begun := j.loop.now()
	for _, c := range []*backend.Conn{k, deputy} {
		if c != nil && !c.Settled() {
			c.AddWaiter(j)
			defer c.RemoveWaiter(j)
		}
	}
	until := p.WaitDeadline(begun)
	if !j.loopPool.layout.options.follows() {
		until = j.replyLimit()
	} else if j.waiter != nil { // a blocked client must get through to a server that is back after a long outage
		until = j.loopPool.group.WaitDeadline(begun)
	}
	j.await(until, func() bool { return k.Broken() || k.Ready() && (deputy == nil || deputy.Settled()) })
	j.delayed += j.loop.now() - begun
	j.cancelIfAbandoned()
	switch {
	case j.canceled:
		problem, why = errGone, backend.NotRefused
	case k.Ready():
		return k, nil, backend.NotRefused
	case k.RefusesKind():
		problem, why = k.Refusal, backend.NotRefused
		j.ServerError(problem)
	case k.Broken():
		problem, why = k.Ending, backend.Unable
	default:
		problem, why = wire.Error(wire.NoConnection+p.Server.Title+": it does not answer"), backend.Unable
	}
	if own {
		k.Close()
	}
	return nil, problem, why
}

// askingRequest lets a node answer the next request, or the next transaction, for a slot that is moving to it.
var askingRequest = resp.AppendCommandStrings(nil, "ASKING")

// send sends the requests of a subrequest through a connection.
func (j *job) send(k *backend.Conn, e *subrequest) *order.Question {
	q, count := &order.Question{Asker: j, Grown: e.grown, Errors: j}, e.extra+e.count
	if k.Kind.Use == backend.Private && !e.reads && !e.noWait { // blocking commands have their own rule
		k.ProbeIfSilent()
	}
	k.Send(e.before)
	if e.asking {
		k.Send(askingRequest)
		count++
	}
	k.Send(e.request)
	size := len(e.request)
	for _, piece := range e.rest {
		k.Share(piece)
		size += len(piece)
	}
	k.Ask(q, count, size, j.loop.now())
	k.Count(count, len(e.before)+size)
	return q
}

// replyLimit returns until when the reply to a request that is sent now may take.
func (j *job) replyLimit() int64 {
	if timeout := j.loopPool.layout.options.replyTimeout(); timeout > 0 {
		return j.loop.now() + timeout
	}
	return never
}

// awaitReply waits until a question has its reply, or has failed because the reply is late, or until the client is gone.
func (j *job) awaitReply(k *backend.Conn, q *order.Question) {
	done, since := func() bool { return q.Done }, j.loop.now()
	if k.Kind.Use == backend.Private && !j.await(j.replyLimit(), done) && !j.canceled { // the loop looks after the other connections
		k.TimeOut(since)
	}
	j.await(never, done)
}

// result returns the result of a subrequest, and why it was not executed. It notes a write for WAIT.
func (j *job) result(e *subrequest, k *backend.Conn, q *order.Question) (reply []byte, why backend.Refusal) {
	if !e.reads && !q.Unsent {
		j.noteWrite(k)
	}
	switch {
	case !q.Done:
		return errGone, backend.NotRefused
	case q.Lost && (q.Unsent || e.reads):
		return q.Reply, backend.Unable
	case q.Lost:
		j.loss = q.Reply
		return q.Reply, backend.NotRefused
	}
	j.served = k
	o := j.loopPool.layout.settings
	if e.count == 1 && e.extra == 0 && !e.asking {
		return q.Reply, e.refusalOf(q.Reply, o)
	}
	return e.resultOf(q.Reply, o)
}

// resultOf is job.result for the replies to several requests. It makes no list of them: a transaction may have a million.
func (e *subrequest) resultOf(replies []byte, o *backend.Settings) (reply []byte, why backend.Refusal) {
	var first, last, refusal, failure []byte // failure is the first error in front of last
	skip := -e.count
	for range wire.Each(replies) {
		skip++
	}
	for r := range wire.Each(replies) {
		if skip > 0 {
			skip--
			continue
		}
		if first == nil {
			first = r
		}
		if failure == nil && last != nil && last[0] == '-' {
			failure = last
		}
		if refusal == nil && r[0] == '-' && backend.RefusalOf(r, o) != backend.NotRefused {
			refusal = r
		}
		last = r
	}
	switch {
	case e.count == 1 || last[0] != '-':
	case backend.IsWithheld(last) && (first[0] != '-' || backend.IsWithheld(first)): // the error stands for the whole transaction
	case first[0] == '-': // MULTI was refused, so the server may have executed the commands one by one
		return first, backend.NotRefused
	case refusal != nil:
		return refusal, backend.RefusalOf(refusal, o)
	case failure != nil: // the proxy has said QUEUED to this command, so only the reply to EXEC can tell the reason
		return append([]byte(wire.ExecRefused), failure[1:]...), backend.NotRefused
	default:
		return last, backend.NotRefused
	}
	return last, e.refusalOf(last, o)
}

// refusalOf returns what the reply to a subrequest's last request means.
func (e *subrequest) refusalOf(reply []byte, o *backend.Settings) backend.Refusal {
	if e.message && backend.MayHavePublished(reply) {
		return backend.NotRefused
	}
	return backend.RefusalOf(reply, o)
}

// errMoving takes the place of a redirection that the proxy could not follow.
const errMoving = "-TRYAGAIN the keys are moving to another server, and the command was not executed\r\n"

// forClient returns a refusal as the client gets it. Clients of the proxy know no redirections.
func forClient(reply []byte, o *backend.Settings) []byte {
	if why := backend.RefusalOf(reply, o); why == backend.Moved || why == backend.Asked {
		return []byte(errMoving)
	}
	return reply
}
