package loadgen

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvorum/base/usage"
	"kvorum/programs/cmdline/link"
)

// options are the command line of the program.
type options struct {
	link     link.Options
	target   link.Target
	conns    int64
	requests int64
	size     int64 // bytes of a value
	depth    int64
	threads  int64
	keys     int64 // number of different random numbers
	random   bool  // -r: __rand_int__ is a number
	inOrder  bool  // these numbers count up
	renew    bool
	quiet    bool
	csv      bool
	loop     bool
	idle     bool
	cluster  bool
	tracking bool
	last     bool // standard input is the last argument
	seed     uint64
	decimals int64
	tests    []string // names in lower case; nil means all
	rate     float64
	limit    int64 // requests per second; 0 for none
	duration time.Duration
	warmUp   time.Duration
	skew     float64
	mix      []share
	compared string       // the address after --compare
	other    *link.Target // that server
	rounds   int64

	replicas  string // who is read from in a cluster: one of readChoices
	functions int64  // in the library of the test function_load
	callKeys  int64  // keys of the test fcall
}

// share is a test with its part of a mix.
type share struct {
	test   string
	weight int
}

// row is an option and what it does.
type row = usage.Setting[options]

// whole returns the effect of an option whose value is a whole number within limits.
func whole(field func(o *options) *int64, lowest, highest int64) func(*options, string) error {
	return func(o *options, text string) error {
		n, err := usage.Number(text)
		if err == nil && (n < lowest || n > highest) {
			err = &usage.BadValue{Problem: fmt.Sprintf("%d is not between %d and %d", n, lowest, highest)}
		}
		*field(o) = n
		return err
	}
}

const (
	threadsMax = 500
	sizeMax    = 1 << 30
	skewMax    = 0.999
	countMax   = 1 << 20 // functions, keys and repetitions in a request
)

// readChoices are the values of --rfr: masters only, replicas only, or both.
var readChoices = []string{"no", "yes", "all"}

var page = usage.Page{
	Name: "kvorum benchmark", Alias: "redis-benchmark",
	Summary: "measure throughput and latency",
	Usage:   []string{"[OPTION]... [--] [COMMAND [ARGUMENT]...]"},
	About: []string{
		"Sends requests over many connections and measures throughput and latency. Without a command it runs a list of tests, one after the other.",
		"In a command, __rand_int__ stands for a random number, other ones in each request, if -r is given. __rand_1st__ to __rand_9th__ each stand for one number, however often they occur. __data__ stands for a value of -d bytes.",
		"The word ';' separates the commands of a sequence, and a number before a command repeats it. -n counts commands, and -P sequences.",
		"With --rate the requests are sent at fixed times, whether replies arrive or not, and latency is measured from the scheduled time. This avoids coordinated omission: the results show what independent clients see.",
	},
	Examples: []usage.Example{
		{Line: "kvorum benchmark -q -t set,get -r 1000000", Does: "Write and read a million keys"},
		{Line: "kvorum benchmark -P 16 -r 1000000 HSET user:__rand_int__ name x", Does: "Measure one command"},
		{Line: "kvorum benchmark --mix get:9,set:1 --rate 50000 --duration 10", Does: "Measure latency at a fixed request rate"},
		{Line: "kvorum benchmark -t set,get -P 16 --compare 127.0.0.1:7000", Does: "Compare two servers in turn"},
	},
	SeeAlso: []string{"kvorum-cli"},
}

// sections are all options.
var sections = []usage.Group[options]{
	{Title: "Server", Rows: serverRows},
	{Title: "Load", Rows: loadRows},
	{Title: "Encryption", Rows: linkRows.TLS()},
	{Title: "Output", Rows: outputRows},
	{Rows: []row{link.NoMultipath[options](), link.Unsupported[options]("this benchmark has no fuzzer", "--fuzz", "--fuzz-mode", "--fuzz-loglevel")}},
}

var linkRows = link.Rows[options](func(o *options) *link.Options { return &o.link })

