package host

import (
	"context"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/process"
)

// progressPolls is how often a wait checks for progress within its timeout.
const progressPolls = 100

// longWait returns the context of a wait that depends on the size of the data. It ends after --timeout. Without that option, it ends when
// no server has loaded, resynced or caught up for defaultTimeout.
func (s *session) longWait() (context.Context, context.CancelFunc) {
	if !s.followsProgress {
		return context.WithTimeout(context.Background(), s.timeout)
	}
	observer, servers := &session{dialer: s.dialer}, s.all(dataServer)
	var progress nodeinfo.Progress
	return untilStalled(s.timeout, func() bool {
		defer observer.disconnect()
		now := map[string]nodeinfo.Status{}
		for _, a := range observer.survey(servers) {
			if a.err == nil {
				now[a.address()] = a.Status
			}
		}
		return progress.Advanced(now)
	})
}

// untilStalled returns a context that ends when advanced, which another goroutine calls, has been false for the limit.
func untilStalled(limit time.Duration, advanced func() bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for last := time.Now(); time.Since(last) < limit && process.Pause(ctx, limit/progressPolls); {
			if advanced() {
				last = time.Now()
			}
		}
	}()
	return ctx, cancel
}

// within returns the context of a wait with its own limit. One that is not below the timeout makes it a longWait.
func (s *session) within(limit time.Duration) (context.Context, context.CancelFunc) {
	if limit >= s.timeout {
		return s.longWait()
	}
	return context.WithTimeout(context.Background(), limit)
}
