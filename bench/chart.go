//go:build linux

package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// headline is a row of the page that the chart shows.
type headline struct{ label, section, title string }

// panels are chosen by what users ask about, whatever the result.
var panels = []struct {
	title          string
	higherIsBetter bool
	rows           []headline
}{
	{"Throughput: higher is better", true, []headline{
		{"Default deployment: GET", "production-sync", "GET, with asynchronous peers"},
		{"Default deployment: synchronous SET", "production-sync", "SET, with asynchronous peers"},
		{"GET", "throughput", "GET by redis-benchmark"},
		{"SET", "throughput", "SET by redis-benchmark"},
		{"GET, pipelined", "pipelines", "GET by redis-benchmark, P=16"},
		{"SET, pipelined", "pipelines", "SET by redis-benchmark, P=16"},
		{"GET over TLS, pipelined", "tls", "GET by redis-benchmark, P=16"},
		{"SET into a full cache, pipelined", "eviction", "SET of 1 KB into a full cache, P=16"},
		{"GET of 200 KB", "large-values", "GET of 200 KB"},
		{"SET of 200 KB", "large-values", "SET of 200 KB"},
		{"SET with an fsync for each write", "aof", "`always`, 16 clients"},
	}},
	{"Memory, time: lower is better", false, []headline{
		{"Memory per small string", "memory", smallStrings},
		{"Memory per list element", "memory", listElements},
		{"Memory per session, compression on", "compression-memory", "sessions"},
		{"Memory under a steady load", "steady", "mixed load: RSS"},
		{"GET latency of one client", "latency", "GET, one client: p50"},
		{"Restart from a snapshot", "restart", "500 000 strings: start from an RDB file"},
		{"Restart when full, compression on", "compression", "all keys: start from the RDB file"},
		{"BGSAVE under load, no rdbcompression", "bgsave", savedStrings + ": duration"},
		{"Failover after a crash", failoverName, crashRow},
		{"Failover after a crash, with --async", failoverName, asyncCrashRow},
	}},
}

// The layout of the chart, in pixels. The axis is logarithmic, from 1/4 to 4.
const (
	chartWidth  = 800
	lineHeight  = 23
	parityX     = 470
	doublingX   = 90
	numbersX    = 668
	winColor    = "#2f81d8"
	lossColor   = "#e8873a"
	parityColor = "#9aa4af"
)

func chartX(ratio float64) float64 { return parityX + doublingX*max(-2, min(2, math.Log2(ratio))) }

// drawChart returns the headline ratios of a page as SVG. It has its own background, so that it is readable on any page.
func drawChart(page string) (string, error) {
	var b strings.Builder
	text := func(x float64, y int, attributes, words string) {
		fmt.Fprintf(&b, `<text x="%.0f" y="%d" %s>%s</text>`+"\n", x, y, attributes, html.EscapeString(words))
	}
	text(20, 30, `font-size="16" font-weight="bold"`, "kvorum relative to the better of Redis and Valkey")
	text(20, 50, `fill="#59636e"`, "Median ratio and spread. Blue: kvorum is better. Orange: it is worse. Gray: the spread includes 1.")
	y := 50
	for _, panel := range panels {
		y += lineHeight + 12
		text(20, y, `font-weight="bold"`, panel.title)
		for _, tick := range []float64{0.25, 0.5, 1, 2, 4} {
			text(chartX(tick), y, `text-anchor="middle" fill="#59636e"`, fmt.Sprint(tick, "×"))
			fmt.Fprintf(&b, `<path d="M%.0f %dv%d" stroke="#d1d9e0"/>`+"\n", chartX(tick), y+7, len(panel.rows)*lineHeight)
		}
		for _, h := range panel.rows {
			ratio, err := ratioOnPage(page, h.section, h.title)
			if err != nil {
				return "", err
			}
			y += lineHeight
			text(20, y, "", h.label)
			fmt.Fprintf(&b, `<path d="M%d %dH%.1f" stroke="%s" stroke-width="15"/>`+"\n", parityX, y-4, chartX(ratio.median), barColor(ratio, panel.higherIsBetter))
			numbers := ratioText(ratio.median)
			if ratio.low < ratio.high {
				numbers = ratio.format(ratioText)
				fmt.Fprintf(&b, `<path d="M%.1f %dv8m0 -4H%.1fm0 -4v8" stroke="#1f2328" fill="none"/>`+"\n", chartX(ratio.low), y-8, chartX(ratio.high))
			}
			text(numbersX, y, "", numbers)
		}
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">
<rect width="%[1]d" height="%[2]d" rx="8" fill="#fff" stroke="#d1d9e0"/>
%s</svg>
`, chartWidth, y+lineHeight, b.String()), nil
}

func barColor(ratio summary, higherIsBetter bool) string {
	switch {
	case ratio.low <= 1 && ratio.high >= 1:
		return parityColor
	case (ratio.median > 1) == higherIsBetter:
		return winColor
	}
	return lossColor
}
