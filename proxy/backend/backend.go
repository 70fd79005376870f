package backend

import (
	"slices"
	"time"

	"kvorum/base/hist"
	"kvorum/proxy/stats"
	"kvorum/proxy/wire"
)

// Backend is what one event loop has of a server: its connections and its counters.
type Backend struct {
	Group     *Group
	Server    *Server // nil for Group.Nobody
	InLayout  bool    // the Owner has the server as a master or a replica now
	SampleKey []byte  // for the Owner: a key that the server had lately

	UnsubscribedAt int64 // for the Owner: when its last working subscriber connection has ended; 0 if none has

	Shared []*Conn            // connections that clients share, one of each kind
	spare  []*Conn            // private connections that no client has at the moment
	Open   map[*Conn]struct{} // all connections that are not broken
	away   away

	roundTrip time.Duration // see RoundTrip

	deposals      int // waits for its last replies that are under way (depose.go)
	filesReserved int // the server's part of Loop.FilesReserved

	Counts  stats.Server
	Latency []*hist.Histogram // microseconds until the reply, by order.Request.Command; nil for commands without a request so far
}

// away remembers that a server cannot be reached or cannot serve.
type away struct {
	reply []byte // error for requests; nil if the newest attempt to connect has succeeded
	until int64  // the next attempt to connect begins at this time or later
	slow  bool   // the last attempt took long: requests do not wait for the next one

	rejects bool // the server is up, and has answered the handshake of the last attempt with an error

	since int64 // when the server began to fail; 0 if it works
	last  int64 // when it failed last

	servesReads bool // the last refusal concerned only writes, so other replies do not show that the failure is over
}

const (
	ReconnectPause = 10 * time.Millisecond // pause between attempts to connect
	attemptSlow    = 50 * time.Millisecond // an attempt that fails later than this is slow
)

// Address returns the address of the server; "" for Group.Nobody.
func (p *Backend) Address() string {
	if p.Server == nil {
		return ""
	}
	return p.Server.Address
}

// Down reports whether the newest attempt to connect has failed.
func (p *Backend) Down() bool { return p.away.reply != nil }

// RoundTrip returns the shortest time in which the server has answered a handshake, or a PING on a subscriber connection; 0 before the first.
func (p *Backend) RoundTrip() time.Duration { return p.roundTrip }

// noteRoundTrip is told of the answer to a request that was sent at a time.
func (p *Backend) noteRoundTrip(since int64) {
	if took := time.Duration(max(p.Group.Loop.Now()-since, 1)); p.roundTrip == 0 || took < p.roundTrip {
		p.roundTrip = took
	}
}

// Rejects reports whether the server is up, and has answered the handshake of the newest attempt with an error.
func (p *Backend) Rejects() bool { return p.away.rejects }

// Failing reports whether the server has failed to serve a request, and has served none since.
func (p *Backend) Failing() bool { return p.away.since != 0 }

// FailedLately reports whether the server is failing, and its newest failure is at most Settings.WaitTimeout ago.
func (p *Backend) FailedLately() bool {
	return p.Failing() && p.Group.Loop.Now()-p.away.last <= int64(p.Group.Settings.WaitTimeout)
}

// Conn returns the connection of a kind that clients share, or an error reply if the server is down. A connection that does not exist is made.
func (p *Backend) Conn(kind Kind) (k *Conn, problem []byte) { return p.ConnOf(&kind) }

// ConnOf does what Conn does without a copy of the kind, for the way of each request.
func (p *Backend) ConnOf(kind *Kind) (k *Conn, problem []byte) {
	for _, k := range p.Shared {
		if k.Kind.equals(kind) && k.state == ready && !k.Closing() {
			return k, nil
		}
	}
	return p.unreadyConn(*kind)
}

// unreadyConn does what Conn does if no connection of the kind is ready.
func (p *Backend) unreadyConn(kind Kind) (k *Conn, problem []byte) {
	at := slices.IndexFunc(p.Shared, func(k *Conn) bool { return k.Kind == kind })
	if at >= 0 {
		k = p.Shared[at]
	}
	if k != nil && k.Closing() {
		if p.Group.Settings.Follows { // the requests of the old connection are to be sent again before new ones
			return nil, wire.Error(wire.NoConnection + p.Server.Title + ": it has ended")
		}
		p.Shared, k = slices.Delete(p.Shared, at, at+1), nil
	}
	if k == nil {
		if k, problem = p.Connect(kind); k == nil {
			return nil, problem
		}
		p.Shared = append(p.Shared, k)
		p.ReserveFiles()
	}
	rejoined := p.Group.Settings.Eject && k.CreatedAt-p.away.until > int64(time.Second) // an ejected server gets no attempts
	if k.state == connecting && p.away.slow && !rejoined || p.away.reply != nil && p.givenUp() {
		return nil, p.away.reply
	}
	return k, nil
}

// Connect begins a connection, which becomes ready or fails later. It returns an error reply if the server is down.
func (p *Backend) Connect(kind Kind) (k *Conn, problem []byte) {
	lp := p.Group.Loop
	if p.Server == nil || p.Group.Ended {
		return nil, p.Group.owner.NoMaster()
	}
	if p.away.reply != nil && lp.Now() < p.away.until {
		return nil, p.away.reply
	}
	k = newConn(p, kind)
	if p.Open == nil {
		p.Open = map[*Conn]struct{}{}
	}
	p.Open[k] = struct{}{}
	if len(p.Open) == 1 {
		p.Server.open.add(p)
	}
	p.Group.Backends[p.Server] = p // a job may have kept a server that the Group has forgotten
	lp.Timers.Soon(&p.Group.sweep, SweepEvery)
	return k, nil
}

