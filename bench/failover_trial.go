//go:build linux

package main

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/internal/child"
)

const (
	trialVariable = "KVORUM_BENCH_TRIAL" // makes this program carry out the trial that it has as JSON

	writeGap   = 25 * time.Millisecond
	steadyTime = 1500 * time.Millisecond // writes have resumed when they succeed for so long
	watchTime  = 3 * time.Second         // a fault may take so long to show
	pauseLimit = 15 * time.Second
)

// The kinds of deployments.
const (
	sentinelKind = "Sentinel"
	clusterKind  = "Cluster"
	etcdKind     = "Raft"
)

// trialHosts are loopback addresses in the network namespace of a trial.
var trialHosts = []string{"127.0.0.11", "127.0.0.12", "127.0.0.13"}

// trial is one fault in a new deployment, or the faults of an aged one (failover_aged.go).
type trial struct {
	launch.Program
	Kind  string
	Sync  bool
	Fault int    // index in faults
	Dir   string // an empty directory

	AgedBytes int // size of the data of an aged deployment; 0 for a new one
}

func (t trial) String() string {
	if t.isAged() {
		return t.Name + ", " + t.Kind + ", aged"
	}
	return t.Name + ", " + t.Kind + ", " + faults[t.Fault].title
}

// outcome is what the clients of a trial have seen.
type outcome struct {
	Pauses []float64 // the longest of each route, in seconds
	Lost   int
}

// isolate carries out a trial in a process with its own network, mounts and process IDs, so that nothing outlives it. result points to
// an outcome or an agedOutcome.
func (r *run) isolate(t trial, result any) error {
	t.Dir = r.tempDir("")
	spec, err := json.Marshal(t)
	r.check(err)
	var complaint strings.Builder
	cmd := exec.CommandContext(r.ctx, "/proc/self/exe", "-ours", r.ours)
	cmd.Env, cmd.Stderr = append(os.Environ(), trialVariable+"="+string(spec)), &complaint
	if t.isAged() { // it runs alone and for long, so it shows its progress
		cmd.Stderr = os.Stderr
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // it must thaw its disk
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%v: %w: %s", t, err, &complaint)
	}
	return json.Unmarshal(out, result)
}

// executeTrial is the process that isolate starts.
func (o *options) executeTrial(spec string) error {
	if os.Getpid() != 1 {
		return errors.New(trialVariable + " is only for the processes that bench starts")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	d := &testbed{}
	if err := json.Unmarshal([]byte(spec), &d.trial); err != nil {
		return err
	}
	if d.isAged() {
		o.timeout = time.Hour // the time limit of its section ends it
	}
	_, err := measureSection(ctx, o, section{quiet: true, measure: func(r *run) {
		d.run = r
		d.shell("ip link set lo up; mount -t proc proc /proc")
		out := json.NewEncoder(os.Stdout)
		if d.isAged() {
			r.check(out.Encode(d.sufferAged()))
		} else {
			r.check(out.Encode(d.suffer(faults[d.Fault])))
		}
	}})
	return err
}

// testbed is the deployment of a trial.
type testbed struct {
	*run
	trial
	services []*service
	master   *service
	survivor string // a host without the master
	password string
	roots    *x509.CertPool // nil without TLS
	routes   []route
}

// service is a process on a host.
type service struct {
	*child.Process
	host, address string
	words         []string
}

// route is a client. It writes the numbers from 0 on.
type route struct {
	write func(n int) error
	lost  func(acknowledged []int) int // nil: this is not checked
}

func (d *testbed) shell(format string, args ...any) {
	d.output(d.command("sh", "-ec", fmt.Sprintf(format, args...)))
}

func (d *testbed) disk(host string) string { return filepath.Join(d.Dir, host) }

func (d *testbed) startService(host, port string, words ...string) *service {
	s := &service{d.daemon(d.command(words[0], words[1:]...)), host, net.JoinHostPort(host, port), words}
	d.services = append(d.services, s)
	return s
}

// poll is await for conditions that take CPU time from other trials.
func (d *testbed) poll(holds func() bool) {
	for !holds() {
		d.pause(200 * time.Millisecond)
	}
}

func (d *testbed) suffer(f fault) outcome {
	d.shell("mount -t tmpfs none %q", d.Dir)
	if f.ofDisk {
		d.mountDisks()
	}
	if d.Kind == etcdKind {
		d.deployEtcd()
	} else {
		d.deployFromInit()
	}
	if f.slowLoad {
		d.storeSlowKeys()
	}
	return d.observe(func() { f.cause(d) })
}

// observe writes on all routes before and after a fault.
func (d *testbed) observe(cause func()) (o outcome) {
	histories, over := make([]writeLog, len(d.routes)), make(chan struct{})
	defer close(over)
	for i, via := range d.routes {
		d.spawn(func() { histories[i].record(d.run, via, over) })
	}
	steady := func() bool {
		all := true
		for i := range histories {
			all = all && histories[i].longestPause(time.Now().Add(-steadyTime)) < steadyTime/3
		}
		return all
	}
	d.poll(steady)
	d.pause(rand.N(time.Second)) // any phase of the heartbeats

	began := time.Now()
	cause()
	end := time.Now().Add(pauseLimit + watchTime)
	d.pause(watchTime)
	d.poll(func() bool { return steady() || time.Now().After(end) })
	for i := range histories {
		o.Pauses = append(o.Pauses, histories[i].longestPause(began).Seconds())
	}
	for i, route := range d.routes {
		if route.lost != nil && steady() {
			o.Lost += route.lost(histories[i].acknowledged())
		}
	}
	return o
}

// writeLog is the acknowledged writes of a route.
type writeLog struct {
	mu      sync.Mutex
	numbers []int
	times   []time.Time
}

// record writes until over is closed.
func (h *writeLog) record(r *run, via route, over <-chan struct{}) {
	for n := 0; !load.IsClosed(over); n++ {
		if via.write(n) == nil {
			h.mu.Lock()
			h.numbers, h.times = append(h.numbers, n), append(h.times, time.Now())
			h.mu.Unlock()
		}
		r.pause(writeGap)
	}
}

func (h *writeLog) acknowledged() []int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.numbers)
}

// longestPause includes a pause that has not ended.
func (h *writeLog) longestPause(since time.Time) (longest time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, at := range h.times {
		if at.After(since) {
			longest, since = max(longest, at.Sub(since)), at
		}
	}
	return max(longest, time.Since(since))
}
