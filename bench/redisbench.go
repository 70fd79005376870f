//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/proc"
)

// Running Debian's redis-benchmark, or kvorum benchmark with the same options, and reading its CSV.

// stdBench is one execution of redis-benchmark: 50 clients, 32-byte values unless
// size says otherwise.
type stdBench struct {
	test     string   // a name for -t; empty when command is given
	command  []string // a command of its own, with __rand_int__ for keys
	depth    int      // -P
	clients  int      // -c; 0: stdClients
	size     int      // -d; 0: stdValueSize
	keys     int      // -r
	requests int      // -n
	threads  int      // --threads, 0 = none
	tlsPort  string   // port for encrypted connections, which are used then; "" for plain ones
	cluster  bool     // the server is a node of a cluster, and all nodes get requests
	byKvorum bool     // the program is kvorum benchmark
}

const (
	stdClients   = 50
	stdValueSize = 32
	stdTimeout   = 2 * time.Minute // a run of a few seconds that takes this long is broken
)

func (b *stdBench) args(port string) []string {
	size := b.size
	if size == 0 {
		size = stdValueSize
	}
	var encrypted []string
	if b.tlsPort != "" {
		port, encrypted = b.tlsPort, []string{"--tls", "--insecure", "--tls-ciphersuites", tlsSuite}
	}
	a := []string{"-h", "127.0.0.1", "-p", port, "-c", strconv.Itoa(cmp.Or(b.clients, stdClients)), "-d", strconv.Itoa(size),
		"-n", strconv.Itoa(b.requests), "-r", strconv.Itoa(b.keys), "-P", strconv.Itoa(b.depth)}
	if b.byKvorum {
		a = append([]string{"benchmark"}, a...)
	}
	a = append(a, encrypted...)
	if b.threads > 0 {
		a = append(a, "--threads", strconv.Itoa(b.threads))
	}
	if b.cluster {
		a = append(a, "--cluster")
	}
	a = append(a, "--csv")
	if b.test != "" {
		return append(a, "-t", b.test)
	}
	return append(a, b.command...)
}

// stdResult is what the scenarios use of it.
type stdResult struct {
	rps         float64
	cpuUsPerReq float64 // server CPU, user plus system, µs per request
}

// run executes the benchmark against a server, or the nodes of a cluster, and measures their CPU around it.
func (b *stdBench) run(ctx context.Context, program string, srvs ...*launch.Server) (stdResult, error) {
	before, err := cpuOf(srvs)
	if err != nil {
		return stdResult{}, err
	}
	rps, err := benchmarkFigure(ctx, program, b.args(srvs[0].Port), "rps")
	if err != nil {
		return stdResult{}, err
	}
	after, err := cpuOf(srvs)
	if err != nil {
		return stdResult{}, err
	}
	return stdResult{rps: rps, cpuUsPerReq: float64(after-before) / 1e3 / float64(b.requests)}, nil
}

// benchmarkFigure runs a benchmark program and returns one column of its CSV.
func benchmarkFigure(ctx context.Context, program string, args []string, column string) (float64, error) {
	limited, cancel := context.WithTimeout(ctx, stdTimeout)
	defer cancel()
	out, err := exec.CommandContext(limited, program, args...).Output()
	if limited.Err() != nil {
		return 0, fmt.Errorf("%s: not done after %v", launch.DisplayPath(program), stdTimeout)
	}
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
		}
		return 0, fmt.Errorf("%s: %w", launch.DisplayPath(program), err)
	}
	return load.BenchmarkFigure(string(out), column)
}

// cpuOf returns the processor time of all servers together.
func cpuOf(srvs []*launch.Server) (sum int64, err error) {
	for _, srv := range srvs {
		ns, err := proc.CPU(srv.Pid())
		if err != nil {
			return 0, err
		}
		sum += ns
	}
	return sum, nil
}
