package tools

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvorum/base/quote"
	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// Special modes, each with arguments behind the server's. DIR is a directory of the test.
const modeCalls = `
--scan
--scan --pattern key:1?
--scan --quoted-pattern "\"key:\\x31?\""
--quoted-pattern "\"un"
--bigkeys
--bigkeys --pattern k*
--memkeys
--memkeys-samples 5
--hotkeys
--rdb DIR/dump.rdb
--functions-rdb DIR/dump.rdb
--functions-rdb a --rdb b
--rdb DIR/none/dump.rdb
--pipe
--eval DIR/script k1 k2 , a1 a2
--eval DIR/script k1
--eval DIR/none k1
--eval DIR/broken k1
--ldb
--latency --csv -i 0.05
`

var (
	progress = regexp.MustCompile(`(?m)^\[\d+\.\d+%\] .*\n`)
	numbers  = regexp.MustCompile(`writing \d+ bytes|after \d+ bytes|^\d+,\d+,\d+\.\d+,\d+`)
)

// settled removes what differs between two runs: progress, sizes of files, times, and the order of
// keys.
func settled(r result) result {
	lines := strings.Split(numbers.ReplaceAllString(progress.ReplaceAllString(r.out, ""), "N"), "\n")
	slices.Sort(lines)
	r.out, r.err = strings.Join(lines, "\n"), numbers.ReplaceAllString(r.err, "N")
	return r
}

func TestModesPrintWhatRedisCliPrints(t *testing.T) {
	t.Parallel()
	s, dir := peer.StartOracle(t), t.TempDir()
	c, err := s.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, words := range []string{"DEBUG POPULATE 1000 key 10", "RPUSH l a b c", "SADD s a b", "HSET h f v", "ZADD z 1 a", "XADD x * f v", "PFADD p a"} {
		if _, err := c.DoChecked(strings.Fields(words)...); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range map[string]string{"script": "return {KEYS[1], KEYS[2] or 'none', #ARGV, ARGV[2]}", "broken": "return {"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for line := range strings.Lines(strings.TrimSpace(modeCalls)) {
		args, ok := quote.Words(strings.ReplaceAll(strings.TrimSpace(line), "DIR", dir))
		if !ok {
			t.Fatalf("unbalanced quotes: %s", line)
		}
		c := call{name: "redis-cli", args: append([]string{"-s", s.Sock()}, args...), stdin: "PING\r\nNONSENSE\r\n*2\r\n$3\r\nGET\r\n$1\r\nx\r\n"}
		want := settled(c.run(t))
		c.ours = true
		if have := settled(c.run(t)); have != want {
			t.Errorf("redis-cli %s\nprints\n%s%sstatus %d, want\n%s%sstatus %d", line, have.out, have.err, have.status, want.out, want.err, want.status)
		}
	}
}

// Scripts read the last line of --pipe, also after a timeout.
func TestPipeThatTimesOut(t *testing.T) {
	t.Parallel()
	s := peer.StartOracle(t)
	c := call{name: "redis-cli", args: []string{"-s", s.Sock(), "--pipe", "--pipe-timeout", "1"}, stdin: "BLPOP q 0\r\n"}
	want := c.run(t)
	c.ours = true
	if have := c.run(t); have != want {
		t.Errorf("have %+v, want %+v", have, want)
	}
}

// An RDB file has all data, and the file of an earlier transfer survives one that fails.
func TestSnapshotsAreWholeOrAbsent(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, diskless := range []string{"yes", "no"} {
		s := peer.StartKvorum(t, "--repl-diskless-sync", diskless, "--repl-diskless-sync-delay", "0")
		c, err := s.Dial()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.DoChecked("DEBUG", "POPULATE", "50000", "key", "100"); err != nil {
			t.Fatal(err)
		}
		save := call{name: "redis-cli", ours: true, args: []string{"-s", s.Sock(), "--rdb", filepath.Join(dir, "dump.rdb")}}
		if r := save.run(t); r.status != 0 || !strings.Contains(r.err, "Transfer finished with success") {
			t.Fatalf("%+v", r)
		}
		loaded := peer.StartOracle(t, "--dir", dir)
		copied, err := loaded.Dial()
		if err != nil {
			t.Fatal(err)
		}
		defer copied.Close()
		want, err := c.DoChecked("DEBUG", "DIGEST")
		if err != nil {
			t.Fatal(err)
		}
		if have, err := copied.DoChecked("DEBUG", "DIGEST"); err != nil || string(have.Str) != string(want.Str) {
			t.Errorf("diskless %s: digest %s, %v, want %s", diskless, have.Str, err, want.Str)
		}
	}
	refused := call{name: "redis-cli", ours: true, args: []string{"-s", peer.StartOracle(t, "--requirepass", "x").Sock(), "--rdb", filepath.Join(dir, "dump.rdb")}}
	if r := refused.run(t); r.status != 1 {
		t.Errorf("%+v", r)
	}
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(files) != 1 {
		t.Errorf("files %v, %v", files, err)
	}
}

func TestRDBOfAClusterNodeSaysThatItIsOneShard(t *testing.T) {
	t.Parallel()
	args := []string{"--repl-diskless-sync-delay", "0"}
	for s, want := range map[*peer.Server]bool{cluster.Start(t, "k", "", args...).Masters[0].Server: true, peer.StartKvorum(t, args...): false} {
		save := call{name: "redis-cli", ours: true, args: []string{"-s", s.Sock(), "--rdb", "-"}}
		r := save.run(t)
		if r.status != 0 || !strings.HasPrefix(r.out, "REDIS") || strings.Contains(r.err, "kvorum backup save") != want {
			t.Errorf("%+v", r)
		}
	}
}
