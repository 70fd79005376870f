package proxy

import (
	"maps"
	"slices"
	"time"

	"kvorum/base/hist"
	"kvorum/proxy/stats"
	"kvorum/proxy/timer"
	"kvorum/proxy/wire"
)

// peer is what one event loop has of a server: its connections and its counters.
type peer struct {
	group     *group
	server    *endpoint // nil for Group.Nobody
	inLayout  bool      // the Owner has the server as a master or a replica now
	sampleKey []byte    // for the Owner: a key that the server had lately

	links []*link            // links that clients share, one of each kind
	spare []*link            // private links that no client has at the moment
	open  map[*link]struct{} // all links that are not broken
	away  away

	filesReserved int // the server's part of Loop.FilesReserved

	counts  stats.Server
	latency []*hist.Histogram // microseconds until the reply, by order.Request.Command; nil for commands without a request so far
}

// away remembers that a server cannot be reached or cannot serve.
type away struct {
	reply []byte // error for requests; nil if the newest attempt to connect has succeeded
	until int64  // the next attempt to connect begins at this time or later
	slow  bool   // the last attempt took long: requests do not wait for the next one

	rejects bool // the server is up, and has answered the greeting of the last attempt with an error

	since int64 // when the server began to fail; 0 if it works
	last  int64 // when it failed last

	servesReads bool // the last refusal concerned only writes, so other replies do not show that the failure is over
}

const (
	awayFor     = 10 * time.Millisecond // pause between attempts to connect
	attemptSlow = 50 * time.Millisecond // an attempt that fails later than this is slow
)

// address returns the address of the server; "" for Group.Nobody.
func (p *peer) address() string {
	if p.server == nil {
		return ""
	}
	return p.server.address
}

// down reports whether the newest attempt to connect has failed.
func (p *peer) down() bool { return p.away.reply != nil }

// rejects reports whether the server is up, and has answered the handshake of the newest attempt with an error.
func (p *peer) rejects() bool { return p.away.rejects }

// failing reports whether the server has failed to serve a request, and has served none since.
func (p *peer) failing() bool { return p.away.since != 0 }

// failedLately reports whether the server is failing, and its newest failure is at most Settings.Patience ago.
func (p *peer) failedLately() bool {
	return p.failing() && p.group.loop.now()-p.away.last <= int64(p.group.settings.patience)
}

// link returns the link of a kind that clients share, or an error reply if the server is away. A link that does not exist is made.
func (p *peer) link(kind linkKind) (k *link, problem []byte) { return p.linkOf(&kind) }

// linkOf does what link does without a copy of the kind, for the way of each request.
func (p *peer) linkOf(kind *linkKind) (k *link, problem []byte) {
	for _, k := range p.links {
		if k.kind.equals(kind) && k.state == ready && !k.closing() {
			return k, nil
		}
	}
	return p.unreadyLink(*kind)
}

// unreadyLink does what link does if no link of the kind is ready.
func (p *peer) unreadyLink(kind linkKind) (k *link, problem []byte) {
	at := slices.IndexFunc(p.links, func(k *link) bool { return k.kind == kind })
	if at >= 0 {
		k = p.links[at]
	}
	if k != nil && k.closing() {
		if p.group.settings.follows { // the requests of the old link are to be sent again before new ones
			return nil, wire.Error(wire.NoConnection + p.server.title + ": it has ended")
		}
		p.links, k = slices.Delete(p.links, at, at+1), nil
	}
	if k == nil {
		if k, problem = p.connect(kind); k == nil {
			return nil, problem
		}
		p.links = append(p.links, k)
		p.reserveFiles()
	}
	if k.state == connecting && p.away.slow || p.away.reply != nil && p.givenUp() {
		return nil, p.away.reply
	}
	return k, nil
}

// connect begins a connection, which becomes ready or fails later. It returns an error reply if the server is away.
func (p *peer) connect(kind linkKind) (k *link, problem []byte) {
	lp := p.group.loop
	if p.server == nil || p.group.ended {
		return nil, p.group.owner.NoMaster()
	}
	if p.away.reply != nil && lp.now() < p.away.until {
		return nil, p.away.reply
	}
	k = newLink(p, kind)
	if p.open == nil {
		p.open = map[*link]struct{}{}
	}
	p.open[k] = struct{}{}
	p.group.backends[p.server] = p // a job may have kept a server that the Group has forgotten
	lp.timers.Soon(&p.group.sweep, sweepEvery)
	return k, nil
}

// spareMax is how many private links of a server are kept while no client needs them.
const spareMax = 64

// borrow returns a link for one client alone, or an error reply if the server is away. The client ends it by giveBack or by close.
func (p *peer) borrow(kind linkKind) (k *link, problem []byte) {
	kind.use = private
	for i, k := range slices.Backward(p.spare) {
		if k.kind == kind && !k.conn.Closing() {
			p.spare = slices.Delete(p.spare, i, i+1)
			return k, nil
		}
	}
	return p.connect(kind)
}

