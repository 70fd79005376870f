package tools

import (
	"encoding/csv"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

var (
	number     = regexp.MustCompile(`\d+(\.\d+)?|\binf\b`) // a test that took less than 1 ms has inf requests per second
	blanks     = regexp.MustCompile(` +`)
	xadd       = regexp.MustCompile(`====== XADD ======\n(.*\n)*?.*\(msec\):\n.*\n.*\n|"XADD".*\n|XADD: .*\n`)
	histograms = regexp.MustCompile(`(?m)^#(\.#)?%.*\n|^.*rps=.*\r|^ +\r`)
)

// shape returns the output of a benchmark without numbers, progress and lines of histograms.
func shape(out string) string {
	return blanks.ReplaceAllString(histograms.ReplaceAllString(number.ReplaceAllString(out, "#"), ""), " ")
}

// Scripts read the report of redis-benchmark by its words.
func TestBenchmarkPrintsWhatRedisBenchmarkPrints(t *testing.T) {
	t.Parallel()
	s := peer.StartOracle(t)
	for _, args := range []string{"-n 200 -c 5", "-n 200 -c 5 -t set,get,lrange -d 100", "-n 200 -q -P 4 -r 100", "-n 200 --csv", "-n 50 -q SET x __rand_int__", "-n 100 -r 10 HSET h f v",
		"-n 10 NONSENSE", "-n 100 -k 0 -q -t ping", "-n 100 --threads 2 -t set -3", "-n 20 -q -x SET k"} {
		c := call{name: "redis-benchmark", stdin: "a value", args: append([]string{"-s", s.Sock()}, strings.Fields(args)...)}
		want := c.run(t)
		c.ours = true
		have := c.run(t)
		if strings.Contains(args, "NONSENSE") { // the error leaves a line of progress behind
			want.out = ""
		}
		if !strings.Contains(want.out, "XADD") { // the test of this name came with a later version
			have.out = xadd.ReplaceAllString(have.out, "")
		}
		if shape(have.out) != shape(want.out) || have.status != want.status || !strings.HasPrefix(have.err, want.err) {
			t.Errorf("redis-benchmark %s prints\n%s%sstatus %d, want\n%s%sstatus %d", args, shape(have.out), have.err, have.status, shape(want.out), want.err, want.status)
		}
	}
}

// The server counts exactly the requests that were asked for, with random keys in the whole range.
func TestBenchmarkSendsWhatWasAsked(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	c, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	run := func(args string) string {
		if _, err := c.DoChecked("FLUSHALL"); err != nil {
			t.Fatal(err)
		}
		if _, err := c.DoChecked("CONFIG", "RESETSTAT"); err != nil {
			t.Fatal(err)
		}
		b := call{name: "redis-benchmark", ours: true, args: append([]string{"-s", s.Sock()}, strings.Fields(args)...)}
		r := b.run(t)
		if r.status != 0 {
			t.Fatalf("%s: %+v", args, r)
		}
		return r.out
	}
	calls := func(command string) int {
		v, err := c.DoChecked("INFO", "commandstats")
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(v.Str), "cmdstat_"+command+":calls=")
		n, _ := strconv.Atoi(number.FindString(rest)) // 0 if there is no such line
		return n
	}
	run("-n 10007 -c 7 -P 16 -r 50 --threads 2 -t set")
	if n := calls("set"); n != 10007 {
		t.Errorf("%d calls of SET", n)
	}
	if v, err := c.DoChecked("DBSIZE"); err != nil || v.Int != 50 {
		t.Errorf("%d keys, %v", v.Int, err)
	}
	run("-n 10000 --mix get:9,set:1 -r 1000 --skew 0.99")
	if set, get := calls("set"), calls("get"); set+get != 10000 || set < 800 || set > 1200 {
		t.Errorf("%d SET and %d GET", set, get)
	}
	rows, err := csv.NewReader(strings.NewReader(run("--rate 2000 --duration 1 --csv -t get"))).ReadAll()
	if err != nil || len(rows) != 2 {
		t.Fatal(rows, err)
	}
	if rate, err := strconv.ParseFloat(rows[1][1], 64); err != nil || rate < 1500 || rate > 2500 {
		t.Errorf("%s requests per second instead of 2000", rows[1][1])
	}
}

// A request that waited for its turn counts from when it was due. The server stands still for a while,
// so requests that were due at its beginning took at least as long, although nobody could send them.
func TestFixedRateShowsStalls(t *testing.T) {
	t.Parallel()
	s := peer.StartOracle(t)
	b := call{name: "redis-benchmark", ours: true, args: []string{"-s", s.Sock(), "--rate", "1000", "-n", "1000", "-c", "1", "--csv", "DEBUG", "SLEEP", "0.002"}}
	rows, err := csv.NewReader(strings.NewReader(b.run(t).out)).ReadAll()
	if err != nil || len(rows) != 2 {
		t.Fatal(rows, err)
	}
	// Each request takes 2 ms and one is due each millisecond: the last ones wait for about a second.
	if longest, err := strconv.ParseFloat(rows[1][7], 64); err != nil || longest < 500 {
		t.Errorf("the longest request took %s ms", rows[1][7])
	}
}

func TestCompareNamesTheRatio(t *testing.T) {
	t.Parallel()
	s := peer.StartOracle(t)
	b := call{name: "redis-benchmark", ours: true, args: []string{"-s", s.Sock(), "--compare", s.Sock(), "--rounds", "2", "-n", "1000", "-t", "set"}}
	if r := b.run(t); !regexp.MustCompile(`^SET: .* requests per second, ratio \d+\.\d\d \[.*\]; p50=`).MatchString(r.out) {
		t.Errorf("%+v", r)
	}
}
