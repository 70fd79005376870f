//go:build linux

package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/bench/load"
)

func TestParseStandardCSV(t *testing.T) {
	out := "WARNING: Could not fetch server CONFIG\n\"test\",\"rps\",\"avg_latency_ms\"\n\"SETEX key:__rand_int__ 1, x\",\"697674.38\",\"1.065\"\n"
	if rps, err := load.CSVColumn(out, "rps"); err != nil || rps != 697674.38 {
		t.Errorf("rps = %v, %v", rps, err)
	}
	if _, err := load.CSVColumn("nothing", "rps"); err == nil {
		t.Error("no table: no error")
	}
}

// rowsOf runs a function as a section.
func rowsOf(t *testing.T, o options, measure func(*run)) ([]row, error) {
	return measureSection(t.Context(), &o, section{seconds: 60, measure: measure})
}

func TestEachRowHasItsBetterPeer(t *testing.T) {
	values := map[string][2]float64{"kvorum": {100, 10}, "earlier": {900, 1}, "Redis": {80, 40}, "Valkey": {50, 5}, "Redis, I/O": {10, 90}, "Valkey, I/O": {79, 90}}
	calls := map[string]int{}
	rows, err := rowsOf(t, options{earlier: "old"}, func(r *run) {
		r.compare("GET", bursts, r.withAllPeers(), func(s *side) metrics {
			calls[s.Name]++
			drift := float64(calls[s.Name]) // the same for all sides of a round
			return metrics{requestRate(values[s.Name][0] * drift), cost("CPU", values[s.Name][1]*drift, "µs")}
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"| GET | 500 requests/s | Redis | 1.25 (1.25–1.25) | higher |", "| GET: CPU | 50 µs | Valkey | 2.00 (2.00–2.00) | lower |"} {
		if got := rows[i].markdown(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if calls["Redis, I/O"] != qualifyingRounds || calls["Valkey, I/O"] != bursts || calls["earlier"] != bursts {
		t.Errorf("only the clear loser may drop out; rounds: %v", calls)
	}
}

func TestSpreadOmitsTheOuterQuarters(t *testing.T) {
	for want, values := range map[string][]float64{"1 230 000 (one run)": {1_234_567}, "2 (0.123–9000)": {9000, 0.1234, 2}, "5 (3–7)": {9, 8, 7, 6, 5, 4, 3, 2, 1}} {
		if got := summarize(len(values), func(i int) float64 { return values[i] }).format(numberText); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestBrokenSectionIsCleanedUp(t *testing.T) {
	for want, fault := range map[string]func(*run){
		"refused":        func(r *run) { r.parallel(2, func(i int) { r.require(i == 0, "refused") }) },
		"panic":          func(*run) { panic("bug") },
		"not done after": func(*run) { <-t.Context().Done() },
	} {
		var o options
		if want == "not done after" {
			o.timeout = time.Millisecond
		}
		cleaned := make(chan struct{})
		_, err := rowsOf(t, o, func(r *run) {
			r.cleanup(func() { close(cleaned) })
			fault(r)
		})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		<-cleaned
	}
}

func read(t *testing.T, file string) string {
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestReadmesShowThePagesFigures(t *testing.T) {
	page := read(t, "../"+published)
	if chart, err := drawChart(page); chart != read(t, "../docs/benchmarks.svg") {
		t.Errorf("the chart is not that of the page (%v)", err)
	}
	for _, name := range readmes {
		readme := read(t, "../"+name)
		if want, err := withFailures(readme, page); want != readme {
			t.Errorf("the table of failures in %s is not that of the page (%v)", name, err)
		}
	}
}

func TestPauseRangeKeepsTheDecimal(t *testing.T) {
	const measured = "| a | Sentinel | 0.6 / 0.9 s | 6.8 s, 3 lost | 7.0 s |\n| a | Cluster | 0.6 / 0.6 s | 0.6 s | > 15 s |\n| b | Cluster | 9.0 s | 9.0 s | 0.1 s |\n"
	for column, want := range []string{"0.6", "0.6–6.8", "7.0–> 15"} {
		if got, err := pauseRange(measured, []string{"a"}, column); got != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}

// Every section has its place on the real page, the prose stays, and the chart shows what the tables say.
func TestPublish(t *testing.T) {
	original, base := read(t, "../docs/benchmarks.md"), filepath.Join(t.TempDir(), "page")
	if err := os.WriteFile(base+".md", []byte(original), 0o600); err != nil {
		t.Fatal(err)
	}
	rows := map[string][]row{}
	for _, panel := range panels {
		for _, h := range panel.rows {
			rows[h.section] = append(rows[h.section], row{title: h.title, baseline: "Redis", ratio: summary{1.5, 1.25, 1.75, longRuns}})
		}
	}
	for _, s := range sections {
		if err := publish(base+".md", s.name, rows[s.name], "a machine"); err != nil {
			t.Fatal(err)
		}
	}
	blocks := regexp.MustCompile(`(?s)<!-- bench:.*?<!-- /bench -->`)
	if prose := blocks.Split(original, -1); len(prose) != len(sections)+1 || !slices.Equal(prose, blocks.Split(read(t, base+".md"), -1)) {
		t.Error("the prose has changed, or the page has a table that no section writes")
	}
	if strings.Count(read(t, base+".md"), "\na machine\n") != len(sections) {
		t.Error("not each table names its machine")
	}
	chart := read(t, base+".svg")
	if err := xml.Unmarshal([]byte(chart), new(struct{})); err != nil {
		t.Error(err)
	}
	if strings.Count(chart, winColor) != len(panels[0].rows) || strings.Count(chart, lossColor) != len(panels[1].rows) || !strings.Contains(chart, "1.50 (1.25–1.75)") {
		t.Errorf("wrong chart:\n%s", chart)
	}
	if publish(base+".md", "unknown", nil, "") == nil {
		t.Error("a table without markers is no error")
	}
}

func TestQuickRunLeavesThePageAlone(t *testing.T) {
	o, err := parseFlags([]string{"-quick", "-run", "^backup", "-skip", "history"})
	if err != nil || o.page != "" || len(o.sections) != 1 {
		t.Errorf("%+v, %v", o, err)
	}
}

func TestCellShowsMediansAndAllLosses(t *testing.T) {
	c := cell{outcomes: []outcome{{[]float64{9, 17}, 2}, {[]float64{0.5, 1}, 0}, {[]float64{0.71, 18}, 1}}}
	if got, want := c.text(), "0.7 / > 15 s, 3 lost"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
