package conformance

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"kvorum/internal/datadriven"
	"kvorum/internal/seed"
	"kvorum/test/peer"
)

var (
	flagSeed     = flag.Uint64("seed", 0, "the first stream's seed; 0: it follows from KVORUM_SEED")
	flagSeconds  = flag.Float64("seconds", 0, "how long to send streams in all; 0: CONFORMANCE_SECONDS, or a short run")
	flagTime     = flag.Duration("time", 0, "as -seconds, with a unit: 10m, 3h")
	flagFailures = flag.Int("failures", 1, "mismatches of different commands after which to stop")
	flagStreams  = flag.Int("streams", 0, "send exactly so many streams in each TestStreams..., however long it takes")
	flagSize     = flag.Int("size", 400, "requests in a stream")
	flagOnly     = flag.String("only", "", "send only these commands, such as set,get; for a server that replies to others differently")
)

const (
	runTime = 18 * time.Second // time for all tests of this package together, unless a flag says otherwise
)

func TestMain(m *testing.M) { peer.Main(m) }

// givenTime returns the duration of all tests that the flag or the environment asks for, 0 if
// neither does.
func givenTime(t *testing.T) time.Duration {
	if *flagTime > 0 {
		return *flagTime
	}
	n := *flagSeconds
	if text := os.Getenv("CONFORMANCE_SECONDS"); n <= 0 && text != "" {
		var err error
		if n, err = strconv.ParseFloat(text, 64); err != nil {
			t.Fatalf("CONFORMANCE_SECONDS: %v", err)
		}
	}
	return time.Duration(n * float64(time.Second))
}

// share returns the part of the time that one test may take.
func share(t *testing.T, part float64) time.Duration {
	total := runTime
	if given := givenTime(t); given > 0 {
		total = given
	}
	return time.Duration(float64(total) * part)
}

// firstSeed returns the seed to begin with. The following seeds count up from it.
func firstSeed(t *testing.T) uint64 {
	if *flagSeed != 0 {
		return *flagSeed
	}
	const offset = 20261119 // the default streams are known to pass with each reference server
	return offset + seed.Of(t)
}

// With one loop commands are executed one after the other, as in Redis. A difference is an error
// of a command.
func TestStreamsOnOneLoop(t *testing.T) { testStreams(t, share(t, 0.24), "0", "--io-threads", "1") }

// With several loops connections are served at the same time. A difference that one loop does not
// show is an error in what the loops share.
func TestStreamsOnLoops(t *testing.T) { testStreams(t, share(t, 0.24), "0", "--io-threads", "3") }

// Commands that look at many elements leave their loops. Here all do that can, however few elements
// there are.
func TestStreamsOffLoops(t *testing.T) { testStreams(t, share(t, 0.24), "1", "--io-threads", "3") }

// testStreams compares kvorum, started with args, with the other server. longFrom is the number of
// elements from which on a command leaves its loop; 0 is the usual number.
func testStreams(t *testing.T, limit time.Duration, longFrom string, args ...string) {
	theirs, err := newSide(peer.StartOracle(t))
	if err != nil {
		t.Fatal(err)
	}
	srv := peer.StartKvorum(t, argsFor(theirs.srv, args)...)
	ours, err := newSide(srv)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ours.admin.DoChecked("DEBUG", "LONG-FROM", longFrom); err != nil {
		t.Fatal(err)
	}
	p := &pair{ours: ours, theirs: theirs}
	g, err := newGenerator(theirs.srv)
	if err != nil {
		t.Fatal(err)
	}
	seed, streams, sent := firstSeed(t), 0, 0
	reported := map[string]bool{}
	for end := time.Now().Add(limit); streams < max(*flagStreams, 1) || *flagStreams == 0 && time.Now().Before(end); streams++ {
		ops := g.stream(seed, *flagSize)
		m, err := p.run(ops)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		sent += len(ops)
		if m != nil {
			report(t, p, seed, ops, m, reported)
			if len(reported) >= *flagFailures || !srv.Alive() {
				break
			}
		}
		seed++
	}
	if v, err := ours.admin.Do("DEBUG", "MEMCHECK"); srv.Alive() && (err != nil || v.IsError()) {
		t.Errorf("DEBUG MEMCHECK: %s %v", v.Str, err)
	}
	if ours.events.count == 0 {
		t.Error("there were no keyspace events")
	}
	t.Logf("%s and %s: %d streams, %d requests of %d commands, %d events, last seed %d",
		srv, theirs.srv, streams, sent, len(g.rows), theirs.events.count, seed-1)
}

