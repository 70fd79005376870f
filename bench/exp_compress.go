//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/proc"
	"kvorum/bench/turns"
	"kvorum/programs/loadgen/drive"
)

// Value compression: memory for each set of datasets.go, and what it costs in speed. The peers run with their defaults.

const (
	compressBytes      = 1 << 30 // of keys and values
	quickCompressBytes = 100 << 20
	compressKeysMax    = 10_000_000
	hotShare           = 10 // one key in so many is read all the time
	hotEverySecs       = 4  // each of them at least so often

	// settleSecs is for how long nothing must have been compressed, and no memory returned, before the server counts as settled. It
	// exceeds two pauses of the sweep.
	settleSecs     = 25
	settleSecsMost = 900

	shrinksBelow = 0.6 // a scenario with a lower bound expects values to be compressed
)

func compressScenarios() []*scenario {
	return []*scenario{
		compressScenario("movies", "JSON records of 400 B", movies, 0.45),
		compressScenario("quakes", "JSON records of 700 B", earthquakes, 0.45),
		compressScenario("html", "HTML fragments", htmlFragments, 0.45),
		compressScenario("log", "log lines", logLines, 0.45),
		compressScenario("sessions", "synthetic sessions without repeats", sessions, 0.5),
		compressScenario("hashes", "hashes of real records", movieHashes, 0.5),
		compressScenario("prose", "JSON with prose", prose, 0.5),
		compressScenario("counters", "counters", counters, 0.88),
		compressScenario("random", "random values of 400 B", randomBytes, 1),
		compressSpeedScenario(),
		compressIdleScenario(),
	}
}

func compressScenario(name, what string, open func(context.Context) (dataset, error), bound float64) *scenario {
	return &scenario{
		name: "compress-" + name,
		doc:  "1 GB of " + what + " (quick: 100 MB), with value-compression yes; a tenth of the keys is read all the time",
		secs: 240, defaultsOnly: true,
		rows: []row{
			{"plain", "resident memory per key after the load", "B", nil},
			{"bytes-per-key", "the same, when idle values are compressed", "B", []must{{kind: ratioAtMost, bound: bound}}},
			{"peak", "the same, at its peak meanwhile", "B", nil},
		},
		run: func(r *run) error {
			data, err := open(r.ctx)
			if err != nil {
				return err
			}
			if err := r.start(); err != nil {
				return err
			}
			empty, err := proc.Resident(r.srv.Pid())
			if err != nil {
				return err
			}
			keys, err := r.loadDataset(data)
			if err != nil {
				return err
			}
			resident, err := r.compress(data, keys, bound < shrinksBelow)
			if err != nil {
				return err
			}
			r.set("plain", float64(resident[0]-empty)/float64(keys))
			r.set("bytes-per-key", float64(resident[len(resident)-1]-empty)/float64(keys))
			r.set("peak", float64(slices.Max(resident)-empty)/float64(keys))
			return nil
		},
	}
}

// loadDataset stores values until they have the size of the scenarios, and returns their number.
func (r *run) loadDataset(data dataset) (keys int, err error) {
	c, err := r.control()
	if err != nil {
		return 0, err
	}
	defer c.Close()
	for size := 0; size < r.opt.pick(compressBytes, quickCompressBytes) && keys < r.opt.pick(compressKeysMax, compressKeysMax/10); {
		batch := make([][]string, 100)
		for i := range batch {
			batch[i] = append([]string{data.command, fmt.Sprintf("key:%012d", keys)}, data.words(keys)...)
			for _, word := range batch[i][1:] {
				size += len(word)
			}
			keys++
		}
		if err := c.Pipeline(batch...); err != nil {
			return 0, err
		}
	}
	return keys, nil
}

// hotLoad reads the first tenth of the keys for one second, beginning where the load of the second before has ended.
func hotLoad(data dataset, keys, second int) *load.Load {
	part := keys / hotShare / hotEverySecs
	read := map[string]string{"SET": "GET", "HSET": "HGETALL"}[data.command]
	return &load.Load{
		Conns: 4, Rate: part + part/8, Duration: time.Second, Request: []string{read, "key:" + drive.Random},
		Keys: drive.Keys{First: uint64(second % hotEverySecs * part), Count: uint64(part), InOrder: true},
	}
}

