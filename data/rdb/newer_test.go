package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"

	"kvorum/base/checksum"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// payloadOf returns a payload of DUMP without a checksum.
func payloadOf(body string, version int) []byte {
	return append(binary.LittleEndian.AppendUint16([]byte(body), uint16(version)), make([]byte, 8)...)
}

// le returns a number as 8 bytes, the lowest first.
func le(n int64) string { return string(binary.LittleEndian.AppendUint64(nil, uint64(n))) }

// newStream returns a stream as Redis 8 writes it, without its type: one group with three pending
// entries, of which the consumer c has 7-1.
func newStream(released string) string {
	id := func(seq byte) string {
		return strings.Repeat("\x00", 7) + "\x07" + strings.Repeat("\x00", 7) + string(seq)
	}
	pending := func(seq byte) string { return id(seq) + le(1000) + "\x02" }
	return "\x00\x00\x07\x03\x00\x00\x00\x00\x03" + // no nodes; length, last, first and deleted id, entries added
		"\x01\x01g\x07\x03\x03" + "\x03" + pending(1) + pending(2) + pending(3) +
		"\x01\x01c" + le(2000) + le(3000) + "\x01" + id(1) +
		released + // ids without a consumer
		"\x24\x24\x01\x01p\x01\x02id\x07\x03\x05\x01" // what is kept of producers
}

// form is a value in a payload.
type form struct {
	name, body, want string // expected value, or "!" and a part of the expected error
	version          int
}

// newerForms returns right and wrong values of Redis 7.4 to 8.12 and Valkey 9.
func newerForms() []form {
	id := func(seq string) string { return strings.Repeat("\x00", 7) + "\x07" + strings.Repeat("\x00", 7) + seq }
	names := "\x01\x03\x01a\x02bb\x02cc"
	meta := "\xf3\x02\x08\x10\x20\x30\x02\x05\x00\x08\x10\x20\x40\x05\x02xy\x00"
	return []form{
		{"names, values", "\x1f" + names + "\x011\xc0\x02\x013", `"a"="1" "bb"="2" "cc"="3"`, 15},
		{"packed names, values", "\x1f\x00" + sized(triples("a", "12")) + "\x011\x012", `"12"="2" "a"="1"`, 15},
		{"names, packed values", "\x1d" + names + sized(triples("70", "1", "x", "-5")), `"a"="1" "bb"="x" "cc"="-5"`, 17},
		{"packed names, packed values", "\x1d\x00" + sized(triples("a")) + sized(triples("0", "1")), `"a"="1"`, 17},
		{"what modules keep with keys", meta + "\x00\x01v", `"v"`, 13},
		{"a key that is not evicted", "\xf1" + meta + "\x00\x01v", `"v"`, 17},
		{"set without TTLs", "\x23" + le(0) + "\x02\x00\x01a\x00\x01b", `"a" "b"`, 17},
		{"packed set without TTLs", "\x22" + le(0) + sized(triples("a", "0", "5", "0")), `"5" "a"`, 17},
		{"fields of Valkey", "\x16\x03\x01f\x01v" + le(100) + "\x01g\x01w" + le(-1) + "\x01h\x01x" + le(0), `"f"="v" until 100 "g"="w" "h"="x" until 1`, 80},
		{"a late field of Valkey", "\x16\x01\x01f\x01v" + le(1<<60), `"f"="v" until 70368744177663`, 81},

		{"template", "\x20\x01\x011", "!Unknown RDB encoding type 32", 15},
		{"few values", "\x1d" + names + sized(triples("70", "1", "x")), "!Hash listpack integrity check failed.", 15},
		{"names missing", "\x1f\x01\x00", "!empty", 15},
		{"name twice", "\x1f\x01\x02\x01a\x01a\x011\x012", "!Duplicate hash fields", 15},
		{"names of another form", "\x1f\x02\x01", "!names of fields in the form 2", 15},
		{"names that are no listpack", "\x1f\x00\x03abc\x011", "!Hash listpack integrity", 15},
		{"set with TTLs", "\x23" + le(9) + "\x02\x00\x01a\x03\x01b", "!kvorum has no TTLs of members of sets (RDB version 17)", 17},
		{"packed set with TTLs", "\x22" + le(9) + sized(triples("a", "9", "5", "0")), "!TTLs of members of sets", 17},
		{"packed set, odd", "\x22" + le(9) + sized(triples("a")), "!Set listpack integrity check failed.", 17},
		{"array", "\x1c\x01\x00\x05\x01" + le(7), "!kvorum has no arrays (RDB version 14)", 14},
		{"bitmap", "\x21\x05\x03abc", "!native bitmaps", 17},
		{"rate limiter", "\x24\x05", "!rate limiters", 17},
		{"path hash", "\x17\x01\x01p\x01\x01f\x01v", "!path hashes (RDB version 81)", 81},
		{"vector set", "\x07\x81" + string(binary.BigEndian.AppendUint64(nil, moduleID("vectorset", 0))) + "\x00", "!'vectorset' (vector set, version 0 of its form; RDB version 12)", 12},
		{"number of Redis in Valkey", "\x18" + le(9) + "\x01\x01\x01f\x01v", "!Unknown RDB encoding type 24", 80},
		{"early field of Valkey", "\x16\x01\x01f\x01v" + le(-2), "!invalid expireAt time", 80},
		{"field of Valkey twice", "\x16\x02\x01f\x01v" + le(1) + "\x01f\x01v" + le(1), "!Duplicate hash fields", 80},
		{"key opcodes in Valkey", meta + "\x00\x01v", "!Unknown RDB encoding type 243", 80},

		{"released twice", "\x1b" + newStream("\x02"+id("\x02")+id("\x02")), "!NACK zone entry", 14},
		{"released but owned", "\x1b" + newStream("\x03"+id("\x01")+id("\x02")+id("\x03")), "!NACK zone entry", 14},
		{"released but not pending", "\x1b" + newStream("\x01"+id("\x09")), "!NACK zone entry", 14},
		{"neither owned nor released", "\x1b" + newStream("\x01"+id("\x03")), "!NACK entry without consumer", 14},
	}
}

