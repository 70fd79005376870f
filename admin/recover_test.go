package admin

import (
	"testing"
	"testing/synctest"
	"time"

	"kvorum/base/nodeinfo"
)

func TestReshardingWaitsWhileANodeLoads(t *testing.T) {
	for _, c := range []struct{ load, timeout, want time.Duration }{
		{0, 0, settleWaitMax},
		{time.Hour, 0, time.Hour + settleWaitMax},
		{time.Hour, 5 * time.Minute, 5 * time.Minute},
		{time.Hour, time.Second, settleWaitMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newRecoveryWait(c.timeout)
			ask := func() map[string]nodeinfo.Status {
				return map[string]nodeinfo.Status{"a": {Persistence: nodeinfo.Persistence{LoadedBytes: int64(min(time.Since(w.began), c.load))}}}
			}
			for !w.isOver(ask) {
				<-time.After(time.Second)
			}
			if took := time.Since(w.began); took != c.want+time.Second {
				t.Errorf("%+v: %v", c, took)
			}
		})
	}
}
