package proxy

import (
	"context"
	"sync/atomic"
	"time"

	"kvorum/base/logx"
	"kvorum/netloop"
	"kvorum/proxy/order"
	"kvorum/proxy/timer"
	"kvorum/resp"
)

// backendLoop is what the backend connections of all pools share on one event loop. The proxy sets the exported fields.
type backendLoop struct {
	net     *netloop.Loop
	calls   *order.Calls
	timers  *timer.Queue
	log     *logx.Logger
	context context.Context // ends when the proxy stops
	// filesReserved counts the shared connections that the event loops may need and have not opened: see Backend.ReserveFiles.
	filesReserved *atomic.Int64
	replies       *resp.ReplyParser // for the messages of subscriber connections

	connections int64   // made since the start
	timed       []*link // connections that are closed when a reply is late
	lateAt      int64   // when timed is looked at next
	gathering   gathering
}

// now returns the time in nanoseconds, on the clock of netloop.Loop.Now.
func (lp *backendLoop) now() int64 { return lp.net.Server().Mono() }

// connectionsMade returns how many connections to servers the event loop has made since the start.
func (lp *backendLoop) connectionsMade() int64 { return lp.connections }

// lateEvery is how often links are looked at for late replies.
const lateEvery = 5 * time.Millisecond

// closeLate closes the links whose replies are late, and returns when to look again; -1 if no link waits for a reply.
func (lp *backendLoop) closeLate(now int64) (next int64) {
	if now < lp.lateAt {
		return lp.lateAt
	}
	next = -1
	for _, k := range lp.timed {
		since, waits := k.waitsSince()
		timeout := k.peer.group.settings.replyTimeout
		if !waits || timeout == 0 {
			continue
		}
		if next = now + int64(lateEvery); now-since > timeout {
			k.timeOut(since)
		}
		lp.lateAt = next
	}
	return next
}
