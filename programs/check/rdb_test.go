package check

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/data/rdb"
)

// smallFile returns the path of a file with two strings under one prefix, one of them expired,
// and a set.
func smallFile(t *testing.T) string {
	t.Helper()
	var fin rdb.Finisher
	b := fin.AppendAux(rdb.AppendHead(nil, rdb.VersionDefault), "redis-ver", "7.2.4")
	b = rdb.AppendDB(b, 0, 3, 1)
	b = append(b, "\x00\x06user:1\x05hello"...)
	b = append(b, "\xfc\x01\x00\x00\x00\x00\x00\x00\x00\x00\x06user:2\x05there"...)
	b = append(b, "\x02\x04tags\x02\x01a\x01b"...)
	b = rdb.AppendSum(rdb.AppendEnd(b), 0)
	name := filepath.Join(t.TempDir(), "dump.rdb")
	if err := os.WriteFile(name, b, 0o644); err != nil {
		t.Fatal(err)
	}
	return name
}

func run(args ...string) (status int, out, problems string) {
	var o, p bytes.Buffer
	status = RDB("redis-check-rdb", args, "7.2.4", &o, &p)
	return status, o.String(), p.String()
}

func TestRDB(t *testing.T) {
	name := smallFile(t)
	status, out, _ := run(name)
	want := "[offset 0] Checking RDB file " + name + "\n[offset 26] AUX FIELD redis-ver = '7.2.4'\n[offset 28] Selecting DB ID 0\n" +
		"[offset 88] RDB file was saved with checksum disabled: no check performed.\n[offset 88] \\o/ RDB looks OK! \\o/\n" +
		"[info] 3 keys read\n[info] 1 expires\n[info] 1 already expired\n"
	if status != 0 || out != want {
		t.Errorf("status %d\n%s", status, out)
	}
	for _, args := range [][]string{{}, {name, name}, {"--top"}, {"--top", "x", name}, {"--json", name}, {"--report"}} {
		if status, _, problems := run(args...); status != 1 || !strings.HasPrefix(problems, "Usage: redis-check-rdb <rdb-file-name>\n") {
			t.Errorf("%v: status %d, %s", args, status, problems)
		}
	}
	if status, out, problems := run(name + "x"); status != 1 || out != "" || !strings.HasPrefix(problems, "Cannot open file ") {
		t.Errorf("status %d, %s", status, problems)
	}
	if status, out, _ := run("-v"); status != 0 || out != "redis-check-rdb 7.2.4\n" {
		t.Errorf("status %d, %s", status, out)
	}
}

func TestReport(t *testing.T) {
	name := smallFile(t)
	status, out, _ := run("--report", "--json", "--top", "1", name)
	var r struct {
		Keys     int64
		Types    []share
		Prefixes []share
		ByTTL    []share `json:"due"`
		Biggest  []bigKey
	}
	if err := json.Unmarshal([]byte(out), &r); err != nil || status != 0 {
		t.Fatal(status, err, out)
	}
	if r.Keys != 3 || len(r.Types) != 2 || len(r.Prefixes) != 1 || r.Prefixes[0].Name != "user:" || r.Prefixes[0].Keys != 2 ||
		r.ByTTL[0].Keys != 1 || r.ByTTL[len(r.ByTTL)-1].Keys != 2 || len(r.Biggest) != 1 || r.Biggest[0].Key != "user:1" {
		t.Errorf("%+v", r)
	}
	status, out, _ = run("--report", name)
	for _, line := range []string{"3 keys, ", "set-hashtable  1", "user:   2", "\nTTL  ", "expired          1", "biggest keys"} {
		if status != 0 || !strings.Contains(out, line) {
			t.Errorf("status %d, no %q in\n%s", status, line, out)
		}
	}
	if err := os.Truncate(name, 60); err != nil {
		t.Fatal(err)
	}
	if status, out, _ := run("--report", name); status != 1 || !strings.HasPrefix(out, "--- RDB ERROR DETECTED ---\n") {
		t.Errorf("status %d\n%s", status, out)
	}
}

