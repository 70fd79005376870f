package rdb

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/list"
)

// What could break: values with a listpack entry that Redis 7 and Redis 8.8 end differently (listpack.Ambiguous).

// borders are the lengths of such strings, and the bytes that follow them in a listpack of Redis 7 and of Redis 8.8.
var borders = []struct {
	n            int
	older, newer string
}{{16378, "\x00\xff\xff", "\x7f\xff"}, {2097146, "\x00\xff\xff\xff", "\x7f\xff\xff"}}

// borderValues returns payloads without their footers, in which long is followed by back instead of older.
func borderValues(long, older, back string) map[string]string {
	pack := func(words ...string) string {
		lp := []byte(strings.ReplaceAll(triples(words...), "x"+older, "x"+back))
		binary.LittleEndian.PutUint32(lp, uint32(len(lp)))
		return sized(string(lp))
	}
	node := pack("1", "0", "1", "f", "0", "2", "0", "0", long, "4")
	return map[string]string{
		"list":       "\x12\x01\x02" + pack("a", long, "5"),
		"long list":  "\x12\x02\x02" + pack(long, "a", long) + "\x02" + pack(long, "5", long, long),
		"hash":       "\x10" + pack("a", long, long, "5"),
		"timed hash": "\x19" + le(9) + pack("a", long, "9", "b", "5", "0"),
		"named hash": "\x1d\x00" + pack("a", long) + pack("0", long, "5"),
		"set":        "\x14" + pack(long, "a"),
		"zset":       "\x11" + pack("a", "1", long, "2"),
		"stream":     "\x0f\x01" + sized(strings.Repeat("\x00", 15)+"\x01") + node + "\x01\x00\x01\x00",
	}
}

// eachBorderValue builds values from both forms, and calls fn with each payload and its record.
func eachBorderValue(t *testing.T, fn func(t *testing.T, w *world, long string, payload []byte, rec mem.Handle)) {
	for _, c := range borders {
		long := strings.Repeat("x", c.n)
		for _, back := range []string{c.older, c.newer} {
			for name, body := range borderValues(long, c.older, back) {
				if c.n > 1<<20 && (back == c.older || name != "list" && name != "set" && name != "stream") {
					continue // for speed
				}
				t.Run(fmt.Sprintf("%s/%d/%x", name, c.n, back), func(t *testing.T) {
					w, payload := newWorld(t), payloadOf(body, VersionMax)
					w.b.Limits.List = list.Limits{Bytes: 32 << 10, Depth: 1} // a short list stays packed, a long one gets compressed nodes
					rec, err := w.b.BuildPayload(w.a, []byte("key"), payload, 0, false)
					if err != nil {
						t.Fatal(err)
					}
					defer object.Free(rec)
					fn(t, w, long, payload, rec)
				})
			}
		}
	}
}

// wantPortable fails unless a payload has the value of rec, without an ambiguous listpack. A stream must have the form of Redis 7.
func (w *world) wantPortable(long string, payload []byte, rec mem.Handle) {
	w.t.Helper()
	if !bytes.Contains(payload, []byte(long)) {
		w.t.Error("the string is missing")
	}
	older, newer := bytes.Contains(payload, []byte("x\x00\xff\xff")), bytes.Contains(payload, []byte("x\x7f\xff"))
	if newer || older != (object.Load(rec).Type() == object.Stream) {
		w.t.Errorf("type %d has the older form: %v, the newer one: %v", payload[0], older, newer)
	}
	back, err := w.b.BuildPayload(w.a, []byte("key"), payload, 0, false)
	if err != nil {
		w.t.Fatal(err)
	}
	defer object.Free(back)
	var have, want Digest
	of := codecs[object.Load(rec).Type()]
	of.digest(&have, back)
	of.digest(&want, rec)
	if have != want {
		w.t.Errorf("type %d has another value", payload[0])
	}
}

func TestAmbiguousEntriesAreWrittenForAllReaders(t *testing.T) {
	eachBorderValue(t, func(t *testing.T, w *world, long string, _ []byte, rec mem.Handle) {
		for _, version := range []int{VersionMin, VersionMax, VersionTimed, VersionValkey} {
			form := Form{Version: version}
			payload, _ := w.fin.AppendDump(nil, nil, rec, &form, Options{})
			w.wantPortable(long, payload, rec)
			if object.Load(rec).Type() == object.List && version >= versionListpacks {
				w.parts(&form, []mem.Handle{rec})
			}
		}
	})
}

func TestAmbiguousPayloadsAreNotPropagated(t *testing.T) {
	eachBorderValue(t, func(t *testing.T, w *world, long string, payload []byte, rec mem.Handle) {
		out := w.fin.Portable(payload, w.b.Ambiguous(), rec, Form{Version: VersionMax}, Options{}, func() {})
		if out == nil {
			t.Fatal("the payload stays as it is")
		}
		if !object.Load(rec).Timed() { // the TTLs follow in commands
			w.wantPortable(long, out, rec)
		}
	})
}

func TestAmbiguousEntriesBecomeCommands(t *testing.T) {
	eachBorderValue(t, func(t *testing.T, w *world, long string, _ []byte, rec mem.Handle) {
		form := Form{Version: VersionMax}
		commands := string(new(Commander).Append(nil, form.StageKey(nil, rec)))
		var want int
		if len(long) < 1<<20 {
			want = strings.Count(w.text(rec), long)
		}
		if have := strings.Count(commands, fmt.Sprintf("$%d\r\n%s\r\n", len(long), long)); have != max(want, 1) {
			t.Errorf("the string is an argument %d times: %.60q", have, commands)
		}
	})
}

func TestCompressedListpackThatMayBeAmbiguousIsStagedPlain(t *testing.T) {
	eachBorderValue(t, func(t *testing.T, w *world, _ string, _ []byte, rec mem.Handle) {
		value := object.Compressible(rec, &w.buf)
		if value == nil {
			return
		}
		compressed := object.NewCompressed(w.a, rec, []byte("data"), len(value), 0)
		defer mem.Free(compressed, mem.KindRecord)
		if _, _, ok := (&Form{Version: VersionMax}).StageCompressed(nil, compressed); ok {
			t.Error("its listpack is written")
		}
	})
}
