package metamorphic

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/internal/seed"
	"kvorum/resp"
	"kvorum/test/peer"
)

var (
	flagSeed    = flag.Uint64("seed", 0, "the first stream's seed; 0: KVORUM_SEED")
	flagSeconds = flag.Float64("seconds", 0, "how long to run; 0: METAMORPHIC_SECONDS, or a short run")
	flagSize    = flag.Int("size", 500, "requests in a stream")
)

const (
	runTime    = 6 * time.Second // default duration of the test
	shrinkTime = 15 * time.Second
)

func TestMain(m *testing.M) { peer.Main(m) }

// A stream gives the same replies and data with other encodings, in transactions and with several
// event loops.
func TestSameInAllWays(t *testing.T) {
	limit, seed := runLimits(t)
	servers := map[int]*peer.Server{}
	seen := map[string]bool{}
	var runners []*runner
	for _, w := range ways {
		srv := servers[w.loops]
		if srv == nil {
			srv = peer.StartKvorum(t, "--io-threads", strconv.Itoa(w.loops))
			servers[w.loops] = srv
		}
		admin, err := srv.Dial()
		if err != nil {
			t.Fatal(err)
		}
		runners = append(runners, &runner{way: w, srv: srv, admin: admin, seen: seen})
	}
	first, streams := seed, 0
	for end := time.Now().Add(limit); streams == 0 || time.Now().Before(end); streams++ {
		ops := stream(seed, *flagSize)
		want, err := runners[0].run(seed, ops)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range runners[1:] {
			got, err := r.run(seed, ops)
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if compare(ops, want, got) != "" {
				shrinkAndReport(t, seed, ops, runners[0], r)
				return
			}
		}
		seed++
	}
	for _, srv := range servers {
		checkMemory(t, srv)
	}
	for _, encoding := range []string{"int", "embstr", "raw", "listpack", "quicklist", "intset", "hashtable", "skiplist", "stream"} {
		if !seen[encoding] && streams >= 3 && *flagSize >= 500 {
			t.Errorf("no value was left in the encoding %s: the streams are too small", encoding)
		}
	}
	t.Logf("%d streams of %d requests in %d ways, seeds %d to %d", streams, *flagSize, len(ways), first, seed-1)
}

// runLimits returns the duration of the test and the first seed.
func runLimits(t *testing.T) (limit time.Duration, first uint64) {
	limit = runTime
	seconds := *flagSeconds
	if text := os.Getenv("METAMORPHIC_SECONDS"); text != "" && seconds == 0 {
		var err error
		if seconds, err = strconv.ParseFloat(text, 64); err != nil {
			t.Fatalf("METAMORPHIC_SECONDS: %v", err)
		}
	}
	if seconds > 0 {
		limit = time.Duration(seconds * float64(time.Second))
	}
	return limit, seed.Or(t, *flagSeed)
}

func checkMemory(t *testing.T, srv *peer.Server) {
	c, err := srv.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.DoChecked("DEBUG", "MEMCHECK"); err != nil {
		t.Errorf("%s: %v", srv, err)
	}
}

// compare returns a description of the difference between two outcomes, "" if there is none.
func compare(ops []op, want, got outcome) string {
	for i := range ops {
		if !same(ops[i].mark, want.replies[i], got.replies[i]) {
			return fmt.Sprintf("request %d, %.300q, replies\n%.500q\nand should\n%.500q", i, ops[i].args, got.replies[i], want.replies[i])
		}
	}
	if want.digest != got.digest {
		return fmt.Sprintf("the digest of the data is %s and should be %s", got.digest, want.digest)
	}
	return ""
}

// same reports whether two replies are equal as far as the mark demands.
func same(m mark, a, b []byte) bool {
	a, b = oneNull(a), oneNull(b)
	if bytes.Equal(a, b) {
		return true
	}
	x, errX := peer.Parse(a)
	y, errY := peer.Parse(b)
	if x.Type == ':' && y.Type == ':' && float64(x.Int) == float64(y.Int) {
		return true // numbers of Lua have 53 bits
	}
	if x.Null && y.Null {
		return true // one request has waited until its timeout, and the other one is in a transaction and must not wait
	}
	if m == exact || errX != nil || errY != nil || x.Type != y.Type || len(x.Elems) != len(y.Elems) || x.IsError() {
		return false
	}
	switch m {
	case set:
		return slices.Equal(sorted(x, 1), sorted(y, 1))
	case pairs:
		return slices.Equal(sorted(x, 2), sorted(y, 2))
	}
	return true
}

// oneNull replaces null arrays by null strings: scripts return both as false, which becomes a null
// string again.
func oneNull(reply []byte) []byte {
	return bytes.ReplaceAll(reply, []byte("*-1\r\n"), []byte("$-1\r\n"))
}

// sorted returns the elements, in groups of n, in sorted order.
func sorted(v resp.Value, n int) (list []string) {
	for part := range slices.Chunk(v.Elems, n) {
		var wire []byte
		for i := range part {
			wire = part[i].AppendWire(wire)
		}
		list = append(list, string(wire))
	}
	slices.Sort(list)
	return list
}

// shrinkAndReport removes requests that are not needed for the difference, and prints the rest.
func shrinkAndReport(t *testing.T, seed uint64, ops []op, plain, other *runner) {
	differs := func(ops []op) string {
		want, err := plain.run(seed, ops)
		if err != nil {
			return err.Error()
		}
		got, err := other.run(seed, ops)
		if err != nil {
			return err.Error()
		}
		return compare(ops, want, got)
	}
	what := differs(ops)
	if what == "" {
		t.Errorf("seed %d: %s differed from %s once, and not again", seed, other.name, plain.name)
		return
	}
	end := time.Now().Add(shrinkTime)
	for size := len(ops) / 2; size > 0; size /= 2 {
		for at := 0; at+size <= len(ops) && time.Now().Before(end); {
			fewer := slices.Delete(slices.Clone(ops), at, at+size)
			if less := differs(fewer); less != "" {
				ops, what = fewer, less
			} else {
				at += size
			}
		}
	}
	var text strings.Builder
	for _, o := range ops {
		fmt.Fprintf(&text, "%.300q\n", o.args)
	}
	t.Errorf("seed %d: %s differs from %s after\n%s%s%s", seed, other.name, plain.name, &text, what, differingKeys(plain, other))
}

// differingKeys returns the keys whose values differ, with both values.
func differingKeys(a, b *runner) string {
	var text strings.Builder
	list, err := a.admin.DoChecked("KEYS", "*")
	if err != nil {
		return err.Error()
	}
	for _, key := range list.Elems {
		var digests, encodings [2]string
		for i, r := range []*runner{a, b} {
			v, _ := r.admin.Do("DEBUG", "DIGEST-VALUE", string(key.Str))
			digests[i] = string(v.AppendWire(nil))
			v, _ = r.admin.Do("OBJECT", "ENCODING", string(key.Str))
			encodings[i] = string(v.Str)
		}
		if digests[0] != digests[1] {
			fmt.Fprintf(&text, "\nkey %q: %q and %q", key.Str, encodings[0], encodings[1])
		}
	}
	return text.String()
}
