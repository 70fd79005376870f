package server_test

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/server/servertest"
)

// The replies to the first slice provoke a reset.
func TestSlowPipelineRunsToItsEndAfterItsClientHasClosed(t *testing.T) {
	s := servertest.Start(t)
	gone, other := s.Dial(), s.Dial()
	other.Want("+OK", "SET", "n", "0")
	gone.Write(bytes.Repeat([]byte("DEBUG SLEEP 0.005\r\nINCR n\r\n"), 10))
	gone.Close()
	wait.For(t, "all increments have run", func() bool { return other.Str("GET", "n") == "10" })
}

// slowIncrements returns a pipeline that takes a slice for each increment.
func slowIncrements(count int) []byte {
	return bytes.Repeat([]byte("INCR n\r\nDEBUG SLEEP 0.005\r\n"+strings.Repeat("PING\r\n", 16)), count)
}

func TestSlicedPipelineGoesOnWhileItsRepliesWaitForAnFsync(t *testing.T) {
	t.Parallel()
	const count = 10
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync always")
	defer d.goOn()
	writer, other := s.Dial(), s.Dial()
	other.Want("+OK", "SET", "n", "0")
	d.writes.Store(true)
	d.stop()
	writer.Write(slowIncrements(count))
	if err := writer.Conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "all increments have run", func() bool { return other.Str("GET", "n") == strconv.Itoa(count) })
	wantNothing(t, writer)

	d.goOn()
	for i := 1; i <= count; i++ {
		if have := writer.Read().Int; have != int64(i) {
			t.Fatalf("increment %d returns %d", i, have)
		}
		for range 1 + 16 {
			writer.Read()
		}
	}
	writer.WantClosed()
}

func TestSlicedPipelineStopsBeforeItsHeldRepliesReachTheOutputLimit(t *testing.T) {
	t.Parallel()
	const count, size = 20, 10_000
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync always", "client-output-buffer-limit normal 64kb 0 0")
	defer d.goOn()
	writer, other := s.Dial(), s.Dial()
	other.Want("+OK", "MSET", "n", "0", "large", strings.Repeat("x", size))
	d.writes.Store(true)
	d.stop()
	writer.Write(bytes.Repeat(append([]byte("GET large\r\n"), slowIncrements(1)...), count))
	wait.For(t, "the held replies have half of the limit", func() bool {
		n, _ := strconv.Atoi(other.Str("GET", "n"))
		return n >= 4
	})
	for range 2 * count { // each takes a round of the loop, in which the pipeline would have had a slice
		other.Want("+OK", "DEBUG", "SLEEP", "0.005")
	}

	d.goOn()
	for range count * (3 + 16) {
		writer.Read()
	}
	writer.Want(strconv.Quote(strconv.Itoa(count)), "GET", "n")
}

func TestBlockedClientThatEndsItsStreamGetsItsHeldReplies(t *testing.T) {
	t.Parallel()
	d := newSlowDisk()
	s := servertest.StartOn(t, d, "appendonly yes", "appendfsync always")
	defer d.goOn()
	writer, other := s.Dial(), s.Dial()
	other.Want("+OK", "SET", "n", "0")
	d.writes.Store(true)
	d.stop()
	writer.Write([]byte("INCR n\r\nBLPOP list 0\r\nINCR n\r\n"))
	awaitInfo(t, other, "blocked_clients", "1")
	if err := writer.Conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	awaitInfo(t, other, "blocked_clients", "0")

	d.goOn()
	if reply := writer.Read(); reply.Int != 1 {
		t.Errorf("INCR returns %s", reply.Text())
	}
	writer.WantClosed()
	other.Want(`"1"`, "GET", "n")
	other.Want(":1", "RPUSH", "list", "x")
	other.Want(":1", "LLEN", "list")
}
