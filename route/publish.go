package route

import (
	"bytes"

	"kvorum/resp"
	"kvorum/route/order"
)

// Any master can take a message, because the proxies subscribe at all of them. Messages keep their order only through one master, so
// each client publishes at one, whatever the channel: at the proxy's own node, or else at the master of the client's first channel.
// The client turns to another master when this one is down or hangs (liveness.go), and only when all its requests have their replies.
//
// The client's master is remembered by one of its keys, session.outlet, which leads to the successor after a failover.
//
// In a cluster a shard channel has a slot, so SPUBLISH goes to the master of that slot.

// outletFor returns the key whose master gets a message of the client.
func (s *session) outletFor(r *rule, channel []byte) []byte {
	if s.branch.layout.pins(r) {
		return channel
	}
	if s.outlet == nil {
		s.outlet = s.branch.ownKey()
	}
	if s.outlet == nil {
		s.outlet = bytes.Clone(channel)
	}
	return s.outlet
}

// liveOutletFor does what outletFor does, and gives the client another master if its own one is not responsive.
func (j *job) liveOutletFor(r *rule, channel []byte) []byte {
	key := j.outletFor(r, channel)
	if j.branch.layout.pins(r) {
		return key
	}
	j.outlet = j.liveKey(j.kind, key)
	return j.outlet
}

// publish sends loop.request, which is PUBLISH or SPUBLISH and lies in in[from:to], on its way. It returns false if the request has to
// wait, and is to be served once more.
func (s *session) publish(r *rule, in []byte, from, to int) bool {
	b, args := s.branch, s.loop.request.Args
	place := s.layout.placeOf(s.outletFor(r, args[1]))
	if b.hasChoice() && !s.layout.pins(r) {
		if !s.Owed() {
			s.kind.use = r.use // as linkFor does
		}
		if k, _ := b.masterAt(place).linkOf(&s.kind); k == nil || !k.fresh() {
			if !s.alone() {
				return false
			}
			s.beginRequest(r, args, (*job).publishAfterProbe)
			return true
		}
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

// publishAfterProbe serves PUBLISH or SPUBLISH for a client whose master has not been heard from lately.
func (j *job) publishAfterProbe(r *rule, args [][]byte) []byte {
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
