//go:build linux

package turns

import (
	"context"
	"fmt"

	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// loggedCases are numbers of clients, and of requests that each has in a pipeline.
var loggedCases = []struct{ clients, depth int }{{1, 1}, {1, 16}, {1, 100}, {50, 1}, {50, 16}, {50, 100}}

// Logged compares both programs with an append-only log and appendfsync everysec: first the rate of SET, then the
// latency that 99 of 100 requests do not exceed.
func (b *Bench) Logged(ctx context.Context) error {
	servers := b.withPeers("--appendonly", "yes", "--auto-aof-rewrite-percentage", "0")
	about := fmt.Sprintf("SET, appendfsync everysec, bursts of %v", burstTime)
	return b.run(ctx, servers, about, "clients/pipeline | ours, req/s | peer, req/s", func(addrs []string) error {
		for _, c := range loggedCases {
			name := fmt.Sprint(c.clients, "/", c.depth)
			if !b.Selected.MatchString(name) {
				continue
			}
			p99 := make([][]float64, len(servers))
			err := b.line(name, 1, servers, func(server int) (float64, error) {
				l := &load.Load{Addr: addrs[server], Conns: c.clients, Depth: c.depth, Request: request("SET key:{key} DATA"), Keys: drive.Keys{Count: keys}, Duration: burstTime}
				res, err := l.Run(ctx)
				if err != nil {
					return 0, err
				}
				p99[server] = append(p99[server], load.Usec(&res.Hist, 99))
				return res.Rate(), nil
			})
			if err != nil {
				return err
			}
			best := 1
			for i := 2; i < len(p99); i++ {
				if drive.Median(p99[i]) < drive.Median(p99[best]) {
					best = i
				}
			}
			ours, peer := drive.Median(p99[0]), drive.Median(p99[best])
			fmt.Printf("| %s, p99 in µs | %.0f | %s | %.2f | | |\n", name, ours, servers[best].cell(peer), ours/peer)
		}
		return nil
	})
}
