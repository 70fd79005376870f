//go:build linux

package turns

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// Value compression: hot keys beside our own server without it, and idle keys beside the peers.

const (
	compressedKeys = 2_600_000 // 1 GB of values of 400 bytes
	hotKeys        = 10_000
)

// Compressed measures a server whose values are compressed. value returns that of a key.
func (b *Bench) Compressed(ctx context.Context, value func(n int) string) error {
	servers := slices.Insert(b.withPeers(), 1, server{Program: b.Ours})
	about := fmt.Sprintf("own generator, %d clients, bursts of %v; the peer of hot keys is our server without compression", clients, burstTime)
	return b.run(ctx, servers, about, "keys | ours, req/s | peer, req/s", func(addrs []string) error {
		for _, addr := range addrs {
			if err := storeValues(addr, value); err != nil {
				return err
			}
		}
		used, err := compressAll(ctx, addrs[0])
		if err != nil {
			return err
		}
		line := func(title string, must float64, from, to int, l load.Load) error {
			beside := append([]string{addrs[0]}, addrs[from:to]...)
			return b.line(title, must, append(servers[:1:1], servers[from:to]...), func(server int) (float64, error) {
				l.Addr, l.Conns, l.Duration = beside[server], clients, burstTime
				return rate(ctx, &l)
			})
		}
		get, set := []string{"GET", "key:" + drive.Random}, []string{"SET", "key:" + drive.Random, value(0)}
		hot, idle := drive.Keys{Count: hotKeys}, drive.Keys{First: hotKeys, Count: compressedKeys - hotKeys}
		err = errors.Join(line("hot-get", 0.97, 1, 2, load.Load{Depth: 16, Request: get, Keys: hot}),
			line("hot-set", 0.97, 1, 2, load.Load{Depth: 16, Request: set, Keys: hot}))
		_, limitErr := ask(addrs[0], "CONFIG", "SET", "maxmemory", fmt.Sprint(used+used/10)) // no room to expand what is read
		return errors.Join(err, limitErr, line("idle-get-p16", 0.6, 2, len(addrs), load.Load{Depth: 16, Request: get, Keys: idle}),
			line("idle-get-p1", 0.9, 2, len(addrs), load.Load{Depth: 1, Request: get, Keys: idle}))
	})
}

func storeValues(addr string, value func(n int) string) error {
	c, err := load.Dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	batch := make([][]string, 1000)
	for first := 0; first < compressedKeys && err == nil; first += len(batch) {
		for i := range batch {
			batch[i] = []string{"SET", fmt.Sprintf("key:%012d", first+i), value(first + i)}
		}
		err = c.Pipeline(batch...)
	}
	return err
}

// compressAll waits until nearly all values are compressed, and returns the used memory. A low limit hurries the server; it evicts nothing.
func compressAll(ctx context.Context, addr string) (used int64, err error) {
	c, err := load.Dial(addr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	_, err = c.Do("CONFIG", "SET", "value-compression", "yes", "maxmemory", "200mb")
	for end := time.Now().Add(10 * time.Minute); err == nil && time.Now().Before(end); err = load.Pause(ctx, time.Second) {
		info, err := c.Info("default")
		if err != nil {
			return 0, err
		}
		if info.Number("value_compression_keys") >= compressedKeys*99/100 {
			_, err = c.Do("CONFIG", "SET", "maxmemory", "0")
			return info.Number("used_memory"), errors.Join(err, load.Pause(ctx, 20*time.Second)) // for the defragmentation
		}
	}
	return 0, errors.Join(err, errors.New("the values are not compressed"))
}
