package backend

import (
	"bytes"
	"context"
	"net"
	"time"

	"kvorum/client"
	"kvorum/client/resolve"
	"kvorum/netloop"
	"kvorum/proxy/backend/multiplex"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
)

type connState uint8

const (
	connecting  connState = iota
	handshaking           // the server has not answered all of the handshake yet
	ready
	broken
)

// Conn is one connection of an event loop to a server. It never connects again: a new one takes its place. Its exported fields are
// only to be read. A Conn made by a literal with Backend and Lost has no socket; it records where a client has written.
type Conn struct {
	order.ConnQueue

	Backend     *Backend
	socket      *netloop.Conn // nil while connecting, and with a multiplexed socket
	shared      *membership   // not nil if the socket is multiplexed
	multiplexed int           // what Group.multiplexed said when the connection was made
	Kind        Kind
	state       connState
	sending     bool        // requests go to the socket: the connection is ready, and not stalled (silence.go)
	refused     bool        // a reply of the current input has said that the server cannot serve
	doomed      bool        // the server has withheld a reply or become a replica, so the connection is about to be closed
	replaced    bool        // that reply has come from a former master, so the requests behind it have changed nothing
	demoted     bool        // the server has said in the handshake that it is a replica, and the connection is for a master
	timedOut    bool        // the connection is being closed because a reply is late
	blocks      bool        // see SetBlocks
	noRunID     bool        // see HidesRunID
	asksRunID   bool        // a request of QueryRunID is under way
	Lost        bool        // the connection has ended by a fault
	WaitsForAll bool        // the server is known to be kvorum, whose WAIT covers the writes of all connections
	steps       []step      // steps of the handshake whose replies are still to come
	ClientID    []byte      // number of a private connection among the clients of the server; nil if the server does not tell it
	RunID       string      // run_id of the server, which SCAN and a pool that moves ask for; "" unless the server has told it
	waiting     []byte      // requests that are sent when the connection is ready, or its stall ends
	sentUpTo    int64       // during a stall: the value of Replies at which all that was sent is answered
	coalesced   []byte      // requests that wait for those of the next rounds
	waiters     []Waiter    // wait until the connection is ready or broken
	subscriber  *Subscriber // not nil for a subscriber connection
	successor   *Conn       // see Witness

	cutter  order.Cutter // nil for RESP
	scripts scriptNames

	CreatedAt int64 // netloop.Server.Mono when the connection was made
	openedAt  int64 // when the handshake began
	readyAt   int64
	usedAt    int64
	RepliedAt int64  // when the server has last sent a reply after the handshake; 0 if never
	problem   string // why the connection is being closed
	dialError error  // why it could not be made; nil if it was, or if it was given up
	Refusal   []byte // error by which the server has refused the handshake
	Ending    []byte // error for requests when the connection is broken
}

// newConn begins a connection. It becomes ready, or fails, later.
func newConn(p *Backend, kind Kind) *Conn {
	lp, s := p.Group.Loop, p.Server
	k := &Conn{Backend: p, Kind: kind, CreatedAt: lp.Now(), usedAt: lp.Now(), multiplexed: p.Group.multiplexed(kind)}
	if protocol := p.Group.Settings.Dialect.Protocol; protocol != nil {
		k.cutter = protocol.NewCutter()
		k.Init(lp.Calls, unobserved{})
	} else {
		k.Init(lp.Calls, k)
		k.Large = p.Group.owner.LargeReply
	}
	if kind.Use != Private {
		lp.timed = append(lp.timed, k)
	}
	limit := time.Now().Add(p.Group.Settings.WaitTimeout)
	if k.multiplexed > 0 {
		k.share(limit)
		return k
	}
	source := p.Group.owner.SourceFor(s.Address)
	dialing := p.dialContext(func(net.Conn) { lp.Net.Post(k.leaveOutdatedAddress) })
	go func() {
		ctx, cancel := context.WithDeadline(dialing, limit)
		defer cancel()
		conn, err := s.Access.dial(ctx, source, s.Address)
		switch {
		case err != nil:
		case s.Access.TLS == nil || IsSocket(s.Address):
			err = lp.Net.Adopt(conn, k)
		default:
			err = lp.Net.AdoptTLS(conn, k, client.ConfigFor(s.Access.TLS, hostOf(s.Address)), limit)
		}
		if err != nil {
			lp.Net.Post(func() {
				k.dialError = err
				k.unreachable(client.Reason(err))
			})
		}
	}()
	return k
}

