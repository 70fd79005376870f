package rdb

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/base/checksum"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/rdb"
	"kvorum/internal/wait"
	"kvorum/programs/check"
	"kvorum/resp"
	"kvorum/test/peer"
)

// The directory testdata has files of newer servers, and beside each a text with everything that the
// server itself said about its keys:
//
//	key DATABASE NAME TYPE DUE FREQUENCY CONTENT
//	dump DATABASE NAME PAYLOAD          the reply of DUMP, in hexadecimal digits
//	function CODE
//
// testdata/README.md tells which servers wrote them, and how to add the files of another one.
var writeName = flag.String("write", "", "write testdata/NAME.rdb and NAME.txt with the server that REDIS_SERVER names")

// newerValues are commands that newer servers know. A server that does not know one passes it over.
var newerValues = []string{
	"SET text hello", "SET number 12345", "SET due x PXAT 33177117420123",
	"SET long " + strings.Repeat("compressible", 30),
	"RPUSH list a 1 " + strings.Repeat("b", 300), "RPUSH ends " + strings.Repeat("x", 9000),
	"SADD ints 1 2 70000", "SADD set a b 3",
	"ZADD zset 1 a 2.5 b -inf c", "HSET hash f v g 1", "HSET wide f " + strings.Repeat("v", 100),
	"HSET timed f v g w h x", "HPEXPIREAT timed 33177117420000 FIELDS 1 f", "HPEXPIREAT timed 33177117421000 FIELDS 1 h",
	"HSET timedwide f " + strings.Repeat("v", 100) + " g w h x", "HPEXPIREAT timedwide 33177117420000 FIELDS 1 f", "HPEXPIREAT timedwide 33177117421000 FIELDS 1 h",
	"HSET once f v g w", "HPEXPIREAT once 33177117420000 FIELDS 1 f", "HPERSIST once FIELDS 1 f",
	"XADD stream 5-1 a 1", "XADD stream 5-2 a 2", "XADD stream 5-3 b 3 c 4", "XADD stream 5-4 a 5", "XADD stream 5-5 a 6", "XDEL stream 5-2",
	"XGROUP CREATE stream group 0", "XGROUP CREATE stream idle 5-3", "XREADGROUP GROUP group one COUNT 2 STREAMS stream >",
	"XREADGROUP GROUP group two COUNT 1 STREAMS stream >", "XACK stream group 5-1",
	"XNACK stream group FAIL IDS 1 5-4",
	"XADD producer IDMP p1 i1 * a 1", "XADD producer IDMP p1 i2 * a 2", "XADD producer IDMP p2 i1 * a 3",
	"VADD vectors VALUES 3 1 2 3 first", "VADD vectors VALUES 3 3 2 1 second",
	"ARSET array 3 text 12 1.5", "ARSET array 1000 " + strings.Repeat("long", 10),
	"HIMPORT PREPARE names name age", "HIMPORT SET person:1 names ann 30", "HIMPORT SET person:2 names ben 40",
	"SELECT 3", "SET here 3", "HSET hash f v", "SELECT 0",
}

const newerLibrary = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"

// newerSettings make servers write and keep how often a key was used.
var newerSettings = []string{"--maxmemory-policy", "allkeys-lfu", "--lfu-decay-time", "0"}

