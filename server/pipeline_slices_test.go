package server_test

import (
	"bytes"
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