var serverRows = slices.Concat(linkRows.Server(), linkRows.Login(), linkRows.Master(), linkRows.Sentinels(), []row{
	{Option: usage.Option{Names: []string{"--dbnum"}, Value: "DB", Help: "database number (0)"},
		Set: func(o *options, v string) error {
			n, err := usage.Number(v)
			o.link.DB = int(n)
			return err
		}},
	{Option: usage.Option{Names: []string{"--cluster"}, Help: "use all masters of a cluster; {tag} in a command becomes a hash tag"},
		Set: usage.Flag(func(o *options) { o.cluster = true })},
	{Option: usage.Option{Names: []string{"--rfr"}, Value: "MODE", Help: "with --cluster, read from replicas: no, yes (only from them), or all nodes", Choice: readChoices},
		Set: func(o *options, v string) error {
			o.replicas = strings.ToLower(v)
			if !slices.Contains(readChoices, o.replicas) {
				return &usage.BadValue{Problem: "'" + v + "' is none of " + strings.Join(readChoices, ", ")}
			}
			return nil
		}},
	{Option: usage.Option{Names: []string{"-3"}, Help: "use the RESP3 protocol"}, Set: usage.Flag(func(o *options) { o.target.Proto = 3 })},
	{Option: usage.Option{Names: []string{"--enable-tracking"}, Help: "send CLIENT TRACKING on first"}, Set: usage.Flag(func(o *options) { o.tracking = true })},
	{Option: usage.Option{Names: []string{"--compare"}, Value: "HOST:PORT", Help: "measure a second server in turn, and print how many times as fast the first one is", Common: true},
		Set: func(o *options, v string) error { o.compared = v; return nil }},
	{Option: usage.Option{Names: []string{"--rounds"}, Value: "N", Help: "turns that each server gets with --compare (5)"},
		Set: whole(func(o *options) *int64 { return &o.rounds }, 1, 1000)},
})

var loadRows = []row{
	{Option: usage.Option{Names: []string{"-t"}, Value: "TESTS", Help: "only these tests, such as set,get,lrange_100", Common: true},
		Set: func(o *options, v string) error { return o.choose(v) }},
	{Option: usage.Option{Names: []string{"-n"}, Value: "REQUESTS", Help: "requests per test (100000)", Common: true},
		Set: whole(func(o *options) *int64 { return &o.requests }, 1, math.MaxInt64)},
	{Option: usage.Option{Names: []string{"-c"}, Value: "CLIENTS", Help: "connections (50)", Common: true},
		Set: whole(func(o *options) *int64 { return &o.conns }, 1, 1<<20)},
	{Option: usage.Option{Names: []string{"-P"}, Value: "N", Help: "pipeline depth: requests that each connection sends at once (1)", Common: true},
		Set: whole(func(o *options) *int64 { return &o.depth }, 1, 1<<20)},
	{Option: usage.Option{Names: []string{"-r"}, Value: "KEYS", Help: "use random keys out of so many", Common: true},
		Set: func(o *options, v string) error {
			o.random = true
			return whole(func(o *options) *int64 { return &o.keys }, 0, 1e12)(o, v)
		}},
	{Option: usage.Option{Names: []string{"--sequential"}, Help: "use the keys of -r in ascending order"}, Set: usage.Flag(func(o *options) { o.inOrder = true })},
	{Option: usage.Option{Names: []string{"-d"}, Value: "BYTES", Help: "size of values (3)", Common: true},
		Set: whole(func(o *options) *int64 { return &o.size }, 1, sizeMax)},
	{Option: usage.Option{Names: []string{"--threads"}, Value: "N", Help: "client threads (1)"},
		Set: whole(func(o *options) *int64 { return &o.threads }, 0, threadsMax)},
	{Option: usage.Option{Names: []string{"--rate"}, Value: "N", Help: "requests per second; latency is measured from the scheduled time", Common: true},
		Set: func(o *options, v string) error {
			n, err := strconv.ParseFloat(v, 64)
			if err != nil || !(n > 0 && n <= 1e8) {
				return &usage.BadValue{Problem: "'" + v + "' is not a number of requests per second"}
			}
			o.rate = n
			return nil
		}},
	{Option: usage.Option{Names: []string{"--rps"}, Value: "N", Help: "at most so many requests per second; each connection waits for its replies (0: no limit)"},
		Set: whole(func(o *options) *int64 { return &o.limit }, 0, 1e9)},
	{Option: usage.Option{Names: []string{"--duration"}, Value: "SECONDS", Help: "length of each test, instead of -n", Common: true},
		Set: func(o *options, v string) (err error) { o.duration, err = usage.Seconds(v); return err }},
	{Option: usage.Option{Names: []string{"--warm-up", "--warmup"}, Value: "SECONDS", Help: "warm-up before each test, not measured"},
		Set: func(o *options, v string) (err error) { o.warmUp, err = usage.Seconds(v); return err }},
	{Option: usage.Option{Names: []string{"--mix"}, Value: "TEST:N,...", Help: "tests at the same time, each with its share: get:9,set:1", Common: true},
		Set: func(o *options, v string) error { return o.blend(v) }},
	{Option: usage.Option{Names: []string{"--skew"}, Value: "S", Help: "make some random keys more popular, from 0 to 0.999; 0.99 is usual"},
		Set: func(o *options, v string) error {
			s, err := strconv.ParseFloat(v, 64)
			if err != nil || !(s >= 0 && s <= skewMax) {
				return &usage.BadValue{Problem: "'" + v + "' is not between 0 and 0.999"}
			}
			o.skew = s
			return nil
		}},
	{Option: usage.Option{Names: []string{"--num-functions"}, Value: "N", Help: "functions in the library of the test function_load (10)"},
		Set: whole(func(o *options) *int64 { return &o.functions }, 1, countMax)},
	{Option: usage.Option{Names: []string{"--num-keys-in-fcall"}, Value: "N", Help: "keys of the test fcall (1)"},
		Set: whole(func(o *options) *int64 { return &o.callKeys }, 0, countMax)},
	{Option: usage.Option{Names: []string{"--seed"}, Value: "N", Help: "repeat the random numbers of another run"},
		Set: func(o *options, v string) error {
			n, err := usage.Number(v)
			o.seed = uint64(n)
			return err
		}},
	{Option: usage.Option{Names: []string{"-k"}, Value: "0|1", Help: "0: a new connection for each request (1)", Choice: []string{"0", "1"}},
		Set: func(o *options, v string) error {
			n, err := usage.Number(v)
			o.renew = n == 0
			return err
		}},
	{Option: usage.Option{Names: []string{"-x"}, Help: "read the last argument of the command from standard input"}, Set: usage.Flag(func(o *options) { o.last = true })},
	{Option: usage.Option{Names: []string{"-l"}, Help: "repeat the tests forever"}, Set: usage.Flag(func(o *options) { o.loop = true })},
	{Option: usage.Option{Names: []string{"-I"}, Help: "only open connections, and wait"}, Set: usage.Flag(func(o *options) { o.idle = true })},
}

