package proxy

import (
	"bytes"
	"context"
	"time"
	"unique"

	"kvorum/netloop"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
)

type linkState uint8

const (
	connecting linkState = iota
	greeting             // the server has not answered all of the greeting yet
	ready
	broken
)

// use says what a link is for.
type use uint8

const (
	light     use = iota // requests of all clients
	heavy                // requests of all clients that may take long or have large replies
	passwords            // nothing but AUTH, by which passwords are checked
	kills                // nothing but SCRIPT KILL and FUNCTION KILL, which must not wait behind the script
	loads                // nothing but SCRIPT LOAD and SCRIPT FLUSH for which nobody waits; the server may be a replica
	private              // requests of one client at a time
	listening            // messages: see ears
)

// linkKind is all that the greeting of a link depends on. Clients share a link if they need the same kind.
type linkKind struct {
	login   *login // nil: the pool's own user
	name    linkName
	db      int32 // database as clients count
	proto   uint8 // version of the protocol of replies: 2 or 3
	use     use
	noTouch bool // CLIENT NO-TOUCH
	replica bool // the server is asked as a replica
}

// carriesRequests reports whether connections of the kind carry the ordinary requests of all clients.
func (a *linkKind) carriesRequests() bool { return a.use <= heavy }

// equals does what == does, without the call that the compiler makes of it.
func (a *linkKind) equals(b *linkKind) bool {
	return a.use == b.use && a.login == b.login && a.name == b.name && a.db == b.db && a.proto == b.proto && a.noTouch == b.noTouch && a.replica == b.replica
}

// link is one connection of an event loop to a server. It never connects again: a new link takes its place.
type link struct {
	order.Link

	peer     *peer
	conn     *netloop.Conn // nil while connecting, and with shared
	shared   *membership   // not nil if the link shares its connection with others
	sharing  int           // what Group.sharing said when the link was made
	kind     linkKind
	state    linkState
	refused  bool           // a reply of the current input has said that the server cannot serve
	doomed   bool           // the server has withheld a reply, so it closes the connection and executes no further request
	demoted  bool           // the server has said in the greeting that it is a replica, and the link is for a master
	lost     bool           // the link has ended by a fault
	greets   []step         // steps of the greeting whose replies are still to come
	id       []byte         // number of a private link among the clients of the server; nil if the server does not tell it
	runID    string         // run_id of an old server of a pool that moves; "" if the server does not tell it
	waiting  []byte         // requests that are sent when the link is ready
	gathered []byte         // requests that wait for those of the next rounds
	jobs     []waiterOfConn // wait until the link is ready or broken
	ear      *ear           // not nil for a listening link

	cutter order.Cutter // nil for RESP

	begun     int64 // netloop.Server.Mono when the link was made
	readyAt   int64
	usedAt    int64
	repliedAt int64  // when the server has last sent a reply after the greeting; 0 if never
	problem   string // why the connection is being closed
	refusal   []byte // error by which the server has refused the greeting
	ending    []byte // error for requests when the link is broken
}

// newLink begins a connection. It becomes ready, or fails, later.
func newLink(p *peer, kind linkKind) *link {
	lp, s := p.group.loop, p.server
	k := &link{peer: p, kind: kind, begun: lp.now(), usedAt: lp.now(), sharing: p.group.sharing(kind)}
	if protocol := p.group.settings.dialect.Protocol; protocol != nil {
		k.cutter = protocol.NewCutter()
		k.Init(lp.calls, unobserved{})
	} else {
		k.Init(lp.calls, k)
		k.Large = p.group.owner.LargeReply
	}
	if kind.use != private {
		lp.timed = append(lp.timed, k)
	}
	limit := time.Now().Add(p.group.settings.patience)
	if k.sharing > 0 {
		k.share(limit)
		return k
	}
	source := p.group.owner.SourceFor(s.address)
	go func() {
		ctx, cancel := context.WithDeadline(lp.context, limit)
		defer cancel()
		conn, err := dial(ctx, source, s.address)
		switch {
		case err != nil:
		case s.access.TLS == nil || isSocket(s.address):
			err = lp.net.Adopt(conn, k)
		default:
			config := s.access.TLS.Clone()
			config.ServerName = hostOf(s.address)
			err = lp.net.AdoptTLS(conn, k, config, limit)
		}
		if err != nil {
			lp.net.Post(func() { k.unreachable(reasonOf(err)) })
		}
	}()
	return k
}

// handshaking reports whether the connection is made, and is not ready yet.
func (k *link) handshaking() bool { return k.state == greeting }

// isReady reports whether requests are sent at once. Before that they wait in the Conn.
func (k *link) isReady() bool { return k.state == ready }

// isBroken reports whether the connection has ended, and all its requests have been answered or set aside.
func (k *link) isBroken() bool { return k.state == broken }

// settled reports whether the connection is ready or broken.
func (k *link) settled() bool { return k.state >= ready }

