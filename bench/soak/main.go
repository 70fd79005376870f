//go:build linux

// Command soak checks that a deployment under a steady load keeps its size and its speed.
//
//	make soak                                        the files of kvorum init sentinel --sync, for 20 minutes
//	make soak SOAKTIME=5m SOAKFLAGS='-address A'     a deployment that runs, such as the cluster of make run
//
// It sends the load of package steady, and samples each process once a second (sample.go). The time is divided into four windows, of which
// the first one is for warming up. The run fails if the load has an error, or if a metric of a process is more than a tenth higher in the
// last window than in the second one (report.go). After the last window the load continues while kvorum verify compares the masters with
// their replicas. A difference, or a server that it cannot read, also fails the run (verify.go).
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"syscall"
	"time"

	"kvorum/bench/steady"
	"kvorum/programs/cmdline/link"
)

// options are the flags.
type options struct {
	binary, address, connection string
	duration                    time.Duration
	rankings                    int
	seed                        uint64
}

func main() {
	var o options
	flag.StringVar(&o.binary, "binary", "bin/kvorum", "the `binary` for kvorum verify, and for the deployment unless -address or -connection names one that runs")
	flag.StringVar(&o.address, "address", "", "`HOST:PORT` of a running master, Sentinel or cluster node; the load writes keys that begin with "+steady.KeyPrefix)
	flag.StringVar(&o.connection, "connection", "", "the connection `file` of a running deployment")
	flag.DurationVar(&o.duration, "time", windowCount*fullWindow, "duration of the load")
	flag.IntVar(&o.rankings, "rankings", 1, "how many large sorted sets are replaced every 50 ms; 10 puts lazy free under pressure, and needs idle cores")
	flag.Uint64Var(&o.seed, "seed", rand.Uint64(), "seed of the load")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := o.execute(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

func (o *options) execute(ctx context.Context) error {
	if flag.NArg() > 0 || o.rankings < 0 || o.duration < windowCount*sampleGap {
		return fmt.Errorf("expected only flags, no negative numbers, and a time of at least %v: see -help", windowCount*sampleGap)
	}
	if o.address != "" || o.connection != "" {
		d, err := discover(ctx, o.connection, o.address)
		if err != nil {
			return err
		}
		err = o.soak(ctx, d, nil, o.runningVerifier())
		return errors.Join(err, d.DeleteKeys(context.WithoutCancel(ctx)))
	}

	hosts := &localHosts{binary: o.binary, processes: map[string]*localProcess{}}
	defer hosts.remove()
	d, err := hosts.start(ctx)
	if err == nil {
		err = o.soak(ctx, d, hosts.processes, verifier{o.binary, []string{"--connection", hosts.path("admin.connection")}})
	}
	if err != nil && !errors.Is(err, errAged) {
		hosts.printLogs()
	}
	return err
}

// discover finds a deployment by a connection file, an address, or both.
func discover(ctx context.Context, file, address string) (d *steady.Deployment, err error) {
	var connection link.Connection
	if file != "" {
		connection, err = link.ReadFile(file)
	}
	if err != nil {
		return nil, err
	}
	if address == "" {
		address = connection.Reachable()
	}
	d = &steady.Deployment{MasterName: connection.MasterName}
	d.ServerDialer, d.SentinelDialer, err = connection.Dialers()
	if err != nil {
		return nil, err
	}
	return d, d.Discover(ctx, address)
}

// soak runs the load and kvorum verify, and prints the table. local has the processes that this program has started, by their addresses.
func (o *options) soak(ctx context.Context, d *steady.Deployment, local map[string]*localProcess, v verifier) error {
	var watched []*watchedProcess
	for _, p := range d.Processes() {
		c, err := d.Dial(ctx, p)
		if err != nil {
			return err
		}
		defer c.Close()
		watched = append(watched, &watchedProcess{Process: p, conn: c, local: local[p.Address]})
	}

	window := (o.duration / windowCount).Truncate(sampleGap)
	fmt.Printf("%d processes, %d windows of %v, -seed %d\n", len(watched), windowCount, window, o.seed)
	load, err := steady.Start(ctx, d, steady.Options{Period: window, Rankings: o.rankings, Seed: o.seed})
	if err != nil {
		return err
	}
	if local == nil {
		if err := v.rehearse(ctx, d); err != nil {
			return errors.Join(load.Stop(), err)
		}
	}
	generator, err := watch(load, watched, window)
	if err != nil {
		return errors.Join(load.Stop(), err)
	}
	errVerify := v.compareReplicas(ctx, os.Stdout, d)
	errLoad := load.Stop()

	rows := generatorRows(generator)
	for _, p := range watched {
		rows = append(rows, processRows(fmt.Sprint(p.Role, " ", p.Address), p.samples, p.local != nil)...)
	}
	errReport := report(os.Stdout, rows) // the windows are complete, whatever has failed since
	if err := errors.Join(errLoad, errVerify); err != nil {
		return fmt.Errorf("after the last window: %w", err)
	}
	return errReport
}