// giveBack keeps a private link for the next client if the link is as it was after its greeting, and closes it otherwise.
func (k *link) giveBack() {
	if p := k.peer; k.state == ready && k.Idle() && len(p.spare) < spareMax {
		k.usedAt = p.group.loop.now()
		p.spare = append(p.spare, k)
		return
	}
	k.close()
}

// forget removes a link that has ended.
func (p *peer) forget(k *link) {
	delete(p.open, k)
	p.links, p.spare = without(p.links, k), without(p.spare, k)
	p.reserveFiles()
}

// without removes an element from a list.
func without[T comparable](list []T, element T) []T {
	if i := slices.Index(list, element); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

// fails notes that the server has not served a request that came at a time.
func (p *peer) fails(since int64) {
	a, now := &p.away, p.group.loop.now()
	if a.since == 0 || since-a.last > int64(p.group.settings.patience) {
		a.since, a.servesReads = since, false
	}
	a.last = now
	p.group.owner.Refresh()
}

// works notes that the server has sent replies without a refusal among them.
func (p *peer) works() {
	if !p.away.servesReads {
		p.away.since = 0
	}
	if s := p.server; s.failing.Load() {
		s.health.Recovered()
	}
}

// patientUntil returns until when a request that came at a time waits for the server or its successor. The requests of a server that
// stays away do not wait at all.
func (p *peer) patientUntil(since int64) int64 {
	patience := int64(p.group.settings.patience)
	if a := &p.away; a.since != 0 && since-a.last <= patience {
		since = min(since, a.since)
	}
	return p.group.patientUntil(since)
}

// givenUp reports whether the server has been away for so long that requests get their error at once.
func (p *peer) givenUp() bool {
	now := p.group.loop.now()
	return p.group.settings.follows && p.patientUntil(now) <= now
}

// deposedGrace is how long a former master has for its last replies.
const deposedGrace = 250 * time.Millisecond

// depose ends the links of a former master or replica that does not answer. Links that are not ready end at once. The others
// get deposedGrace from now on, however long their requests have waited: a master that hands over holds writes back until it
// hears of its successor, which the proxy may hear of first. stillDeposed is asked when that time is over.
func (p *peer) depose(stillDeposed func() bool) {
	lp := p.group.loop
	end := func(isLate func(k *link) bool) {
		for _, k := range slices.Collect(maps.Keys(p.open)) {
			if k.state != ready && (!k.Idle() || len(k.jobs) > 0) || !k.Idle() && isLate(k) {
				k.fail("the pool does not use it any more")
			}
		}
	}
	end(func(*link) bool { return false })
	lp.timers.Soon(&timer.Timer{Fn: func() {
		if stillDeposed() {
			end(func(k *link) bool { return lp.now()-k.Since() >= int64(deposedGrace) })
		}
	}}, deposedGrace)
}

// time counts requests of a command that have taken some nanoseconds.
func (p *peer) time(command uint16, count int, took int64) {
	if missing := int(command) + 1 - len(p.latency); missing > 0 {
		p.latency = append(p.latency, make([]*hist.Histogram, missing)...)
	}
	if p.latency[command] == nil {
		p.latency[command] = hist.New()
		p.group.owner.FirstReply(command) // once for each command is enough, and costs later requests nothing
	}
	p.latency[command].Add(took/int64(time.Microsecond), uint64(count))
}

// linksPerServer is how many shared links each event loop may need to each server, with one database, protocol and user.
const linksPerServer = 2

// reserveFiles updates the server's part of the reserve, after its shared links or its place in the layout have changed.
func (p *peer) reserveFiles() {
	missing := 0
	if p.inLayout && p.server != nil && !p.group.ended {
		missing = max(linksPerServer-len(p.links), 0)
	}
	p.group.loop.filesReserved.Add(int64(missing - p.filesReserved))
	p.filesReserved = missing
}

// addCounts adds what the event loop has counted of a server, and returns the number of its connections to the server.
func (p *peer) addCounts(to *stats.Server) (connections int64) {
	from := &p.counts
	to.EOFs += from.EOFs
	to.Errors += from.Errors
	to.Timeouts += from.Timeouts
	to.Requests += from.Requests
	to.RequestBytes += from.RequestBytes
	to.Responses += from.Responses
	to.ResponseBytes += from.ResponseBytes
	for k := range p.open {
		requests, bytes := k.Unanswered()
		if k.state != ready {
			to.InQueue += requests
			to.InQueueBytes += bytes
		} else {
			to.OutQueue += requests
			to.OutQueueBytes += bytes
		}
		if k.state != connecting {
			to.Connections += int64(k.connections())
			connections += int64(k.connections())
		}
	}
	return connections
}

const (
	sweepEvery = 10 * time.Second
	unusedMax  = time.Minute // a link that nobody has used for so long is closed
)
