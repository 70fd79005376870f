package process

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestUntilEndsWithItsConditionItsTimeoutOrItsContext(t *testing.T) {
	const interval = 10 * time.Second
	for _, c := range []struct {
		holdsAfter, timeout, interruptAfter, wantEnd time.Duration
		want                                         bool
	}{
		{0, 0, 0, 0, true}, // the first check is always made
		{25 * time.Second, Forever, time.Hour, 30 * time.Second, true},
		{30 * time.Second, 25 * time.Second, time.Hour, 30 * time.Second, true}, // and so is one after the timeout
		{time.Hour, 25 * time.Second, time.Hour, 30 * time.Second, false},
		{time.Hour, Forever, 15 * time.Second, 15 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.interruptAfter)
			defer cancel()
			began := time.Now()
			have := Until(ctx, interval, c.timeout, func() bool { return time.Since(began) >= c.holdsAfter })
			if end := time.Since(began); have != c.want || end != c.wantEnd {
				t.Errorf("%+v: %t after %v", c, have, end)
			}
		})
	}
}
