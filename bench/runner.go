//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"kvorum/bench/launch"
	"kvorum/bench/proc"
)

// The rounds: kvorum and the peer in turn, with repeats of disturbed runs.

const (
	sideOurs = "ours"
	sidePeer = "peer"

	quietWait = 10 * time.Second // longest wait for a quiet machine before a run
)

// outcome is all results of a scenario.
type outcome struct {
	scen     *scenario
	selected []int                           // rows that were asked for
	peers    []string                        // labels of the peers
	values   map[string]map[string][]float64 // by side and figure, one value for each round
	foreign  []float64                       // CPU time of other processes, in percent of a core, for each run that counts
	repeats  int
	skipped  string // why rounds are missing; "" if none is
	commands map[string]*commandLog
	err      error
}

type runner struct {
	opt   *options
	began time.Time
}

func newRunner(o *options) *runner {
	return &runner{opt: o, began: time.Now()}
}

// sides returns the programs that run a scenario, ours first.
func (b *runner) sides(s *scenario) []launch.Program {
	all := append([]launch.Program{{Name: sideOurs, Binary: b.opt.ours}}, b.opt.peers...)
	return slices.DeleteFunc(all, func(p launch.Program) bool { return s.defaultsOnly && p.Flags != nil })
}

// runAll runs every scenario that has a selected row.
func (b *runner) runAll(ctx context.Context, all []*scenario) []*outcome {
	var out []*outcome
	for _, s := range all {
		o := newOutcome(s, b.sides(s)[1:]...)
		for i := range s.rows {
			if b.opt.selected.MatchString(s.rowName(i)) {
				o.selected = append(o.selected, i)
			}
		}
		if len(o.selected) > 0 {
			out = append(out, o)
		}
	}
	for i, o := range out {
		b.runScenario(ctx, o, out[i+1:])
	}
	return out
}

func newOutcome(s *scenario, peers ...launch.Program) *outcome {
	o := &outcome{scen: s, values: map[string]map[string][]float64{}, commands: map[string]*commandLog{}}
	for _, p := range peers {
		o.peers = append(o.peers, p.Label())
	}
	for _, name := range append([]string{sideOurs}, o.peers...) {
		o.values[name] = map[string][]float64{}
		o.commands[name] = &commandLog{}
	}
	return o
}

// runScenario runs the rounds of one scenario. later are the scenarios that follow: there must be
// time for one round of each before this one gets its second round.
func (b *runner) runScenario(ctx context.Context, o *outcome, later []*outcome) {
	var owed time.Duration
	for _, l := range later {
		owed += b.estimate(l.scen)
	}
	roundTime := b.estimate(o.scen)
	for round := range b.opt.rounds {
		left := b.opt.budget - time.Since(b.began)
		if left <= 0 || round > 0 && left < owed+roundTime {
			o.skipped = fmt.Sprintf("%d of %d rounds, for lack of time", round, b.opt.rounds)
			return
		}
		began := time.Now()
		for _, s := range b.sides(o.scen) {
			allowRepeat := func() bool { return b.opt.budget-time.Since(b.began) > owed+roundTime }
			if err := b.counted(ctx, o, s, round, allowRepeat); err != nil {
				o.err = fmt.Errorf("%s, %s: %w", o.scen.name, s.Label(), err)
				fmt.Fprintln(os.Stderr, "bench:", o.err)
				return
			}
		}
		roundTime = time.Since(began)
	}
}

// estimate returns how long one round of all sides takes.
func (b *runner) estimate(s *scenario) time.Duration {
	d := time.Duration(len(b.sides(s))*s.secs) * time.Second
	if b.opt.quick {
		d /= 5
	}
	return d
}

// counted repeats the run of a side until it was not disturbed, or until no repeat is left, and
// uses the least disturbed run.
func (b *runner) counted(ctx context.Context, o *outcome, s launch.Program, round int, allowRepeat func() bool) error {
	var best map[string]float64
	var bestForeign float64
	for try := 0; ; try++ {
		if b.opt.foreignMax > 0 && allowRepeat() {
			proc.AwaitQuiet(b.opt.foreignMax, quietWait)
		}
		began := time.Now()
		figures, foreign, err := b.once(ctx, o, s, round*(b.opt.retries+1)+try)
		if err != nil {
			return err
		}
		fmt.Fprintf(os.Stderr, "%-16s round %d %s: %.1f s, foreign CPU %.0f %%%s\n", o.scen.name, round+1, s.Label(),
			time.Since(began).Seconds(), foreign, progressText(figures))
		if best == nil || foreign < bestForeign {
			best, bestForeign = figures, foreign
		}
		disturbed := b.opt.foreignMax > 0 && foreign > b.opt.foreignMax
		if !disturbed || try >= b.opt.retries || !allowRepeat() {
			break
		}
		o.repeats++
	}
	for f, v := range best {
		o.values[s.Label()][f] = append(o.values[s.Label()][f], v)
	}
	o.foreign = append(o.foreign, bestForeign)
	return nil
}

// once does one run with a new server.
func (b *runner) once(ctx context.Context, o *outcome, s launch.Program, attempt int) (map[string]float64, float64, error) {
	meter, err := proc.BeginForeign()
	if err != nil {
		return nil, 0, err
	}
	r := &run{ctx: ctx, opt: b.opt, side: s, scen: o.scen, attempt: attempt,
		figures: map[string]float64{}, log: o.commands[s.Label()]}
	err = o.scen.run(r)
	if err != nil && r.srv != nil {
		err = fmt.Errorf("%w (the server's log ends: %s)", err, r.srv.Log.Tail())
	}
	// Wait until the server has ended: only then its CPU time counts as that of a child.
	err = errors.Join(err, r.stop())
	if err != nil {
		return nil, 0, err
	}
	foreign, err := meter.Share()
	return r.figures, foreign, err
}
