package backend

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

// Loop is what the backend connections of all pools share on one event loop. The proxy sets the exported fields.
type Loop struct {
	Net     *netloop.Loop
	Calls   *order.Calls
	Timers  *timer.Queue
	Log     *logx.Logger
	Context context.Context // ends when the proxy stops
	// FilesReserved counts the shared connections that the event loops may need and have not opened: see Backend.ReserveFiles.
	FilesReserved *atomic.Int64
	Parser        *resp.ReplyParser // for the messages of subscriber connections

	connections int64   // made since the start
	timed       []*Conn // connections that are closed when a reply is late
	lateAt      int64   // when timed is looked at next
	coalescing  coalescing
}

// Now returns the time in nanoseconds, on the clock of netloop.Loop.Now.
func (lp *Loop) Now() int64 { return lp.Net.Server().Mono() }

// ConnectionsMade returns how many connections to servers the event loop has made since the start.
func (lp *Loop) ConnectionsMade() int64 { return lp.connections }

// lateEvery is how often connections are looked at for late replies.
const lateEvery = 5 * time.Millisecond

// CloseLate stalls or closes the connections whose replies are late, and returns when to look again; -1 if no connection waits.
func (lp *Loop) CloseLate(now int64) (next int64) {
	if now < lp.lateAt {
		return lp.lateAt
	}
	next = -1
	for _, k := range lp.timed {
		since, waits := k.waitsSince()
		timeout := k.Backend.Group.Settings.ReplyTimeout
		if !waits || timeout == 0 {
			continue
		}
		switch {
		case now-since > timeout && k.state != connecting: // connecting has a limit of its own
			k.TimeOut(since)
		case now-since >= int64(SilenceShort):
			k.noteSilence(now)
		}
		next = now + int64(lateEvery)
		lp.lateAt = next
	}
	return next
}
