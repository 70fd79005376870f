package proxy

import (
	"bytes"
	"slices"
	"time"

	"kvorum/base/ascii"
	"kvorum/proxy/backend"
)

// One server ends a blocking command with an element, with null, or by closing the connection. Workers cope with these three, and many
// exit on an error reply. So a blocking command outlasts its server: it waits in the proxy until the key has a master again, and is then
// sent again with the rest of its own timeout. Null says that the keys are empty, which only a server knows.
//
//	at the server ──server fails, or refuses──► in the proxy ──a master responds──► at the server
//	                                                └──waitLimit is over──► disconnected
//
// When the connection ends, the server may just have handed an element out, in a reply that never arrives. A direct client would lose its
// connection, and so does the proxy's, unless the server itself has failed (mayResume):
//
//   - A server that is still up may have closed the connection because of the reply, as at its output buffer limit. Each further attempt would
//     then lose another element.
//   - If the beginning of the reply has arrived, an element is certainly concerned.
//   - What BLMOVE, BRPOPLPUSH and XREADGROUP have taken stays in the destination list or the pending entries, where a client looks after it
//     has lost its connection. These commands are sent again only if nothing lies there.
//   - What BLPOP and the like have popped in the moment in which their server fails is gone with the reply, as for a direct client.

// failoverMax is how much longer than other requests a blocking command waits for a failover; by default Sentinels need over 30 seconds.
// Disconnecting a worker earlier would not help it: it sets its new connection up with ordinary commands, and these would get errors.
const failoverMax = time.Minute

// failoverWait returns failoverMax in nanoseconds, or 0 in a pool whose masters nobody replaces.
func (o *PoolOptions) failoverWait() int64 {
	if o.Kind == Sentinels || o.Kind == Cluster {
		return int64(failoverMax)
	}
	return 0
}

// runIfAvailable does what run does, but for a blocking command it returns nil instead of waiting when the key's server is down or
// cannot serve for now.
func (j *job) runIfAvailable(e *subrequest, t *timeout) []byte {
	if !t.blocks() {
		return j.run(e)
	}
	e.noWait = true
	reply, why := j.runOrGiveUp(e)
	if why == backend.NotRefused {
		return reply
	}
	if !j.loopPool.masterOf(e.key).Rejects() {
		return nil
	}
	e.noWait = false // a wrong password does not pass with time, and the client has to learn of it
	return j.run(e)
}

// runWhileWaiting runs a read that a blocking command needs, and waits for its server as long as the command may. It returns nil if the
// wait has ended first.
func (j *job) runWhileWaiting(e *subrequest, w *waiter, t *timeout) []byte {
	for {
		if reply := j.runIfAvailable(e, t); reply != nil {
			return reply
		}
		if !j.awaitServer(e.key, w, t) {
			return nil
		}
	}
}

// awaitServer keeps a blocked client in the proxy until the master of a key is responsive. It returns false if the wait has ended first.
func (j *job) awaitServer(key []byte, w *waiter, t *timeout) bool {
	b := j.loopPool
	j.beginWait(w)
	for {
		w.pauses++
		j.pause(w.pauses, never, b.layout) // also lets the event loop notice a client that has hung up
		p := b.masterOf(key)
		if j.canceled || w.unblocked || j.loop.now() >= t.waitLimit(j.loopPool.layout.options, p) {
			return false
		}
		if j.responsive(p, j.kind, backend.SilenceShort) && !w.unblocked {
			return true
		}
	}
}

// waitLimit returns until when a blocking command waits for a server that is unavailable.
func (t *timeout) waitLimit(o *PoolOptions, p *backend.Backend) int64 {
	if t.until == never || !o.follows() {
		return t.until
	}
	return max(t.until, p.WaitDeadline(t.until)+o.failoverWait())
}

// abandonWait ends a blocking command that no server has answered. It returns nil if the client is disconnected.
func (j *job) abandonWait(w *waiter) []byte {
	if w.unblocked {
		return j.emptyReply(w)
	}
	return j.disconnect()
}

// receiptsOf returns the reads that show whether a blocking request has taken an element that the server keeps for the client. Each
// reply is 0 or an empty array if it has not.
func (j *job) receiptsOf(r *rule, args [][]byte) (reads []*subrequest) {
	switch r.spec.Name {
	case "blmove", "brpoplpush":
		return []*subrequest{newSubrequest(args[1], true, []byte("LLEN"), args[2])}
	case "xreadgroup":
		at := slices.IndexFunc(args, func(a []byte) bool { return ascii.EqualFold(a, "group") })
		if at < 0 || at+2 >= len(args) {
			return nil // no server accepts the request
		}
		group, consumer := args[at+1], args[at+2]
		for _, key := range j.loop.keysOf(r, args) {
			reads = append(reads, newSubrequest(key, true, []byte("XPENDING"), key, group, []byte("-"), []byte("+"), []byte("1"), consumer))
		}
	}
	return reads
}

// mayResume reports whether a blocking request whose reply is lost may be sent again.
func (j *job) mayResume(r *rule, args [][]byte, lost *subrequest, w *waiter, t *timeout) bool {
	if lost.asked.Cut {
		return false
	}
	if p := lost.sentTo; j.loopPool.masterOf(lost.key) == p {
		if w.lostAt == p { // the request itself may be what makes the server fail
			return false
		}
		w.lostAt = p
		if j.acceptsConnection(p) && j.loopPool.masterOf(lost.key) == p {
			return false
		}
	}
	for _, read := range j.receiptsOf(r, args) {
		if !j.awaitServer(read.key, w, t) {
			return false
		}
		if reply := string(j.runWhileWaiting(read, w, t)); reply != ":0\r\n" && reply != "*0\r\n" {
			return false
		}
	}
	return true
}

// acceptsConnection reports whether a server completes the handshake of a new connection. The connections that exist may have ended unnoticed.
func (j *job) acceptsConnection(p *backend.Backend) bool {
	k, _ := p.Connect(backend.Kind{Proto: 2, Use: backend.Private})
	if k == nil {
		return false
	}
	defer k.Close()
	k.AddWaiter(j)
	j.await(j.loopPool.group.WaitDeadline(j.loop.now()), func() bool { return k.Settled() })
	return k.Ready()
}

// disconnect ends the client's connection instead of a reply.
func (j *job) disconnect() (noReply []byte) {
	j.final = true
	return nil
}

// endWait ends the wait of a client because its proxy or its pool is about to end. The server decides whether the client has just got an
// element, so none is lost. Otherwise the client gets no reply: it goes to the next process with its request (session.unserved), or is
// disconnected, as by a server that shuts down.
func (j *job) endWait() {
	w := j.waiter
	w.unblocked, w.asError, w.dismissed = true, true, true
	j.Wake()
}

// dismisses reports whether a reply is the result of endWait.
func (j *job) dismisses(reply []byte) bool {
	return j.waiter != nil && j.waiter.dismissed && bytes.HasPrefix(reply, []byte(errUnblocked))
}
