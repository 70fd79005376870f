package streamcmd

import (
	"encoding/binary"
	"math/bits"

	"github.com/zeebo/xxh3"

	"kvorum/base/capability"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/data/object/stream"
)

const (
	errTwoProducers = "-ERR syntax error, IDMP/IDMPAUTO specified multiple times"
	errProducerID   = "-ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"
)

// request is a request of an idempotent producer: XADD adds its entry only once.
type request struct {
	producer []byte // nil: XADD has neither IDMP nor IDMPAUTO
	name     []byte // with IDMPAUTO nil until nameBy is called
}

// parse reads IDMP or IDMPAUTO at argument i, and returns the number of its last argument; ok is false
// after the error reply.
func (r *request) parse(c *command.Ctx, i int) (last int, ok bool) {
	option, last := "IDMPAUTO", i+1
	if c.Is(i, "idmp") {
		option, last = "IDMP", i+2
	}
	switch {
	case r.producer != nil:
		c.Err(errTwoProducers)
	case len(c.Args[i+1]) == 0:
		c.Err("-ERR syntax error, " + option + " requires a non-empty producer ID")
	case len(c.Args[last]) == 0:
		c.Err("-ERR syntax error, IDMP requires a non-empty idempotent ID")
	case !c.RefusesNewer(option, capability.StreamProducers):
		r.producer = c.Args[i+1]
		if last > i+1 {
			r.name = c.Args[last]
		}
		return last, true
	}
	return last, false
}

// nameBy names a request of IDMPAUTO by a hash of its fields and values, in any order. It must be
// the hash of Redis, since producers go on after a failover to or from it.
func (r *request) nameBy(c *command.Ctx, pairs [][]byte) {
	var sumLow, sumHigh, xorLow, xorHigh uint64
	for i := 0; i < len(pairs); i += 2 {
		b := binary.LittleEndian.AppendUint64(append(c.Buf[:0], pairs[i]...), uint64(len(pairs[i])))
		c.Buf = append(b, pairs[i+1]...)
		h := xxh3.Hash128(c.Buf)
		sumLow, sumHigh, xorLow, xorHigh = sumLow+h.Lo, sumHigh+h.Hi, xorLow^h.Lo, xorHigh^h.Hi
	}
	const at = stream.IDSize * 2 // behind the numbers of an effect
	b := binary.LittleEndian.AppendUint64(scratch(c)[at:at], sumLow^bits.RotateLeft64(xorHigh, 1))
	r.name = binary.LittleEndian.AppendUint64(b, sumHigh^bits.RotateLeft64(xorLow, 1))
}

// find returns the id of the entry that the request has added, if the stream of key 0 remembers it.
func (r *request) find(c *command.Ctx, s *stream.Stream) (id stream.ID, known bool) {
	p, ok := s.Producers()
	if !ok {
		return id, false
	}
	p.Expire(c.Now) // replicas have no expiry in the background
	recount(c, c.Keys[0], s)
	return p.Find(r.producer, r.name)
}

// expireOnReplica has the stream of key 0 forget its expired requests where no background expiry does so. Nothing is
// propagated: each server forgets by itself.
func expireOnReplica(c *command.Ctx, e keyspace.Entry, s *stream.Stream) {
	p, ok := s.Producers()
	if !ok || !c.KeepExpired || c.KS.Pins.Has(c.Keys[0]) {
		return
	}
	for p.Requests() > 0 && object.NextFieldExpiry(e.Rec) < c.Now {
		c.DB.Preserve(c.Keys[0], e)
		p.Expire(c.Now)
		recount(c, c.Keys[0], s)
	}
}

// record has the stream of key 0 remember that the request has added the entry id.
func (r *request) record(c *command.Ctx, s *stream.Stream, id stream.ID) {
	producersOf(c, s).Record(r.producer, r.name, id, c.Now)
	c.DB.ScheduleFields(c.Keys[0], s.Record())
}

// repeated replies the id of the request's entry, and returns true, if the request is a duplicate.
// For a master and an AOF this does not depend on what is still remembered here: Redis feeds a new
// entry with its id, and a duplicate as it was sent, with "*" (autoID).
func (r *request) repeated(c *command.Ctx, s *stream.Stream, autoID bool) bool {
	id, duplicate := r.find(c, s)
	if c.Sess.Flags&command.Internal != 0 {
		duplicate = autoID
	}
	if !duplicate {
		return false
	}
	producersOf(c, s).CountDuplicate()
	c.DB.CountStream(c.Keys[0], s.Record())
	c.Dirty++
	c.NoEffect() // a replica of Redis that has forgotten the request would add an entry
	replyID(c, id)
	return true
}

// producersOf returns the producers of a stream.
//
// COMPAT: idmp-defaults: the directives apply when a stream first needs them.
func producersOf(c *command.Ctx, s *stream.Stream) stream.Producers {
	if p, ok := s.Producers(); ok {
		return p
	}
	return s.StartProducers(configuredRetention(c))
}

func configuredRetention(c *command.Ctx) stream.Retention {
	return stream.Retention{Seconds: c.Config.Int("stream-idmp-duration"), Size: c.Config.Int("stream-idmp-maxsize")}
}
