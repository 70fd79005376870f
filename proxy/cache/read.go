package cache

import (
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/resp"
)

// Read is a request whose reply may be cached. Argument 1 is its only key.
type Read struct {
	Args    [][]byte
	Command uint16        // order.Request.Command
	Number  uint64        // counts the requests of the client
	Kind    *backend.Kind // of the client's connections
	User    string        // counts only if Kind has a Login

	Reply []byte // set by Lookup for a Hit; nobody may change it

	word  int32  // of the key
	entry *entry // after a Miss: the entry that Fetch adds
}

// Outcome says what the caller of Lookup has to do with a Read.
type Outcome uint8

// The outcomes.
const (
	Hit         Outcome = iota // answer with Read.Reply
	Miss                       // call Fetch if MayFetch allows it, else Bypass
	Uncacheable                // call Bypass
	Wait                       // an equal request is under way: call Lookup again when the client's connection is resumed
	Behind                     // call Lookup again when the client's earlier requests have their replies
)

// Lookup looks for the reply to the client's next request. No earlier request of the client is being served outside of its queue.
func (cc *Client) Lookup(r *Read) Outcome {
	c := cc.cache
	r.word = c.versions.wordOf(r.Args[1])
	now := c.group.Loop.Now()
	if cc.awaited != nil && cc.awaitedFor == r.Number {
		return cc.takeAwaited(r, now)
	}
	busy := len(cc.underWay) > 0 && cc.isUnderWay(r.word)
	version, quiet := c.versions.version(r.word)
	if !quiet || cc.isBlind() {
		return Uncacheable
	}
	id := c.idOf(r)
	e := c.find(id, version, cc.notBefore, now)
	switch {
	case e == nil:
		r.entry = &entry{cache: c, id: string(id), version: version, askedAt: now}
		return Miss
	case now >= e.lease.until, e.conn == nil && e.Reply == nil:
		return Uncacheable
	case busy && !cc.queue.Idle(): // the earlier request may get a newer value than the cache has
		return Behind
	case e.conn != nil:
		cc.awaited, cc.awaitedFor, e.waiters = e, r.Number, append(e.waiters, cc)
		return Wait
	}
	c.counts.Hits++
	c.byUse.MoveToFront(e.place)
	r.Reply = e.Reply
	return Hit
}

// Bypass notes that a Read goes to a server like any other request.
func (cc *Client) Bypass(r *Read) {
	cc.cache.counts.Misses++
	cc.noteUnderWay(r.word, r.Number, false)
}

// MayFetch reports whether the cache can keep the reply that the master of its key gives to a Read after a Miss.
func (cc *Client) MayFetch(r *Read, master *backend.Backend) bool {
	c, e := cc.cache, r.entry
	e.lease, e.SizeMax = c.leaseOf(master), int(min(c.bytesMax/8, entrySizeMax))
	return e.lease != nil && e.askedAt < e.lease.until && len(e.id) <= e.SizeMax
}

// Fetch sends the request of a Read to its master. The client gets the reply, and the cache keeps a copy for life at most.
func (cc *Client) Fetch(r *Read, k *backend.Conn, request *order.Request, life time.Duration) {
	c, e := cc.cache, r.entry
	e.conn, e.until, e.serial, e.Receiver, e.keyTTL.Asker = k, e.askedAt+int64(life), c.serial, e, e
	c.serial++
	c.counts.Misses++
	c.replies[e.id], e.place = e, c.byUse.PushFront(e)
	c.resize(e)
	cc.noteUnderWay(r.word, r.Number, false)

	askTTL := resp.AppendCommand(nil, []byte("PTTL"), r.Args[1]) // goes first: behind the read it could find the key gone
	k.Ask(&e.keyTTL, 1, len(askTTL), request.Now)
	k.Send(askTTL)
	k.ExpectCopied(cc.queue, request, &e.Copy)
	k.Send(request.Bytes)
	k.Count(2, len(askTTL)+len(request.Bytes))
}

// takeAwaited serves a request that has waited for the reply to an equal one. The reply was valid when the request came, so a change
// of the key since then does not matter.
func (cc *Client) takeAwaited(r *Read, now int64) Outcome {
	e := cc.awaited
	if e.conn != nil {
		return Wait
	}
	cc.awaited = nil
	switch {
	case e.failure != nil:
		r.Reply = e.failure
	case e.Reply != nil && now < e.until:
		e.cache.counts.Coalesced++
		r.Reply = e.Reply
	default:
		return Uncacheable
	}
	return Hit
}
