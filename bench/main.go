//go:build linux

// Command bench compares the performance of kvorum with that of a peer (Debian's redis-server)
// and writes the ratios as a markdown table.
//
//	go run ./bench [-run regexp] [-rounds 3] [-quick] [-ours bin/kvorum]
//	               [-peer redis-server | -newer DIR] [-md FILE] [-list]
//
// A scenario (throughput-p16, keys10m, growth …) starts a new server of one side, sends it a
// load, and yields figures. A row is one figure, with the value that it must reach. Rounds
// alternate between kvorum and the peer. A row shows the median and [min-max] of its rounds;
// ratios are ratios of medians. Rows are named scenario/figure, and -run selects some of them.
//
// Rules for every scenario:
//
//	B1: both sides get the same flags, no persistence, and a port of their own;
//	    only one server runs at a time, and it is ended by its process ID.
//	B2: the CPU time that other processes use during a run is measured. A disturbed
//	    run is repeated (within the limits of -retries and -budget), the least disturbed
//	    one counts, and if it is still disturbed the report says so.
//	B3: a failed row is a result and not an error: the program exits with 1 only if
//	    -strict is given, and with 2 if a scenario could not run.
//
// Package load sends the requests, package launch starts servers, package proc reads what they use. Nothing here
// imports a package of the server: bench uses the server as a client does.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"syscall"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/turns"
)

// options are the settings of one execution of the program.
type options struct {
	ours, peer   string
	newer        string // directory of the newer peers; "": peer is the only one
	peers        []launch.Program
	redisBench   string // path of redis-benchmark
	own          bool   // use the generator of this program instead of redis-benchmark
	benchThreads int    // redis-benchmark's --threads; 0 leaves it single-threaded
	rounds       int
	retries      int           // how often a disturbed run is repeated
	foreignMax   float64       // how much other processes may use, in percent of one processor core
	budget       time.Duration // time after which no further rounds begin
	quick        bool
	curves       string // directory for sampled curves; "" for none
	selected     *regexp.Regexp
}

// pick returns full, or quick if the program was started with -quick.
func (o *options) pick(full, quick int) int {
	if o.quick {
		return quick
	}
	return full
}

// secs does what pick does, for durations in seconds.
func (o *options) secs(full, quick float64) time.Duration {
	if o.quick {
		full = quick
	}
	return time.Duration(full * float64(time.Second))
}

func main() {
	// Load generators spin, and goroutines that take samples must not have to wait for them.
	runtime.GOMAXPROCS(runtime.NumCPU() + 4)
	os.Exit(realMain())
}

func realMain() int {
	o := &options{}
	var run, md, module string
	var list, strict bool
	var bursts, depth, syncs, logged, scriptBursts, rights, modules, compressed int
	o.defineFlags()
	flag.StringVar(&run, "run", "", "`regexp` of the rows to run, matched against scenario/figure")
	flag.StringVar(&md, "md", "", "`file` that gets the markdown (standard output always gets it)")
	flag.BoolVar(&list, "list", false, "list the rows and leave")
	flag.BoolVar(&strict, "strict", false, "exit 1 when a row fails")
	flag.IntVar(&bursts, "turns", 0, "instead of the rows: usual commands in `n` short bursts in turn, both servers up; -run selects commands")
	flag.IntVar(&depth, "depth", 16, "requests in a pipeline, for -turns")
	flag.IntVar(&syncs, "syncs", 0, "instead of the rows: SET with appendfsync always in `n` short bursts in turn, both servers up; -run selects cases by CLIENTS/TIME, such as 16/1ms")
	flag.IntVar(&logged, "logged", 0, "instead of the rows: SET with appendfsync everysec in `n` short bursts in turn, both servers up; -run selects cases by CLIENTS/PIPELINE, such as 50/16")
	flag.IntVar(&scriptBursts, "scripts", 0, "instead of the rows: scripts in `n` short bursts in turn, both servers up; -run selects scripts")
	flag.IntVar(&rights, "rights", 0, "instead of the rows: GET and SET by a user with 20 rules and by one with all rights, in `n` short bursts in turn")
	flag.IntVar(&modules, "modules", 0, "instead of the rows: JSON or Bloom filters in `n` short bursts in turn, beside a peer that loads -module")
	flag.IntVar(&compressed, "compressed", 0, "instead of the rows: hot and idle keys with value-compression in `n` short bursts in turn")
	flag.StringVar(&module, "module", "", "library `file` of valkey-json or RedisBloom, for -modules")
	flag.Parse()

	if list {
		listRows(os.Stdout, scenarios())
		return 0
	}
	if err := o.complete(run); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		return 2
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()

	t := turns.Bench{Ours: launch.Program{Name: sideOurs, Binary: o.ours}, Peers: o.peers, Selected: o.selected}
	for _, special := range []struct {
		bursts int
		run    func(context.Context) error
	}{
		{bursts, func(ctx context.Context) error { return t.Commands(ctx, depth) }},
		{syncs, t.Syncs}, {logged, t.Logged}, {scriptBursts, t.Scripts}, {rights, t.Rights},
		{modules, func(ctx context.Context) error { return t.Modules(ctx, module) }},
		{compressed, func(ctx context.Context) error { return compressedTurns(ctx, &t) }},
	} {
		if special.bursts == 0 {
			continue
		}
		if depth < 1 || md != "" || strict || special.bursts < 1 {
			fmt.Fprintln(os.Stderr, "bench: bursts in turn are at least 1 with a -depth from 1 on, and take neither -md nor -strict")
			return 2
		}
		t.Bursts, t.Facts = special.bursts, launch.Facts(o.ours, o.redisBench, o.peers...)
		if err := special.run(ctx); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
			return 2
		}
		return 0
	}
	b := newRunner(o)
	all := b.runAll(ctx, scenarios())
	text := renderReport(o, launch.Facts(o.ours, o.redisBench, o.peers...), all)
	fmt.Print(text)
	if md != "" {
		if err := os.WriteFile(md, []byte(text), 0o644); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
			return 2
		}
	}
	broken, failed := verdictCounts(o, all)
	switch {
	case broken > 0 || ctx.Err() != nil:
		return 2
	case failed > 0 && strict:
		return 1
	}
	return 0
}

