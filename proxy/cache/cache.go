package cache

import (
	"bytes"
	"container/list"
	"encoding/binary"
	"time"

	"kvorum/base/num"
	"kvorum/proxy/backend"
	"kvorum/proxy/order"
	"kvorum/proxy/wire"
)

// Cache is the cached replies of a pool on one event loop.
type Cache struct {
	leasing
	group    *backend.Group
	loops    int      // event loops that share Options.Bytes
	Options  *Options // nil if the pool has no cache now; only Reset changes it
	versions *Versions

	replies  map[string]*entry // by their ids
	byUse    list.List         // all replies; the front one was used last
	bytesMax int64
	serial   uint64 // entry.serial of the next reply
	id       []byte // memory for the result of idOf
	counts   Stats
}

// Stats are the counters of a pool's cache of replies.
type Stats struct {
	Hits           int64 // requests that were answered from the cache
	Coalesced      int64 // requests that got the reply to an equal request that was under way
	Misses         int64 // requests that the cache could answer in principle, and that went to a server
	Invalidations  int64 // replies that were dropped because their key may have changed
	Evictions      int64 // replies that were dropped for lack of memory
	Replies, Bytes int64 // what the cache has now
	Unheard        int64 // masters whose changes do not reach an event loop now; the most of any loop
}

// entry is a reply in the cache, or one that a server still owes.
type entry struct {
	// Copy.Reply is nil for a reply that cannot be cached: equal requests then go straight to the server for a while.
	order.Copy
	cache *Cache
	id    string
	place *list.Element // in byUse; nil when the cache does not have the reply any more
	size  int64         // bytes that Stats.Bytes includes

	serial  uint64 // counts the requests that the loop has sent for the cache
	version uint64 // version that the key had before the request was sent
	lease   *lease
	askedAt int64
	until   int64 // the reply is void from this time on

	conn    *backend.Conn  // not nil while the server owes the reply
	keyTTL  order.Question // PTTL
	waiters []*Client
	failure []byte // error for the waiters if the connection has ended and the pool does not send requests again
}

const (
	entryOverhead = 400         // bytes that a reply takes beside its id and its text
	entrySizeMax  = 1 << 20     // bytes of the largest reply that is cached
	idKept        = 64 << 10    // bytes of the largest id whose memory is reused
	uncachedFor   = time.Second // time for which the cache remembers that a reply cannot be cached
)

// Init prepares a Cache for the masters of a group. It caches nothing until Reset gives it options.
func (c *Cache) Init(g *backend.Group, v *Versions, loops int) {
	c.group, c.versions, c.loops, c.replies = g, v, loops, map[string]*entry{}
	c.subscribers.Init(g, backend.Kind{Proto: 3}, c)
	c.leases, c.pulse.Fn = map[string]*lease{}, c.beat
}

// Reset empties the cache, and follows the present masters of its group. With nil the pool has no cache from now on.
func (c *Cache) Reset(o *Options) {
	c.dropAll()
	if o != c.Options { // the masters may have to track other prefixes
		c.subscribers.Want(false)
	}
	c.Options = o
	if o != nil && !c.group.Ended {
		c.bytesMax = o.Bytes / int64(c.loops)
		c.listen()
	}
}

// End closes the connections of the cache and frees its memory.
func (c *Cache) End() {
	if c.versions != nil {
		c.subscribers.Want(false)
		c.dropAll()
	}
}

// idOf returns all that the reply to a request depends on beside the data. The result is valid until the next call.
func (c *Cache) idOf(r *Read) []byte {
	id := binary.LittleEndian.AppendUint64(c.id[:0], uint64(r.Kind.DB)<<32|uint64(r.Command)<<8|uint64(r.Kind.Proto))
	user := ""
	if r.Kind.Login != nil {
		user = r.User
	}
	id = append(binary.AppendUvarint(id, uint64(len(user))), user...)
	for _, a := range r.Args[1:] {
		id = append(binary.AppendUvarint(id, uint64(len(a))), a...)
	}
	if cap(id) <= idKept {
		c.id = id
	}
	return id
}

// find returns the reply with an id, or nil. A reply that is void, or whose serial is below notBefore, is dropped.
func (c *Cache) find(id []byte, version, notBefore uint64, now int64) *entry {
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
func (*entry) Wake() {}

// Copied is called when the request has its reply, or will not get one that can be cached.
func (e *entry) Copied() {
	c, k := e.cache, e.conn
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
	e.conn, e.waiters, e.keyTTL = nil, nil, order.Question{}
	if e.place != nil {
		c.resize(e)
	}
}

// resize counts the memory that a reply has now, and drops the replies that were used least lately until all fit.
func (c *Cache) resize(e *entry) {
	size := int64(entryOverhead + len(e.id) + cap(e.Reply))
	c.counts.Bytes += size - e.size
	e.size = size
	for c.counts.Bytes > c.bytesMax {
		c.counts.Evictions++
		c.drop(c.byUse.Back().Value.(*entry))
	}
}

// drop takes a reply out of the cache, if it is there. Clients that wait for the reply still get it.
func (c *Cache) drop(e *entry) {
	if e.place == nil {
		return
	}
	c.byUse.Remove(e.place)
	delete(c.replies, e.id)
	e.place = nil
	c.counts.Bytes -= e.size
}

// dropAll empties the cache.
func (c *Cache) dropAll() {
	c.counts.Invalidations += int64(c.byUse.Len())
	for c.byUse.Len() > 0 {
		c.drop(c.byUse.Back().Value.(*entry))
	}
}

// expiredAtOnce is how many replies dropExpired drops at most, so that the loop's clients do not wait long.
const expiredAtOnce = 4096

// dropExpired frees the memory of replies whose time is over and that nobody has asked for again.
func (c *Cache) dropExpired(now int64) {
	for range min(c.byUse.Len(), expiredAtOnce) {
		e := c.byUse.Back().Value.(*entry)
		if now < e.until {
			return
		}
		c.drop(e)
	}
}

// AddTo adds the stats of the event loop.
func (c *Cache) AddTo(f *Stats) {
	f.Hits += c.counts.Hits
	f.Coalesced += c.counts.Coalesced
	f.Misses += c.counts.Misses
	f.Invalidations += c.counts.Invalidations
	f.Evictions += c.counts.Evictions
	f.Replies += int64(c.byUse.Len())
	f.Bytes += c.counts.Bytes
	if c.Options != nil {
		f.Unheard = max(f.Unheard, c.unheard())
	}
}
