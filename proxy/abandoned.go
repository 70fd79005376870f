package proxy

import (
	"time"

	"kvorum/proxy/order"
)

// A client library that times out closes its connection, and sends the request again on a new one. If the proxy kept every attempt
// through a failover, the new master would execute them all. So a request is dropped if it has been held for longer than heldMax, and
// the end of its client's stream has reached this host. No further request of that client is sent.
//
// A request is held while it is certainly not executed, and waits for a master, a connection or a cutover. The time for which it has
// waited for a slow server, or for a handshake, counts only once that server has failed. A delay by a rate limit never counts. So with
// healthy backends, a client that sends and closes at once has all its requests executed.
//
// TCP does not tell a closed client from one that has only shut down its sending side, as "printf ... | nc" does. That one gets an error.

// heldMax is longer than a redirection or a planned failover usually takes, and shorter than the timeouts of client libraries.
const heldMax = 100 * time.Millisecond

var (
	errAbandoned       = []byte("-ERR the command was not executed: the client closed its connection while the proxy waited for a master\r\n")
	errPartlyAbandoned = []byte("-ERR the command was only partly executed: the client closed its connection while the proxy waited for a master\r\n")
)

// abandonedReply returns the error for a dropped request.
func abandonedReply(partlyExecuted bool) []byte {
	if partlyExecuted {
		return errPartlyAbandoned
	}
	return errAbandoned
}

// hasAbandoned reports whether the client has given up a request that has been held for some nanoseconds.
func (s *session) hasAbandoned(held int64) bool {
	return held > int64(heldMax) && s.loopPool.layout.options.follows() && s.conn.PeerClosed()
}

// noteOutage is told that the request's server has turned out to be unavailable, so the request has been held all along.
func (j *job) noteOutage() { j.held = max(j.held, j.loop.now()-j.since) }

// cancelIfAbandoned is called before each send, and between two attempts. A blocked client needs no check: see beginWait.
func (j *job) cancelIfAbandoned() {
	if j.waiter == nil && j.hasAbandoned(j.held) {
		j.canceled = true
		j.abandon()
	}
}

// dropAside answers the requests that an abandoned job has not sent again, and ends the connection.
func (j *job) dropAside(rest []*again) {
	for i, a := range rest {
		partly := i == 0 && j.executed || !a.rule.reads && a.PartlyExecuted()
		j.FinishOwn(a.Entry, abandonedReply(partly))
	}
	j.End()
}

// Interrupted implements backend.Owner.
func (b *loopPool) Interrupted(cl *order.Client, since int64) {
	if s, ok := cl.Owner.(*session); ok {
		s.dropInputIfAbandoned(since)
	}
}

// dropInputIfAbandoned is told that the server of a request has failed. Requests that have waited for its reply in the client's input,
// as EXEC does, have been held since then.
func (s *session) dropInputIfAbandoned(since int64) {
	if !s.Ending() && s.conn.InputBuffered() > 0 && s.hasAbandoned(s.loop.now()-since) {
		s.abandon()
		s.Answer(errAbandoned)
		s.End()
	}
}

// abandon marks and counts the client's first dropped request. The first one of an outage is logged.
func (s *session) abandon() {
	if s.abandoned {
		return
	}
	s.abandoned = true
	pool, now := s.loopPool.pool, s.loop.now()
	pool.abandoned.Add(1)
	last := pool.abandonedAt.Swap(now)
	if last == 0 || now-last > int64(s.loopPool.layout.options.waitTimeout()) {
		pool.proxy.log.Warningf("Pool %s: client %s disconnected while its request waited for a master, so the request is dropped. "+
			"If clients time out before a failover ends, raise their read timeout", pool.name, s.remote())
	}
}