// builds makes the value of a payload and compares its text with want, or its error if want is "!" and a part of the
// error. It returns 0 if there is no value.
func (w *world) builds(name string, payload []byte, want string) mem.Handle {
	w.t.Helper()
	rec, err := w.b.BuildPayload(w.a, []byte("k"), payload, 0, false)
	if part, wrong := strings.CutPrefix(want, "!"); wrong {
		if err == nil || !strings.Contains(err.Error(), part) {
			w.t.Errorf("%s: %v", name, err)
		}
		return rec
	}
	if err != nil {
		w.t.Errorf("%s: %v", name, err)
		return 0
	}
	if got := w.text(rec); got != want {
		w.t.Errorf("%s\nis     %.300s\nwanted %.300s", name, got, want)
	}
	return rec
}

// TestNewerForms builds the values of newerForms.
func TestNewerForms(t *testing.T) {
	w := newWorld(t)
	for _, c := range newerForms() {
		if rec := w.builds(c.name, payloadOf(c.body, c.version), c.want); rec != 0 {
			object.Free(rec)
		}
		w.empty()
	}
}

// TestPayloadVersions: payloads are read up to the newest known versions. Redis 8 leaves out the
// checksum of those in its replication stream.
func TestPayloadVersions(t *testing.T) {
	for version, bare := range map[int]bool{1: false, 10: false, 12: false, 13: true, 17: true, 80: false, 81: false} {
		p := payloadOf("\x00\x01v", version)
		if got := CheckPayload(p, false, func() {}); got != bare {
			t.Errorf("version %d without a checksum: %v", version, got)
		}
		p = AppendSum(p[:len(p)-8], checksum.CRC64(0, p[:len(p)-8]))
		if !CheckPayload(p, false, func() {}) {
			t.Errorf("version %d is refused", version)
		}
	}
	for _, version := range []int{0, 18, 79, 82, 1 << 15} {
		if CheckPayload(payloadOf("\x00\x01v", version), true, func() {}) {
			t.Errorf("version %d is accepted", version)
		}
	}
}

