package proxy

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/proxy/timer"
)

// quotas count what the users of a pool have in use, on all event loops together.
type quotas struct {
	mu    sync.Mutex
	users map[string]*usage
}

// usage is what all clients of a user have in use.
type usage struct {
	clients atomic.Int64
	bucket
}

// bucket spaces requests out to a rate.
type bucket struct {
	// booked is the time until which requests have used up the rate, on the clock of netloop.Server.Mono.
	booked atomic.Int64
}

// book counts a request, and returns when the request may go on.
func (b *bucket) book(now int64, perSec int) (readyAt int64) {
	for cost := int64(time.Second) / int64(perSec); ; {
		booked := b.booked.Load()
		if readyAt = max(booked, now-int64(burst)); b.booked.CompareAndSwap(booked, readyAt+cost) {
			return readyAt
		}
	}
}

// quota is a client's share in the limits of its user.
type quota struct {
	Limits
	usage   *usage
	counted bool   // usage.clients includes the client
	paid    uint64 // 1 + the number of the newest request that usage.booked includes
	readyAt int64  // when that request may go on
	alarm   timer.Timer
}

// burst is for how long a user that was idle may send faster than its rate.
const burst = 100 * time.Millisecond

// of returns the quota of a new client of a user; nil if the user has no limits.
func (q *quotas) of(user string, o *PoolOptions) *quota {
	limits := o.Clients.Limits[user]
	if limits == (Limits{}) {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.users == nil {
		q.users = map[string]*usage{}
	}
	if q.users[user] == nil {
		q.users[user] = &usage{}
	}
	return &quota{Limits: limits, usage: q.users[user]}
}

// leaveQuota takes the client out of the count of its user.
func (s *session) leaveQuota() {
	q := s.quota
	if q == nil {
		return
	}
	if q.counted {
		q.usage.clients.Add(-1)
	}
	if q.alarm.IsSet() {
		s.loop.timers.Stop(&q.alarm)
		s.conn.Resume()
	}
	s.quota = nil
}

// withinQuota lets a request wait until its user's rate allows it. A client counts from its first request on, because every client is
// the user default until it has logged in.
func (s *session) withinQuota() verdict {
	q, now := s.quota, s.loop.now()
	if !q.counted {
		q.counted = true
		if clients := q.usage.clients.Add(1); q.Clients > 0 && clients > int64(q.Clients) {
			s.say("-ERR max number of clients reached for user " + s.userName)
			s.End()
			return dealtWith
		}
	}
	if size := s.loop.request.Size; q.RequestBytes > 0 && size > q.RequestBytes {
		s.refuse(nil, fmt.Sprintf("-ERR the request has %d bytes, and user %s may send %d at most", size, s.userName, q.RequestBytes))
		return dealtWith
	}
	if q.RequestsPerSec == 0 {
		return admitted
	}
	if q.paid != s.requests+1 {
		q.paid, q.readyAt = s.requests+1, q.usage.book(now, q.RequestsPerSec)
	}
	if now >= q.readyAt {
		return admitted
	}
	q.alarm.Fn = s.conn.Resume
	s.loop.timers.Set(&q.alarm, q.readyAt)
	return deferred
}
