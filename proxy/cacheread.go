package proxy

import (
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/resp"
)

// cacheRead is a request whose reply may be cached. Argument 1 is its only key.
type cacheRead struct {
	args    [][]byte
	command uint16        // order.Request.Command
	number  uint64        // counts the requests of the client
	kind    *backend.Kind // of the client's connections
	user    string        // counts only if Kind has a Login

	reply []byte // set by Lookup for a Hit; nobody may change it

	word  int32        // of the key
	entry *cachedReply // after a Miss: the entry that Fetch adds
}

// outcome says what the caller of Lookup has to do with a Read.
type outcome uint8

// The outcomes.
const (
	hit         outcome = iota // answer with Read.Reply
	miss                       // call Fetch if MayFetch allows it, else Bypass
	uncacheable                // call Bypass
	awaiting                   // an equal request is under way: call Lookup again when the client's connection is resumed
	behind                     // call Lookup again when the client's earlier requests have their replies
)

// lookup looks for the reply to the client's next request. No earlier request of the client is being served outside of its queue.
func (cc *cacheClient) lookup(r *cacheRead) outcome {
	c := cc.cache
	r.word = c.versions.wordOf(r.args[1])
	now := c.group.Loop.Now()
	if cc.awaited != nil && cc.awaitedFor == r.number {
		return cc.takeAwaited(r, now)
	}
	busy := len(cc.underWay) > 0 && cc.isUnderWay(r.word)
	version, quiet := c.versions.version(r.word)
	if !quiet || cc.isBlind() {
		return uncacheable
	}
	id := c.idOf(r)
	e := c.find(id, version, cc.notBefore, now)
	switch {
	case e == nil:
		r.entry = &cachedReply{cache: c, id: string(id), version: version, askedAt: now}
		return miss
	case now >= e.lease.until, e.link == nil && e.Reply == nil:
		return uncacheable
	case busy && !cc.queue.Idle(): // the earlier request may get a newer value than the cache has
		return behind
	case e.link != nil:
		cc.awaited, cc.awaitedFor, e.waiters = e, r.number, append(e.waiters, cc)
		return awaiting
	}
	c.counts.Hits++
	c.byUse.MoveToFront(e.place)
	r.reply = e.Reply
	return hit
}

// bypass notes that a Read goes to a server like any other request.
func (cc *cacheClient) bypass(r *cacheRead) {
	cc.cache.counts.Misses++
	cc.noteUnderWay(r.word, r.number, false)
}

// mayFetch reports whether the cache can keep the reply that the master of its key gives to a Read after a Miss.
func (cc *cacheClient) mayFetch(r *cacheRead, master *backend.Backend) bool {
	c, e := cc.cache, r.entry
	e.lease, e.SizeMax = c.leaseOf(master), int(min(c.bytesMax/8, cachedSizeMax))
	return e.lease != nil && e.askedAt < e.lease.until && len(e.id) <= e.SizeMax
}

// fetch sends the request of a Read to its master. The client gets the reply, and the cache keeps a copy for life at most.
func (cc *cacheClient) fetch(r *cacheRead, k *backend.Conn, request *order.Request, life time.Duration) {
	c, e := cc.cache, r.entry
	e.link, e.until, e.serial, e.Receiver, e.keyTTL.Asker = k, e.askedAt+int64(life), c.serial, e, e
	c.serial++
	c.counts.Misses++
	c.replies[e.id], e.place = e, c.byUse.PushFront(e)
	c.resize(e)
	cc.noteUnderWay(r.word, r.number, false)

	askTTL := resp.AppendCommand(nil, []byte("PTTL"), r.args[1]) // goes first: behind the read it could find the key gone
	k.Ask(&e.keyTTL, 1, len(askTTL), request.Now)
	k.Send(askTTL)
	k.ExpectCopied(cc.queue, request, &e.Copy)
	k.Send(request.Bytes)
	k.Count(2, len(askTTL)+len(request.Bytes))
}

// takeAwaited serves a request that has waited for the reply to an equal one. The reply was valid when the request came, so a change
// of the key since then does not matter.
func (cc *cacheClient) takeAwaited(r *cacheRead, now int64) outcome {
	e := cc.awaited
	if e.link != nil {
		return awaiting
	}
	cc.awaited = nil
	switch {
	case e.failure != nil:
		r.reply = e.failure
	case e.Reply != nil && now < e.until:
		e.cache.counts.Coalesced++
		r.reply = e.Reply
	default:
		return uncacheable
	}
	return hit
}
