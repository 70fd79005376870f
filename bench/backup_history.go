//go:build linux

package main

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"

	"kvorum/base/slot"
	"kvorum/internal/s3mock"
	"kvorum/resp"
)

const (
	uploadMs      = 10_000
	uploadsPerDay = 24 * 3_600_000 / uploadMs
	listLatency   = 100 * time.Millisecond
	otherLatency  = 20 * time.Millisecond
)

// counters has a key of each shard.
var counters = []string{"b", "c", "a"}

func slotsOf(shard int) (first, last int) {
	return shard * slot.Count / len(counters), (shard+1)*slot.Count/len(counters) - 1
}

// backupHistory measures commands on a long history in a slow S3, whose newest bases are a day old. An earlier build takes no
// part, because the fixed delays of the service take most of the time.
func backupHistory(r *run) {
	sides := r.startAll(r.kvorumAnd()[:1])
	r.do(sides[0].srv, "SAVE")
	empty, err := os.ReadFile(filepath.Join(sides[0].srv.Dir, "dump.rdb"))
	r.check(err)
	var points atomic.Int64
	bucket := &s3mock.Bucket{Intercept: func(verb string, _ http.ResponseWriter, req *http.Request) bool {
		if verb == "LIST" {
			time.Sleep(r.span(listLatency))
		} else {
			time.Sleep(r.span(otherLatency))
		}
		if verb == http.MethodPut && strings.Contains(req.URL.Path, "/points/") {
			points.Add(1)
		}
		return false
	}}
	bucket.Start(history(r.size(14), empty))
	defer bucket.Close()
	command := func(verb string, args ...string) *exec.Cmd {
		cmd := r.command(r.ours, append([]string{"backup", verb, s3mock.Location}, args...)...)
		cmd.Env = append(bucket.Env(), "TMPDIR="+r.tempDir(""))
		return cmd
	}
	r.compare("14 days of 3 shards", once, sides, func(s *side) metrics {
		restore := timed(func() { r.output(command("restore", "--to", s.srv.Addr, "--match", counters[0]+"*")) })
		r.require(r.number(s.srv, "GET", counters[0]) == uploadsPerDay, "the restored key has a wrong value")
		r.startCluster(s, len(counters))
		resume := timed(func() {
			p := r.daemon(command("run", "--from", s.srv.Addr))
			r.await(func() bool { return points.Load() > 0 || !p.Alive() })
			r.require(p.Alive(), "backup run has exited")
		})
		return metrics{cost("restore of one key", restore, "s"), cost("`backup run` until its first recovery point", resume, "s")}
	})
}

// history returns the objects that version 0.1.0 leaves of a cluster in which each shard gets one INCR per upload.
func history(days int, base []byte) map[string][]byte {
	objects := map[string][]byte{}
	encoder, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest)) // the option is valid
	put := func(content []byte, format string, args ...any) {
		name, data := fmt.Sprintf(format, args...), encoder.EncodeAll(content, []byte("KVB1"))
		sum := sha256.Sum256(append([]byte(name+"\n"), data...))
		objects[name] = append(data, sum[:]...)
	}
	uploads := days * uploadsPerDay
	put(fmt.Appendf(nil, `{"format":1,"keep_ms":%d,"generation":"g"}`, int64(uploads)*uploadMs), "repository")
	for n, ms := 0, time.Now().UnixMilli()-int64(uploads)*uploadMs; n < uploads; n, ms = n+1, ms+uploadMs {
		var shards []string
		for i, key := range counters {
			id, incr := strings.Repeat(key, 40), resp.AppendCommandStrings(nil, "INCR", key)
			from, to := n*len(incr), (n+1)*len(incr)
			if n%uploadsPerDay == 0 {
				put(base, "base/%s-%019d-%013d-w/00000000-last", id, from, ms)
			}
			put(incr, "log/%s/%019d-%019d-%013d", id, from, to, ms+uploadMs)
			first, last := slotsOf(i)
			shards = append(shards, fmt.Sprintf(`{"master":%q,"node":%q,"id":%[2]q,"offset":%d,"slots":[[%d,%d]]}`, key, id, to, first, last))
		}
		points := fmt.Appendf(nil, `{"points":[{"time":%d,"shards":[%s]},{"time":%d,"shards":[%[2]s]}]}`, ms, strings.Join(shards, ","), ms+uploadMs/2)
		put(points, "points/%013d-%013d-g-w", ms, ms+uploadMs/2)
	}
	return objects
}