// TestReleasedEntries: pending entries that XNACK gave back to their group stay pending.
func TestReleasedEntries(t *testing.T) {
	w := newWorld(t)
	id := func(seq string) string { return strings.Repeat("\x00", 7) + "\x07" + strings.Repeat("\x00", 7) + seq }
	rec, err := w.b.BuildPayload(w.a, []byte("k"), payloadOf("\x1b"+newStream("\x02"+id("\x03")+id("\x02")), 14), 0, false)
	if err != nil {
		t.Fatal(err)
	}
	defer object.Free(rec)
	if got := w.text(rec); !strings.Contains(got, "7-2 released 2 7-3 released 2") || !strings.Contains(got, `"c"`) {
		t.Error(got)
	}
}

// keysOf returns a text for each key of a file, and the first error.
func (w *world) keysOf(file []byte) (out []string, err error) {
	s := NewScanner(bytes.NewReader(file), true)
	for {
		it, err := s.Next()
		if err != nil {
			return out, err
		}
		switch it.Kind {
		case KindEnd:
			return out, nil
		case KindModule:
			out = append(out, "module "+string(it.Name))
		case KindFunction:
			out = append(out, "function "+string(it.Text))
		case KindKey:
			text := fmt.Sprintf("%d %s %d %d %d %s", it.DB, it.Key, it.Expiry, it.Freq, it.Idle, it.TypeName())
			if it.Moving {
				text += " moving"
			}
			rec, err := w.b.Build(w.a, it, 0)
			if err == nil {
				text += " " + w.text(rec)
				object.Free(rec)
			} else {
				text += " " + Reason(err)
			}
			restored, again := w.b.BuildPayload(w.a, it.Key, AppendPayload(nil, it, it.Value), 0, false)
			if again == nil {
				object.Free(restored)
			}
			if (again == nil) != (err == nil) {
				return out, fmt.Errorf("%s in a payload: %w", text, errors.Join(again, err))
			}
			out = append(out, text)
		}
	}
}

// scan is a file without its end.
type scan struct {
	name, file string
	want       []string // a text for each item; the last one may be "!" and a part of the error
}