// compress turns compression on, and reads the hot keys until the server has settled. It returns the resident memory of each second.
// If the data shrink, the server has not settled before its first compressed value, however slow the machine is.
func (r *run) compress(data dataset, keys int, shrinks bool) (resident []int64, err error) {
	calm := hotEverySecs
	if !r.side.IsRedis() {
		calm = settleSecs
		if _, err := r.command("CONFIG", "SET", "value-compression", "yes"); err != nil {
			return nil, err
		}
	}
	c, err := r.control()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	var savedThen, residentThen int64
	for second, changedAt := 0, 0; second < changedAt+calm; second++ {
		now, err := proc.Resident(r.srv.Pid())
		info, infoErr := c.Info("default")
		_, loadErr := r.open(hotLoad(data, keys, second))
		if err := errors.Join(err, infoErr, loadErr); err != nil {
			return nil, err
		}
		if second == settleSecsMost {
			return nil, errors.New("the server does not settle")
		}
		resident = append(resident, now)
		saved := info.Number("value_compression_saved_bytes")
		notBegun := second == 0 || saved == 0 && shrinks && !r.side.IsRedis()
		if notBegun || saved > savedThen+savedThen/100 || now < residentThen-residentThen/100 {
			savedThen, residentThen, changedAt = saved, now, second
		}
	}
	return resident, nil
}

func compressIdleScenario() *scenario {
	return &scenario{
		name: "compress-idle",
		doc:  "the data of compress-movies and no client: CPU over 30 s (quick: 10 s), in % of a core",
		secs: 240, defaultsOnly: true,
		rows: []row{
			{"cpu-off", "idle server, before compression is turned on: CPU", "%", nil},
			{"cpu", "idle server that has compressed all values: CPU", "%", []must{{kind: oursAtMost, bound: 0.5}}},
		},
		run: func(r *run) error {
			data, err := movies(r.ctx)
			if err != nil {
				return err
			}
			if err := r.start(); err != nil {
				return err
			}
			keys, err := r.loadDataset(data)
			if err != nil {
				return err
			}
			span := r.opt.secs(30, 10)
			if err := errors.Join(r.pause(settleSecs*time.Second), r.idleCPU("cpu-off", span)); err != nil || r.side.IsRedis() {
				return err
			}
			if _, err := r.compress(data, keys, true); err != nil {
				return err
			}
			// The hot keys become idle, too.
			return errors.Join(r.pause(3*settleSecs*time.Second), r.idleCPU("cpu", span))
		},
	}
}

func compressedTurns(ctx context.Context, t *turns.Bench) error {
	data, err := movies(ctx)
	if err != nil {
		return err
	}
	return t.Compressed(ctx, func(n int) string { return data.words(n)[0] })
}

func compressSpeedScenario() *scenario {
	return &scenario{
		name: "compress-speed",
		doc:  "the data of compress-movies. Hot keys are the first 10 000. While idle keys are read, maxmemory leaves no room to expand them",
		secs: 400, defaultsOnly: true,
		rows: []row{
			{"hot-get-off", "GET of hot keys, P=16, before compression is turned on", "req/s", nil},
			{"hot-set-off", "SET of hot keys, P=16, before", "req/s", nil},
			{"hot-get", "GET of hot keys, P=16", "req/s", []must{{kind: notBelow, bound: 0.97, other: "hot-get-off"}}},
			{"hot-set", "SET of hot keys, P=16", "req/s", []must{{kind: notBelow, bound: 0.97, other: "hot-set-off"}}},
			{"p99-ratio", "GET p99 while values are being compressed / before", "×", []must{{kind: oursAtMost, bound: 1.5}}},
			{"idle-get-p16", "GET of idle keys at random, P=16", "req/s", []must{{kind: ratioAtLeast, bound: 0.6}}},
			{"idle-get-p1", "GET of idle keys at random", "req/s", []must{{kind: ratioAtLeast, bound: 0.9}}},
			{"save", "SAVE", "s", nil},
			{"start", "start from the RDB file, with that maxmemory", "s", nil},
			{"start-peak", "peak resident memory of the start", "MB", nil},
			{"sync", "full resync of a replica with that maxmemory", "s", nil},
			{"sync-peak", "peak resident memory of the replica", "MB", nil},
		},
		run: func(r *run) error {
			dir, err := os.MkdirTemp("", "kvorum-bench-")
			if err != nil {
				return err
			}
			return errors.Join(r.compressSpeed(dir), r.stop(), os.RemoveAll(dir))
		},
	}
}

