package rdb

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"kvorum/data/object"
)

// TestTraitsBelongToNextKey reads files with other opcodes between a trait (TTL, access) and its
// key. Redis and KeyDB load such files; KeyDB writes them.
func TestTraitsBelongToNextKey(t *testing.T) {
	word := func(n int64) string { return string(binary.LittleEndian.AppendUint64(nil, uint64(n))) }
	between := []string{
		"\xfa\x01a\x01b", "\xfe\x00", "\xfb\x01\x00", "\xf4\x01\x02\x00", "\xf5\x03lib",
		"\xf7\x81\x00\x00\x00\x00\x00\x00\x04\x00\x02\x02\x00",
	}
	for i, op := range append(between, strings.Join(between, "")) {
		for _, c := range []struct {
			said string
			want Item
		}{
			{"\xfc" + word(4e12) + op, Item{Expiry: 4e12, Freq: -1, Idle: -1}},
			{"\xfb\x01\x01\xfc" + word(4e12) + op + "\xf9\x07" + op, Item{Expiry: 4e12, Freq: 7, Idle: -1}},
			{"\xf8\x05" + op + "\xfb\x01\x00" + op, Item{Expiry: -1, Freq: -1, Idle: 5}},
			{"\xfc" + word(5) + op + "\xfc" + word(4e12) + op, Item{Expiry: 4e12, Freq: -1, Idle: -1}},
			{"\xfb\x00\x00\xfc" + word(-1) + op, Item{Expiry: -1, Freq: -1, Idle: -1}},
			{"\xfd\xff\xff\xff\xff" + op, Item{Expiry: 0, Freq: -1, Idle: -1}},
			{"\xfc" + word(-2) + op, Item{Expiry: 0, Freq: -1, Idle: -1}},
			{"\xfc" + word(-1<<63) + op, Item{Expiry: 0, Freq: -1, Idle: -1}},
		} {
			s := NewScanner(strings.NewReader("REDIS0011"+c.said+"\x00\x01x\x01v\x00\x01y\x01v\xff"+word(0)), false)
			var keys []Item
			for {
				it, err := s.Next()
				if err != nil {
					t.Fatalf("%d %q: %v", i, c.said, err)
				}
				if it.Kind == KindEnd {
					break
				}
				if it.Kind == KindKey {
					keys = append(keys, Item{Expiry: it.Expiry, Freq: it.Freq, Idle: it.Idle})
				}
			}
			if len(keys) != 2 || keys[0].Expiry != c.want.Expiry || keys[0].Freq != c.want.Freq || keys[0].Idle != c.want.Idle {
				t.Errorf("%d %q: %+v, want %+v", i, c.said, keys, c.want)
			} else if keys[1].Expiry != -1 || keys[1].Freq != -1 || keys[1].Idle != -1 {
				t.Errorf("%d %q: the key behind it has %+v", i, c.said, keys[1])
			}
		}
	}
}

// entries makes a listpack; words that are integers become integers.
func entries(words ...string) []byte { return []byte(triples(words...)) }

