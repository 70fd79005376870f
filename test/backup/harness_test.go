package backup

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"kvorum/admin/backup"
	"kvorum/admin/backup/store"
	"kvorum/base/logx"
	"kvorum/internal/child"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
	"kvorum/test/peer"
)

func TestMain(m *testing.M) { peer.Main(m) }

// noDelay has a master begin a full resync at once.
var noDelay = []string{"--repl-diskless-sync-delay", "0"}

func address(n deploy.Node) string { return fmt.Sprintf("%s:%d", n.Host, n.Port) }

func server(t *testing.T, ours bool, args ...string) deploy.Node {
	return deploy.Spec{Ours: ours}.Server(t, append(args, noDelay...)...)
}

// repository is where a test keeps its backup.
type repository struct {
	t        *testing.T
	location string
	env      []string // of the program
	store    store.Store
}

func newRepository(t *testing.T) *repository {
	dir := t.TempDir()
	return &repository{t: t, location: dir, store: store.Directory(dir)}
}

func (r *repository) command(verb string, args ...string) *exec.Cmd {
	cmd := exec.Command(peer.Binary(r.t), append([]string{"backup", verb, r.location}, args...)...)
	cmd.Env = append(os.Environ(), r.env...)
	return cmd
}

// try runs a command of kvorum backup, and returns its output.
func (r *repository) try(verb string, args ...string) (string, error) {
	out, err := r.command(verb, args...).CombinedOutput()
	return string(out), err
}

// must runs a command that succeeds, and returns its standard output.
func (r *repository) must(verb string, args ...string) string {
	r.t.Helper()
	var errOut strings.Builder
	cmd := r.command(verb, args...)
	cmd.Stderr = &errOut
	out, err := cmd.Output()
	if err != nil {
		r.t.Fatalf("%s %v: %v\n%s%s", verb, args, err, out, &errOut)
	}
	return string(out)
}

// fails runs a command that fails with a text.
func (r *repository) fails(text, verb string, args ...string) string {
	r.t.Helper()
	out, err := r.try(verb, args...)
	if err == nil || !strings.Contains(out, text) {
		r.t.Fatalf("%s %v: %v, want a failure with %q:\n%s", verb, args, err, text, out)
	}
	return out
}

func (r *repository) names(dir string) (names []string) {
	r.t.Helper()
	if err := r.store.List(context.Background(), dir, func(name string) { names = append(names, name) }); err != nil {
		r.t.Fatal(err)
	}
	return names
}

// point is a recovery point, as docs/design/backup.md describes it.
type point struct {
	Time   int64
	TookMs int64 `json:"took_ms"`
	Shards []struct{ Imports [][2]int }
}

// points reads the stored points, oldest first, without the code that is tested.
func (r *repository) points() (points []point) {
	r.t.Helper()
	unpack, _ := zstd.NewReader(nil)
	defer unpack.Close()
	for _, name := range r.names("points/") {
		var batch struct{ Points []point }
		data, err := r.store.Get(context.Background(), name)
		if err == nil {
			data, err = unpack.DecodeAll(data[len("KVB1"):len(data)-sha256.Size], nil)
		}
		err = errors.Join(err, json.Unmarshal(data, &batch))
		if err != nil {
			r.t.Fatal(name, err)
		}
		points = append(points, batch.Points...)
	}
	slices.SortFunc(points, func(a, b point) int { return int(a.Time - b.Time) })
	return points
}

// faultyStore is a store that a test can break.
type faultyStore struct {
	store.Store
	fault  atomic.Int32
	failed atomic.Int64 // uploads that have met a fault
}

// The faults.
const (
	works = iota
	refuses
	hangs
	losesReplies // the object is stored, and the caller gets an error
)

func (f *faultyStore) Put(ctx context.Context, name string, data []byte) error {
	fault := f.fault.Load()
	if fault == works {
		return f.Store.Put(ctx, name, data)
	}
	f.failed.Add(1)
	for fault == hangs && f.fault.Load() == hangs && ctx.Err() == nil {
		time.Sleep(time.Millisecond) // this is the hang; it lasts until the test ends the fault
	}
	if fault == losesReplies {
		_ = f.Store.Put(ctx, name, data)
	}
	return errors.New("injected fault")
}

// follower is backup.Run in the test's process, with short periods.
type follower struct {
	t     *testing.T
	store *faultyStore
	stats backup.Stats
	log   child.Log
	stop  func()
}

func (r *repository) follow(seeds []string, change ...func(*backup.Options)) *follower {
	f := &follower{t: r.t, store: &faultyStore{Store: r.store}}
	o := backup.Options{Deployment: backup.Deployment{Seeds: seeds}, PointEvery: 40 * time.Millisecond, UploadEvery: 200 * time.Millisecond,
		Log: logx.New(logx.Options{Stdout: &f.log})}
	for _, c := range change {
		c(&o)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- backup.Repository{Store: f.store}.Run(ctx, o, &f.stats) }()
	f.stop = sync.OnceFunc(func() {
		f.store.fault.Store(works)
		cancel()
		if err := <-done; err != nil {
			r.t.Errorf("the backup has ended with: %v", err)
		}
	})
	r.t.Cleanup(func() {
		f.stop()
		if r.t.Failed() {
			r.t.Logf("log of the backup:\n%s", f.log.Tail())
		}
	})
	return f
}

// awaitPoint waits for a stored point that has all earlier writes, and returns its time.
func (f *follower) awaitPoint() string {
	f.t.Helper()
	for range 2 { // the round of the first one may have begun before the call
		now := time.Now().UnixMilli() + 1
		wait.For(f.t, "a new recovery point", func() bool { return f.stats.NewestPointMs.Load() > now })
	}
	return formatMs(f.stats.NewestPointMs.Load())
}

// suffer has the store fail in a way until an upload has met that.
func (f *follower) suffer(fault int32) {
	f.t.Helper()
	before := f.store.failed.Load()
	f.store.fault.Store(fault)
	wait.For(f.t, "an upload that fails", func() bool { return f.store.failed.Load() > before })
}

func formatMs(ms int64) string { return backup.Format(time.UnixMilli(ms)) }

// process is kvorum backup run.
type process struct {
	*child.Process
	r   *repository
	log child.Log
}

func (r *repository) start(args ...string) *process {
	p := &process{r: r}
	var err error
	p.Process, err = child.Start(r.command("run", append(args, "--upload-every", "1s")...), &p.log)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		p.End(time.Minute, true)
		if r.t.Failed() {
			r.t.Logf("log of the backup process:\n%s", p.log.Tail())
		}
	})
	return p
}

func (p *process) awaitLog(text string) {
	p.r.t.Helper()
	wait.For(p.r.t, "the log line "+text, func() bool { return strings.Contains(p.log.Text(), text) })
}

// awaitPoint waits for a stored point that has all earlier writes.
func (r *repository) awaitPoint() {
	r.t.Helper()
	now := time.Now().UnixMilli()
	wait.For(r.t, "a new recovery point", func() bool {
		return slices.ContainsFunc(r.points(), func(p point) bool { return p.Time-p.TookMs > now })
	})
}
