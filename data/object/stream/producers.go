package stream

import (
	"kvorum/data/ds/btree"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Retention says how long a stream remembers the requests of idempotent producers.
type Retention struct {
	Seconds int64 // after the time in the id of the request's entry
	Size    int64 // requests of each producer; the oldest ones are forgotten first
}

// DefaultRetention is the Retention of the default configuration.
var DefaultRetention = Retention{object.DefaultRetention, object.DefaultRetention}

// The upper limits of Retention. The lower ones are 1.
const (
	RetentionSecondsMax = 86_400
	RetentionSizeMax    = 10_000
)

// Producers is what a stream knows of idempotent producers: for each of them the names of its
// recent requests, with the ids of the entries that they have added. Names are not empty.
type Producers struct {
	arena *mem.Arena
	h     mem.Handle
}

// Producers returns the producers of the stream; ok is false before StartProducers.
func (s *Stream) Producers() (p Producers, ok bool) {
	p = Producers{s.arena, mem.Handle(mem.Load64(s.root, object.StreamProducersAt))}
	return p, p.h != 0
}

// StartProducers returns the producers of the stream. r is their Retention if it had none yet.
func (s *Stream) StartProducers(r Retention) Producers {
	p, ok := s.Producers()
	if !ok {
		p.h = object.NewProducers(s.arena, s.root)
		p.setRetention(r)
	}
	return p
}

func (p Producers) word(at int) int64   { return int64(mem.Load64(p.h, at)) }
func (p Producers) set(at int, n int64) { mem.Store64(p.h, at, uint64(n)) }
func (p Producers) add(at int, n int64) { p.set(at, p.word(at)+n) }
func (p Producers) tree() btree.Tree {
	return btree.Load(p.h, object.ProducersTreeAt, object.PartyName)
}
func requestsOf(h mem.Handle) btree.Tree {
	return btree.Load(h, object.ProducerRequestsAt, object.PartyName)
}
func oldestOf(h mem.Handle) mem.Handle  { return mem.Handle(mem.Load64(h, object.ProducerOldestAt)) }
func newerThan(r mem.Handle) mem.Handle { return mem.Handle(mem.Load64(r, object.RequestNextAt)) }

// Retention returns how long requests are remembered.
func (p Producers) Retention() Retention {
	return Retention{p.word(object.ProducersSecondsAt), p.word(object.ProducersSizeAt)}
}

func (p Producers) setRetention(r Retention) {
	p.set(object.ProducersSecondsAt, r.Seconds)
	p.set(object.ProducersSizeAt, r.Size)
}

// Reset sets Retention and forgets all requests. It returns a record without a key that holds
// them, which the caller must free, perhaps in slices. O(1).
func (p Producers) Reset(r Retention) (rest mem.Handle) {
	rest = New(p.arena, nil, 0)
	old := Producers{p.arena, object.NewProducers(p.arena, object.Root(rest))}
	all, none := p.tree(), btree.New(object.PartyName)
	all.Save(old.h, object.ProducersTreeAt)
	old.set(object.ProducersRequestsAt, p.Requests())
	none.Save(p.h, object.ProducersTreeAt)
	p.set(object.ProducersRequestsAt, 0)
	p.setRetention(r)
	return rest
}

// Len returns the number of producers. O(1).
func (p Producers) Len() int { t := p.tree(); return int(t.Len()) }

// Requests returns how many requests are remembered. O(1).
func (p Producers) Requests() int64 { return p.word(object.ProducersRequestsAt) }

// Totals returns how many requests were ever recorded, and how many duplicates were counted.
func (p Producers) Totals() (added, duplicates int64) {
	return p.word(object.ProducersAddedAt), p.word(object.ProducersDuplicatesAt)
}

// SetTotals sets Totals.
func (p Producers) SetTotals(added, duplicates int64) {
	p.set(object.ProducersAddedAt, added)
	p.set(object.ProducersDuplicatesAt, duplicates)
}

// CountDuplicate adds one to the duplicates of Totals.
func (p Producers) CountDuplicate() { p.add(object.ProducersDuplicatesAt, 1) }

// Find returns the id of the entry that a request has added; ok is false if the request is not
// remembered. O(log n).
func (p Producers) Find(producer, request []byte) (id ID, ok bool) {
	all := p.tree()
	_, h := find(&all, producer)
	if h == 0 {
		return id, false
	}
	requests := requestsOf(h)
	_, r := find(&requests, request)
	if r == 0 {
		return id, false
	}
	return loadID(r, object.RequestIDAt), true
}

// expirePauseMs is the least time between two passes of Expire over all producers.
const expirePauseMs = 1000

// Record remembers that a request has added the entry id. If the request is remembered already, a
// master has forgotten it earlier than this server: it is forgotten here, too, with those before it.
// O(log n) for each request that is added or forgotten.
func (p Producers) Record(producer, request []byte, id ID, nowMs int64) {
	expiry := max(p.Retention().Expiry(id), nowMs+expirePauseMs)
	if p.Requests() == 0 || expiry < p.word(object.ProducersExpiryAt) {
		p.set(object.ProducersExpiryAt, expiry)
	}
	all := p.tree()
	at, h := find(&all, producer)
	if h == 0 {
		h = object.NewProducer(p.arena, producer)
		at.Insert(p.arena, btree.Entry{A: object.PartyWord(producer), B: uint64(h)})
		all.Save(p.h, object.ProducersTreeAt)
	}
	for {
		requests := requestsOf(h)
		if _, r := find(&requests, request); r == 0 && int64(requests.Len()) < p.Retention().Size {
			break
		}
		p.forgetOldest(h)
	}
	storeID(object.AddRequest(p.arena, h, request), object.RequestIDAt, id)
	p.add(object.ProducersRequestsAt, 1)
	p.add(object.ProducersAddedAt, 1)
}

// Expiry returns from when on the request of an entry may be forgotten, in Unix milliseconds.
func (r Retention) Expiry(id ID) int64 {
	const msPerSecond = 1000
	return min(int64(min(id.Ms, object.ExpiryMax))+r.Seconds*msPerSecond, object.ExpiryMax)
}

// forgetOldest removes the oldest request of the producer h.
func (p Producers) forgetOldest(h mem.Handle) {
	r, requests := oldestOf(h), requestsOf(h)
	at, _ := find(&requests, object.PartyName(r))
	at.Delete(p.arena)
	requests.Save(h, object.ProducerRequestsAt)
	mem.Store64(h, object.ProducerOldestAt, uint64(newerThan(r)))
	mem.Free(r, mem.KindNode)
	p.add(object.ProducersRequestsAt, -1)
}

// expireMax is the number of requests after which a call of Expire ends.
const expireMax = 4096

// Expire forgets requests that have expired, once object.NextFieldExpiry has come: that is at most a second
// after the first of them. Then it costs O(producers), else O(1).
func (p Producers) Expire(nowMs int64) {
	if p.Requests() == 0 || nowMs < p.word(object.ProducersExpiryAt) {
		return
	}
	retention, all, next := p.Retention(), p.tree(), int64(object.ExpiryMax)
	for c, left := all.First(), expireMax; c.Valid(); left-- {
		if left == 0 {
			return // the rest has expired, too
		}
		h := mem.Handle(c.Entry().B)
		if expiry := retention.Expiry(loadID(oldestOf(h), object.RequestIDAt)); expiry > nowMs {
			next = min(next, expiry)
			left++
			c.Next()
			continue
		}
		p.forgetOldest(h)
		if oldestOf(h) == 0 {
			c.Delete(p.arena)
			all.Save(p.h, object.ProducersTreeAt)
			mem.Free(h, mem.KindNode)
		}
	}
	p.set(object.ProducersExpiryAt, max(next, nowMs+expirePauseMs))
}

// Each calls producer for each producer, in the order of their names, and after each call request
// for its requests, the oldest first. Names are borrowed.
func (p Producers) Each(producer func(name []byte, requests int), request func(name []byte, id ID)) {
	all := p.tree()
	for c := all.First(); c.Valid(); c.Next() {
		h := mem.Handle(c.Entry().B)
		requests := requestsOf(h)
		producer(object.PartyName(h), int(requests.Len()))
		for r := oldestOf(h); r != 0; r = newerThan(r) {
			request(object.PartyName(r), loadID(r, object.RequestIDAt))
		}
	}
}
