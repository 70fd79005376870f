package proxy

import (
	"kvorum/acl"
	"kvorum/netloop"
	"kvorum/proxy/backend"
	"kvorum/proxy/cache"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// A client whose requests of more than waitingMax bytes have no reply yet is not read until half of them are
// answered: what a slow server has not taken must not fill the memory.
const waitingMax = 4 << 20

// session is one client.
type session struct {
	order.Client

	loop     *loop
	loopPool *loopPool
	layout   *layout // by which the requests were sent that have no reply yet
	conn     *netloop.Conn
	parser   resp.Parser
	kind     backend.Kind // kind of the backend connections that the client's requests take
	job      *job         // not nil while a job serves the client

	special       bool // requests have to pass admit
	authenticated bool // the client has logged in, or need not
	anonymous     bool // the servers have not been asked yet whether they let a client in that does not log in
	gone          bool
	abandoned     bool // a held request was dropped, and no further one is sent
	noEvict       bool
	cacheable     bool   // the request that is being served may be cached, so it must not go to a replica
	writes        bool   // a request without a reply may change data
	atReplica     bool   // a request without a reply may be at a replica
	resends       bool   // a request without a reply may have to be sent again
	evals         bool   // the client has sent EVAL
	evalsRO       bool   // the client has sent EVAL_RO
	header        bool   // the header of the PROXY protocol is still to come
	tool          bool   // HELLO has had the name of a tool, even if it was refused: see package refusal
	last          uint16 // rule.id of the newest command
	serving       uint16 // rule.id of the request that is being served, or noCommand
	replies       replyMode

	requests  uint64          // how many requests the client has sent, which is the number of the one that is being served
	received  uint64          // bytes of the requests that were served
	skipped   uint64          // number of the request whose reply CLIENT REPLY SKIP drops
	learned   uint64          // 1 + number of the newest request about whose command a server was asked
	wrote     []*backend.Conn // one connection of each backend that has got writes since the last WAIT that succeeded
	doubted   bool            // a WAIT has found that a write may be lost, so no later one can succeed
	confirmed *confirmation   // nil until a WAIT has succeeded
	unserved  []byte          // blocking request that the next process has to serve before the client's input; see job.endWait

	txn       *transaction    // not nil between MULTI and EXEC
	executing *transaction    // not nil during EXEC
	watch     *watch          // not nil while the client watches keys
	topics    *topics         // not nil while the client is subscribed
	tracking  *clientTracking // not nil with CLIENT TRACKING
	user      *acl.User       // nil in a pool without an ACL file
	quota     *quota          // nil if the client's user has no limits
	throttle  *throttle       // nil until a request of the client counts for a rate of the pool
	spool     *spool          // not nil while replies wait in a file
	scans     []scanMark      // of the client's unfinished scans, the newest last

	publisher publisher
	pass      gatePass
	series    series

	checkedRules *acl.Rules // permissions at the node that are known to allow the client's subscriptions

	cacheClient *cache.Client // nil until the client has to do with the pool's cache of replies

	memcached *memcachedClient // nil in a pool of Redis servers

	counted int // bytes of waiting output that loop.waitingSum includes
	identity
}

// identity is what CLIENT LIST tells of a client.
type identity struct {
	id            uint64
	created, seen int64  // netloop.Server.Mono
	address       string // "" unless the PROXY protocol has told it
	userName      string
	name          string
	lib, version  string
}

func newSession(b *loopPool, c *netloop.Conn) *session {
	lp := b.loop
	s := &session{loop: lp, loopPool: b, layout: b.layout, conn: c, kind: backend.Kind{Proto: 2}, header: b.layout.options.Clients.ProxyProtocol}
	s.identity = identity{id: lp.proxy.clientIDs.Add(1), created: lp.net.Now, seen: lp.net.Now}
	s.serving = noCommand
	s.Init(&lp.calls, c, s)
	c.ServeAll() // a server executes what a client has sent, also if the client closes without reading
	lp.proxy.clients.Store(s.id, s)
	lp.connections++
	b.counts.ClientConnections++
	b.pool.clientCount.Add(1)
	return s
}

// review sets special after the state of the client has changed.
func (s *session) review() {
	s.special = !s.authenticated || s.txn != nil || s.topics != nil || s.tracking != nil || s.user != nil || s.quota != nil || s.replies != repliesOn ||
		s.loopPool.layout.options.checksRequests() || s.kind.Name != backend.ConnName{}
	if s.needsRecheck() {
		s.loop.timers.Soon(&s.loopPool.recheck, recheckEvery)
	}
}

// closed is called when the connection has ended.
func (s *session) closed() {
	s.gone = true
	s.loopPool.counts.ClientConnections--
	s.loopPool.pool.clientCount.Add(-1)
	s.loopPool.counts.ClientEOFs++
	if s.Held > s.loop.calls.HeldMax { // package order has disconnected the client
		s.loop.proxy.log.Warningf("Client %s is disconnected: it asked for %d MB that had to wait for an earlier reply", s.remote(), s.Held>>20)
	}
	s.Gone()
	if s.cacheClient != nil {
		s.cacheClient.Close()
	}
	s.forget()
	s.dropSeries()
	s.leaveQuota()
	if s.spool != nil {
		s.spool.remove()
	}
	if s.job != nil {
		s.job.canceled = true
		s.job.Wake()
	}
	s.loop.proxy.clients.Delete(s.id)
}

// forget ends the client's transaction, its subscriptions and its tracking.
func (s *session) forget() {
	s.txn = nil
	s.unwatch()
	s.loopPool.channels.leaveAll(s)
	s.loopPool.trackers.turnOff(s)
}

// remote returns the client's address.
func (s *session) remote() string {
	if s.address != "" {
		return s.address
	}
	return s.conn.RemoteAddr()
}

// serve sends the requests in the input on their way.
func (s *session) serve(in []byte) (consumed, need int) {
	lp := s.loop
	if s.header {
		consumed = s.readHeader(in)
		if s.header {
			return consumed, 0
		}
	}
	if s.layout.options.Dialect.Protocol != nil {
		n, need := s.serveMemcached(in[consumed:])
		return consumed + n, need
	}
	if s.layout != s.loopPool.layout { // a request must not overtake one that went to the former master of its key
		if !s.alone() {
			return consumed, 0
		}
		s.layout = s.loopPool.layout
		s.publisher.noteNewLayout()
	}
	s.seen = lp.net.Now
	n, need := s.serveRequests(in[consumed:])
	s.received += uint64(n)
	if s.series.seenUpTo != 0 && s.job == nil {
		s.dropSeries()
	}
	lp.flush(in[consumed:])
	if s.Aside > 0 && !s.Owed() {
		s.Settled()
	}
	return consumed + n, need
}

// serveRequests serves requests until one has to wait.
func (s *session) serveRequests(in []byte) (consumed, need int) {
	lp := s.loop
	for consumed < len(in) {
		switch {
		case s.Ending():
			return len(in), 0
		case s.job != nil || s.Aside > 0, s.parts():
			s.series.readsOn = s.readAhead(in[consumed:], s.received+uint64(consumed))
			if s.series.readsOn {
				return consumed, len(in) - consumed + 1
			}
			s.conn.Park()
			return consumed, 0
		case s.Waiting > waitingMax:
			s.ResumeAt = waitingMax / 2
			s.conn.Park()
			return consumed, 0
		case s.conn.Full():
			return consumed, netloop.Later
		case in[consumed] != '*' && s.layout.options.Dialect.InlineError != "":
			s.serving = noCommand
			s.refuseBad(nil, s.layout.options.Dialect.InlineError)
			return len(in), 0
		}
		limits := &lp.limits
		if !s.authenticated && !s.anonymous {
			limits = &lp.strangers
		}
		n, ok, wanted, err := s.parser.Next(in[consumed:], &lp.request, limits)
		if err != nil {
			s.loopPool.counts.ClientErrors++
			s.serving = noCommand
			s.Answer(wire.Error(err.Text))
			s.End()
			return len(in), 0
		}
		if !ok {
			return consumed + n, wanted - n
		}
		end := s.received + uint64(consumed+n)
		gated := end > s.pass.clearedUpTo && !s.passesGate(end, s.received+uint64(len(in)))
		if gated || !s.serveRequest(in, consumed, consumed+n) {
			s.conn.Park()
			return consumed, 0
		}
		s.requests++
		consumed += n
	}
	return consumed, 0
}

// alone reports whether all requests of the client have their replies. If not, the client is served again when they have.
func (s *session) alone() bool {
	if s.Idle() && s.job == nil {
		return true
	}
	s.NotifySettled = s.Owed()
	s.conn.Park()
	return false
}

// say answers with a text that is one line.
func (s *session) say(line string) { s.Answer(wire.Line(line)) }

// writer returns a writer of replies in the client's protocol.
func (s *session) writer() *resp.Writer { return &resp.Writer{Proto: s.kind.Proto} }

// A message is shared by at least shareOwnersMin clients, as long as less output than this waits for each. A further one has that
// output written at once, so the proxy reads messages no faster than it writes them.
const (
	shareOwnersMin = 32
	shareBytesMax  = 64 << 10
	shareChunksMax = 128
)

// share is push for a message that never changes, and goes to owners clients. They share its memory, and each gets it in one write with
// its other messages (netloop.Conn.Share).
func (s *session) share(message []byte, owners int) {
	direct := s.job == nil && s.spool == nil && s.Idle()
	if owners < shareOwnersMin || !direct || s.conn.PendingOut() >= shareBytesMax || s.conn.PendingChunks() >= shareChunksMax {
		s.push(message)
		return
	}
	s.Sent += uint64(len(message))
	s.conn.Share(message, owners)
}

// push sends a message. It does not overtake the reply to a request that came before it: the message may say that this reply is
// out of date.
func (s *session) push(message []byte) {
	switch {
	case s.job != nil && s.job.waiter == nil:
		s.job.pushes = append(s.job.pushes, message...)
		if len(s.job.pushes) > s.loop.calls.HeldMax {
			s.conn.Close()
		}
	case s.replies != repliesOn:
		s.Sent += uint64(len(message))
		s.output().Send(message)
	default:
		s.Answer(message)
	}
}