var outputRows = append([]row{
	{Option: usage.Option{Names: []string{"-q"}, Help: "one line per test", Common: true}, Set: usage.Flag(func(o *options) { o.quiet = true })},
	{Option: usage.Option{Names: []string{"--csv"}, Help: "comma-separated values"}, Set: usage.Flag(func(o *options) { o.csv = true })},
	{Option: usage.Option{Names: []string{"--precision"}, Value: "N", Help: "decimals of milliseconds (3)"},
		Set: whole(func(o *options) *int64 { return &o.decimals }, 0, 6)},
	{Option: usage.Option{Names: []string{"-e"}, Help: "accepted for old scripts: an error reply always stops the program"}, Set: usage.Flag(func(*options) {})},
}, usage.About[options]()...)

// Page describes the program for help, the manual and completion.
func Page() *usage.Page { return usage.Describe(page, sections) }

// choose reads the value of -t.
func (o *options) choose(list string) error {
	o.tests = nil
	for name := range strings.SplitSeq(strings.ToLower(list), ",") {
		if name = strings.TrimSpace(name); name == "" {
			continue
		}
		if !isTest(name) {
			return &usage.BadValue{Problem: "there is no test '" + name + "'; there are " + strings.Join(testNames(), " ")}
		}
		o.tests = append(o.tests, name)
	}
	return nil
}

// blend reads the value of --mix.
func (o *options) blend(list string) error {
	o.mix = nil
	for part := range strings.SplitSeq(strings.ToLower(list), ",") {
		name, text, weighted := strings.Cut(part, ":")
		weight := 1
		if weighted {
			n, err := strconv.Atoi(text)
			if err != nil || n < 1 || n > 1e6 {
				return &usage.BadValue{Problem: "'" + part + "' is not TEST:SHARE"}
			}
			weight = n
		}
		if findTest(name) == nil {
			return &usage.BadValue{Problem: "there is no test '" + name + "'; there are " + strings.Join(testNames(), " ")}
		}
		o.mix = append(o.mix, share{name, weight})
	}
	return nil
}
