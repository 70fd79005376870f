package proxy

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"time"

	"kvorum/base/ascii"
	"kvorum/base/num"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// A command that waits for keys of one place waits at their server, on a private connection. One that waits for keys of several places
// never waits at a server, because two servers could each give it an element: see blockingshards.go. Both outlast a failover:
// see blockingfailover.go.

// waiter is the state of a client that waits for keys or replicas.
type waiter struct {
	unblocked bool // CLIENT UNBLOCK has ended the wait
	asError   bool // with unblocked: the client gets an error instead of the reply for a timeout
	dismissed bool // with asError: the proxy or the pool is about to end, and the client does not get the error
	moved     bool // another server has got the key, so the wait was ended at the former one

	lostAt *backend.Backend // the server at which the request has last lost a reply while this server was the master
	pauses int              // how often the client has paused because a server was unavailable

	woken bool   // one of the keys may have changed
	group string // group of the command: only clients of one group can take each other's elements
}

// errUnblocked is the reply after CLIENT UNBLOCK with the option ERROR.
const errUnblocked = "-UNBLOCKED client unblocked via CLIENT UNBLOCK"

// emptyReply returns the reply for a client whose wait has ended without an element.
func (j *job) emptyReply(w *waiter) []byte {
	if w.asError {
		return wire.Line(errUnblocked)
	}
	nothing := j.writer()
	nothing.NullArray()
	return nothing.B
}

// timeout is the argument of a request that says how long it may wait.
type timeout struct {
	at     int // number of the argument; 0 if the request does not wait
	unit   time.Duration
	since  int64 // beginning of the wait
	until  int64 // end of the wait, or never
	broken bool  // the argument is no valid timeout
	whole  bool  // the server takes only whole seconds, as Redis before 6.0 does
}

// blocks reports whether the request has a valid timeout.
func (t *timeout) blocks() bool { return t.at != 0 && !t.broken }

// timeoutOf reads the timeout of a request.
func (j *job) timeoutOf(r *rule, args [][]byte) timeout {
	t := timeout{at: len(args) - 1, unit: time.Second, since: j.since, until: never}
	switch r.spec.Name {
	case "blmpop", "bzmpop":
		t.at = 1
	case "xread", "xreadgroup":
		t.at, t.unit = blockOption(args), time.Millisecond
	case "wait", "waitaof":
		t.unit = time.Millisecond
	}
	if t.at == 0 {
		return t
	}
	n, ok := num.ParseFloat(args[t.at])
	if _, whole := num.ParseInt64(args[t.at]); t.unit == time.Millisecond && !whole {
		ok = false
	}
	switch ns := n * float64(t.unit); {
	case !ok || !(ns >= 0) || ns/float64(time.Millisecond) > math.MaxInt64/2:
		t.broken = true
	case ns > 0 && ns < math.MaxInt64/2:
		t.until = j.loop.now() + int64(ns)
	}
	return t
}

// rest returns the argument for the time that is left.
func (t *timeout) rest(now int64) []byte {
	ms := max((t.until-now+int64(time.Millisecond)-1)/int64(time.Millisecond), 1)
	if t.unit == time.Millisecond {
		return strconv.AppendInt(nil, ms, 10)
	}
	if t.whole {
		return strconv.AppendInt(nil, (ms+999)/1000, 10)
	}
	return strconv.AppendFloat(nil, float64(ms)/1000, 'f', -1, 64)
}

// blockOption returns the argument of XREAD or XREADGROUP that is the value of BLOCK, 0 if there is none.
func blockOption(args [][]byte) (at int) {
	for i := 1; i+1 < len(args) && !ascii.EqualFold(args[i], "streams"); i++ {
		switch {
		case ascii.EqualFold(args[i], "block"):
			at = i + 1
		case ascii.EqualFold(args[i], "group"):
			i += 2 // the names of a group and a consumer may be any word
		}
	}
	return at
}