// TestWrongCounts reads values with correct elements but wrong counts.
func TestWrongCounts(t *testing.T) {
	w := newWorld(t)
	id := strings.Repeat("\x00", 7) + "\x01" + strings.Repeat("\x00", 8)
	node := func(live, dead string) string {
		return "\x01\x10" + id + sized(string(entries(live, dead, "1", "f", "0", "2", "0", "0", "v", "4", "2", "1", "0", "v", "4")))
	}
	miscounted := func(lp []byte) string {
		lp = slices.Clone(lp)
		lp[4]++
		return sized(string(lp))
	}
	const sound = `{Length:2 Added:2 First:1-0 Last:2-0 MaxDeleted:0-0} 1-0 "f" "v" 2-0 "f" "v"`
	// A group g with two consumers that both have the pending entry 1-0.
	twice := "\x01\x01g\x01\x00\x01" + id + id[:8] + "\x01\x02\x01a" + id[:8] + "\x01" + id + "\x01b" + id[:8] + "\x01" + id
	for _, c := range []struct {
		name, body, want, mended string
	}{
		{"right stream", "\x0f" + node("2", "0") + "\x02\x02\x00\x00", sound, ""},
		{"stream too long", "\x0f" + node("2", "0") + "\x05\x02\x00\x00", sound, "it has 2"},
		{"stream too short", "\x0f" + node("2", "0") + "\x01\x02\x00\x00", sound, "it has 2"},
		{"last id too low", "\x0f" + node("2", "0") + "\x02\x01\x00\x00", sound, ""},
		{"all entries gone", "\x0f\x00\x05\x02\x00\x00", "{Length:0 Added:0 First:0-0 Last:2-0 MaxDeleted:0-0}", "it has 0"},
		{"entries of a node", "\x0f" + node("7", "1") + "\x02\x02\x00\x00", sound, "2 entries and 0 deleted ones"},
		{"few entries of a node", "\x0f" + node("1", "500") + "\x02\x02\x00\x00", sound, "2 entries and 0 deleted ones"},
		{"node without entries", "\x0f\x01\x10" + id + sized(string(entries("1", "0", "1", "f", "0"))) + "\x01\x02\x00\x00",
			"{Length:0 Added:0 First:0-0 Last:2-0 MaxDeleted:0-0}", "0 entries"},
		{"first id and entries added", "\x13" + node("2", "0") + "\x02\x02\x00\x09\x09\x00\x00\x01\x00", sound, ""},
		{"two consumers", "\x0f" + node("2", "0") + "\x02\x02\x00" + twice, sound, `pending with "b" and others`},
		{"hash", "\x10" + miscounted(entries("f", "v")), `"f"="v"`, "it has 2 entries"},
		{"sorted set", "\x11" + miscounted(entries("m", "1")), `"m" 1`, "it has 2 entries"},
		{"set", "\x14" + miscounted(entries("m")), `"m"`, "it has 1 entries"},
		{"list", "\x12\x01\x02" + miscounted(entries("m")), `"m"`, "it has 1 entries"},
	} {
		rec, err := w.b.BuildPayload(w.a, []byte("k"), []byte(c.body+strings.Repeat("\x00", footerSize)), 0, false)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		if got := w.text(rec); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s\nis     %s\nwanted %s", c.name, got, c.want)
		}
		if got := w.b.Mended; (got == "") != (c.mended == "") || !strings.Contains(got, c.mended) {
			t.Errorf("%s: mended %q", c.name, got)
		}
		form := Form{Version: VersionMax}
		out, _ := w.fin.AppendDump(nil, nil, rec, &form, Options{})
		again, err := w.b.BuildPayload(w.a, []byte("k"), out, 0, false)
		if err != nil || w.b.Mended != "" || w.text(again) != w.text(rec) {
			t.Errorf("%s written again: %v, %q", c.name, err, w.b.Mended)
		}
		if err == nil {
			object.Free(again)
		}
		w.change(rec)
		object.Free(rec)
		w.empty()
	}
}

// TestFullCount reads listpacks and ziplists with more entries than their headers can count.
func TestFullCount(t *testing.T) {
	w := newWorld(t)
	const n = 70_000
	words, forms := make([]string, n), make([]string, n)
	for i := range words {
		words[i], forms[i] = "a", "\xf1"
	}
	zl := []byte(ziplist(forms...))
	zl[8], zl[9] = 0xff, 0xff
	for _, body := range []string{"\x12\x01\x02" + sized(string(entries(words...))), "\x0a" + sized(string(zl))} {
		rec, err := w.b.BuildPayload(w.a, []byte("k"), append([]byte(body), bytes.Repeat([]byte{0}, footerSize)...), 0, false)
		if err != nil || w.b.Mended != "" {
			t.Fatal(err, w.b.Mended)
		}
		if got := strings.Count(w.text(rec), `"`) / 2; got != n {
			t.Errorf("%d entries", got)
		}
		object.Free(rec)
	}
}
