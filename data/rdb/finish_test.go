package rdb

import (
	"bytes"
	"io"
	"slices"
	"testing"

	"kvorum/base/checksum"
	"kvorum/data/object"
)

func TestLongStringIsWrittenAsItComes(t *testing.T) {
	for _, c := range []struct {
		size             int
		frugal, streamed bool
	}{{8 << 20, true, false}, {8<<20 + 1, true, true}, {8<<20 + 1, false, false}} {
		var fin Finisher
		size, streamed := c.size, c.streamed
		text, o := make([]byte, size), Options{Compress: true, Frugal: c.frugal}
		out := fin.Finish(nil, appendLongFrame(nil, size), o)
		for part := range slices.Chunk(text, 1<<20) {
			before := len(out)
			if out = fin.Finish(out, part, o); streamed && len(out)-before != len(part) {
				t.Fatalf("%d bytes: a part is held back", size)
			}
		}
		if plain := append(appendLen(nil, uint64(size)), text...); bytes.Equal(out, plain) != streamed {
			t.Errorf("%d bytes are written as %d", size, len(out))
		}
	}
}

func TestLongStringIsReadInParts(t *testing.T) {
	w := newWorld(t)
	text := bytes.Repeat([]byte("0123456"), largeMin/6)
	file := append(AppendHead(nil, VersionMax), typeString, 1, 'k')
	file = AppendEnd(append(appendLen(file, uint64(len(text))), text...))
	file = AppendSum(file, checksum.CRC64(0, file))
	for _, arrives := range []int{len(file), len(file) / 2} {
		s := NewScanner(io.LimitReader(bytes.NewReader(file), int64(arrives)), true)
		s.SetSize(int64(len(file)))
		s.LeaveLongStrings()
		it, err := s.Next()
		if err != nil || !it.Large() {
			t.Fatalf("the string is no large item: %v", err)
		}
		rec, err := w.b.BuildLarge(s, w.a, it, 0)
		if (err == nil) != (arrives == len(file)) {
			t.Fatalf("%d of %d bytes: %v", arrives, len(file), err)
		}
		if err != nil {
			continue
		}
		if !bytes.Equal(object.StringView(rec, nil), text) || cap(s.in.buf) > 2*readChunk {
			t.Errorf("the string differs, or has taken a buffer of %d bytes", cap(s.in.buf))
		}
		for !object.FreeSome(rec, freeStep) {
			w.b.pause()
		}
		if _, err := s.Next(); err != nil || s.Sum() != SumRight {
			t.Errorf("the end of the file: %v", err)
		}
	}
}