// dialContext returns the context of a new connection, which says what to do while DNS is slow. Any goroutine may call leave, to end
// a connection to an outdated address.
func (p *Backend) dialContext(leave func(net.Conn)) context.Context {
	lp, settings, title := p.Group.Loop, p.Group.Settings, p.Server.Title
	ctx := lp.Context
	if !settings.Cluster && !settings.CheckRole { // the handshake would not notice a wrong server
		ctx = resolve.WithCaution(ctx)
	}
	return resolve.WithCorrection(ctx, func(conn net.Conn) {
		lp.Log.Warningf("Pool %s: while DNS was slow or failing, requests for server %s went to its outdated address %s", settings.Pool, title, conn.RemoteAddr())
		leave(conn)
	})
}

// leaveOutdatedAddress ends a connection that was made while DNS was slow, to an address that the server's name no longer has.
func (k *Conn) leaveOutdatedAddress() {
	if !k.Broken() {
		k.Abort("a late DNS answer has another address for it")
	}
}

// Handshaking reports whether the connection is made, and is not ready yet.
func (k *Conn) Handshaking() bool { return k.state == handshaking }

// Ready reports whether the handshake has succeeded. Before that, requests wait in the Conn.
func (k *Conn) Ready() bool { return k.state == ready }

// Broken reports whether the connection has ended, and all its requests have been answered or set aside.
func (k *Conn) Broken() bool { return k.state == broken }

// Settled reports whether the connection is ready or broken.
func (k *Conn) Settled() bool { return k.state >= ready }

// SocketClosing reports whether the socket of a private connection that is ready is about to be closed.
func (k *Conn) SocketClosing() bool { return k.socket.Closing() }

// unreachable ends a connection that has not become ready.
func (k *Conn) unreachable(why string) {
	if k.state == broken {
		return
	}
	p := k.Backend
	g, a, reply := p.Group, &p.away, p.Group.Settings.Dialect.ServerError(wire.NoConnection+p.Server.Title+": "+why)
	if text := g.Settings.Dialect.PoolPasswordError; text != "" && wire.IsWrongPassword(k.Refusal) {
		reply = []byte(text)
	}
	loading := k.hidesNodeID(k.Refusal) && isLoading(k.Refusal)
	if loading { // clients know this error, and try again
		reply = k.Refusal
	}
	standby := k.Kind.Use == Subscription && k.Kind.Replica // no request is for its server
	if !k.RefusesKind() && !standby {
		if a.reply == nil {
			g.Loop.Log.Warningf("Pool %s: no connection to server %s: %s", g.Settings.Pool, p.Server.Title, why)
		}
		now := g.Loop.Now()
		p.Counts.Errors++
		a.reply, a.until, a.slow = reply, now+int64(ReconnectPause), k.state == connecting && now-k.CreatedAt > int64(attemptSlow)
		a.rejects = k.Refusal != nil && !loading
		p.NoteFailure(k.CreatedAt)
		k.noteUnreachable()
	}
	if k.Kind.Login != nil && rejectsCredentials(k.Refusal) {
		g.owner.Rejected(k)
	}
	k.end(reply)
}

// RefusesKind reports whether the server has refused this connection's user or database, and may work for others.
func (k *Conn) RefusesKind() bool {
	particular := k.Kind.Login != nil || k.Kind.DB != 0
	return k.Refusal != nil && particular && !k.hidesNodeID(k.Refusal)
}

// closedByServer is why a connection has ended that the proxy has not closed. Programs look for twemproxy's words.
const closedByServer = "it has closed the connection (Broken pipe)"

// end sets all requests of the connection aside or answers them with an error, and gives up the connection's place.
func (k *Conn) end(reply []byte) {
	lp, unsent, stalled := k.Backend.Group.Loop, k.state != ready, k.Stalled()
	if protocol := k.Backend.Group.Settings.Dialect.Protocol; protocol != nil {
		reply = protocol.Error(reply)
	}
	k.state, k.sending, k.waiting, k.Ending = broken, false, nil, reply
	k.Backend.forget(k)
	if !unsent {
		k.chooseSuccessor()
	}
	if k.Kind.Use != Private {
		lp.timed = without(lp.timed, k)
	}
	k.CloseOnLoss = k.Backend.Group.Settings.CloseOnLoss
	if stalled {
		k.failStalled(reply)
	} else {
		k.Fail(reply, unsent || k.replaced)
	}
	k.wakeWaiters()
	if k.subscriber != nil {
		k.subscriber.ended()
	}
}

// Ask is ConnQueue.Ask. On a connection that has ended, the question fails at once.
func (k *Conn) Ask(q *order.Question, count, size int, now int64) {
	k.ConnQueue.Ask(q, count, size, now)
	if k.state == broken {
		k.Fail(k.Ending, true)
	}
}

// Waiter waits until a connection is ready or broken.
type Waiter interface{ Wake() }

