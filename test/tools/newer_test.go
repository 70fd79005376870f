package tools

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// ask returns what the command-line client prints for a line of arguments.
func ask(t *testing.T, s *peer.Server, args string) string {
	t.Helper()
	return kvorum(t, append([]string{"cli", "-s", s.Sock()}, strings.Fields(args)...)...)
}

func benchmark(t *testing.T, s *peer.Server, args string) string {
	t.Helper()
	return kvorum(t, append([]string{"benchmark", "-s", s.Sock()}, strings.Fields(args)...)...)
}

func TestClientHasTheOptionsOfNewerVersions(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t, "--maxmemory-policy", "allkeys-lfu")
	if out := ask(t, s, "--name joe -3 -n 2 CLIENT INFO"); !regexp.MustCompile(` name=joe .* db=2 .* resp=3`).MatchString(out) {
		t.Errorf("--name: %s", out)
	}
	badName := call{name: "redis-cli", ours: true, args: []string{"-s", s.Sock(), "--name", "a b", "PING"}}
	if r := badName.run(t); r.out != "PONG\n" || r.status != 0 || !strings.HasPrefix(r.err, "CLIENT SETNAME failed: ERR Client names") {
		t.Errorf("a bad name: %+v", r)
	}
	benchmark(t, s, "-n 30 -r 30 --sequential -t set")
	for args, want := range map[string]int{"--hotkeys": 16, "--hotkeys-count 2": 2, "--hotkeys-count 20": 20} {
		if out := ask(t, s, args); strings.Count(out, "hot key found with counter") != want {
			t.Errorf("%s:\n%s", args, out)
		}
	}
	state := call{name: "redis-cli", ours: true, args: []string{"-s", s.Sock()}, stdin: ":get pubsub\nSUBSCRIBE a\n:get pubsub\n"}
	if r := state.run(t); r.out != "0\nsubscribe\na\n1\n1\n" {
		t.Errorf(":get pubsub: %+v", r)
	}
}

// Without arguments UNSUBSCRIBE is confirmed once per channel, and the subscribed mode lasts while any kind of subscription does.
func TestClientLeavesSubscribedModeWithTheLastSubscription(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	const lines = "SUBSCRIBE a b a\nPSUBSCRIBE p* q*\nSSUBSCRIBE s t\nSUNSUBSCRIBE\n:get pubsub\nSSUBSCRIBE s\nUNSUBSCRIBE\nPUNSUBSCRIBE\n:get pubsub\n" +
		"UNSUBSCRIBE\nSUNSUBSCRIBE\n:get pubsub\nECHO done\n"
	confirmation := regexp.MustCompile(`(?m)^"[a-z]*subscribe",.*\n`)
	for _, protocol := range []string{"-2", "-3"} {
		c := call{name: "redis-cli", ours: true, args: []string{"-s", s.Sock(), "--csv", protocol}, stdin: lines}
		r := c.run(t)
		if len(confirmation.FindAllString(r.out, -1)) != 16 || confirmation.ReplaceAllString(r.out, "") != "1\n1\n0\n\"done\"\n" {
			t.Errorf("%s: %+v", protocol, r)
		}
	}
}

// The lists are those that valkey-benchmark 9.1 leaves, but for the bytes of __data__.
func TestBenchmarkFillsPlaceholdersAndSequences(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	for _, step := range []struct{ args, want string }{
		{"-n 3 -r 5 --sequential RPUSH l __rand_int__ __rand_int__ __rand_1st__ __rand_1st__ __rand_9th__", "0 1 0 0 0 2 3 1 1 1 4 0 2 2 2"},
		{"-n 1 -d 2 RPUSH l __rand_int__ __rand_1st__ a__data__b__data__", "__rand_int__ __rand_1st__ axxbxx"},
		{"-n 4 -r 9 --sequential -- 2 RPUSH l __rand_1st__ ; RPUSH l b", "0 0 b 1 1 b"},
		{"-n 4 -P 2 RPUSH l a ; RPUSH l b", "a b a b"},
		{"-n 4 --rps 1000 RPUSH l a ; RPUSH l b", "a b a b"},
		// It lacks --rate, and cannot send a semicolon.
		{"-n 4 --rate 1000 RPUSH l a ; RPUSH l b", "a b a b"},
		{"-n 1 RPUSH l ;", ";"},
	} {
		ask(t, s, "DEL l")
		benchmark(t, s, "-q -c 1 "+step.args)
		list := strings.Fields(strings.ReplaceAll(ask(t, s, "LRANGE l 0 -1"), "00000000000", ""))
		if !slices.Equal(list, strings.Fields(step.want)) {
			t.Errorf("%s: %q, want %s", step.args, list, step.want)
		}
	}
	benchmark(t, s, "-q -n 1000 -r 1000 --sequential --threads 2 -P 3 -t zadd")
	if n := ask(t, s, "ZCARD myzset"); n != "1000\n" {
		t.Errorf("--sequential adds %s members", n)
	}
}