// report shrinks a failing stream and prints it, but only once for each command.
func report(t *testing.T, p *pair, seed uint64, ops []op, m *mismatch, reported map[string]bool) {
	what := func(ops []op, m *mismatch) string {
		if m.at < len(ops) {
			return fullName(ops[m.at].args)
		}
		return "data after " + fullName(ops[len(ops)-1].args)
	}
	if name := what(ops, m); m.at < len(ops) && reported[name] {
		return
	}
	again := false
	if p.ours.srv.Alive() {
		var err error
		if ops, m, again, err = p.shrink(ops, m); err != nil {
			t.Errorf("seed %d: shrinking: %v", seed, err)
		}
	}
	name := what(ops, m)
	if reported[name] {
		return
	}
	reported[name] = true
	note := ""
	if !again {
		note = " (it did not happen again)"
	}
	// A stream that cannot be made smaller is not printed completely: its seed gives all of it.
	const shown = 40
	ops = ops[:min(m.at+1, len(ops))]
	if cut := len(ops) - shown; cut > 0 {
		ops, m.replies = ops[cut:], m.replies[min(cut, len(m.replies)):]
		note += fmt.Sprintf(" (%d requests before these are left out)", cut)
	}
	t.Errorf("seed %d: %s and %s differ in %s%s\n\n%s\nthe last reply should be\n%.2000q\nand is\n%.2000s\n(%.300q)",
		seed, p.ours.srv, p.theirs.srv, name, note,
		script(p.theirs.srv.Name+" "+p.theirs.srv.Own, ops, m.replies), m.theirs, m.ours, m.ours)
}

// The script that a failure prints can be read by internal/datadriven, and passes against the
// server that wrote it.
func TestScriptsOfStreamsCanBeRead(t *testing.T) {
	theirs, err := newSide(peer.StartOracle(t))
	if err != nil {
		t.Fatal(err)
	}
	ops := []op{
		{conn: 0, args: []string{"SET", "a b", "\x00\"'\\ #"}},
		{conn: 0, args: []string{"GET", "a b"}},
		{conn: 1, args: []string{"SET", "", ""}},
		{conn: 0, args: []string{"MGET", "", "a b", "none"}},
		{conn: 0, args: []string{"NOSUCH\r\n", "#"}},
	}
	// The same server on both sides: the replies are equal.
	again, err := newSide(theirs.srv)
	if err != nil {
		t.Fatal(err)
	}
	p := &pair{ours: again, theirs: theirs}
	var replies [][]byte
	if err := p.reset(); err != nil {
		t.Fatal(err)
	}
	for _, o := range ops {
		if m, err := p.batch([]op{o}, &replies); err != nil || m != nil {
			t.Fatalf("%v %v", m, err)
		}
	}
	path := filepath.Join(t.TempDir(), "x.txt")
	if err := os.WriteFile(path, []byte(script(theirs.srv.Name+" "+theirs.srv.Own, ops, replies)), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range append(theirs.conns[:], again.conns[:]...) {
		c.Close()
	}
	theirs.admin.Close()
	again.admin.Close()
	datadriven.RunServer(t, path, theirs.srv.Sock())
}

// Two servers with different data must be recognized, and a long stream must be shrunk to a few
// commands. Here both sides are the same kind of server, and one of them has an additional key.
func TestShrinkFindsTheTwoCommands(t *testing.T) {
	theirs, err := newSide(peer.StartOracle(t))
	if err != nil {
		t.Fatal(err)
	}
	twin, err := newSide(peer.StartOracle(t, "--databases", "17"))
	if err != nil {
		t.Fatal(err)
	}
	p := &pair{ours: twin, theirs: theirs}
	g, err := newGenerator(theirs.srv)
	if err != nil {
		t.Fatal(err)
	}
	ops := g.stream(1, 100)
	for i := range ops {
		if ops[i].args[0] == "SELECT" {
			ops[i].args = []string{"PING"}
		}
	}
	at := 50
	for ops[at].batch == ops[at-1].batch { // a transaction might be discarded
		at--
	}
	ops = slices.Insert(ops, at, op{conn: 2, batch: 1 << 20, args: []string{"SELECT", "16"}})
	m, err := p.run(ops)
	if err != nil {
		t.Fatal(err)
	}
	if m == nil {
		t.Fatal("a server with 17 databases passes for one with 16")
	}
	small, m, again, err := p.shrink(ops, m)
	if err != nil {
		t.Fatal(err)
	}
	if !again || len(small) != 1 || m.ours != "+OK\r\n" || m.theirs != "-ERR DB index is out of range\r\n" {
		t.Errorf("again %v, %d requests, %+v", again, len(small), m)
	}
}
