package proxy

import (
	"hash/maphash"
	"strconv"

	"kvorum/proxy/order"
	"kvorum/proxy/timer"
	"kvorum/resp"
)

// cachedCommands are the commands whose replies follow from the value of one key alone, and not from time or chance.
const cachedCommands = `get mget getrange substr strlen getbit bitcount bitpos bitfield_ro exists type
	hget hmget hgetall hkeys hvals hlen hexists hstrlen lindex llen lpos lrange scard sismember smismember smembers
	zcard zcount zlexcount zmscore zscore zrank zrevrank zrange zrangebylex zrangebyscore zrevrange zrevrangebylex zrevrangebyscore
	geodist geohash geopos geosearch xlen xrange xrevrange`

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

// keyVersions returns the versions of the pool's keys, which are made at the first call. Any goroutine.
func (pool *Pool) keyVersions() *keyVersions {
	pool.versionsOnce.Do(func() { pool.versions = &keyVersions{seed: maphash.MakeSeed()} })
	return pool.versions
}

// cacheState returns what the cache knows of the client.
func (s *session) cacheState() *cacheClient {
	if s.cacheClient == nil {
		s.cacheClient = &cacheClient{sweep: timer.Timer{Fn: s.sweepUnderWay}}
	}
	return s.cacheClient
}

// noteKeys notes the keys of a request that is going to a server.
func (s *session) noteKeys(r *rule, args [][]byte) {
	c := &s.branch.replyCache
	switch name := r.spec.Name; {
	case name == "exec" && s.txn != nil:
		for _, q := range s.txn.queue {
			s.noteKeys(q.rule, q.args)
		}
	case name == "flushall" || name == "flushdb" || name == "swapdb":
		s.noteUnderWay(allKeys, true)
	case !r.reads && (r.spec.RunsScripts || s.loop.onlyServersKnow(r)):
		s.distrustCache()
	}
	if !r.keyed {
		return
	}
	for _, key := range s.loop.keysOf(r, args) {
		if c.options.covers(key) {
			s.noteUnderWay(c.versions.wordOf(key), !r.reads)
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
	b := s.branch
	return s.cacheClient != nil && s.cacheClient.fromMaster && b.replyCache.options != nil && b.masterAt(place) != b.group.Nobody
}