// newerScans returns files with the opcodes of Redis 8 and Valkey 9.
func newerScans() []scan {
	const plain = "\x00\x01k\x01v"
	expiry := "\xfc" + le(5000) + "\xf9\x07"
	module := "\x07\x01m\x81" + string(binary.BigEndian.AppendUint64(nil, moduleID("TSDB-TYPE", 3))) + "\x05\x02{}\x00"
	return []scan{
		{"templates", "REDIS0015\xf5\x03lib\xf2\x05\x02\x01a\x01b\xf2\x06\x01\x01c\xfe\x02" + expiry + "\x20\x01x\x05\x011\x012" + "\x1e\x01y" + sized(triples("6", "3")) + plain,
			[]string{"function lib", `2 x 5000 7 -1 hash-template-array "a"="1" "b"="2"`, `2 y -1 -1 -1 hash-template-listpack "c"="3"`, `2 k -1 -1 -1 string "v"`}},
		{"no such template", "REDIS0015\xf2\x05\x01\x01a\x20\x01x\x06\x011", []string{"!template 6"}},
		{"template without number", "REDIS0015\x1e\x01x" + sized(triples("a", "3")), []string{"!template"}},
		{"what keys have", "REDIS0017" + expiry + "\xf1\xf3\x01\xa0\x00\x00\x00\x02\x05\x00" + plain + "\xf3\x01\xa0\x00\x00\x00\x02\x05\x00" + plain,
			[]string{"module META-AAAA", `0 k 5000 7 -1 string "v"`, `0 k -1 -1 -1 string "v"`}},
		{"types that are not here", "REDIS0017\x1c\x01a\x03\x01\x09\x01\x00\x01x\x02\x01" + le(4) + "\x03\x02" + le(4) + "\x21\x01b\x05\x03abc\x24\x01c\x09" + module + plain,
			[]string{"0 a -1 -1 -1 array kvorum has no arrays (RDB version 17)", "0 b -1 -1 -1 bitmap kvorum has no native bitmaps (RDB version 17)",
				"0 c -1 -1 -1 gcra kvorum has no rate limiters (GCRA) (RDB version 17)",
				"0 m -1 -1 -1 module-value The RDB file contains module data I can't load: no matching module type 'TSDB-TYPE' (time series, version 3 of its form; RDB version 17)",
				`0 k -1 -1 -1 string "v"`}},
		{"Redis Enterprise", "REDIS0012\x79\x05\x6b\x40\x43" + plain, []string{`0 k -1 -1 -1 string "v"`}},
		{"Valkey", "VALKEY080\xf4\x05\x01\x01" + expiry + "\x16\x01h\x01\x01f\x01v" + le(9) + plain,
			[]string{`0 h 5000 7 -1 hash-volatile-items "f"="v" until 9`, `0 k -1 -1 -1 string "v"`}},
		{"moving slots", "VALKEY080\xf3\x02id\x01\x7f\x9f\x7f\x9f" + plain + "\x00\x01x\x01v", []string{`0 k -1 -1 -1 string "v"`, `0 x -1 -1 -1 string moving "v"`}},
		{"path hash", "VALKEY081\x17\x01p\x02\x01a\x01\x01f\x01v\x01b\x00" + plain, []string{"0 p -1 -1 -1 path-hash kvorum has no path hashes (RDB version 81)", `0 k -1 -1 -1 string "v"`}},
		{"slots of no cluster", "VALKEY080\xf3\x02id\x01\x01\x80\x00\x00\x40\x00", []string{"!slots 1 to 16384"}},
		{"commands among the keys", "VALKEY081" + plain + "\xf2*1\r\n$4\r\nPING\r\n", []string{`0 k -1 -1 -1 string "v"`, "!a command among the keys"}},
		{"compressed in an unknown way", "VCS\x01\x03\x00\x01\x04\x22\x4d\x18", []string{"!compressed by method 3"}},
		{"compressed stream of commands", "VCS\x01\x01\x00\x02\x04\x22\x4d\x18", []string{"!this kind of compressed file"}},
		{"later Redis", "REDIS0018" + plain, []string{"!version 18"}},
		{"later Valkey", "VALKEY082" + plain, []string{"!version 82"}},
		{"Valkey's version in Redis", "REDIS0080" + plain, []string{"!version 80"}},
		{"Redis's version in Valkey", "VALKEY012" + plain, []string{"!version 12"}},
		{"large number of a type", "REDIS0017\x96\x01k\x01v", []string{"!type 150"}},
	}
}

// TestNewerFiles reads the files of newerScans, whole and cut anywhere. The keys behind each of them
// keep their databases, expiry times and accesses.
func TestNewerFiles(t *testing.T) {
	w := newWorld(t)
	for _, c := range newerScans() {
		file := []byte(c.file + "\xff" + strings.Repeat("\x00", 8))
		got, err := w.keysOf(file)
		want := c.want
		if text, wrong := strings.CutPrefix(want[len(want)-1], "!"); wrong {
			want = want[:len(want)-1]
			if err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("%s: %v", c.name, err)
			}
		} else if err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		if a, b := strings.Join(got, "\n"), strings.Join(want, "\n"); a != b {
			t.Errorf("%s\nis\n%s\nwanted\n%s", c.name, a, b)
		}
		for cut := range len(file) - 1 {
			if _, err := w.keysOf(file[:cut]); err == nil {
				t.Errorf("%s: accepted after %d bytes", c.name, cut)
			}
		}
		w.empty()
	}
}
