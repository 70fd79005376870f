//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvorum/bench/launch"
	"kvorum/programs/loadgen/drive"
)

// Value compression, with the data of datasets.go.

const hotShare = 10 // one key in so many is read all the time

func compressionMemory(r *run) {
	sets := []struct {
		title   string
		open    func(context.Context) (dataset, error)
		keys    int
		shrinks bool
	}{
		{"JSON records of 400 B", movies, 1_000_000, true},
		{"HTML fragments", htmlFragments, 300_000, true},
		{"log lines", logLines, 1_500_000, true},
		{"sessions", sessions, 1_000_000, true},
		{"hashes of real records", movieHashes, 1_000_000, true},
		{"JSON with prose", prose, 150_000, true},
		{"random values of 400 B", randomBytes, 500_000, false},
	}
	// The servers of kvorum mostly wait for their sweeps, so they do that together.
	sides, results := r.withDefaultPeers(), make([][]series, len(sets))
	var sweeps []func()
	var mu sync.Mutex
	for n, set := range sets {
		data, err := set.open(r.ctx)
		r.check(err)
		results[n] = make([]series, len(sides))
		r.parallel(len(sides), func(i int) {
			srv := r.start(sides[i].Program)
			empty := r.resident(srv)
			perKey := func(what string) metric { return cost(what, (r.resident(srv)-empty)/float64(r.size(set.keys)), "B") }
			r.storeDataset(srv, data, set.keys)
			r.pause(r.span(time.Second))
			results[n][i] = series{{perKey(""), perKey("without compression")}}
			if sides[i].IsRedis() {
				r.check(srv.Kill())
				return
			}
			mu.Lock()
			defer mu.Unlock()
			sweeps = append(sweeps, func() {
				r.compressIdle(srv, data, set.keys, set.shrinks)
				results[n][i][0][0] = perKey("")
			})
		})
	}
	r.parallel(len(sweeps), func(i int) { sweeps[i]() })
	for n, set := range sets {
		r.record(set.title, sides, results[n])
	}
}

func (r *run) storeDataset(srv *launch.Server, data dataset, keys int) {
	c, batch := r.dial(srv), make([][]string, 100)
	for first := 0; first < r.size(keys); first += len(batch) {
		for i := range batch {
			batch[i] = append([]string{data.command, keyName(first + i)}, data.words(first+i)...)
		}
		r.check(c.Pipeline(batch...))
	}
}

func (r *run) compressedKeys(srv *launch.Server) int {
	return int(r.info(srv, "default").Number("value_compression_keys"))
}

// compressIdle turns compression on, and reads the hot keys until nothing more is compressed and no more memory is returned.
func (r *run) compressIdle(srv *launch.Server, data dataset, keys int, shrinks bool) {
	const calm = 25 * time.Second // exceeds two pauses of the sweep
	read := getRequest
	if data.command == "HSET" {
		read = request("HGET key:# Title")
	}
	defer r.every(4*time.Second, func() { r.fill(srv, read, keys/hotShare) })()
	r.do(srv, "CONFIG", "SET", "value-compression", "yes")
	countThen, sizeThen := 0, 0.0
	for changed := time.Now(); time.Since(changed) < r.span(calm); r.pause(time.Second) {
		count, size := r.compressedKeys(srv), r.resident(srv)
		unfinished := shrinks && count < r.size(keys*3/4) // on a busy machine the sweep may stall
		if unfinished || count > countThen+countThen/100 || size < 0.99*sizeThen {
			countThen, sizeThen, changed = count, size, time.Now()
		}
	}
	r.require(countThen <= r.size(keys-keys/hotShare*4/5), "hot keys were compressed: the machine is too busy to keep reading them")
}

func compressionSpeed(r *run) {
	const keys, hotKeys = 300_000, 10_000
	data, err := movies(r.ctx)
	r.check(err)
	sides, plain := r.withAllPeers(), &side{Program: r.kvorum("no compression")}
	r.prepare(r.startAll(append(slices.Clone(sides), plain)), func(s *side) { r.storeDataset(s.srv, data, keys) })
	own := against(sides, plain)
	compressing := own[:len(own)-1]

	r.do(own[0].srv, "CONFIG", "SET", "value-compression", "yes")
	r.await(func() bool { return r.compressedKeys(own[0].srv) > 0 })
	r.compare("while values are being compressed", longRuns, []*side{own[0], plain}, func(s *side) metrics {
		l := r.probe(s.srv, getRequest)
		l.Keys = r.randomKeys(hotKeys)
		return metrics{percentile("GET p99", &r.send(l).Hist, 99)}
	})
	r.prepare(compressing, func(s *side) {
		// A low limit makes compression urgent for the server, which evicts nothing.
		r.do(s.srv, "CONFIG", "SET", "value-compression", "yes", "maxmemory", fmt.Sprint(80*r.size(keys)))
		r.await(func() bool { return r.compressedKeys(s.srv) >= r.size(keys-hotKeys)*99/100 })
		r.do(s.srv, "CONFIG", "SET", "maxmemory", "0")
		r.pause(r.span(5 * time.Second)) // for the defragmentation
		for range 5 {                    // a value that is read often is expanded again
			r.fill(s.srv, getRequest, hotKeys)
		}
	})
	r.compareRate("GET of hot keys", own, getRequest, 16, hotKeys)
	r.compareRate("SET of hot keys", own, []string{"SET", "key:" + drive.Random, data.words(0)[0]}, 16, hotKeys)

	for _, s := range compressing {
		limit := fmt.Sprint(r.info(s.srv, "memory").Number("used_memory") * 11 / 10) // no free memory to expand what is read
		r.do(s.srv, "CONFIG", "SET", "maxmemory", limit)
		s.Flags = []string{"--value-compression", "yes", "--maxmemory", limit}
	}
	for _, depth := range []int{1, 16} {
		r.compareRate("GET of idle keys at random", sides, getRequest, depth, keys)
	}
	r.compare("all keys", longRuns, sides[:len(r.withDefaultPeers())], func(s *side) metrics {
		saved := r.timeSave(s.srv)
		srv, seconds := r.timeStart(s.Program, r.size(keys), "--dir", s.srv.Dir)
		peak := r.peakMB(srv.Process)
		r.check(srv.Kill())
		return metrics{saved, cost("start from the RDB file", seconds, "s"), cost("peak memory of that start", peak, "MB"), r.timeResync(r.start(s.Program), s.srv, r.size(keys))}
	})
}
