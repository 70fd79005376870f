//kvorum:also race portable

package uring

import (
	"bytes"
	"syscall"
	"testing"
)

func ring(t *testing.T) *Ring {
	t.Helper()
	r, err := New()
	if err != nil {
		t.Skipf("this system has no io_uring for programs, and the loops work without it: %v", err)
	}
	t.Cleanup(r.Close)
	return r
}

// Each result belongs to its call: of sockets with input, without input, full, at their end, and of a
// descriptor that is closed.
func TestResultsAreThoseOfTheCalls(t *testing.T) {
	r := ring(t)
	big := make([]byte, 1<<20)
	for range 3 * Size { // the entries and the completions go round several times
		var fds [4][2]int
		for i := range fds {
			var err error
			if fds[i], err = pair(); err != nil {
				t.Fatal(err)
			}
		}
		near := func(i int) int32 { return int32(fds[i][0]) }
		if _, err := syscall.Write(fds[0][1], []byte("hello")); err != nil {
			t.Fatal(err)
		}
		syscall.Close(fds[2][1])
		closed := near(3)
		closePair(fds[3])
		b := make([]byte, 16)
		r.Begin()
		r.Receive(7, near(0), b)
		r.Receive(1, near(1), b[8:])
		r.Receive(2, near(2), b[8:])
		r.Send(5, near(2), b[8:])
		r.Send(3, closed, b[8:])
		r.Send(4, near(1), big)
		if err := r.Perform(); err != nil {
			t.Fatal(err)
		}
		sent := r.Results[4]
		want := [Size]int32{7: 5, 1: -int32(syscall.EAGAIN), 5: -int32(syscall.EPIPE), 3: -int32(syscall.EBADF), 4: sent}
		if r.Results != want || !bytes.HasPrefix(b, []byte("hello")) || sent <= 0 || int(sent) >= len(big) {
			t.Fatalf("results %d, received %q", r.Results, b)
		}
		for _, p := range fds[:2] {
			closePair(p)
		}
		syscall.Close(fds[2][0])
	}
}

// Calls that were dropped by Begin are never performed.
func TestDroppedCallsAreNotPerformed(t *testing.T) {
	r := ring(t)
	fds, err := pair()
	if err != nil {
		t.Fatal(err)
	}
	defer closePair(fds)
	b := []byte("ab")
	r.Begin()
	r.Send(0, int32(fds[0]), b[:1])
	r.Begin()
	r.Send(0, int32(fds[0]), b[1:])
	if err := r.Perform(); err != nil || r.Results[0] != 1 {
		t.Fatal(err, r.Results[0])
	}
	got := make([]byte, 2)
	if n, err := syscall.Read(fds[1], got); n != 1 || got[0] != 'b' {
		t.Errorf("received %q, %v", got[:max(n, 0)], err)
	}
}