// readsAtOnce reports whether a request of XREAD or XREADGROUP is an ordinary one: it does not wait, and its streams are at one place.
func readsAtOnce(s *session, r *rule, args [][]byte) bool {
	return blockOption(args) == 0 && !s.loop.isCrossPlace(s.layout, r, args, s.layout.placeOf(s.loop.firstKey(r, args)))
}

// waitForKeys serves a command that may wait for keys.
func (j *job) waitForKeys(r *rule, args [][]byte) []byte {
	t := j.timeoutOf(r, args)
	reply := j.waitUntil(r, args, &t)
	if j.dismisses(reply) {
		if t.until != never {
			args[t.at] = t.rest(j.loop.now())
		}
		j.unserved = resp.AppendCommand(nil, args...)
	}
	return reply
}

// waitUntil does what waitForKeys does, with the timeout of the request.
func (j *job) waitUntil(r *rule, args [][]byte, t *timeout) []byte {
	l, key := j.loopPool.layout, j.loop.firstKey(r, args)
	crossPlace := j.loop.isCrossPlace(l, r, args, l.placeOf(key))
	if l.options.Move != nil && j.sourcesOf(r, args, t.at) == nil {
		j.noteSlots("", r, args, key)
		j.noteSplitTag(r, args, key)
	}
	w := &waiter{group: r.spec.Group}
	if r.spec.Name == "xread" && t.at != 0 {
		if reply := j.fixLastIDs(r, args, crossPlace || l.options.follows(), w, t); reply != nil || j.final {
			return reply
		}
	}
	if crossPlace {
		if sources := j.sourcesOf(r, args, t.at); sources == nil && !j.toleratesCrossPlace(r) {
			return errCrossPlace(l)
		} else if sources != nil && !t.broken {
			return j.waitCrossPlace(r, sources, w, t)
		} else if sources != nil {
			args = sources[0].alone // the server says what is wrong with the timeout
		}
	}
	return j.waitAtServer(r, key, args, w, t)
}

// fixLastIDs replaces each $ of XREAD by the ID that it stands for now, so that a second attempt misses no entry. It returns the reply
// for the client if the request ends here; nil if it goes on or the client is disconnected. Unless needed is set, a $ stays if the server
// does not tell the ID.
func (j *job) fixLastIDs(r *rule, args [][]byte, needed bool, w *waiter, t *timeout) []byte {
	keys := slices.Clone(j.loop.keysOf(r, args))
	ids := args[len(args)-len(keys):]
	for i, key := range keys {
		if string(ids[i]) != "$" {
			continue
		}
		reply := j.runWhileWaiting(newSubrequest(key, true, slices.Insert(wire.Words("XREVRANGE", "+", "-", "COUNT", "1"), 1, key)...), w, t)
		switch {
		case reply == nil:
			return j.abandonWait(w)
		case wire.IsError(reply) && (needed || j.canceled):
			return reply
		case wire.IsError(reply):
		case len(wire.Elements(reply)) > 0:
			ids[i] = wire.Text(wire.Elements(wire.Elements(reply)[0])[0])
		default:
			ids[i] = []byte("0-0")
		}
	}
	return nil
}

// hangUpAfter is how long a request is at its server before the end of the client's stream ends the wait. A client that sends a
// request and shuts its sending side down gets an element that is there already.
const hangUpAfter = 2 * time.Millisecond

// beginWait marks the client as waiting. From now on its connection ends when it hangs up, so that no element is taken for it.
func (j *job) beginWait(w *waiter) {
	j.waiter = w
	if pushes := j.pushes; len(pushes) > 0 {
		j.pushes = nil
		j.push(pushes)
	}
	j.Out.KeepOpen(false)
	j.conn.Pause()
}

