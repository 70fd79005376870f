package route

import (
	"bytes"

	"kvorum/resp"
	"kvorum/route/order"
)

// Which master gets a message:
//
//	cluster       each node passes it on to all others, and only one node keeps the order. So a client publishes at one master, whatever
//	              the channel: at the proxy's own node, or else at the master of its first channel. SPUBLISH goes to the master of its slot.
//	other pools   the server of the channel, because subscribers that do not use the proxy listen there.
//
// The proxies subscribe at all masters, so another one takes the message while that master is down or hangs (liveness.go).
//
// A message must overtake neither the client's earlier writes ("write, then notify") nor its earlier messages. So it is pipelined only
// behind messages for the same master, and otherwise waits until the client has all its replies. Without a cluster, two messages that went
// to different servers also come back on different subscriber connections, so the second one waits for the first: see awaitDelivery.

// publisher is what a client's messages have to be ordered by.
type publisher struct {
	outlet []byte // in a cluster: a key of the master that gets the messages, which leads to the successor after a failover

	// Of the newest message:
	server *server // nil before the first one
	sentAt int64
	next   uint64 // number of the request after it
}

// outletFor returns the key whose master gets a message of the client, as long as this master is responsive.
func (s *session) outletFor(r *rule, channel []byte) []byte {
	l, p := s.branch.layout, &s.publisher
	if l.options.Kind != Cluster || l.pins(r) {
		return channel
	}
	if p.outlet == nil {
		p.outlet = s.branch.ownKey()
	}
	if p.outlet == nil {
		p.outlet = bytes.Clone(channel)
	}
	return p.outlet
}

// liveOutletFor returns the key whose master gets a message of the client now, and waits until the message cannot overtake the one before.
func (j *job) liveOutletFor(r *rule, channel []byte) []byte {
	b, p := j.branch, &j.publisher
	key := j.outletFor(r, channel)
	switch {
	case b.layout.pins(r):
		return key
	case b.layout.options.Kind == Cluster:
		p.outlet = j.liveKey(j.kind, key)
		return p.outlet
	}

	// Subscribers at the channel's server miss a message that goes elsewhere, so a server gets more time unless it has failed already.
	own := b.masterOf(key)
	if b.hasChoice() && (own.away.since != 0 || !j.responsive(own, j.kind, silenceLong)) {
		key = j.liveKey(j.kind, key)
	}
	to := b.masterOf(key).server
	if j.mayOvertake(to) {
		j.awaitDelivery(p.server)
	}
	p.server, p.sentAt = to, j.loop.now()
	return key
}

// publish sends loop.request, which is PUBLISH or SPUBLISH and lies in in[from:to], on its way. It returns false if the request has to
// wait, and is to be served once more.
func (s *session) publish(r *rule, in []byte, from, to int) bool {
	b, p, args := s.branch, &s.publisher, s.loop.request.Args
	place := s.layout.placeOf(s.outletFor(r, args[1]))
	if len(b.all) > 1 && !s.layout.pins(r) {
		master := b.masterAt(place)
		pipelined := p.next == s.requests && p.server == master.server
		if !pipelined && !s.alone() {
			return false
		}
		if s.mayOvertake(master.server) || s.needsProbe(r, master) {
			if !s.alone() {
				return false
			}
			s.beginRequest(r, args, (*job).publishInSteps)
			return true
		}
		p.server, p.sentAt, p.next = master.server, s.loop.net.Now, s.requests+1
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

// needsProbe reports whether a master has not been heard from lately, and another one could take the client's message.
func (s *session) needsProbe(r *rule, master *peer) bool {
	if !s.branch.hasChoice() {
		return false
	}
	if !s.Owed() {
		s.kind.use = r.use // as linkFor does
	}
	k, _ := master.linkOf(&s.kind)
	return k == nil || !k.fresh()
}

// mayOvertake reports whether a message that goes to a server might reach subscribers of this proxy before the client's previous one,
// although that one has its reply.
func (s *session) mayOvertake(to *server) bool {
	b, p := s.branch, &s.publisher
	recent := p.server != nil && s.loop.net.Now-p.sentAt < int64(silenceShort)
	return recent && p.server != to && b.layout.options.Kind != Cluster && b.pool.audience.subscriptions.Load() > 0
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
