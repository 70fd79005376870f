package proxy

import (
	"bytes"
	"container/list"
	"encoding/binary"
	"strconv"
	"strings"
	"time"

	"kvorum/base/num"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
	"kvorum/resp"
)

// With PoolOptions.Cache each event loop keeps replies to reads of some keys, and answers equal requests by itself.
//
//	request ─► reply is cached ──────────────────────────────► answer
//	        ─► equal request is under way ─► wait for its reply ─► answer
//	        ─► otherwise PTTL, and the request as any other ─► the client gets the reply, and the cache a copy
//
// A cached reply is used only while all of this holds:
//
//  1. The version of its key is the one from before the request was sent (cacheversions.go). Every write through the proxy changes the
//     version, and so does every invalidation.
//  2. The master of its key has told of all changes since then, and has answered lately (cacheears.go).
//  3. The pool has the same layout: a failover, a moved slot, an ejection and a reload empty the cache.
//  4. Neither CacheOptions.TTL nor the key's own TTL is over. Both count from before the request was sent.
//  5. The client has the same database and protocol, and at the servers the same user, as the client that has asked.
//  6. No earlier request of the client for this key is under way.

// cachedCommands are the commands whose replies follow from the value of one key alone, and not from time or chance.
const cachedCommands = `get mget getrange substr strlen getbit bitcount bitpos bitfield_ro exists type
	hget hmget hgetall hkeys hvals hlen hexists hstrlen lindex llen lpos lrange scard sismember smismember smembers
	zcard zcount zlexcount zmscore zscore zrank zrevrank zrange zrangebylex zrangebyscore zrevrange zrevrangebylex zrevrangebyscore
	geodist geohash geopos geosearch xlen xrange xrevrange`

// replyCache is the cached replies of a pool on one event loop.
type replyCache struct {
	cacheEars
	options   *CacheOptions // nil if the pool has no cache
	versions  *keyVersions
	cacheable []bool // by rule.id

	replies  map[string]*cachedReply // by their ids
	byUse    list.List               // all replies; the front one was used last
	bytesMax int64
	serial   uint64 // cachedReply.serial of the next reply
	id       []byte // memory for the result of idOf
	counts   CacheFigures
}

// CacheFigures are the figures of a pool's cache of replies.
type CacheFigures struct {
	Hits           int64 // requests that were answered from the cache
	Coalesced      int64 // requests that got the reply to an equal request that was under way
	Misses         int64 // requests that the cache could answer in principle, and that went to a server
	Invalidations  int64 // replies that were dropped because their key may have changed
	Evictions      int64 // replies that were dropped for lack of memory
	Replies, Bytes int64 // what the cache has now
	Unheard        int64 // masters whose changes do not reach an event loop now; the most of any loop
}

// cachedReply is a reply in the cache, or one that a server still owes.
type cachedReply struct {
	// Copy.Reply is nil for a reply that cannot be cached: equal requests then go straight to the server for a while.
	order.Copy
	cache *replyCache
	id    string
	place *list.Element // in byUse; nil when the cache does not have the reply any more
	size  int64         // bytes that CacheFigures.Bytes includes

	serial  uint64 // counts the requests that the loop has sent for the cache
	version uint64 // version that the key had before the request was sent
	lease   *lease
	askedAt int64
	until   int64 // the reply is void from this time on

	link    *backend.Conn  // not nil while the server owes the reply
	keyTTL  order.Question // PTTL
	waiters []*session
	failure []byte // error for the waiters if the link has ended and the pool does not send requests again
}

const (
	cachedOverhead = 400         // bytes that a reply takes beside its id and its text
	cachedSizeMax  = 1 << 20     // bytes of the largest reply that is cached
	uncachedFor    = time.Second // time for which the cache remembers that a reply cannot be cached
)

// use empties the cache for the branch's new layout.
func (c *replyCache) use(b *branch) {
	c.dropAll()
	o := b.layout.options.Cache
	if o != nil && c.versions == nil {
		c.init(b)
	}
	if c.versions == nil {
		return
	}
	if o != c.options { // the prefixes may be others, and writes that are under way may not have been noted
		c.Want(false)
		b.eachClient(func(s *session) {
			if !s.Idle() || s.job != nil {
				s.distrustCache()
			}
		})
	}
	if c.options = o; o != nil && !b.group.Ended {
		c.bytesMax = o.Bytes / int64(len(b.loop.proxy.loops))
		c.listen()
	}
}

// end closes the links of the cache and frees its memory.
func (c *replyCache) end() {
	if c.versions != nil {
		c.Want(false)
		c.dropAll()
	}
}

func (c *replyCache) init(b *branch) {
	p := b.loop.proxy
	c.versions, c.replies, c.cacheable = b.pool.keyVersions(), map[string]*cachedReply{}, make([]bool, len(p.rules))
	for _, name := range strings.Fields(cachedCommands) {
		c.cacheable[p.commands.Lookup([]byte(name)).ID] = true
	}
	c.branch = b
	c.Subscribers.Init(&b.group, backend.Kind{Proto: 3}, c)
	c.leases, c.pulse.Fn = map[string]*lease{}, c.beat
}

