//go:build linux

package tools

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"kvorum/test/peer"
)

// Modes that end only with Ctrl-C, and what the screen shows of both programs after a while.
var endlessModes = map[string]*regexp.Regexp{
	"--lru-test 100":              regexp.MustCompile(`^\d+ Gets/sec \| Hits: \d+ \(\d+\.\d\d%\) \| Misses: \d+ \(\d+\.\d\d%\)\n\d`),
	"--latency":                   regexp.MustCompile(`^min: \d+, max: \d+, avg: \d+\.\d\d \(\d+ samples\)\n$`),
	"--latency-history -i 0.2":    regexp.MustCompile(`^min: \d+, max: \d+, avg: \d+\.\d\d \(\d+ samples\) -- 0\.\d\d seconds range\nmin`),
	"--stat -i 0.05":              regexp.MustCompile(`^-+ data -+ -+ load -+ - child -\nkeys +mem +clients blocked requests +connections\n\d+ +\d+\.\d\d[KM] +\d+ +0 +\d+ \(\+0\) +\d+\n\d+ +.* \(\+\d\) `),
	"--latency-dist -i 0.2":       regexp.MustCompile(`^-+\n(?s:.*)From 0 to 100%:\n-+\n\.-\*#123456789ABCDEFGHIJKLMNOPQ\?\n\.-`),
	"--latency-dist --mono -i .2": regexp.MustCompile(`^-+\n(?s:.*)From 0 to 100%:\n-+\n\.-\*#123456789ABCDEFGHIJKLMNOPQ\?\n\.-`),
}

func TestEndlessModesPrintWhatRedisCliPrints(t *testing.T) {
	t.Parallel()
	s := peer.StartOracle(t)
	c, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.DoChecked("SET", "k", "v"); err != nil {
		t.Fatal(err)
	}
	for mode, want := range endlessModes {
		for _, ours := range []bool{false, true} {
			c := call{name: "redis-cli", ours: ours, args: append([]string{"-s", s.Sock()}, strings.Fields(mode)...)}
			term := c.open(t)
			term.awaitMatch(want)
			term.press(ctrlC)
			select {
			case <-term.done:
			case <-time.After(limit):
				t.Errorf("%s, ours %v: Ctrl-C does not end the program", mode, ours)
			}
		}
	}
}

// --keystats, which redis-cli has since version 8, finds the largest keys and counts all.
func TestKeyStatsKnowsTheLargestKeys(t *testing.T) {
	t.Parallel()
	s := peer.StartOracle(t)
	c, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, words := range []string{"DEBUG POPULATE 500 key 10", "SET second " + strings.Repeat("x", 3000), "RPUSH first " + strings.Repeat("y ", 5000)} {
		if _, err := c.DoChecked(strings.Fields(words)...); err != nil {
			t.Fatal(err)
		}
	}
	stats := call{name: "redis-cli", ours: true, args: []string{"-s", s.Sock(), "--keystats", "--top", "2"}}
	r := stats.run(t)
	for _, want := range []string{
		`(?m)^  1 +\d+ bytes  list   "first"\n  2 +\d+ bytes  string "second"\n\n`,
		`(?m)^ +100\.0% +\d+ +7\n`,
		`(?m)^list +1 +0\.20% +\d+ +\d+\.00 +5000 +5000\.00  5000 "first"\n`,
		`(?m)^string +501 +99\.80% .* 3000 "second"\n`,
		`(?m)^Sampled 502 keys of 502\.\n`,
	} {
		if !regexp.MustCompile(want).MatchString(r.out) {
			t.Errorf("no %s in\n%s", want, r.out)
		}
	}
}
