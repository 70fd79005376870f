//go:build linux

package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
)

// The metrics of a window:
//
//	RSS               the mean of the samples
//	CPU per request   the CPU time of the process, divided by all requests of the load, whichever process has got them
//	disk use          the mean from the end of the window's first AOF rewrite to the end of its last one. Disk use is a sawtooth, and
//	                  the mean of whole teeth does not depend on where the window cuts it. Without two rewrites, the mean of the window

const (
	windowCount            = 4
	baseWindow, lastWindow = 1, windowCount - 1
	growthMax              = 0.1

	// In a fullWindow, the load causes several rewrites on each server of the local deployment, so its disk use is always checked.
	// Otherwise the base window needs rewritesMin. The last window then has two, unless the server has stopped rewriting.
	fullWindow  = 5 * time.Minute
	rewritesMin = 3

	// diskSlackMB is growth that is not checked: a Sentinel's files are so small that a few lines of its log are a tenth.
	diskSlackMB = 0.01
)

var errAged = errors.New("more than a tenth higher in the last window than in the second one")

// row is one metric of one process in each window.
type row struct {
	process, metric string
	values          [windowCount]float64
	slack           float64 // growth that is allowed beside growthMax
	notChecked      string  // why not; "" if the row is checked
}

func (r row) hasAged() bool {
	return r.notChecked == "" && r.values[lastWindow] > r.values[baseWindow]*(1+growthMax)+r.slack
}

// perWindow applies a statistic to each window. Neighbouring windows share the sample between them.
func perWindow(samples []sample, statistic func([]sample) float64) (values [windowCount]float64) {
	length := (len(samples) - 1) / windowCount
	for i := range values {
		values[i] = statistic(samples[i*length : (i+1)*length+1])
	}
	return values
}

func mean(window []sample, value func(sample) float64) (sum float64) {
	for _, s := range window {
		sum += value(s)
	}
	return sum / float64(len(window))
}

func rssMB(window []sample) float64 {
	return mean(window, func(s sample) float64 { return s.rssBytes / 1e6 })
}

func diskMB(window []sample) float64 {
	var ends []int
	for i := 1; i < len(window); i++ {
		if window[i].rewrites > window[i-1].rewrites {
			ends = append(ends, i)
		}
	}
	if len(ends) >= 2 {
		window = window[ends[0]:ends[len(ends)-1]]
	}
	return mean(window, func(s sample) float64 { return s.diskBytes / 1e6 })
}

func rewrites(window []sample) float64 {
	return float64(window[len(window)-1].rewrites - window[0].rewrites)
}

func cpuMicroseconds(window []sample) float64 {
	first, last := window[0], window[len(window)-1]
	return 1e6 * (last.cpuSeconds - first.cpuSeconds) / float64(last.requests-first.requests)
}

func requestRate(window []sample) float64 {
	first, last := window[0], window[len(window)-1]
	return float64(last.requests-first.requests) / last.at.Sub(first.at).Seconds()
}

const (
	cpuMetric   = "CPU per request, µs"
	forContext  = "for information"
	tooFewTeeth = "not judged: too few rewrites"
)

// generatorRows describe the load. If its own CPU per request has changed, so has the speed of the machine.
func generatorRows(samples []sample) []row {
	return []row{
		{process: "the load", metric: "requests/s", values: perWindow(samples, requestRate), notChecked: forContext},
		{process: "the load", metric: cpuMetric, values: perWindow(samples, cpuMicroseconds), notChecked: forContext},
	}
}

// processRows returns the rows of the metrics that are known of a process. isLocal says that this program has started it.
func processRows(process string, samples []sample, isLocal bool) []row {
	rows := []row{{process: process, metric: cpuMetric, values: perWindow(samples, cpuMicroseconds)}}
	last := samples[len(samples)-1]
	if last.rssBytes > 0 {
		rows = append(rows, row{process: process, metric: "RSS, MB", values: perWindow(samples, rssMB)})
	}
	disk := row{process: process, metric: "disk use, MB", values: perWindow(samples, diskMB), slack: diskSlackMB}
	switch {
	case last.hasAOF:
		teeth := row{process: process, metric: "AOF rewrites", values: perWindow(samples, rewrites), notChecked: forContext}
		mustRewrite := isLocal && len(samples) > windowCount*int(fullWindow/sampleGap)
		if !mustRewrite && teeth.values[baseWindow] < rewritesMin {
			disk.notChecked = tooFewTeeth
		}
		rows = append(rows, disk, teeth)
	case last.diskBytes > 0:
		rows = append(rows, disk)
	}
	return rows
}

// report prints the table, and returns errAged with the rows that have grown too much.
func report(out io.Writer, rows []row) error {
	var aged []string
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "process\tfigure\twindow 1\twindow 2\twindow 3\twindow 4\t2 to 4\t")
	for _, r := range rows {
		fmt.Fprintf(table, "%s\t%s\t", r.process, r.metric)
		for _, value := range r.values {
			fmt.Fprintf(table, "%.4g\t", value)
		}
		if base := r.values[baseWindow]; base > 0 {
			fmt.Fprintf(table, "%+.1f %%", 100*(r.values[lastWindow]/base-1))
		}
		verdict := r.notChecked
		if r.hasAged() {
			verdict = "FAILED"
			aged = append(aged, r.process+": "+r.metric)
		}
		fmt.Fprintf(table, "\t%s\n", verdict)
	}
	if err := table.Flush(); err != nil || len(aged) == 0 {
		return err
	}
	return fmt.Errorf("%w:\n  %s", errAged, strings.Join(aged, "\n  "))
}