// AddWaiter has w woken once, when the connection is ready or broken.
func (k *Conn) AddWaiter(w Waiter) { k.waiters = append(k.waiters, w) }

// RemoveWaiter undoes AddWaiter.
func (k *Conn) RemoveWaiter(w Waiter) { k.waiters = without(k.waiters, w) }

// Waiters returns those that AddWaiter has added. Nobody may change the result.
func (k *Conn) Waiters() []Waiter { return k.waiters }

func (k *Conn) wakeWaiters() {
	for _, w := range k.waiters {
		w.Wake()
	}
	k.waiters = nil
}

// Close ends a connection that is not needed any more.
func (k *Conn) Close() {
	if k.state == broken {
		return
	}
	k.hangUp()
	k.end(wire.Error(wire.ClosedByProxy + k.Backend.Server.Title))
}

// Abort closes the connection because of a fault. The errors that requests get say why.
func (k *Conn) Abort(problem string) {
	if k.state == connecting {
		k.hangUp()
		k.unreachable(problem)
		return
	}
	if k.problem == "" {
		k.problem = problem
	}
	k.hangUp()
}

// hangUp closes the socket. The event loop calls Closed later.
func (k *Conn) hangUp() {
	if k.socket != nil {
		k.socket.Close()
	} else if k.shared != nil {
		k.shared.close()
	}
}

// Closing reports whether the connection has ended, or is about to.
func (k *Conn) Closing() bool {
	if k.doomed {
		return true
	}
	if k.socket != nil {
		return k.socket.Closing()
	}
	return k.shared != nil && k.shared.closing
}

// Sockets returns what the connection adds to the number of sockets to its server.
func (k *Conn) Sockets() int {
	if k.shared != nil && !k.shared.member.Oldest() {
		return 0
	}
	return 1
}

// RoundTrip returns the time of the way to the server and back, as the system has measured it. The connection is ready.
func (k *Conn) RoundTrip() time.Duration {
	if k.shared != nil {
		return k.shared.roundTrip()
	}
	return roundTrip(k.socket.FD())
}

// waitsSince returns since when the connection waits for its server.
func (k *Conn) waitsSince() (since int64, waits bool) {
	if !k.Idle() {
		return k.Since(), true
	}
	return k.CreatedAt, k.state != ready
}

// TimeOut closes a connection that has waited for its server for too long.
func (k *Conn) TimeOut(since int64) {
	p := k.Backend
	if k.problem == "" {
		p.Counts.Timeouts++
	}
	why := "no reply within " + time.Duration(p.Group.Settings.ReplyTimeout).String() + " (Connection timed out)" // programs look for twemproxy's words
	p.NoteFailure(since)
	if p.Group.Settings.Follows && k.state == ready {
		p.away.reply = wire.Error(wire.NoConnection + p.Server.Title + ": " + why)
	}
	k.timedOut = true
	k.Abort(why)
}

// Closed is called when the socket has been closed.
func (k *Conn) Closed() {
	p := k.Backend
	if k.state == broken {
		return
	}
	k.Lost = true
	if k.problem == "" {
		k.problem = closedByServer
		p.Counts.EOFs++
	}
	if k.state == handshaking {
		k.unreachable(k.problem)
		return
	}
	if g := p.Group; !k.Idle() && k.Kind.Use != Private && g.Loop.Context.Err() == nil {
		g.Loop.Log.Warningf("Pool %s: connection to server %s lost: %s", g.Settings.Pool, p.Server.Title, k.problem)
	}
	p.Group.owner.Refresh()
	k.noteClosed()
	k.EachClient(p.Group.owner.Interrupted)
	k.end(p.Group.Settings.Dialect.ServerError("server " + p.Server.Title + wire.NotAnswered + k.problem))
}

// Serve passes replies on.
func (k *Conn) Serve(in []byte) (consumed, need int) {
	if k.state == handshaking {
		if consumed = k.readHandshake(in); k.state != ready || consumed == len(in) {
			return consumed, 0
		}
	}
	if k.subscriber != nil {
		n, need := k.subscriber.serve(in[consumed:])
		return consumed + n, need
	}
	p, before := k.Backend, k.Replies
	var n int
	var err error
	if k.cutter == nil {
		n, err = k.Take(in[consumed:])
	} else {
		n, err = k.TakeBy(k.cutter, in[consumed:])
	}
	p.Counts.Responses += k.Replies - before
	p.Counts.ResponseBytes += int64(n)
	k.usedAt, k.RepliedAt = p.Group.Loop.Net.Now, p.Group.Loop.Net.Now
	if err != nil {
		if isFull(in[consumed+n:]) { // it has come before the first request
			err = multiplex.ErrFull
		}
		p.Counts.Errors++
		k.Abort(err.Error())
	}
	if k.refused || err != nil {
		k.refused = false
	} else {
		p.noteSuccess()
	}
	if len(k.scripts.unsure) > 0 && k.Idle() {
		k.scripts.unsure = k.scripts.unsure[:0]
	}
	if !k.sending {
		k.endStall()
	}
	if k.doomed && k.Idle() {
		k.hangUp() // a script may have returned the error, and then the server does not close the connection
	}
	return consumed + n, 0
}