// useCache shows the cache a request that is admitted, which is loop.request and in[from:to].
func (s *session) useCache(r *rule, in []byte, from, to int) verdict {
	c, args := &s.branch.replyCache, s.loop.request.Args
	// WATCH and CLIENT TRACKING promise to tell of each change behind a read, so their reads must be the server's own.
	cacheable := int(r.id) < len(c.cacheable) && c.cacheable[r.id] && (r.oneKey || len(args) == 2) && c.options.covers(args[1]) &&
		s.watch == nil && s.cache == nil
	if !cacheable {
		if s.cacheClient != nil {
			s.cacheClient.fromMaster = false
		}
		s.noteKeys(r, args)
		return admitted
	}
	s.cacheState().fromMaster = true
	word := c.versions.wordOf(args[1])
	v := s.readCached(r, word, in, from, to)
	switch v {
	case admitted:
		c.counts.Misses++
		s.noteUnderWay(word, false)
	case dealtWith:
		s.last = r.id
		s.noteRequest(r, args[1], to-from)
	}
	return v
}

// readCached does what useCache does for a request whose reply may be cached. word is that of the request's key.
func (s *session) readCached(r *rule, word int32, in []byte, from, to int) verdict {
	c, cc, now := &s.branch.replyCache, s.cacheClient, s.loop.now()
	if cc.awaited != nil && cc.awaitedFor == s.requests {
		return s.takeAwaited(now)
	}
	busy := len(cc.underWay) > 0 && s.isUnderWay(word)
	version, quiet := c.versions.version(word)
	if !quiet || s.isBlind() {
		return admitted
	}
	id := c.idOf(s, r, s.loop.request.Args)
	e := c.find(id, version, cc.notBefore, now)
	switch {
	case e == nil:
		return s.fetch(&cachedReply{cache: c, id: string(id), version: version, askedAt: now}, r, word, in, from, to)
	case now >= e.lease.until, e.link == nil && e.Reply == nil:
		return admitted
	case busy && !s.alone(): // the earlier request may get a newer value than the cache has
		return deferred
	case e.link != nil:
		cc.awaited, cc.awaitedFor, e.waiters = e, s.requests, append(e.waiters, s)
		return deferred
	}
	c.counts.Hits++
	c.byUse.MoveToFront(e.place)
	s.Answer(e.Reply)
	return dealtWith
}

// takeAwaited serves a request that has waited for the reply to an equal one. The reply was valid when the request came, so a change
// of the key since then does not matter.
func (s *session) takeAwaited(now int64) verdict {
	e := s.cacheClient.awaited
	if e.link != nil {
		return deferred
	}
	switch s.cacheClient.awaited = nil; {
	case e.failure != nil:
		s.Answer(e.failure)
	case e.Reply != nil && now < e.until:
		e.cache.counts.Coalesced++
		s.Answer(e.Reply)
	default:
		return admitted
	}
	return dealtWith
}

// idOf returns all that the reply to a request depends on beside the data. The result is valid until the next call.
func (c *replyCache) idOf(s *session, r *rule, args [][]byte) []byte {
	id := binary.LittleEndian.AppendUint64(c.id[:0], uint64(s.kind.DB)<<32|uint64(r.id)<<8|uint64(s.kind.Proto))
	user := ""
	if s.kind.Login != nil {
		user = s.userName
	}
	id = append(binary.AppendUvarint(id, uint64(len(user))), user...)
	for _, a := range args[1:] {
		id = append(binary.AppendUvarint(id, uint64(len(a))), a...)
	}
	if cap(id) <= partKept {
		c.id = id
	}
	return id
}

// find returns the reply with an id, or nil. A reply that is void, or whose serial is below notBefore, is dropped.
func (c *replyCache) find(id []byte, version, notBefore uint64, now int64) *cachedReply {
	e := c.replies[string(id)]
	switch {
	case e == nil:
		return nil
	case e.version != version || e.serial < notBefore:
		c.counts.Invalidations++
	case now < e.until:
		return e
	}
	c.drop(e)
	return nil
}

