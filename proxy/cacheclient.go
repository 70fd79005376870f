package proxy

import (
	"time"

	"kvorum/proxy/timer"
)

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