// Refuses implements order.Observer.
func (k *Conn) Refuses(reply []byte) bool {
	p := k.Backend
	o, now := p.Group.Settings, p.Group.Loop.Net.Now
	why := RefusalOf(reply, o)
	p.Group.ErrorReplies++
	k.scripts.noteError(reply)
	if g := p.Group; bytes.HasPrefix(reply, []byte("-NOPERM ")) {
		g.DeniesEval = g.DeniesEval || bytes.Contains(reply, []byte("'eval'"))
		g.DeniesEvalRO = g.DeniesEvalRO || bytes.Contains(reply, []byte("'eval_ro'"))
	}
	if why == Unable {
		k.refused = true
		p.NoteFailure(now)
		p.away.servesReads = refusesOnlyWrites(reply)
	}
	if o.Follows && IsWithheld(reply) {
		k.doomed, k.replaced = true, isFromFormerMaster(reply)
	} else if why == Unable && k.needsMaster() && bytes.HasPrefix(wire.ErrorText(reply), []byte("READONLY ")) {
		k.doomed, k.replaced = true, true // a Sentinel is about to close the connection, whatever request is on its way
	} else if why == Unable && bytes.HasPrefix(wire.ErrorText(reply), []byte(unblockedByDemotion)) {
		k.doomed = true
	}
	if o.Eject && CannotWork(reply) {
		k.refused = true
		p.Server.Health.Failed(now)
	}
	return why != NotRefused
}

// Count counts requests of size bytes in all.
func (k *Conn) Count(requests, size int) {
	counts := &k.Backend.Counts
	counts.Requests += int64(requests)
	counts.RequestBytes += int64(size)
}

// sendNowMin is the size in bytes from which on requests are sent without a copy.
const sendNowMin = 16 << 10

// Send sends requests, for which Expect was called, behind earlier ones.
func (k *Conn) Send(b []byte) {
	if len(k.coalesced) > 0 {
		k.sendCoalesced()
	}
	k.write(b)
}

// Share does what Send does for requests that never change any more. It avoids the copy if it can. Short ones are copied
// all the same: what follows shared bytes needs a new buffer, which would be mostly empty.
func (k *Conn) Share(b []byte) {
	if len(b) < sendNowMin || !k.sending || k.socket == nil || len(k.coalesced) > 0 {
		k.Send(b)
		return
	}
	k.socket.Share(b, 1)
}

// Give does what Coalesce does for large requests whose memory belongs to the connection from now on. It avoids the copy if it can.
func (k *Conn) Give(b []byte) {
	if !k.sending || k.socket == nil {
		k.Coalesce(b)
		return
	}
	k.sendCoalesced()
	k.socket.Give(b)
}

// write gives requests to the socket, or keeps them for startSending.
func (k *Conn) write(b []byte) {
	switch {
	case !k.sending:
		k.waiting = append(k.waiting, b...)
	case k.shared != nil:
		k.shared.send(b)
	case len(b) < sendNowMin:
		k.socket.Send(b)
	default:
		k.socket.SendNow(b)
	}
}

// Answered implements order.Observer: it counts how long the requests have taken.
func (k *Conn) Answered(cl *order.Client, command uint16, count int, since int64, request []byte) {
	g := k.Backend.Group
	took := max(g.Loop.Net.Now-since, 0)
	k.Backend.RecordLatency(command, count, took)
	if g.Settings.IsSlow(took) {
		g.owner.Slow(cl, request, k, took, max(k.readyAt-since, 0))
	}
}

// unobserved is the order.Observer of connections that speak a dialect.Protocol.
type unobserved struct{}

// Refuses implements order.Observer.
func (unobserved) Refuses([]byte) bool { return false }

// Answered implements order.Observer.
func (unobserved) Answered(*order.Client, uint16, int, int64, []byte) {}

// SilentFor reports whether the server of a connection owes a reply, and has sent none for some time.
func (k *Conn) SilentFor(limit time.Duration) bool {
	return !k.Idle() && k.Backend.Group.Loop.Net.Now-max(k.Since(), k.RepliedAt) >= int64(limit)
}
