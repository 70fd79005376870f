package route

import (
	"slices"
	"time"

	"kvorum/resp"
	"kvorum/route/order"
)

// A message goes to the master of its channel. So a channel has one order, whoever publishes, and without a cluster the message reaches
// the subscribers that listen directly at that server. The proxies subscribe at all masters, so another one takes the message while that
// master has failed: see liveOutletFor.
//
// A message should overtake neither the client's earlier writes ("write, then notify") nor its earlier messages. Those for the same master
// share its link. Otherwise the message waits until the client has all its replies, and until the message before it has been passed on:
// see awaitDelivery and awaitBus. A client that publishes in bulk cannot afford these round trips, so each client has a budget of waits.

const (
	waitsAtOnce = 64                    // a client's messages wait so many times in a burst,
	waitEvery   = 20 * time.Millisecond // and in the long run once in this time

	// busTime is what a message gets to cross the cluster bus, beyond the round trips of awaitBus.
	busTime = time.Millisecond
)

// publisher is what a client's messages have to be ordered by.
type publisher struct {
	// Of the newest message:
	server   *server // nil before the first one
	sentAt   int64
	next     uint64 // number of the request after it
	diverted bool   // server is not the master of its channel

	// The budget of waits:
	debtUntil int64  // when the budget is whole again
	charged   uint64 // number of the request after the newest one that was counted
}

// charge counts a request that has a reason to wait, once, however often it is served. Requests beyond the budget count as well, so
// that a client that stays fast never waits.
func (p *publisher) charge(request uint64, now int64) {
	if p.charged != request+1 {
		p.charged = request + 1
		p.debtUntil = min(max(p.debtUntil, now)+int64(waitEvery), now+int64(2*waitsAtOnce*waitEvery))
	}
}

// inBulk reports whether the client has used up its budget. After a diverted message it waits anyway, for the order of the channel.
func (p *publisher) inBulk(now int64) bool {
	return p.debtUntil-now > int64(waitsAtOnce*waitEvery) && !p.diverted
}

// liveOutletFor returns the key whose master gets a message of the client now, and waits until the message cannot overtake the one before.
func (j *job) liveOutletFor(r *rule, channel []byte) []byte {
	b, p, key := j.branch, &j.publisher, channel
	if b.layout.pins(r) {
		return key
	}
	if b.layout.options.Kind == Cluster || b.hasChoice() && j.hasFailed(b.masterOf(channel)) {
		key = j.liveKey(j.kind, channel)
	}
	to := b.masterOf(key).server
	if j.mayOvertake(to) {
		p.charge(j.requests-1, j.loop.now()) // publish has not seen a message in a transaction
	}
	switch {
	case !j.mayOvertake(to) || p.inBulk(j.loop.now()):
	case b.layout.options.Kind == Cluster:
		j.awaitBus(b.peers[p.server])
	default:
		j.awaitDelivery(p.server)
	}
	p.server, p.sentAt, p.diverted = to, j.loop.now(), to != b.masterOf(channel).server
	return key
}

// hasFailed reports whether a server outside of a cluster is down, or silent for the pool's timeout. Its direct subscribers miss a message
// that goes elsewhere, so the message waits for it as long as any request would.
func (j *job) hasFailed(master *peer) bool {
	o := j.branch.layout.options
	limit := time.Duration(o.replyTimeout())
	if limit == 0 {
		limit = never / 2 // can be added to a time
	} else if a := &master.away; a.since != 0 && j.loop.now()-a.last <= int64(o.patience()) {
		return true // the timeout was over a moment ago
	}
	if j.responsive(master, j.kind, limit) {
		return false
	}
	k, _ := master.link(j.kind)
	return k == nil || !k.fresh() // a server that has answered LOADING is up, and takes messages
}

