package backend

import (
	"bytes"
	"context"
	"time"
	"unique"

	"kvorum/netloop"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
)

type connState uint8

const (
	connecting  connState = iota
	handshaking           // the server has not answered all of the greeting yet
	ready
	broken
)

// Use says what a link is for.
type Use uint8

const (
	Light          Use = iota // requests of all clients
	Heavy                     // requests of all clients that may take long or have large replies
	PasswordChecks            // nothing but AUTH, by which passwords are checked
	ScriptKills               // nothing but SCRIPT KILL and FUNCTION KILL, which must not wait behind the script
	ScriptLoads               // nothing but SCRIPT LOAD and SCRIPT FLUSH for which nobody waits; the server may be a replica
	Private                   // requests of one client at a time
	Subscription              // messages: see ears
)

// Kind is all that the greeting of a link depends on. Clients share a link if they need the same kind.
type Kind struct {
	Login   *Login // nil: the pool's own user
	Name    ConnName
	DB      int32 // database as clients count
	Proto   uint8 // version of the protocol of replies: 2 or 3
	Use     Use
	NoTouch bool // CLIENT NO-TOUCH
	Replica bool // the server is asked as a replica
}

// CarriesRequests reports whether connections of the kind carry the ordinary requests of all clients.
func (a *Kind) CarriesRequests() bool { return a.Use <= Heavy }

// equals does what == does, without the call that the compiler makes of it.
func (a *Kind) equals(b *Kind) bool {
	return a.Use == b.Use && a.Login == b.Login && a.Name == b.Name && a.DB == b.DB && a.Proto == b.Proto && a.NoTouch == b.NoTouch && a.Replica == b.Replica
}

// Conn is one connection of an event loop to a server. It never connects again: a new link takes its place.
type Conn struct {
	order.Link

	Backend     *Backend
	socket      *netloop.Conn // nil while connecting, and with shared
	shared      *membership   // not nil if the link shares its connection with others
	multiplexed int           // what Group.sharing said when the link was made
	Kind        Kind
	state       connState
	refused     bool        // a reply of the current input has said that the server cannot serve
	doomed      bool        // the server has withheld a reply, so it closes the connection and executes no further request
	demoted     bool        // the server has said in the greeting that it is a replica, and the link is for a master
	Lost        bool        // the link has ended by a fault
	steps       []step      // steps of the greeting whose replies are still to come
	ClientID    []byte      // number of a private link among the clients of the server; nil if the server does not tell it
	RunID       string      // run_id of an old server of a pool that moves; "" if the server does not tell it
	waiting     []byte      // requests that are sent when the link is ready
	coalesced   []byte      // requests that wait for those of the next rounds
	waiters     []Waiter    // wait until the link is ready or broken
	subscriber  *Subscriber // not nil for a listening link

	cutter order.Cutter // nil for RESP

	CreatedAt int64 // netloop.Server.Mono when the link was made
	readyAt   int64
	usedAt    int64
	RepliedAt int64  // when the server has last sent a reply after the greeting; 0 if never
	problem   string // why the connection is being closed
	Refusal   []byte // error by which the server has refused the greeting
	Ending    []byte // error for requests when the link is broken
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
	limit := time.Now().Add(p.Group.Settings.Patience)
	if k.multiplexed > 0 {
		k.share(limit)
		return k
	}
	source := p.Group.owner.SourceFor(s.Address)
	go func() {
		ctx, cancel := context.WithDeadline(lp.Context, limit)
		defer cancel()
		conn, err := dial(ctx, source, s.Address)
		switch {
		case err != nil:
		case s.Access.TLS == nil || IsSocket(s.Address):
			err = lp.Net.Adopt(conn, k)
		default:
			config := s.Access.TLS.Clone()
			config.ServerName = hostOf(s.Address)
			err = lp.Net.AdoptTLS(conn, k, config, limit)
		}
		if err != nil {
			lp.Net.Post(func() { k.unreachable(reasonOf(err)) })
		}
	}()
	return k
}

// Handshaking reports whether the connection is made, and is not ready yet.
func (k *Conn) Handshaking() bool { return k.state == handshaking }

// Ready reports whether requests are sent at once. Before that they wait in the Conn.
func (k *Conn) Ready() bool { return k.state == ready }

// Broken reports whether the connection has ended, and all its requests have been answered or set aside.
func (k *Conn) Broken() bool { return k.state == broken }

// Settled reports whether the connection is ready or broken.
func (k *Conn) Settled() bool { return k.state >= ready }

// SocketClosing reports whether the socket of a private connection that is ready is about to be closed.
func (k *Conn) SocketClosing() bool { return k.socket.Closing() }

