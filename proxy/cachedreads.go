package proxy

import (
	"strconv"
	"strings"

	"kvorum/proxy/cache"
	"kvorum/proxy/order"
	"kvorum/resp"
)

// With PoolOptions.Cache each event loop answers some reads from its cache of replies (package cache). This file decides which requests
// these are, and tells the cache of all others.

// cachedCommands are the commands whose replies follow from the value of one key alone, and not from time or chance.
const cachedCommands = `get mget getrange substr strlen getbit bitcount bitpos bitfield_ro exists type
	hget hmget hgetall hkeys hvals hlen hexists hstrlen lindex llen lpos lrange scard sismember smismember smembers
	zcard zcount zlexcount zmscore zscore zrank zrevrank zrange zrangebylex zrangebyscore zrevrange zrevrangebylex zrevrangebyscore
	geodist geohash geopos geosearch xlen xrange xrevrange`

// resetCache empties the cache for the loopPool's new layout.
func (b *loopPool) resetCache() {
	p, o := b.loop.proxy, b.layout.options.Cache
	if o != nil && b.cacheable == nil {
		b.cacheable = make([]bool, len(p.rules))
		for _, name := range strings.Fields(cachedCommands) {
			b.cacheable[p.commands.Lookup([]byte(name)).ID] = true
		}
		b.replyCache.Init(&b.group, b.pool.keyVersions(), len(p.loops))
	}
	if b.cacheable == nil {
		return
	}
	if o != b.replyCache.Options { // the prefixes may be others, and writes that are under way may not have been noted
		b.eachClient(func(s *session) {
			if !s.Idle() || s.job != nil {
				s.cacheState().Distrust()
			}
		})
	}
	b.replyCache.Reset(o)
}

// cacheState returns what the cache knows of the client.
func (s *session) cacheState() *cache.Client {
	if s.cacheClient == nil {
		s.cacheClient = cache.NewClient(&s.loopPool.replyCache, &s.Client, s.conn, &s.loop.timers, s.inJob)
	}
	return s.cacheClient
}

// inJob reports whether a job serves the client's request with a number.
func (s *session) inJob(number uint64) bool { return s.job != nil && number+1 == s.requests }

// useCache shows the cache a request that is admitted, which is loop.request and in[from:to].
func (s *session) useCache(r *rule, in []byte, from, to int) verdict {
	b, args := s.loopPool, s.loop.request.Args
	// WATCH and CLIENT TRACKING promise to tell of each change behind a read, so their reads must be the server's own.
	s.cacheable = int(r.id) < len(b.cacheable) && b.cacheable[r.id] && (r.oneKey || len(args) == 2) && b.replyCache.Options.Covers(args[1]) &&
		s.watch == nil && s.tracking == nil
	if !s.cacheable {
		s.noteKeys(r, args)
		return admitted
	}
	cc, read := s.cacheState(), cache.Read{Args: args, Command: r.id, Number: s.requests, Kind: &s.kind, User: s.userName}
	switch outcome := cc.Lookup(&read); {
	case outcome == cache.Hit:
		s.Relay(read.Reply)
	case outcome == cache.Wait:
		return deferred
	case outcome == cache.Behind:
		s.alone() // asks to be served again when the earlier requests have their replies
		return deferred
	case outcome == cache.Uncacheable || !s.fetch(&read, r, in, from, to):
		cc.Bypass(&read)
		return admitted
	}
	s.last = r.id
	s.noteRequest(r, args[1], to-from)
	return dealtWith
}

// fetch sends a read that the cache has missed to the master of its key, so that the cache gets a copy of the reply. It reports whether
// this was possible.
func (s *session) fetch(read *cache.Read, r *rule, in []byte, from, to int) bool {
	cc, lp := s.cacheClient, s.loop
	place := s.layout.placeOf(read.Args[1])
	if !cc.MayFetch(read, s.loopPool.masterAt(place)) {
		return false
	}
	k, again, _ := s.connFor(r, place)
	if k == nil {
		return false
	}
	life := s.loopPool.replyCache.Options.TTL
	if s.kind.Login != nil { // servers do not tell when a user loses a right
		life = min(life, checkedFor)
	}
	request := order.Request{Bytes: in[from:to], Now: lp.net.Now, Command: r.id, Again: again}
	if lp.request.Inline {
		request.Bytes = resp.AppendCommand(nil, read.Args...)
	}
	lp.flush(in)
	cc.Fetch(read, k, &request, life)
	return true
}

// addCacheFields adds the cache's stats to the proxy's section of INFO.
func addCacheFields(s *section, f *cache.Stats) {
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

// keyVersions returns the versions of the pool's keys, which are made at the first call. Any goroutine.
func (pool *Pool) keyVersions() *cache.Versions {
	pool.versionsOnce.Do(func() { pool.versions = cache.NewVersions() })
	return pool.versions
}

// noteKeys notes the keys of a request that is going to a server.
func (s *session) noteKeys(r *rule, args [][]byte) {
	switch name := r.spec.Name; {
	case name == "exec" && s.txn != nil:
		for _, q := range s.txn.queue.all() {
			s.noteKeys(q.rule, q.args)
		}
	case name == "flushall" || name == "flushdb" || name == "swapdb":
		s.cacheState().NoteFlush(s.requests)
	case !r.reads && (r.spec.RunsScripts || s.loop.onlyServersKnow(r)):
		s.cacheState().Distrust()
	}
	if !r.keyed {
		return
	}
	for _, key := range s.loop.keysOf(r, args) {
		if s.loopPool.replyCache.Options.Covers(key) {
			s.cacheState().NoteKey(key, s.requests, !r.reads)
		}
	}
}

// onlyServersKnow reports whether a command is one of a module or of a newer version.
func (lp *loop) onlyServersKnow(r *rule) bool {
	return int(r.id) >= len(lp.proxy.rules) && lp.ownRules[r.spec.Name] == nil
}

// readsFromMaster reports whether the request that is being served is one whose reply may be cached, and its place has a master. Only
// masters tell of changes.
func (s *session) readsFromMaster(place int) bool {
	b := s.loopPool
	return s.cacheable && b.replyCache.Options != nil && b.masterAt(place) != b.group.Nobody
}
