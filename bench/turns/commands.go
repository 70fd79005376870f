//go:build linux

package turns

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// drained is how many elements one burst removes, for commands that remove elements.
const drained = 200_000

// turn is a command for which the servers are compared.
type turn struct {
	name, command string
	fill          string  // command that adds what one burst removes; "" if the command removes nothing
	must          float64 // ratio to reach with pipelining; without pipelining it is 1
}

// turns are in such an order that each command finds the data that it reads.
var turns = []turn{
	{name: "set", command: "SET key:{key} DATA", must: 1.4},
	{name: "get", command: "GET key:{key}", must: 1.4},
	{name: "incr", command: "INCR counter:{key}", must: 1.2},
	{name: "mset", command: "MSET" + strings.Repeat(" key:{key} DATA", 10), must: 1.2},
	{name: "setex", command: "SETEX volatile:{key} 1000 DATA", must: 1.2},
	{name: "getrange", command: "GETRANGE key:{key} 8 23", must: 1.2},
	{name: "lpush", command: "LPUSH list DATA", must: 1.2},
	{name: "rpush", command: "RPUSH list DATA", must: 1.2},
	{name: "lrange-100", command: "LRANGE list 0 99", must: 1.2},
	{name: "lrange-600", command: "LRANGE list 0 599", must: 1},
	{name: "lpop", command: "LPOP list", must: 1.2},
	{name: "sadd", command: "SADD set element:{key}", must: 1.2},
	{name: "spop", command: "SPOP drained", fill: "SADD drained element:{key}", must: 1.2},
	{name: "hset", command: "HSET hash element:{key} DATA", must: 1.2},
	{name: "hget", command: "HGET hash element:{key}", must: 1.2},
	{name: "zadd", command: "ZADD board {key} element:{key}", must: 1.2},
	{name: "zrangebyscore", command: "ZRANGEBYSCORE board {key} +inf LIMIT 0 10", must: 1.2},
	{name: "zpopmin", command: "ZPOPMIN drained-board", fill: "ZADD drained-board {key} element:{same}", must: 1.2},
	{name: "xadd", command: "XADD stream * field value", must: 1.2},
}

// request returns the words of a command, in which DATA stands for a value, {key} for a number and {same} for the last
// number once more.
func request(command string) []string {
	return strings.Fields(strings.NewReplacer("DATA", strings.Repeat("x", valueSize), "{key}", drive.Random, "{same}", drive.Same).Replace(command))
}

// burst sends requests of t to one server for a moment, and returns their rate.
func (t *turn) burst(ctx context.Context, addr string, depth int) (float64, error) {
	l := &load.Load{Addr: addr, Conns: clients, Depth: depth, Request: request(t.command), Keys: drive.Keys{Count: keys}, Duration: burstTime}
	if t.fill != "" {
		fill := &load.Load{Addr: addr, Conns: 4, Depth: 512, Request: request(t.fill), Keys: drive.Keys{InOrder: true, Count: drained}, Total: drained}
		if _, err := fill.Run(ctx); err != nil {
			return 0, fmt.Errorf("fill: %w", err)
		}
		l.Duration, l.Total = 0, drained
		if depth == 1 {
			l.Total /= 10
		}
	}
	return rate(ctx, l)
}

// Burst sends requests of the command that the table calls name to one server for a moment, and returns their rate.
func Burst(ctx context.Context, name, addr string, depth int) (float64, error) {
	i := slices.IndexFunc(turns, func(t turn) bool { return t.name == name })
	return turns[i].burst(ctx, addr, depth)
}

// Commands compares both programs for usual commands, with depth requests in a pipeline.
func (b *Bench) Commands(ctx context.Context, depth int) error {
	about := fmt.Sprintf("own generator, %d clients, pipeline %d, bursts of %v", clients, depth, burstTime)
	servers := b.withPeers()
	return b.run(ctx, servers, about, "command | ours, req/s | peer, req/s", func(addrs []string) error {
		for i := range turns {
			t := &turns[i]
			if !b.Selected.MatchString(t.name) {
				continue
			}
			must := t.must
			if depth == 1 {
				must = 1
			}
			if err := b.line(t.name, must, servers, func(server int) (float64, error) { return t.burst(ctx, addrs[server], depth) }); err != nil {
				return err
			}
		}
		return nil
	})
}