// unreachable ends a link that has not become ready.
func (k *Conn) unreachable(why string) {
	if k.state == broken {
		return
	}
	p := k.Backend
	g, a, reply := p.Group, &p.away, p.Group.Settings.Dialect.ServerError(wire.NoConnection+p.Server.Title+": "+why)
	if text := g.Settings.Dialect.PoolPasswordError; text != "" && wire.IsWrongPassword(k.Refusal) {
		reply = []byte(text)
	}
	if k.Refusal == nil || k.Kind.Login == nil && k.Kind.DB == 0 { // a server may refuse one user or database, and work for others
		if a.reply == nil {
			g.Loop.Log.Warningf("Pool %s: no connection to server %s: %s", g.Settings.Pool, p.Server.Title, why)
		}
		now := g.Loop.Now()
		p.Counts.Errors++
		a.reply, a.until, a.slow = reply, now+int64(ReconnectPause), k.state == connecting && now-k.CreatedAt > int64(attemptSlow)
		a.rejects = k.Refusal != nil
		p.NoteFailure(k.CreatedAt)
		if !k.demoted { // the keys of a former master wait for its successor: an ejection would give them to other shards
			p.Server.Health.Failed(k.CreatedAt)
		}
	}
	if k.Kind.Login != nil && rejectsCredentials(k.Refusal) {
		g.owner.Rejected(k)
	}
	k.end(reply)
}

// end sets all requests of the link aside or answers them with an error, and gives up the link's place.
func (k *Conn) end(reply []byte) {
	lp, unsent := k.Backend.Group.Loop, k.state != ready
	if protocol := k.Backend.Group.Settings.Dialect.Protocol; protocol != nil {
		reply = protocol.Error(reply)
	}
	k.state, k.waiting, k.Ending = broken, nil, reply
	k.Backend.forget(k)
	if k.Kind.Use != Private {
		lp.timed = without(lp.timed, k)
	}
	k.CloseOnLoss = k.Backend.Group.Settings.CloseOnLoss
	k.Fail(reply, unsent)
	k.wakeWaiters()
	if k.subscriber != nil {
		k.subscriber.ended()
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
	for _, j := range k.waiters {
		j.Wake()
	}
	k.waiters = nil
}

// Close ends a link that is not needed any more.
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

// hangUp closes the connection. The event loop calls closed later.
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

// Sockets returns what the link adds to the number of the connections to its server.
func (k *Conn) Sockets() int {
	if k.shared != nil && !k.shared.member.Oldest() {
		return 0
	}
	return 1
}

// RoundTrip returns the time of the way to the server and back, as the system has measured it. The link is ready.
func (k *Conn) RoundTrip() time.Duration {
	if k.shared != nil {
		return k.shared.roundTrip()
	}
	return roundTrip(k.socket.FD())
}

// waitsSince returns since when the link waits for its server.
func (k *Conn) waitsSince() (since int64, waits bool) {
	switch {
	case k.state == connecting: // connecting has a limit of its own
		return 0, false
	case !k.Idle():
		return k.Since(), true
	}
	return k.CreatedAt, k.state == handshaking
}

// TimeOut closes a link that has waited for its server for too long.
func (k *Conn) TimeOut(since int64) {
	p := k.Backend
	if k.problem == "" {
		p.Counts.Timeouts++
	}
	why := "no reply within " + time.Duration(p.Group.Settings.ReplyTimeout).String() + " (Connection timed out)" // programs look for twemproxy's words
	if p.NoteFailure(since); p.Group.Settings.Follows && k.state == ready {
		p.away.reply = wire.Error(wire.NoConnection + p.Server.Title + ": " + why)
	}
	k.Abort(why)
}

// Closed is called when the connection has ended.
func (k *Conn) Closed() {
	p := k.Backend
	if k.state == broken {
		return
	}
	if k.Lost = true; k.problem == "" {
		k.problem = "it has closed the connection (Broken pipe)" // programs look for twemproxy's words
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
	if k.Kind.CarriesRequests() {
		p.Server.Health.Failed(k.CreatedAt)
	}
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
		p.Counts.Errors++
		k.Abort(err.Error())
	}
	if k.refused || err != nil {
		k.refused = false
	} else {
		p.noteSuccess()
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
	if why == Unable {
		k.refused = true
		p.NoteFailure(now)
		p.away.servesReads = refusesOnlyWrites(reply)
	}
	if o.Follows && IsWithheld(reply) {
		k.doomed = true
	}
	if o.Eject && CannotWork(reply) {
		k.refused = true
		p.Server.Health.Failed(now)
	}
	return why != NotRefused
}

// CannotWork reports whether an error counts towards the ejection of its server: it loads its data, runs a script that does not
// end, or is out of memory.
func CannotWork(b []byte) bool {
	return bytes.HasPrefix(b, []byte("-LOADING ")) || bytes.HasPrefix(b, []byte("-BUSY ")) || bytes.HasPrefix(b, []byte("-OOM "))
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

// Give does what Coalesce does for large requests whose memory belongs to the connection from now on. It avoids the copy if it can.
func (k *Conn) Give(b []byte) {
	if k.state != ready || k.socket == nil {
		k.Coalesce(b)
		return
	}
	k.sendCoalesced()
	k.socket.Give(b)
}

// write gives requests to the connection, or keeps them until the link is ready.
func (k *Conn) write(b []byte) {
	switch {
	case k.state != ready:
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

// SilentFor reports whether the server of a link owes a reply, and has sent none for some time.
func (k *Conn) SilentFor(limit time.Duration) bool {
	return !k.Idle() && k.Backend.Group.Loop.Net.Now-max(k.Since(), k.RepliedAt) >= int64(limit)
}

// ConnName is the name that a link has at its server. The zero value means none.
type ConnName = unique.Handle[string]
