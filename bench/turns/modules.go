//go:build linux

package turns

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// JSON and Bloom filters, beside a peer that has loaded valkey-json or RedisBloom.

const (
	moduleDepth   = 16
	documentCount = 500_000
)

// record is a JSON object of about 160 bytes.
func record(id string) string {
	return `{"id":"` + id + `","name":"user ` + id + `","active":true,"score":12.5,"tags":["a","b","c"],"address":{"city":"Berlin","zip":"10115"},"visits":1,"plan":"free"}`
}

// pair is a JSON object of about 400 bytes.
func pair(id string) string {
	return `{"a":` + record(id) + `,"b":` + record(id) + `,"note":"` + strings.Repeat("x", 65) + `"}`
}

// records is a JSON object of about so many bytes, whose members are k0, k1 and so on.
func records(bytes int) string {
	var members []string
	for size := 0; size < bytes; size += len(members[len(members)-1]) {
		members = append(members, fmt.Sprintf(`"k%d":%s`, len(members), record(fmt.Sprintf("%012d", len(members)))))
	}
	return "{" + strings.Join(members, ",") + "}"
}

// moduleTurn is a request whose key has a number below keys. The first request of a key is setUp, if there is one.
type moduleTurn struct {
	name           string
	setUp, request []string
	keys           uint64
	must           float64
}

func jsonTurns() []moduleTurn {
	var all []moduleTurn
	for _, size := range []struct {
		name, document string
		keys           uint64
	}{{"400b", pair("000000000001"), keys}, {"40kb", records(40 << 10), 1000}} {
		key := size.name + ":" + drive.Random
		set := []string{"JSON.SET", key, "$", size.document}
		all = append(all, moduleTurn{"json-set-" + size.name, set, set, size.keys, 1.3},
			moduleTurn{"json-get-" + size.name, set, []string{"JSON.GET", key}, size.keys, 1.3})
	}
	for _, size := range []struct {
		name, path string
		bytes      int
	}{{"10kb", "$.k40.visits", 10 << 10}, {"1mb", "$.k4000.visits", 1 << 20}} {
		set := []string{"JSON.SET", size.name, "$", records(size.bytes)}
		all = append(all, moduleTurn{"json-path-" + size.name, set, []string{"JSON.GET", size.name, size.path}, 1, 1},
			moduleTurn{"json-incr-" + size.name, set, []string{"JSON.NUMINCRBY", size.name, size.path, "1"}, 1, 1})
	}
	return all
}

func bloomTurns() []moduleTurn {
	const items = 1_000_000
	add := []string{"BF.INSERT", "filter", "CAPACITY", fmt.Sprint(2 * items), "ITEMS", "item:" + drive.Random}
	return []moduleTurn{
		{"bf-add", add, []string{"BF.ADD", "filter", "new:" + drive.Random}, items, 1.2},
		{"bf-exists", add, []string{"BF.EXISTS", "filter", "item:" + drive.Random}, items, 1.2},
	}
}

// Modules compares JSON or Bloom filters with those of peers that load the library file.
func (b *Bench) Modules(ctx context.Context, file string) error {
	if file == "" {
		return errors.New("-modules needs -module, the library of valkey-json or RedisBloom")
	}
	about := fmt.Sprintf("own generator, %d clients, pipeline %d, bursts of %v", clients, moduleDepth, burstTime)
	servers := b.withPeers("--loadmodule", file)
	servers[0].args = nil
	return b.run(ctx, servers, about, "command | ours, req/s | peer, req/s", func(addrs []string) error {
		if _, err := ask(addrs[1], "JSON.GET", "absent"); err != nil {
			return errors.Join(b.moduleLines(ctx, servers, addrs, bloomTurns()), filterBytes(addrs))
		}
		// Memory comes first: a server that has freed memory would use it again.
		return errors.Join(b.documentBytes(ctx, addrs, "json-bytes-160", record(drive.Same)), b.documentBytes(ctx, addrs, "json-bytes-400", pair(drive.Same)),
			b.moduleLines(ctx, servers, addrs, jsonTurns()))
	})
}

func (b *Bench) moduleLines(ctx context.Context, servers []server, addrs []string, all []moduleTurn) error {
	for _, t := range all {
		if !b.Selected.MatchString(t.name) {
			continue
		}
		for _, addr := range addrs {
			if err := fillKeys(ctx, addr, t.setUp, t.keys); err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
		}
		err := b.line(t.name, t.must, servers, func(server int) (float64, error) {
			return rate(ctx, &load.Load{Addr: addrs[server], Conns: clients, Depth: moduleDepth, Request: t.request, Keys: drive.Keys{Count: t.keys}, Duration: burstTime})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// fillKeys sends a request once for each number below count.
func fillKeys(ctx context.Context, addr string, request []string, count uint64) error {
	l := &load.Load{Addr: addr, Conns: 1, Depth: int(min(count, 100)), Request: request, Keys: drive.Keys{InOrder: true, Count: count}, Total: int(count)}
	_, err := l.Run(ctx)
	return err
}

// documentBytes prints the growth of the resident memory per document, for our server and the first peer.
func (b *Bench) documentBytes(ctx context.Context, addrs []string, name, document string) error {
	const must = 0.6
	if !b.Selected.MatchString(name) {
		return nil
	}
	var bytes [2]float64
	for i := range bytes {
		before, err := resident(ctx, addrs[i])
		if err != nil {
			return err
		}
		if err := fillKeys(ctx, addrs[i], []string{"JSON.SET", name[len(name)-3:] + ":" + drive.Random, "$", document}, documentCount); err != nil {
			return err
		}
		after, err := resident(ctx, addrs[i])
		if err != nil {
			return err
		}
		bytes[i] = float64(after-before) / documentCount
	}
	verdict := "pass"
	if bytes[0] > must*bytes[1] {
		verdict = "**fail**"
	}
	fmt.Printf("| %s | %.0f B | %.0f B | %.2f | ≤ %v × | %s |\n", name, bytes[0], bytes[1], bytes[0]/bytes[1], must, verdict)
	return nil
}

// filterBytes prints what the servers report as the size of the Bloom filter.
func filterBytes(addrs []string) error {
	ours, err := ask(addrs[0], "MEMORY", "USAGE", "filter")
	theirs, peerErr := ask(addrs[1], "MEMORY", "USAGE", "filter")
	fmt.Printf("| bf-bytes | %s B | %s B | | | |\n", ours, theirs)
	return errors.Join(err, peerErr)
}

func resident(ctx context.Context, addr string) (bytes int64, err error) {
	if err := load.Pause(ctx, burstTime); err != nil { // the servers read their resident size ten times a second
		return 0, err
	}
	c, err := load.Dial(addr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	info, err := c.Info("memory")
	return info.Number("used_memory_rss"), err
}

func ask(addr string, words ...string) (reply string, err error) {
	c, err := load.Dial(addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	return c.Do(words...)
}
