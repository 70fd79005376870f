package proxy

import (
	"context"
	"maps"
	"time"

	"kvorum/proxy/backend"
	"kvorum/proxy/timer"
)

// awaitLayout waits until all event loops use the newest layout, or ctx ends.
func (pool *Pool) awaitLayout(ctx context.Context) {
	pool.awaitReplies(ctx, func(string) bool { return false })
}

// awaitReplies waits until some servers have answered all that the event loops have sent them on shared connections under earlier layouts than
// the newest one, and reports whether this has happened before the end of ctx. concerns chooses the servers by their addresses.
func (pool *Pool) awaitReplies(ctx context.Context, concerns func(address string) bool) bool {
	done := make(chan struct{}, len(pool.loopPools))
	for _, b := range pool.loopPools {
		b.loop.net.Post(func() { b.afterReplies(ctx, concerns, done) })
	}
	for range pool.loopPools {
		select {
		case <-done:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// afterReplies does the part of awaitReplies that belongs to one event loop, and then sends to done.
func (b *loopPool) afterReplies(ctx context.Context, concerns func(address string) bool, done chan<- struct{}) {
	drainedAt := map[*backend.Conn]int64{} // value of Replies at which a connection has answered everything
	for s, p := range b.group.Backends {
		for k := range p.Open {
			if b.layout.held && !k.Ready() { // the connection sends nothing before the move is decided
				continue
			}
			if open, _ := k.Unanswered(); open > 0 && k.Kind.Use != backend.Private && concerns(s.Address) {
				drainedAt[k] = k.Replies + open
			}
		}
	}
	t := &timer.Timer{}
	t.Fn = func() {
		maps.DeleteFunc(drainedAt, func(k *backend.Conn, replies int64) bool { return k.Broken() || k.Replies >= replies })
		if len(drainedAt) == 0 {
			done <- struct{}{}
		} else if ctx.Err() == nil {
			b.loop.timers.Soon(t, time.Millisecond)
		}
	}
	t.Fn()
}
