package loadgen

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvorum/programs/loadgen/drive"
	"kvorum/resp"
)

// test is one of the standard tests. In its words VALUE stands for a value of -d bytes and SCORE for a
// random number, or 0 without -r; LIBRARY for a library of functions, KEYS for the keys of FCALL; @ is followed by the hash tag in a cluster.
type test struct {
	name   string   // as -t has it
	groups []string // other names that choose it
	title  string
	words  string
}

// tests are in the order in which they run.
var tests = []test{
	{"ping_inline", []string{"ping"}, "PING_INLINE", ""},
	{"ping_mbulk", []string{"ping"}, "PING_MBULK", "PING"},
	{"set", nil, "SET", "SET key@:__rand_int__ VALUE"},
	{"get", nil, "GET", "GET key@:__rand_int__"},
	{"incr", nil, "INCR", "INCR counter@:__rand_int__"},
	{"lpush", nil, "LPUSH", "LPUSH mylist@ VALUE"},
	{"rpush", nil, "RPUSH", "RPUSH mylist@ VALUE"},
	{"lpop", nil, "LPOP", "LPOP mylist@"},
	{"rpop", nil, "RPOP", "RPOP mylist@"},
	{"sadd", nil, "SADD", "SADD myset@ element:__rand_int__"},
	{"hset", nil, "HSET", "HSET myhash@ element:__rand_int__ VALUE"},
	{"spop", nil, "SPOP", "SPOP myset@"},
	{"zadd", nil, "ZADD", "ZADD myzset@ SCORE element:__rand_int__"},
	{"zpopmin", nil, "ZPOPMIN", "ZPOPMIN myzset@"},
	{"lpush_lrange", []string{"lrange", "lrange_100", "lrange_300", "lrange_500", "lrange_600"}, "LPUSH (needed to benchmark LRANGE)", "LPUSH mylist@ VALUE"},
	{"lrange_100", []string{"lrange"}, "LRANGE_100 (first 100 elements)", "LRANGE mylist@ 0 99"},
	{"lrange_300", []string{"lrange"}, "LRANGE_300 (first 300 elements)", "LRANGE mylist@ 0 299"},
	{"lrange_500", []string{"lrange"}, "LRANGE_500 (first 500 elements)", "LRANGE mylist@ 0 499"},
	{"lrange_600", []string{"lrange"}, "LRANGE_600 (first 600 elements)", "LRANGE mylist@ 0 599"},
	{"mset", nil, "MSET (10 keys)", "MSET" + strings.Repeat(" key@:__rand_int__ VALUE", 10)},
	{"mget", nil, "MGET (10 keys)", "MGET" + strings.Repeat(" key@:__rand_int__", 10)},
	{"xadd", nil, "XADD", "XADD mystream@ * myfield VALUE"},
	{"function_load", nil, "FUNCTION LOAD", "function load replace LIBRARY"},
	{"fcall", nil, "FCALL", "fcall foo1 KEYS"},
}

// onRequest are the tests that only valkey-benchmark has. They run if they are named: proxies and older servers have no functions.
//
// COMPAT: benchmark-valkey-tests: valkey-benchmark runs them by default.
var onRequest = []string{"mget", "function_load", "fcall"}

func findTest(name string) *test {
	i := slices.IndexFunc(tests, func(t test) bool { return t.name == name })
	if i < 0 {
		return nil
	}
	return &tests[i]
}

// isTest reports whether a name chooses a test.
func isTest(name string) bool {
	return slices.ContainsFunc(tests, func(t test) bool { return t.name == name || slices.Contains(t.groups, name) })
}

// testNames returns all names that -t takes.
func testNames() []string {
	var names []string
	for _, t := range tests {
		for _, n := range append(slices.Clone(t.groups), t.name) {
			if !slices.Contains(names, n) && n != "lpush_lrange" {
				names = append(names, n)
			}
		}
	}
	return names
}

// chosen reports whether -t, or its absence, chooses a test.
func (o *options) chosen(t *test) bool {
	if o.tests == nil {
		return !slices.Contains(onRequest, t.name)
	}
	return slices.ContainsFunc(o.tests, func(n string) bool { return n == t.name || slices.Contains(t.groups, n) })
}

// template returns the request of a test.
func (o *options) template(t *test) *drive.Template {
	if t.words == "" {
		return drive.FromWire([]byte("PING\r\n"))
	}
	tag, score := "", "0"
	if o.cluster {
		tag = ":" + drive.Tag
	}
	if o.random {
		score = drive.Repeated[0] // with --sequential it takes no number away from the members
	}
	words := t.request(tag, score, int(o.size))
	switch last := len(words) - 1; words[last] {
	case "LIBRARY":
		words[last] = library(o.functions)
	case "KEYS":
		words[last] = strconv.FormatInt(o.callKeys, 10)
		for i := range o.callKeys {
			words = append(words, fmt.Sprintf("key%d%s", i+1, tag))
		}
	}
	return o.fromWire(resp.AppendCommandStrings(nil, words...))
}

// setUp returns the command that the masters need before a test, or nil.
func (t *test) setUp() []string {
	if t.name != "fcall" {
		return nil
	}
	return []string{"FUNCTION", "LOAD", "REPLACE", library(1)}
}

// library returns the code of the functions foo1 to fooN, which do nothing. Its name is that of valkey-benchmark's library,
// so that each replaces the other. Redis has no table "server".
func library(n int64) string {
	var code strings.Builder
	code.WriteString("#!lua name=benchlib\n")
	for i := range n {
		fmt.Fprintf(&code, "redis.register_function('foo%d', function(keys, args) return 0 end)\n", i+1)
	}
	return code.String()
}

// request returns the words of the test's request.
func (t *test) request(tag, score string, size int) []string {
	words := strings.Fields(strings.ReplaceAll(t.words, "@", tag))
	for i, w := range words {
		switch w {
		case "VALUE":
			words[i] = strings.Repeat("x", size)
		case "SCORE":
			words[i] = score
		}
	}
	return words
}

// Words returns the request that a standard test sends to random keys, with values of size bytes. name is that of -t.
func Words(name string, size int) []string { return findTest(name).request("", drive.Random, size) }

// fromWire returns the template of encoded commands, with random numbers if -r is given.
func (o *options) fromWire(wire []byte) *drive.Template {
	t := drive.FromWire(wire)
	if !o.random {
		t.Fixed()
	}
	return t
}
