package proxy

import (
	"bytes"
	"container/list"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"kvorum/base/num"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
)

// replyCache is the cached replies of a pool on one event loop.
type replyCache struct {
	leasing
	group    *backend.Group
	loops    int           // event loops that share Options.Bytes
	options  *CacheOptions // nil if the pool has no cache now; only Reset changes it
	versions *keyVersions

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
	waiters []*cacheClient
	failure []byte // error for the waiters if the link has ended and the pool does not send requests again
}

const (
	cachedOverhead = 400         // bytes that a reply takes beside its id and its text
	cachedSizeMax  = 1 << 20     // bytes of the largest reply that is cached
	idKept         = 64 << 10    // bytes of the largest id whose memory is reused
	uncachedFor    = time.Second // time for which the cache remembers that a reply cannot be cached
)

// init prepares a Cache for the masters of a group. It caches nothing until Reset gives it options.
func (c *replyCache) init(g *backend.Group, v *keyVersions, loops int) {
	c.group, c.versions, c.loops, c.replies = g, v, loops, map[string]*cachedReply{}
	c.subscribers.Init(g, backend.Kind{Proto: 3}, c)
	c.leases, c.pulse.Fn = map[string]*lease{}, c.beat
}

// reset empties the cache, and follows the present masters of its group. With nil the pool has no cache from now on.
func (c *replyCache) reset(o *CacheOptions) {
	c.dropAll()
	if o != c.options { // the masters may have to track other prefixes
		c.subscribers.Want(false)
	}
	c.options = o
	if o != nil && !c.group.Ended {
		c.bytesMax = o.Bytes / int64(c.loops)
		c.listen()
	}
}

// end closes the links of the cache and frees its memory.
func (c *replyCache) end() {
	if c.versions != nil {
		c.subscribers.Want(false)
		c.dropAll()
	}
}

// idOf returns all that the reply to a request depends on beside the data. The result is valid until the next call.
func (c *replyCache) idOf(r *cacheRead) []byte {
	id := binary.LittleEndian.AppendUint64(c.id[:0], uint64(r.kind.DB)<<32|uint64(r.command)<<8|uint64(r.kind.Proto))
	user := ""
	if r.kind.Login != nil {
		user = r.user
	}
	id = append(binary.AppendUvarint(id, uint64(len(user))), user...)
	for _, a := range r.args[1:] {
		id = append(binary.AppendUvarint(id, uint64(len(a))), a...)
	}
	if cap(id) <= idKept {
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

// Wake is called when PTTL has its reply. Copied follows, and reads the reply.
func (*cachedReply) Wake() {}

// Copied is called when the request has its reply, or will not get one that can be cached.
func (e *cachedReply) Copied() {
	c, k := e.cache, e.link
	o := c.group.Settings
	ms, isNumber := num.ParseInt64(bytes.TrimSpace(bytes.TrimPrefix(e.keyTTL.Reply, []byte(":"))))
	const noKey = -2
	switch {
	case k.Broken():
		e.Reply = nil
		if !o.Follows {
			e.failure = k.Ending
		}
		c.drop(e)
	case e.Reply == nil || wire.IsError(e.Reply) || !isNumber:
		e.Reply, e.until = nil, min(e.until, e.askedAt+int64(uncachedFor))
	case ms == noKey && o.Cluster: // while its slot moves, the key may be made at a node that the proxy does not know yet
		c.drop(e)
	case ms >= 0 && ms <= (e.until-e.askedAt)/int64(time.Millisecond):
		e.until = e.askedAt + ms*int64(time.Millisecond)
	}
	for _, cl := range e.waiters {
		if !cl.gone {
			cl.conn.Resume()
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

// CacheOptions say which replies the proxy keeps.
type CacheOptions struct {
	Prefixes []string      // beginnings of the keys; "" stands for all keys
	TTL      time.Duration // longest time for which a reply is kept
	Bytes    int64         // memory for all event loops together
}

// covers reports whether replies for a key may be cached.
func (o *CacheOptions) covers(key []byte) bool {
	return slices.ContainsFunc(o.Prefixes, func(prefix string) bool {
		return len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix
	})
}

// shortestPrefixes returns the prefixes that do not begin with another one. Servers refuse to track prefixes that overlap.
func (o *CacheOptions) shortestPrefixes() (shortest []string) {
	for _, prefix := range slices.Sorted(slices.Values(o.Prefixes)) {
		if len(shortest) == 0 || !strings.HasPrefix(prefix, shortest[len(shortest)-1]) {
			shortest = append(shortest, prefix)
		}
	}
	return shortest
}