// TestWriteNewerFiles writes a file of testdata.
func TestWriteNewerFiles(t *testing.T) {
	if *writeName == "" {
		t.Skip("this is no check: it writes a file of testdata when -write names one")
	}
	c := dial(t, peer.StartOracle(t, newerSettings...))
	c.Try("FUNCTION", "LOAD", newerLibrary)
	for _, line := range newerValues {
		if v := c.Try(strings.Fields(line)...); v.Type == '-' {
			t.Logf("%.40s: %s", line, v.Str)
		}
	}
	c.Must("SAVE")
	file, err := os.ReadFile(dumpFile(c.Server))
	if err != nil {
		t.Fatal(err)
	}
	lines := c.lines()
	for _, db := range []string{"0", "3"} {
		c.Must("SELECT", db)
		names := c.keys()
		slices.Sort(names)
		for _, k := range names {
			lines = append(lines, fmt.Sprintf("dump %s %s %x", db, k, c.text("DUMP", k)))
		}
	}
	name := filepath.Join("testdata", *writeName)
	if err := errors.Join(os.WriteFile(name+".rdb", file, 0o644), os.WriteFile(name+".txt", []byte(strings.Join(lines, "\n")+"\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// lines describes all data of a server.
func (c *client) lines() (out []string) {
	for _, db := range []string{"0", "3"} {
		c.Must("SELECT", db)
		names := c.keys()
		slices.Sort(names)
		uses := map[string]int64{}
		for _, k := range names { // before the keys are read, which counts as use
			uses[k] = c.Must("OBJECT", "FREQ", k).Int
		}
		for _, k := range names {
			out = append(out, fmt.Sprintf("key %s %s %s %d %d %s", db, k, c.text("TYPE", k), c.Must("PEXPIRETIME", k).Int, uses[k], c.content(k)))
		}
	}
	for _, lib := range c.Must("FUNCTION", "LIST", "WITHCODE").Elems {
		for i, v := range lib.Elems {
			if string(v.Str) == "library_code" {
				out = append(out, fmt.Sprintf("function %q", lib.Elems[i+1].Str))
			}
		}
	}
	return out
}

// content returns the elements of a value, in an order that does not depend on the server.
func (c *client) content(key string) string {
	const short = 100 // a longer string is shown by its size and a checksum
	word := func(v resp.Value) string {
		if len(v.Str) > short {
			return fmt.Sprintf("(%d bytes %x)", len(v.Str), checksum.CRC64(0, v.Str))
		}
		return strconv.Quote(string(v.Str))
	}
	words := func(v resp.Value) (out []string) {
		for _, e := range v.Elems {
			out = append(out, word(e))
		}
		return out
	}
	pairs := func(v resp.Value) (out []string) {
		for i := 0; i+1 < len(v.Elems); i += 2 {
			out = append(out, word(v.Elems[i])+"="+word(v.Elems[i+1]))
		}
		return out
	}
	var out []string
	switch c.text("TYPE", key) {
	case "string":
		out = []string{word(c.Must("GET", key))}
	case "list":
		out = words(c.Must("LRANGE", key, "0", "-1"))
	case "set":
		out = words(c.Must("SMEMBERS", key))
		slices.Sort(out)
	case "zset":
		out = pairs(c.Must("ZRANGE", key, "0", "-1", "WITHSCORES"))
	case "hash":
		all := c.Must("HGETALL", key)
		for i, pair := range pairs(all) {
			if v := c.Try("HPEXPIRETIME", key, "FIELDS", "1", string(all.Elems[2*i].Str)); v.Type == '*' && v.Elems[0].Int != -1 {
				pair += fmt.Sprint(" until ", v.Elems[0].Int)
			}
			out = append(out, pair)
		}
		slices.Sort(out)
	case "stream":
		out = c.streamContent(key)
	}
	return strings.Join(out, " ")
}

// streamContent describes a stream with its groups and pending entries.
func (c *client) streamContent(key string) []string {
	out := []string{"entries", stableText(c.Must("XRANGE", key, "-", "+"))}
	info := c.Must("XINFO", "STREAM", key).Elems
	for i := 0; i+1 < len(info); i += 2 {
		switch name := string(info[i].Str); name {
		case "length", "last-generated-id", "max-deleted-entry-id", "entries-added":
			out = append(out, name, stableText(info[i+1]))
		}
	}
	if len(info) > 0 {
		for _, g := range c.Must("XINFO", "GROUPS", key).Elems {
			name := ""
			for i := 0; i+1 < len(g.Elems); i += 2 {
				switch field := string(g.Elems[i].Str); field {
				case "name":
					name = string(g.Elems[i+1].Str)
					out = append(out, "group", name)
				case "last-delivered-id", "entries-read":
					out = append(out, field, stableText(g.Elems[i+1]))
				}
			}
			for _, p := range c.Must("XPENDING", key, name, "-", "+", "100").Elems {
				out = append(out, "pending", string(p.Elems[0].Str), cmp.Or(string(p.Elems[1].Str), "XNACK"), fmt.Sprint(p.Elems[3].Int))
			}
		}
	}
	return out
}

// newerFile is a file of testdata and what its server said about it.
type newerFile struct {
	name, path string
	lines      []string // lines about keys whose types kvorum has, and about functions
	foreign    []string // lines about other keys
	dumps      [][3]string
}

func newerFiles(t *testing.T) (files []newerFile) {
	paths, err := filepath.Glob("testdata/*.rdb")
	if err != nil || len(paths) == 0 {
		t.Fatal("no files", err)
	}
	for _, path := range paths {
		f := newerFile{name: strings.TrimSuffix(filepath.Base(path), ".rdb"), path: path}
		of := strings.TrimSuffix(strings.TrimSuffix(f.name, ".lz4"), ".zstd") // compressed, a file contains the same
		text, err := os.ReadFile(filepath.Join("testdata", of+".txt"))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSuffix(line, "\n")
			words := strings.SplitN(line, " ", 5)
			switch {
			case words[0] == "dump":
				f.dumps = append(f.dumps, [3]string(words[1:4]))
			case words[0] == "key" && !slices.Contains([]string{"string", "list", "set", "zset", "hash", "stream"}, words[3]):
				f.foreign = append(f.foreign, line)
			default:
				f.lines = append(f.lines, line)
			}
		}
		files = append(files, f)
	}
	return files
}

// withoutUses removes from lines how often each key was used.
func withoutUses(lines []string) (out []string) {
	for _, line := range lines {
		words := strings.SplitN(line, " ", 7)
		if words[0] == "key" {
			words[5] = "-"
		}
		out = append(out, strings.Join(words, " "))
	}
	return out
}

func compareLines(t *testing.T, got, want []string) {
	t.Helper()
	for _, line := range want {
		if !slices.Contains(got, line) {
			t.Errorf("missing: %.600s", line)
		}
	}
	for _, line := range got {
		if !slices.Contains(want, line) {
			t.Errorf("not expected: %.600s", line)
		}
	}
}

// kvorum loads the files of newer servers with all that they have. If a file has keys of types
// that kvorum does not have, it names the type and the key, and loads the rest if it may.
func TestNewerFiles(t *testing.T) {
	for _, f := range newerFiles(t) {
		t.Run(f.name, func(t *testing.T) {
			file, err := os.ReadFile(f.path)
			if err != nil {
				t.Fatal(err)
			}
			if len(f.foreign) > 0 {
				refused(t, f, file)
			}
			s := peer.StartKvorum(t, append([]string{"--rdb-skip-unreadable-keys", "yes"}, newerSettings...)...)
			if err := os.WriteFile(dumpFile(s), file, 0o644); err != nil {
				t.Fatal(err)
			}
			if err := s.Restart(); err != nil {
				t.Fatalf("%v\n%s", err, s.Log())
			}
			compareLines(t, dial(t, s).lines(), f.lines)
			var out, problems bytes.Buffer
			if status := check.RDB("check-rdb", []string{f.path}, "", &out, &problems); status != 0 {
				t.Errorf("check-rdb: %d\n%s%s", status, out.String(), problems.String())
			}
			if want := fmt.Sprintf("[info] %d keys of types that kvorum does not have", len(f.foreign)); len(f.foreign) > 0 != strings.Contains(out.String(), want) {
				t.Errorf("check-rdb:\n%s", out.String())
			}
		})
	}
}

// refused fails the test unless kvorum refuses a file, and says why.
func refused(t *testing.T, f newerFile, file []byte) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "dump.rdb"), file, 0o644); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	log, err := exec.CommandContext(ctx, peer.Binary(t), "server", "--port", "0", "--unixsocket", filepath.Join(dir, "s"), "--dir", dir).CombinedOutput()
	if err == nil || ctx.Err() != nil {
		t.Errorf("loaded without rdb-skip-unreadable-keys: %v", err)
	}
	named := slices.ContainsFunc(f.foreign, func(line string) bool { return bytes.Contains(log, []byte(`key "`+strings.Fields(line)[2]+`"`)) })
	if !named || !bytes.Contains(log, []byte("RDB version")) || !bytes.Contains(log, []byte("rdb-skip-unreadable-keys")) {
		t.Errorf("the log does not name the key, the version and what to do\n%s", log)
	}
}

