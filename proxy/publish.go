package proxy

import (
	"slices"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/resp"
)

// A message goes to the master of its channel. So a channel has one order, whoever publishes, and without a cluster the message reaches
// the subscribers that listen directly at that server. The proxies subscribe at all masters, so another one takes the message while that
// master has failed: see liveOutletFor.
//
// Messages of different masters have no order, like the keys of different masters. To give them one, the proxy would have to wait for
// round trips after each message, and the cluster bus would still not confirm that a message has arrived.

// busTime is what a message gets to cross the cluster bus, beyond the round trips of awaitBus.
const busTime = time.Millisecond

// publisher is what the proxy remembers of a client's messages.
type publisher struct {
	// A burst is a series of messages without a pause of freshFor. A master is probed at most once in a burst.
	burstAt int64
	sentAt  int64 // of the newest message
	stops   int   // messages of this burst that publishInSteps has served

	next         uint64 // number of the request after the newest message
	behindOthers bool   // other requests than messages may be in flight

	// detour has taken a message for a failed master, at detourAt. The channel's next message must not overtake that one.
	detour   *backend.Server
	detourAt int64

	lastTo *backend.Server // the master of the newest message's channel
}

// mayOvertake reports whether a message that goes to a server might reach subscribers before one that has taken a detour.
func (p *publisher) mayOvertake(to *backend.Server, now int64) bool {
	return p.detour != nil && p.detour != to && now-p.detourAt < int64(backend.SilenceShort)
}

// noteNewLayout is called when channels may have got other masters. The next message must not overtake the newest one on the cluster bus.
func (p *publisher) noteNewLayout() { p.detour, p.detourAt = p.lastTo, p.sentAt }

// liveOutletFor returns the key whose master gets a message of the client now, and waits until the message cannot overtake a diverted one.
func (j *job) liveOutletFor(r *rule, channel []byte) []byte {
	b, p, key := j.loopPool, &j.publisher, channel
	if b.layout.pins(r) {
		return key
	}
	if b.layout.options.Kind == Cluster || b.hasChoice() && j.hasFailed(b.masterOf(channel)) {
		key = j.liveKey(j.kind, channel)
	}
	to, own := b.masterOf(key).Server, b.masterOf(channel).Server
	if p.mayOvertake(to, j.loop.now()) {
		if b.layout.options.Kind == Cluster {
			j.awaitBus(b.group.Backends[p.detour])
		} else {
			j.awaitDelivery(p.detour)
		}
		p.detour = nil
	}
	p.lastTo = to
	if to != own {
		p.detour, p.detourAt = to, j.loop.now()
	}
	return key
}

// hasFailed reports whether a server outside of a cluster is down, or silent for the pool's timeout. Its direct subscribers miss a message
// that goes elsewhere, so the message waits for it as long as any request would.
func (j *job) hasFailed(master *backend.Backend) bool {
	o := j.loopPool.layout.options
	limit := time.Duration(o.replyTimeout())
	if limit == 0 {
		limit = never / 2 // can be added to a time
	} else if master.FailedLately() {
		return true // the timeout was over a moment ago
	}
	if j.responsive(master, j.kind, limit) {
		return false
	}
	k, _ := master.Conn(j.kind)
	return k == nil || !j.loopPool.fresh(k) // a server that has answered LOADING is up, and takes messages
}

// publish sends loop.request, which is PUBLISH or SPUBLISH and lies in in[from:to], on its way. It returns false if the request has to
// wait, and is to be served once more.
func (s *session) publish(r *rule, in []byte, from, to int) bool {
	b, p, args, now := s.loopPool, &s.publisher, s.loop.request.Args, s.loop.net.Now
	place := s.layout.placeOf(args[1])
	if len(b.group.Masters) > 1 && !s.layout.pins(r) {
		if now-p.sentAt >= int64(freshFor) {
			p.burstAt, p.stops = now, 0
		}
		p.behindOthers = !s.Idle() && (p.behindOthers || p.next != s.requests)
		master := b.masterAt(place)
		if p.mayOvertake(master.Server, now) || s.needsProbe(r, master) {
			if !s.alone() {
				return false
			}
			s.beginRequest(r, args, (*job).publishInSteps)
			return true
		}
		p.sentAt, p.next, p.lastTo = now, s.requests+1, master.Server
	}

	more := b.unknownReceivers(r, args[1])
	if more == 0 {
		s.forward(r, place, in, from, to)
		return true
	}
	s.loop.flush(in)
	whole := s.Split(order.Sum, 2)
	s.sendPart(whole, r, place, resp.AppendCommand(nil, args...))
	whole.AnswerPart(intReply(more))
	return true
}

