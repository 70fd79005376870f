package loadgen

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/programs/cmdline/link"
	"kvorum/programs/loadgen/drive"
)

// progress rewrites the line that shows how a test goes.
func (p *program) progress(title string, now, whole drive.Counts) {
	line := fmt.Sprintf("%s: rps=%.1f (overall: %.1f) avg_msec=%.3f (overall: %.3f)", title, perSecond(now), perSecond(whole), average(now), average(whole))
	p.clear()
	p.printf("%s\r", line)
	p.width = len(line)
	_ = p.out.Flush() // the report returns the error
}

func perSecond(f drive.Counts) float64 { return float64(f.Requests) / f.Elapsed.Seconds() }

// average returns the mean duration in milliseconds.
func average(f drive.Counts) float64 {
	if f.Requests == 0 {
		return 0
	}
	return float64(f.SumNs) / float64(f.Requests) / 1e6
}

// clear removes the line that progress has written.
func (p *program) clear() {
	if p.width > 0 {
		p.printf("%s\r", strings.Repeat(" ", p.width))
		p.width = 0
	}
}

// msec returns nanoseconds as milliseconds with the decimals of --precision.
func (p *program) msec(ns int64) string { return fmt.Sprintf("%.*f", p.decimals, float64(ns)/1e6) }

// latencyStats returns the average, least, median, 95 %, 99 % and longest duration.
func (p *program) latencyStats(r *drive.Result) []string {
	h := &r.Hist
	mean := int64(h.Sum() / max(h.Count(), 1))
	var list []string
	for _, ns := range []int64{mean, min(h.Percentile(0), h.Max()), h.Percentile(50), h.Percentile(95), h.Percentile(99), h.Max()} {
		list = append(list, p.msec(ns))
	}
	return list
}

// report prints the result of a job. rates are the requests per second of each Tick.
func (p *program) report(j *job, r *drive.Result, rates []float64) {
	switch {
	case p.csv:
		p.printf("\"%s\",\"%.2f\",\"%s\"\n", j.title, r.Rate(), strings.Join(p.latencyStats(r), "\",\""))
	case p.quiet:
		p.clear()
		p.printf("%s: %.2f requests per second, p50=%s msec\n", j.title, r.Rate(), p.msec(r.Hist.Percentile(50)))
	default:
		p.clear()
		p.full(j, r, rates)
	}
}

func (p *program) full(j *job, r *drive.Result, rates []float64) {
	p.printf("====== %s ======\n", j.title)
	p.printf("  %d requests completed in %.2f seconds\n", r.Requests, r.Elapsed.Seconds())
	p.printf("  %d parallel clients\n  %d bytes payload\n  keep alive: %d\n", p.conns, j.size, map[bool]int{true: 0, false: 1}[p.renew])
	if p.rate > 0 {
		p.printf("  %.0f requests per second scheduled; latency is measured from the scheduled time\n", p.rate)
	}
	if p.cluster {
		kind := p.nodeKind()
		if p.replicas == "no" {
			kind = "masters"
		}
		p.printf("  cluster mode: yes (%d %s)\n", len(p.servers), kind)
	}
	for _, line := range p.config {
		p.printf("  %s\n", line)
	}
	p.printf("  multi-thread: %s\n", map[bool]string{true: "yes", false: "no"}[p.threads > 0])
	if p.threads > 0 {
		p.printf("  threads: %d\n", p.threads)
	}
	if p.limit > 0 {
		p.rateSummary(r, rates)
	}
	p.printf("\nLatency by percentile distribution:\n")
	p.percentiles(r)
	p.printf("\nCumulative distribution of latencies:\n")
	p.cumulative(r)
	p.printf("\nSummary:\n  throughput summary: %.2f requests per second\n  latency summary (msec):\n", r.Rate())
	p.printf("    %9s %9s %9s %9s %9s %9s\n    ", "avg", "min", "p50", "p95", "p99", "max")
	for i, f := range p.latencyStats(r) {
		if i > 0 {
			p.printf(" ")
		}
		p.printf("%9s", f)
	}
	p.printf("\n")
}

