//go:build linux

package turns

import (
	"context"
	"fmt"
	"time"

	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// syncCase is a number of clients, and how much longer each sync takes than the disk needs.
type syncCase struct {
	clients int
	slower  time.Duration
	must    float64 // ratio to reach
}

var syncCases = []syncCase{{1, 0, 0.95}, {16, 0, 1}, {256, 0, 1}, {16, time.Millisecond, 1.2}, {256, time.Millisecond, 1.2}}

const syncBurst = 700 * time.Millisecond

// Syncs compares both programs with appendfsync always. Each client sends one SET at a time, so it waits for
// one sync of the log per request.
func (b *Bench) Syncs(ctx context.Context) error {
	servers := b.withPeers("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0", "--enable-debug-command", "yes")
	about := fmt.Sprintf("SET, appendfsync always, bursts of %v", syncBurst)
	return b.run(ctx, servers, about, "clients, more per sync | ours, req/s | peer, req/s", func(addrs []string) error {
		for _, c := range syncCases {
			name := fmt.Sprint(c.clients, "/", c.slower)
			if !b.Selected.MatchString(name) {
				continue
			}
			for _, addr := range addrs {
				if err := slowSyncs(addr, c.slower); err != nil {
					return err
				}
			}
			err := b.line(name, c.must, servers, func(server int) (float64, error) {
				return rate(ctx, &load.Load{Addr: addrs[server], Conns: c.clients, Depth: 1, Request: request("SET key:{key} DATA"),
					Keys: drive.Keys{Count: keys}, Duration: syncBurst})
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// slowSyncs makes each sync of a server take longer. It leaves no connection behind, so that the
// measured clients are the only ones.
func slowSyncs(addr string, slower time.Duration) error {
	ctl, err := load.Dial(addr)
	if err == nil {
		defer ctl.Close()
		_, err = ctl.Do("DEBUG", "AOF-FLUSH-SLEEP", fmt.Sprint(slower.Microseconds()))
	}
	return err
}