// Payloads of newer servers can be restored, unless kvorum does not have their types.
func TestNewerPayloads(t *testing.T) {
	c := dial(t, peer.StartKvorum(t, newerSettings...))
	for _, f := range newerFiles(t) {
		c.Must("FLUSHALL")
		for _, d := range f.dumps {
			payload, err := hex.DecodeString(d[2])
			if err != nil {
				t.Fatal(err)
			}
			c.Must("SELECT", d[0])
			v := c.Try("RESTORE", d[1], "0", string(payload))
			foreign := slices.ContainsFunc(f.foreign, func(line string) bool { return strings.HasPrefix(line, "key "+d[0]+" "+d[1]+" ") })
			if foreign != (v.Type == '-') {
				t.Errorf("%s: %s: %s", f.name, d[1], v.Str)
			}
			if suffix, _ := strings.CutPrefix(d[1], "due"); suffix == "" {
				c.Must("PEXPIREAT", d[1], "33177117420123")
			}
		}
		keys := slices.DeleteFunc(slices.Clone(f.lines), func(line string) bool { return strings.HasPrefix(line, "function") })
		compareLines(t, withoutUses(c.lines()), withoutUses(keys)) // a payload does not say how often a key was used
	}
}

// kvorum follows the server of REDIS_SERVER, of whatever version it is: it loads the snapshot, and
// then the commands.
func TestReplicaOfReal(t *testing.T) {
	port := itoa(int64(peer.ReservePort(t)))
	theirs := dial(t, peer.StartOracle(t, append([]string{"--port", port, "--bind", "127.0.0.1", "--repl-diskless-sync-delay", "0"}, newerSettings...)...))
	theirs.Try("FUNCTION", "LOAD", newerLibrary)
	for _, line := range newerValues {
		theirs.Try(strings.Fields(line)...)
	}
	theirs.Must("DEL", "vectors", "array") // kvorum refuses data with types that it does not have
	ours := dial(t, peer.StartKvorum(t, append([]string{"--replicaof", "127.0.0.1 " + port}, newerSettings...)...))
	wait.For(t, "the link is up", func() bool { return strings.Contains(ours.text("INFO", "replication"), "master_link_status:up") })
	compareLines(t, ours.lines(), theirs.lines())
	theirs.Must("HSET", "later", "f", "v")
	theirs.Try("HPEXPIREAT", "later", "33177117420000", "FIELDS", "1", "f")
	theirs.Must("WAIT", "1", "10000")
	compareLines(t, withoutUses(ours.lines()), withoutUses(theirs.lines()))
}