// rateSummary prints how close a run came to --rps.
func (p *program) rateSummary(r *drive.Result, rates []float64) {
	if len(rates) == 0 { // the run was shorter than a Tick
		rates = []float64{r.Rate()}
	}
	slices.Sort(rates)
	p.printf("\nRPS Summary:\n  target RPS: %.2f\n  RPS distribution (reqs/sec):\n", float64(p.limit))
	p.printf("    %9s %9s %9s %9s %9s %9s\n    %9.3f", "avg", "min", "p50", "p95", "p99", "max", r.Rate())
	for _, percent := range []int{0, 50, 95, 99, 100} {
		p.printf(" %9.3f", rates[min(len(rates)*percent/100, len(rates)-1)])
	}
	p.printf("\n")
}

// line prints how many requests took at most ns nanoseconds.
func (p *program) line(percent float64, ns int64, count uint64) {
	p.printf("%3.3f%% <= %s milliseconds (cumulative count %d)\n", percent, p.msec(ns), count)
}

// percentiles prints durations for 0, 50, 75, 87.5 … percent, each half as far from 100 as the one
// before.
func (p *program) percentiles(r *drive.Result) {
	total, count, percent := r.Hist.Count(), uint64(0), 0.0
	r.Hist.Each(func(top int64, n uint64) {
		count += n
		reached := 100 * float64(count) / float64(total)
		if reached < percent || count == total {
			return
		}
		p.line(percent, top, count)
		for percent <= reached {
			percent = 100 - (100-percent)/2
		}
	})
	p.line(100, r.Hist.Max(), total)
}

// cumulative prints how many requests took at most 0.1 ms, 0.2 ms and so on, from 2 ms on in whole
// milliseconds.
func (p *program) cumulative(r *drive.Result) {
	step := 100 * time.Microsecond
	limit, total, count, shown := step, r.Hist.Count(), uint64(0), uint64(0)
	show := func() {
		if count != shown {
			p.line(100*float64(count)/float64(total), int64(limit), count)
			shown = count
		}
	}
	r.Hist.Each(func(top int64, n uint64) {
		for time.Duration(top) > limit {
			show()
			if limit >= 2*time.Millisecond {
				step = time.Millisecond
			}
			limit += step
		}
		count += n
	})
	show()
}

// compare measures a job on both servers in turn and prints how many times as fast the first one is.
// The ratio is the median of the rounds, so that a disturbance of one round does not count.
func (p *program) compare(j *job) error {
	sides := [2][]link.Shard{p.servers, {{Target: *p.other}}}
	if err := j.prepare(slices.Concat(sides[:]...)); err != nil {
		return err
	}
	var rates, medians [2][]float64
	var speed, delay []float64
	for round := range p.rounds {
		for turn := range sides {
			side := (turn + int(round)) % 2 // each server begins as often as the other one
			r, err := p.load(j, sides[side]).Do()
			if err != nil {
				return err
			}
			rates[side] = append(rates[side], r.Rate())
			medians[side] = append(medians[side], float64(r.Hist.Percentile(50))/1e6)
		}
		speed = append(speed, rates[0][round]/rates[1][round])
		delay = append(delay, medians[0][round]/medians[1][round])
	}
	if p.csv {
		p.printf("\"%s\",\"%.2f\",\"%.2f\",\"%.3f\",\"%.3f\",\"%.3f\"\n", j.title, drive.Median(rates[0]), drive.Median(rates[1]), drive.Median(speed), slices.Min(speed), slices.Max(speed))
		return nil
	}
	p.printf("%s: %.2f and %.2f requests per second, ratio %.2f [%.2f-%.2f]; p50=%.3f and %.3f msec, ratio %.2f\n",
		j.title, drive.Median(rates[0]), drive.Median(rates[1]), drive.Median(speed), slices.Min(speed), slices.Max(speed), drive.Median(medians[0]), drive.Median(medians[1]), drive.Median(delay))
	return nil
}
