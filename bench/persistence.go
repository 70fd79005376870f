//go:build linux

package main

import (
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/resp"
)

// Saving and loading.

func restart(r *run) {
	for _, kind := range []struct {
		title, command string
		keys           int
	}{{"500 000 strings", "SET", 500_000}, {"250 000 hashes", "HSET", 250_000}, {"250 000 sorted sets", "ZADD", 250_000}} {
		keys := r.size(kind.keys)
		commands := restartCommands(kind.command, keys)
		r.compare(kind.title, longRuns, r.withDefaultPeers(), func(s *side) metrics {
			dir := r.writeAOF(commands)
			srv, fromAOF := r.timeStart(s.Program, keys, "--dir", dir, "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0")
			saved := r.timeSave(srv)
			r.check(srv.Kill())
			srv, fromRDB := r.timeStart(s.Program, keys, "--dir", dir)
			all := metrics{saved, cost("start from an RDB file", fromRDB, "s"), cost("start from an AOF", fromAOF, "s"), r.timeResync(r.start(s.Program), srv, keys)}
			if kind.command == "HSET" {
				all = append(all, r.timeStartWithClient(s.Program, dir))
			}
			return all
		})
	}
}

// timeStart starts a server, and returns the seconds until it has loaded its keys.
func (r *run) timeStart(p launch.Program, keys int, flags ...string) (srv *launch.Server, seconds float64) {
	seconds = timed(func() { srv = r.start(p, flags...) })
	r.requireKeys(keys, srv)
	return srv, seconds
}

func (r *run) timeStartWithClient(p launch.Program, dir string) metric {
	var stop func()
	seconds := timed(func() {
		r.own(launch.StartProcess(r.ctx, p, func(port, _ string) ([]string, error) {
			loading := &launch.Server{Addr: "127.0.0.1:" + port}
			stop = r.every(time.Second/200, func() { _, _ = loading.Do("PING") }) // fails until the data are loaded
			return p.CommandLine(port, dir, nil), nil
		}))
	})
	stop()
	return cost("start from an RDB file while a client reconnects 200 times a second", seconds, "s")
}

func (r *run) timeSave(srv *launch.Server) metric {
	return cost("SAVE", timed(func() { r.do(srv, "SAVE") }), "s")
}

func (r *run) timeResync(replica, master *launch.Server, keys int) metric {
	seconds := timed(func() { r.follow(replica, master) })
	r.requireKeys(keys, replica)
	return cost("full resync", seconds, "s")
}

// restartCommands returns a SET, HSET or ZADD for each key, with 100 random hex digits.
func restartCommands(command string, keys int) (stream []byte) {
	const elements, digitsEach = 5, 20
	random, raw := rand.NewChaCha8([32]byte{}), make([]byte, elements*digitsEach/2)
	for n := range keys {
		_, _ = random.Read(raw) // never fails
		digits, words := hex.EncodeToString(raw), []string{command, keyName(n)}
		if command == "SET" {
			words = append(words, digits)
		} else {
			for i := range elements {
				words = append(words, strconv.Itoa(i), digits[i*digitsEach:][:digitsEach])
			}
		}
		stream = resp.AppendCommandStrings(stream, words...)
	}
	return stream
}

// writeAOF returns a new data directory with an AOF that has only commands.
func (r *run) writeAOF(commands []byte) string {
	const name = "appendonly.aof.1.incr.aof"
	dir := filepath.Join(r.tempDir(""), "appendonlydir")
	r.check(os.Mkdir(dir, 0o700))
	r.check(os.WriteFile(filepath.Join(dir, "appendonly.aof.manifest"), []byte("file "+name+" seq 1 type i\n"), 0o600))
	f, err := os.Create(filepath.Join(dir, name))
	r.check(err)
	_, err = f.Write(commands)
	r.check(errors.Join(err, f.Sync(), f.Close()))
	return filepath.Dir(dir)
}

const savedStrings = "500 000 keys of 1 KB under overwrites"

func backgroundSaves(r *run) {
	const keys, fields, members = 500_000, 1_000_000, 200_000
	// Each round has a new server: a second save would reuse the extra memory of the first.
	r.compare(savedStrings, longRuns, r.withDefaultPeers(), func(s *side) metrics {
		s.srv = r.start(s.Program, "--rdbcompression", "no")
		r.fill(s.srv, setOf(1024), keys)
		return r.backgroundSave(s, r.burst(s.srv, request("SET key:# "+strings.Repeat("y", 1024)), 1, keys))
	})
	r.compare("a hash of 1 M fields and a sorted set of 200 000 under updates, P=16", longRuns, r.withDefaultPeers(), func(s *side) metrics {
		s.srv = r.start(s.Program, "--rdbcompression", "no")
		r.fill(s.srv, request("HSET hash # DATA"), fields)
		r.fill(s.srv, request("ZADD board # element:="), members)
		// Every write is a change, and scores stay distinct: equal ones would make the updates slower and slower.
		hset := r.burst(s.srv, request("HSET hash # "+strings.ToUpper(usualValue)), 16, fields)
		zincrby := r.burst(s.srv, request("ZINCRBY board 0.618033988749895 element:#"), 16, members)
		hset.Conns, zincrby.Conns = clients/2, clients/2
		return r.backgroundSave(s, hset, zincrby)
	})
}

func (r *run) backgroundSave(s *side, writers ...*load.Load) metrics {
	var seconds, extra float64
	save := func() {
		r.do(s.srv, "BGSAVE")
		for r.info(s.srv, "persistence")["rdb_bgsave_in_progress"] != "0" {
			r.pause(25 * time.Millisecond)
		}
	}
	before := r.resident(s.srv)
	seen := r.during(func() { extra = r.peakGrowth(s.srv, func() { seconds = timed(save) }) }, writers...)
	info := r.info(s.srv, "persistence")
	r.require(info["rdb_last_bgsave_status"] == "ok", "the BGSAVE of %s has failed", s.Name)
	if s.IsRedis() {
		extra += float64(info.Number("rdb_last_cow_size"))
	}
	return metrics{
		cost("duration", seconds, "s"), gain("throughput of clients", float64(seen.Count())/seconds, "requests/s"),
		percentile("p99.9", seen, 99.9), percentile("slowest request", seen, 100), cost("extra memory", 100*extra/before, "%"),
	}
}
