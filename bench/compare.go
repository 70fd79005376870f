//go:build linux

package main

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"kvorum/bench/launch"
	"kvorum/programs/loadgen/drive"
)

// Numbers of rounds.
const (
	once       = 1 // for memory, which hardly varies
	longRuns   = 3
	longBursts = 7
	bursts     = 9

	// A baseline drops out if, in each metric, another one has beaten it by qualifyingMargin in all qualifying rounds.
	qualifyingRounds = 2
	qualifyingMargin = 1.05
)

// role is the part that a side has in a row.
type role uint8

const (
	baseline role = iota // the row shows the ratio to the best of these
	subject              // the row shows its metric; always the first side
	earlier              // an older build in the place of the subject
)

// side is one of the things that a row compares.
type side struct {
	launch.Program
	role    role
	srv     *launch.Server  // gets the requests
	cluster *launch.Cluster // the cluster of srv, if any
}

// asBaseline returns a copy of the side, for rows that compare kvorum with itself.
func (s side) asBaseline(name string) *side {
	s.Name, s.role = name, baseline
	return &s
}

// kvorumAnd returns the sides of kvorum, and of some baselines. No server is started yet.
func (r *run) kvorumAnd(baselines ...launch.Program) []*side {
	sides := []*side{{Program: r.kvorum("kvorum"), role: subject}}
	if r.earlier != "" {
		sides = append(sides, &side{Program: launch.Program{Name: "earlier", Binary: r.earlier}, role: earlier})
	}
	for _, p := range baselines {
		sides = append(sides, &side{Program: p})
	}
	return sides
}

// kvorum returns the measured binary under a name.
func (r *run) kvorum(name string) launch.Program { return launch.Program{Name: name, Binary: r.ours} }

// withDefaultPeers returns the sides of kvorum, Redis and Valkey.
func (r *run) withDefaultPeers() []*side { return r.kvorumAnd(r.peer("Redis"), r.peer("Valkey")) }

// withAllPeers also has both peers with I/O threads.
func (r *run) withAllPeers() []*side {
	sides := r.withDefaultPeers()
	for _, p := range []launch.Program{r.peer("Redis"), r.peer("Valkey")} {
		p.Name, p.Flags = p.Name+", I/O", []string{"--io-threads", "2"}
		sides = append(sides, &side{Program: p})
	}
	return sides
}

// against returns the sides with one other baseline instead of theirs.
func against(sides []*side, other *side) []*side {
	return append(slices.DeleteFunc(slices.Clone(sides), func(s *side) bool { return s.role == baseline }), other)
}

// metric is a measured value, and declares its row.
type metric struct {
	what           string // follows the title of the measurement; may be empty
	value          float64
	unit           string
	higherIsBetter bool
}

// metrics are the results of one side in one round. All sides and rounds of a measurement return the same kinds.
type metrics []metric

// gain is a metric that should be high.
func gain(what string, value float64, unit string) metric { return metric{what, value, unit, true} }

// cost is a metric that should be low.
func cost(what string, value float64, unit string) metric { return metric{what, value, unit, false} }

func requestRate(perSecond float64) metric { return gain("", perSecond, "requests/s") }

// beats reports whether the metric is better than another by more than a factor.
func (f metric) beats(other metric, factor float64) bool {
	if f.higherIsBetter {
		return f.value > other.value*factor
	}
	return f.value*factor < other.value
}

// series has the metrics of one side in each round.
type series []metrics

// compare measures the sides in turn, and adds a row for each metric. What measure starts ends when it returns.
func (r *run) compare(title string, rounds int, sides []*side, measure func(*side) metrics) {
	results, out := make([]series, len(sides)), make([]bool, len(sides))
	for round := range r.repeats(rounds) {
		if round == qualifyingRounds {
			for i := range sides {
				out[i] = outclassed(sides, results, i)
			}
		}
		// The order is random, so that no side always pays for the background work of the same predecessor.
		for _, i := range rand.Perm(len(sides)) {
			if !out[i] {
				r.scope(func() { results[i] = append(results[i], measure(sides[i])) })
			}
		}
	}
	r.record(title, sides, results)
}

// compareAtOnce is compare for measurements that mostly wait: in each round, all sides run at the same time.
func (r *run) compareAtOnce(title string, rounds int, sides []*side, measure func(*side) metrics) {
	results := make([]series, len(sides))
	for range r.repeats(rounds) {
		r.scope(func() {
			r.parallel(len(sides), func(i int) { results[i] = append(results[i], measure(sides[i])) })
		})
	}
	r.record(title, sides, results)
}

// repeats applies -rounds to a number of rounds.
func (r *run) repeats(rounds int) int {
	if rounds == once {
		return once
	}
	return cmp.Or(r.rounds, rounds)
}

// outclassed reports whether a side is a baseline that has clearly lost to another one in each metric.
func outclassed(sides []*side, results []series, index int) bool {
	for k := range results[index][0] {
		lost := false
		for rival := range sides {
			always := sides[rival].role == baseline
			for round, own := range results[index] {
				always = always && results[rival][round][k].beats(own[k], qualifyingMargin)
			}
			lost = lost || always
		}
		if !lost {
			return false
		}
	}
	return sides[index].role == baseline
}

// record adds and prints the rows of a measurement. The baseline of each is the one against which kvorum does worst.
func (r *run) record(title string, sides []*side, results []series) {
	r.check(nil)
	own := results[0]
	for k, f := range own[0] {
		line := row{title: title, unit: f.unit, higherIsBetter: f.higherIsBetter}
		if f.what != "" {
			line.title += ": " + f.what
		}
		line.own = summarize(len(own), func(round int) float64 { return own[round][k].value })
		note := ""
		for i, s := range sides {
			if s.role == subject || len(results[i]) < len(own) {
				continue
			}
			ratio := summarize(len(own), func(round int) float64 { return own[round][k].value / results[i][round][k].value })
			if s.role == earlier {
				note = "  to earlier: " + ratio.format(ratioText)
			} else if line.baseline == "" || (ratio.median < line.ratio.median) == f.higherIsBetter {
				line.baseline, line.ratio = s.Name, ratio
			}
		}
		r.rows = append(r.rows, line)
		fmt.Println(line.markdown() + note)
	}
}

// summary is the median of some rounds, and their range without the highest and the lowest quarter.
type summary struct {
	median, low, high float64
	rounds            int
}

func summarize(rounds int, value func(round int) float64) summary {
	values := make([]float64, rounds)
	for i := range values {
		values[i] = value(i)
	}
	slices.Sort(values)
	return summary{drive.Median(values), values[rounds/4], values[rounds-1-rounds/4], rounds}
}
