package driver

import (
	"bytes"
	"testing"
)

// What could break: a command larger than the buffer is copied for each piece that comes, so that a
// value of 256 MB from a slow master takes minutes.
func TestLargeCommandIsMovedSeldom(t *testing.T) {
	const piece, whole = 1448, 64 << 20
	for _, test := range []struct {
		name string
		need func(have int) int
	}{
		{"one argument", func(int) int { return whole }},
		{"many arguments", func(have int) int { return have + 1000 }},
		{"an argument that never comes", func(int) int { return 1 << 60 }},
	} {
		var f inflow
		f.freeSpace(0)
		moved, before := 0, &f.buf[0]
		for have := 0; have < whole; {
			came := min(piece, len(f.freeSpace(test.need(have))))
			if now := &f.buf[0]; now != before {
				moved, before = moved+have, now
			}
			if len(f.buf) > max(growthMax*have, readSize) {
				t.Fatalf("%s: a buffer of %d bytes for %d that have come", test.name, len(f.buf), have)
			}
			f.took(came)
			have += came
		}
		if moved > 4*whole {
			t.Errorf("%s: %d bytes were moved for a command of %d", test.name, moved, whole)
		}
	}
}

// The stream stays correct while parts of it are executed and others come, and a large command
// leaves no large buffer behind.
func TestInflowKeepsTheStream(t *testing.T) {
	var f inflow
	next, expected := byte(0), byte(0)
	for i, execute := range []int{0, 10, 900 << 10, 1 << 20, 0, 0, 3 << 20, 5, 1 << 30, 0} {
		for range 3 {
			free := f.freeSpace(0)
			free = free[:min(len(free), 700<<10)]
			for j := range free {
				free[j] = next
				next++
			}
			f.took(len(free))
		}
		execute = min(execute, len(f.waiting()))
		want := make([]byte, len(f.waiting()))
		for j := range want {
			want[j] = expected + byte(j)
		}
		if !bytes.Equal(f.waiting(), want) {
			t.Fatalf("step %d: the stream has changed", i)
		}
		expected += byte(execute)
		f.executed(execute)
	}
	f.executed(len(f.waiting()))
	f.freeSpace(0)
	if len(f.buf) != readSize {
		t.Errorf("an empty buffer of %d bytes is kept", len(f.buf))
	}
}