// After the first damaged key, which is reported like Redis's tool does, all others are listed.
func TestDamagedKeys(t *testing.T) {
	text := func(s string) string { return string(binary.BigEndian.AppendUint32([]byte{0x80}, uint32(len(s)))) + s }
	large := "\x02" + text("large") + string(binary.BigEndian.AppendUint32([]byte{0x80}, 52)) + text("x") + text("x") +
		strings.Repeat(text(strings.Repeat("y", 100_000)), 50)
	keys := "\x10" + text("one") + text("junk") + "\x00" + text("good") + text("v") + large + "\xfe\x03\x11" + text("two") + text("junk") + "\x00" + text("last") + text("v")
	for end, want := range map[string]string{
		"\xff" + strings.Repeat("\x00", 8): "[damaged] 3 of 5 keys; all other keys can be read\n",
		"\xff" + strings.Repeat("\x01", 8): "[damaged] 3 of 5 keys; all other keys can be read, but the checksum of the file is wrong\n",
		"\x00\x05ab":                       "[damaged] 3 of 5 keys; nothing can be read after byte ",
	} {
		name := filepath.Join(t.TempDir(), "dump.rdb")
		if err := os.WriteFile(name, []byte("REDIS0010\xfe\x00"+keys+end), 0o644); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{name}, {"--report", name}} {
			status, out, problems := run(args...)
			if status != 1 || problems != "" || strings.Count(out, "RDB ERROR DETECTED") != 1 {
				t.Errorf("status %d, %q\n%s", status, problems, out)
			}
			at := 0
			for _, words := range []string{
				"[additional info] Reading key 'one'\n", "[info] 1 keys read\n",
				"[damaged] key one of database 0 (hash-listpack) at byte 11: ", "[damaged] key large of database 0 (set-hashtable) at byte ",
				"[damaged] key two of database 3 (zset-listpack) at byte ", want,
			} {
				next := strings.Index(out[at:], words)
				if next < 0 {
					t.Fatalf("no %q behind byte %d of\n%s", words, at, out)
				}
				at += next
			}
		}
	}
}

// Only streams cannot be written for all servers, whichever form of an ambiguous listpack entry the file has.
func TestStreamsThatNewerServersCannotReadAreNamed(t *testing.T) {
	pack := func(before string, n int, after string) string {
		lp := before + string(binary.LittleEndian.AppendUint32([]byte{0xf0}, uint32(n))) + strings.Repeat("x", n) + after + "\xff"
		size := uint32(len(lp) + 6)
		return string(binary.LittleEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte{0x80}, size), size)) + "\xff\xff" + lp
	}
	stream := func(key string, n int, back string) string {
		const head = "\x01\x01\x00\x01\x01\x01\x81f\x02\x00\x01" + "\x02\x01\x00\x01\x00\x01" // the node's field f, and the entry's ID
		return "\x0f\x03" + key + "\x01\x10" + strings.Repeat("\x00", 15) + "\x01" + pack(head, n, back+"\x04\x01") + "\x01\x00\x01\x00"
	}
	b := rdb.AppendDB(rdb.AppendHead(nil, rdb.VersionMax), 3, 4, 0)
	b = append(b, stream("old", 16378, "\x00\xff\xff")+stream("any", 16377, "\x7f\xfe")+stream("new", 16378, "\x7f\xff")...)
	b = append(b, "\x14\x03set"+pack("", 16378, "\x7f\xff")...)
	name := filepath.Join(t.TempDir(), "dump.rdb")
	if err := os.WriteFile(name, rdb.AppendSum(rdb.AppendEnd(b), 0), 0o644); err != nil {
		t.Fatal(err)
	}
	status, out, _ := run(name)
	for _, want := range []string{"] Stream old of database 3 has", "] Stream new of database 3 has", "[info] 2 streams that Redis 8.8 and Valkey 9.1 cannot read"} {
		if status != 0 || !strings.Contains(out, want) {
			t.Errorf("status %d, and no %q in\n%s", status, want, out)
		}
	}
}

func TestSpellingsOfOptions(t *testing.T) {
	t.Chdir(filepath.Dir(smallFile(t)))
	if err := errors.Join(os.Link("dump.rdb", "-d.rdb"), os.WriteFile("-a.aof", []byte(command("PING")), 0o644)); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"-d.rdb", "-d.rdb --report", "--report=dump.rdb", "--top=3 dump.rdb --json --report", "--top 10 dump.rdb"} {
		if status, _, problems := run(strings.Fields(line)...); status != 0 {
			t.Errorf("check-rdb %s: %s", line, problems)
		}
	}
	for line, want := range map[string]int{
		"-a.aof": 0, "--fix -a.aof": 0, "--fix=-a.aof": 0, "--print -a.aof": 0, "--truncate-to-timestamp=9 -a.aof": 0,
		"--fix": 1, "--fix --print -a.aof": 1, "--fix --truncate-to-timestamp 9 -a.aof": 1, "-a.aof -a.aof": 1,
	} {
		var out bytes.Buffer
		if status := AOF("check-aof", strings.Fields(line), strings.NewReader(""), &out); status != want {
			t.Errorf("check-aof %s: status %d: %s", line, status, &out)
		}
	}
}
