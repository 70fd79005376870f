package rdb

import (
	"errors"
	"strings"
	"testing"
)

func TestModulePartsAreReadAsWritten(t *testing.T) {
	staged := appendModuleID(nil, "ReJSON-RL", 3)
	staged = appendModuleUint(appendModuleUint(staged, 300), 1<<64-1)
	staged = appendModuleDouble(staged, -2)
	staged = appendModuleEnd(appendString(appendModuleOp(staged, modString), []byte("{}")))
	have := new(Finisher).Finish(nil, staged, Options{})
	const want = "\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03" + "\x02\x41\x2c" + "\x02\x81\xff\xff\xff\xff\xff\xff\xff\xff" +
		"\x04\x00\x00\x00\x00\x00\x00\x00\xc0" + "\x05\x02{}" + "\x00"
	if string(have) != want {
		t.Fatalf("have %q\nwant %q", have, want)
	}
	var in input
	in.setBytes(have, 0)
	if string(moduleName(in.length())) != "ReJSON-RL" || in.moduleUint() != 300 || in.moduleInt() != -1 ||
		in.moduleDouble() != -2 || string(in.moduleString()) != "{}" || in.err != nil {
		t.Fatalf("a part differs before byte %d: %v", in.at(), in.err)
	}
	in.moduleUint()
	if !errors.Is(in.err, ErrCorrupt) {
		t.Errorf("a number in place of the end: %v", in.err)
	}
}

func TestLargeModuleValueStaysInTheFile(t *testing.T) {
	value := appendLen(append(appendLen(nil, moduleID("vectorset", 0)), modString), largeMin+1)
	s := NewScanner(strings.NewReader("REDIS0012\x07\x01k"+string(value)+strings.Repeat("x", largeMin+1)+"\x00\x00\x01n\x01v"), false)
	it, err := s.Next()
	if err != nil || !it.Large() {
		t.Fatalf("no large item: %v", err)
	}
	if err := it.Lacks(); !errors.Is(err, ErrType) || !strings.Contains(err.Error(), "vectorset") {
		t.Errorf("Lacks: %v", err)
	}
	if err := s.PassLarge(it); err != nil {
		t.Fatal(err)
	}
	if it, err = s.Next(); err != nil || string(it.Key) != "n" {
		t.Errorf("the next key was not found: %v", err)
	}
}
