//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/programs/loadgen/drive"
)

// Scenarios, their rows, and one run of a scenario on one side.

// scenario is a way to put load on one server; it yields the figures for its rows.
type scenario struct {
	name string
	doc  string
	rows []row
	secs int // approximate duration of one run in seconds, for the budget
	run  func(*run) error

	// defaultsOnly has the peers run only with their defaults: I/O threads have no part in what is measured, or there are several
	// nodes, whose spinning I/O threads would starve each other on a small machine.
	defaultsOnly bool
}

func (s *scenario) rowName(i int) string { return s.name + "/" + s.rows[i].figure }

// row is one line of the table.
type row struct {
	figure string // name of the figure in its scenario
	title  string
	unit   string
	musts  []must // values to reach; without any the figure is only recorded
}

// comparesPeer reports whether the row needs the figure of the peer.
func (r *row) comparesPeer() bool {
	return slices.ContainsFunc(r.musts, func(m must) bool { return m.kind == ratioAtLeast || m.kind == ratioAtMost })
}

// mustKind says what a limit applies to.
type mustKind uint8

const (
	ratioAtLeast mustKind = iota // ours / peer >= bound
	ratioAtMost                  // ours / peer <= bound
	oursAtMost                   // ours <= bound
	oursAtLeast                  // ours >= bound
	notBelow                     // ours >= bound * ours[other]
)

type must struct {
	kind  mustKind
	bound float64
	other string // name of the other figure, for notBelow
}

func (m must) text() string {
	switch m.kind {
	case ratioAtLeast:
		return fmt.Sprintf("≥ %.4g ×", m.bound)
	case ratioAtMost:
		return fmt.Sprintf("≤ %.4g ×", m.bound)
	case oursAtMost:
		return fmt.Sprintf("≤ %.4g", m.bound)
	case oursAtLeast:
		return fmt.Sprintf("≥ %.4g", m.bound)
	}
	return fmt.Sprintf("≥ %.4g × %s", m.bound, m.other)
}

func mustText(ms []must) string {
	parts := make([]string, len(ms))
	for i, m := range ms {
		parts[i] = m.text()
	}
	return strings.Join(parts, ", ")
}

// holds compares medians with the limit. It is false if a figure is missing (NaN).
func (m must) holds(ours, peer float64, others map[string]float64) bool {
	switch m.kind {
	case ratioAtLeast:
		return ours/peer >= m.bound
	case ratioAtMost:
		return ours/peer <= m.bound
	case oursAtMost:
		return ours <= m.bound
	case oursAtLeast:
		return ours >= m.bound
	}
	other, ok := others[m.other]
	return ok && ours >= m.bound*other
}

// run is one run of a scenario on one side. It collects the figures and the commands that have
// produced them, and owns the server that it has started.
type run struct {
	ctx     context.Context
	opt     *options
	side    launch.Program
	scen    *scenario
	attempt int // number of the run, over all rounds and repeats
	srv     *launch.Server
	ring    *launch.Ring // cluster of which srv is the first node; nil: there is no cluster
	figures map[string]float64
	log     *commandLog
}

// commandLog records the executed commands, each line once, in order.
type commandLog struct{ lines []string }

func (c *commandLog) add(line string) {
	if !slices.Contains(c.lines, line) {
		c.lines = append(c.lines, line)
	}
}

// set records a figure.
func (r *run) set(figure string, v float64) {
	r.figures[figure] = v
}

// wants reports whether any of the figures has to be measured. A scenario leaves out the parts
// that are not needed.
func (r *run) wants(figures ...string) bool {
	for _, f := range figures {
		if r.opt.selected.MatchString(r.scen.name + "/" + f) {
			return true
		}
	}
	return false
}

// start starts a new server, after it has stopped the last one.
func (r *run) start(extra ...string) error {
	if err := r.stop(); err != nil {
		return err
	}
	srv, err := launch.StartServer(r.ctx, r.side, extra)
	if err != nil {
		return err
	}
	r.srv = srv
	line := r.side.CommandLine("PORT", "DIR", extra)
	for i, a := range line {
		if a == "" {
			line[i] = `""`
		}
	}
	r.log.add(launch.DisplayPath(r.side.Binary) + " " + strings.Join(line, " "))
	return nil
}

// stop stops the server, or the cluster, if one is running.
func (r *run) stop() error {
	if r.srv == nil {
		return nil
	}
	srv, ring := r.srv, r.ring
	r.srv, r.ring = nil, nil
	if ring != nil {
		return ring.Stop()
	}
	return srv.Stop()
}

// control opens a control connection to the running server.
func (r *run) control() (*load.Client, error) { return load.Dial(r.srv.Addr) }

// command runs a single command on a connection of its own.
func (r *run) command(args ...string) (string, error) {
	c, err := r.control()
	if err != nil {
		return "", err
	}
	defer c.Close()
	return c.Do(args...)
}

// standard runs redis-benchmark.
func (r *run) standard(b *stdBench) (stdResult, error) {
	if r.opt.own {
		return r.standardOwn(b)
	}
	b.threads = max(b.threads, r.opt.benchThreads)
	line := b.args("PORT")
	for i, a := range line {
		if strings.ContainsAny(a, " ") {
			line[i] = "'" + a + "'"
		}
	}
	r.log.add("redis-benchmark " + strings.Join(line, " "))
	if len(b.command) > 0 {
		// redis-benchmark ignores error replies: make sure that there are none.
		words := slices.Clone(b.command)
		for i := range words {
			words[i] = strings.ReplaceAll(words[i], "__rand_int__", "1")
		}
		if _, err := r.command(words...); err != nil {
			return stdResult{}, err
		}
	}
	if b.cluster {
		return b.run(r.ctx, r.opt.redisBench, r.ring.Nodes...)
	}
	return b.run(r.ctx, r.opt.redisBench, r.srv)
}

// value is the value that the load generators store.
var value = strings.Repeat("x", stdValueSize)

const (
	loadConns = 4
	loadDepth = 512
)

// load sends a request once for each of count keys, at full speed.
func (r *run) load(request []string, keys drive.Keys, count int) (*load.Result, error) {
	keys.InOrder = true
	keys.Count = max(keys.Count, uint64(count))
	l := &load.Load{Addr: r.srv.Addr, Conns: loadConns, Depth: loadDepth, Request: request, Keys: keys, Total: count}
	r.log.add(fmt.Sprintf("%s, %d times", l.Describe(), count))
	res, err := l.Run(r.ctx)
	if err != nil {
		return nil, fmt.Errorf("load %q: %w", strings.Join(request, " "), err)
	}
	return res, nil
}

// loadKeys stores count plain keys of 16 bytes.
func (r *run) loadKeys(count int) error {
	_, err := r.load([]string{"SET", "key:" + drive.Random, value}, drive.Keys{}, count)
	return err
}

// open runs an open load against the server.
func (r *run) open(l *load.Load) (*load.Result, error) {
	l.Addr = r.srv.Addr
	r.log.add(l.Describe())
	return l.Run(r.ctx)
}

// pause does what load.Pause does until the program is told to end.
func (r *run) pause(d time.Duration) error { return load.Pause(r.ctx, d) }

// saveCurve writes a sampled curve to a file, if the user has asked for curves.
func (r *run) saveCurve(name, header string, lines []string) error {
	if r.opt.curves == "" {
		return nil
	}
	file := fmt.Sprintf("%s-%s-%d.csv", name, r.side.Name, r.attempt)
	text := header + "\n" + strings.Join(lines, "\n") + "\n"
	if err := os.MkdirAll(r.opt.curves, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.opt.curves, file), []byte(text), 0o644)
}