func (r *run) compressSpeed(dir string) error {
	data, err := movies(r.ctx)
	if err != nil {
		return err
	}
	if err := r.start("--dir", dir); err != nil {
		return err
	}
	keys, err := r.loadDataset(data)
	if err != nil {
		return err
	}
	if err := errors.Join(r.hotRates(data, "-off"), r.latencyWhileCompressing(keys)); err != nil {
		return err
	}
	if _, err := r.compress(data, keys, true); err != nil {
		return err
	}
	if err := r.hotRates(data, ""); err != nil {
		return err
	}
	var flags []string
	if !r.side.IsRedis() {
		used, err := r.usedMemory()
		if err != nil {
			return err
		}
		limit := fmt.Sprint(used + used/10)
		flags = []string{"--value-compression", "yes", "--maxmemory", limit}
		if _, err := r.command("CONFIG", "SET", "maxmemory", limit); err != nil {
			return err
		}
	}
	idle := drive.Keys{First: uint64(keys / hotShare), Count: uint64(keys - keys/hotShare)}
	get := []string{"GET", "key:" + drive.Random}
	if err := errors.Join(r.closedRate("idle-get-p16", get, idle, 16), r.closedRate("idle-get-p1", get, idle, 1)); err != nil {
		return err
	}
	return r.compressedRestart(dir, keys, slices.Concat(flags, replFlags))
}

func (r *run) usedMemory() (used int64, err error) {
	c, err := r.control()
	if err != nil {
		return 0, err
	}
	defer c.Close()
	info, err := c.Info("memory")
	return info.Number("used_memory"), err
}

// closedRate records the throughput of 50 connections.
func (r *run) closedRate(figure string, request []string, keys drive.Keys, depth int) error {
	res, err := r.open(&load.Load{Conns: 50, Depth: depth, Request: request, Keys: keys, WarmUp: time.Second, Duration: r.opt.secs(5, 2)})
	if err == nil {
		r.set(figure, res.Rate())
	}
	return err
}

func (r *run) hotRates(data dataset, suffix string) error {
	hot, key := drive.Keys{Count: 10_000}, "key:"+drive.Random
	return errors.Join(r.closedRate("hot-get"+suffix, []string{"GET", key}, hot, 16),
		r.closedRate("hot-set"+suffix, []string{"SET", key, data.words(0)[0]}, hot, 16))
}

// latencyWhileCompressing turns compression on, and compares the latency before with that from the first compressed value on.
func (r *run) latencyWhileCompressing(keys int) error {
	if r.side.IsRedis() {
		return nil
	}
	probe := func(d time.Duration) (*load.Result, error) {
		return r.open(&load.Load{Conns: probeConns, Rate: probeRate, Duration: d,
			Request: []string{"GET", "key:" + drive.Random}, Keys: drive.Keys{Count: uint64(keys / hotShare)}})
	}
	before, err := probe(r.opt.secs(20, 5))
	if err != nil {
		return err
	}
	c, err := r.control()
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.Do("CONFIG", "SET", "value-compression", "yes"); err != nil {
		return err
	}
	for range settleSecsMost {
		info, err := c.Info("kvorum")
		if err != nil {
			return err
		}
		if info.Number("value_compression_keys") > 0 {
			break
		}
		if _, err := probe(time.Second); err != nil {
			return err
		}
	}
	during, err := probe(r.opt.secs(20, 5))
	if err == nil {
		r.set("p99-ratio", load.Usec(&during.Hist, 99)/load.Usec(&before.Hist, 99))
	}
	return err
}

// compressedRestart measures a save, a start and a full resync.
func (r *run) compressedRestart(dir string, keys int, flags []string) error {
	began := time.Now()
	if _, err := r.command("SAVE"); err != nil {
		return err
	}
	r.set("save", time.Since(began).Seconds())
	if err := r.timeStarts("start", 1, keys, append([]string{"--dir", dir}, flags...)...); err != nil {
		return err
	}
	if err := r.setPeak("start-peak", r.srv); err != nil {
		return err
	}
	replica, err := launch.StartServer(r.ctx, r.side, flags)
	if err != nil {
		return err
	}
	began = time.Now()
	err = r.follow(replica)
	r.set("sync", time.Since(began).Seconds())
	return errors.Join(err, hasKeys(replica, keys), r.setPeak("sync-peak", replica), replica.Stop())
}

// setPeak records the largest resident size that a server has had, in MB.
func (r *run) setPeak(figure string, s *launch.Server) error {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Pid()))
	if err != nil {
		return err
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kilobytes float64
	_, err = fmt.Sscan(rest, &kilobytes)
	r.set(figure, kilobytes/1024)
	return err
}
