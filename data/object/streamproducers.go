package object

import (
	"kvorum/data/ds/btree"
	"kvorum/data/mem"
)

// The blocks in which a stream remembers the requests of idempotent producers (XADD IDMP). Package
// stream has the operations on them. A stream that has never had any has none of these blocks.
//
//	producers: | seconds 8 | most 8 | added 8 | duplicates 8 | requests 8 | next expiry 8 | tree 24 |
//	producer:  | name length 4 | name offset 4 | oldest 8 | newest 8 | requests 24 | name |
//	request:   | name length 4 | name offset 4 | id of the entry 16 | next newer request 8 | name |
//
// Producers and requests are parties: their trees are ordered by name. The requests of a producer
// also form a list in the order of their arrival. A producer has at least one request.

// Offsets in these blocks.
const (
	ProducersSecondsAt    = 0
	ProducersSizeAt       = ProducersSecondsAt + 8
	ProducersAddedAt      = ProducersSizeAt + 8
	ProducersDuplicatesAt = ProducersAddedAt + 8
	ProducersRequestsAt   = ProducersDuplicatesAt + 8
	ProducersExpiryAt     = ProducersRequestsAt + 8
	ProducersTreeAt       = ProducersExpiryAt + 8
	producersSize         = ProducersTreeAt + btree.StateSize

	ProducerOldestAt   = 8
	producerNewestAt   = ProducerOldestAt + 8
	ProducerRequestsAt = producerNewestAt + 8
	producerNameAt     = ProducerRequestsAt + btree.StateSize

	RequestIDAt   = 8
	RequestNextAt = RequestIDAt + 16
	requestNameAt = RequestNextAt + 8
)

// DefaultRetention is the default of both stream-idmp-duration and stream-idmp-maxsize.
const DefaultRetention = 100

// producersOf returns the block producers of a stream, 0 if it has none.
func producersOf(root mem.Handle) mem.Handle { return mem.Handle(mem.Load64(root, StreamProducersAt)) }

// requestCount returns how many requests a stream remembers.
func requestCount(root mem.Handle) int {
	if p := producersOf(root); p != 0 {
		return int(mem.Load64(p, ProducersRequestsAt))
	}
	return 0
}

// nextRequestExpiry is NextFieldExpiry for a stream.
func nextRequestExpiry(root mem.Handle) int64 {
	if requestCount(root) == 0 {
		return -1
	}
	return int64(mem.Load64(producersOf(root), ProducersExpiryAt))
}

// NewProducers gives a stream a block producers that is all zero.
func NewProducers(a *mem.Arena, root mem.Handle) mem.Handle {
	p := a.Alloc(producersSize, mem.KindNode)
	clear(mem.View(p, producersSize))
	mem.Store64(root, StreamProducersAt, uint64(p))
	return p
}

// NewProducer makes the block of a producer. The caller must add a request.
func NewProducer(a *mem.Arena, name []byte) mem.Handle {
	h := newParty(a, name, producerNameAt)
	clear(mem.View(h, producerNameAt)[ProducerOldestAt:])
	return h
}

// AddRequest adds a request that a producer does not have as its newest one, and returns the block.
// The caller must write the id.
func AddRequest(a *mem.Arena, producer mem.Handle, name []byte) mem.Handle {
	h := newParty(a, name, requestNameAt)
	mem.Store64(h, RequestNextAt, 0)
	if mem.Load64(producer, ProducerOldestAt) == 0 {
		mem.Store64(producer, ProducerOldestAt, uint64(h))
	} else {
		mem.Store64(mem.Handle(mem.Load64(producer, producerNewestAt)), RequestNextAt, uint64(h))
	}
	mem.Store64(producer, producerNewestAt, uint64(h))
	t := btree.Load(producer, ProducerRequestsAt, PartyName)
	at := t.Seek(btree.Key{A: PartyWord(name), Name: PartyName(h)})
	at.Insert(a, btree.Entry{A: PartyWord(name), B: uint64(h)})
	t.Save(producer, ProducerRequestsAt)
	return h
}

// freeProducers frees the blocks of this file and counts budget down. It reports whether all of
// them are freed.
func freeProducers(a *mem.Arena, root mem.Handle, budget *int) (done bool) {
	p := producersOf(root)
	if p == 0 {
		return true
	}
	all := btree.Load(p, ProducersTreeAt, PartyName)
	for c := all.Last(); c.Valid(); c = all.Last() {
		h := mem.Handle(c.Entry().B)
		if *budget <= 0 || !clearTree(a, h, ProducerRequestsAt, budget, freeItem) {
			return false
		}
		c.Delete(a)
		all.Save(p, ProducersTreeAt)
		mem.Free(h, mem.KindNode)
	}
	mem.Free(p, mem.KindNode)
	mem.Store64(root, StreamProducersAt, 0)
	return true
}

// producerBlocks calls fn for the blocks of this file.
func producerBlocks(root mem.Handle, fn func(mem.Handle)) {
	p := producersOf(root)
	if p == 0 {
		return
	}
	fn(p)
	all := btree.Load(p, ProducersTreeAt, PartyName)
	all.Blocks(fn, func(e btree.Entry) {
		fn(mem.Handle(e.B))
		requests := btree.Load(mem.Handle(e.B), ProducerRequestsAt, PartyName)
		requests.Blocks(fn, func(e btree.Entry) { fn(mem.Handle(e.B)) })
	})
}

// weighProducers estimates the bytes of the blocks of this file.
func weighProducers(root mem.Handle, samples int) int {
	p := producersOf(root)
	if p == 0 {
		return 0
	}
	return mem.BlockSize(p) + weighTree(p, ProducersTreeAt, samples, func(e btree.Entry) int {
		return ownedItem(e) + weighTree(mem.Handle(e.B), ProducerRequestsAt, samples, ownedItem)
	})
}

// copyProducers copies the blocks of this file from one root to another one.
func copyProducers(a *mem.Arena, root, to mem.Handle, pause func()) {
	old := producersOf(root)
	if old == 0 {
		return
	}
	p := NewProducers(a, to)
	copy(mem.View(p, ProducersTreeAt), mem.View(old, ProducersTreeAt))
	from, all := btree.Load(old, ProducersTreeAt, PartyName), btree.New(PartyName)
	for c := from.First(); c.Valid(); c.Next() {
		one := mem.Handle(c.Entry().B)
		h := NewProducer(a, PartyName(one))
		for r := mem.Handle(mem.Load64(one, ProducerOldestAt)); r != 0; r = mem.Handle(mem.Load64(r, RequestNextAt)) {
			pause()
			copy(mem.View(AddRequest(a, h, PartyName(r)), RequestNextAt)[RequestIDAt:], mem.View(r, RequestNextAt)[RequestIDAt:])
		}
		appendEntry(a, &all, c.Entry().A, h)
	}
	all.Save(p, ProducersTreeAt)
}