// socketClosing reports whether the socket of a private connection that is ready is about to be closed.
func (k *link) socketClosing() bool { return k.conn.Closing() }

// unreachable ends a link that has not become ready.
func (k *link) unreachable(why string) {
	if k.state == broken {
		return
	}
	p := k.peer
	g, a, reply := p.group, &p.away, p.group.settings.dialect.ServerError(wire.NoConnection+p.server.title+": "+why)
	if text := g.settings.dialect.PoolPasswordError; text != "" && wire.IsWrongPassword(k.refusal) {
		reply = []byte(text)
	}
	if k.refusal == nil || k.kind.login == nil && k.kind.db == 0 { // a server may refuse one user or database, and work for others
		if a.reply == nil {
			g.loop.log.Warningf("Pool %s: no connection to server %s: %s", g.settings.pool, p.server.title, why)
		}
		now := g.loop.now()
		p.counts.Errors++
		a.reply, a.until, a.slow = reply, now+int64(awayFor), k.state == connecting && now-k.begun > int64(attemptSlow)
		a.rejects = k.refusal != nil
		p.fails(k.begun)
		if !k.demoted { // the keys of a former master wait for its successor: an ejection would give them to other shards
			p.server.health.Failed(k.begun)
		}
	}
	if k.kind.login != nil && rejectsCredentials(k.refusal) {
		g.owner.Rejected(k)
	}
	k.end(reply)
}

// end sets all requests of the link aside or answers them with an error, and gives up the link's place.
func (k *link) end(reply []byte) {
	lp, unsent := k.peer.group.loop, k.state != ready
	if protocol := k.peer.group.settings.dialect.Protocol; protocol != nil {
		reply = protocol.Error(reply)
	}
	k.state, k.waiting, k.ending = broken, nil, reply
	k.peer.forget(k)
	if k.kind.use != private {
		lp.timed = without(lp.timed, k)
	}
	k.CloseOnLoss = k.peer.group.settings.closeOnLoss
	k.Fail(reply, unsent)
	k.wakeJobs()
	if k.ear != nil {
		k.ear.ended()
	}
}

// waiterOfConn waits until a connection is ready or broken.
type waiterOfConn interface{ Wake() }

// addWaiter has w woken once, when the connection is ready or broken.
func (k *link) addWaiter(w waiterOfConn) { k.jobs = append(k.jobs, w) }

// removeWaiter undoes AddWaiter.
func (k *link) removeWaiter(w waiterOfConn) { k.jobs = without(k.jobs, w) }

// allWaiters returns those that AddWaiter has added. Nobody may change the result.
func (k *link) allWaiters() []waiterOfConn { return k.jobs }

func (k *link) wakeJobs() {
	for _, j := range k.jobs {
		j.Wake()
	}
	k.jobs = nil
}

// close ends a link that is not needed any more.
func (k *link) close() {
	if k.state == broken {
		return
	}
	k.hangUp()
	k.end(wire.Error(wire.ClosedByProxy + k.peer.server.title))
}