// Files that were cut, or changed at any place, are refused or read, but never do harm.
func TestNewerFilesDamaged(t *testing.T) {
	arena := mem.NewArena()
	defer arena.Close()
	b := rdb.Builder{Limits: rdb.DefaultLimits()}
	read := func(file []byte, sum bool) error {
		s := rdb.NewScanner(bytes.NewReader(file), sum)
		for {
			it, err := s.Next()
			if err != nil || it.Kind == rdb.KindEnd {
				return err
			}
			if it.Kind != rdb.KindKey {
				continue
			}
			if rec, err := b.Build(arena, it, 0); err == nil {
				object.Free(rec)
			}
		}
	}
	for _, f := range newerFiles(t) {
		file, err := os.ReadFile(f.path)
		if err != nil {
			t.Fatal(err)
		}
		if err := read(file, true); err != nil {
			t.Errorf("%s: %v", f.name, err)
		}
		for at := range file {
			if read(file[:at], true) == nil {
				t.Errorf("%s: accepted after %d bytes", f.name, at)
			}
			old := file[at]
			file[at] ^= 1 << (at % 8)
			_ = read(file, false) // most damage is in a text, and only the checksum would show it
			file[at] = old
		}
		for kind, n := range arena.Stats().Used {
			if n != 0 {
				t.Fatalf("%s: %d bytes of kind %d are left", f.name, n, kind)
			}
		}
	}
}
