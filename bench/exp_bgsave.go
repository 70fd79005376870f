//go:build linux

package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"kvorum/bench/load"
	"kvorum/bench/proc"
	"kvorum/programs/loadgen/drive"
)

// Saving: how much a background save slows down writes, and how long it takes; how long SAVE and
// loading take.

const (
	bgsaveKeys      = 5_000_000
	quickBgsaveKeys = 300_000
	bgsaveValueSize = 1024
	bgsaveRate      = 50_000 // writes a second of the open loop

	bigFields       = 5_000_000
	bigMembers      = 1_000_000
	quickBigFields  = 300_000
	quickBigMembers = 60_000

	saveKeys      = 10_000_000
	quickSaveKeys = 500_000

	askPoll      = 10 * time.Millisecond  // pause between two checks whether something has ended
	bgsavePoll   = 100 * time.Millisecond // pause between two checks while a load is measured: each check slows the load down
	bgsaveWindow = 10 * time.Millisecond
	bgsaveLimit  = 10 * time.Minute
)

// bgsaveFlags are the directives of both servers. Without compression both write the same amount.
var bgsaveFlags = []string{"--rdbcompression", "no"}

// bgsaveScenario saves in the background under one of the loads p1, p16, 50k and big.
func bgsaveScenario(kind string) *scenario {
	what := map[string]string{
		"p1":  fmt.Sprintf("%d keys of %d B being overwritten as fast as it goes, %d clients", bgsaveKeys, bgsaveValueSize, stdClients),
		"p16": fmt.Sprintf("%d keys of %d B being overwritten as fast as it goes, %d clients, pipeline 16", bgsaveKeys, bgsaveValueSize, stdClients),
		"50k": fmt.Sprintf("%d keys of %d B, %d overwrites/s", bgsaveKeys, bgsaveValueSize, bgsaveRate),
		"big": fmt.Sprintf("one hash of %d fields and one sorted set of %d members, both being updated, %d clients, pipeline 16", bigFields, bigMembers, stdClients),
	}[kind]
	s := &scenario{
		name: "bgsave-" + kind,
		doc: "BGSAVE with " + what + " (quick: a sixteenth). Extra memory is the growth of resident memory and, of a server that forks, " +
			"rdb_last_cow_size; latencies are those during the save; without compression, check sums on",
		secs: 90, defaultsOnly: true, // I/O threads would compete with the child that saves
	}
	memory, p999, maximum := 5.0, 1.0, 0.4
	if kind == "50k" {
		memory, p999 = 1, 0.1
	}
	s.rows = []row{
		{"extra-memory", "extra memory at its peak", "%", []must{{kind: oursAtMost, bound: memory}}},
		{"duration", "time of the save", "s", []must{{kind: ratioAtMost, bound: 0.7}}},
		{"p999", "p99.9 during the save", "µs", []must{{kind: ratioAtMost, bound: p999}}},
		{"max", "longest request during the save", "µs", nil},
	}
	if kind != "50k" {
		s.rows = append(s.rows, row{"kept", "throughput during the save / before", "×", []must{{kind: oursAtLeast, bound: 0.65}}},
			row{"rate", "requests/s during the save", "req/s", nil})
		s.rows[3].musts = []must{{kind: ratioAtMost, bound: maximum}}
	}
	s.run = func(r *run) error { return r.bgsave(kind) }
	return s
}

// fillForBgsave loads the data, and returns the write requests that run during the save.
func (r *run) fillForBgsave(kind string) ([][]string, []drive.Keys, error) {
	if kind == "big" {
		fields, members := r.opt.pick(bigFields, quickBigFields), r.opt.pick(bigMembers, quickBigMembers)
		hset, zadd := []string{"HSET", "hash", drive.Random, strings.Repeat("x", stdValueSize)}, []string{"ZADD", "board", drive.Random, scoredMember}
		if _, err := r.load(hset, drive.Keys{}, fields); err != nil {
			return nil, nil, err
		}
		if _, err := r.load(zadd, drive.Keys{}, members); err != nil {
			return nil, nil, err
		}
		// The new values differ from the old ones, so that every write is a change for both
		// servers. Scores stay different from each other: if more and more were equal, updates
		// would become slower during the test.
		return [][]string{
				{"HSET", "hash", drive.Random, strings.Repeat("y", stdValueSize)},
				{"ZINCRBY", "board", "0.618033988749895", orderedMember},
			}, []drive.Keys{{Count: uint64(fields)}, {Count: uint64(members)}},
			nil
	}
	n := r.opt.pick(bgsaveKeys, quickBgsaveKeys)
	if _, err := r.load([]string{"SET", "key:" + drive.Random, strings.Repeat("x", bgsaveValueSize)}, drive.Keys{}, n); err != nil {
		return nil, nil, err
	}
	return [][]string{{"SET", "key:" + drive.Random, strings.Repeat("y", bgsaveValueSize)}}, []drive.Keys{{Count: uint64(n)}}, nil
}