// fail closes the connection because of a fault. The errors that requests get say why.
func (k *link) fail(problem string) {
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
func (k *link) hangUp() {
	if k.conn != nil {
		k.conn.Close()
	} else if k.shared != nil {
		k.shared.close()
	}
}

// closing reports whether the connection has ended, or is about to.
func (k *link) closing() bool {
	if k.doomed {
		return true
	}
	if k.conn != nil {
		return k.conn.Closing()
	}
	return k.shared != nil && k.shared.closing
}

// connections returns what the link adds to the number of the connections to its server.
func (k *link) connections() int {
	if k.shared != nil && !k.shared.member.Oldest() {
		return 0
	}
	return 1
}

// roundTrip returns the time of the way to the server and back, as the system has measured it. The link is ready.
func (k *link) roundTrip() time.Duration {
	if k.shared != nil {
		return k.shared.roundTrip()
	}
	return roundTrip(k.conn.FD())
}

// waitsSince returns since when the link waits for its server.
func (k *link) waitsSince() (since int64, waits bool) {
	switch {
	case k.state == connecting: // connecting has a limit of its own
		return 0, false
	case !k.Idle():
		return k.Since(), true
	}
	return k.begun, k.state == greeting
}

// timeOut closes a link that has waited for its server for too long.
func (k *link) timeOut(since int64) {
	p := k.peer
	if k.problem == "" {
		p.counts.Timeouts++
	}
	why := "no reply within " + time.Duration(p.group.settings.replyTimeout).String() + " (Connection timed out)" // programs look for twemproxy's words
	if p.fails(since); p.group.settings.follows && k.state == ready {
		p.away.reply = wire.Error(wire.NoConnection + p.server.title + ": " + why)
	}
	k.fail(why)
}

// closed is called when the connection has ended.
func (k *link) closed() {
	p := k.peer
	if k.state == broken {
		return
	}
	if k.lost = true; k.problem == "" {
		k.problem = "it has closed the connection (Broken pipe)" // programs look for twemproxy's words
		p.counts.EOFs++
	}
	if k.state == greeting {
		k.unreachable(k.problem)
		return
	}
	if g := p.group; !k.Idle() && k.kind.use != private && g.loop.context.Err() == nil {
		g.loop.log.Warningf("Pool %s: connection to server %s lost: %s", g.settings.pool, p.server.title, k.problem)
	}
	p.group.owner.Refresh()
	if k.kind.carriesRequests() {
		p.server.health.Failed(k.begun)
	}
	k.end(p.group.settings.dialect.ServerError("server " + p.server.title + wire.NotAnswered + k.problem))
}

// serve passes replies on.
func (k *link) serve(in []byte) (consumed, need int) {
	if k.state == greeting {
		if consumed = k.acceptGreeting(in); k.state != ready || consumed == len(in) {
			return consumed, 0
		}
	}
	if k.ear != nil {
		n, need := k.ear.serve(in[consumed:])
		return consumed + n, need
	}
	p, before := k.peer, k.Replies
	var n int
	var err error
	if k.cutter == nil {
		n, err = k.Take(in[consumed:])
	} else {
		n, err = k.TakeBy(k.cutter, in[consumed:])
	}
	p.counts.Responses += k.Replies - before
	p.counts.ResponseBytes += int64(n)
	k.usedAt, k.repliedAt = p.group.loop.net.Now, p.group.loop.net.Now
	if err != nil {
		p.counts.Errors++
		k.fail(err.Error())
	}
	if k.refused || err != nil {
		k.refused = false
	} else {
		p.works()
	}
	if k.doomed && k.Idle() {
		k.hangUp() // a script may have returned the error, and then the server does not close the connection
	}
	return consumed + n, 0
}

// Refuses implements order.Observer.
func (k *link) Refuses(reply []byte) bool {
	p := k.peer
	o, now := p.group.settings, p.group.loop.net.Now
	why := refusalOf(reply, o)
	p.group.errorReplies++
	if why == unable {
		k.refused = true
		p.fails(now)
		p.away.servesReads = refusesOnlyWrites(reply)
	}
	if o.follows && isWithheld(reply) {
		k.doomed = true
	}
	if o.eject && cannotWork(reply) {
		k.refused = true
		p.server.health.Failed(now)
	}
	return why != notRefused
}

// cannotWork reports whether an error counts towards the ejection of its server: it loads its data, runs a script that does not
// end, or is out of memory.
func cannotWork(b []byte) bool {
	return bytes.HasPrefix(b, []byte("-LOADING ")) || bytes.HasPrefix(b, []byte("-BUSY ")) || bytes.HasPrefix(b, []byte("-OOM "))
}

// count counts requests of size bytes in all.
func (k *link) count(requests, size int) {
	counts := &k.peer.counts
	counts.Requests += int64(requests)
	counts.RequestBytes += int64(size)
}

// sendNowMin is the size in bytes from which on requests are sent without a copy.
const sendNowMin = 16 << 10

// send sends requests, for which Expect was called, behind earlier ones.
func (k *link) send(b []byte) {
	if len(k.gathered) > 0 {
		k.sendGathered()
	}
	k.write(b)
}

// give does what Coalesce does for large requests whose memory belongs to the connection from now on. It avoids the copy if it can.
func (k *link) give(b []byte) {
	if k.state != ready || k.conn == nil {
		k.gather(b)
		return
	}
	k.sendGathered()
	k.conn.Give(b)
}

// write gives requests to the connection, or keeps them until the link is ready.
func (k *link) write(b []byte) {
	switch {
	case k.state != ready:
		k.waiting = append(k.waiting, b...)
	case k.shared != nil:
		k.shared.send(b)
	case len(b) < sendNowMin:
		k.conn.Send(b)
	default:
		k.conn.SendNow(b)
	}
}

// Answered implements order.Observer: it counts how long the requests have taken.
func (k *link) Answered(cl *order.Client, command uint16, count int, since int64, request []byte) {
	g := k.peer.group
	took := max(g.loop.net.Now-since, 0)
	k.peer.time(command, count, took)
	if g.settings.isSlow(took) {
		g.owner.Slow(cl, request, k, took, max(k.readyAt-since, 0))
	}
}

// unobserved is the order.Observer of connections that speak a dialect.Protocol.
type unobserved struct{}

// Refuses implements order.Observer.
func (unobserved) Refuses([]byte) bool { return false }

// Answered implements order.Observer.
func (unobserved) Answered(*order.Client, uint16, int, int64, []byte) {}

// silentFor reports whether the server of a link owes a reply, and has sent none for some time.
func (k *link) silentFor(limit time.Duration) bool {
	return !k.Idle() && k.peer.group.loop.net.Now-max(k.Since(), k.repliedAt) >= int64(limit)
}

// linkName is the name that a link has at its server. The zero value means none.
type linkName = unique.Handle[string]