// waitAtServer serves a request that may wait at the server of a key. It returns nil if the client is disconnected instead.
func (j *job) waitAtServer(r *rule, key []byte, args [][]byte, w *waiter, t *timeout) []byte {
	e, shortened := newSubrequest(key, r.reads, args...), false
	e.own = func(k *backend.Conn) *order.Question {
		if j.waiter != nil && t.until != never { // the client has waited already
			args[t.at], shortened = t.rest(j.loop.now()), true
			e.request = resp.AppendCommand(nil, args...)
		}
		q := j.send(k, e)
		j.awaitWaiting(k, q, w, t, e.key)
		k.Release()
		if j.waiter != nil {
			j.since = j.loop.now() // the time for a failover begins when the wait has ended
		}
		return q
	}
	for {
		if l := j.loopPool.layout; t.blocks() && j.loop.isCrossPlace(l, r, args, l.placeOf(key)) { // a migration or a reload has parted the keys
			if sources := j.sourcesOf(r, args, t.at); sources != nil {
				return j.waitCrossPlace(r, sources, w, t)
			}
		}
		w.moved = false
		reply := j.runIfAvailable(e, t)
		lost := t.blocks() && e.replyLost()
		switch {
		case lost && !j.mayResume(r, args, e, w, t):
			return j.disconnect()
		case lost, reply == nil:
			if !j.awaitServer(key, w, t) {
				return j.abandonWait(w)
			}
		case e.replyLost() && !r.reads && j.waiter != nil: // the proxy does not know the command, nor where its timeout is
			return j.disconnect()
		case shortened && !t.whole && bytes.HasPrefix(reply, []byte("-ERR timeout is not an integer")):
			t.whole = true
		case !w.moved || !wire.IsNull(reply) || w.unblocked || j.loop.now() >= t.until:
			return reply
		}
	}
}

// hasLost reports whether a reload or an ejection has given a key of a server to another one, while both stay in the pool. The nodes of a
// cluster tell waiting clients of a move by themselves.
func (b *loopPool) hasLost(p *backend.Backend, key []byte) bool {
	o, master := b.layout.options, b.masterOf(key)
	return p.InLayout && o.Kind != Cluster && o.Place.Distribution != "random" && master.Server != nil && master != p
}

// awaitWaiting waits for the reply to a request that may wait at its server. key is the key that it waits for, or nil.
func (j *job) awaitWaiting(k *backend.Conn, q *order.Question, w *waiter, t *timeout, key []byte) {
	done := func() bool { return q.Done }
	if j.await(j.loop.now()+int64(hangUpAfter), done) || j.canceled {
		return
	}
	j.beginWait(w)
	k.SetBlocks(true)
	defer k.SetBlocks(false)
	late := int64(never)
	if t.until != never {
		const serverTick = 100 * time.Millisecond // a server looks at timeouts so often
		o := j.loopPool.layout.options
		late = max(t.until+j.delayed, j.loop.now()) + int64(serverTick+o.waitTimeout()) // the server counts from when it gets the request
		if t.whole {
			late += int64(time.Second)
		}
		if key != nil { // a master that hangs is replaced, or wakes up and may hand out an element
			late += o.failoverWait()
		}
	}
	j.loopPool.paused[j] = struct{}{}
	ends := j.await(late, func() bool {
		w.moved = key != nil && !q.Done && j.loopPool.hasLost(k.Backend, key)
		return q.Done || w.unblocked || w.moved
	})
	delete(j.loopPool.paused, j)
	if ends {
		j.unblockAtServer(k, q, w.asError)
	}
	if !q.Done && !j.canceled {
		k.Abort("no reply after the timeout of the command")
		j.await(never, done)
	}
}

// unblockAtServer ends the wait of a request, and waits for its reply. Only the server knows whether it has just given the client an element.
func (j *job) unblockAtServer(k *backend.Conn, q *order.Question, asError bool) {
	how := "TIMEOUT"
	if asError {
		how = "ERROR"
	}
	e := newSubrequest(nil, true, wire.Words("CLIENT", "UNBLOCK", string(k.ClientID), how)...)
	e.kind = &backend.Kind{Proto: 2}
	for limit := j.replyLimit(); !q.Done && !j.canceled && j.loop.now() < limit; { // the server may read UNBLOCK before the request itself
		if reply, _ := j.attempt(e, k.Backend); wire.IsError(reply) {
			k.Abort("CLIENT UNBLOCK has failed: " + string(wire.ErrorText(reply)))
		}
		j.await(j.loop.now()+int64(pauseMax), func() bool { return q.Done })
	}
}
