//go:build linux

package main

import (
	"bufio"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"kvorum/bench/launch"
	"kvorum/programs/loadgen/drive"
	"kvorum/resp"
)

// How long it takes until a server has its data again: from an AOF, from an RDB file, and from a master.

const (
	restartKeys      = 3_000_000
	quickRestartKeys = 100_000
	restartDigits    = 100 // of the values of one key
	restartElements  = 5   // of a hash or sorted set
	rdbStarts        = 3   // one is too short: on a virtual machine, the first use of its memory can double it
)

// restartScenario measures keys that one command makes: SET, HSET or ZADD. rdb and sync are the targets of the two ratios.
func restartScenario(name, command string, rdb, sync float64) *scenario {
	return &scenario{
		name: "restart-" + name,
		doc: fmt.Sprintf("%d keys (quick: a thirtieth) with %d random hex digits each, in a collection as %d elements; an AOF with one %s for each",
			restartKeys, restartDigits, restartElements, command),
		secs: 60, defaultsOnly: true,
		rows: []row{
			{"rdb", "start from an RDB file", "s", []must{{kind: ratioAtMost, bound: rdb}}},
			{"sync", "full resync until the replica is online", "s", []must{{kind: ratioAtMost, bound: sync}}},
			{"aof", "start from an AOF", "s", []must{{kind: ratioAtMost, bound: 0.7}}},
		},
		run: func(r *run) error {
			dir, err := os.MkdirTemp("", "kvorum-bench-")
			if err != nil {
				return err
			}
			return errors.Join(r.restart(dir, command), r.stop(), os.RemoveAll(dir))
		},
	}
}

func (r *run) restart(dir, command string) error {
	keys := r.opt.pick(restartKeys, quickRestartKeys)
	if err := writeAOF(dir, command, keys); err != nil {
		return err
	}
	if err := r.timeStarts("aof", 1, keys, "--dir", dir, "--appendonly", "yes"); err != nil {
		return err
	}
	if _, err := r.command("SAVE"); err != nil {
		return err
	}
	if err := r.timeStarts("rdb", rdbStarts, keys, append([]string{"--dir", dir}, replFlags...)...); err != nil || !r.wants("sync") {
		return err
	}
	replica, err := launch.StartServer(r.ctx, r.side, replFlags)
	if err != nil {
		return err
	}
	began := time.Now()
	err = r.follow(replica)
	r.set("sync", time.Since(began).Seconds())
	return errors.Join(err, hasKeys(replica, keys), replica.Stop())
}

// timeStarts measures the median time from the start of a server's process until it answers PING.
func (r *run) timeStarts(figure string, starts, keys int, flags ...string) (err error) {
	var times []float64
	for range starts {
		if err := r.stop(); err != nil {
			return err
		}
		began := time.Now()
		r.srv, err = launch.StartServer(r.ctx, r.side, flags)
		if err != nil {
			return err
		}
		times = append(times, time.Since(began).Seconds())
		if err := hasKeys(r.srv, keys); err != nil {
			return err
		}
	}
	r.set(figure, drive.Median(times))
	return nil
}

func hasKeys(s *launch.Server, want int) error {
	have, err := s.Do("DBSIZE")
	if err == nil && have != strconv.Itoa(want) {
		err = fmt.Errorf("the server has loaded %s keys of %d", have, want)
	}
	return err
}

// writeAOF writes a multi-part AOF that has only commands, the same ones every time.
func writeAOF(dir, command string, keys int) error {
	const name = "appendonly.aof.1.incr.aof"
	dir = filepath.Join(dir, "appendonlydir")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "appendonly.aof.manifest"), []byte("file "+name+" seq 1 type i\n"), 0o644); err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	w, random := bufio.NewWriter(f), rand.NewChaCha8([32]byte{})
	digits := func(n int) string {
		b := make([]byte, n/2)
		_, _ = random.Read(b) // never fails
		return hex.EncodeToString(b)
	}
	for i := range keys {
		words := []string{command, fmt.Sprintf("key:%012d", i)}
		if command == "SET" {
			words = append(words, digits(restartDigits))
		}
		for j := 0; j < restartElements && command != "SET"; j++ {
			words = append(words, strconv.Itoa(j), digits(restartDigits/restartElements)) // a field or a score
		}
		_, _ = w.Write(resp.AppendCommandStrings(w.AvailableBuffer(), words...)) // Flush reports the error
	}
	return errors.Join(w.Flush(), f.Sync(), f.Close())
}