func TestBenchmarkKeepsToItsLimit(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	for _, more := range []string{"-c 1", "-c 7 -P 4 --threads 2", "-c 2 -k 0"} {
		ask(t, s, "DEL n")
		began := time.Now()
		out := benchmark(t, s, "--rps 200 -n 50 "+more+" INCR n")
		if took := time.Since(began); took < 250*time.Millisecond {
			t.Errorf("%s: done after %v", more, took)
		}
		if n := ask(t, s, "GET n"); n != "50\n" || !strings.Contains(out, " 50 requests completed") || !strings.Contains(out, "target RPS: 200.00") {
			t.Errorf("%s: the server has got %s%s", more, n, out)
		}
	}
	// Connections whose turn is days away do not keep the run from ending.
	benchmark(t, s, "--rps 1 -P 100000 -c 4 --warmup 0.1 --duration 0.1 PING")
}

func TestBenchmarkLoadsAndCallsFunctions(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t, "--slowlog-log-slower-than", "0")
	benchmark(t, s, "-q -n 2 -t function_load --num-functions 3")
	if out := ask(t, s, "FUNCTION LIST"); strings.Count(out, "foo") != 3 {
		t.Errorf("FUNCTION LIST:\n%s", out)
	}
	ask(t, s, "FUNCTION FLUSH")
	benchmark(t, s, "-q -n 2 -t fcall --num-keys-in-fcall 2")
	if out := ask(t, s, "SLOWLOG GET 10"); strings.Count(out, "fcall\nfoo1\n2\nkey1\nkey2\n") != 2 {
		t.Errorf("SLOWLOG GET:\n%s", out)
	}
}

func TestBenchmarkReadsFromReplicas(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, "kk", "kk")
	first := c.Masters[0]
	run := func(args string) result {
		b := call{name: "redis-benchmark", ours: true, args: strings.Fields("-h 127.0.0.1 -p " + strconv.Itoa(first.Port) + " --cluster -q -c 4 -n 40 --threads 1 " + args)}
		return b.run(t)
	}
	if r := run("-t set,fcall --num-keys-in-fcall 2"); r.status != 0 {
		t.Fatalf("%+v", r)
	}
	c.Until("CLUSTER SLOTS lists the replicas", func() bool {
		rows := first.Must("CLUSTER", "SLOTS").Elems
		return len(rows) == 2 && len(rows[0].Elems) == 4 && len(rows[1].Elems) == 4
	})
	served := regexp.MustCompile(`cmdstat_get:calls=[1-9].*rejected_calls=0`)
	for _, mode := range []string{"no", "yes", "all"} {
		for _, n := range c.Nodes() {
			n.Must("CONFIG", "RESETSTAT")
		}
		if r := run("-t get --rfr " + mode); r.status != 0 {
			t.Fatalf("--rfr %s: %+v", mode, r)
		}
		for _, n := range c.Nodes() {
			stats := n.Must("INFO", "commandstats").Str
			if want := mode == "all" || slices.Contains(c.Replicas, n) == (mode == "yes"); served.Match(stats) != want {
				t.Errorf("--rfr %s: port %d has\n%s", mode, n.Port, stats)
			}
		}
	}
	if r := run("-t set --rfr yes"); r.status != 1 || !strings.Contains(r.err, "a replica accepts only reads") {
		t.Errorf("writes: %+v", r)
	}
}

func TestOptionsThatCannotWorkAreRefused(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	for line, want := range map[string]string{
		"redis-cli --vset-recall k":                "--vset-recall: not supported",
		"redis-cli --mptcp PING":                   "--mptcp: not supported",
		"redis-cli --hotkeys-count 0":              "at least one key",
		"redis-benchmark --mptcp":                  "--mptcp: not supported",
		"redis-benchmark --fuzz-mode x":            "--fuzz-mode: not supported",
		"redis-benchmark --rfr yes":                "--rfr needs --cluster",
		"redis-benchmark --rfr maybe":              "is none of no, yes, all",
		"redis-benchmark --rps 5 --rate 5":         "exclude each other",
		"redis-benchmark --sequential --skew 0.5":  "exclude each other",
		"redis-benchmark 9223372036854775807 PING": "too many repetitions",
	} {
		words := strings.Fields(line)
		c := call{name: words[0], ours: true, args: append([]string{"-s", s.Sock()}, words[1:]...)}
		if r := c.run(t); r.status != 1 || !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v", line, r)
		}
	}
}
