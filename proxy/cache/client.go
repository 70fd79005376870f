package cache

import (
	"time"

	"kvorum/netloop"
	"kvorum/proxy/order"
	"kvorum/proxy/timer"
)

// Client is what the cache of replies knows of a client.
type Client struct {
	cache  *Cache
	queue  *order.Client
	conn   *netloop.Conn
	timers *timer.Queue
	inJob  func(number uint64) bool
	gone   bool

	underWay map[int32]keyRequest // by the word of a key: the client's newest request for the key that went to a server
	sweep    timer.Timer          // ends the requests in underWay that have their replies
	pause    time.Duration        // time until the next sweep

	blind     bool   // a request that may change keys without naming them was sent, and may have no reply yet
	blindMark uint32 // order.Client.NextMark of the newest such request
	notBefore uint64 // replies with a lower entry.serial may be older than such a request

	awaited    *entry // the reply that a request waits for
	awaitedFor uint64 // number of the request that waits
}

// keyRequest is a request that may have no reply yet.
type keyRequest struct {
	number uint64 // Read.Number
	mark   uint32 // order.Client.NextMark
	writes bool   // Versions counts the client among those with a write under way
}

// Pauses between two sweeps. They grow while a request stays under way, as BLPOP may do for hours.
const (
	sweepPauseMin = 2 * time.Millisecond
	sweepPauseMax = 100 * time.Millisecond
)

// NewClient returns the record of a client with its queue of requests and its connection. The Cache need not be prepared yet. inJob
// reports whether the request with a number is being served outside of the queue; only a timer calls it.
func NewClient(c *Cache, queue *order.Client, conn *netloop.Conn, timers *timer.Queue, inJob func(number uint64) bool) *Client {
	cc := &Client{cache: c, queue: queue, conn: conn, timers: timers, inJob: inJob}
	cc.sweep.Fn = cc.sweepUnderWay
	return cc
}

// Close must be called when the client's connection has ended.
func (cc *Client) Close() { cc.gone = true }

// NoteKey notes that the client's next request, which has a number, names a key that the Options cover.
func (cc *Client) NoteKey(key []byte, number uint64, writes bool) {
	cc.noteUnderWay(cc.cache.versions.wordOf(key), number, writes)
}

// NoteFlush notes that the client's next request, which has a number, changes all keys.
func (cc *Client) NoteFlush(number uint64) { cc.noteUnderWay(allKeys, number, true) }

// noteUnderWay notes that the client's next request names a key.
func (cc *Client) noteUnderWay(word int32, number uint64, writes bool) {
	if cc.underWay == nil {
		cc.underWay, cc.pause = map[int32]keyRequest{}, sweepPauseMin
		cc.timers.Soon(&cc.sweep, cc.pause)
	}
	wrote := cc.underWay[word].writes
	if writes && !wrote {
		cc.cache.versions.beginWrite(word)
	}
	cc.underWay[word] = keyRequest{number, cc.queue.NextMark(), writes || wrote}
}

// isUnderWay reports whether a request of the client for a key has no reply yet. A request that has its reply is forgotten. No job serves
// the request: a job has no place in the client's queue.
func (cc *Client) isUnderWay(word int32) bool {
	request, noted := cc.underWay[word]
	if !noted || !cc.queue.Passed(request.mark) {
		return noted
	}
	delete(cc.underWay, word)
	if request.writes {
		cc.cache.versions.endWrite(word)
	}
	return false
}

// sweepUnderWay forgets the client's requests that have their replies.
func (cc *Client) sweepUnderWay() {
	cc.pause = min(2*cc.pause, sweepPauseMax)
	for word, request := range cc.underWay {
		if !cc.inJob(request.number) && !cc.isUnderWay(word) {
			cc.pause = sweepPauseMin
		}
	}
	if len(cc.underWay) == 0 {
		cc.underWay = nil
	} else {
		cc.timers.Soon(&cc.sweep, cc.pause)
	}
}

// Distrust keeps the client from all replies that are asked for before its next request has a reply.
func (cc *Client) Distrust() {
	cc.blind, cc.blindMark = true, cc.queue.NextMark()
}

// isBlind reports whether a request of the client is under way that may change any key. The client has no job.
func (cc *Client) isBlind() bool {
	if cc.blind && cc.queue.Passed(cc.blindMark) {
		cc.blind, cc.notBefore = false, cc.cache.serial
	}
	return cc.blind
}
