//go:build linux

package turns

import (
	"context"
	"fmt"

	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// rules are the rights of a user of a real program: 20 rules, of which the last ones allow what is measured.
var rules = func() []string {
	list := []string{"user", "default", "on", "nopass", "resetkeys", "-@all", "+@connection", "+@string", "+@hash", "+@list", "-getdel", "-setrange"}
	for i := range 6 {
		list = append(list, fmt.Sprintf("~app%d:*", i))
	}
	return append(list, "%R~shared:*", "&news:*", "~session:*", "~key:*")
}()

// Rights compares two servers of our program: the clients of one are limited by 20 rules, those of the other
// may do everything.
func (b *Bench) Rights(ctx context.Context) error {
	const depth = 16
	about := fmt.Sprintf("own generator, %d clients, pipeline %d, bursts of %v", clients, depth, burstTime)
	servers := []server{{b.Ours, []string{"--" + rules[0], rules[1]}}, {b.Ours, nil}}
	servers[0].args = append(servers[0].args, rules[2:]...)
	return b.run(ctx, servers, about, "command | 20 rules, req/s | all rights, req/s", func(addrs []string) error {
		for _, command := range []string{"SET key:{key} DATA", "GET key:{key}"} {
			if !b.Selected.MatchString(command) {
				continue
			}
			err := b.line(command, 0.97, servers, func(server int) (float64, error) {
				return rate(ctx, &load.Load{Addr: addrs[server], Conns: clients, Depth: depth, Request: request(command), Keys: drive.Keys{Count: keys}, Duration: burstTime})
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}