// fetch sends a request to the master of its key, and lets a new entry of the cache have a copy of the reply.
func (s *session) fetch(e *cachedReply, r *rule, word int32, in []byte, from, to int) verdict {
	c, lp, args := e.cache, s.loop, s.loop.request.Args
	place := s.layout.placeOf(args[1])
	e.lease, e.SizeMax = c.leaseOf(s.branch.masterAt(place)), int(min(c.bytesMax/8, cachedSizeMax))
	if e.lease == nil || e.askedAt >= e.lease.until || len(e.id) > e.SizeMax {
		return admitted
	}
	k, again, _ := s.linkFor(r, place)
	if k == nil {
		return admitted
	}
	life := c.options.TTL
	if s.kind.Login != nil { // servers do not tell when a user loses a right
		life = min(life, checkedFor)
	}
	e.link, e.until, e.serial, e.Receiver, e.keyTTL.Asker = k, e.askedAt+int64(life), c.serial, e, e
	c.serial++
	c.counts.Misses++
	c.replies[e.id], e.place = e, c.byUse.PushFront(e)
	c.resize(e)
	s.noteUnderWay(word, false)

	request := order.Request{Bytes: in[from:to], Now: lp.net.Now, Command: r.id, Again: again}
	if lp.request.Inline {
		request.Bytes = resp.AppendCommand(nil, args...)
	}
	askTTL := resp.AppendCommand(nil, []byte("PTTL"), args[1]) // goes first: behind the read it could find the key gone
	lp.flush(in)
	k.Ask(&e.keyTTL, 1, len(askTTL), lp.net.Now)
	k.Send(askTTL)
	k.ExpectCopied(&s.Client, &request, &e.Copy)
	k.Send(request.Bytes)
	k.Count(2, len(askTTL)+len(request.Bytes))
	return dealtWith
}

// Wake is called when PTTL has its reply. Copied follows, and reads the reply.
func (*cachedReply) Wake() {}

// Copied is called when the request has its reply, or will not get one that can be cached.
func (e *cachedReply) Copied() {
	c, k := e.cache, e.link
	o := c.branch.layout.options
	ms, isNumber := num.ParseInt64(bytes.TrimSpace(bytes.TrimPrefix(e.keyTTL.Reply, []byte(":"))))
	const noKey = -2
	switch {
	case k.Broken():
		if e.Reply = nil; !o.follows() {
			e.failure = k.Ending
		}
		c.drop(e)
	case e.Reply == nil || wire.IsError(e.Reply) || !isNumber:
		e.Reply, e.until = nil, min(e.until, e.askedAt+int64(uncachedFor))
	case ms == noKey && o.Kind == Cluster: // while its slot moves, the key may be made at a node that the proxy does not know yet
		c.drop(e)
	case ms >= 0 && ms <= (e.until-e.askedAt)/int64(time.Millisecond):
		e.until = e.askedAt + ms*int64(time.Millisecond)
	}
	for _, s := range e.waiters {
		if !s.gone {
			s.conn.Resume()
		}
	}
	e.link, e.waiters, e.keyTTL = nil, nil, order.Question{}
	if e.place != nil {
		c.resize(e)
	}
}

// resize counts the memory that a reply has now, and drops the replies that were used least lately until all fit.
func (c *replyCache) resize(e *cachedReply) {
	size := int64(cachedOverhead + len(e.id) + cap(e.Reply))
	c.counts.Bytes += size - e.size
	e.size = size
	for c.counts.Bytes > c.bytesMax {
		c.counts.Evictions++
		c.drop(c.byUse.Back().Value.(*cachedReply))
	}
}

// drop takes a reply out of the cache, if it is there. Clients that wait for the reply still get it.
func (c *replyCache) drop(e *cachedReply) {
	if e.place == nil {
		return
	}
	c.byUse.Remove(e.place)
	delete(c.replies, e.id)
	e.place = nil
	c.counts.Bytes -= e.size
}

// dropAll empties the cache.
func (c *replyCache) dropAll() {
	c.counts.Invalidations += int64(c.byUse.Len())
	for c.byUse.Len() > 0 {
		c.drop(c.byUse.Back().Value.(*cachedReply))
	}
}

// expiredAtOnce is how many replies dropExpired drops at most, so that the loop's clients do not wait long.
const expiredAtOnce = 4096

// dropExpired frees the memory of replies whose time is over and that nobody has asked for again.
func (c *replyCache) dropExpired(now int64) {
	for range min(c.byUse.Len(), expiredAtOnce) {
		e := c.byUse.Back().Value.(*cachedReply)
		if now < e.until {
			return
		}
		c.drop(e)
	}
}

// addTo adds the figures of the event loop.
func (c *replyCache) addTo(f *CacheFigures) {
	f.Hits += c.counts.Hits
	f.Coalesced += c.counts.Coalesced
	f.Misses += c.counts.Misses
	f.Invalidations += c.counts.Invalidations
	f.Evictions += c.counts.Evictions
	f.Replies += int64(c.byUse.Len())
	f.Bytes += c.counts.Bytes
	if c.options != nil {
		f.Unheard = max(f.Unheard, c.unheard())
	}
}

// addFields adds the figures to the proxy's section of INFO.
func (f *CacheFigures) addFields(s *section) {
	add := func(name string, n int64) { s.set("cache_"+name, strconv.FormatInt(n, 10)) }
	add("hits", f.Hits)
	add("coalesced", f.Coalesced)
	add("misses", f.Misses)
	add("invalidations", f.Invalidations)
	add("evictions", f.Evictions)
	add("replies", f.Replies)
	add("bytes", f.Bytes)
	add("masters_unheard", f.Unheard)
}
