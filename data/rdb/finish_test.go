package rdb

import (
	"bytes"
	"io"
	"testing"

	"kvorum/base/checksum"
	"kvorum/data/object"
)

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
