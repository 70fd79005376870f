package proxy

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"kvorum/proxy/timer"
)

// A server tells of a change on another connection than the one that has the reply to the write, and may do so later. So the proxy
// does not wait for the server: a write makes the cached replies of its keys void on all event loops before the write is sent, and no
// reply for these keys is cached until the write has its own reply.

// keyVersions tell all event loops of a pool whether a key may have changed. Keys with the same hash share a word:
//
//	40 bits: number of changes so far | 24 bits: clients with a write under way
type keyVersions struct {
	seed  maphash.Seed
	words [1 + allKeys]atomic.Uint64
}

const (
	allKeys   = 1 << 15 // index of the word that counts for every key
	oneChange = 1 << 24
)

// wordOf returns the index of a key's word.
func (v *keyVersions) wordOf(key []byte) int32 { return int32(maphash.Bytes(v.seed, key) % allKeys) }

// version returns a number that differs after each change of the keys of a word. quiet says that no write of these keys is under way.
func (v *keyVersions) version(word int32) (version uint64, quiet bool) {
	version = v.words[word].Load() + v.words[allKeys].Load()
	return version, version%oneChange == 0
}

func (v *keyVersions) change(word int32)     { v.words[word].Add(oneChange) }
func (v *keyVersions) beginWrite(word int32) { v.words[word].Add(oneChange + 1) }
func (v *keyVersions) endWrite(word int32)   { v.words[word].Add(^uint64(0)) }

// keyVersions returns the versions of the pool's keys, which are made at the first call. Any goroutine.
func (pool *Pool) keyVersions() *keyVersions {
	pool.versionsOnce.Do(func() { pool.versions = &keyVersions{seed: maphash.MakeSeed()} })
	return pool.versions
}

// cacheClient is what the cache of replies knows of a client.
type cacheClient struct {
	underWay map[int32]keyRequest // by the word of a key: the client's newest request for the key that went to a server
	sweep    timer.Timer          // ends the requests in underWay that have their replies
	pause    time.Duration        // time until the next sweep

	blind     bool   // a request that may change keys without naming them was sent, and may have no reply yet
	blindMark uint32 // order.Client.NextMark of the newest such request
	notBefore uint64 // replies with a lower cachedReply.serial may be older than such a request

	awaited    *cachedReply // the reply that a request waits for
	awaitedFor uint64       // number of the request that waits
	fromMaster bool         // the request that is being served must not go to a replica
}

// keyRequest is a request that may have no reply yet.
type keyRequest struct {
	number uint64 // session.requests
	mark   uint32 // order.Client.NextMark
	writes bool   // keyVersions counts the client among those with a write under way
}

// Pauses between two sweeps. They grow while a request stays under way, as BLPOP may do for hours.
const (
	sweepPauseMin = 2 * time.Millisecond
	sweepPauseMax = 100 * time.Millisecond
)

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

// covers reports whether replies for a key may be cached.
func (o *CacheOptions) covers(key []byte) bool {
	return slices.ContainsFunc(o.Prefixes, func(prefix string) bool { return hasPrefix(key, prefix) })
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

// noteUnderWay notes that the client's next request names a key.
func (s *session) noteUnderWay(word int32, writes bool) {
	cc := s.cacheState()
	if cc.underWay == nil {
		cc.underWay, cc.pause = map[int32]keyRequest{}, sweepPauseMin
		s.loop.timers.Soon(&cc.sweep, cc.pause)
	}
	wrote := cc.underWay[word].writes
	if writes && !wrote {
		s.branch.replyCache.versions.beginWrite(word)
	}
	cc.underWay[word] = keyRequest{s.requests, s.NextMark(), writes || wrote}
}

// isUnderWay reports whether a request of the client for a key has no reply yet. A request that has its reply is forgotten.
func (s *session) isUnderWay(word int32) bool {
	request, noted := s.cacheClient.underWay[word]
	inJob := s.job != nil && request.number+1 == s.requests // a job has no place in the client's queue
	if !noted || inJob || !s.Passed(request.mark) {
		return noted
	}
	if delete(s.cacheClient.underWay, word); request.writes {
		s.branch.replyCache.versions.endWrite(word)
	}
	return false
}

// sweepUnderWay forgets the client's requests that have their replies.
func (s *session) sweepUnderWay() {
	cc := s.cacheClient
	cc.pause = min(2*cc.pause, sweepPauseMax)
	for word := range cc.underWay {
		if !s.isUnderWay(word) {
			cc.pause = sweepPauseMin
		}
	}
	if len(cc.underWay) == 0 {
		cc.underWay = nil
	} else {
		s.loop.timers.Soon(&cc.sweep, cc.pause)
	}
}

// distrustCache keeps the client from all replies that are asked for before its next request has a reply.
func (s *session) distrustCache() {
	cc := s.cacheState()
	cc.blind, cc.blindMark = true, s.NextMark()
}

// isBlind reports whether a request of the client is under way that may change any key. The client has no job.
func (s *session) isBlind() bool {
	cc := s.cacheClient
	if cc.blind && s.Passed(cc.blindMark) {
		cc.blind, cc.notBefore = false, s.branch.replyCache.serial
	}
	return cc.blind
}

// readsFromMaster reports whether the request that is being served is one whose reply may be cached, and its place has a master. Only
// masters tell of changes.
func (s *session) readsFromMaster(place int) bool {
	b := s.branch
	return s.cacheClient != nil && s.cacheClient.fromMaster && b.replyCache.options != nil && b.masterAt(place) != b.group.Nobody
}