// spareKept is how many private connections of a server are kept for UnusedMax while no client needs them. Further ones are kept only for
// SweepEvery: hundreds of workers may have a job at one moment and block again at the next, and a new connection costs many requests.
// Bound: with further ones, the server has no more private connections than clients have used at once.
const spareKept = 64

// surplus returns the spare connections beyond spareKept, which are those that have been unused for the longest time.
func (p *Backend) surplus() []*Conn { return p.spare[:max(len(p.spare)-spareKept, 0)] }

// Borrow returns a connection for one client alone, or an error reply if the server is down. The client ends it by Conn.Release or Conn.Close.
func (p *Backend) Borrow(kind Kind) (k *Conn, problem []byte) {
	kind.Use = Private
	for i, k := range slices.Backward(p.spare) {
		if k.Kind == kind && !k.socket.Closing() {
			p.spare = slices.Delete(p.spare, i, i+1)
			return k, nil
		}
	}
	if len(p.surplus()) > 0 { // it is of another kind, and makes room
		k = p.spare[0]
		p.spare = slices.Delete(p.spare, 0, 1)
		k.Close()
	}
	return p.Connect(kind)
}

// Release keeps a private connection for the next client if the connection is as it was after its handshake, and closes it otherwise.
func (k *Conn) Release() {
	if p := k.Backend; k.state == ready && k.Idle() {
		k.usedAt = p.Group.Loop.Now()
		p.spare = append(p.spare, k)
		return
	}
	k.Close()
}

// forget removes a connection that has ended.
func (p *Backend) forget(k *Conn) {
	delete(p.Open, k)
	if len(p.Open) == 0 {
		p.Server.open.remove(p)
	}
	p.Shared, p.spare = without(p.Shared, k), without(p.spare, k)
	p.ReserveFiles()
}

// without removes an element from a list.
func without[T comparable](list []T, element T) []T {
	if i := slices.Index(list, element); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

// NoteFailure notes that the server has not served a request that came at a time.
func (p *Backend) NoteFailure(since int64) {
	a, now := &p.away, p.Group.Loop.Now()
	if a.since == 0 || since-a.last > int64(p.Group.Settings.WaitTimeout) {
		a.since, a.servesReads = since, false
	}
	a.last = now
	p.Group.owner.Refresh()
}

// noteSuccess notes that the server has sent replies without a refusal among them.
func (p *Backend) noteSuccess() {
	if !p.away.servesReads {
		p.away.since = 0
	}
	if s := p.Server; s.Failing.Load() {
		s.Health.Recovered()
	}
}

// WaitDeadline returns until when a request that came at a time waits for the server or its successor. The requests of a server that
// stays down do not wait at all.
func (p *Backend) WaitDeadline(since int64) int64 {
	timeout := int64(p.Group.Settings.WaitTimeout)
	if a := &p.away; a.since != 0 && since-a.last <= timeout {
		since = min(since, a.since)
	}
	return p.Group.WaitDeadline(since)
}

// givenUp reports whether the server has been down for so long that requests get their error at once.
func (p *Backend) givenUp() bool {
	now := p.Group.Loop.Now()
	return p.Group.Settings.Follows && p.WaitDeadline(now) <= now
}

// RecordLatency counts requests of a command that have taken some nanoseconds.
func (p *Backend) RecordLatency(command uint16, count int, took int64) {
	if missing := int(command) + 1 - len(p.Latency); missing > 0 {
		p.Latency = append(p.Latency, make([]*hist.Histogram, missing)...)
	}
	if p.Latency[command] == nil {
		p.Latency[command] = hist.New()
		p.Group.owner.FirstReply(command) // once for each command is enough, and costs later requests nothing
	}
	p.Latency[command].Add(took/int64(time.Microsecond), uint64(count))
}

// connsPerServer is how many shared connections each event loop may need to each server, with one database, protocol and user.
const connsPerServer = 2

// ReserveFiles updates the server's part of the reserve, after its shared connections or its place in the layout have changed.
func (p *Backend) ReserveFiles() {
	missing := 0
	if p.InLayout && p.Server != nil && !p.Group.Ended {
		missing = max(connsPerServer-len(p.Shared), 0)
	}
	p.Group.Loop.FilesReserved.Add(int64(missing - p.filesReserved))
	p.filesReserved = missing
}

// AddCounts adds what the event loop has counted of a server, and returns the number of its connections to the server.
func (p *Backend) AddCounts(to *stats.Server) (connections int64) {
	from := &p.Counts
	to.EOFs += from.EOFs
	to.Errors += from.Errors
	to.Timeouts += from.Timeouts
	to.Requests += from.Requests
	to.RequestBytes += from.RequestBytes
	to.Responses += from.Responses
	to.ResponseBytes += from.ResponseBytes
	for k := range p.Open {
		requests, bytes := k.Unanswered()
		if k.state != ready {
			to.InQueue += requests
			to.InQueueBytes += bytes
		} else {
			to.OutQueue += requests
			to.OutQueueBytes += bytes
		}
		if k.state != connecting {
			to.Connections += int64(k.Sockets())
			connections += int64(k.Sockets())
		}
	}
	return connections
}