// needsProbe reports whether a master may have failed, and another one could take the client's message. It is enough that the master has
// not been heard from in this burst, unless the probe would have to wait for other requests of the client, which can take long.
func (s *session) needsProbe(r *rule, master *backend.Backend) bool {
	if !s.loopPool.hasChoice() {
		return false
	}
	if !s.Owed() {
		s.kind.Use = r.use // as connFor does
	}
	k, _ := master.ConnOf(&s.kind)
	switch {
	case k == nil:
		return true
	case s.loopPool.fresh(k):
		return false
	case master.Failing():
		return true
	case !k.Ready():
		return !s.publisher.behindOthers
	case s.loopPool.layout.options.replyTimeout() == 0: // silence is no failure
		return false
	}
	unheard := k.RepliedAt == 0 || k.RepliedAt < s.publisher.burstAt-int64(freshFor)
	return unheard && !s.publisher.behindOthers || k.SilentFor(backend.SilenceShort)
}

// awaitBus gives the messages that a node has published the time to reach the other nodes. The cluster bus acknowledges nothing, so this
// is no proof: the sender, and then each master, gets a PING, which takes longer when they are busy. It gives up on a node that hangs.
func (j *job) awaitBus(from *backend.Backend) {
	j.pingAll([]*backend.Backend{from})
	j.await(j.loop.now()+int64(busTime), func() bool { return false })
	j.pingAll(j.loopPool.group.Masters)
}

// pingAll waits for a round trip to those of some servers that are not known to be down or silent.
func (j *job) pingAll(servers []*backend.Backend) {
	var asked []*order.Question
	for _, p := range servers {
		if p == nil || p.Failing() {
			continue
		}
		if k, _ := p.Conn(j.kind); k != nil && k.Ready() && !k.SilentFor(backend.SilenceShort) {
			asked = append(asked, j.probe(k))
		}
	}
	j.await(j.loop.now()+int64(backend.SilenceShort), func() bool {
		return !slices.ContainsFunc(asked, func(q *order.Question) bool { return !q.Done })
	})
}

// awaitDelivery waits until all event loops have read the messages that a server has published so far: the answer to a PING on a
// subscriber connection comes after them. It gives up on a server that hangs.
func (j *job) awaitDelivery(from *backend.Server) {
	loopPools := j.loopPool.pool.loopPools
	open := len(loopPools)
	done := func([]byte, bool) {
		j.loop.net.Post(func() {
			open--
			j.Wake()
		})
	}
	for _, b := range loopPools {
		b.loop.net.Post(func() {
			e := b.channels.ByBackend[b.group.Backends[from]]
			if e == nil || len(stateOf(e).has) == 0 || !e.Conn.Ready() || e.SilentFor(backend.SilenceShort) {
				done(nil, false)
				return
			}
			e.Ping(done)
		})
	}
	j.await(j.loop.now()+int64(silenceLong), func() bool { return open == 0 })
}

// publishInSteps serves PUBLISH or SPUBLISH for a client whose message has to wait for a probe or for a diverted message.
func (j *job) publishInSteps(r *rule, args [][]byte) []byte {
	j.publisher.stops++
	if j.publisher.stops == 2 {
		j.probeIdleMasters()
	}
	e := newSubrequest(j.liveOutletFor(r, args[1]), false, args...)
	e.message = true
	more := j.loopPool.unknownReceivers(r, args[1])
	reply := j.run(e)
	j.publisher.sentAt = j.loop.now()
	return order.Sum(nil, [][]byte{reply, intReply(more)}, nil)
}

// probeIdleMasters probes all masters at once and waits for none, so that a burst over many channels need not stop for each of them.
func (j *job) probeIdleMasters() {
	for _, p := range j.loopPool.group.Masters {
		for _, k := range p.Shared {
			if k.Kind == j.kind && k.Ready() && !k.Closing() && k.Idle() && !j.loopPool.fresh(k) {
				j.probe(k)
			}
		}
	}
}

// unknownReceivers returns how many clients of the pool get a message beyond those that its server counts.
func (b *loopPool) unknownReceivers(r *rule, channel []byte) int64 {
	kind, _ := kindOf(r.spec.Name, "publish")
	return b.pool.audience.of(kind, channel, kind == channelTopic)
}
