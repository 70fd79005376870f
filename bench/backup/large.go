//go:build linux

package main

import (
	"bufio"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/klauspost/compress/zstd"

	"kvorum/base/slot"
	"kvorum/bench/launch"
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

// large measures the commands on a repository of some days in a slow S3. Its newest bases are a day old.
func (b *bench) large(days int) (err error) {
	b.source, err = launch.StartServer(b.ctx, b.program, []string{"--dir", b.dir})
	if err != nil {
		return err
	}
	defer b.source.Stop()
	_, errSave := b.source.Do("SAVE")
	empty, err := os.ReadFile(filepath.Join(b.dir, "dump.rdb"))
	if err := errors.Join(errSave, err); err != nil {
		return err
	}
	var lists, others atomic.Int64
	point := make(chan struct{})
	stored := sync.OnceFunc(func() { close(point) })
	bucket := &s3mock.Bucket{Intercept: func(verb string, _ http.ResponseWriter, r *http.Request) bool {
		count, latency := &others, otherLatency
		if verb == "LIST" {
			count, latency = &lists, listLatency
		}
		count.Add(1)
		time.Sleep(latency)
		if verb == http.MethodPut && strings.Contains(r.URL.Path, "/points/") {
			stored()
		}
		return false
	}}
	objects := history(days, empty)
	fmt.Printf("%d objects\n", len(objects))
	bucket.Start(objects)
	defer bucket.Close()

	measure := func(until <-chan struct{}, verb string, args ...string) error {
		cmd := exec.CommandContext(b.ctx, b.program.Binary, append([]string{"backup", verb, s3mock.Location}, args...)...)
		cmd.Env, cmd.Stderr = append(bucket.Env(), "TMPDIR="+b.dir), os.Stderr
		took, err := timed(cmd, until)
		if err == nil {
			fmt.Printf("%s: %.1f s, %.1f s of CPU, %d LIST and %d other requests\n", verb, took.Seconds(),
				(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), lists.Swap(0), others.Swap(0))
		}
		return err
	}
	if err := errors.Join(measure(nil, "list"), measure(nil, "restore", "--to", b.source.Addr, "--match", counters[0]+"*")); err != nil {
		return err
	}
	if value, err := b.source.Do("GET", counters[0]); err != nil || value != strconv.Itoa(uploadsPerDay) {
		return fmt.Errorf("the restored key is %q: %v", value, err)
	}
	ring, err := launch.StartRing(b.ctx, b.program, len(counters), "--repl-diskless-sync-delay", "0")
	if err != nil {
		return err
	}
	defer ring.Stop()
	return measure(point, "run", "--from", ring.Nodes[0].Addr)
}

// timed prints the lines of a command with their times. It returns the time to its end, or until a channel is closed, which stops it.
func timed(cmd *exec.Cmd, until <-chan struct{}) (time.Duration, error) {
	out, err := cmd.StdoutPipe()
	began, ended := time.Now(), make(chan error, 1)
	if err := errors.Join(err, cmd.Start()); err != nil {
		return 0, err
	}
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			fmt.Printf("  %5.1f s  %s\n", time.Since(began).Seconds(), lines.Text())
		}
		ended <- cmd.Wait()
	}()
	select {
	case err := <-ended:
		return time.Since(began), err
	case <-until:
		took := time.Since(began)
		return took, errors.Join(cmd.Process.Signal(syscall.SIGTERM), <-ended)
	}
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