// publish sends loop.request, which is PUBLISH or SPUBLISH and lies in in[from:to], on its way. It returns false if the request has to
// wait, and is to be served once more.
func (s *session) publish(r *rule, in []byte, from, to int) bool {
	b, p, args, now := s.branch, &s.publisher, s.loop.request.Args, s.loop.net.Now
	place := s.layout.placeOf(args[1])
	if len(b.all) > 1 && !s.layout.pins(r) {
		master := b.masterAt(place)
		behindOthers := !s.Idle() && (p.next != s.requests || p.server != master.server)
		overtakes := s.mayOvertake(master.server)
		if behindOthers || overtakes {
			p.charge(s.requests, now)
		}
		careful := !p.inBulk(now)
		inSteps := careful && overtakes || s.needsProbe(r, master, careful)
		if (inSteps || careful && behindOthers) && !s.alone() {
			return false
		}
		if inSteps {
			s.beginRequest(r, args, (*job).publishInSteps)
			return true
		}
		p.server, p.sentAt, p.next, p.diverted = master.server, now, s.requests+1, false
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

// needsProbe reports whether a master may have failed, and another one could take the client's message. For a careful client it is
// enough that the master has not been heard from lately.
func (s *session) needsProbe(r *rule, master *peer, careful bool) bool {
	if !s.branch.hasChoice() {
		return false
	}
	if !s.Owed() {
		s.kind.use = r.use // as linkFor does
	}
	k, _ := master.linkOf(&s.kind)
	switch {
	case k == nil:
		return true
	case k.fresh():
		return false
	case k.state != ready || master.away.since != 0:
		return true
	case s.branch.layout.options.replyTimeout() == 0: // silence is no failure
		return false
	}
	return careful || k.silentFor(silenceShort)
}

// mayOvertake reports whether a message that goes to a server might reach subscribers before the client's previous one, although that one
// has its reply. Without a cluster, only the subscribers of this proxy can be helped.
func (s *session) mayOvertake(to *server) bool {
	b, p := s.branch, &s.publisher
	recent := p.server != nil && s.loop.net.Now-p.sentAt < int64(silenceShort)
	return recent && p.server != to && (b.layout.options.Kind == Cluster || b.pool.audience.subscriptions.Load() > 0)
}

// awaitBus gives the messages that a node has published the time to reach the other nodes. The cluster bus acknowledges nothing, so this
// is no proof: the sender, and then each master, gets a PING, which takes longer when they are busy. It gives up on a node that hangs.
func (j *job) awaitBus(from *peer) {
	j.pingAll([]*peer{from})
	j.await(j.loop.now()+int64(busTime), func() bool { return false })
	j.pingAll(j.branch.all)
}

// pingAll waits for a round trip to those of some servers that are not known to be down or silent.
func (j *job) pingAll(servers []*peer) {
	var asked []*order.Question
	for _, p := range servers {
		if p == nil || p.away.since != 0 {
			continue
		}
		if k, _ := p.link(j.kind); k != nil && k.state == ready && !k.silentFor(silenceShort) {
			asked = append(asked, j.probe(k))
		}
	}
	j.await(j.loop.now()+int64(silenceShort), func() bool {
		return !slices.ContainsFunc(asked, func(q *order.Question) bool { return !q.Done })
	})
}

// awaitDelivery waits until all event loops have read the messages that a server has published so far: the answer to a PING on a
// subscriber connection comes after them. It gives up on a server that hangs.
func (j *job) awaitDelivery(from *server) {
	branches := j.branch.pool.branches
	open := len(branches)
	done := func([]byte, bool) {
		j.loop.net.Post(func() {
			open--
			j.Wake()
		})
	}
	for _, b := range branches {
		b.loop.net.Post(func() {
			e := b.channels.all[b.peers[from]]
			if e == nil || len(e.has) == 0 || e.link.state != ready || e.silentFor(silenceShort) {
				done(nil, false)
				return
			}
			e.ping(done)
		})
	}
	j.await(j.loop.now()+int64(silenceLong), func() bool { return open == 0 })
}

// publishInSteps serves PUBLISH or SPUBLISH for a client whose message has to wait for a probe or for its previous message.
func (j *job) publishInSteps(r *rule, args [][]byte) []byte {
	e := newErrand(j.liveOutletFor(r, args[1]), false, args...)
	e.message = true
	more := j.branch.unknownReceivers(r, args[1])
	return order.Sum(nil, [][]byte{j.run(e), intReply(more)}, nil)
}

// unknownReceivers returns how many clients of the pool get a message beyond those that its server counts.
func (b *branch) unknownReceivers(r *rule, channel []byte) int64 {
	kind, _ := kindOf(r.spec.Name, "publish")
	return b.pool.audience.of(kind, channel, kind == channelTopic)
}
