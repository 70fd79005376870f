//go:build linux

package main

import (
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/base/hist"
	"kvorum/bench/launch"
	"kvorum/bench/load"
	"kvorum/bench/proc"
	"kvorum/programs/loadgen/drive"
)

func TestParseStandardCSV(t *testing.T) {
	out := "WARNING: Could not fetch server CONFIG\n\"test\",\"rps\",\"avg_latency_ms\"\n\"SETEX key:__rand_int__ 1, x\",\"697674.38\",\"1.065\"\n"
	if rps, err := load.BenchmarkFigure(out, "rps"); err != nil || rps != 697674.38 {
		t.Errorf("rps = %v, %v", rps, err)
	}
	if _, err := load.BenchmarkFigure("nothing", "rps"); err == nil {
		t.Error("no table: no error")
	}
}

func TestJudge(t *testing.T) {
	inf, nan := math.Inf(1), math.NaN()
	others := map[string]float64{"one": 100}
	for _, c := range []struct {
		m          must
		ours, peer float64
		want       bool
	}{
		{must{kind: ratioAtLeast, bound: 1.4}, 140, 100, true},
		{must{kind: ratioAtLeast, bound: 1.4}, 139, 100, false},
		{must{kind: ratioAtMost, bound: 0.5}, 50, 100, true},
		{must{kind: ratioAtMost, bound: 0.5}, 51, 100, false},
		{must{kind: ratioAtMost, bound: 0.5}, 51, inf, true},
		{must{kind: ratioAtMost, bound: 0.5}, inf, inf, false},
		{must{kind: ratioAtMost, bound: 0.5}, 51, nan, false},
		{must{kind: oursAtMost, bound: 2}, 2, 0, true},
		{must{kind: oursAtMost, bound: 2}, inf, 0, false},
		{must{kind: oursAtLeast, bound: 2}, 1, 0, false},
		{must{kind: notBelow, bound: 0.95, other: "one"}, 95, 0, true},
		{must{kind: notBelow, bound: 0.95, other: "one"}, 94, 0, false},
		{must{kind: notBelow, bound: 0.95, other: "missing"}, 94, 0, false},
	} {
		if got := c.m.holds(c.ours, c.peer, others); got != c.want {
			t.Errorf("%s with %v against %v: %v", c.m.text(), c.ours, c.peer, got)
		}
	}
}

func TestReportShowsFailuresAndGaps(t *testing.T) {
	s := &scenario{name: "s", doc: "d", rows: []row{
		{"a", "A", "ms", []must{{kind: ratioAtMost, bound: 1}}},
		{"b", "B", "ms", []must{{kind: oursAtMost, bound: 1}}},
		{"c", "C", "ms", nil},
	}}
	o := newOutcome(s, launch.Program{Name: sidePeer})
	o.selected = []int{0, 1, 2}
	o.values[sideOurs] = map[string][]float64{"a": {3, 1, 2}, "c": {1}}
	o.values[sidePeer] = map[string][]float64{"a": {1}, "b": {7}, "c": {math.Inf(1)}}
	o.foreign = []float64{3, 20}
	text := renderReport(&options{rounds: 3}, []string{"fact"}, []*outcome{o})
	for _, want := range []string{
		"| s/a | A | ms | 2 [1-3] | 1 | 2.00 | ≤ 1 × | **fail** | 20 % |",
		"| s/b | B | ms | n/a | 7 | - | ≤ 1 | **no data** | 20 % |",
		"| s/c | C | ms | 1 | never | - |  | - | 20 % |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no line %q in\n%s", want, text)
		}
	}
	if broken, failed := verdictCounts(&options{}, []*outcome{o}); broken != 0 || failed != 2 {
		t.Errorf("counts %d, %d", broken, failed)
	}
}

