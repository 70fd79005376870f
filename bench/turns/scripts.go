//go:build linux

package turns

import (
	"context"
	"fmt"
	"slices"

	"kvorum/bench/scripts"
)

// Scripts compares both programs for scripts. Before a script is measured, all servers have to give the same
// replies to it. One line compares two kvorum servers with each other: one with two event loops and one with
// one.
func (b *Bench) Scripts(ctx context.Context) error {
	servers := append(b.withPeers(), server{b.Ours, []string{"--io-threads", "2"}})
	servers[0].args = []string{"--io-threads", "1"}
	last := len(servers) - 1
	about := fmt.Sprintf("EVALSHA, own generator, %d clients, pipeline %d", scripts.Clients, scripts.Depth)
	return b.run(ctx, servers, about, "script | ours, req/s | peer, req/s", func(addrs []string) error {
		all := scripts.All()
		loops := all[slices.IndexFunc(all, func(s scripts.Script) bool { return s.Name == "limiter" })]
		loops.Name, loops.Title, loops.Must = "loops", "the token bucket on different keys: kvorum with 2 event loops, and with 1", 0.95
		for _, s := range append(all, loops) {
			if !b.Selected.MatchString(s.Name) {
				continue
			}
			compared, at := servers[:last], addrs[:last]
			if s.Name == loops.Name {
				compared, at = []server{servers[last], servers[0]}, []string{addrs[last], addrs[0]}
			}
			if err := s.Check(ctx, at); err != nil {
				return fmt.Errorf("%s: %w", s.Name, err)
			}
			err := b.line(s.Name+": "+s.Title, s.Must, compared, func(server int) (float64, error) { return s.Burst(ctx, at[server]) })
			if err != nil {
				return err
			}
		}
		return nil
	})
}