func (r *run) bgsave(kind string) error {
	if err := r.start(bgsaveFlags...); err != nil {
		return err
	}
	requests, keys, err := r.fillForBgsave(kind)
	if err != nil {
		return err
	}
	if err := r.pause(time.Second); err != nil {
		return err
	}
	before, err := proc.Resident(r.srv.Pid())
	if err != nil {
		return err
	}
	idle, err := r.writers(kind, requests, keys, r.opt.secs(5, 1), nil)
	if err != nil {
		return err
	}
	stop := make(chan struct{})
	type outcome struct {
		res *load.Result
		err error
	}
	done := make(chan outcome, 1)
	go func() {
		res, err := r.writers(kind, requests, keys, bgsaveLimit, stop)
		done <- outcome{res, err}
	}()
	sampler := proc.StartSampler(r.srv.Pid(), 50*time.Millisecond)
	span, saveErr := r.awaitBgsave()
	samples := sampler.Finish()
	close(stop)
	writes := <-done
	if err := firstError(saveErr, writes.err); err != nil {
		return err
	}
	peak := before
	for _, s := range samples {
		peak = max(peak, s.Bytes)
	}
	extra, err := r.copied()
	if err != nil {
		return err
	}
	extra += peak - before
	from, to := span.from.Sub(writes.res.Began), span.to.Sub(writes.res.Began)
	during := writes.res.Windows.Between(from, to)
	r.set("extra-memory", 100*float64(extra)/float64(before))
	r.set("duration", (to - from).Seconds())
	r.set("p999", load.Usec(during, 99.9))
	r.set("max", load.Usec(during, 100))
	rate := float64(during.Count()) / (to - from).Seconds()
	r.set("rate", rate)
	r.set("kept", rate/idle.Rate())
	return nil
}

// writers runs the load: all requests at the same time, each on its part of the connections.
func (r *run) writers(kind string, requests [][]string, keys []drive.Keys, d time.Duration, stop <-chan struct{}) (*load.Result, error) {
	if kind == "50k" {
		return r.open(&load.Load{Conns: probeConns, Rate: bgsaveRate, Request: requests[0], Keys: keys[0], Duration: d, Window: bgsaveWindow, Stop: stop})
	}
	depth := 16
	if kind == "p1" {
		depth = 1
	}
	results := make([]*load.Result, len(requests))
	errs := make([]error, len(requests))
	finished := make(chan int)
	for i, request := range requests {
		l := &load.Load{Addr: r.srv.Addr, Conns: stdClients / len(requests), Depth: depth, Request: request, Keys: keys[i], Duration: d, Window: bgsaveWindow, Stop: stop}
		r.log.add(l.Describe())
		go func() {
			results[i], errs[i] = l.Run(r.ctx)
			finished <- i
		}()
	}
	for range requests {
		<-finished
	}
	if err := firstError(errs...); err != nil {
		return nil, err
	}
	sum := results[0]
	for _, other := range results[1:] {
		sum.Requests += other.Requests
		sum.Hist.Merge(&other.Hist)
		sum.Windows.Merge(&other.Windows)
	}
	return sum, nil
}

// timeSpan is when something began and ended.
type timeSpan struct{ from, to time.Time }

// awaitBgsave waits a moment, starts a background save and waits for its end.
func (r *run) awaitBgsave() (span timeSpan, err error) {
	if err := r.pause(500 * time.Millisecond); err != nil {
		return span, err
	}
	c, err := r.control()
	if err != nil {
		return span, err
	}
	defer c.Close()
	r.log.add("BGSAVE")
	span.from = time.Now()
	if _, err := c.Do("BGSAVE"); err != nil {
		return span, err
	}
	ctx, cancel := context.WithTimeout(r.ctx, bgsaveLimit)
	defer cancel()
	for {
		fields, err := c.Info("persistence")
		if err != nil {
			return span, err
		}
		if fields["rdb_bgsave_in_progress"] == "0" {
			span.to = time.Now()
			if status := fields["rdb_last_bgsave_status"]; status != "ok" {
				return span, fmt.Errorf("BGSAVE ended with %s", status)
			}
			return span, nil
		}
		select {
		case <-ctx.Done():
			return span, ctx.Err()
		case <-time.After(bgsavePoll):
		}
	}
}

// copied returns the memory that a save needed in addition to the server's resident memory: for a
// server that forks, the memory of the child.
func (r *run) copied() (int64, error) {
	if !r.side.IsRedis() {
		return 0, nil
	}
	c, err := r.control()
	if err != nil {
		return 0, err
	}
	defer c.Close()
	fields, err := c.Info("persistence")
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(fields["rdb_last_cow_size"], 10, 64)
}

func saveScenario() *scenario {
	s := &scenario{
		name: "save-load",
		doc: fmt.Sprintf("%d keys of 16 B with values of %d B (quick: a twentieth): SAVE, then FLUSHALL and DEBUG RELOAD NOSAVE NOFLUSH, "+
			"with compression and check sums as by default", saveKeys, stdValueSize),
		secs: 60, defaultsOnly: true,
		rows: []row{
			{"save", "SAVE", "s", []must{{kind: ratioAtMost, bound: 0.8}}},
			{"load", "loading that file", "s", []must{{kind: ratioAtMost, bound: 0.8}}},
		},
	}
	s.run = func(r *run) error {
		if err := r.start("--enable-debug-command", "yes"); err != nil {
			return err
		}
		if err := r.loadKeys(r.opt.pick(saveKeys, quickSaveKeys)); err != nil {
			return err
		}
		c, err := r.control()
		if err != nil {
			return err
		}
		defer c.Close()
		timed := func(figure string, args ...string) error {
			r.log.add(strings.Join(args, " "))
			start := time.Now()
			_, err := c.Do(args...)
			r.set(figure, time.Since(start).Seconds())
			return err
		}
		if err := timed("save", "SAVE"); err != nil {
			return err
		}
		if _, err := c.Do("FLUSHALL", "SYNC"); err != nil {
			return err
		}
		return timed("load", "DEBUG", "RELOAD", "NOSAVE", "NOFLUSH")
	}
	return s
}