// One slow window is not a step of latency; half a second of slow windows is.
func TestLatencyStepWantsDuration(t *testing.T) {
	pieces := func(slow ...int) []*hist.Fine {
		var p []*hist.Fine
		for i := range 31 {
			h := &hist.Fine{}
			ns := int64(100_000)
			if slices.Contains(slow, i) {
				ns = 1_000_000
			}
			h.Add(ns, 1000)
			p = append(p, h)
		}
		return p
	}
	if s := latencyStep(pieces(10)); s > 1.01 {
		t.Errorf("spike counts as a step of %v", s)
	}
	if s := latencyStep(pieces(10, 11, 12, 13, 14)); s < 9 || s > 11 {
		t.Errorf("step of 10 seen as %v", s)
	}
}

func TestMemoryStepIsWhatKeysDoNotExplain(t *testing.T) {
	res := &load.Result{Result: &drive.Result{Began: time.Unix(0, 0)}}
	res.Windows.Width = growthWindow
	const perWindow, perKey = 1000, 100
	var samples []proc.Sample
	bytes := int64(0)
	for i := range 20 {
		d := time.Duration(i) * growthWindow
		samples = append(samples, proc.Sample{At: res.Began.Add(d), Bytes: bytes})
		res.Windows.Add(d, 1, perWindow)
		res.Requests += perWindow
		bytes += perWindow * perKey
	}
	if s := memoryStep(samples, res); s > 1 {
		t.Errorf("even growth has a step of %v %%", s)
	}
	for i := 10; i < len(samples); i++ {
		samples[i].Bytes += 2_000_000 // as much memory as the keys have taken, once more
	}
	if s := memoryStep(samples, res); s < 45 || s > 55 {
		t.Errorf("a step of half the growth seen as %v %%", s)
	}
}

func TestLagQuantileCountsTheMissing(t *testing.T) {
	lags := []time.Duration{time.Millisecond, 2 * time.Millisecond}
	if q := lagQuantile(lags, 4, 0.5); q != 2 {
		t.Errorf("p50 = %v", q)
	}
	if q := lagQuantile(lags, 4, 0.99); !math.IsInf(q, 1) {
		t.Errorf("p99 = %v", q)
	}
}

// Every row has a name of its own, by which -run can select it and documents can refer to it.
func TestRowNamesAreUniqueAndSelectable(t *testing.T) {
	valid := regexp.MustCompile(`^[a-z0-9-]+/[a-z0-9-]+$`)
	seen := map[string]bool{}
	for _, s := range scenarios() {
		if s.doc == "" || s.secs == 0 || s.run == nil {
			t.Errorf("%s is incomplete", s.name)
		}
		for i := range s.rows {
			name := s.rowName(i)
			if seen[name] || !valid.MatchString(name) {
				t.Errorf("bad or repeated row name %q", name)
			}
			seen[name] = true
			for _, m := range s.rows[i].musts {
				if m.kind == notBelow && !seen[s.name+"/"+m.other] {
					t.Errorf("%s compares with unknown %q", name, m.other)
				}
			}
		}
	}
}

func TestEachRowHasItsBestPeer(t *testing.T) {
	s := &scenario{name: "s", rows: []row{
		{"time", "", "s", []must{{kind: ratioAtMost, bound: 1}}},
		{"rate", "", "req/s", nil},
		{"rare", "", "s", nil},
	}}
	o := newOutcome(s, launch.Program{Variant: "a"}, launch.Program{Variant: "b"})
	o.selected = []int{0, 1, 2}
	o.values[sideOurs] = map[string][]float64{"time": {3}, "rate": {3}, "rare": {3}}
	o.values["a"] = map[string][]float64{"time": {2}, "rate": {2}}
	o.values["b"] = map[string][]float64{"time": {4}, "rate": {4}, "rare": {6}}
	text := renderReport(&options{}, nil, []*outcome{o})
	for _, want := range []string{"| 3 | 2 (a) | 1.50 | ≤ 1 × | **fail** |", "| 3 | 4 (b) | 0.75 |", "| 3 | 6 (b) | 0.50 |"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