func (o *options) defineFlags() {
	flag.StringVar(&o.ours, "ours", "bin/kvorum", "our `binary`; one named redis-server or valkey-server is started without a subcommand")
	flag.StringVar(&o.peer, "peer", "redis-server", "the peer's `binary`")
	flag.StringVar(&o.newer, "newer", "", "`directory` of make peers: compare each row with the best of Redis and Valkey there, with and without io-threads 2")
	flag.StringVar(&o.redisBench, "redis-benchmark", "redis-benchmark", "`path` of redis-benchmark")
	flag.BoolVar(&o.own, "own", false, "send redis-benchmark's requests by the generator of this program")
	flag.IntVar(&o.benchThreads, "bench-threads", 0, "redis-benchmark --threads (0: its single thread)")
	flag.IntVar(&o.rounds, "rounds", 0, "rounds of ours and peer (0: 3, with -quick 1)")
	flag.IntVar(&o.retries, "retries", 2, "repeats of a run that other processes disturbed (none with -quick)")
	flag.Float64Var(&o.foreignMax, "foreign", 15, "CPU other processes may use during a run, `percent` of a core (0: do not care)")
	flag.DurationVar(&o.budget, "budget", 0, "wall time after which rounds and repeats are dropped (0: 40m, with -quick 4m)")
	flag.BoolVar(&o.quick, "quick", false, "a tenth of the keys, short runs, one round: checks the harness, judges nothing")
	flag.StringVar(&o.curves, "curves", "", "`directory` for CSV files of sampled curves")
}

// complete sets defaults that depend on other flags, and checks that the programs exist.
func (o *options) complete(run string) error {
	var err error
	if o.selected, err = regexp.Compile(run); err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	if o.rounds <= 0 {
		o.rounds = o.pick(3, 1)
	}
	if o.quick {
		o.foreignMax = 0 // nothing is compared, so do not wait for a quiet machine
	}
	if o.budget <= 0 {
		o.budget = o.secs(40*60, 4*60)
	}
	for _, p := range []*string{&o.ours, &o.peer, &o.redisBench} {
		if *p, err = launch.FindBinary(*p); err != nil {
			return err
		}
	}
	o.peers = []launch.Program{{Name: sidePeer, Binary: o.peer}}
	if o.newer != "" {
		o.peers, err = newerPeers(o.newer)
		if err != nil {
			return err
		}
	}
	return launch.RaiseFileLimit()
}

func listRows(w io.Writer, all []*scenario) {
	for _, s := range all {
		fmt.Fprintf(w, "%s: %s\n", s.name, s.doc)
		for i := range s.rows {
			fmt.Fprintf(w, "  %-34s %s [%s] %s\n", s.rowName(i), s.rows[i].title, s.rows[i].unit, mustText(s.rows[i].musts))
		}
	}
}
